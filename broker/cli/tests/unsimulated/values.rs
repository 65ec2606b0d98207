//! Values for request fields: mostly valid, so that the few extreme ones get past the broker's first checks.

use std::sync::Arc;

use bytes::Bytes;
use protocol::consumer_protocol::{Subscription, encode_assignment};
use protocol::messages::{BrokerId, GroupId, StrBytes, TopicName, TransactionalId, Uuid, WireProducerId, string};
use protocol::records::{Compression, ProducerFields, Record, encode_batch};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

/// One field in so many gets an extreme value.
const EXTREME_ONE_IN: u32 = 9;

pub(crate) struct Values {
    random: ChaCha8Rng,
    pub(crate) version: i16,
    /// What the latest responses said.
    pub(crate) member: String,
    pub(crate) generation: i32,
    pub(crate) producer: (i64, i16),
    pub(crate) topic_id: Uuid,
}

impl Values {
    pub(crate) fn new(seed: u64) -> Values {
        let random = ChaCha8Rng::seed_from_u64(seed);
        Values { random, version: 0, member: String::new(), generation: 0, producer: (0, 0), topic_id: Uuid::nil() }
    }

    pub(crate) fn pick<T: Clone>(&mut self, among: &[T]) -> T {
        among[self.random.next_u32() as usize % among.len()].clone()
    }

    fn is_extreme(&mut self) -> bool {
        self.random.next_u32().is_multiple_of(EXTREME_ONE_IN)
    }

    fn number(&mut self, field: &str, min: i64, max: i64) -> i64 {
        if self.is_extreme() {
            return self.pick(&[min, min + 1, -2, -1, 0, max - 1, max]);
        }
        match field {
            "session_timeout_ms" | "transaction_timeout_ms" => 30,
            "generation_id" | "generation_id_or_member_epoch" => self.pick(&[self.generation.into(), -1]),
            "member_epoch" => self.pick(&[self.generation.into(), self.generation.into(), 0, 0, -1]),
            "producer_id" | "v3_and_below_producer_id" => self.producer.0,
            "producer_epoch" | "v3_and_below_producer_epoch" => self.producer.1.into(),
            "resource_type" => self.pick(&[2, 2, 4]),
            "acks" => self.pick(&[1, -1]),
            "replica_id" | "current_leader_epoch" => -1,
            "num_partitions" | "replication_factor" => self.pick(&[1, -1]),
            _ => self.pick(&[0, 0, 0, 1, 1, 3]),
        }
    }

    pub(crate) fn text(&mut self, field: &str) -> String {
        if self.is_extreme() {
            let (letter, count) =
                self.pick(&[("", 0), (" ", 1), ("\0", 1), ("(", 99), ("x", 250), ("€", 10_922), ("x", 32_767)]);
            return letter.repeat(count);
        }
        match field {
            "member_id" => self.pick(&[self.member.clone(), self.member.clone(), String::new()]),
            "protocol_type" => "consumer".into(),
            "protocol_name" | "server_assignor" => "range".into(),
            "name" => self.pick(&["orders", "orders", "orders", "range", "retention.ms", "segment.bytes"]).into(),
            "value" => self.pick(&["-1", "0", "1024", "9223372036854775807"]).into(),
            "group_instance_id" | "instance_id" => self.pick(&["one", "two"]).into(),
            _ => "orders".into(),
        }
    }

    fn batch(&mut self) -> Bytes {
        let timestamp = model::Timestamp(Generate::generate(self, "timestamp"));
        let record = Record { timestamp, key: Some("key".into()), ..Record::default() };
        let fields = ProducerFields {
            id: self.pick(&[-1, -1, self.producer.0, i64::MAX]),
            epoch: Generate::generate(self, "producer_epoch"),
            base_sequence: Generate::generate(self, "base_sequence"),
        };
        let batch = encode_batch(&[record], Compression::None, fields);
        let mut header = model::BatchHeader::parse(&batch).unwrap();
        if self.is_extreme() {
            (header.last_offset_delta, header.record_count) =
                self.pick(&[(i32::MAX, i32::MAX), (i32::MAX - 1, i32::MAX), (0, 0)]);
        }
        header.encode(&batch[model::BATCH_HEADER_LENGTH..]).into()
    }
}

pub(crate) trait Generate {
    fn generate(values: &mut Values, field: &str) -> Self;
}

macro_rules! numbers {
    ($($number:ty),*) => {$(
        impl Generate for $number {
            fn generate(values: &mut Values, field: &str) -> Self {
                values.number(field, Self::MIN.into(), Self::MAX.into()) as Self
            }
        }
    )*};
}

numbers!(i8, i16, i32, i64);

macro_rules! wrappers {
    ($($wrapper:ident),*) => {$(
        impl Generate for $wrapper {
            fn generate(values: &mut Values, field: &str) -> Self {
                $wrapper(Generate::generate(values, field))
            }
        }
    )*};
}

wrappers!(BrokerId, WireProducerId, GroupId, TransactionalId);

impl Generate for TopicName {
    fn generate(values: &mut Values, _: &str) -> TopicName {
        TopicName(Generate::generate(values, "topic"))
    }
}

impl Generate for bool {
    fn generate(values: &mut Values, _: &str) -> bool {
        values.pick(&[false, true])
    }
}

impl Generate for StrBytes {
    fn generate(values: &mut Values, field: &str) -> StrBytes {
        string(&values.text(field))
    }
}

impl Generate for Arc<str> {
    fn generate(values: &mut Values, field: &str) -> Arc<str> {
        values.text(field).into()
    }
}

impl Generate for Uuid {
    fn generate(values: &mut Values, _: &str) -> Uuid {
        if values.is_extreme() { Uuid::from_u128(values.pick(&[0, 1, u128::MAX])) } else { values.topic_id }
    }
}

impl Generate for Bytes {
    fn generate(values: &mut Values, field: &str) -> Bytes {
        if values.is_extreme() {
            return values.pick(&[&b""[..], b"\0\0\x7f\xff\xff\xff", &[0xff; 100]]).into();
        }
        let owned = [("orders".to_owned(), Generate::generate(values, "partitions"))].into();
        match field {
            "records" => values.batch(),
            "assignment" => encode_assignment(&owned),
            _ => Subscription { topics: vec!["orders".into()], owned, ..Subscription::default() }.encode(),
        }
    }
}

impl<T: Generate> Generate for Option<T> {
    fn generate(values: &mut Values, field: &str) -> Option<T> {
        let is_rare = field.ends_with("instance_id") || field == "assignments";
        values.pick(&[!is_rare, !is_rare, !is_rare, is_rare]).then(|| T::generate(values, field))
    }
}

impl<T: Generate + Clone> Generate for Vec<T> {
    fn generate(values: &mut Values, field: &str) -> Vec<T> {
        if values.is_extreme() {
            return vec![T::generate(values, field); values.pick(&[0, 3])];
        }
        let may_be_empty = ["topic_partitions", "assignments", "configs"].contains(&field);
        (0..values.pick(&[usize::from(!may_be_empty), 1, 1, 2])).map(|_| T::generate(values, field)).collect()
    }
}
