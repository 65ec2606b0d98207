//! WriteTxnMarkers: a transaction coordinator has commit or abort markers written to partitions.

use futures_util::future::join_all;
use host::Host;
use model::{Marker, ProducerId};
use protocol::messages::write_txn_markers_request::WritableTxnMarker;
use protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use protocol::messages::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use protocol::{ErrorCode, txn_markers};

use crate::api::{Handler, RequestContext, Services};
use crate::coordinator::transaction::markers;
use crate::replication::partition::MarkerRequest;

impl Handler for WriteTxnMarkersRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> WriteTxnMarkersResponse {
        let services = &context.services;
        let markers = join_all(request.markers.into_iter().map(|marker| write_marker(services, marker))).await;
        WriteTxnMarkersResponse::default().with_markers(markers)
    }
}

async fn write_marker<H: Host>(services: &Services<H>, wire: WritableTxnMarker) -> WritableTxnMarkerResult {
    let marker = Marker {
        producer: ProducerId(wire.producer_id.0),
        epoch: wire.producer_epoch,
        is_commit: wire.transaction_result,
        coordinator_epoch: wire.coordinator_epoch,
    };
    let bumps_epoch = markers::BUMPS_EPOCH_SINCE <= txn_markers::transaction_version(&wire);
    let request = MarkerRequest { marker, bumps_epoch };
    let topics = wire.topics.into_iter().map(|topic| async move {
        let name = topic.name.as_str();
        let partitions = join_all(topic.partition_indexes.iter().map(|&index| async move {
            let code = if marker.producer.0 < 0 || marker.epoch < 0 {
                // Kafka fails to build the batch.
                ErrorCode::UnknownServerError.code()
            } else {
                markers::write_locally(&services.coordinators, request, name, index).await
            };
            WritableTxnMarkerPartitionResult::default().with_partition_index(index).with_error_code(code)
        }));
        let partitions = partitions.await;
        WritableTxnMarkerTopicResult::default().with_name(topic.name).with_partitions(partitions)
    });
    let topics = join_all(topics).await;
    WritableTxnMarkerResult::default().with_producer_id(wire.producer_id).with_topics(topics)
}
