//! Shrinking and expanding the in-sync set.
//!
//! The leader only proposes; the controller decides. Until the next metadata update either set may be in effect, so the
//! high watermark waits for the members of both ([`super::leader::Leader::in_sync_at_most`]). A proposal with an
//! unknown outcome is never forgotten, only superseded.

use model::{BrokerEpoch, BrokerId, Bug, Event, PartitionEpoch, Time};

use super::{InSyncProposal, LogView, Output, Replica, Role};
use crate::limits::ELIGIBLE_TIME_MAX;

/// Where a proposal stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Change {
    None,
    /// Awaiting the response, or accepted but not yet seen in the metadata.
    Proposed,
    /// The outcome is unknown, so the leader must propose again.
    InDoubt,
}

impl Replica {
    /// Says whether the metadata has the broker of `follower` as active. Call before each of its fetches.
    ///
    /// A fenced broker can keep fetching for a long time. The controller would reject a proposal at each of those
    /// fetches, and the high watermark would wait for that follower in the meantime.
    pub fn set_active(&mut self, follower: BrokerId, is_active: bool) {
        if let Some(progress) = self.leader_state().and_then(|leader| leader.followers.get_mut(&follower)) {
            progress.is_active = is_active;
        }
    }

    pub(super) fn tick(&mut self, now: Time, log: LogView<'_>, out: &mut Vec<Output>) {
        if let Role::Waiting = self.role {
            self.ask_for_higher_epoch(log, out);
        }
        self.expire_handover(now);
        self.advance(log, out);
        self.propose_in_sync(now, None, out);
    }

    /// Releases the eligible replicas as soon as something waits for them, and in any case soon: a later write must not
    /// depend on the controller.
    pub(super) fn release_eligible(&mut self, now: Time, log: LogView<'_>, out: &mut Vec<Output>) {
        if self.awaits_eligible_followers(now) {
            return;
        }
        let has_work = self.high_watermark < log.end || self.is_withholding();
        let Some(leader) = self.leader_state() else { return };
        let is_due = has_work || leader.eligible_since + ELIGIBLE_TIME_MAX <= now;
        if (is_due || leader.is_deletion_held_by_eligible()) && !leader.eligible.is_empty() && !leader.awaits_eligible {
            leader.awaits_eligible = true;
            self.propose_in_sync(now, None, out);
        }
    }

    /// Proposes the in-sync set that matches the followers' progress, unless a proposal is in flight. Only the follower
    /// that is fetching now may join: another may have died, which would make the controller reject the whole proposal.
    pub(super) fn propose_in_sync(&mut self, now: Time, fetching: Option<BrokerId>, out: &mut Vec<Output>) {
        let (local, lag_max, high_watermark) = (self.local, self.lag_max, self.high_watermark);
        let too_early = self.planted.has(Bug::IsrJoinTooEarly);
        let never_grows = self.planted.has(Bug::InSyncNeverGrows);
        let fetching = fetching.filter(|follower| !self.awaits_complete_followers(now, *follower));
        let is_optimistic = self.planted.has(Bug::OptimisticShrink);
        let (leader_epoch, partition_epoch) = (self.leader_epoch, self.partition_epoch);
        let Some(leader) = self.leader_state() else { return };
        if leader.change == Change::Proposed {
            return;
        }
        let belongs = |id: BrokerId| {
            id == local
                || leader.followers.get(&id).is_some_and(|progress| {
                    if let Some(successor) = leader.successor {
                        id == successor.id
                    } else if leader.in_sync.contains(id) {
                        progress.lag.at(now) <= lag_max
                    } else {
                        // Reaching the high watermark is not enough: it may be stale at a leader's start (KAFKA-7128).
                        let has_reached_start = leader.epoch_start <= progress.end;
                        if high_watermark <= progress.end && !has_reached_start {
                            model::reached!("a follower had the high watermark and not yet the epoch's start");
                        }
                        fetching == Some(id)
                            && !never_grows
                            && progress.is_active
                            && progress.broker_epoch.is_some()
                            && high_watermark <= progress.end
                            && (has_reached_start || too_early)
                    }
                })
        };
        let wanted = || std::iter::once(local).chain(leader.followers.keys().copied()).filter(|&id| belongs(id));
        // At nearly every fetch nothing has changed, and there is nothing to collect.
        let (mut count, mut is_wanted) = (0, true);
        for id in wanted() {
            count += 1;
            is_wanted &= leader.in_sync.contains(id);
        }
        is_wanted &= count == leader.in_sync.len();
        if is_wanted && leader.change == Change::None && !leader.may_release_eligible() {
            return self.leave_to_successor(fetching, out);
        }
        // Proposing the unchanged set would release the eligible replicas needlessly. A proposal with an unknown
        // outcome can be retried later, since nothing commits meanwhile.
        if is_wanted && !leader.eligible.is_empty() && !leader.may_release_eligible() && leader.successor.is_none() {
            return;
        }
        let wanted: Vec<BrokerId> = wanted().collect();
        if leader.change == Change::InDoubt {
            model::reached!("an in-sync set was proposed again after a doubt");
        }
        if !is_wanted && wanted.len() < leader.in_sync.len() && leader.has_doubt {
            model::reached!("a replica lagged while a proposal was in doubt");
        }
        leader.change = Change::Proposed;
        leader.in_sync_at_most.extend(wanted.iter().copied());
        if is_optimistic {
            leader.in_sync = wanted.iter().copied().collect();
            leader.in_sync_at_most = leader.in_sync.clone();
        }
        let in_sync: Vec<(BrokerId, Option<BrokerEpoch>)> =
            wanted.into_iter().map(|id| (id, leader.followers.get(&id).and_then(|f| f.broker_epoch))).collect();
        out.push(Output::Witness(Event::InSyncProposed {
            partition: self.partition,
            epoch: leader_epoch,
            partition_epoch,
            members: in_sync.clone(),
        }));
        self.witness_in_sync(out);
        out.push(Output::AlterInSync(InSyncProposal { leader_epoch, partition_epoch, in_sync }));
    }

    /// Emits a trace event with the in-sync set and the maximal in-sync set.
    pub(super) fn witness_in_sync(&mut self, out: &mut Vec<Output>) {
        let (partition, epoch, partition_epoch) = (self.partition, self.leader_epoch, self.partition_epoch);
        if let Some(leader) = self.leader_state() {
            out.push(Output::Witness(Event::InSyncKnown {
                partition,
                epoch,
                partition_epoch,
                in_sync: leader.in_sync.to_vec(),
                at_most: leader.in_sync_at_most.to_vec(),
            }));
        }
    }

    pub(super) fn in_sync_refused(&mut self, partition_epoch: PartitionEpoch, out: &mut Vec<Output>) {
        if partition_epoch != self.partition_epoch {
            model::reached!("the metadata moved on before a proposal was refused");
            return;
        }
        match self.leader_state() {
            // This one was refused, but an earlier one may still get through.
            Some(leader) if leader.has_doubt => {
                model::reached!("a proposal was refused while an earlier one was in doubt");
                leader.change = Change::InDoubt;
            }
            Some(leader) => {
                leader.forget_proposals();
                self.witness_in_sync(out);
            }
            None => {}
        }
    }

    pub(super) fn in_sync_in_doubt(&mut self, partition_epoch: PartitionEpoch, out: &mut Vec<Output>) {
        if partition_epoch != self.partition_epoch {
            return;
        }
        if self.is_leader() {
            let (partition, epoch) = (self.partition, self.leader_epoch);
            out.push(Output::Witness(Event::InSyncInDoubt { partition, epoch, partition_epoch }));
        }
        if self.planted.has(Bug::ForgottenProposal) {
            return self.in_sync_refused(partition_epoch, out);
        }
        if let Some(leader) = self.leader_state() {
            leader.change = Change::InDoubt;
            leader.has_doubt = true;
        }
    }
}
