//! A deposed controller steps down (KRaft's check-quorum, KAFKA-15489).
//!
//! Violated if a quorum leader still leads [`PATIENCE`] fetch timeouts after a later epoch has a leader. It has lost
//! its majority, and must notice that however it is isolated. A stopped or paused node cannot, so the time restarts on
//! resume. The same holds while the disk of its metadata log is frozen. If that disk fails, the node leads no more,
//! although its process may wait for another disk before it ends.

use std::time::Duration;

use evidence::{Effect, Entry, What};
use model::sorted::SortedMap;
use model::{Event, LeaderEpoch, PartitionId, Time};

use crate::trace::{Frequent, Invariant, NodeId, World};

/// A leader resigns after 1.5 fetch timeouts; the rest allows for slow clocks and busy machines.
const PATIENCE: u32 = 4;

#[derive(Clone, Default)]
pub(crate) struct DeposedControllerStepsDown {
    fetch_timeout: Duration,
    leaders: SortedMap<NodeId, Leader>,
    /// The highest epoch that has had a leader.
    newest: Option<LeaderEpoch>,
    /// The earliest deadline of any leader.
    next: Option<Time>,
    judged: u64,
}

#[derive(Clone)]
struct Leader {
    epoch: LeaderEpoch,
    /// Its deadline to step down; `None` while it has no successor or is paused.
    until: Option<Time>,
    is_paused: bool,
}

impl DeposedControllerStepsDown {
    fn elected(&mut self, node: NodeId, epoch: LeaderEpoch, now: Time) {
        self.judged += 1;
        let until = now + self.fetch_timeout * PATIENCE;
        for leader in self.leaders.values_mut().filter(|leader| leader.epoch < epoch && leader.until.is_none()) {
            leader.until = Some(until).filter(|_| !leader.is_paused);
        }
        self.newest = self.newest.max(Some(epoch));
        let until = Some(until).filter(|_| Some(epoch) < self.newest);
        self.leaders.insert(node, Leader { epoch, until, is_paused: false });
    }

    fn woke(&mut self, node: NodeId, now: Time) {
        let until = now + self.fetch_timeout * PATIENCE;
        if let Some(leader) = self.leaders.get_mut(&node) {
            leader.is_paused = false;
            leader.until = Some(until).filter(|_| Some(leader.epoch) < self.newest);
        }
    }

    fn plan(&mut self) {
        // There is no deadline until the trace has reported the fetch timeout.
        let untils = self.leaders.values().filter_map(|leader| leader.until);
        self.next = untils.min().filter(|_| !self.fetch_timeout.is_zero());
    }
}

impl Invariant for DeposedControllerStepsDown {
    fn name(&self) -> &'static str {
        "a deposed controller steps down"
    }

    fn frequent(&self) -> &'static [Frequent] {
        // Any event can pass a deadline.
        Frequent::ALL
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let is_frozen = |node: NodeId| before.faults.is_active(Effect::FrozenMetadata, node);
        if self.next.is_some_and(|next| next < entry.time) {
            let late = self
                .leaders
                .iter()
                .find(|(node, leader)| !is_frozen(**node) && leader.until.is_some_and(|until| until < entry.time));
            if let Some((late, leader)) = late {
                return Err(format!(
                    "{} still leads quorum epoch {}, {} fetch timeouts after a later epoch began",
                    before.name(*late),
                    leader.epoch,
                    PATIENCE
                ));
            }
        }
        match &entry.what {
            What::Witnessed(Event::QuorumJoined { fetch_timeout_ms, .. }) => {
                self.fetch_timeout = Duration::from_millis(*fetch_timeout_ms);
            }
            What::Witnessed(Event::QuorumLeader { epoch, .. }) => self.elected(node, *epoch, entry.time),
            What::Witnessed(Event::QuorumFollower { .. } | Event::QuorumUnattached { .. })
            | What::NodeStarted
            | What::NodeCrashed
            | What::PowerLost
            | What::NodeStopped { .. } => {
                self.leaders.remove(&node);
            }
            What::Witnessed(Event::StorageFailed { partition: PartitionId::METADATA })
                if before.faults.disk_failed_at(node).is_some() =>
            {
                self.leaders.remove(&node);
            }
            What::NodePaused => {
                if let Some(leader) = self.leaders.get_mut(&node) {
                    leader.is_paused = true;
                    leader.until = None;
                }
            }
            What::FaultEnded { .. } => {
                for (_, leader) in self.leaders.iter_mut().filter(|(node, _)| is_frozen(**node)) {
                    leader.until = leader.until.map(|_| entry.time + self.fetch_timeout * PATIENCE);
                }
            }
            What::NodeResumed => self.woke(node, entry.time),
            _ => return Ok(()),
        }
        self.plan();
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
