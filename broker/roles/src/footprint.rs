//! Estimates of the heap memory that the state of a coordinator takes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Add, Index, IndexMut};

use model::TopicId;
use model::sorted::SortedSet;

use crate::group::{Name, Partitions};

/// Each kind has its own limit. So abandoned groups, which stay for days, cannot keep members out of other groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StateKind {
    /// Groups of all types, and committed offsets.
    Groups,
    /// With their subscriptions and assignments.
    Members,
    TransactionalIds,
    /// Their partitions and staged offsets.
    OpenTransactions,
    SharePartitions,
}

const KINDS: usize = 5;

impl StateKind {
    pub fn all() -> impl Iterator<Item = StateKind> {
        use StateKind::*;
        let all: [StateKind; KINDS] = [Groups, Members, TransactionalIds, OpenTransactions, SharePartitions];
        all.into_iter()
    }

    /// Its name in metrics and messages.
    pub fn name(self) -> &'static str {
        match self {
            StateKind::Groups => "groups",
            StateKind::Members => "members",
            StateKind::TransactionalIds => "transactional_ids",
            StateKind::OpenTransactions => "open_transactions",
            StateKind::SharePartitions => "share_partitions",
        }
    }

    /// The limit on a broker with this `memory.state.budget.bytes`. One below 1 MiB counts as that much, to leave space
    /// for a few groups.
    pub fn bytes_max(self, budget: usize) -> usize {
        let eighths = match self {
            StateKind::Groups => 3,
            StateKind::Members | StateKind::TransactionalIds => 2,
            StateKind::OpenTransactions | StateKind::SharePartitions => 1,
        };
        budget.max(1 << 20) / 8 * eighths
    }
}

/// Bytes by [`StateKind`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Footprint([usize; KINDS]);

impl Index<StateKind> for Footprint {
    type Output = usize;

    fn index(&self, kind: StateKind) -> &usize {
        &self.0[kind as usize]
    }
}

impl IndexMut<StateKind> for Footprint {
    fn index_mut(&mut self, kind: StateKind) -> &mut usize {
        &mut self.0[kind as usize]
    }
}

impl Add for Footprint {
    type Output = Footprint;

    fn add(self, other: Footprint) -> Footprint {
        Footprint(std::array::from_fn(|kind| self.0[kind] + other.0[kind]))
    }
}

/// What a request adds if it succeeds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Growth {
    /// For a new group, member, transactional id or transaction.
    pub new: Footprint,
    /// For one that exists. Part of each limit is reserved for this.
    pub existing: Footprint,
}

/// A node of a `BTreeMap` has space for 11 entries, and at least about half of it is in use.
const NODE_CAPACITY: usize = 11;
const NODE_ENTRIES: usize = 6;
/// Reference counts or links, and the allocator's own bytes.
const ALLOCATION_BYTES: usize = 32;

/// A `BTreeMap` or `BTreeSet` with this many entries of type `T`.
pub(crate) fn tree_bytes<T>(entries: usize) -> usize {
    let nodes = if entries <= NODE_CAPACITY { entries.min(1) } else { entries / NODE_ENTRIES + 1 };
    nodes * (NODE_CAPACITY * size_of::<T>() + ALLOCATION_BYTES)
}

/// One entry of a large tree.
pub(crate) fn entry_bytes<T>() -> usize {
    tree_bytes::<T>(1) / NODE_ENTRIES
}

/// A string or a buffer of this length.
pub(crate) fn buffer_bytes(length: usize) -> usize {
    length + ALLOCATION_BYTES
}

pub(crate) fn names_bytes<'a>(names: impl IntoIterator<Item = &'a Name>) -> usize {
    names.into_iter().map(|name| buffer_bytes(name.len())).sum()
}

pub(crate) fn name_set_bytes(names: &BTreeSet<Name>) -> usize {
    tree_bytes::<Name>(names.len()) + names_bytes(names)
}

pub(crate) fn partitions_bytes(partitions: &Partitions) -> usize {
    let indexes: usize = partitions.values().map(|indexes| tree_bytes::<i32>(indexes.len())).sum();
    tree_bytes::<(TopicId, SortedSet<i32>)>(partitions.len()) + indexes
}

/// A map keeps its last node when it becomes empty, which can be most of the memory of an abandoned group.
pub(crate) fn release_if_empty<K, V>(map: &mut BTreeMap<K, V>) {
    if map.is_empty() {
        *map = BTreeMap::new();
    }
}
