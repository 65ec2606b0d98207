//! Compares the map and the set with those of the standard library.

use std::cell::Cell;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use proptest::prelude::*;

use super::{SortedMap, SortedSet};

/// With values this large, a map of a dozen entries already needs its tree.
type Value = [u32; 128];

fn bound(key: u8, kind: u8) -> Bound<u8> {
    [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded][usize::from(kind % 3)]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    #[test]
    fn a_map_behaves_like_a_btree_map(steps in prop::collection::vec((0..60_u8, any::<[u8; 3]>()), 0..400)) {
        let (mut ours, mut theirs) = (SortedMap::<u8, Value>::new(), BTreeMap::<u8, Value>::new());
        for (number, (step, [key, other, kind])) in (0..).zip(steps) {
            let (key, other, value) = (key % 100, other % 100, [number; 128]);
            let range = (bound(key.min(other), kind), bound(key.max(other) + 1, kind / 3));
            let is_chosen = |key: &u8, _: &mut Value| key % 7 == kind % 7;
            match step {
                0..25 => prop_assert_eq!(ours.insert(key, value), theirs.insert(key, value)),
                25..35 => prop_assert_eq!(ours.entry(key).or_insert(value), theirs.entry(key).or_insert(value)),
                35..50 => prop_assert_eq!(ours.remove(&key), theirs.remove(&key)),
                50..52 => prop_assert_eq!(ours.pop_first(), theirs.pop_first()),
                52..54 => prop_assert_eq!(ours.pop_last(), theirs.pop_last()),
                54 => {
                    let taken = ours.extract_if(range, is_chosen).take(usize::from(kind % 4));
                    prop_assert!(taken.eq(theirs.extract_if(range, is_chosen).take(usize::from(kind % 4))));
                }
                55 => {
                    ours.retain(|key, value| !is_chosen(key, value));
                    theirs.retain(|key, value| !is_chosen(key, value));
                }
                56 => {
                    let (mut back, mut expected) = (ours.split_off(&key), theirs.split_off(&key));
                    prop_assert!(ours.iter().eq(&theirs) && back.iter().eq(&expected));
                    ours.append(&mut back);
                    theirs.append(&mut expected);
                }
                _ => {
                    ours.range_mut(range).rev().zip(0..).for_each(|((_, value), rank)| value[0] += rank);
                    theirs.range_mut(range).rev().zip(0..).for_each(|((_, value), rank)| value[0] += rank);
                }
            }
            prop_assert_eq!(ours.get(&other), theirs.get(&other));
            prop_assert_eq!(ours.iter().len(), theirs.len());
            prop_assert!(ours.iter().eq(&theirs) && ours.keys().rev().eq(theirs.keys().rev()));
            prop_assert!(ours.range(range).eq(theirs.range(range)));
            prop_assert!(ours.range(other..other).next().is_none() && ours.range(other + 9..other).next().is_none());
        }
        prop_assert!(ours.into_iter().eq(theirs));
    }

    #[test]
    fn a_set_behaves_like_a_btree_set(items in prop::array::uniform2(prop::collection::vec(0..12_u8, 0..10))) {
        let [one, other] = items.clone().map(SortedSet::from_iter);
        let [their_one, their_other] = items.map(BTreeSet::from_iter);
        prop_assert!(one.difference(&other).eq(their_one.difference(&their_other)));
        prop_assert!(one.intersection(&other).eq(their_one.intersection(&their_other)));
        prop_assert!(one.union(&other).eq(their_one.union(&their_other)));
        prop_assert!(one.symmetric_difference(&other).eq(their_one.symmetric_difference(&their_other)));
        prop_assert_eq!(one.is_subset(&other), their_one.is_subset(&their_other));
        prop_assert_eq!(one.is_disjoint(&other), their_one.is_disjoint(&their_other));
        prop_assert_eq!(one.cmp(&other), their_one.cmp(&their_other));
        prop_assert_eq!((one.iter().min(), one.iter().max()), (their_one.first(), their_one.last()));
        prop_assert_eq!(format!("{one:?}"), format!("{their_one:?}"));
    }
}

thread_local!(static COMPARISONS: Cell<u32> = const { Cell::new(0) });

#[derive(PartialEq, Eq)]
struct Counted(u32);

impl Ord for Counted {
    fn cmp(&self, other: &Self) -> Ordering {
        COMPARISONS.set(COMPARISONS.get() + 1);
        self.0.cmp(&other.0)
    }
}

impl PartialOrd for Counted {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[test]
fn a_large_set_stays_balanced_and_releases_its_memory() {
    const LENGTH: u32 = 1 << 14;
    let orders: [fn(u32) -> u32; 3] = [|key| key, |key| LENGTH - 1 - key, |key| key * 7_919 % LENGTH];
    for order in orders {
        let mut map: SortedMap<_, _> = (0..LENGTH).map(|key| (Counted(order(key)), ())).collect();
        for key in 0..LENGTH {
            COMPARISONS.set(0);
            assert!(map.remove(&Counted(key * 101 % LENGTH)).is_some());
            // An AVL tree is at most 1.44 times as high as a perfect one.
            assert!(COMPARISONS.get() <= 20, "{} comparisons", COMPARISONS.get());
        }
        assert!(map.entries.capacity() <= 16);
    }
}
