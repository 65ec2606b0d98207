//! The assignors that the leader of a classic group runs, under their Kafka names.

use std::collections::{BTreeMap, BTreeSet};

use assignors::{Candidate, range, round_robin, uniform};
use bytes::{Buf, BufMut, Bytes, BytesMut, TryGetError};
use protocol::consumer_protocol::{Partitions, Subscription};

/// An assignment strategy (`partition.assignment.strategy`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// Gives each member a contiguous range of each topic's partitions.
    Range,
    /// Assigns the partitions of all topics to the members in turn.
    RoundRobin,
    /// As balanced as possible, with the fewest moves.
    Sticky,
    /// As `Sticky`, but members keep consuming the partitions that they retain during a rebalance (KIP-429).
    CooperativeSticky,
}

impl Assignor {
    pub(super) fn name(self) -> &'static str {
        match self {
            Assignor::Range => "range",
            Assignor::RoundRobin => "roundrobin",
            Assignor::Sticky => "sticky",
            Assignor::CooperativeSticky => "cooperative-sticky",
        }
    }

    pub(super) fn is_cooperative(self) -> bool {
        self == Assignor::CooperativeSticky
    }

    /// The subscription's user data, which lets a member regain its previous partitions.
    pub(super) fn user_data(self, had: &Partitions, generation: i32) -> Option<Bytes> {
        match self {
            Assignor::Sticky => Some(encode_history(had, generation)),
            Assignor::Range | Assignor::RoundRobin | Assignor::CooperativeSticky => None,
        }
    }

    /// Computes each member's assignment. `topics` has the partition counts.
    pub(super) fn assign(
        self,
        members: &BTreeMap<String, Subscription>,
        topics: &BTreeMap<String, i32>,
    ) -> BTreeMap<String, Partitions> {
        let latest = members.values().map(|said| history(said).1).max().unwrap_or(-1);
        let candidate = |(id, said): (&String, &Subscription)| {
            let (had, generation) = history(said);
            // Ignore ownership from an older generation: the partitions may have been reassigned since.
            let had = if generation == latest { had } else { Partitions::new() };
            let had = had.into_iter().map(|(topic, partitions)| (topic, partitions.into_iter().collect()));
            (id.clone(), Candidate { topics: said.topics.iter().cloned().collect(), had: had.collect() })
        };
        let candidates: BTreeMap<String, Candidate<String>> = members.iter().map(candidate).collect();
        let assigned = match self {
            Assignor::Range => range(&candidates, topics),
            Assignor::RoundRobin => round_robin(&candidates, topics),
            Assignor::Sticky | Assignor::CooperativeSticky => uniform(&candidates, topics),
        };
        let is_given_up = |id: &String, topic: &String, partition: &i32| {
            // The current owner must revoke it first, which triggers another rebalance.
            self.is_cooperative()
                && candidates.iter().any(|(other, candidate)| {
                    other != id && candidate.had.get(topic).is_some_and(|had: &BTreeSet<i32>| had.contains(partition))
                })
        };
        let own = |(id, partitions): (String, assignors::Partitions<String>)| {
            let free = partitions.into_iter().map(|(topic, partitions)| {
                let free = partitions.into_iter().filter(|partition| !is_given_up(&id, &topic, partition));
                (topic.clone(), free.collect::<Vec<i32>>())
            });
            let free = free.filter(|(_, partitions)| !partitions.is_empty()).collect();
            (id.clone(), free)
        };
        assigned.into_iter().map(own).collect()
    }
}

/// A member's previous assignment and its generation.
fn history(said: &Subscription) -> (Partitions, i32) {
    match said.user_data.as_ref().and_then(|data| decode_history(data.clone()).ok()) {
        Some(history) if said.owned.is_empty() => history,
        _ => (said.owned.clone(), said.generation),
    }
}

/// Uses the format of Kafka's sticky assignor.
fn encode_history(had: &Partitions, generation: i32) -> Bytes {
    let mut out = BytesMut::new();
    let count = |count: usize| {
        i32::try_from(count).unwrap_or_else(|_| panic!("an assignment from one response has fewer than 2^31 entries"))
    };
    out.put_i32(count(had.len()));
    for (topic, partitions) in had {
        out.put_i16(
            i16::try_from(topic.len()).unwrap_or_else(|_| panic!("a topic name from the wire has a 16-bit length")),
        );
        out.put_slice(topic.as_bytes());
        out.put_i32(count(partitions.len()));
        partitions.iter().for_each(|partition| out.put_i32(*partition));
    }
    out.put_i32(generation);
    out.freeze()
}

fn decode_history(mut data: Bytes) -> Result<(Partitions, i32), TryGetError> {
    let mut had = Partitions::new();
    for _ in 0..data.try_get_i32()? {
        let length = usize::try_from(data.try_get_i16()?).unwrap_or(0);
        let topic = String::from_utf8_lossy(&data.split_to(length.min(data.len()))).into_owned();
        let mut partitions = Vec::new();
        for _ in 0..data.try_get_i32()? {
            partitions.push(data.try_get_i32()?);
        }
        had.insert(topic, partitions);
    }
    // The first version of the format has no generation.
    Ok((had, data.try_get_i32().unwrap_or(-1)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(owned: &[i32], generation: i32) -> Subscription {
        let owned = if owned.is_empty() { Partitions::new() } else { [("t".to_owned(), owned.to_vec())].into() };
        Subscription { topics: vec!["t".into()], owned, generation, user_data: None }
    }

    fn assign(assignor: Assignor, members: [Subscription; 2]) -> Vec<Vec<i32>> {
        let members = ["a", "b"].map(str::to_owned).into_iter().zip(members).collect();
        let assigned = assignor.assign(&members, &[("t".to_owned(), 4)].into());
        assigned.into_values().map(|own| own.get("t").cloned().unwrap_or_default()).collect()
    }

    #[test]
    fn a_cooperative_leader_assigns_no_partition_that_another_member_still_owns() {
        let assigned = assign(Assignor::CooperativeSticky, [member(&[0, 1, 2, 3], 1), member(&[], -1)]);
        assert_eq!((assigned[0].len(), assigned[1].len()), (2, 0));
        let again = assign(Assignor::CooperativeSticky, [member(&assigned[0], 2), member(&[], 2)]);
        assert_eq!((&again[0], again[1].len()), (&assigned[0], 2));
    }

    #[test]
    fn ownership_from_an_earlier_generation_is_ignored() {
        assert_eq!(assign(Assignor::Sticky, [member(&[0, 1], 3), member(&[0, 1], 2)]), [[0, 1], [2, 3]]);
    }

    #[test]
    fn the_previous_assignment_round_trips() {
        let had = Partitions::from([("t".to_owned(), vec![3, 5])]);
        assert_eq!(decode_history(encode_history(&had, 7)), Ok((had, 7)));
        assert!(decode_history(Bytes::from_static(&[0, 0, 0, 1, 0, 9, 1])).is_err());
    }
}
