//! The controller of lab 7. It elects only in-sync replicas, and each of those has every committed record.

use reports::internal::LabChange;

use super::broker::BrokerId;
use super::cluster::{BROKERS, Cluster};
use super::plan::{Elections, FaultKind};

/// A broker that has been silent for this long counts as failed.
const SESSION_MS: u64 = 300;
/// As `min.insync.replicas`. With it, the loss of one broker never leaves the partition without a leader.
const IN_SYNC_MIN: usize = 2;

#[derive(Clone, PartialEq)]
pub(super) struct Leadership {
    pub(super) epoch: u32,
    pub(super) leader: BrokerId,
    pub(super) in_sync: Vec<BrokerId>,
}

impl Default for Leadership {
    fn default() -> Leadership {
        Leadership { epoch: 0, leader: 1, in_sync: BROKERS.into() }
    }
}

impl Cluster {
    /// Such a broker learns each decision in the step in which it is made.
    pub(super) fn reaches_controller(&self, id: BrokerId) -> bool {
        let kinds = [FaultKind::PowerLoss, FaultKind::CutOff, FaultKind::NoController];
        kinds.into_iter().all(|kind| self.fault(id, kind).is_none())
    }

    pub(super) fn control(&mut self) {
        if self.stage.elections == Elections::None {
            return;
        }
        for id in BROKERS {
            if self.reaches_controller(id) {
                self.node_mut(id).heard_ms = self.story.now_ms;
            }
        }
        self.elect();
        for id in BROKERS {
            self.update_in_sync(id);
        }
    }

    fn has_failed(&self, id: BrokerId) -> bool {
        self.node(id).heard_ms + SESSION_MS <= self.story.now_ms
    }

    fn elect(&mut self) {
        let (leader, elections) = (self.leadership.leader, self.stage.elections);
        if elections == Elections::Handovers {
            if self.elections.is_empty() || BROKERS.iter().any(|id| self.node(*id).log != self.node(leader).log) {
                return;
            }
            // Messages of an earlier epoch are the subject of the last stage.
            self.drop_messages();
        }
        let choice = self.elections.pop_front();
        if choice.is_none() && !self.has_failed(leader) {
            return;
        }
        let mut candidates = self.leadership.in_sync.clone();
        candidates.retain(|id| *id != leader && self.reaches_controller(*id));
        candidates.sort_by_key(|id| self.node(*id).log.len());
        let winner = match choice {
            Some(choice) => candidates.get(choice % candidates.len().max(1)),
            None if elections == Elections::One => candidates.last(),
            None => candidates.first(),
        };
        let Some(&winner) = winner else { return };
        (self.leadership.leader, self.leadership.epoch) = (winner, self.leadership.epoch + 1);
        let Leadership { epoch, in_sync, .. } = self.leadership.clone();
        let text = format!("the controller elects broker {winner} for epoch {epoch}");
        self.story.note(winner, LabChange::Elected { epoch, in_sync }, text);
    }

    /// In Kafka the leader proposes these changes, and so never commits with a set that lacks a member. Here that holds
    /// because a follower joins only while the leader reaches the controller.
    fn update_in_sync(&mut self, id: BrokerId) {
        let (Leadership { epoch, leader, in_sync }, node) = (&self.leadership, self.node(id));
        let (epoch, leader, is_member) = (*epoch, *leader, in_sync.contains(&id));
        let is_current = |id| self.reaches_controller(id) && self.node(id).view.epoch == epoch;
        let verb = if is_member && id != leader && self.has_failed(id) && IN_SYNC_MIN < in_sync.len() {
            self.leadership.in_sync.retain(|member| *member != id);
            "leaves"
        } else if !is_member && is_current(id) && is_current(leader) && node.log == self.node(leader).log {
            self.leadership.in_sync = BROKERS.into();
            "joins"
        } else {
            return;
        };
        let change = LabChange::InSync { epoch, in_sync: self.leadership.in_sync.clone() };
        self.story.note(leader, change, format!("broker {id} {verb} the in-sync replicas"));
    }
}
