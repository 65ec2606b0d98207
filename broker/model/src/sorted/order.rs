//! The order of the slots of a map's vector. Nothing here is generic.

use std::cmp::Ordering;

use super::tree::{AFTER, BEFORE, Tree};

/// Moving this many bytes costs about as much as an update of the tree.
const SHIFTED_BYTES_MAX: usize = 4_096;
/// A node of a `BTreeMap` moves this many entries, whatever their size.
const SHIFTED_ENTRIES_MAX: usize = 11;

/// Without a tree, the vector is sorted. The length of the vector stands for the position after the last entry.
#[derive(Clone)]
pub(super) struct Order(Option<Box<Tree>>);

/// The slots from `front` up to `back`, without `back`. It yields each of them once.
#[derive(Clone)]
pub(super) struct Slots<'a> {
    order: &'a Order,
    front: usize,
    back: usize,
}

impl Order {
    pub(super) const SORTED: Order = Order(None);

    #[inline]
    pub(super) fn is_sorted(&self) -> bool {
        self.0.is_none()
    }

    #[inline]
    pub(super) fn first(&self, length: usize) -> usize {
        if let Some(tree) = &self.0 { tree.neighbour(length, AFTER) } else { 0 }
    }

    #[inline]
    pub(super) fn after(&self, slot: usize) -> usize {
        if let Some(tree) = &self.0 { tree.neighbour(slot, AFTER) } else { slot + 1 }
    }

    /// Before the first entry, the result is no slot of the vector.
    #[inline]
    pub(super) fn before(&self, slot: usize) -> usize {
        if let Some(tree) = &self.0 { tree.neighbour(slot, BEFORE) } else { slot.wrapping_sub(1) }
    }

    #[inline]
    pub(super) fn slots(&self, front: usize, back: usize) -> Slots<'_> {
        Slots { order: self, front, back }
    }

    /// As [`Tree::find`].
    pub(super) fn find_in_tree(&self, compare: &dyn Fn(usize) -> Ordering) -> Result<usize, usize> {
        self.0.as_ref().map_or(Err(0), |tree| tree.find(compare))
    }

    /// Returns the slot at which the caller must insert an entry that comes just before `successor`.
    #[inline]
    pub(super) fn insert(&mut self, successor: usize, length: usize, entry_bytes: usize) -> usize {
        if self.can_shift(length - successor, entry_bytes) {
            return successor;
        }
        self.tree(length).push_before(successor);
        length
    }

    /// Returns whether the caller must use `Vec::swap_remove`. If not, it must use `Vec::remove`.
    #[inline]
    pub(super) fn remove(&mut self, slot: usize, length: usize, entry_bytes: usize) -> bool {
        if self.can_shift(length - slot - 1, entry_bytes) {
            return false;
        }
        self.remove_from_tree(slot, length);
        true
    }

    /// Sorts the vector with fewer calls of `swap` than it has entries, and drops the tree.
    pub(super) fn sort(&mut self, length: usize, swap: &mut dyn FnMut(usize, usize)) {
        if self.is_sorted() {
            return;
        }
        let mut places = vec![0; length];
        for (place, slot) in self.slots(self.first(length), length).enumerate() {
            places[slot] = place;
        }
        for slot in 0..length {
            while places[slot] != slot {
                let place = places[slot];
                swap(slot, place);
                places.swap(slot, place);
            }
        }
        self.0 = None;
    }

    #[inline]
    fn can_shift(&self, entries: usize, entry_bytes: usize) -> bool {
        self.is_sorted() && (entries <= SHIFTED_ENTRIES_MAX || entries * entry_bytes <= SHIFTED_BYTES_MAX)
    }

    fn remove_from_tree(&mut self, slot: usize, length: usize) {
        self.tree(length).swap_remove(slot);
        // A vector with one entry is sorted.
        if length <= 2 {
            self.0 = None;
        }
    }

    fn tree(&mut self, length: usize) -> &mut Tree {
        self.0.get_or_insert_with(|| Box::new(Tree::new(length)))
    }
}

impl Slots<'_> {
    /// Takes time only for the shorter of the two.
    pub(super) fn is_shorter_than(&self, other: &Slots<'_>) -> bool {
        let (mut own, mut other) = (self.clone(), other.clone());
        while other.next().is_some() {
            if own.next().is_none() {
                return true;
            }
        }
        false
    }
}

impl Iterator for Slots<'_> {
    type Item = usize;

    #[inline]
    fn next(&mut self) -> Option<usize> {
        let slot = self.front;
        if slot == self.back {
            return None;
        }
        self.front = self.order.after(slot);
        Some(slot)
    }
}

impl DoubleEndedIterator for Slots<'_> {
    #[inline]
    fn next_back(&mut self) -> Option<usize> {
        if self.front == self.back {
            return None;
        }
        self.back = self.order.before(self.back);
        Some(self.back)
    }
}
