//! Replicas that the metadata places on a disk that is gone.
//!
//! The controller does not elect such a replica, even as the last in-sync one, because it cannot know what that disk
//! held. Until the broker registers with its new disk, the controller places new replicas on the old one too.

use evidence::{Annotation, Effect, Harm, What};
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerEpoch, BrokerId, Event, PartitionId};

use super::{NodeId, World};

#[derive(Clone, Default)]
pub(super) struct ReplacedDisks {
    replicas: SortedSet<(PartitionId, BrokerId)>,
    /// The latest registration of each broker. Nodes that replay the metadata log report older ones.
    epochs: SortedMap<BrokerId, BrokerEpoch>,
    /// Brokers that have not registered since they lost a disk.
    unregistered: SortedSet<BrokerId>,
    /// Replicas whose log has never been opened. No file shows which disk the metadata has them on.
    unopened: SortedSet<(PartitionId, BrokerId)>,
}

impl ReplacedDisks {
    pub(super) fn holds(&self, partition: PartitionId, broker: BrokerId) -> bool {
        self.replicas.contains(&(partition, broker))
    }

    pub(super) fn created(&mut self, partition: PartitionId, replicas: impl Iterator<Item = BrokerId>) {
        for broker in replicas {
            self.unopened.insert((partition, broker));
            if self.unregistered.contains(&broker) {
                self.replicas.insert((partition, broker));
            }
        }
    }

    /// The replica leads or has joined the in-sync set, so the controller knows its new disk.
    pub(super) fn mark_in_use(&mut self, partition: PartitionId, broker: BrokerId) {
        self.replicas.remove(&(partition, broker));
    }

    pub(super) fn observe(&mut self, what: &What, node: NodeId, world: &World) {
        // The loss of a log directory without partitions harms no file, so only its fault is in the trace.
        if let Some(Annotation::Fault { effects, .. }) = &world.annotation {
            let failed = effects.iter().filter(|(effect, _)| *effect == Effect::DiskFailure);
            let stopped = failed.filter_map(|(_, name)| world.known_node(name)).filter(|one| !world.faults.is_up(*one));
            for broker in stopped.filter_map(|one| world.broker(one)) {
                self.unregistered.insert(broker);
                self.replicas.extend(self.unopened.iter().filter(|(_, of)| *of == broker));
            }
        }
        match what {
            What::DiskHurt { harm: harm @ (Harm::Wiped | Harm::MovedAway), file, .. } => {
                let Some(broker) = world.broker(node) else { return };
                // The former log of a moved replica stays until the metadata has the new directory.
                let removed = world.partition_of(file).or_else(|| world.partition_of_former_log(file));
                let is_gone = |id: &PartitionId| *harm == Harm::Wiped || removed == Some(*id);
                self.replicas.extend(world.partitions().filter(is_gone).map(|id| (id, broker)));
                self.unregistered.insert(broker);
            }
            What::Witnessed(Event::BrokerRegistered { broker, epoch, .. }) if self.epochs.get(broker) < Some(epoch) => {
                self.epochs.insert(*broker, *epoch);
                self.unregistered.remove(broker);
            }
            What::Witnessed(Event::Recovered { partition, .. }) => {
                world.broker(node).into_iter().for_each(|broker| _ = self.unopened.remove(&(*partition, broker)));
            }
            What::Witnessed(Event::BecameLeader { partition, .. }) => {
                world.broker(node).into_iter().for_each(|broker| self.mark_in_use(*partition, broker));
            }
            _ => {}
        }
    }
}
