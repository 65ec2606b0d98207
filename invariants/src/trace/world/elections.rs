//! Decides whether a new leader may lack committed records, from what was ordered and what happened to its replica.

use std::time::Duration;

use evidence::{Effect, Excuse, Order};
use model::{BrokerId, LeaderEpoch, Offset, PartitionId};

use super::super::shadow::Batch;
use super::{NodeId, World};

const SETTING: &str = "unclean.leader.election.enable";

/// A voter whose disk resumes this shortly before an election may have missed its requests for votes.
const ELECTION: Duration = Duration::from_secs(1);

impl World {
    /// True if a setting or a request allows an unclean election of this partition now. A claim alone does not.
    pub(crate) fn allows_unclean_election(&self, partition: PartitionId) -> bool {
        if partition == PartitionId::METADATA {
            return false;
        }
        let name = self.topic_names.get(&partition.topic);
        let is_requested = |order: &Order| {
            let Order::Rescue { topic, partitions } = order else { return false };
            Some(topic) == name && partitions.contains(&partition.index)
        };
        if !self.unclean_election {
            // The operator of the recovery phase requests one if crashes have left no replica that can be trusted.
            return !self.flush_on_commit
                && self.faults.healed_at.is_some()
                && self.orders.unconfirmed().any(is_requested);
        }
        if self.orders.is_empty() || self.has_external_clients || self.is_of_a_program(partition) {
            // Their requests are not in the trace.
            return true;
        }
        let Some(name) = name else { return false };
        let is_enabled = match self.orders.setting(name, SETTING) {
            Some((values, _)) => values.iter().any(|value| value.trim().eq_ignore_ascii_case("true")),
            None => self.orders.configured(SETTING).is_some(),
        };
        is_enabled || self.orders.unconfirmed().any(is_requested)
    }

    /// Why `node` may begin to lead `epoch` without some committed records.
    pub(crate) fn excuse_of_leader(&self, partition: PartitionId, epoch: LeaderEpoch, node: NodeId) -> Option<Excuse> {
        let state = self.partition(partition).filter(|_| partition != PartitionId::METADATA)?;
        if state.is_given_up(epoch) {
            return Some(state.loss_excuse());
        }
        if state.unclean_epoch < state.elected_uncleanly.range(..=epoch).next_back().copied() {
            return Some(Excuse::UncleanElection);
        }
        let replica = self.replica(partition, node);
        if let Some(excuse) = self.lacks_only_what_was_lost(partition, node) {
            return Some(excuse);
        }
        let is_over_budget = self.power_losses_max.is_some_and(|most| most < self.power_losses);
        if is_over_budget && replica.is_some_and(|log| log.silent_loss == Some(Excuse::NotSynced)) {
            return self.electable(partition).next().is_none().then_some(Excuse::NotSynced);
        }
        // A snapshot of a running broker looks like a crash, and nothing makes this one wait for its followers.
        if self.unclean_election
            && replica.is_some_and(|log| log.silent_loss == Some(Excuse::RolledBackDisk) && log.in_sync_min <= 1)
        {
            return Some(Excuse::RolledBackDisk);
        }
        // Nor can a follower show it that records are missing while the disk of every complete one hangs or fails.
        let mut complete = self.brokers.iter().filter(|(broker, _)| self.is_complete(partition, **broker)).peekable();
        if replica.is_some_and(|log| log.silent_loss == Some(Excuse::RolledBackDisk))
            && complete.peek().is_some()
            && complete.all(|(_, other)| *other != node && self.faults.has_ailing_disk(*other))
        {
            return Some(Excuse::RolledBackDisk);
        }
        // The last in-sync replica is elected with what a fault has left of its log.
        let is_damaged = self.troubled.contains_key(&(partition, node))
            || replica.is_some_and(|log| log.damaged_at.or(log.rolled_back_at).is_some());
        let is_allowed = state.may_be_unclean || self.allows_unclean_election(partition);
        (is_allowed && (is_damaged || !state.has_earlier_state)).then_some(Excuse::UncleanElection)
    }

    /// A replica that was in sync after an allowed loss stays eligible when a handover brings the records back. It may
    /// be elected before it has fetched them, because the controller cannot tell it from the replicas that have.
    pub(crate) fn lacks_only_what_was_lost(&self, partition: PartitionId, node: NodeId) -> Option<Excuse> {
        let (state, replica) = (self.partition(partition)?, self.replica(partition, node)?);
        // It may have appended other batches at those offsets, as a leader that did not know of its successor.
        let conflict = replica.log.conflict(&state.canonical, Offset::ZERO, state.high_watermark);
        let agreed = conflict.map_or(replica.end, |(own, _)| own.base);
        let lacking = state.canonical.overlapping(agreed, state.high_watermark);
        let loss_of = |batch: &Batch| self.losses(partition).find(|loss| loss.batches.contains(&batch.crc));
        lacking.map(loss_of).reduce(Option::and)?.map(|loss| loss.excuse)
    }

    /// True if `leader` belongs to a majority of voters that lack committed metadata, one of them because it has an old
    /// disk, and no other voter can respond. They cannot tell that from an ordinary outage.
    pub(crate) fn excuses_quorum_leader(&self, leader: NodeId) -> bool {
        let metadata = PartitionId::METADATA;
        let log = |voter: &NodeId| self.replica(metadata, *voter);
        let is_behind = |voter: &NodeId| log(voter).is_some_and(|log| log.end < self.high_watermark(metadata));
        if !self.quorum_may_roll_back || !is_behind(&leader) {
            return false;
        }
        let (behind, intact): (Vec<_>, Vec<_>) = self.voters().into_iter().partition(is_behind);
        let is_silent = |voter: &NodeId| {
            !self.faults.is_up(*voter)
                || self.faults.is_active(Effect::FrozenMetadata, *voter)
                // A start waits for every log directory.
                || self.starting.contains(voter) && self.faults.is_active(Effect::Disk, *voter)
                || self.faults.disk_resumed_at(*voter).is_some_and(|at| self.now.since(at) < ELECTION)
        };
        intact.len() < behind.len()
            && behind.iter().filter_map(log).any(|log| log.rolled_back_at.is_some() && !log.has_made_up_rollback)
            && intact.iter().all(is_silent)
            && self.excuses_since(Excuse::RolledBackQuorum, Some(leader), None, Some(self.now))
    }

    /// The replicas that a controller can know to be complete.
    pub(crate) fn electable(&self, partition: PartitionId) -> impl Iterator<Item = (BrokerId, NodeId)> {
        let brokers = self.brokers.iter().map(|(broker, node)| (*broker, *node));
        brokers.filter(move |&(broker, node)| {
            self.is_electable(partition, broker) && !self.troubled.contains_key(&(partition, node))
        })
    }

    /// True from an allowed unclean election until its leader has started and all earlier ones have stepped down.
    pub(crate) fn has_two_histories(&self, partition: PartitionId) -> bool {
        self.partition(partition).is_some_and(|state| {
            let mut leaders = self.replicas(partition).filter_map(|(_, replica)| replica.leading);
            state.awaits_unclean_leader() || leaders.any(|epoch| state.is_given_up(epoch))
        })
    }
}
