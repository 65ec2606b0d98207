//! The subscriptions and assignments that consumers of a classic group exchange, and coordinators pass on unread.

use std::collections::BTreeMap;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use proto_kafka::messages::consumer_protocol_assignment::TopicPartition as AssignedTopic;
use proto_kafka::messages::consumer_protocol_subscription::TopicPartition as OwnedTopic;
use proto_kafka::messages::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use proto_kafka::protocol::{Decodable, Encodable};

use crate::bounded::Bounded;
use crate::limits::STRUCTURE_BYTES_MAX;
use crate::messages::{string, topic_name};

/// Partitions by topic.
pub type Partitions = BTreeMap<String, Vec<i32>>;

/// Later versions only append fields, so they can be parsed as this one.
const SUBSCRIPTION_VERSION: i16 = 3;
const ASSIGNMENT_VERSION: i16 = 3;

/// What a consumer wants, and what it has.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subscription {
    pub topics: Vec<String>,
    /// What it keeps while the group meets.
    pub owned: Partitions,
    /// The generation in which it had them; -1 if it had none.
    pub generation: i32,
    /// What an assignor of its own says with it.
    pub user_data: Option<Bytes>,
}

impl Subscription {
    pub fn encode(&self) -> Bytes {
        let owned = self.owned.iter().map(|(topic, partitions)| {
            OwnedTopic::default().with_topic(topic_name(topic)).with_partitions(partitions.clone())
        });
        let subscription = ConsumerProtocolSubscription::default()
            .with_topics(self.topics.iter().map(|topic| string(topic)).collect())
            .with_user_data(self.user_data.clone())
            .with_owned_partitions(owned.collect())
            .with_generation_id(self.generation);
        encode(SUBSCRIPTION_VERSION, &subscription)
    }

    /// None if it cannot be read.
    pub fn decode(bytes: &Bytes) -> Option<Subscription> {
        let read: ConsumerProtocolSubscription = decode(bytes, SUBSCRIPTION_VERSION)?;
        let owned = read.owned_partitions.into_iter().map(|own| (own.topic.to_string(), own.partitions));
        Some(Subscription {
            topics: read.topics.iter().map(ToString::to_string).collect(),
            owned: owned.collect(),
            generation: read.generation_id,
            user_data: read.user_data,
        })
    }
}

/// What a consumer gets.
pub fn encode_assignment(partitions: &Partitions) -> Bytes {
    encode_assignment_in(ASSIGNMENT_VERSION, partitions)
}

/// Encodes an assignment in the version of the member's `subscription`: an older client may reject a newer one.
pub fn encode_assignment_for(subscription: &[u8], partitions: &Partitions) -> Bytes {
    let version = subscription.first_chunk().map_or(0, |version| i16::from_be_bytes(*version));
    encode_assignment_in(version.clamp(0, ASSIGNMENT_VERSION), partitions)
}

fn encode_assignment_in(version: i16, partitions: &Partitions) -> Bytes {
    let topic = |(topic, partitions): (&String, &Vec<i32>)| {
        AssignedTopic::default().with_topic(topic_name(topic)).with_partitions(partitions.clone())
    };
    let assigned = partitions.iter().map(topic).collect();
    encode(version, &ConsumerProtocolAssignment::default().with_assigned_partitions(assigned))
}

/// None if it cannot be read. Nothing at all is nothing to read.
pub fn decode_assignment(bytes: &Bytes) -> Option<Partitions> {
    if bytes.is_empty() {
        return Some(Partitions::new());
    }
    let read: ConsumerProtocolAssignment = decode(bytes, ASSIGNMENT_VERSION)?;
    Some(read.assigned_partitions.into_iter().map(|own| (own.topic.to_string(), own.partitions)).collect())
}

fn encode(version: i16, message: &impl Encodable) -> Bytes {
    let mut out = BytesMut::new();
    out.put_i16(version);
    message.encode(&mut out, version).unwrap_or_else(|_| panic!("every field that is set is of this version"));
    out.freeze()
}

fn decode<M: Decodable>(bytes: &Bytes, newest: i16) -> Option<M> {
    let mut bytes = Bounded::new(bytes.clone(), STRUCTURE_BYTES_MAX);
    let version = bytes.try_get_i16().ok()?;
    M::decode(&mut bytes, version.clamp(0, newest)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subscriptions_and_assignments_round_trip() {
        let owned = Partitions::from([("orders".into(), vec![0, 2])]);
        let said = Subscription {
            topics: vec!["orders".into(), "payments".into()],
            owned: owned.clone(),
            generation: 7,
            user_data: Some(Bytes::from_static(b"mine")),
        };
        assert_eq!(Subscription::decode(&said.encode()), Some(said));
        assert_eq!(decode_assignment(&encode_assignment(&owned)), Some(owned));
        assert_eq!(decode_assignment(&Bytes::new()), Some(Partitions::new()));
        assert_eq!(Subscription::decode(&Bytes::from_static(b"\0")), None);
    }

    #[test]
    fn an_assignment_has_the_version_of_the_subscription() {
        let owned = Partitions::from([("orders".into(), vec![0, 2])]);
        for (subscription, expected) in [(0, 0), (1, 1), (3, 3), (9, 3)] {
            let assignment = encode_assignment_for(&[0, subscription], &owned);
            assert_eq!(assignment[..2], [0, expected]);
            assert_eq!(decode_assignment(&assignment).as_ref(), Some(&owned));
        }
    }

    #[test]
    fn a_subscription_of_the_first_version_is_read() {
        // Version, one topic of two letters, no user data.
        let bytes = Bytes::from_static(&[0, 0, 0, 0, 0, 1, 0, 2, b'h', b'i', 0xff, 0xff, 0xff, 0xff]);
        assert_eq!(Subscription::decode(&bytes).map(|said| said.topics), Some(vec!["hi".to_owned()]));
    }
}
