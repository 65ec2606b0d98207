//! An elected leader has every committed record (leader completeness: Raft; for partitions, election from the in-sync set).
//!
//! Violated if a leader of epoch e begins with a log that ends before, or differs from, what leaders of epochs *before*
//! e committed. A broker that learns late that it was elected may lack what later epochs committed: it is a zombie
//! already, and legal. Where the claims allow an unclean election the loss is counted instead.
//!
//! A disk that is put back from a snapshot of the broker's last run cannot be told from one after a crash, so that broker may be
//! elected once for each partition. It must hand over before anything committed is lost, which other invariants judge.

use std::collections::{BTreeMap, BTreeSet};

use evidence::{Entry, Excuse, OperatorStep, What};
use model::{Event, LeaderEpoch, Offset, PartitionId};

use crate::trace::{Excusable, Invariant, NodeId, World};

#[derive(Clone)]
pub(crate) struct ElectedLeaderIsComplete {
    unclean_election: bool,
    judged: u64,
    unclean: u64,
    lost: i64,
    /// Nodes that have not started since their disks were saved.
    saved_in_this_run: BTreeSet<NodeId>,
    /// Nodes that got such a snapshot back, and the partitions that they have led or followed since.
    put_back: BTreeMap<NodeId, BTreeSet<PartitionId>>,
}

impl ElectedLeaderIsComplete {
    pub(crate) fn new(unclean_election: bool) -> ElectedLeaderIsComplete {
        let (saved_in_this_run, put_back) = Default::default();
        ElectedLeaderIsComplete { unclean_election, judged: 0, unclean: 0, lost: 0, saved_in_this_run, put_back }
    }

    fn elected(
        &mut self,
        partition: PartitionId,
        epoch: LeaderEpoch,
        log_end: Offset,
        node: NodeId,
        world: &World,
    ) -> Result<(), String> {
        self.judged += 1;
        let Some(state) = world.partition(partition) else { return Ok(()) };
        let required = state.committed_before(epoch);
        let conflict = world
            .replica(partition, node)
            .and_then(|replica| replica.log.conflict(&state.canonical, Offset::ZERO, required.min(log_end)));
        if required <= log_end && conflict.is_none() {
            return Ok(());
        }
        // The claim does not cover a clean election of an intact replica.
        let may_be_unclean = !state.has_earlier_state || state.elected_uncleanly.range(..=epoch).next().is_some();
        let may_have_lost_data = !world.flush_on_commit
            || world.troubled.contains_key(&(partition, node))
            || world.replica(partition, node).is_some_and(|log| log.damaged_at.or(log.rolled_back_at).is_some());
        if self.unclean_election && partition != PartitionId::METADATA && (may_be_unclean || may_have_lost_data) {
            world.excuses_since(Excuse::UncleanElection, Some(node), Some(partition), Some(world.now));
            self.unclean += 1;
            self.lost += required.0 - conflict.map_or(log_end, |(ours, _)| ours.base).0;
            return Ok(());
        }
        Err(match conflict {
            Some((ours, committed)) => format!(
                "{} leads {partition} in epoch {epoch} with {ours} where {committed} was committed",
                world.name(node)
            ),
            None => format!(
                "{} leads {partition} in epoch {epoch} with a log that ends at {log_end}, but everything below \
                 {required} was committed",
                world.name(node)
            ),
        })
    }
}

impl Invariant for ElectedLeaderIsComplete {
    fn name(&self) -> &'static str {
        "an elected leader has every committed record"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match entry.what {
            What::Operator(OperatorStep::DiskSaved) => {
                self.saved_in_this_run.insert(node);
                Ok(())
            }
            What::NodeStarted => {
                self.saved_in_this_run.remove(&node);
                Ok(())
            }
            What::Operator(OperatorStep::DiskPutBack { .. }) if self.saved_in_this_run.contains(&node) => {
                self.put_back.insert(node, BTreeSet::new());
                Ok(())
            }
            What::Witnessed(Event::BecameFollower { partition, .. }) => {
                self.put_back.entry(node).and_modify(|assigned| _ = assigned.insert(partition));
                Ok(())
            }
            What::Witnessed(Event::BecameLeader { partition, epoch, log_end, .. }) => {
                let is_first_role = self.put_back.get_mut(&node).is_some_and(|assigned| assigned.insert(partition));
                self.elected(partition, epoch, log_end, node, before)
                    .unless(|| is_first_role && before.excuses(Excuse::RolledBackDisk, node, partition))
            }
            What::Witnessed(Event::QuorumLeader { epoch, log_end }) => {
                self.elected(PartitionId::METADATA, epoch, log_end, node, before)
            }
            _ => Ok(()),
        }
    }

    fn judged(&self) -> u64 {
        self.judged
    }

    fn allowed(&self) -> Option<String> {
        let (unclean, lost) = (self.unclean, self.lost);
        (0 < unclean).then(|| {
            let elections = if unclean == 1 { "election" } else { "elections" };
            format!("{unclean} unclean {elections} lost {lost} committed offsets")
        })
    }
}
