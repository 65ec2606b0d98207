//! The replicas that a correct controller can elect, whichever in-sync set this one has chosen.
//!
//! An in-sync replica stays electable until a leader with `min.insync.replicas` in sync asks to drop it. After that no
//! controller can know whether it is complete. Nor can one after the replica may have lost data, or has reported a
//! damaged log, until it rejoins.

use evidence::{Effect, Entry, Harm, OperatorStep, What};
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerEpoch, BrokerId, Event, MetadataVersion, Offset, PartitionEpoch, PartitionId, Time};

use super::{NodeId, World};

#[derive(Clone, Debug, Default)]
pub(super) struct Electable {
    /// The last partition epoch in which each was in sync.
    members: SortedMap<BrokerId, PartitionEpoch>,
    /// Replicas that may have lost data.
    suspects: SortedSet<BrokerId>,
    /// When each replica found its log damaged or unreadable. It then asks the controller not to elect it.
    failed: SortedMap<BrokerId, Time>,
}

/// A broker proves a clean shutdown with its epoch. That may fail if it has not learned of its last registration,
/// or if an administrator has removed that.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Registrations {
    newest: Option<BrokerEpoch>,
    /// The newest that the broker has applied itself.
    known: Option<BrokerEpoch>,
    known_at_last_stop: Option<BrokerEpoch>,
    is_unregistered: bool,
}

impl World {
    /// True if this replica has every committed record, and a controller can know that.
    pub(crate) fn is_electable(&self, partition: PartitionId, broker: BrokerId) -> bool {
        let Some(state) = self.partition(partition) else { return false };
        let is_remembered = self.lowest_level >= Some(MetadataVersion::ELIGIBLE_REPLICAS)
            || state.newest().is_some_and(|newest| newest.members.contains(&broker));
        is_remembered
            && state.electable.members.contains_key(&broker)
            && !state.electable.suspects.contains(&broker)
            && !state.electable.failed.contains_key(&broker)
            && self.is_complete(partition, broker)
    }

    /// True if this replica's log is intact and has every committed record.
    pub(crate) fn is_complete(&self, partition: PartitionId, broker: BrokerId) -> bool {
        self.has_appended_all(partition, broker) && self.replica_of(partition, broker).is_some_and(|log| !log.is_hurt)
    }

    /// The same as far as its broker knows: a fault may have damaged the files since.
    pub(crate) fn has_appended_all(&self, partition: PartitionId, broker: BrokerId) -> bool {
        self.partition(partition).zip(self.replica_of(partition, broker)).is_some_and(|(state, replica)| {
            state.high_watermark <= replica.end
                && replica.log.conflict(&state.canonical, Offset::ZERO, state.high_watermark).is_none()
        })
    }

    /// Must see an entry before the rest of the world does.
    pub(super) fn track_electable(&mut self, entry: &Entry, node: NodeId) {
        if let What::Witnessed(Event::LogDirectoryFailed { .. }) | What::NodeStopped { error: Some(_) } = entry.what {
            // An error that takes the whole directory offline says nothing about the log's content.
            let this_error = self.broker(node).map(|broker| (broker, entry.time));
            for known in &mut self.known {
                known.partition.electable.failed.retain(|broker, at| Some((*broker, *at)) != this_error);
            }
        }
        match &entry.what {
            What::Witnessed(event) => self.track_in_sync(event, node),
            What::DiskHurt { harm: Harm::Wiped, .. } | What::Operator(OperatorStep::DiskPutBack { .. }) => {
                self.suspect(node, |_| true);
            }
            What::DiskHurt { file, .. } => {
                let damaged = self.partition_of(file);
                self.suspect(node, |id| damaged.is_none_or(|damaged| damaged == id));
            }
            What::NodeCrashed | What::PowerLost | What::NodeStopped { error: Some(_) } if !self.flush_on_commit => {
                self.suspect(node, |_| true);
                self.unclean_stops.entry(node).or_default();
            }
            // A disk that is full or fails may not take the clean shutdown file.
            What::NodeStopped { .. } if !self.flush_on_commit && self.faults.has_ailing_disk(node) => {
                self.suspect(node, |_| true);
                self.unclean_stops.entry(node).or_default();
            }
            What::NodeStopped { .. } => {
                if !self.flush_on_commit && self.is_recovering(node) {
                    self.suspect(node, |_| true);
                }
                self.registrations.entry(node).and_modify(|own| own.known_at_last_stop = own.known);
            }
            _ => {}
        }
    }

    /// True if the broker has registered and has not opened all its logs yet. If it is stopped then, it does not wait
    /// for them, and writes no clean shutdown file.
    fn is_recovering(&self, node: NodeId) -> bool {
        let Some(broker) = self.broker(node) else { return false };
        let is_counted_on = |id| self.partition(id).is_some_and(|state| state.electable.members.contains_key(&broker));
        self.registrations.get(&node).is_some_and(|own| own.known_at_last_stop < own.known)
            && self.partitions_of(node).any(|(id, log)| !log.is_open && !self.is_removed(id.topic) && is_counted_on(id))
    }

    fn track_in_sync(&mut self, event: &Event, node: NodeId) {
        match *event {
            Event::LevelFinalized { level } => self.lowest_level = Some(self.lowest_level.unwrap_or(level).min(level)),
            Event::PartitionChanged { partition, leader, partition_epoch, ref in_sync, .. } => {
                self.lowest_level.get_or_insert(MetadataVersion::OLDEST);
                // A replica whose sync has hung leaves the set by itself, and so is not eligible.
                let has_hung = |node: &NodeId| self.faults.has_hung_lately(*node, self.now);
                let hung: Vec<BrokerId> =
                    self.servers().filter(has_hung).filter_map(|node| self.broker(node)).collect();
                let state = self.partition_mut(partition);
                if let Some(before) = &state.newest {
                    if partition_epoch <= before.partition_epoch {
                        return;
                    }
                    let leaves = |broker: &BrokerId| before.members.contains(broker) && !in_sync.contains(broker);
                    state.electable.suspects.extend(hung.into_iter().filter(leaves));
                    let joins = |broker: &BrokerId| in_sync.contains(broker) && !before.members.contains(broker);
                    if leader.as_ref().is_some_and(joins) {
                        state.electable.members.clear();
                    }
                    state.electable.suspects.retain(|broker| leader.is_none() || !joins(broker));
                    state.electable.failed.retain(|broker, _| leader.is_none() || !joins(broker));
                }
                state.electable.members.extend(in_sync.iter().map(|&member| (member, partition_epoch)));
            }
            // The controller may have added the broker to an in-sync set before it learned of the unclean stop.
            Event::BrokerRegistered { broker, epoch, .. } => {
                let Some(owner) = self.node_of(broker) else { return };
                let own = self.registrations.entry(owner).or_default();
                let is_new = own.newest < Some(epoch);
                let has_missed_one = own.known_at_last_stop.is_some_and(|known| Some(known) < own.newest)
                    || is_new && std::mem::take(&mut own.is_unregistered);
                own.newest = own.newest.max(Some(epoch));
                own.known = own.known.max(Some(epoch).filter(|_| owner == node));
                if is_new && has_missed_one && !self.flush_on_commit {
                    self.suspect(owner, |_| true);
                }
                if is_new && self.faults.first(Effect::DiskFailure, owner).is_some() {
                    // The controller may have placed new replicas in a directory that the broker had already lost.
                    let ids = self.known.iter().map(|known| known.id);
                    let is_new_replica = |id: &PartitionId| {
                        self.replica(*id, owner).is_none() && self.high_watermark(*id) == Offset::ZERO
                    };
                    let unopened: Vec<PartitionId> = ids.filter(is_new_replica).collect();
                    self.suspect(owner, |id| unopened.contains(&id));
                }
                if let Some(last) = self.unclean_stops.get_mut(&owner).filter(|last| **last < Some(epoch)) {
                    *last = Some(epoch);
                    self.suspect(owner, |_| true);
                }
            }
            // Other nodes apply the record later, and again after each restart.
            Event::BrokerUnregistered { broker } if self.controller == Some(node) => {
                let Some(owner) = self.node_of(broker) else { return };
                self.registrations.entry(owner).or_default().is_unregistered = true;
            }
            Event::ReplicasChanged { partition, partition_epoch, ref replicas, .. } => {
                self.keep_electable(partition, partition_epoch, replicas);
            }
            Event::InSyncProposed { partition, partition_epoch, ref members, .. } => {
                let Some(leader) = self.replica(partition, node) else { return };
                let members: Vec<BrokerId> = members.iter().map(|(member, _)| *member).collect();
                let is_unchanged = leader.in_sync == members.iter().copied().collect();
                if members.iter().all(|member| self.node_of(*member) != Some(node)) {
                    // A handover: the leader has found that its log may have been rolled back.
                    self.suspect(node, |id| id == partition);
                } else if is_unchanged && leader.in_sync_min <= members.len() {
                    self.keep_electable(partition, partition_epoch, &members);
                }
            }
            Event::StorageFailed { partition } | Event::LogDamaged { partition }
                if self.has_disk_fault(partition, node) =>
            {
                let (Some(broker), now) = (self.broker(node), self.now) else { return };
                self.partition_mut(partition).electable.failed.entry(broker).or_insert(now);
            }
            Event::NoRoom { partition } if self.has_disk_fault(partition, node) => {
                self.suspect(node, |id| id == partition)
            }
            _ => {}
        }
    }

    fn keep_electable(&mut self, partition: PartitionId, as_of: PartitionEpoch, kept: &[BrokerId]) {
        self.partition_mut(partition).electable.members.retain(|member, last| as_of < *last || kept.contains(member));
    }

    fn suspect(&mut self, node: NodeId, is_affected: impl Fn(PartitionId) -> bool) {
        let broker = self.broker(node);
        for known in self.known.iter_mut().filter(|known| is_affected(known.id)) {
            known.partition.electable.suspects.extend(broker);
        }
    }
}
