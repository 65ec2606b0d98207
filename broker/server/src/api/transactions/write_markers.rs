//! WriteTxnMarkers: a transaction coordinator has commit or abort markers written to partitions.

use futures_util::future::join_all;
use host::Host;
use model::sorted::SortedMap;
use model::{Marker, ProducerId};
use protocol::messages::write_txn_markers_request::WritableTxnMarker;
use protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use protocol::messages::{TopicName, WireProducerId, WriteTxnMarkersRequest, WriteTxnMarkersResponse};
use protocol::txn_markers;

use crate::api::{Handler, RequestContext, Services};
use crate::coordinator::transaction::markers;
use crate::replication::partition::MarkerRequest;

/// The error codes of one producer's markers, by topic and partition.
type Codes = SortedMap<TopicName, SortedMap<i32, i16>>;

impl Handler for WriteTxnMarkersRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> WriteTxnMarkersResponse {
        let mut writes = Vec::new();
        for marker in &request.markers {
            for topic in &marker.topics {
                let write = |&index: &i32| write_marker(&context.services, marker, &topic.name, index);
                writes.extend(topic.partition_indexes.iter().map(write));
            }
        }
        let mut by_producer: SortedMap<WireProducerId, Codes> = SortedMap::new();
        for (producer, topic, index, code) in join_all(writes).await {
            by_producer.entry(producer).or_default().entry(topic).or_default().insert(index, code);
        }
        WriteTxnMarkersResponse::default().with_markers(by_producer.into_iter().map(to_wire).collect())
    }
}

async fn write_marker<H: Host>(
    services: &Services<H>,
    wire: &WritableTxnMarker,
    topic: &TopicName,
    index: i32,
) -> (WireProducerId, TopicName, i32, i16) {
    let marker = Marker {
        producer: ProducerId(wire.producer_id.0),
        epoch: wire.producer_epoch,
        is_commit: wire.transaction_result,
        coordinator_epoch: wire.coordinator_epoch,
    };
    let bumps_epoch = markers::BUMPS_EPOCH_SINCE <= txn_markers::transaction_version(wire);
    let request = MarkerRequest { marker, bumps_epoch };
    let code = markers::write_locally(&services.coordinators, request, topic, index).await;
    (wire.producer_id, topic.clone(), index, code)
}

fn to_wire((producer, codes): (WireProducerId, Codes)) -> WritableTxnMarkerResult {
    let partition =
        |(index, code)| WritableTxnMarkerPartitionResult::default().with_partition_index(index).with_error_code(code);
    let topic = |(name, codes): (TopicName, SortedMap<i32, i16>)| {
        WritableTxnMarkerTopicResult::default()
            .with_name(name)
            .with_partitions(codes.into_iter().map(partition).collect())
    };
    WritableTxnMarkerResult::default().with_producer_id(producer).with_topics(codes.into_iter().map(topic).collect())
}
