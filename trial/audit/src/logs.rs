//! What the cluster holds at the end of a session.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::Time;
use model::sorted::SortedMap;
use protocol::records::{Record, StoredRecord};

use crate::traffic::{Hashed, Partition, Traffic};

/// The records of a topic, by partition and offset.
pub(crate) type Records<'a> = SortedMap<(&'a Partition, i64), &'a Hashed>;

/// What the cluster holds at the end of a session.
#[derive(Debug, Default)]
pub struct Logs {
    /// The final log of each partition.
    pub partitions: BTreeMap<Partition, Log>,
    /// The committed offsets of each group, and the start offsets of each share group.
    pub committed: BTreeMap<Arc<str>, BTreeMap<Partition, i64>>,
    /// When they were read.
    pub at: Time,
}

/// One partition, as a `read_committed` consumer reads it.
#[derive(Debug)]
pub struct Log {
    pub(crate) offsets: std::ops::Range<i64>,
    pub(crate) is_compacted: bool,
    pub(crate) records: SortedMap<i64, Hashed>,
    /// Records that expired before their group had committed them. The application cannot be asked to process those.
    pub(crate) expired_unread: Vec<std::ops::Range<i64>>,
}

impl Log {
    /// An uncompacted log that spans `offsets`.
    pub fn new(offsets: std::ops::Range<i64>, records: impl IntoIterator<Item = StoredRecord>) -> Log {
        let records = records.into_iter().map(|stored| (stored.offset.0, Hashed::new(stored.record))).collect();
        Log { offsets, is_compacted: false, records, expired_unread: Vec::new() }
    }

    /// Notes that the topic is compacted.
    #[must_use]
    pub fn compacted(self) -> Log {
        Log { is_compacted: true, ..self }
    }

    /// Whether a record that it lacks was never committed.
    pub(crate) fn is_complete(&self) -> bool {
        self.offsets.start == 0 && !self.is_compacted
    }
}

impl Logs {
    /// Puts back the records that have expired since `earlier` was read.
    pub fn restore_expired(&mut self, earlier: Logs) {
        for (partition, old) in earlier.partitions {
            let Some(log) = self.partitions.get_mut(&partition) else { continue };
            let committed = earlier.committed.values().filter_map(|offsets| offsets.get(&partition)).min();
            // What was written later and has expired too is not known here.
            let end = log.offsets.start.min(old.offsets.end);
            log.expired_unread.push(committed.copied().unwrap_or(0)..end);
            log.records.extend(old.records.into_iter().filter(|(offset, _)| *offset < end));
            if log.offsets.start == end {
                log.offsets.start = old.offsets.start;
            }
        }
    }

    pub(crate) fn has_expired_unread(&self, partition: &Partition, offset: i64) -> bool {
        self.partitions.get(partition).is_some_and(|log| log.expired_unread.iter().any(|range| range.contains(&offset)))
    }

    /// All that was ever committed to a topic. What compaction or a deletion has removed is taken from the traffic.
    pub(crate) fn committed_records<'a>(&'a self, traffic: &'a Traffic, topic: &str) -> Records<'a> {
        if let Some(stream) = traffic.external.stream(topic) {
            return stream.records();
        }
        let may_be_removed = |(partition, offset): &(&Partition, i64)| {
            self.partitions.get(partition).is_some_and(|log| log.is_compacted || *offset < log.offsets.start)
        };
        let mut records = traffic.confirmed_records(topic);
        for (partition, fetched) in traffic.fetched_records.iter().flatten().filter(|(one, _)| *one.topic == *topic) {
            records.extend(fetched.iter().map(|(offset, record)| ((partition, *offset), record)));
        }
        records.retain(|place, _| may_be_removed(place));
        for (partition, log) in self.of_topic(topic) {
            records.extend(log.records.iter().map(|(offset, record)| ((partition, *offset), record)));
        }
        records
    }

    pub(crate) fn of_topic<'a>(&'a self, topic: &str) -> impl Iterator<Item = (&'a Partition, &'a Log)> {
        let from = self.partitions.range(Partition::new(topic, 0)..);
        from.take_while(move |(partition, _)| *partition.topic == *topic)
    }

    pub(crate) fn records<'a>(&'a self, topic: &'a str) -> impl Iterator<Item = (&'a Partition, i64, &'a Record)> {
        let of = |(partition, log): (&'a Partition, &'a Log)| {
            log.records.iter().map(move |(offset, hashed)| (partition, *offset, &hashed.record))
        };
        self.of_topic(topic).flat_map(of)
    }
}
