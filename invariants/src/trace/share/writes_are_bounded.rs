//! The bytes that share coordinators write depend on what has changed, not on the size of the state.
//!
//! Violated if a node's files of `__share_group_state` hold more than [`WRITE_BYTES`] for each write and
//! [`RANGE_BYTES`] for each range of offsets that a leader has changed. Compaction can only lower the measurement.

use evidence::{Entry, Excuse, What};
use model::sorted::SortedMap;
use model::{Event, MetadataVersion, PartitionId, ShareEvent, ShareStep, StateBatch};

use super::STATE_TOPIC;
use crate::trace::{Invariant, NodeId, World};

/// A batch header, a key, a state of a few ranges, and a tombstone.
const WRITE_BYTES: u64 = 400;
/// A range takes 20 bytes, in an update and in its part of later snapshots.
const RANGE_BYTES: u64 = 60;

#[derive(Clone, Default)]
pub(crate) struct WritesAreBounded {
    levels: SortedMap<NodeId, MetadataVersion>,
    stored: SortedMap<(PartitionId, String), Vec<StateBatch>>,
    /// The records other than tombstones in each compacted partition.
    writes: SortedMap<PartitionId, u64>,
    ranges: u64,
    on_disk: SortedMap<NodeId, u64>,
    judged: u64,
}

impl WritesAreBounded {
    fn count_ranges(&mut self, partition: PartitionId, event: &ShareEvent, node: NodeId) {
        let (ShareStep::Loaded { progress, .. } | ShareStep::Stored { progress }) = &event.step else { return };
        let before = self.stored.insert((partition, event.group.clone()), progress.batches.clone());
        // Earlier levels have only snapshots.
        let has_updates = self.levels.get(&node).is_none_or(|level| level.has_share_updates());
        let before = before.filter(|_| has_updates).unwrap_or_default();
        let is_new = |batch: &&StateBatch| {
            before.get(before.partition_point(|known| known.offsets.end < batch.offsets.end)) != Some(*batch)
        };
        self.ranges += progress.batches.iter().filter(is_new).count() as u64;
    }

    fn check(&mut self, node: NodeId, more_bytes: u64, world: &World) -> Result<(), String> {
        let Some(name_bytes) = self.stored.keys().map(|(_, group)| group.len() as u64).max() else { return Ok(()) };
        self.judged += 1;
        let bytes = *self.on_disk.entry(node).and_modify(|bytes| *bytes += more_bytes).or_insert(more_bytes);
        let writes: u64 = self
            .writes
            .iter()
            .filter(|(id, _)| world.words(**id).starts_with(STATE_TOPIC))
            .map(|(_, count)| count)
            .sum();
        let (ranges, bound) = (self.ranges, writes * (WRITE_BYTES + 2 * name_bytes) + self.ranges * RANGE_BYTES);
        // A generated request may have a group id of 32 KiB, which no event shows.
        let has_programs = || world.partitions().any(|id| world.excuses(Excuse::ProgramTopic, node, id));
        if bytes <= bound || has_programs() {
            return Ok(());
        }
        Err(format!(
            "{} has {bytes} bytes of {STATE_TOPIC}, but {writes} writes that change {ranges} ranges need \
             at most {bound}",
            world.name(node)
        ))
    }
}

impl Invariant for WritesAreBounded {
    fn name(&self) -> &'static str {
        "bytes written per acknowledgement are bounded"
    }

    fn is_rolled_back_by_restore(&self) -> bool {
        false
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::NodeStarted => _ = self.levels.insert(node, MetadataVersion::OLDEST),
            What::Witnessed(Event::LevelFinalized { level }) => _ = self.levels.insert(node, *level),
            What::Witnessed(Event::Share { partition, share }) => self.count_ranges(*partition, share, node),
            What::Witnessed(Event::KeysWritten { partition, keys, .. }) => {
                *self.writes.entry(*partition).or_default() +=
                    keys.iter().filter(|key| !key.is_tombstone).count() as u64;
            }
            What::LogKept { directory, segments, .. } if directory.contains(STATE_TOPIC) => {
                return self.check(node, segments.iter().map(|segment| segment.bytes).sum(), before);
            }
            _ => {}
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
