//! Partition assignors, used by the coordinator of a consumer group and by the client that leads a classic group.
//!
//! `uniform` gives everybody as many partitions as the others have, or one more, and moves as few as it must. `range`
//! gives the first members the first partitions of each topic, so that partitions of one number lie together wherever
//! topics are as large. `round_robin` deals all partitions out in turn.
//!
//! Absent from here: everything but members, topics and numbers.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

/// Partitions by topic.
pub type Partitions<T> = BTreeMap<T, BTreeSet<i32>>;

/// What each member is to read.
pub type Assigned<M, T> = BTreeMap<M, Partitions<T>>;

/// A member, as far as it matters here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Candidate<T> {
    /// What it wants.
    pub topics: BTreeSet<T>,
    /// What it has, or was meant for it before.
    pub had: Partitions<T>,
}

/// Of topics with so many partitions, each member's share of every one.
pub fn range<M: Ord + Clone, T: Ord + Clone>(
    members: &BTreeMap<M, Candidate<T>>,
    topics: &BTreeMap<T, i32>,
) -> Assigned<M, T> {
    let mut assigned: Assigned<M, T> = members.keys().map(|id| (id.clone(), Partitions::new())).collect();
    for (topic, &count) in topics {
        let readers: Vec<&M> =
            members.iter().filter(|(_, member)| member.topics.contains(topic)).map(|(id, _)| id).collect();
        let Ok(reader_count @ 1..) = i32::try_from(readers.len()) else { continue };
        let (each, more) = (count / reader_count, count % reader_count);
        let mut next = 0;
        for (number, reader) in (0..).zip(readers) {
            let end = next + each + i32::from(number < more);
            if next < end
                && let Some(partitions) = assigned.get_mut(reader)
            {
                partitions.insert(topic.clone(), (next..end).collect());
            }
            next = end;
        }
    }
    assigned
}

/// Members by how much they have, so that the one with least is found at once.
struct Loads<'a, M, T> {
    members: &'a BTreeMap<M, Candidate<T>>,
    assigned: BTreeMap<&'a M, Partitions<T>>,
    counts: BTreeMap<&'a M, usize>,
    by_count: BTreeSet<(usize, &'a M)>,
}

impl<'a, M: Ord, T: Ord + Clone> Loads<'a, M, T> {
    fn change(&mut self, id: &'a M, change: isize) {
        let count = self.counts.entry(id).or_default();
        self.by_count.remove(&(*count, id));
        *count = count.saturating_add_signed(change);
        self.by_count.insert((*count, id));
    }

    fn give(&mut self, id: &'a M, topic: &T, partition: i32) {
        self.assigned.entry(id).or_default().entry(topic.clone()).or_default().insert(partition);
        self.change(id, 1);
    }

    fn take(&mut self, id: &'a M, topic: &T, partition: i32) {
        if let Some(partitions) = self.assigned.get_mut(id).and_then(|assigned| assigned.get_mut(topic)) {
            partitions.remove(&partition);
        }
        self.change(id, -1);
    }

    /// The subscriber of the topic with the fewest partitions.
    fn least(&self, topic: &T) -> Option<(usize, &'a M)> {
        self.by_count.iter().copied().find(|(_, id)| self.members[*id].topics.contains(topic))
    }
}

/// Of topics with so many partitions, as many for everybody as can be; what a member has stays with it if that is so.
pub fn uniform<M: Ord + Clone, T: Ord + Clone>(
    members: &BTreeMap<M, Candidate<T>>,
    topics: &BTreeMap<T, i32>,
) -> Assigned<M, T> {
    let by_count = members.keys().map(|id| (0, id)).collect();
    let mut loads = Loads { members, assigned: BTreeMap::new(), counts: BTreeMap::new(), by_count };
    let mut owners: BTreeMap<(&T, i32), &M> = BTreeMap::new();
    for (id, member) in members {
        for (topic, partitions) in member.had.iter().filter(|(topic, _)| member.topics.contains(topic)) {
            let there = topics.get(topic).copied().unwrap_or(0);
            for &partition in partitions.iter().filter(|partition| (0..there).contains(*partition)) {
                // What two had before, the first keeps.
                if let Entry::Vacant(free) = owners.entry((topic, partition)) {
                    free.insert(id);
                    loads.give(id, topic, partition);
                }
            }
        }
    }
    for (topic, &count) in topics {
        for partition in 0..count {
            if !owners.contains_key(&(topic, partition))
                && let Some((_, id)) = loads.least(topic)
            {
                owners.insert((topic, partition), id);
                loads.give(id, topic, partition);
            }
        }
    }
    // Each move brings two members nearer to each other, so this ends.
    loop {
        let mut has_moved = false;
        for ((topic, partition), owner) in &mut owners {
            let Some((least, id)) = loads.least(topic) else { continue };
            if least + 1 < loads.counts.get(owner).copied().unwrap_or(0) {
                loads.take(owner, topic, *partition);
                loads.give(id, topic, *partition);
                *owner = id;
                has_moved = true;
            }
        }
        if !has_moved {
            break;
        }
    }
    let mut assigned = loads.assigned;
    let own = |id: &M| {
        let mut partitions = assigned.remove(id).unwrap_or_default();
        partitions.retain(|_, partitions| !partitions.is_empty());
        (id.clone(), partitions)
    };
    members.keys().map(own).collect()
}

/// Of topics with so many partitions, one for each member in turn, over all of them.
pub fn round_robin<M: Ord + Clone, T: Ord + Clone>(
    members: &BTreeMap<M, Candidate<T>>,
    topics: &BTreeMap<T, i32>,
) -> Assigned<M, T> {
    let mut assigned: Assigned<M, T> = members.keys().map(|id| (id.clone(), Partitions::new())).collect();
    let ids: Vec<&M> = members.keys().collect();
    let mut next = 0;
    for (topic, &count) in topics {
        for partition in 0..count {
            // From the one whose turn it is, the first who wants the topic.
            let turn = (0..ids.len()).map(|skipped| (next + skipped) % ids.len());
            let Some(number) = turn.into_iter().find(|&number| members[ids[number]].topics.contains(topic)) else {
                break;
            };
            next = number + 1;
            if let Some(own) = assigned.get_mut(ids[number]) {
                own.entry(topic.clone()).or_default().insert(partition);
            }
        }
    }
    assigned
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn members(wants: &[Vec<u8>]) -> BTreeMap<usize, Candidate<u8>> {
        let candidate = |wants: &Vec<u8>| Candidate { topics: wants.iter().copied().collect(), had: Partitions::new() };
        wants.iter().enumerate().map(|(number, wants)| (number, candidate(wants))).collect()
    }

    fn count(partitions: &Partitions<u8>) -> usize {
        partitions.values().map(BTreeSet::len).sum()
    }

    #[test]
    fn range_assigns_equally_numbered_partitions_to_the_same_member() {
        let topics = BTreeMap::from([(1, 3), (2, 3)]);
        let assigned = range(&members(&[vec![1, 2], vec![1, 2]]), &topics);
        let first = Partitions::from([(1, [0, 1].into()), (2, [0, 1].into())]);
        assert_eq!(assigned[&0], first);
        assert_eq!(count(&assigned[&1]), 2);
    }

    #[test]
    fn round_robin_skips_members_that_are_not_subscribed() {
        let assigned = round_robin(&members(&[vec![1, 2], vec![1]]), &BTreeMap::from([(1, 3), (2, 2)]));
        assert_eq!(assigned[&0], Partitions::from([(1, [0, 2].into()), (2, [0, 1].into())]));
        assert_eq!(assigned[&1], Partitions::from([(1, [1].into())]));
    }

    proptest! {
        /// Each partition that anybody wants has one reader who wants it; nobody has two more than another could take
        /// from it; and where nothing has changed, nothing moves.
        #[test]
        fn uniform_is_complete_balanced_and_sticky(
            wants in proptest::collection::vec(proptest::collection::vec(1_u8..5, 0..4), 1..8),
            counts in proptest::collection::vec(0_i32..9, 4),
            leaves in 0_usize..8,
        ) {
            let topics: BTreeMap<u8, i32> = (1..).zip(counts).collect();
            let mut members = members(&wants);
            let mut assigned = uniform(&members, &topics);
            for round in 0..3 {
                for (topic, &count) in &topics {
                    let is_wanted = members.values().any(|member| member.topics.contains(topic));
                    for partition in 0..count {
                        let has = |partitions: &Partitions<u8>|
                            partitions.get(topic).is_some_and(|own| own.contains(&partition));
                        let readers: Vec<_> = assigned.iter().filter(|(_, partitions)| has(partitions)).collect();
                        prop_assert_eq!(readers.len(), usize::from(is_wanted));
                        for (reader, own) in readers {
                            prop_assert!(members[reader].topics.contains(topic));
                            let others = members.iter().filter(|(_, member)| member.topics.contains(topic));
                            for (other, _) in others {
                                prop_assert!(super::tests::count(own) <= super::tests::count(&assigned[other]) + 1);
                            }
                        }
                    }
                }
                if round == 1 {
                    members.remove(&leaves);
                }
                if members.is_empty() {
                    break;
                }
                for (id, member) in &mut members {
                    member.had = assigned[id].clone();
                }
                let next = uniform(&members, &topics);
                if round == 0 {
                    prop_assert_eq!(&next, &assigned);
                }
                assigned = next;
            }
        }
    }
}
