//! What Metadata may say of a partition: a state that the broker has applied lately.

use std::time::Duration;

use evidence::audit::EdgeResponse;
use model::sorted::SortedMap;
use model::{BrokerId, Event, LeaderEpoch, PartitionId, Time};

use crate::trace::{NodeId, World};

/// A broker reports metadata when it applies it, and may serve the previous state until its replicas have the new one.
const PUBLISHING_MAX: Duration = Duration::from_secs(1);

/// The metadata that one process has applied.
#[derive(Clone, Default)]
pub(super) struct Applied {
    /// The oldest first.
    states: SortedMap<PartitionId, Vec<State>>,
    /// A change of the replicas is reported just before the state that has it.
    replicas: SortedMap<PartitionId, Vec<BrokerId>>,
    /// Whether each broker is fenced, and since when.
    fenced: SortedMap<BrokerId, (bool, Time)>,
}

#[derive(Clone)]
struct State {
    at: Time,
    leader: Option<BrokerId>,
    epoch: LeaderEpoch,
    in_sync: Vec<BrokerId>,
    replicas: Vec<BrokerId>,
}

impl Applied {
    pub(super) fn observe(&mut self, event: &Event, at: Time) {
        match *event {
            Event::ReplicasChanged { partition, ref replicas, .. } => {
                self.replicas.insert(partition, replicas.clone());
            }
            Event::PartitionChanged { partition, leader, leader_epoch: epoch, ref in_sync, .. } => {
                let (in_sync, replicas) = (in_sync.clone(), self.replicas.get(&partition).cloned().unwrap_or_default());
                self.states.entry(partition).or_default().push(State { at, leader, epoch, in_sync, replicas });
            }
            Event::BrokerFenced { broker }
            | Event::BrokerRegistered { broker, .. }
            | Event::BrokerUnregistered { broker } => _ = self.fenced.insert(broker, (true, at)),
            Event::BrokerUnfenced { broker } => _ = self.fenced.insert(broker, (false, at)),
            _ => {}
        }
    }

    pub(super) fn epoch(&self, partition: PartitionId) -> Option<LeaderEpoch> {
        Some(self.states.get(&partition)?.last()?.epoch)
    }

    pub(super) fn judge(
        &self,
        response: &EdgeResponse,
        (node, partition): (NodeId, PartitionId),
        sent: Time,
        world: &World,
    ) -> Option<Result<(), String>> {
        let EdgeResponse::Described { leader, epoch, in_sync, replicas, offline } = response else { return None };
        let states = self.states.get(&partition).filter(|_| !world.is_removed(partition.topic))?;
        let is_slow = world.faults.has_ailing_disk(node)
            || world.faults.last_change(node).is_some_and(|at| sent < at + PUBLISHING_MAX);
        let current = states.partition_point(|state| state.at + PUBLISHING_MAX < sent).checked_sub(1);
        let allowed = &states[current.filter(|_| !is_slow)?..];
        // A broker names no leader that it does not know to be live.
        let is_match = |state: &State| {
            (state.epoch, &state.in_sync, &state.replicas) == (*epoch, in_sync, replicas)
                && (state.leader == *leader || leader.is_none())
        };
        if !allowed.iter().any(is_match) {
            let State { leader, epoch, in_sync, replicas, .. } = allowed.last()?.clone();
            let expected = EdgeResponse::Described { leader, epoch, in_sync, replicas, offline: Vec::new() };
            return Some(Err(format!("the partition must have {expected}")));
        }
        let wrong = replicas.iter().find_map(|broker| {
            let (is_fenced, _) = self.fenced.get(broker).filter(|(_, since)| *since + PUBLISHING_MAX < sent)?;
            // A replica in a lost log directory is offline too, and leaves the in-sync set of a live leader.
            let is_live = !is_fenced && leader.is_some() && in_sync.contains(broker);
            match offline.contains(broker) {
                false if *is_fenced => Some(format!("broker {broker} is fenced, so its replica must be offline")),
                true if is_live => Some(format!("the replica on broker {broker} must not be offline")),
                _ => None,
            }
        });
        Some(wrong.map_or(Ok(()), Err))
    }
}
