//! The message structures that server and client speak in, and how the model's nouns look on the wire.
//!
//! A structure is made with `default()` and its `with_…` methods. A field that the version at hand does not have must
//! keep its default where Kafka's schema does not call it ignorable, or encoding refuses.

use model::{DirectoryId, TopicId};
// Hides the wire's type of this name, which would clash with `model::ProducerId`.
#[allow(hidden_glob_reexports, unused_imports, reason = "it is exported as `WireProducerId`")]
use proto_kafka::messages::ProducerId;
pub use proto_kafka::messages::ProducerId as WireProducerId;
/// Every message, and a module with the parts of each: `fetch_response::PartitionData`.
pub use proto_kafka::messages::*;
pub use proto_kafka::protocol::{Encodable, StrBytes};
pub use uuid::Uuid;

pub use crate::released::RequestMessage;
pub use crate::request_message::AnyRequest;
pub use crate::streams::{
    StreamsGroupDescribeRequest, StreamsGroupDescribeResponse, StreamsGroupHeartbeatRequest,
    StreamsGroupHeartbeatResponse,
};

/// A topic's identity as the wire says it.
pub fn uuid(id: TopicId) -> Uuid {
    Uuid::from_u128(id.0)
}

/// A data directory's identity as the wire says it: nil if there is none.
pub fn directory_uuid(directory: Option<DirectoryId>) -> Uuid {
    Uuid::from_u128(directory.map_or(0, |directory| directory.0))
}

/// A data directory's identity from the wire.
pub fn directory_id(uuid: Uuid) -> Option<DirectoryId> {
    Some(DirectoryId(uuid.as_u128())).filter(|directory| directory.0 != 0)
}

/// A topic's identity from the wire; the nil id means "none given".
pub fn topic_id(uuid: Uuid) -> TopicId {
    TopicId(uuid.as_u128())
}

/// A string of the wire.
pub fn string(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// An error message of the wire. It may quote the request, and is cut where a response could not hold it.
pub fn error_message(text: &str) -> StrBytes {
    string(&text[..text.floor_char_boundary(i16::MAX as usize)])
}

/// A topic's name of the wire.
pub fn topic_name(text: &str) -> TopicName {
    TopicName(string(text))
}

/// A producer's name of the wire.
pub fn transactional_id(text: &str) -> TransactionalId {
    TransactionalId(string(text))
}

/// A group's name of the wire.
pub fn group_id(text: &str) -> GroupId {
    GroupId(string(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_id_keeps_its_bits_over_the_wire() {
        let id = TopicId(0x0123_4567_89ab_cdef_0011_2233_4455_6677);
        assert_eq!(topic_id(uuid(id)), id);
        assert_eq!(uuid(id).as_bytes()[..2], [0x01, 0x23]);
    }
}
