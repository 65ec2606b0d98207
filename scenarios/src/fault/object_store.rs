//! `object_store`: trouble with the store of tiered storage, for all brokers at once.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::words::Span;

/// What is wrong with the object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum StoreFault {
    /// Every request fails.
    Down,
    /// No request gets a response.
    Hangs,
    /// Half of the requests fail. Some of the failed writes take effect.
    Flaky,
    /// Half of the reads return a wrong bit.
    CorruptReads,
    /// Every deletion fails.
    DeniesDeletions,
    /// Each request takes up to this much longer.
    Slow(Span),
    /// Writes and deletions get no response, and take effect up to this much later.
    LateWrites(Span),
    /// All brokers see an empty store. What they write there is lost at the end.
    Unmounted,
    /// The same with a store that has a copy of the segments, but another id.
    Swapped,
    /// Every second broker sees an empty store of its own.
    Unshared,
    /// The segments are gone, and are restored at the end.
    Emptied,
    /// A clone of the cluster uses the store, and has expired some segments, which are restored at the end.
    Cloned,
}

impl fmt::Display for StoreFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StoreFault::Down => f.write_str("every request fails"),
            StoreFault::Hangs => f.write_str("no request gets a response"),
            StoreFault::Flaky => f.write_str("half of the requests fail"),
            StoreFault::CorruptReads => f.write_str("reads return wrong bits"),
            StoreFault::DeniesDeletions => f.write_str("every deletion fails"),
            StoreFault::Unmounted => f.write_str("it is not mounted"),
            StoreFault::Swapped => f.write_str("another store is in its place"),
            StoreFault::Unshared => f.write_str("some brokers have a store of their own"),
            StoreFault::Emptied => f.write_str("its segments are gone"),
            StoreFault::Cloned => f.write_str("a clone of the cluster uses it"),
            StoreFault::Slow(by) => write!(f, "requests take up to {by} longer"),
            StoreFault::LateWrites(by) => write!(f, "writes take effect up to {by} late"),
        }
    }
}
