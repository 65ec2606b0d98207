//! A truncation spares what is committed (KIP-101, KIP-279; the comment in Kafka's `ConsistentCommittedData`).
//!
//! Violated if a node truncates or discards (a) a batch of the canonical log, unless only an epoch after the one that
//! it follows has committed it; (b) anything while it leads; (c) anything because of a response from an epoch that it
//! does not follow: a late response describes a different log (KAFKA-18991). Truncating below the true high watermark
//! is legal if the removed batches are not the committed ones, as with a deposed leader's tail. Followers that
//! truncated to their own lagging high watermark would lose acknowledged records. (a) is not checked if a fault has
//! damaged the log on this node: a corrupt epoch makes it diverge. Discarding a damaged log is not checked here; the
//! in-sync set invariant checks that its node was out of the set.
//!
//! A leader that has lost unsynced records may begin without them. That does not allow a follower to truncate them
//! while the leader could still hand the partition over to it.

use std::time::Duration;

use evidence::{Entry, Excuse, What};
use model::sorted::SortedSet;
use model::{Event, Offset, PartitionId};

use crate::trace::{Frequent, Invariant, NodeId, World};

/// A leader gives up a handover that takes longer.
const HANDOVER_MAX: Duration = Duration::from_secs(10);

#[derive(Clone, Default)]
pub(crate) struct TruncationSparesCommitted {
    /// Logs being discarded because of damage.
    damaged: SortedSet<(PartitionId, NodeId)>,
    judged: u64,
}

impl TruncationSparesCommitted {
    fn cut(
        &mut self,
        partition: PartitionId,
        from: Offset,
        to: Offset,
        node: NodeId,
        before: &World,
    ) -> Result<(), String> {
        self.judged += 1;
        let (Some(replica), Some(state)) = (before.replica(partition, node), before.partition(partition)) else {
            return Ok(());
        };
        if let Some(epoch) = replica.leading {
            return Err(format!(
                "{partition}: {} truncates its log from {from} to {to} while it leads epoch {epoch}",
                before.name(node)
            ));
        }
        let gone = replica.log.overlapping(to, from.max(replica.end));
        // A later epoch can commit only without a replica that has not followed it yet.
        let known = replica.following.map_or(state.high_watermark, |epoch| state.committed_before(epoch.next()));
        let committed = gone
            .filter(|batch| batch.end <= state.high_watermark.min(known))
            .find(|batch| state.canonical.starting_at(batch.base) == Some(batch));
        match committed.filter(|_| !before.excuses(Excuse::DamagedLog, node, partition)) {
            None if could_take_over(partition, to, node, before) == Some(true) => Err(format!(
                "{partition}: {} truncates committed records from offset {to} on. Its leader has lost them and has \
                 committed nothing since, so it should hand the partition over",
                before.name(node)
            )),
            None => Ok(()),
            Some(batch) => Err(format!(
                "{partition}: {} truncates its log from {from} to {to} and loses {batch}, which is committed (high \
                 watermark {})",
                before.name(node),
                state.high_watermark
            )),
        }
    }
}

/// Whether the log of `node` continues at `to` with committed records that its new leader has lost with the power.
fn could_take_over(partition: PartitionId, to: Offset, node: NodeId, world: &World) -> Option<bool> {
    let (replica, state) = (world.replica(partition, node)?, world.partition(partition)?);
    let epoch = replica.following.filter(|epoch| state.elected_from_outside < Some(*epoch))?;
    let loss = state.losses.election_of(epoch).filter(|loss| loss.excuse == Excuse::NotSynced)?;
    let (_, leader) = world.replicas(partition).find(|(_, one)| one.leading == Some(epoch))?;
    let continues = to == leader.leading_from && to == loss.offsets.start && leader.start <= replica.start;
    let last_epoch = replica.log.holding(replica.end.plus(-1))?.epoch;
    // The leader sees only the follower's last epoch.
    let is_evident = to == Offset::ZERO || leader.start < to && leader.log.holding(to.plus(-1))?.epoch == last_epoch;
    let is_in_time = state.high_watermark <= to && world.now.since(loss.at) < HANDOVER_MAX;
    Some(
        continues
            && is_evident
            && is_in_time
            && loss.batches.contains(&replica.log.holding(to)?.crc)
            && !replica.is_hurt,
    )
}

impl Invariant for TruncationSparesCommitted {
    fn name(&self) -> &'static str {
        "a truncation spares what is committed"
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::Appended]
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match entry.what {
            // Appends count as evidence: they are what a truncation could lose.
            What::Witnessed(Event::Appended { partition, .. }) => {
                self.judged += 1;
                if !self.damaged.is_empty() {
                    self.damaged.remove(&(partition, node));
                }
                Ok(())
            }
            What::Witnessed(Event::Truncated { partition, from, to }) => self.cut(partition, from, to, node, before),
            What::Witnessed(Event::DamagedLogGivenUp { partition, .. }) => {
                self.damaged.insert((partition, node));
                Ok(())
            }
            What::Witnessed(Event::LogBegunAnew { partition, .. }) if self.damaged.contains(&(partition, node)) => {
                Ok(())
            }
            What::Witnessed(Event::LogBegunAnew { partition, to }) => {
                let Some(replica) = before.replica(partition, node) else { return Ok(()) };
                // An elected replica that continues after the remote log loses nothing below there.
                let is_uploaded = before.remote_log(partition).is_some_and(|remote| to <= remote.end);
                let is_spare = is_uploaded || before.is_deleted_whole(partition, node, to);
                self.cut(
                    partition,
                    replica.end,
                    if is_spare { replica.start.max(to) } else { replica.start },
                    node,
                    before,
                )
            }
            What::Witnessed(Event::LogsParted { partition, leader_epoch, .. }) => {
                self.judged += 1;
                let following = before.replica(partition, node).and_then(|replica| replica.following);
                match following.filter(|&following| following != leader_epoch) {
                    None => Ok(()),
                    Some(following) => Err(format!(
                        "{partition}: {} follows epoch {following}, but acts on a log divergence reported in epoch \
                         {leader_epoch}",
                        before.name(node)
                    )),
                }
            }
            _ => Ok(()),
        }
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
