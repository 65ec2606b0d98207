//! Logs are on exactly their assigned brokers, and a deleted topic leaves no files.
//!
//! Compares the disks at the end, after healing, with confirmed admin requests. Violated if (a) an assigned broker has
//! no log; (b) a broker has a log that is not assigned to it, or whose topic was deleted; (c) a requested partition is
//! on fewer brokers than its replication factor; (d) a removed replica's files outlast `file.delete.delay.ms`
//! plus [`SLACK`]. That delay begins with a rename, which waits for a stalled disk. Not checked if several requests
//! may have been last, or one got no response.
//!
//! Not checked for a replica whose disk failed or filled up, or whose log was lost. Nor for a topic deleted while the
//! broker was down: if it was the last topic, the broker cannot tell deletion from lost metadata.
//!
//! Also violated, at once, if a broker removes a replica that the metadata has assigned to it without interruption. It
//! would copy the log again, so the disks at the end would not show that.

use std::time::Duration;

use evidence::{Entry, Excuse, Order, What};
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, Event, PartitionEpoch, PartitionId, Time};

use crate::Clue;
use crate::trace::world::Kept;
use crate::trace::{Invariant, NodeId, World};

/// Time to remove files.
const SLACK: Duration = Duration::from_secs(5);

#[derive(Clone, Default)]
pub(crate) struct LogsLieWhereOrdered {
    /// When each replica was removed.
    given_up: SortedMap<(PartitionId, NodeId), Time>,
    assigned: SortedMap<PartitionId, SortedMap<BrokerId, Assignment>>,
    /// When the first node applied the end of each assignment.
    unassigned_at: SortedMap<(PartitionId, BrokerId), Time>,
    judged: u64,
}

#[derive(Clone, Copy)]
enum Assignment {
    Since(PartitionEpoch),
    /// The broker may delete its log until it is in sync again, even if it has been assigned again meanwhile.
    Ended(PartitionEpoch),
}

impl LogsLieWhereOrdered {
    /// Nodes also replay old assignments, which say nothing about a broker that was added later.
    fn note_assignment(&mut self, partition: PartitionId, epoch: PartitionEpoch, replicas: &[BrokerId], now: Time) {
        let assigned = self.assigned.entry(partition).or_default();
        for (&broker, assignment) in assigned.iter_mut().filter(|(broker, _)| !replicas.contains(broker)) {
            if matches!(*assignment, Assignment::Since(known) if known <= epoch) {
                self.unassigned_at.insert((partition, broker), now);
            }
            if matches!(*assignment, Assignment::Since(known) | Assignment::Ended(known) if known <= epoch) {
                *assignment = Assignment::Ended(epoch);
            }
        }
        for &broker in replicas {
            assigned.entry(broker).or_insert(Assignment::Since(epoch));
        }
    }

    fn note_in_sync(&mut self, partition: PartitionId, epoch: PartitionEpoch, in_sync: &[BrokerId]) {
        let assigned = self.assigned.get_mut(&partition).into_iter().flatten();
        for (_, assignment) in assigned.filter(|(broker, _)| in_sync.contains(broker)) {
            if matches!(*assignment, Assignment::Ended(ended) if ended < epoch) {
                *assignment = Assignment::Since(epoch);
            }
        }
    }

    fn is_still_assigned(&self, partition: PartitionId, node: NodeId, world: &World) -> bool {
        let assignment = world.broker(node).and_then(|broker| self.assigned.get(&partition)?.get(&broker));
        matches!(assignment, Some(Assignment::Since(_))) && !world.is_removed(partition.topic)
    }
}

/// The brokers that should have a partition.
enum Holders {
    These(SortedSet<BrokerId>),
    SoMany(usize),
    Unknown,
}

/// Checks that a partition is on the expected brokers.
fn judge((topic, index): (&str, i32), holders: &Holders, here: &[&Kept], world: &World) -> Result<(), String> {
    let Some(&id) = world.topics_by_name().get(topic) else { return Ok(()) };
    let id = PartitionId { topic: id, index };
    let on: SortedSet<BrokerId> = here.iter().filter_map(|kept| world.broker(kept.node)).collect();
    let is_troubled = |broker: &BrokerId| {
        world.node_of(*broker).is_none_or(|node| !is_seen(node, world) || world.excuses(Excuse::DiskFault, node, id))
    };
    match holders {
        Holders::Unknown => Ok(()),
        Holders::These(ordered) => {
            if let Some(missing) = ordered.difference(&on).find(|broker| !is_troubled(broker)) {
                return Err(format!("{topic}/{index}: broker {missing} is assigned a replica, but has no log on disk"));
            }
            match on.difference(ordered).find(|broker| !is_troubled(broker)) {
                Some(one) => {
                    Err(format!("{topic}/{index}: broker {one} is not assigned a replica, but has a log on disk"))
                }
                None => Ok(()),
            }
        }
        Holders::SoMany(replicas) => {
            let has_trouble = || world.servers().any(|node| world.excuses(Excuse::DiskFault, node, id));
            let are_all_seen = world.servers().all(|node| is_seen(node, world));
            if on.len() < *replicas && are_all_seen && !has_trouble() {
                return Err(format!(
                    "{topic}/{index}: the replication factor is {replicas}, but only {} brokers have a log on disk",
                    on.len()
                ));
            }
            Ok(())
        }
    }
}

/// Whether this node's disk was inspected at the end. Every node has at least the metadata log.
fn is_seen(node: NodeId, world: &World) -> bool {
    world.kept.iter().any(|kept| kept.node == node)
}

fn place(order: &Order, topic: &str, index: i32) -> Option<SortedSet<BrokerId>> {
    match order {
        Order::Place { topic: of, partitions, replicas } if of == topic && partitions.contains(&index) => {
            Some(replicas.iter().copied().collect())
        }
        _ => None,
    }
}

impl Invariant for LogsLieWhereOrdered {
    fn name(&self) -> &'static str {
        "logs lie where they were ordered to"
    }

    fn needs_all_clients(&self) -> bool {
        true
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::OrderDone { .. } => self.judged += 1,
            What::Witnessed(Event::ReplicasChanged { partition, partition_epoch, replicas, .. }) => {
                self.note_assignment(*partition, *partition_epoch, replicas, entry.time);
            }
            What::Witnessed(Event::PartitionChanged { partition, partition_epoch, in_sync, .. }) => {
                self.note_in_sync(*partition, *partition_epoch, in_sync);
            }
            What::Witnessed(Event::ReplicaRemoved { partition }) => {
                if self.is_still_assigned(*partition, node, before) {
                    let (partition, node) = (before.words(*partition), before.name(node));
                    return Err(format!("{partition}: {node} deletes its log, but is still assigned a replica"));
                }
                self.given_up.insert((*partition, node), entry.time);
            }
            _ => {}
        }
        Ok(())
    }

    fn at_end(&self, world: &World) -> Result<(), (String, Clue)> {
        if world.kept.is_empty() {
            return Ok(());
        }
        for left in &world.doomed {
            let Some(&given_up) = self.given_up.get(&(left.partition, left.node)) else { continue };
            // The setting at the time of the removal applies. A broker that lags may not know a later one yet.
            let unassigned = world.broker(left.node).and_then(|id| self.unassigned_at.get(&(left.partition, id)));
            let decided = unassigned.map_or(given_up, |at| given_up.min(*at));
            let setting =
                world.orders.setting(&left.name, "file.delete.delay.ms").filter(|(_, since)| *since <= decided);
            let delay = setting.into_iter().flat_map(|(delays, _)| delays).filter_map(|delay| delay.parse().ok()).max();
            let Some(delay) = delay.map(Duration::from_millis) else { continue };
            let renamed = given_up.max(world.faults.disk_resumed_at(left.node).unwrap_or(given_up));
            if delay + SLACK < world.now.since(renamed) && world.runs_since(left.node, given_up) {
                let why = format!(
                    "{}/{}: {} removed its replica {} s ago, but the files still exist",
                    left.name,
                    left.partition.index,
                    world.name(left.node),
                    world.now.since(given_up).as_secs()
                );
                return Err((why, world.stalled(left.partition, left.node)));
            }
        }
        for topic in world.orders.topics() {
            let made = world.orders.only(|order| match order {
                Order::MakeTopic { topic: of, partitions, replicas, .. } if of == topic => {
                    Some(Some((*partitions, *replicas)))
                }
                Order::DeleteTopic { topic: of } if of == topic => Some(None),
                _ => None,
            });
            let Some((given, made)) = made else { continue };
            let of_topic = || world.kept.iter().filter(|kept| kept.name.0 == topic);
            let is_troubled = |kept: &Kept| {
                let partition = kept.topic.map(|topic| PartitionId { topic, index: kept.name.1 });
                partition.is_some_and(|partition| world.excuses(Excuse::DiskFault, kept.node, partition))
            };
            let is_left = |kept: &&Kept| (made.is_none() || kept.partition.is_none()) && !is_troubled(kept);
            if let Some(left) = of_topic().filter(is_left).find(|left| world.runs_since(left.node, given.asked)) {
                let (name, index) = (world.name(left.node), left.name.1);
                let why = format!("{topic}/{index}: the topic was deleted, but {name} still has its log on disk");
                return Err((why, world.ignored_order(given.asked, left.node)));
            }
            let Some((partitions, replicas)) = made else { continue };
            let grown = world.orders.in_force(|order| match order {
                Order::GrowTopic { topic: of, partitions } if of == topic => Some(*partitions),
                _ => None,
            });
            let grown_at = grown.last().map_or(given.asked, |(grown, _)| grown.asked);
            let grown = grown.into_iter().filter(|(grown, _)| grown.done.is_some()).map(|(_, count)| count).max();
            for index in 0..partitions.max(grown.unwrap_or(0)) {
                let places = world.orders.in_force(|order| place(order, topic, index));
                let asked = places.last().map_or(grown_at, |(placed, _)| placed.asked);
                let is_done = places.iter().any(|(given, _)| given.done.is_some());
                let mut places: SortedSet<SortedSet<BrokerId>> = places.into_iter().map(|(_, to)| to).collect();
                let holders = match places.pop_first() {
                    None if index < partitions => Holders::SoMany(replicas),
                    // An added partition gets as many replicas as the others have at that time.
                    None => Holders::SoMany(
                        world
                            .orders
                            .all()
                            .filter_map(|order| place(order, topic, 0))
                            .map(|to| to.len())
                            .fold(replicas, usize::min),
                    ),
                    Some(to) if places.is_empty() && is_done => Holders::These(to),
                    Some(_) => Holders::Unknown,
                };
                let here: Vec<&Kept> = of_topic().filter(|kept| kept.name.1 == index).collect();
                judge((topic, index), &holders, &here, world)
                    .map_err(|why| (why, Clue::Order { asked, node: None }))?;
            }
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
