//! A truncation spares what is committed (KIP-101, KIP-279; the comment in Kafka's `ConsistentCommittedData`).
//!
//! Violated if a node truncates or discards (a) a batch of the canonical log, unless only an epoch after the one that it
//! follows has committed it; (b) anything while it leads; (c) anything
//! because of a response from an epoch that it does not follow: a late response describes a different log
//! (KAFKA-18991). Truncating below the true high watermark is legal if the removed batches are not the committed ones,
//! as with a deposed leader's tail. Followers that truncated to their own lagging high watermark used to lose
//! acknowledged records.
//! (a) is not checked if a fault has damaged the log on this node: a corrupt epoch makes it diverge. Discarding a
//! damaged log is not checked here; the in-sync set invariant checks that its node was out of the set.

use std::collections::BTreeSet;

use evidence::{Entry, Excuse, What};
use model::{Event, Offset, PartitionId};

use crate::trace::{Frequent, Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct TruncationSparesCommitted {
    /// Logs being discarded because of damage.
    damaged: BTreeSet<(PartitionId, NodeId)>,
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
