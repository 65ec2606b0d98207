//! WriteTxnMarkers 2, which the message library lacks. It adds a transaction version to each marker (KIP-1228).
//!
//! The library's struct has no field for it, so it is kept among the unknown tagged fields, under a tag that is never
//! written. The response is the same as in version 1.

use bytes::{BufMut, Bytes};
use proto_kafka::ProtoError;
use proto_kafka::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use proto_kafka::messages::{ProducerId, WriteTxnMarkersRequest};
use proto_kafka::protocol::{Decodable, Encodable};

use crate::bounded::Bounded;
use crate::flexible::{get, list, put_length, skip_tags};

/// The first version with a transaction version.
pub const VERSION: i16 = 2;
/// The version that the library has.
const PREVIOUS: i16 = 1;
const TRANSACTION_VERSION_TAG: i32 = -1;

/// The marker's transaction version; 0 in version 1 of the request.
pub fn transaction_version(marker: &WritableTxnMarker) -> i8 {
    let field = marker.unknown_tagged_fields.get(&TRANSACTION_VERSION_TAG);
    field.and_then(|field| field.first()).map_or(0, |byte| byte.cast_signed())
}

/// Sets the marker's transaction version. Version 1 of the request leaves it out.
pub fn with_transaction_version(marker: WritableTxnMarker, version: i8) -> WritableTxnMarker {
    marker.with_unknown_tagged_field(TRANSACTION_VERSION_TAG, Bytes::from(vec![version.cast_unsigned()]))
}

pub(crate) fn decode(body: &mut Bounded) -> Result<WriteTxnMarkersRequest, String> {
    let topic = |body: &mut Bounded| WritableTxnMarkerTopic::decode(body, PREVIOUS).map_err(|error| error.to_string());
    let marker = |body: &mut Bounded| {
        let marker = WritableTxnMarker::default()
            .with_producer_id(ProducerId(get::<i64>(body)?))
            .with_producer_epoch(get::<i16>(body)?)
            .with_transaction_result(get::<bool>(body)?)
            .with_topics(list(body, topic)?.ok_or("the topics are null")?)
            .with_coordinator_epoch(get::<i32>(body)?);
        let version = get::<i8>(body)?;
        skip_tags(body)?;
        Ok(with_transaction_version(marker, version))
    };
    let markers = list(body, marker)?.ok_or("the markers are null")?;
    skip_tags(body)?;
    Ok(WriteTxnMarkersRequest::default().with_markers(markers))
}

/// Encodes version 1 or 2.
pub(crate) fn encode(request: &WriteTxnMarkersRequest, version: i16, out: &mut Vec<u8>) -> Result<(), ProtoError> {
    put_length(out, request.markers.len());
    for marker in &request.markers {
        out.put_i64(marker.producer_id.0);
        out.put_i16(marker.producer_epoch);
        out.put_u8(marker.transaction_result.into());
        put_length(out, marker.topics.len());
        marker.topics.iter().try_for_each(|topic| topic.encode(out, PREVIOUS))?;
        out.put_i32(marker.coordinator_epoch);
        if version == VERSION {
            out.put_i8(transaction_version(marker));
        }
        // No tagged fields, here and at the end.
        out.put_u8(0);
    }
    out.put_u8(0);
    Ok(())
}
