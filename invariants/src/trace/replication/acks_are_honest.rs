//! Acks are honest: a producer gets an acknowledgement only once its records are as durable as it requested.
//!
//! Violated if (a) an acks=all response covers records above the true high watermark or outside the canonical log; (b)
//! an acks=1 response covers records missing from the responding node's log, even a zombie's; (c) a response has an
//! offset at which no batch of that log starts; (d) under `flush.policy = commit`, a response precedes the sync: the
//! leader's for acks=1, that of every possibly in-sync replica for acks=all; (e) acks=all succeeds with fewer than
//! `min.insync.replicas` in sync (KIP-966). (d) skips replicas that never reported a sync, and (a) to (c) skip offsets
//! that the trace does not cover.

use evidence::{Entry, What};
use model::{Event, Offset, PartitionId};

use crate::trace::{Excusable, Frequent, Invariant, NodeId, World};

#[derive(Clone)]
pub(crate) struct AcksAreHonest {
    flush_on_commit: bool,
    judged: u64,
}

impl AcksAreHonest {
    pub(crate) fn new(flush_on_commit: bool) -> AcksAreHonest {
        AcksAreHonest { flush_on_commit, judged: 0 }
    }

    /// Checks that acks=all records are committed and on every required replica.
    fn all(
        &self,
        partition: PartitionId,
        base: Offset,
        end: Offset,
        node: NodeId,
        world: &World,
    ) -> Result<(), String> {
        let high_watermark = world.high_watermark(partition);
        if high_watermark < end {
            return Err(format!(
                "{partition}: {} acknowledges {base}..{end} with acks=all, but the high watermark is {high_watermark}",
                world.name(node)
            ));
        }
        let (Some(state), Some(replica)) = (world.partition(partition), world.replica(partition, node)) else {
            return Ok(());
        };
        if let Some((ours, committed)) = replica.log.conflict(&state.canonical, base, end) {
            return Err(format!(
                "{partition}: {} acknowledges {ours}, but {committed} was committed there",
                world.name(node)
            ));
        }
        if !replica.in_sync.is_empty() && replica.in_sync.len() < replica.in_sync_min {
            return Err(format!(
                "{partition}: {} acknowledges {base}..{end} with {} in sync, but min.insync.replicas is {}",
                world.name(node),
                replica.in_sync.len(),
                replica.in_sync_min
            ));
        }
        if (1..world.claimed_in_sync).contains(&replica.in_sync.len()) && !world.is_internal(partition) {
            return Err(format!(
                "{partition}: {} acknowledges {base}..{end} with {} in sync, but the claim is {}",
                world.name(node),
                replica.in_sync.len(),
                world.claimed_in_sync
            ));
        }
        if !self.flush_on_commit {
            return Ok(());
        }
        // The leader acknowledges a repeated batch as it is, and may not know yet that a replica has lost its disk.
        let is_repeated_since_restart = |broker| {
            let started_at = world.node_of(broker).map(|node| world.started_at(node));
            state.newest().is_some_and(|newest| !newest.members.contains(&broker))
                && state.committed_at(base).is_some_and(|at| Some(at) < started_at)
        };
        // An allowed loss took the batch, and this leader was elected with it below its high watermark. A replica that
        // was in sync meanwhile is still eligible, and has not fetched it yet.
        let is_brought_back = || {
            let loss = world.losses(partition).find(|loss| loss.offsets.start <= base && end <= loss.offsets.end);
            end <= state.high_watermark_at(replica.role_changed_at).min(replica.leading_from)
                && loss.is_some_and(|loss| world.excuses_since(loss.excuse, Some(node), Some(partition), Some(loss.at)))
        };
        for &broker in &replica.in_sync_at_most {
            let Some(follower) = world.replica_of(partition, broker) else { continue };
            // A replica that has left the set may reset its log, or lose what it had synced to a disk fault or a
            // rollback, before the leader learns that it has left.
            let has_left = || {
                world.has_let_go(partition, broker)
                    || world.logs_removed_behind(replica, partition, broker).any(|log| end <= log.synced)
                    || end <= follower.synced_max && is_repeated_since_restart(broker)
                    || world.node_of(broker).is_some_and(|node| world.excuses_lost_copy(node, partition, end))
                    || !replica.in_sync.contains(&broker) && is_brought_back()
            };
            if let Some(on_disk) = follower.on_disk.filter(|&on_disk| on_disk < end && !has_left()) {
                return Err(format!(
                    "{partition}: {base}..{end} is acknowledged, but in-sync broker {broker} has synced only up to \
                     {on_disk}"
                ));
            }
        }
        Ok(())
    }

    /// Checks that acks=1 records are in the responding node's log.
    fn leader(&self, partition: PartitionId, end: Offset, node: NodeId, world: &World) -> Result<(), String> {
        let Some(replica) = world.replica(partition, node) else { return Ok(()) };
        if replica.end < end {
            return Err(format!(
                "{partition}: {} acknowledges records up to {end}, but its log ends at {}",
                world.name(node),
                replica.end
            ));
        }
        match replica.on_disk.filter(|&on_disk| self.flush_on_commit && on_disk < end) {
            None => Ok(()),
            Some(on_disk) => Err(format!(
                "{partition}: {} acknowledges records up to {end}, but has synced only up to {on_disk}",
                world.name(node)
            )),
        }
    }
}

impl Invariant for AcksAreHonest {
    fn name(&self) -> &'static str {
        "acks are honest"
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::Acked]
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let What::Witnessed(Event::Acked { partition, epoch, base, end, acks }) = entry.what else { return Ok(()) };
        self.judged += 1;
        let is_safe = match acks {
            -1 => self.all(partition, base, end, node, before),
            _ => self.leader(partition, end, node, before),
        };
        is_safe.unless(|| before.excuses_epoch(epoch, node, partition))?;
        let Some(replica) = before.replica(partition, node) else { return Ok(()) };
        let there = replica.log.holding(base);
        let witnessed = base == end || there.is_some_and(|batch| !batch.is_compacted());
        if witnessed && replica.log.starting_at(base).is_none() {
            return Err(format!(
                "{partition}: {} acknowledges {base}..{end}, but no batch in its log starts at {base}",
                before.name(node)
            ));
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
