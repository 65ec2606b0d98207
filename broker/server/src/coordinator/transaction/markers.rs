//! Writes the commit or abort markers of a decided transaction to its partitions, retrying through any failure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use host::{Host, buggify, timeout};
use model::sorted::SortedMap;
use model::{BrokerId, Bug, LeaderEpoch, Marker, PartitionId};
use protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use protocol::messages::{WireProducerId, WriteTxnMarkersRequest, topic_name};
use protocol::{ErrorCode, NO_ERROR, txn_markers};
use roles::group::{Ask, Groups, Name};
use roles::transaction::Markers;

use crate::coordinator::{Coordinators, GROUPS_TOPIC};
use crate::replication::errors::{error_code, refusal_code};
use crate::replication::partition::MarkerRequest;

/// The transaction version of markers that have a higher epoch than their records (KIP-890).
pub(crate) const BUMPS_EPOCH_SINCE: i8 = 2;
/// The initial and maximum backoff before the remaining partitions are retried.
const BACKOFF: [Duration; 2] = [Duration::from_millis(20), Duration::from_secs(1)];

/// Returns once every partition has its marker or has been deleted.
pub(crate) async fn write<H: Host>(coordinators: &Coordinators<H>, epoch: LeaderEpoch, markers: &Markers) {
    let Markers { producer, epoch: producer_epoch, is_commit, partitions, .. } = markers;
    let marker =
        Marker { producer: *producer, epoch: *producer_epoch, is_commit: *is_commit, coordinator_epoch: epoch.0 };
    let bumps_epoch = markers.bumps_epoch && !coordinators.host.planted().has(Bug::EpochStays);
    let request = MarkerRequest { marker, bumps_epoch };
    let mut remaining: BTreeSet<(Name, i32)> = partitions.clone();
    let [mut backoff, backoff_max] = BACKOFF;
    while !remaining.is_empty() {
        let by_leader = by_leader(coordinators, &mut remaining);
        let sent =
            by_leader.into_iter().map(|(leader, partitions)| send_marker(coordinators, leader, request, partitions));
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
    request: MarkerRequest,
    partitions: Vec<(Name, i32)>,
) -> Vec<(Name, i32)> {
    if leader == coordinators.config.node_id {
        let results =
            join_all(partitions.iter().map(|(name, index)| write_locally(coordinators, request, name, *index)));
        return done(partitions.iter().cloned().zip(results.await));
    }
    let mut topics: SortedMap<&Name, Vec<i32>> = SortedMap::new();
    partitions.iter().for_each(|(name, index)| topics.entry(name).or_default().push(*index));
    let topic = |(name, indexes): (&Name, Vec<i32>)| {
        WritableTxnMarkerTopic::default().with_name(topic_name(name)).with_partition_indexes(indexes)
    };
    let MarkerRequest { marker, bumps_epoch } = request;
    let wire = WritableTxnMarker::default()
        .with_producer_id(WireProducerId(marker.producer.0))
        .with_producer_epoch(marker.epoch)
        .with_transaction_result(marker.is_commit)
        .with_coordinator_epoch(marker.coordinator_epoch)
        .with_topics(topics.into_iter().map(topic).collect());
    let wire = txn_markers::with_transaction_version(wire, if bumps_epoch { BUMPS_EPOCH_SINCE } else { 0 });
    let (cluster, request) = (&coordinators.cluster, WriteTxnMarkersRequest::default().with_markers(vec![wire]));
    // Without a new epoch, the protocol cannot tell a late marker from that of the next transaction.
    if bumps_epoch && buggify!(coordinators.host, "a marker arrived after its retry") {
        cluster.send_late(leader, txn_markers::VERSION, &request);
        return Vec::new();
    }
    let Ok(response) = cluster.call_broker(leader, txn_markers::VERSION, &request).await else { return Vec::new() };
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
    request: MarkerRequest,
    topic: &str,
    index: i32,
) -> i16 {
    let topic = coordinators.cluster.applied.borrow().topic_ids.get(topic).copied();
    let partition = match coordinators.replicas.local_partition(topic.map(|topic| PartitionId { topic, index })) {
        Ok(partition) => partition,
        // As in Kafka, this includes a partition that other brokers have.
        Err(_) => return ErrorCode::UnknownTopicOrPartition.code(),
    };
    if request.marker.producer.0 < 0 || request.marker.epoch < 0 {
        // Kafka fails to build the batch.
        return ErrorCode::UnknownServerError.code();
    }
    if partition.internal_topic == Some(GROUPS_TOPIC) {
        if let Err(error) = partition.check_marker(&request) {
            return error_code(&error);
        }
        let (id, end) = (Some(partition.id), Ask::EndTransaction(request.marker));
        // Offsets of the next transaction may be queued before it.
        let still_fits = Box::new(move || partition.check_marker(&request).is_ok());
        let sent = coordinators.send_to::<Groups>(id, end.into(), Some(still_fits));
        // The sender expects the errors of a partition, not those of a coordinator.
        return sent.await.map_or(ErrorCode::NotLeaderOrFollower.code(), |_| NO_ERROR);
    }
    let waiting = match partition.append_marker(&request) {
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
