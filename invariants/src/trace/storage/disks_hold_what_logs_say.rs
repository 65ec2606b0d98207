//! At the end, each replica's files hold the batches that its broker reported, and nothing that contradicts them
//! (Kafka's ReplicaVerificationTool and DumpLogSegments; TigerBeetle's StorageChecker).
//!
//! Violated if (a) the files start before the reported start offset, or do not end at the reported end; (b) they hold a
//! different batch than was reported; (c) a checksum, index, checkpoint or producer snapshot contradicts the batches;
//! (d) two replicas' files differ between their common start and common high watermark. Compacted batches are compared
//! by epoch and boundaries, but only by epoch between replicas or after a power loss, which may undo a file swap. (c)
//! is also checked after a truncation.
//!
//! Not checked for a log that a fault has damaged, that has failed, or that was not opened since a power loss. A
//! producer's snapshot entry is not checked after the producer has expired, or after any damage to the log, even if
//! repaired: producer state is read from batch headers without verifying checksums. Nor is the copy that a move to
//! another log directory has made of a damaged snapshot or index: a move does not verify those, and a repair does not
//! reach the copy.

use evidence::{Annotation, Entry, Excuse, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, Offset, PartitionId, ProducerId};

use crate::Clue;
use crate::trace::shadow::{Batch, Shadow};
use crate::trace::world::Replica;
use crate::trace::{Excusable, Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct DisksHoldWhatLogsSay {
    /// Logs that have failed and were not reopened since.
    given_up: SortedSet<(PartitionId, NodeId)>,
    /// A broker ignores a damaged checkpoint, so it may outlast a reset of its log, until the next one is due.
    damaged_checkpoints: SortedSet<(NodeId, String)>,
    /// The log directory in which a fault damaged a producer snapshot or an index, by its path below that directory.
    /// `None` after a move of the topic: a later move may have put the copy where the original was.
    damaged_in: SortedMap<(NodeId, String), Option<String>>,
    forgotten: SortedSet<(PartitionId, NodeId, ProducerId)>,
    /// Nodes whose batch bounds may differ from those reported: a power loss can undo a compaction, a crash hide one.
    with_other_boundaries: SortedSet<NodeId>,
    stored: SortedMap<PartitionId, Vec<Stored>>,
    judged: u64,
}

/// What the files of one replica hold.
#[derive(Clone)]
struct Stored {
    node: NodeId,
    start: Offset,
    log: Shadow,
}

impl DisksHoldWhatLogsSay {
    /// The replica that a file belongs to, if it can be checked.
    fn answerable<'a>(&self, file: &str, node: NodeId, world: &'a World) -> Option<(PartitionId, &'a Replica)> {
        let partition = world.partition_of(file)?;
        let replica = world.replica(partition, node)?;
        // After a power loss, only a recovery says what the log holds.
        (!replica.lost_power).then_some((partition, replica))
    }

    fn is_excused(&self, partition: PartitionId, node: NodeId, world: &World) -> bool {
        world.excuses(Excuse::DamagedLog, node, partition)
            || self.given_up.contains(&(partition, node)) && world.excuses(Excuse::DiskFault, node, partition)
    }

    fn is_copy_of_damaged_file(&self, file: &str, node: NodeId) -> bool {
        let Some((log_directory, path)) = file.split_once('/') else { return false };
        self.damaged_in.get(&(node, path.into())).is_some_and(|damaged| damaged.as_deref() != Some(log_directory))
    }

    /// The traced batch at this offset, if the stored one differs from it.
    fn differs(&self, stored: &Batch, node: NodeId, replica: &Replica) -> Option<Batch> {
        let witnessed = replica.log.holding(stored.base)?;
        let borders = |batch: &Batch| (batch.base, batch.end);
        let is_same = witnessed.agrees_with(stored)
            && (borders(witnessed) == borders(stored) || self.with_other_boundaries.contains(&node));
        (!is_same).then_some(*witnessed)
    }

    fn judge(
        &mut self,
        node: NodeId,
        world: &World,
        (directory, stored): (&str, Stored),
        end: Offset,
    ) -> Result<(), String> {
        let Some((partition, replica)) = self.answerable(&format!("{directory}/"), node, world) else { return Ok(()) };
        self.judged += 1;
        let (words, name) = (world.words(partition), world.name(node));
        if stored.start < replica.start {
            return Err(format!(
                "{words}: the log on the disk of {name} starts at {}, but the broker reported {}",
                stored.start, replica.start
            ));
        }
        if end != replica.end {
            return Err(format!(
                "{words}: the log on the disk of {name} ends at {end}, but the broker reported {}",
                replica.end
            ));
        }
        // The shadow may have only part of a batch that spans the log start.
        let differs = |found: &Batch| Some((*found, self.differs(found, node, replica)?));
        let whole = |batch: &&Batch| stored.start <= batch.base;
        let first = stored.log.overlapping(stored.start, end).filter(whole).find_map(differs);
        if let Some((found, witnessed)) = first {
            return Err(format!("{words}: the disk of {name} has {found}, but the broker wrote {witnessed}"));
        }
        self.stored.entry(partition).or_default().push(stored);
        Ok(())
    }
}

impl Invariant for DisksHoldWhatLogsSay {
    fn name(&self) -> &'static str {
        "disks hold what logs say"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::Witnessed(Event::LogDirectoryFailed { replicas, .. }) => {
                self.given_up.extend(replicas.iter().map(|&partition| (partition, node)));
            }
            What::Witnessed(Event::StorageFailed { partition } | Event::LogDamaged { partition }) => {
                self.given_up.insert((*partition, node));
            }
            What::Witnessed(Event::Recovered { partition, .. }) => {
                self.given_up.remove(&(*partition, node));
                if before.replica(*partition, node).is_some_and(Replica::is_compacting) {
                    self.with_other_boundaries.insert(node);
                }
            }
            What::Witnessed(Event::ProducerForgotten { partition, producer }) => {
                self.forgotten.insert((*partition, node, *producer));
            }
            What::PowerLost => _ = self.with_other_boundaries.insert(node),
            // A checkpoint or a snapshot is written under a longer name, and then renamed.
            What::DiskHurt { file, .. } => {
                let renamed = |suffix: &str| file.rsplit_once(suffix).map(|(stem, _)| format!("{stem}{suffix}"));
                self.damaged_checkpoints.extend(renamed("-checkpoint").map(|file| (node, file)));
                let copied = renamed(".snapshot").or_else(|| renamed(".index"));
                if let Some((log_directory, path)) = copied.as_ref().and_then(|file| file.split_once('/')) {
                    // If this is a copy, a repair of this damage leaves that of the original in it.
                    let first = self.damaged_in.entry((node, path.into())).or_insert(Some(log_directory.into()));
                    first.take_if(|first| first != log_directory);
                }
            }
            What::Note { .. } if let Some(Annotation::LogDirMoveEnded { topic }) = &before.annotation => {
                let is_moved = |path: &str| path.rsplit_once('-').is_some_and(|(name, _)| name == topic);
                for (_, log_directory) in self.damaged_in.iter_mut().filter(|((_, path), _)| is_moved(path)) {
                    *log_directory = None;
                }
            }
            What::LogFlawed { file, position, reason, producer } => {
                let may_outlast_reset = producer.is_some()
                    || self.damaged_checkpoints.contains(&(node, file.clone()))
                    || self.is_copy_of_damaged_file(file, node);
                let Some((partition, replica)) = self.answerable(file, node, before) else { return Ok(()) };
                if producer.is_some_and(|producer| self.forgotten.contains(&(partition, node, producer)))
                    || self.is_excused(partition, node, before)
                    || before.excuses_since(
                        Excuse::DamagedLog,
                        Some(node),
                        Some(partition),
                        replica.damaged_at.filter(|_| may_outlast_reset),
                    )
                {
                    return Ok(());
                }
                let (words, name) = (before.words(partition), before.name(node));
                return Err(format!("{words}: {file} on the disk of {name} is invalid at byte {position}: {reason}"));
            }
            What::LogStored { directory, start, end, batches } => {
                let mut log = Shadow::default();
                let Some(partition) = before.partition_of(&format!("{directory}/")) else { return Ok(()) };
                for batch in batches {
                    log.append(before.batch(partition, batch.base, batch.end, batch.epoch, batch.crc));
                }
                let stored = Stored { node, start: *start, log };
                return self
                    .judge(node, before, (directory.as_str(), stored), *end)
                    .unless(|| self.is_excused(partition, node, before));
            }
            _ => {}
        }
        Ok(())
    }

    fn at_end(&self, world: &World) -> Result<(), (String, Clue)> {
        for (&partition, all) in &self.stored {
            let start = all.iter().map(|stored| stored.start).max().unwrap_or_default();
            let high_watermark_of = |stored: &Stored| Some(world.replica(partition, stored.node)?.high_watermark);
            let end = all.iter().filter_map(high_watermark_of).min().unwrap_or_default();
            let Some((first, others)) = all.split_first() else { continue };
            for other in others {
                if let Some((ours, theirs)) = first.log.conflict(&other.log, start, end)
                    && ![first, other].iter().any(|one| self.is_excused(partition, one.node, world))
                {
                    let (words, one, another) =
                        (world.words(partition), world.name(first.node), world.name(other.node));
                    let why =
                        format!("{words}: committed batches differ on disk: {one} has {ours}, {another} has {theirs}");
                    return Err((why, world.wrong_record(partition, ours.base)));
                }
            }
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
