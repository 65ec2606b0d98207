//! Writes the commit or abort markers of a decided transaction to its partitions, retrying through any failure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use host::{Host, timeout};
use model::{BrokerId, Bug, LeaderEpoch, Marker, PartitionId};
use protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use protocol::messages::{WireProducerId, WriteTxnMarkersRequest, topic_name};
use protocol::{ErrorCode, NO_ERROR};
use roles::group::{Ask, Groups, Name};
use roles::transaction::Markers;

use crate::coordinator::{Coordinators, GROUPS_TOPIC};
use crate::replication::errors::{error_code, refusal_code};

const VERSION: i16 = 1;
/// The initial and maximum backoff before the remaining partitions are retried.
const BACKOFF: [Duration; 2] = [Duration::from_millis(20), Duration::from_secs(1)];

/// Returns once every partition has its marker or has been deleted.
pub(crate) async fn write<H: Host>(coordinators: &Coordinators<H>, epoch: LeaderEpoch, markers: &Markers) {
    let Markers { producer, epoch: producer_epoch, is_commit, partitions, .. } = markers;
    let marker =
        Marker { producer: *producer, epoch: *producer_epoch, is_commit: *is_commit, coordinator_epoch: epoch.0 };
    let mut remaining: BTreeSet<(Name, i32)> = partitions.clone();
    let [mut backoff, backoff_max] = BACKOFF;
    while !remaining.is_empty() {
        let by_leader = by_leader(coordinators, &mut remaining);
        let sent =
            by_leader.into_iter().map(|(leader, partitions)| send_marker(coordinators, leader, marker, partitions));
        for done in join_all(sent).await.into_iter().flatten() {
            remaining.remove(&done);
        }
        if coordinators.host.planted().has(Bug::MarkerTriedOnce) {
            break;
        }
        if !remaining.is_empty() {
            model::reached!("a partition was told again what became of a transaction");
            coordinators.host.sleep(backoff).await;
            backoff = backoff_max.min(2 * backoff);
        }
    }
}

/// Groups the partitions that have a leader by that leader. Removes deleted partitions, which need no marker.
fn by_leader<H: Host>(
    coordinators: &Coordinators<H>,
    remaining: &mut BTreeSet<(Name, i32)>,
) -> BTreeMap<BrokerId, Vec<(Name, i32)>> {
    let image = coordinators.cluster.image();
    let is_caught_up = coordinators.cluster.is_caught_up(&image);
    let mut leaders: BTreeMap<BrokerId, Vec<(Name, i32)>> = BTreeMap::new();
    remaining.retain(|(name, index)| {
        let topic = image.topic_ids.get(&**name).copied();
        let known = topic.and_then(|topic| image.partition(PartitionId { topic, index: *index }));
        if let Some(leader) = known.and_then(|known| known.leader) {
            leaders.entry(leader).or_default().push((name.clone(), *index));
        }
        known.is_some() || !is_caught_up
    });
    leaders
}

/// Sends the marker to one leader. Returns the partitions that are done.
async fn send_marker<H: Host>(
    coordinators: &Coordinators<H>,
    leader: BrokerId,
    marker: Marker,
    partitions: Vec<(Name, i32)>,
) -> Vec<(Name, i32)> {
    if leader == coordinators.config.node_id {
        let results =
            join_all(partitions.iter().map(|(name, index)| write_locally(coordinators, marker, name, *index)));
        return done(partitions.iter().cloned().zip(results.await));
    }
    let mut topics: BTreeMap<&Name, Vec<i32>> = BTreeMap::new();
    partitions.iter().for_each(|(name, index)| topics.entry(name).or_default().push(*index));
    let topic = |(name, indexes): (&Name, Vec<i32>)| {
        WritableTxnMarkerTopic::default().with_name(topic_name(name)).with_partition_indexes(indexes)
    };
    let wire = WritableTxnMarker::default()
        .with_producer_id(WireProducerId(marker.producer.0))
        .with_producer_epoch(marker.epoch)
        .with_transaction_result(marker.is_commit)
        .with_coordinator_epoch(marker.coordinator_epoch)
        .with_topics(topics.into_iter().map(topic).collect());
    let request = WriteTxnMarkersRequest::default().with_markers(vec![wire]);
    let Ok(response) = coordinators.cluster.call_broker(leader, VERSION, &request).await else { return Vec::new() };
    let topics = response.markers.into_iter().flat_map(|marker| marker.topics);
    done(topics.flat_map(|topic| {
        let name: Name = topic.name.as_str().into();
        topic.partitions.into_iter().map(move |one| ((name.clone(), one.partition_index), one.error_code))
    }))
}

fn done(results: impl Iterator<Item = ((Name, i32), i16)>) -> Vec<(Name, i32)> {
    // A partition that has seen a newer producer epoch or coordinator epoch no longer needs this marker.
    let is_done = |code: i16| {
        code == NO_ERROR
            || code == ErrorCode::InvalidProducerEpoch.code()
            || code == ErrorCode::TransactionCoordinatorFenced.code()
    };
    results.filter(|(_, code)| is_done(*code)).map(|(partition, _)| partition).collect()
}

/// Writes a marker to one local partition. Returns an error code once the marker is committed or the attempt has
/// failed.
pub(crate) async fn write_locally<H: Host>(
    coordinators: &Coordinators<H>,
    marker: Marker,
    topic: &str,
    index: i32,
) -> i16 {
    let topic = coordinators.cluster.applied.borrow().topic_ids.get(topic).copied();
    let partition = match coordinators.replicas.local_partition(topic.map(|topic| PartitionId { topic, index })) {
        Ok(partition) => partition,
        Err(code) => return code.code(),
    };
    if partition.internal_topic == Some(GROUPS_TOPIC) {
        if let Err(error) = partition.check_marker(&marker) {
            return error_code(&error);
        }
        let sent = coordinators.send_to::<Groups>(Some(partition.id), Ask::EndTransaction(marker));
        return sent.await.map_or_else(|error| error.code(), |_| NO_ERROR);
    }
    let waiting = match partition.append_marker(&marker) {
        Ok(waiting) => waiting,
        Err(error) => {
            coordinators.replicas.handle_error(partition.id, &error);
            return error_code(&error);
        }
    };
    match timeout(&coordinators.host, coordinators.config.request_timeout, waiting).await {
        Ok(Ok(Ok(_))) => NO_ERROR,
        Ok(Ok(Err(refusal))) => refusal_code(refusal),
        Ok(Err(_)) => ErrorCode::NotLeaderOrFollower.code(),
        Err(_) => ErrorCode::RequestTimedOut.code(),
    }
}
