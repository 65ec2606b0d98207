//! Consumer lag: the offsets committed with this broker's coordinators, and the end offsets from the partitions'
//! leaders.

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

/// If a leader does not respond in this time its partitions have no lag metric, so that the scrape still gets the
/// others.
const LIST_OFFSETS_TIMEOUT: Duration = Duration::from_secs(2);
const LIST_OFFSETS_VERSION: i16 = 7;
const LATEST: i64 = -1;

/// The groups that this broker coordinates, and the end offsets of the partitions that they consume.
#[derive(Default)]
pub(super) struct GroupOffsets {
    pub(super) groups: Vec<Reader>,
    ends: BTreeMap<(String, i32), i64>,
}

impl GroupOffsets {
    /// The end offset of a partition; none if its leader did not respond.
    pub(super) fn end(&self, topic: &str, partition: i32) -> Option<i64> {
        self.ends.get(&(topic.to_owned(), partition)).copied()
    }
}

pub(super) async fn collect<H: Host>(services: &Arc<Services<H>>) -> GroupOffsets {
    let responses = join_all(services.coordinators.send_to_all::<Groups>(&Ask::Readers)).await;
    let of_one = |response| match response {
        Ok(Answer::Readers(readers)) => readers,
        // It is not the coordinator any more, or not yet.
        _ => Vec::new(),
    };
    let groups: Vec<Reader> = responses.into_iter().flat_map(of_one).collect();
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
    GroupOffsets { groups, ends }
}

async fn ends<H: Host>(
    services: &Arc<Services<H>>,
    image: &Image,
    leader: BrokerId,
    topics: BTreeMap<&str, Vec<i32>>,
) -> Vec<((String, i32), i64)> {
    if leader != services.config.node_id {
        return request_ends(services, leader, &topics).await.unwrap_or_default();
    }
    let end = |topic: &str, partition: i32| {
        let id = partition_id(image, topic, partition)?;
        let end = services.replicas.find_in_partition(id, |partition| Some(partition.log_status().high_watermark.0))?;
        Some(((topic.to_owned(), partition), end))
    };
    topics.iter().flat_map(|(topic, own)| own.iter().filter_map(|&partition| end(topic, partition))).collect()
}

/// Requests end offsets from another broker; none if it does not respond.
async fn request_ends<H: Host>(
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
    let mut channel = services.cluster.dialer.connect(Purpose::Lag, &endpoint, LIST_OFFSETS_TIMEOUT).await.ok()?;
    let response = channel.call(LIST_OFFSETS_VERSION, &request, LIST_OFFSETS_TIMEOUT).await.ok()?;
    let ends = response.topics.into_iter().flat_map(|topic| {
        let name = topic.name.to_string();
        let listed = topic.partitions.into_iter().filter(|partition| partition.error_code == NO_ERROR);
        listed.map(move |partition| ((name.clone(), partition.partition_index), partition.offset))
    });
    Some(ends.collect())
}

fn partition_id(image: &Image, topic: &str, index: i32) -> Option<PartitionId> {
    image.topic_ids.get(topic).map(|&topic| PartitionId { topic, index })
}
