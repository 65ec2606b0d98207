//! At whom a random fault is aimed: faults that are aimed find more than faults that are strewn.
//!
//! Shared parts of strategies are boxed: otherwise their nested types would grow, and compile times with them.

use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::BoxedStrategy;

use crate::cluster::Topic;
use crate::words::{PartitionName, Selector};

pub(super) fn partition(topics: &[Topic]) -> BoxedStrategy<PartitionName> {
    select(topics.to_vec())
        .prop_flat_map(|topic| {
            (0..topic.partitions).prop_map(move |index| PartitionName { topic: topic.name.clone(), index })
        })
        .boxed()
}

/// One server.
pub(super) fn server(topics: &[Topic]) -> BoxedStrategy<Selector> {
    prop_oneof![
        3 => Just(Selector::RandomBroker),
        3 => partition(topics).prop_map(Selector::LeaderOf),
        2 => partition(topics).prop_map(Selector::FollowerOf),
        2 => Just(Selector::Controller),
        1 => (1..=3u32).prop_map(Selector::Broker),
    ]
    .boxed()
}

/// One server, or several at once.
pub(super) fn servers(topics: &[Topic]) -> BoxedStrategy<Selector> {
    prop_oneof![
        8 => server(topics),
        2 => partition(topics).prop_map(Selector::FollowersOf),
        1 => partition(topics).prop_map(Selector::ReplicasOf),
        1 => Just(Selector::RandomMinority),
        1 => Just(Selector::RandomMajority),
        2 => Just(Selector::AllNodes),
    ]
    .boxed()
}
