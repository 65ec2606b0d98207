//! An ordered map and set that compile quickly. Private code uses them in place of `BTreeMap` and `BTreeSet`.
//!
//! The compiler generates about a hundred functions for each pair of key and value types of a `BTreeMap`, and the
//! project has hundreds of such pairs. Here only a vector of entries is generic. It stays sorted for as long as that is
//! cheap, which for most maps is always. When an insertion or a removal would move too many entries, a balanced tree of
//! their indexes takes over, and that tree is compiled once.
//!
//! The methods have the names, results and complexity of the standard library's, except where they say otherwise.

mod entry;
mod iter;
mod map;
mod order;
mod set;
#[cfg(test)]
mod tests;
mod tree;

pub use entry::{Entry, OccupiedEntry, VacantEntry};
pub use map::SortedMap;
pub use set::SortedSet;
