//! How far behind groups are: what each has committed, as the coordinators here know it, beside the ends of the partitions, asked of their leaders.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use host::Host;
use model::{BrokerId, PartitionId};
use protocol::NO_ERROR;
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::{BrokerId as NodeId, ListOffsetsRequest, topic_name};
use roles::controller::Image;
use roles::group::{Answer, Ask, Groups, Reader};

use crate::api::Services;
use crate::cluster::dialer::Purpose;

/// A leader that does not answer by then leaves its partitions without a lag: whoever scrapes waits for the others.
const PATIENCE: Duration = Duration::from_secs(2);
const LIST_OFFSETS_VERSION: i16 = 7;
const LATEST: i64 = -1;

/// The groups that this broker coordinates, and the ends of what they have read of.
#[derive(Default)]
pub(super) struct Readers {
    pub(super) groups: Vec<Reader>,
    ends: BTreeMap<(String, i32), i64>,
}

impl Readers {
    /// The end of a partition; none if its leader did not tell.
    pub(super) fn end(&self, topic: &str, partition: i32) -> Option<i64> {
        self.ends.get(&(topic.to_owned(), partition)).copied()
    }
}

pub(super) async fn readers<H: Host>(services: &Arc<Services<H>>) -> Readers {
    let answers = join_all(services.coordinators.send_to_all::<Groups>(&Ask::Readers)).await;
    let of_one = |answer| match answer {
        Ok(Answer::Readers(readers)) => readers,
        // It is not the coordinator any more, or not yet.
        _ => Vec::new(),
    };
    let groups: Vec<Reader> = answers.into_iter().flat_map(of_one).collect();
    let image = services.cluster.image();
    let mut by_leader: BTreeMap<BrokerId, BTreeMap<&str, Vec<i32>>> = BTreeMap::new();
    for (topic, partition, _) in groups.iter().flat_map(|group| &group.offsets) {
        if let Some(leader) = partition_id(&image, topic, *partition).and_then(|id| image.partition(id)?.leader) {
            let partitions = by_leader.entry(leader).or_default().entry(topic).or_default();
            partitions.push(*partition);
        }
    }
    for partitions in by_leader.values_mut().flat_map(BTreeMap::values_mut) {
        partitions.sort_unstable();
        partitions.dedup();
    }
    let ends = by_leader.into_iter().map(|(leader, topics)| ends(services, &image, leader, topics));
    let ends = join_all(ends).await.into_iter().flatten().collect();
    Readers { groups, ends }
}

async fn ends<H: Host>(
    services: &Arc<Services<H>>,
    image: &Image,
    leader: BrokerId,
    topics: BTreeMap<&str, Vec<i32>>,
) -> Vec<((String, i32), i64)> {
    if leader != services.config.node_id {
        return asked(services, leader, &topics).await.unwrap_or_default();
    }
    let end = |topic: &str, partition: i32| {
        let id = partition_id(image, topic, partition)?;
        let end = services.replicas.find_in_partition(id, |partition| Some(partition.standing().high_watermark.0))?;
        Some(((topic.to_owned(), partition), end))
    };
    topics.iter().flat_map(|(topic, own)| own.iter().filter_map(|&partition| end(topic, partition))).collect()
}

/// What another broker says; none: it does not answer.
async fn asked<H: Host>(
    services: &Arc<Services<H>>,
    leader: BrokerId,
    topics: &BTreeMap<&str, Vec<i32>>,
) -> Option<Vec<((String, i32), i64)>> {
    let endpoint = services.cluster.endpoint(leader)?;
    let partition = |&index: &i32| {
        ListOffsetsPartition::default().with_partition_index(index).with_current_leader_epoch(-1).with_timestamp(LATEST)
    };
    let topic = |(topic, partitions): (&&str, &Vec<i32>)| {
        let partitions = partitions.iter().map(partition).collect();
        ListOffsetsTopic::default().with_name(topic_name(topic)).with_partitions(partitions)
    };
    let request =
        ListOffsetsRequest::default().with_replica_id(NodeId(-1)).with_topics(topics.iter().map(topic).collect());
    let mut channel = services.cluster.dialer.connect(Purpose::Lag, &endpoint, PATIENCE).await.ok()?;
    let answer = channel.call(LIST_OFFSETS_VERSION, &request, PATIENCE).await.ok()?;
    let ends = answer.topics.into_iter().flat_map(|topic| {
        let name = topic.name.to_string();
        let told = topic.partitions.into_iter().filter(|partition| partition.error_code == NO_ERROR);
        told.map(move |partition| ((name.clone(), partition.partition_index), partition.offset))
    });
    Some(ends.collect())
}

fn partition_id(image: &Image, topic: &str, index: i32) -> Option<PartitionId> {
    image.topic_ids.get(topic).map(|&topic| PartitionId { topic, index })
}
