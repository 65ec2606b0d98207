//! The high watermarks of partitions anywhere in the cluster, from which lag is computed.

use std::time::Duration;

use futures_util::future::join_all;
use host::Host;
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, PartitionId};
use protocol::NO_ERROR;
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::{BrokerId as NodeId, ListOffsetsRequest, topic_name};
use roles::controller::Image;

use super::ReplicaManager;
use crate::cluster::dialer::Purpose;

/// A leader that takes longer is left out, so that the caller still gets the others.
const LIST_OFFSETS_TIMEOUT: Duration = Duration::from_secs(2);
const LIST_OFFSETS_VERSION: i16 = 7;
const LATEST: i64 = -1;

#[derive(Default)]
pub(crate) struct EndOffsets(SortedMap<(String, i32), i64>);

impl EndOffsets {
    pub(crate) async fn of<H: Host>(replicas: &ReplicaManager<H>, partitions: SortedSet<(&str, i32)>) -> EndOffsets {
        let image = replicas.cluster.image();
        let mut by_leader: SortedMap<BrokerId, SortedMap<&str, Vec<i32>>> = SortedMap::new();
        for (topic, partition) in partitions {
            if let Some(leader) = partition_id(&image, topic, partition).and_then(|id| image.partition(id)?.leader) {
                by_leader.entry(leader).or_default().entry(topic).or_default().push(partition);
            }
        }
        let ends = by_leader.into_iter().map(|(leader, topics)| ends(replicas, &image, leader, topics));
        EndOffsets(join_all(ends).await.into_iter().flatten().collect())
    }

    /// `None` if the partition's leader did not respond.
    pub(crate) fn get(&self, topic: &str, partition: i32) -> Option<i64> {
        self.0.get(&(topic.to_owned(), partition)).copied()
    }
}

async fn ends<H: Host>(
    replicas: &ReplicaManager<H>,
    image: &Image,
    leader: BrokerId,
    topics: SortedMap<&str, Vec<i32>>,
) -> Vec<((String, i32), i64)> {
    if leader != replicas.config.node_id {
        return request_ends(replicas, leader, &topics).await.unwrap_or_default();
    }
    let end = |topic: &str, partition: i32| {
        let id = partition_id(image, topic, partition)?;
        let end = replicas.local_partition_in(image, id).ok()?.log_status().high_watermark.0;
        Some(((topic.to_owned(), partition), end))
    };
    topics.iter().flat_map(|(topic, own)| own.iter().filter_map(|&partition| end(topic, partition))).collect()
}

/// Requests end offsets from another broker; none if it does not respond.
async fn request_ends<H: Host>(
    replicas: &ReplicaManager<H>,
    leader: BrokerId,
    topics: &SortedMap<&str, Vec<i32>>,
) -> Option<Vec<((String, i32), i64)>> {
    let endpoint = replicas.cluster.endpoint(leader)?;
    let partition = |&index: &i32| {
        ListOffsetsPartition::default().with_partition_index(index).with_current_leader_epoch(-1).with_timestamp(LATEST)
    };
    let topic = |(topic, partitions): (&&str, &Vec<i32>)| {
        let partitions = partitions.iter().map(partition).collect();
        ListOffsetsTopic::default().with_name(topic_name(topic)).with_partitions(partitions)
    };
    let request =
        ListOffsetsRequest::default().with_replica_id(NodeId(-1)).with_topics(topics.iter().map(topic).collect());
    let mut channel = replicas.cluster.dialer.connect(Purpose::Lag, &endpoint, LIST_OFFSETS_TIMEOUT).await.ok()?;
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
