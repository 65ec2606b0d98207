//! Tiered storage keeps its records (KIP-405): every committed offset from the log start on is on the brokers, or in an
//! object of the partition's own history.
//!
//! Violated if (a) the remote log grows by offsets that are uncommitted or in no object; (b) an object is deleted that
//! the remote log needs; (c) local retention deletes what the remote log lacks; (d) the remote log starts later than
//! retention or DeleteRecords allow; (e) a leader's log lacks the end of the remote log, so it would write other
//! records at those offsets; (f) a replica deletes records whose copy it has not listed in the store; (g) a broker
//! deletes an object after seeing a running clone. Reported ages are trusted, but sizes come from the objects.

use evidence::{Entry, Excuse, What};
use model::remote::{RemoteEvent, RemoteLog};
use model::sorted::SortedMap;
use model::{Event, LogStartReason, Offset, PartitionId};

use super::remote_objects::{RemoteObjects, segment_of};
use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct TieredStorageKeepsItsRecords {
    objects: RemoteObjects,
    /// The highest start offset that retention or a client has called for.
    allowed: SortedMap<PartitionId, Offset>,
    /// How far each node has listed the segments of a partition.
    listed: SortedMap<(PartitionId, NodeId), Offset>,
    /// The first upload of the remote log that each node has applied last.
    first_uploads: SortedMap<(PartitionId, NodeId), model::remote::UploadId>,

    judged: u64,
}

impl TieredStorageKeepsItsRecords {
    fn allow(&mut self, partition: PartitionId, start: Offset) {
        let allowed = self.allowed.entry(partition).or_default();
        *allowed = (*allowed).max(start);
    }

    fn committed(
        &mut self,
        partition: PartitionId,
        log: &RemoteLog,
        node: NodeId,
        world: &World,
    ) -> Result<(), String> {
        let before = world.remote(partition);
        if before.is_some_and(|known| !known.is_older_than(log)) {
            return Ok(());
        }
        self.judged += 1;
        let before = before.map(|known| &known.log).filter(|known| known.is_enabled && log.is_enabled);
        let Some(before) = before.filter(|before| before.version + 1 == log.version) else {
            self.allow(partition, log.start);
            return Ok(());
        };
        let allowed = self.allowed.get(&partition).copied().unwrap_or_default().max(world.furthest_start(partition));
        if allowed < log.start {
            return Err(format!(
                "the remote log starts at {}, but deletion was called for only below {allowed}",
                log.start
            ));
        }
        let added = before.end.max(log.start)..log.end;
        if let Some(offset) = self.objects.first_missing(partition, added.clone(), |segment| log.has(segment)) {
            return Err(format!("the remote log ends at {}, but no object has offset {offset}", log.end));
        }
        let high_watermark = world.high_watermark(partition);
        if !added.is_empty() && high_watermark < log.end && !world.excuses(Excuse::DamagedLog, node, partition) {
            return Err(format!("the remote log ends at {}, but the high watermark is {high_watermark}", log.end));
        }
        Ok(())
    }

    fn expiring(
        &mut self,
        (partition, node): (PartitionId, NodeId),
        to: Offset,
        why: (LogStartReason, u64),
        world: &World,
    ) -> Result<(), String> {
        self.judged += 1;
        self.allow(partition, to);
        match why {
            (LogStartReason::Age { latest, now, retention_ms }, _) if now.0 - latest.0 <= retention_ms => Err(format!(
                "retention deletes records that are {} ms old, but retention.ms is {retention_ms}",
                now.0 - latest.0
            )),
            (LogStartReason::Size { retention_bytes, .. }, local_bytes) => {
                let log = world.remote_log(partition);
                // A leader that has missed that tiering was disabled and enabled again counts the discarded uploads.
                // The controller refuses its request, which is based on an earlier version of the remote log.
                let known = self.first_uploads.get(&(partition, node));
                if log.zip(known).is_some_and(|(log, known)| log.first_upload != *known) {
                    return Ok(());
                }
                let kept =
                    self.objects.of(partition).iter().filter(|one| to < one.end && log.is_none_or(|log| log.has(one)));
                let mut by_base = SortedMap::new();
                kept.for_each(|one| {
                    _ = by_base
                        .entry(one.base)
                        .and_modify(|most| *most = one.record_bytes.max(*most))
                        .or_insert(one.record_bytes)
                });
                let kept_bytes = by_base.values().sum::<u64>() + local_bytes;
                // A deposed leader knows an earlier start.
                if kept_bytes < retention_bytes && log.is_some_and(|log| log.start < to) {
                    return Err(format!(
                        "retention deletes the records below {to}, which leaves {kept_bytes} bytes in both tiers, but \
                         retention.bytes is {retention_bytes}"
                    ));
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn deleted(&mut self, name: &str, world: &World) -> Result<(), String> {
        let Some((partition, segment)) = segment_of(name).filter(|(id, _)| !world.is_removed(id.topic)) else {
            return Ok(());
        };
        let Some(log) = world.remote_log(partition).filter(|log| log.has(&segment)) else { return Ok(()) };
        self.judged += 1;
        match self.objects.first_missing(partition, segment.base.max(log.start)..segment.end, |other| log.has(other)) {
            Some(offset) => Err(format!(
                "{}: the only object with offset {offset} is deleted, but the remote log has the offsets {}..{}",
                world.words(partition),
                log.start,
                log.end
            )),
            None => Ok(()),
        }
    }

    fn witnessed(&mut self, event: &Event, node: NodeId, world: &World) -> Result<(), String> {
        let own = |partition| {
            let replica = world.replica(partition, node)?;
            Some((replica, replica.remote.as_ref().filter(|log| log.is_enabled)?))
        };
        let name = world.name(node);
        if let Event::LogStartAdvanced { partition, from, to, .. } = *event
            && let Some((replica, _)) = own(partition)
        {
            let listed = self.listed.get(&(partition, node)).copied().unwrap_or_default();
            let unseen = from.max(listed).max(world.furthest_start(partition));
            if unseen < to.min(replica.end) {
                let words = world.words(partition);
                return Err(format!(
                    "{words}: {name} deletes offset {unseen} without having seen it in the object store"
                ));
            }
        }
        match *event {
            Event::DeletionAsked { partition, below } => self.allow(partition, below),
            Event::LogStartAdvanced {
                partition,
                to,
                reason: LogStartReason::Age { .. } | LogStartReason::Size { .. },
                ..
            } => {
                let Some((_, log)) = own(partition).filter(|(_, log)| !log.is_empty()) else { return Ok(()) };
                self.judged += 1;
                if log.end.max(world.furthest_start(partition)) < to {
                    let words = world.words(partition);
                    return Err(format!(
                        "{words}: {name} deletes its records below {to}, but the remote log ends at {}",
                        log.end
                    ));
                }
            }
            Event::BecameLeader { partition, log_end, .. } => {
                let Some((replica, log)) = own(partition) else { return Ok(()) };
                self.judged += 1;
                let last = replica.log.holding(log.end.plus(-1)).filter(|_| replica.start < log.end);
                let differs = last.zip(log.epochs.last()).is_some_and(|(batch, epoch)| batch.epoch != epoch);
                if log_end < log.end || differs && !world.excuses(Excuse::DamagedLog, node, partition) {
                    let words = world.words(partition);
                    return Err(format!(
                        "{words}: {name} leads without the record at offset {} of the remote log",
                        log.end.plus(-1)
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

impl Invariant for TieredStorageKeepsItsRecords {
    fn name(&self) -> &'static str {
        "tiered storage keeps its records"
    }

    /// A backup does not include the object store.
    fn is_rolled_back_by_restore(&self) -> bool {
        false
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        if let What::Witnessed(event) = &entry.what {
            return self.witnessed(event, node, before);
        }
        let Some(event) = before.remote_event() else { return Ok(()) };
        self.objects.observe(&event);
        let (partition, result) = match event {
            RemoteEvent::Applied { partition, log } => {
                self.first_uploads.insert((partition, node), log.first_upload);
                (partition, self.committed(partition, &log, node, before))
            }
            RemoteEvent::Expiring { partition, to, reason, local_bytes } => {
                (partition, self.expiring((partition, node), to, (reason, local_bytes), before))
            }
            RemoteEvent::Deleted { name } => return self.deleted(&name, before),
            RemoteEvent::DeletesBesideClone { .. } => return Err(format!("{} {event}", before.name(node))),
            RemoteEvent::Listed { name } => {
                let Some((partition, segment)) = segment_of(&name) else { return Ok(()) };
                let listed = self.listed.entry((partition, node)).or_default();
                *listed = segment.end.max(*listed);
                return Ok(());
            }
            _ => return Ok(()),
        };
        result.map_err(|why| format!("{}: {why}", before.words(partition)))
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
