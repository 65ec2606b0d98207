//! An elected leader has every committed record (leader completeness: Raft; for partitions, in-sync election).
//!
//! Violated if a leader of epoch e starts with a log that ends before, or differs from, what leaders of epochs *before*
//! e committed. A broker that learns late of its election may lack what later epochs committed: it is a legal zombie.
//! After an allowed unclean election, or the loss of the last unsynced copy, the loss is counted instead. Also violated
//! if an unclean election passes over a live replica that the controller can know to be complete.
//!
//! A disk restored from a snapshot of the broker's last run looks like one after a crash, so that broker may be elected
//! once per partition, and again if nothing has been committed since. It must hand over before anything committed is
//! lost, which other invariants judge. A process that was never unfenced is no run: the metadata may not show it.

use evidence::{Annotation, Effect, Entry, Excuse, OperatorStep, What};
use model::sorted::{SortedMap, SortedSet};
use model::text::counted;
use model::{BrokerEpoch, BrokerId, Event, LeaderEpoch, Offset, PartitionId, Time};

use crate::trace::{Excusable, Frequent, Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct ElectedLeaderIsComplete {
    /// The brokers that are unfenced in the metadata of each node.
    unfenced: SortedSet<(NodeId, BrokerId)>,
    /// The registration of each broker in the metadata of each node.
    registered: SortedMap<(NodeId, BrokerId), BrokerEpoch>,
    /// The last registration of each node's earlier processes.
    outdated: SortedMap<NodeId, BrokerEpoch>,
    /// The nodes that the operator is stopping.
    stopping: SortedSet<NodeId>,
    /// When a log directory of each node's process failed. One that fails at the start cannot list its replicas.
    failed_directories: SortedMap<NodeId, Time>,
    /// The logs that each node's process has opened.
    opened: SortedMap<NodeId, SortedSet<PartitionId>>,
    judged: u64,
    unclean: u64,
    lost: i64,
    /// Nodes of which no later process was unfenced since their disks were saved, and whether one has started.
    saved_in_last_run: SortedMap<NodeId, bool>,
    /// Nodes that got such a snapshot back, and the partitions that they have caught up with (`None`) or led since,
    /// with the offset that was committed at the first election.
    put_back: SortedMap<NodeId, SortedMap<PartitionId, Option<Offset>>>,
}

impl ElectedLeaderIsComplete {
    /// True if the metadata of `node` has a registration of `broker` from after the last start of its node `owner`.
    fn knows_process(&self, node: NodeId, broker: BrokerId, owner: NodeId) -> bool {
        self.outdated.get(&owner).is_none_or(|old| Some(old) < self.registered.get(&(node, broker)))
    }

    /// Checks a leader from outside the in-sync set, which `node` is the first to apply.
    fn elected_uncleanly(
        &self,
        partition: PartitionId,
        leader: BrokerId,
        node: NodeId,
        world: &World,
    ) -> Result<(), String> {
        if world.is_complete(partition, leader) || world.high_watermark(partition) == Offset::ZERO {
            return Ok(());
        }
        // A broker in a controlled shutdown is unfenced, but cannot be elected.
        let is_live = |&(broker, other): &(BrokerId, NodeId)| {
            self.unfenced.contains(&(node, broker))
                // The controller may have decided before the broker restarted.
                && self.knows_process(node, broker, other)
                && world.faults.is_up(other)
                && !self.stopping.contains(&other)
                && !world.faults.is_active(Effect::Process, other)
        };
        if !world.allows_unclean_election(partition) {
            return Err(format!(
                "{partition}: broker {leader} is elected without all committed records, \
                 but no unclean election is allowed"
            ));
        }
        let is_offline = |other: NodeId| {
            let is_open = self.opened.get(&other).is_some_and(|logs| logs.contains(&partition));
            let since = self.failed_directories.get(&other).copied().filter(|_| !is_open);
            world.excuses_since(Excuse::DiskFault, Some(other), Some(partition), since)
        };
        match world.electable(partition).filter(is_live).find(|(_, other)| !is_offline(*other)) {
            None => Ok(()),
            Some((complete, _)) => Err(format!(
                "{partition}: an unclean election chooses broker {leader}, although broker {complete} is live, \
                 eligible and has every committed record"
            )),
        }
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
        if let Some(excuse) = world.excuse_of_leader(partition, epoch, node) {
            world.excuses_since(excuse, Some(node), Some(partition), Some(world.now));
            self.unclean += 1;
            self.lost = self.lost.saturating_add(required.0 - conflict.map_or(log_end, |(ours, _)| ours.base).0);
            return Ok(());
        }
        let partition = if partition == PartitionId::METADATA { "the quorum".into() } else { partition.to_string() };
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

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::FollowerCounted]
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        if matches!(entry.what, What::NodeStarted) {
            self.stopping.remove(&node);
            let own = self.registered.iter().filter(|((_, broker), _)| before.broker(node) == Some(*broker));
            self.outdated.extend(own.map(|(_, epoch)| (node, *epoch)).max());
        } else if let What::Witnessed(Event::BrokerRegistered { broker, epoch, .. }) = entry.what {
            self.registered.insert((node, broker), epoch);
        } else if before.annotation == Some(Annotation::ShutdownRequested) {
            self.stopping.insert(node);
        }
        match entry.what {
            What::Operator(OperatorStep::DiskSaved) => {
                self.saved_in_last_run.insert(node, false);
                Ok(())
            }
            What::NodeStarted => {
                self.unfenced.retain(|(of, _)| *of != node);
                self.failed_directories.remove(&node);
                self.opened.remove(&node);
                self.saved_in_last_run.entry(node).and_modify(|has_started| *has_started = true);
                Ok(())
            }
            What::Witnessed(Event::LogDirectoryFailed { .. }) => {
                self.failed_directories.insert(node, entry.time);
                Ok(())
            }
            What::Witnessed(Event::Recovered { partition, .. }) => {
                self.opened.entry(node).or_default().insert(partition);
                Ok(())
            }
            What::Witnessed(Event::BrokerUnfenced { broker }) => {
                self.unfenced.insert((node, broker));
                if let Some(owner) = before.node_of(broker).filter(|owner| self.knows_process(node, broker, *owner))
                    && self.saved_in_last_run.get(&owner) == Some(&true)
                {
                    self.saved_in_last_run.remove(&owner);
                }
                Ok(())
            }
            What::Witnessed(
                Event::BrokerFenced { broker }
                | Event::BrokerRegistered { broker, .. }
                | Event::BrokerUnregistered { broker, .. },
            ) => {
                self.unfenced.remove(&(node, broker));
                Ok(())
            }
            What::Witnessed(Event::PartitionChanged { partition, leader: Some(leader), partition_epoch, .. }) => {
                let newest = before.partition(partition).and_then(|state| state.newest());
                let is_unclean = newest.is_some_and(|newest| {
                    newest.partition_epoch < partition_epoch && !newest.members.contains(&leader)
                });
                // A reassignment can elect a replica with the record that adds it to the in-sync set.
                let has_unnoticed_damage = || {
                    before.has_appended_all(partition, leader)
                        && before
                            .node_of(leader)
                            .is_some_and(|node| before.excuses(Excuse::DamagedLog, node, partition))
                };
                if is_unclean {
                    self.elected_uncleanly(partition, leader, node, before).unless(has_unnoticed_damage)
                } else {
                    Ok(())
                }
            }
            What::Operator(OperatorStep::DiskPutBack { .. }) if self.saved_in_last_run.contains_key(&node) => {
                self.put_back.insert(node, SortedMap::new());
                Ok(())
            }
            What::Witnessed(Event::FollowerCounted { partition, follower, .. }) if !self.put_back.is_empty() => {
                if let Some(restored) = before.node_of(follower).and_then(|node| self.put_back.get_mut(&node))
                    && before.has_appended_all(partition, follower)
                {
                    restored.insert(partition, None);
                }
                Ok(())
            }
            What::Witnessed(Event::BecameLeader { partition, epoch, log_end, .. }) => {
                let committed = before.partition(partition).map(|state| state.committed_before(epoch));
                let restored = self.put_back.get_mut(&node);
                let is_unnoticed = restored.is_some_and(|led| *led.entry(partition).or_insert(committed) == committed);
                self.elected(partition, epoch, log_end, node, before)
                    .unless(|| is_unnoticed && before.excuses(Excuse::RolledBackDisk, node, partition))
            }
            // It may have all that earlier epochs committed, if the voters have forgotten a whole epoch.
            What::Witnessed(Event::QuorumLeader { .. }) if before.excuses_quorum_leader(node) => Ok(()),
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
        (0 < unclean).then(|| format!("{} lost {}", counted(unclean, "election"), counted(lost, "committed offset")))
    }
}
