//! Duplicate entries in a request. It can have 100,000, so comparing all pairs would stall the controller.

use std::collections::BTreeSet;

use model::sorted::SortedSet;

pub fn repeated<T: Ord + Clone>(entries: impl IntoIterator<Item = T>) -> BTreeSet<T> {
    let mut seen = SortedSet::new();
    entries.into_iter().filter(|entry| !seen.insert(entry.clone())).collect()
}
