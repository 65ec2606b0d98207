//! What a batch of the probe's idempotent producer may get (KIP-98, KIP-360).

use evidence::audit::{EdgeKind, Stamp};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, LeaderEpoch, Offset, PartitionId, ProducerId};

use super::{Exchange, within};
use crate::trace::{NodeId, World};

/// A leader recognizes so many batches of a producer when they come again.
const REMEMBERED: usize = 5;

/// The probe's batches in each log.
#[derive(Clone, Default)]
pub(super) struct Written {
    producers: SortedSet<ProducerId>,
    logs: SortedMap<(NodeId, PartitionId), Vec<Appended>>,
}

#[derive(Clone, Copy)]
struct Appended {
    stamp: Stamp,
    base: Offset,
    leader_epoch: Option<LeaderEpoch>,
    /// The broker has expired its producer since.
    is_expired: bool,
}

impl Written {
    pub(super) fn expect(&mut self, kind: EdgeKind) {
        if let EdgeKind::Produce(stamp) = kind {
            self.producers.insert(stamp.producer);
        }
    }

    pub(super) fn observe(&mut self, event: &Event, node: NodeId, world: &World) {
        match *event {
            Event::ProducerAppended {
                partition,
                producer,
                producer_epoch,
                first_sequence,
                last_sequence,
                base,
                ..
            } if self.producers.contains(&producer) => {
                let stamp = Stamp { producer, epoch: producer_epoch, first_sequence, last_sequence };
                let leader_epoch = world.replica(partition, node).and_then(|one| Some(one.log.holding(base)?.epoch));
                let log = self.logs.entry((node, partition)).or_default();
                // A power loss can undo a truncation, so the batches that this one replaces may return.
                log.retain(|other| (other.base, other.leader_epoch) != (base, leader_epoch));
                let place = log.partition_point(|other| other.base <= base);
                log.insert(place, Appended { stamp, base, leader_epoch, is_expired: false });
            }
            Event::ProducerForgotten { partition, producer } if self.producers.contains(&producer) => {
                self.logs.entry((node, partition)).or_default().iter_mut().for_each(|one| one.is_expired = true);
            }
            _ => {}
        }
    }
}

impl Exchange<'_> {
    /// The probe's batches that the log has, or may have had below its start.
    fn appended(&self) -> Vec<Appended> {
        let log = self.written.logs.get(&(self.node, self.request.partition)).into_iter().flatten();
        let is_there = |one: &&Appended| match self.replica.log.holding(one.base) {
            Some(batch) => (batch.base, Some(batch.epoch)) == (one.base, one.leader_epoch),
            None => one.base < self.replica.start,
        };
        log.filter(is_there).copied().collect()
    }

    /// False if the log lacks batches from which the broker has, or had, state of the producer.
    fn is_whole(&self, appended: &[Appended]) -> bool {
        let state = self.world.partition(self.request.partition);
        // A power loss can undo a truncation, and the trace does not say what the log has there then.
        let mut ever = self.written.logs.get(&(self.node, self.request.partition)).into_iter().flatten();
        self.replica.start == Offset::ZERO
            && ever.all(|one| self.replica.end <= one.base || self.replica.log.holding(one.base).is_some())
            && state.is_some_and(|state| state.gone.is_empty())
            && appended.iter().all(|one| !one.is_expired)
    }

    pub(super) fn judge_produced(&self, base: Offset, log_start: Offset) -> Result<(), String> {
        let (EdgeKind::Produce(stamp), appended) = (self.request.kind, self.appended()) else { return Ok(()) };
        within("the log start offset", log_start, self.log_starts())?;
        // A producer that has expired may have written the batch twice.
        let named = appended.iter().position(|one| (one.stamp, one.base) == (stamp, base));
        if named.is_none() && base < self.before.end && !self.is_whole(&appended) {
            return Ok(());
        }
        let last = named.or(appended.iter().rposition(|one| one.stamp == stamp));
        let last = last.ok_or("the batch is not in the log")?;
        within("the base offset", base, appended[last].base..=appended[last].base)?;
        match appended[..last].last().filter(|_| self.before.end <= base && self.is_whole(&appended)) {
            Some(previous) if !follows(stamp, previous.stamp) => Err(format!(
                "the batch must be refused, because the previous one ends with sequence {} in epoch {}",
                previous.stamp.last_sequence, previous.stamp.epoch
            )),
            _ => Ok(()),
        }
    }

    pub(super) fn explains_refusal(&self, stamp: Stamp, error: &str) -> bool {
        let (appended, world) = (self.appended(), self.world);
        // An earlier request that timed out may be handled during this one.
        let mut logs = (appended.partition_point(|one| one.base < self.before.end)..=appended.len())
            .filter_map(|length| appended[..length].split_last());
        match error {
            "OutOfOrderSequenceNumber" | "InvalidProducerEpoch" | "UnknownProducerId" if !self.is_whole(&appended) => {
                true
            }
            "InvalidProducerEpoch" => logs.any(|(last, _)| stamp.epoch < last.stamp.epoch),
            "OutOfOrderSequenceNumber" => logs.any(|(last, earlier)| {
                let mut remembered = earlier.iter().chain([last]).rev().take(REMEMBERED);
                last.stamp.epoch <= stamp.epoch
                    && !follows(stamp, last.stamp)
                    && remembered.all(|one| one.stamp != stamp)
            }),
            "RequestTimedOut" => world.had_rare_paths(self.sent) || self.request.wait <= world.now.since(self.sent),
            "NotEnoughReplicas" | "NotEnoughReplicasAfterAppend" => {
                self.replica.in_sync.len() < self.replica.in_sync_min || self.sent <= self.replica.in_sync_known_at
            }
            "NotLeaderOrFollower" => world.had_rare_paths(self.sent),
            // Settings of the topic, a wrong clock and the memory budget refuse batches too. `trial conform` checks
            // them.
            "MessageTooLarge" | "InvalidTimestamp" | "InvalidRecord" | "ThrottlingQuotaExceeded" => true,
            _ => false,
        }
    }
}

fn follows(stamp: Stamp, previous: Stamp) -> bool {
    let expected = if stamp.epoch == previous.epoch { previous.last_sequence + 1 } else { 0 };
    previous.epoch <= stamp.epoch && stamp.first_sequence == expected
}
