//! Batches for a load at full speed, encoded in advance, or the producer would need as much CPU as the broker.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use client::{Compression, EncodedBatch, Record, TopicPartition};
use host::Host;
use host::real::RealHost;
use model::Timestamp;
use protocol::records::record_size;

/// The batch is encoded again when its timestamp is this old, since retention and rolling go by timestamps.
const AGE_MS_MAX: i64 = 100;

/// Copies of one full batch, for each partition in turn.
pub(super) struct Batches {
    topic: Arc<str>,
    partitions: Range<i32>,
    turn: std::iter::Cycle<Range<i32>>,
    records: Vec<Record>,
    encoded: EncodedBatch,
}

impl Batches {
    /// A batch has as many records as the producer would put into `batch_bytes`, and at least one.
    pub(super) fn new(topic: Arc<str>, partitions: Range<i32>, value: Bytes, batch_bytes: usize) -> Batches {
        let record = Record { timestamp: Timestamp(0), value: Some(value), ..Record::default() };
        let records = vec![record.clone(); (batch_bytes / record_size(&record)).max(1)];
        let encoded = EncodedBatch::new(&records, Compression::None);
        Batches { topic, turn: partitions.clone().cycle(), partitions, records, encoded }
    }

    pub(super) fn partition_count(&self) -> usize {
        self.partitions.len()
    }

    /// Of one batch.
    pub(super) fn record_count(&self) -> usize {
        self.records.len()
    }

    /// The bytes of one batch.
    pub(super) fn size(&self) -> usize {
        self.encoded.size()
    }

    /// The batches to send now. There is no end to them.
    pub(super) fn next(&mut self, host: &RealHost) -> impl Iterator<Item = (TopicPartition, EncodedBatch)> {
        let now = host.wall_clock();
        if AGE_MS_MAX <= (now.0 - self.records[0].timestamp.0).abs() {
            self.records.iter_mut().for_each(|record| record.timestamp = now);
            self.encoded = EncodedBatch::new(&self.records, Compression::None);
        }
        let Batches { topic, turn, encoded, .. } = self;
        turn.map(|partition| (TopicPartition { topic: topic.clone(), partition }, encoded.clone()))
    }
}
