//! The ordered map.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::{Bound, Index, RangeBounds};
use std::panic::{RefUnwindSafe, UnwindSafe};

use super::entry::{Entry, OccupiedEntry, VacantEntry};
use super::iter::{Exclusive, Iter, IterMut, Keys, Range, RangeMut, Shared, Values, ValuesMut};
use super::order::{Order, Slots};

/// A smaller vector keeps its memory, so that a map that is often emptied does not allocate each time.
const KEPT_CAPACITY_MAX: usize = 16;

#[derive(Clone)]
pub struct SortedMap<K, V> {
    pub(super) entries: Vec<(K, V)>,
    order: Order,
}

impl<K, V> SortedMap<K, V> {
    pub const fn new() -> Self {
        SortedMap { entries: Vec::new(), order: Order::SORTED }
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn clear(&mut self) {
        *self = SortedMap::new();
    }

    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter { entries: Shared(&self.entries), slots: all(&self.order, self.len()), left: self.len() }
    }

    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        let left = self.len();
        IterMut { entries: Exclusive::new(&mut self.entries), slots: all(&self.order, left), left }
    }

    pub fn keys(&self) -> Keys<'_, K, V> {
        Keys { entries: Shared(&self.entries), slots: all(&self.order, self.len()), left: self.len() }
    }

    pub fn values(&self) -> Values<'_, K, V> {
        Values { entries: Shared(&self.entries), slots: all(&self.order, self.len()), left: self.len() }
    }

    pub fn values_mut(&mut self) -> ValuesMut<'_, K, V> {
        let left = self.len();
        ValuesMut { entries: Exclusive::new(&mut self.entries), slots: all(&self.order, left), left }
    }

    pub fn into_keys(self) -> impl DoubleEndedIterator<Item = K> + ExactSizeIterator {
        self.into_iter().map(|entry| entry.0)
    }

    pub fn into_values(self) -> impl DoubleEndedIterator<Item = V> + ExactSizeIterator {
        self.into_iter().map(|entry| entry.1)
    }

    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next()
    }

    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next_back()
    }

    pub fn first_entry(&mut self) -> Option<OccupiedEntry<'_, K, V>> {
        Some(OccupiedEntry { slot: all(&self.order, self.len()).next()?, map: self })
    }

    pub fn pop_first(&mut self) -> Option<(K, V)> {
        Some(self.remove_at(all(&self.order, self.len()).next()?))
    }

    pub fn pop_last(&mut self) -> Option<(K, V)> {
        Some(self.remove_at(all(&self.order, self.len()).next_back()?))
    }

    pub fn retain(&mut self, mut is_kept: impl FnMut(&K, &mut V) -> bool) {
        self.retain_erased(&mut is_kept);
    }

    /// This is compiled once for the map, and not again for each closure.
    fn retain_erased(&mut self, is_kept: &mut dyn FnMut(&K, &mut V) -> bool) {
        self.sort();
        self.entries.retain_mut(|(key, value)| is_kept(key, value));
        self.release_memory();
    }

    /// Returns the slot of the new entry.
    pub(super) fn insert_before(&mut self, successor: usize, entry: (K, V)) -> usize {
        let slot = self.order.insert(successor, self.entries.len(), size_of::<(K, V)>());
        self.entries.insert(slot, entry);
        slot
    }

    pub(super) fn remove_at(&mut self, slot: usize) -> (K, V) {
        let is_swapped = self.order.remove(slot, self.entries.len(), size_of::<(K, V)>());
        let entry = if is_swapped { self.entries.swap_remove(slot) } else { self.entries.remove(slot) };
        self.release_memory();
        entry
    }

    fn release_memory(&mut self) {
        let (length, capacity) = (self.entries.len(), self.entries.capacity());
        if KEPT_CAPACITY_MAX < capacity && length < capacity / 4 {
            self.entries.shrink_to(2 * length);
        }
    }

    fn sort(&mut self) {
        self.order.sort(self.entries.len(), &mut |one, other| self.entries.swap(one, other));
    }
}

#[inline]
fn all(order: &Order, length: usize) -> Slots<'_> {
    order.slots(order.first(length), length)
}

impl<K: Ord, V> SortedMap<K, V> {
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let Ok(slot) = self.find(key) else { return None };
        Some(&self.entries[slot].1)
    }

    pub fn get_key_value<Q: Ord + ?Sized>(&self, key: &Q) -> Option<(&K, &V)>
    where
        K: Borrow<Q>,
    {
        let Ok(slot) = self.find(key) else { return None };
        let (key, value) = &self.entries[slot];
        Some((key, value))
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let Ok(slot) = self.find(key) else { return None };
        Some(&mut self.entries[slot].1)
    }

    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_ok()
    }

    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        match self.find(&key) {
            Ok(slot) => Entry::Occupied(OccupiedEntry { map: self, slot }),
            Err(successor) => Entry::Vacant(VacantEntry { map: self, key, successor }),
        }
    }

    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        // Keys often come in ascending order, which then takes one comparison for each.
        let is_last = self.order.is_sorted() && matches!(&*self.entries, [.., (last, _)] if last.cmp(&key).is_lt());
        match if is_last { Err(self.entries.len()) } else { self.find(&key) } {
            Ok(slot) => Some(std::mem::replace(&mut self.entries[slot].1, value)),
            Err(successor) => {
                self.insert_before(successor, (key, value));
                None
            }
        }
    }

    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let Ok(slot) = self.find(key) else { return None };
        Some(self.remove_at(slot).1)
    }

    pub fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let Ok(slot) = self.find(key) else { return None };
        Some(self.remove_at(slot))
    }

    /// A range that ends before its start is empty, and causes no panic.
    pub fn range<Q: Ord + ?Sized, R: RangeBounds<Q>>(&self, range: R) -> Range<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let (front, back) = self.span(range.start_bound(), range.end_bound());
        Range { entries: Shared(&self.entries), slots: self.order.slots(front, back), left: self.len() }
    }

    pub fn range_mut<Q: Ord + ?Sized, R: RangeBounds<Q>>(&mut self, range: R) -> RangeMut<'_, K, V>
    where
        K: Borrow<Q>,
    {
        let ((front, back), left) = (self.span(range.start_bound(), range.end_bound()), self.len());
        RangeMut { entries: Exclusive::new(&mut self.entries), slots: self.order.slots(front, back), left }
    }

    pub fn extract_if<R: RangeBounds<K>, F: FnMut(&K, &mut V) -> bool>(
        &mut self,
        range: R,
        mut is_taken: F,
    ) -> impl Iterator<Item = (K, V)> {
        let (mut slot, _) = self.span(range.start_bound(), Bound::Unbounded);
        std::iter::from_fn(move || self.extract_next(&mut slot, range.end_bound(), &mut is_taken))
    }

    /// Takes time for each entry of the smaller part.
    pub fn split_off<Q: Ord + ?Sized>(&mut self, key: &Q) -> Self
    where
        K: Borrow<Q>,
    {
        let (Ok(middle) | Err(middle)) = self.find(key);
        let (front, back) =
            (self.order.slots(self.order.first(self.len()), middle), self.order.slots(middle, self.len()));
        let (is_front_smaller, mut smaller) = (front.is_shorter_than(&back), SortedMap::new());
        for _ in 0..if is_front_smaller { front.count() } else { back.count() } {
            if let Some((key, value)) = if is_front_smaller { self.pop_first() } else { self.pop_last() } {
                smaller.insert(key, value);
            }
        }
        if is_front_smaller { std::mem::replace(self, smaller) } else { smaller }
    }

    pub fn append(&mut self, other: &mut Self) {
        self.extend(std::mem::take(other));
    }

    fn extract_next(
        &mut self,
        slot: &mut usize,
        end: Bound<&K>,
        is_taken: &mut dyn FnMut(&K, &mut V) -> bool,
    ) -> Option<(K, V)> {
        while let Some((key, value)) = self.entries.get_mut(*slot)
            && (Bound::Unbounded, end).contains(key)
        {
            if is_taken(key, value) {
                let entry = self.remove_at(*slot);
                // The removal may have moved the next entry.
                let (Ok(next) | Err(next)) = self.find(&entry.0);
                *slot = next;
                return Some(entry);
            }
            *slot = self.order.after(*slot);
        }
        None
    }

    /// The first slot in the range, and the first one after it.
    fn span<Q: Ord + ?Sized>(&self, start: Bound<&Q>, end: Bound<&Q>) -> (usize, usize)
    where
        K: Borrow<Q>,
    {
        let slot_from = |key, skips_equal| match self.find(key) {
            Ok(slot) if skips_equal => self.order.after(slot),
            Ok(slot) | Err(slot) => slot,
        };
        let front = match start {
            Bound::Included(key) => slot_from(key, false),
            Bound::Excluded(key) => slot_from(key, true),
            Bound::Unbounded => self.order.first(self.len()),
        };
        let (key, is_included) = match end {
            Bound::Included(key) => (key, true),
            Bound::Excluded(key) => (key, false),
            Bound::Unbounded => return (front, self.len()),
        };
        let is_empty = front == self.len() || key < self.entries[front].0.borrow();
        (front, if is_empty { front } else { slot_from(key, is_included) })
    }

    /// Returns the slot of `key`, or as an error the slot of the next larger key.
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        let entries = &*self.entries;
        if !self.order.is_sorted() {
            return self.order.find_in_tree(&|slot| entries[slot].0.borrow().cmp(key));
        }
        let (mut low, mut high) = (0, entries.len());
        while low < high {
            let middle = low.midpoint(high);
            match entries[middle].0.borrow().cmp(key) {
                Ordering::Equal => return Ok(middle),
                Ordering::Less => low = middle + 1,
                Ordering::Greater => high = middle,
            }
        }
        Err(low)
    }
}

// As for `BTreeMap`, so that a public type keeps its auto traits when a private field changes.
impl<K, V> Unpin for SortedMap<K, V> {}
impl<K: RefUnwindSafe, V: RefUnwindSafe> UnwindSafe for SortedMap<K, V> {}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        SortedMap::new()
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SortedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<K: PartialEq, V: PartialEq> PartialEq for SortedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().eq(other)
    }
}

impl<K: Eq, V: Eq> Eq for SortedMap<K, V> {}

impl<K: Ord + Borrow<Q>, V, Q: Ord + ?Sized> Index<&Q> for SortedMap<K, V> {
    type Output = V;

    #[track_caller]
    fn index(&self, key: &Q) -> &V {
        let Some(value) = self.get(key) else { panic!("no entry found for key") };
        value
    }
}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<'a, K: Ord + Copy, V: Copy> Extend<(&'a K, &'a V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (&'a K, &'a V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(*key, *value);
        }
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = SortedMap::new();
        for (key, value) in entries {
            map.insert(key, value);
        }
        map
    }
}

impl<K: Ord, V, const N: usize> From<[(K, V); N]> for SortedMap<K, V> {
    fn from(entries: [(K, V); N]) -> Self {
        SortedMap::from_iter(entries)
    }
}

/// For released signatures. Unlike `collect`, it compiles no sort.
impl<K: Ord, V> From<SortedMap<K, V>> for BTreeMap<K, V> {
    fn from(sorted: SortedMap<K, V>) -> Self {
        let mut map = BTreeMap::new();
        map.extend(sorted);
        map
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = std::vec::IntoIter<(K, V)>;

    fn into_iter(mut self) -> Self::IntoIter {
        self.sort();
        self.entries.into_iter()
    }
}

impl<'a, K, V> IntoIterator for &'a SortedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut SortedMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

impl<K: serde::Serialize, V: serde::Serialize> serde::Serialize for SortedMap<K, V> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self)
    }
}
