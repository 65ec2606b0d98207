//! Changes to the logs of a partition's replicas, as a row of numbers that the page's script plays up to any moment.
//!
//! ```text
//! microseconds since the one before, code, node, then
//!   0 append      base, end, epoch, variant      5 follow     epoch, leader, log end
//!   1 truncate    to                             6 recovered  start, log end
//!   2 synced      end                            7 start      to
//!   3 committed   high watermark                 8 begun anew at
//!   4 lead        epoch, log end, high watermark 9 removed
//!  10 transaction base, producer                11 its end     at, producer, 1 if committed
//!  12 compacted   offset                        13 quorum      epoch, 1 if it leads
//! ```
//! A transactional batch appears twice: as an append, and then as part of its producer's transaction. The variant
//! distinguishes batches with the same offset and epoch but other records: 0 is the first that any node appended there.

use evidence::{Entry, What};
use model::sorted::SortedMap;
use model::{BrokerId, Event, LeaderEpoch, Offset, PartitionId};

use super::micros;
use super::stage::Letters;
use crate::names::Names;

/// The offsets of a saved run may be anything.
const BATCH_RECORDS_MAX: usize = 10_000;

/// The numbers of one partition.
#[derive(Debug, Default)]
pub(super) struct Log {
    pub(super) numbers: Vec<i64>,
    last: u64,
    variants: SortedMap<(Offset, LeaderEpoch), Vec<u32>>,
}

/// Of every partition that has a log.
pub(super) fn logs(entries: &[Entry], names: &Names) -> SortedMap<PartitionId, Log> {
    let mut logs: SortedMap<PartitionId, Log> = SortedMap::new();
    let number = |id: BrokerId| names.number(&names.node(id)) as i64;
    for entry in entries {
        let What::Witnessed(event) = &entry.what else { continue };
        let mut note = |partition: &PartitionId, code: i64, of: &[i64]| {
            let log = logs.entry(*partition).or_default();
            let now = micros(entry.time);
            log.numbers.extend([now.saturating_sub(log.last) as i64, code, names.number(&entry.node.0) as i64]);
            log.numbers.extend(of);
            log.last = now;
        };
        match event {
            Event::Appended { partition, epoch, base, end, crc } => {
                note(partition, 0, &[base.0, end.0, epoch.0.into(), 0]);
                if let Some(log) = logs.get_mut(partition) {
                    let variant = log.variant(*base, *epoch, *crc);
                    if let Some(last) = log.numbers.last_mut() {
                        *last = variant;
                    }
                }
            }
            Event::Truncated { partition, to, .. } => note(partition, 1, &[to.0]),
            Event::Synced { partition, end } => note(partition, 2, &[end.0]),
            Event::HighWatermarkAdvanced { partition, to, .. } => note(partition, 3, &[to.0]),
            Event::BecameLeader { partition, epoch, log_end, high_watermark } => {
                note(partition, 4, &[epoch.0.into(), log_end.0, high_watermark.0]);
            }
            Event::BecameFollower { partition, epoch, leader, log_end } => {
                note(partition, 5, &[epoch.0.into(), number(*leader), log_end.0]);
            }
            Event::Recovered { partition, log_start, log_end, .. } => note(partition, 6, &[log_start.0, log_end.0]),
            Event::LogStartAdvanced { partition, to, .. } => note(partition, 7, &[to.0]),
            Event::LogBegunAnew { partition, to } => note(partition, 8, &[to.0]),
            Event::ReplicaRemoved { partition } => note(partition, 9, &[]),
            Event::TransactionAppended { partition, producer, base, .. } => note(partition, 10, &[base.0, producer.0]),
            Event::TransactionMarked { partition, producer, is_commit, offset, .. } => {
                note(partition, 11, &[offset.0, producer.0, (*is_commit).into()]);
            }
            Event::BatchCompacted { partition, base, end, kept, .. } => {
                let removed =
                    (base.0..end.0).take(BATCH_RECORDS_MAX).filter(|at| kept.binary_search(&Offset(*at)).is_err());
                removed.for_each(|offset| note(partition, 12, &[offset]));
            }
            Event::QuorumLeader { epoch, .. } => note(&PartitionId::METADATA, 13, &[epoch.0.into(), 1]),
            Event::QuorumFollower { epoch, .. } | Event::QuorumUnattached { epoch } => {
                note(&PartitionId::METADATA, 13, &[epoch.0.into(), 0]);
            }
            _ => {}
        }
    }
    logs
}

impl Log {
    /// Of each record, by "offset epoch variant".
    pub(super) fn letters(&self, letters: &Letters<'_>) -> SortedMap<String, String> {
        let mut all = SortedMap::new();
        for ((base, epoch), variants) in &self.variants {
            for (variant, crc) in variants.iter().enumerate() {
                let records = letters.of_batch(base.0, *crc).into_iter();
                all.extend(records.map(|(name, offset)| (format!("{offset} {} {variant}", epoch.0), name)));
            }
        }
        all
    }

    fn variant(&mut self, base: Offset, epoch: LeaderEpoch, crc: u32) -> i64 {
        let variants = self.variants.entry((base, epoch)).or_default();
        let place = variants.iter().position(|known| *known == crc).unwrap_or_else(|| {
            variants.push(crc);
            variants.len() - 1
        });
        place as i64
    }
}
