//! Tiered storage settles: some time after the last fault and the last write, nothing is left to upload or delete.
//!
//! Violated if (a) the store has an object of a deleted topic, below the log start offset, or within the remote log
//! without being needed there; (b) a leader has a closed segment that is not uploaded; (c) a leader has an uploaded
//! segment that `local.retention.bytes` does not allow; (d) the store has more than `retention.bytes` allows. Objects
//! from before a restore are kept on purpose. (b) is not checked behind an open transaction, and (b) and (c) not after
//! damage or a disk fault.

use evidence::Entry;
use model::remote::{RemoteEvent, RemoteLog, RemoteSegment};
use model::{LeaderEpoch, PartitionId};

use super::remote_objects::RemoteObjects;
use crate::Clue;
use crate::trace::world::Kept;
use crate::trace::{Invariant, NodeId, World};

/// A restore raises every leader epoch by twice this, and the history that it undoes has used less.
const RESTORE_EPOCH_STEP: i32 = 5_000;

#[derive(Clone, Default)]
pub(crate) struct TieredStorageSettles {
    objects: RemoteObjects,
    /// The index of the entry that says that there was enough time.
    settled_at: Option<u64>,
}

/// The value of a topic's setting, if there is no doubt about it.
fn setting<'a>(world: &'a World, partition: PartitionId, name: &str) -> Option<&'a str> {
    let (values, _) = world.orders.setting(world.topic_names().get(&partition.topic)?, name)?;
    values.first().copied().filter(|_| values.len() == 1)
}

fn leader(world: &World, partition: PartitionId) -> Option<(NodeId, LeaderEpoch)> {
    let epoch = world.partition(partition)?.newest()?.leader_epoch;
    Some((world.leader_of(partition, epoch)?.0, epoch))
}

impl TieredStorageSettles {
    fn orphan(&self, partition: PartitionId, world: &World) -> Option<&RemoteSegment> {
        let (all, remote) = (self.objects.of(partition), world.remote(partition)?);
        if world.is_removed(partition.topic) {
            return all.first();
        }
        let (log, (_, epoch)) = (&remote.log, leader(world, partition)?);
        let is_covered = |one: &RemoteSegment| {
            let covers = |other: &RemoteSegment| other.base <= one.base.max(log.start) && one.end <= other.end;
            all.iter().any(|other| {
                other != one
                    && log.has(other)
                    && covers(other)
                    && (one.record_bytes <= other.record_bytes || one.base < other.base)
            })
        };
        let is_orphan = |one: &&RemoteSegment| {
            let is_recent = epoch.0 - one.upload.leader_epoch.0 < RESTORE_EPOCH_STEP;
            let is_unneeded = if log.has(one) { is_covered(one) } else { one.base < log.end && is_recent };
            one.end <= log.start && is_recent || one.upload < log.first_upload || is_unneeded
        };
        all.iter().find(is_orphan)
    }

    fn excess(&self, partition: PartitionId, world: &World) -> Option<String> {
        let (log, _) = (world.remote_log(partition)?, leader(world, partition)?);
        let most: u64 = setting(world, partition, "retention.bytes")?.parse().ok()?;
        let mut end = None;
        // Retention cannot tell how much of a segment repeats the one before it, so it counts none of it.
        let mut sizes = self.objects.of(partition).iter().filter(|one| log.has(one)).map(|one| {
            let overlaps = end.replace(one.end).is_some_and(|end| one.base < end);
            if overlaps { 0 } else { one.record_bytes }
        });
        let (first, rest) = (sizes.next()?, sizes.sum::<u64>());
        let is_damaged = world.replicas(partition).any(|(node, _)| world.excuses_replica(node, partition));
        (most <= rest && !is_damaged && !world.is_removed(partition.topic))
            .then(|| format!("the object store has {} bytes, but retention.bytes is {most}", first + rest))
    }
}

fn left_on_disk(kept: &Kept, partition: PartitionId, log: &RemoteLog, world: &World) -> Option<String> {
    let ((leader, _), replica) = (leader(world, partition)?, world.replica(partition, kept.node)?);
    let topic = world.topic_names().get(&partition.topic)?;
    let may_be = |name, value| world.orders.setting(topic, name).is_some_and(|(values, _)| values.contains(value));
    if may_be("remote.log.copy.disable", "true") || may_be("remote.storage.enable", "false") {
        return None;
    }
    let (name, closed_end) = (world.name(kept.node), kept.segments.last()?.base);
    let is_stable = replica.transactions.summary().is_some_and(|summary| summary.open.is_empty());
    if leader == kept.node && is_stable && log.end < closed_end && closed_end <= world.high_watermark(partition) {
        return Some(format!(
            "{name} has closed segments up to offset {closed_end}, but the remote log ends at {}",
            log.end
        ));
    }
    let most: u64 = setting(world, partition, "local.retention.bytes")?.parse().ok()?;
    let rest: u64 = kept.segments.iter().skip(1).map(|segment| segment.bytes).sum();
    let is_uploaded = kept.segments.get(1)?.base <= log.end;
    (leader == kept.node && is_uploaded && most <= rest)
        .then(|| format!("{name} keeps {rest} bytes after an uploaded segment, but local.retention.bytes is {most}"))
}

impl Invariant for TieredStorageSettles {
    fn name(&self) -> &'static str {
        "tiered storage settles"
    }

    fn needs_all_clients(&self) -> bool {
        true
    }

    fn is_rolled_back_by_restore(&self) -> bool {
        false
    }

    fn observe(&mut self, entry: &Entry, _: NodeId, before: &World) -> Result<(), String> {
        match before.remote_event() {
            Some(RemoteEvent::Settled) => self.settled_at = Some(entry.index),
            Some(event) => self.objects.observe(&event),
            None => {}
        }
        Ok(())
    }

    fn at_end(&self, world: &World) -> Result<(), (String, Clue)> {
        let Some(index) = self.settled_at else { return Ok(()) };
        let in_store = self.objects.partitions().filter_map(|partition| {
            let orphan = self.orphan(partition, world).map(|one| format!("the object {one} is never deleted"));
            Some((partition, orphan.or_else(|| self.excess(partition, world))?))
        });
        let on_disks = world.kept.iter().filter_map(|kept| {
            let partition = kept.partition?;
            let why = left_on_disk(kept, partition, world.remote_log(partition)?, world)?;
            (!world.excuses_replica(kept.node, partition)).then_some((partition, why))
        });
        match in_store.chain(on_disks).next() {
            Some((partition, why)) => Err((format!("{}: {why}", world.words(partition)), Clue::Event(index))),
            None => Ok(()),
        }
    }

    fn judged(&self) -> u64 {
        self.settled_at.map_or(0, |_| self.objects.partitions().count().max(1) as u64)
    }
}
