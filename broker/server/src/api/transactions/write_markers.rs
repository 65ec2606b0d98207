//! WriteTxnMarkers: a coordinator has decided, and partitions hear of it.

use std::sync::Arc;

use futures_util::future::join_all;
use host::{Host, timeout};
use model::{Marker, PartitionId, ProducerId};
use protocol::messages::write_txn_markers_request::WritableTxnMarker;
use protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use protocol::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use protocol::{ErrorCode, NO_ERROR, Response};
use roles::group::Ask;

use crate::api::dispatch::Answer;
use crate::errors::{error_code, refusal_code};
use crate::node::Node;
use crate::replication::partition::Decided;

pub(crate) fn handle<H: Host>(node: &Arc<Node<H>>, request: WriteTxnMarkersRequest) -> Answer {
    let node = node.clone();
    Answer::later(async move {
        let markers = join_all(request.markers.into_iter().map(|marker| one(&node, marker))).await;
        Response::WriteTxnMarkers(WriteTxnMarkersResponse::default().with_markers(markers))
    })
}

async fn one<H: Host>(node: &Arc<Node<H>>, wire: WritableTxnMarker) -> WritableTxnMarkerResult {
    let marker = Marker {
        producer: ProducerId(wire.producer_id.0),
        epoch: wire.producer_epoch,
        is_commit: wire.transaction_result,
        coordinator_epoch: wire.coordinator_epoch,
    };
    let topics = wire.topics.into_iter().map(|topic| async move {
        let name = topic.name.as_str();
        let partitions = join_all(topic.partition_indexes.iter().map(|&index| async move {
            let code = write(node, marker, name, index).await;
            WritableTxnMarkerPartitionResult::default().with_partition_index(index).with_error_code(code)
        }));
        let partitions = partitions.await;
        WritableTxnMarkerTopicResult::default().with_name(topic.name).with_partitions(partitions)
    });
    let topics = join_all(topics).await;
    WritableTxnMarkerResult::default().with_producer_id(wire.producer_id).with_topics(topics)
}

/// Ends a producer's transaction in one partition; returns once that is committed, or cannot be now.
pub(crate) async fn write<H: Host>(node: &Arc<Node<H>>, marker: Marker, topic: &str, index: i32) -> i16 {
    let topic = node.applied.borrow().topic_ids.get(topic).copied();
    let partition = match node.held(topic.map(|topic| PartitionId { topic, index })) {
        Ok(partition) => partition,
        Err(code) => return code.code(),
    };
    if partition.decides_over == Some(Decided::Groups) {
        if let Err(error) = partition.check_marker(&marker) {
            return error_code(&error);
        }
        let told = node.coordinators.ask_leader(partition.id, Ask::EndTransaction(marker));
        return told.await.map_or_else(|why| why.code(), |_| NO_ERROR);
    }
    let waiting = match partition.mark(&marker) {
        Ok(waiting) => waiting,
        Err(error) => {
            node.note(partition.id, &error);
            return error_code(&error);
        }
    };
    match timeout(&node.host, node.config.request_timeout, waiting).await {
        Ok(Ok(Ok(_))) => NO_ERROR,
        Ok(Ok(Err(refusal))) => refusal_code(refusal),
        Ok(Err(_)) => ErrorCode::NotLeaderOrFollower.code(),
        Err(_) => ErrorCode::RequestTimedOut.code(),
    }
}
