//! Entries that a request has more than once. A request can have 100,000 entries: comparing each with all others would stall the controller.

use std::collections::BTreeSet;

pub fn repeated<T: Ord + Clone>(entries: impl IntoIterator<Item = T>) -> BTreeSet<T> {
    let mut seen = BTreeSet::new();
    entries.into_iter().filter(|entry| !seen.insert(entry.clone())).collect()
}
