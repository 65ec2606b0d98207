//! The iterators of a [`SortedMap`](super::SortedMap).
//!
//! Each is a type of its own, because an adapter such as `map` would add several functions for each map.

use std::marker::PhantomData;

use super::order::Slots;

/// Defines an iterator over the entries of a vector. `$item` makes its item from the entry `$entry`.
macro_rules! iterator {
    ($name:ident, $entries:ident, $type:ty, |$entry:ident| $item:expr $(, $extra:item)*) => {
        #[must_use]
        pub struct $name<'a, K, V> {
            pub(super) entries: $entries<'a, (K, V)>,
            pub(super) slots: Slots<'a>,
            /// The number of items that are left. For a range, it is an upper bound.
            pub(super) left: usize,
        }

        impl<'a, K, V> Iterator for $name<'a, K, V> {
            type Item = $type;

            #[inline]
            fn next(&mut self) -> Option<$type> {
                let $entry = self.entries.at(self.slots.next()?);
                self.left -= 1;
                Some($item)
            }

            fn last(mut self) -> Option<$type> {
                self.next_back()
            }

            $($extra)*
        }

        impl<'a, K, V> DoubleEndedIterator for $name<'a, K, V> {
            #[inline]
            fn next_back(&mut self) -> Option<$type> {
                let $entry = self.entries.at(self.slots.next_back()?);
                self.left -= 1;
                Some($item)
            }
        }
    };
}

/// The same for an iterator over all entries.
macro_rules! exact_iterator {
    ($name:ident, $entries:ident, $type:ty, |$entry:ident| $item:expr $(, $extra:item)*) => {
        iterator!($name, $entries, $type, |$entry| $item, fn size_hint(&self) -> (usize, Option<usize>) {
            (self.left, Some(self.left))
        } $(, $extra)*);

        impl<K, V> ExactSizeIterator for $name<'_, K, V> {}
    };
}

/// `derive` would require the keys and the values to be `Clone`.
macro_rules! cloneable {
    ($($name:ident),*) => {$(
        impl<K, V> Clone for $name<'_, K, V> {
            fn clone(&self) -> Self {
                $name { entries: Shared(self.entries.0), slots: self.slots.clone(), left: self.left }
            }
        }
    )*};
}

exact_iterator!(Iter, Shared, (&'a K, &'a V), |entry| (&entry.0, &entry.1));
exact_iterator!(IterMut, Exclusive, (&'a K, &'a mut V), |entry| (&entry.0, &mut entry.1));
exact_iterator!(
    Keys,
    Shared,
    &'a K,
    |entry| &entry.0,
    fn min(mut self) -> Option<&'a K> {
        self.next()
    },
    fn max(mut self) -> Option<&'a K> {
        self.next_back()
    }
);
exact_iterator!(Values, Shared, &'a V, |entry| &entry.1);
exact_iterator!(ValuesMut, Exclusive, &'a mut V, |entry| &mut entry.1);
iterator!(Range, Shared, (&'a K, &'a V), |entry| (&entry.0, &entry.1));
iterator!(RangeMut, Exclusive, (&'a K, &'a mut V), |entry| (&entry.0, &mut entry.1));
iterator!(KeyRange, Shared, &'a K, |entry| &entry.0);
cloneable!(Iter, Keys, Values, Range, KeyRange);

pub(super) struct Shared<'a, T>(pub(super) &'a [T]);

impl<'a, T> Shared<'a, T> {
    #[inline(always)]
    fn at(&self, slot: usize) -> &'a T {
        &self.0[slot]
    }
}

/// A slice that lends out its elements in any order.
pub(super) struct Exclusive<'a, T>(*mut [T], PhantomData<&'a mut [T]>);

#[allow(unsafe_code, reason = "it is a `&mut [T]`")]
unsafe impl<T: Send> Send for Exclusive<'_, T> {}

impl<'a, T> Exclusive<'a, T> {
    #[inline(always)]
    pub(super) fn new(slice: &'a mut [T]) -> Self {
        Exclusive(slice, PhantomData)
    }

    #[inline(always)]
    #[allow(unsafe_code, reason = "the slot is checked, and only the iterators above call this, once for each slot")]
    fn at(&mut self, slot: usize) -> &'a mut T {
        assert!(slot < self.0.len());
        unsafe { &mut *(self.0 as *mut T).add(slot) }
    }
}
