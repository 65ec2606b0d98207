//! The titles of invariants, which people read. Scenario files and JSON identify an invariant by its key.

use scenarios::internal::INVARIANT_TABLE;

/// The title of the invariant with this key. Any other text, such as a custom invariant's name, is returned as it is.
pub fn title(key: &str) -> &str {
    INVARIANT_TABLE.iter().find(|row| row.key == key).map_or(key, |row| row.title)
}

/// Puts the title into a sentence that ends in a colon and key, as [disappointments](crate::Run::disappointments) do.
pub fn with_title(sentence: &str) -> String {
    sentence.rsplit_once(": ").map_or_else(|| sentence.into(), |(start, key)| format!("{start}: {}", title(key)))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use scenarios::INVARIANTS;

    use super::*;

    #[test]
    fn each_title_belongs_to_one_invariant() {
        assert_eq!(INVARIANTS.iter().map(|key| title(key)).collect::<BTreeSet<_>>().len(), INVARIANTS.len());
    }
}
