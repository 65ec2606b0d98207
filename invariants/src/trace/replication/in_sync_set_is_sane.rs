//! The in-sync set has the right members (Vanlightly's KIP-966 properties: `ValidControllerState`,
//! `ReplicationQuorumSuperset`; KIP-497, KIP-903).
//!
//! Violated if (a) the set is empty, lacks the leader, or has a duplicate or non-replica member; (b) a fenced broker
//! leads, or is in the set of a partition with a leader; (c) a broker joins under a different broker epoch than it
//! fetched with, or a leader proposes a follower that has not reached the start of its epoch (KAFKA-7128); (d) the
//! current leader does not wait for a replica that is in sync for the controller, or may be after a proposal with an
//! unknown outcome; (e) a broker discards a damaged log while the newest metadata has it in the set.
//! The controller may remove members before the leader knows. If none would remain, all stay, since each is complete,
//! and there is no leader. A restarted node replays old states; each is checked against that node's image at the time.

use std::collections::BTreeMap;

use evidence::{Entry, What};
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerEpoch, BrokerId, Event, LeaderEpoch, PartitionEpoch, PartitionId};

use crate::trace::world::InSyncState;
use crate::trace::{Invariant, NodeId, World};

type Members = Vec<(BrokerId, Option<BrokerEpoch>)>;

#[derive(Clone, Default)]
pub(crate) struct InSyncSetIsSane {
    /// Leaders' proposals, by the partition epoch that they are based on.
    proposals: SortedMap<(PartitionId, PartitionEpoch), Vec<Members>>,
    /// Proposals whose outcome the leader does not know.
    doubts: SortedMap<(PartitionId, NodeId), (LeaderEpoch, PartitionEpoch, SortedSet<BrokerId>)>,
    /// Metadata as each node has applied it.
    images: SortedMap<NodeId, Image>,
    judged: u64,
}

#[derive(Clone, Default)]
struct Image {
    /// Each broker's registration, and whether it is fenced.
    brokers: SortedMap<BrokerId, (BrokerEpoch, bool)>,
    partitions: BTreeMap<PartitionId, (Option<BrokerId>, Vec<BrokerId>)>,
    replicas: SortedMap<PartitionId, SortedSet<BrokerId>>,
    /// Something above changed with the batch that is being applied.
    is_changed: bool,
}

impl Image {
    fn fence(&mut self, broker: BrokerId, fenced: bool) {
        if let Some(known) = self.brokers.get_mut(&broker) {
            known.1 = fenced;
            self.is_changed = true;
        }
    }

    fn is_fenced(&self, broker: BrokerId) -> bool {
        self.brokers.get(&broker).is_some_and(|(_, fenced)| *fenced)
    }
}

fn list<'a>(brokers: impl IntoIterator<Item = &'a BrokerId>) -> String {
    brokers.into_iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
}

impl InSyncSetIsSane {
    /// Checks one partition state in isolation.
    fn state(
        &mut self,
        node: NodeId,
        partition: PartitionId,
        leader: Option<BrokerId>,
        in_sync: &[BrokerId],
    ) -> Result<(), String> {
        self.judged += 1;
        let members: SortedSet<BrokerId> = in_sync.iter().copied().collect();
        if members.is_empty() || members.len() != in_sync.len() {
            return Err(format!("{partition}: the in-sync set {{{}}} is empty or lists a broker twice", list(in_sync)));
        }
        if let Some(leader) = leader.filter(|leader| !members.contains(leader)) {
            return Err(format!("{partition}: leader {leader} is not in the in-sync set {{{}}}", list(in_sync)));
        }
        let replicas = self.images.get(&node).and_then(|image| image.replicas.get(&partition));
        let non_replica = replicas.and_then(|replicas| members.difference(replicas).next());
        match non_replica {
            Some(non_replica) => {
                Err(format!("{partition}: broker {non_replica} is in the in-sync set, but is not a replica"))
            }
            None => Ok(()),
        }
    }

    /// Within a leader epoch, a replica joins by the leader's proposal, which must have its registered broker epoch. A
    /// leader elected from outside the set has no proposal; other invariants check that the claims allow it.
    fn joins(
        &self,
        partition: PartitionId,
        newest: &InSyncState,
        in_sync: &[BrokerId],
        image: &Image,
    ) -> Result<(), String> {
        let Some(proposals) = self.proposals.get(&(partition, newest.partition_epoch)) else { return Ok(()) };
        for joining in in_sync.iter().filter(|member| !newest.members.contains(member)) {
            let registered = image.brokers.get(joining).map(|(epoch, _)| *epoch);
            let mut asked = proposals.iter().flatten().filter(|(member, _)| member == joining).map(|(_, epoch)| *epoch);
            if registered.is_some()
                && asked.clone().next().is_some()
                && asked.all(|asked| asked.is_some() && asked != registered)
            {
                return Err(format!(
                    "{partition}: broker {joining} joins the in-sync set, but it fetched under an outdated broker epoch"
                ));
            }
        }
        Ok(())
    }

    /// After each metadata batch, no fenced broker may lead or hold up commits.
    fn batch(&mut self, node: NodeId) -> Result<(), String> {
        let Some(image) = self.images.get_mut(&node).filter(|image| image.is_changed) else { return Ok(()) };
        image.is_changed = false;
        for (partition, (leader, in_sync)) in &image.partitions {
            if let Some(leader) = leader.filter(|leader| image.is_fenced(*leader)) {
                return Err(format!("{partition}: broker {leader} is fenced, but is the leader"));
            }
            let fenced = in_sync.iter().find(|member| image.is_fenced(**member));
            // Without a leader no commit waits, so the set stays until a member returns.
            if let Some(fenced) = fenced.filter(|_| leader.is_some()) {
                return Err(format!(
                    "{partition}: broker {fenced} is fenced, but is in the in-sync set {{{}}}",
                    list(in_sync)
                ));
            }
        }
        Ok(())
    }
}

/// Checks that this epoch's leader, if it still leads, waits for all of `in_sync`.
fn is_waited_for(
    partition: PartitionId,
    leader: Option<BrokerId>,
    epoch: LeaderEpoch,
    in_sync: &[BrokerId],
    world: &World,
) -> Result<(), String> {
    let leads = |leader: BrokerId| world.replica_of(partition, leader).filter(|known| known.leading == Some(epoch));
    let Some((leader, replica)) = leader.and_then(|leader| Some((leader, leads(leader)?))) else { return Ok(()) };
    let missed = in_sync.iter().find(|member| !replica.in_sync_at_most.contains(member));
    match missed.filter(|_| !replica.in_sync_at_most.is_empty()) {
        None => Ok(()),
        Some(missed) => Err(format!(
            "{partition}: the metadata lists broker {missed} as in sync, but leader {leader} waits only for {{{}}}",
            list(&replica.in_sync_at_most)
        )),
    }
}

/// A leader may add only followers that have reached its epoch's start: any earlier record may be committed
/// (KAFKA-7128).
fn has_reached_the_start(partition: PartitionId, members: &Members, node: NodeId, world: &World) -> Result<(), String> {
    let Some(leader) = world.replica(partition, node).filter(|replica| replica.leading.is_some()) else {
        return Ok(());
    };
    for (member, _) in members.iter().filter(|(member, _)| !leader.in_sync.contains(member)) {
        // Skip a follower that has moved to a later epoch, which this leader may not know of.
        let follower = world.replica_of(partition, *member).filter(|replica| replica.following == leader.leading);
        let reached = follower.map(|replica| replica.reached);
        if let Some(reached) = reached.filter(|&reached| reached < leader.leading_from) {
            return Err(format!(
                "{partition}: {} proposes broker {member} for the in-sync set, but its log ends at {reached}, before \
                 the leader's epoch starts at {}",
                world.name(node),
                leader.leading_from
            ));
        }
    }
    Ok(())
}

/// Other invariants rely on the leader's `min.insync.replicas`, so it is compared with what administrators have set.
fn has_ordered_minimum(partition: PartitionId, node: NodeId, world: &World) -> Result<(), String> {
    let name = world.topic_names().get(&partition.topic).filter(|_| !world.has_external_clients);
    let ordered = name.and_then(|name| world.orders.in_sync_min(name));
    match world.replica(partition, node).zip(ordered) {
        Some((leader, ordered)) if (1..ordered).contains(&leader.in_sync_min) => Err(format!(
            "{partition}: {} commits with {} in sync, but min.insync.replicas is {ordered}",
            world.name(node),
            leader.in_sync_min
        )),
        _ => Ok(()),
    }
}

impl Invariant for InSyncSetIsSane {
    fn name(&self) -> &'static str {
        "the in-sync set holds whom it should"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let event = match &entry.what {
            What::Witnessed(event) => event,
            What::NodeStarted | What::NodeCrashed | What::PowerLost | What::NodeStopped { .. } => {
                self.images.remove(&node);
                return Ok(());
            }
            _ => return Ok(()),
        };
        match event {
            Event::ReplicasChanged { partition, replicas, .. } => {
                let image = self.images.entry(node).or_default();
                image.replicas.insert(*partition, replicas.iter().copied().collect());
                Ok(())
            }
            Event::TopicRemoved { topic } => {
                let image = self.images.entry(node).or_default();
                image.partitions.retain(|partition, _| partition.topic != *topic);
                image.replicas.retain(|partition, _| partition.topic != *topic);
                Ok(())
            }
            Event::BrokerRegistered { broker, epoch, .. } => {
                let image = self.images.entry(node).or_default();
                image.brokers.insert(*broker, (*epoch, true));
                image.is_changed = true;
                Ok(())
            }
            Event::BrokerFenced { broker } => {
                self.images.entry(node).or_default().fence(*broker, true);
                Ok(())
            }
            Event::BrokerUnfenced { broker } => {
                self.images.entry(node).or_default().fence(*broker, false);
                Ok(())
            }
            Event::InSyncInDoubt { partition, epoch, partition_epoch } => {
                let asked = self.proposals.get(&(*partition, *partition_epoch)).and_then(|proposals| proposals.last());
                let asked: SortedSet<BrokerId> = asked.into_iter().flatten().map(|(member, _)| *member).collect();
                let doubt =
                    self.doubts.entry((*partition, node)).or_insert((*epoch, *partition_epoch, SortedSet::new()));
                if (doubt.0, doubt.1) != (*epoch, *partition_epoch) {
                    *doubt = (*epoch, *partition_epoch, SortedSet::new());
                }
                doubt.2.extend(asked);
                Ok(())
            }
            Event::InSyncProposed { partition, partition_epoch, members, .. } => {
                has_reached_the_start(*partition, members, node, before)?;
                self.proposals.entry((*partition, *partition_epoch)).or_default().push(members.clone());
                Ok(())
            }
            Event::PartitionChanged { partition, leader, leader_epoch, partition_epoch, in_sync } => {
                let image = self.images.entry(node).or_default();
                image.partitions.insert(*partition, (*leader, in_sync.clone()));
                image.is_changed = true;
                self.state(node, *partition, *leader, in_sync)?;
                let newest = before.partition(*partition).and_then(|state| state.newest());
                if newest.is_some_and(|newest| *partition_epoch <= newest.partition_epoch) {
                    return Ok(());
                }
                let newest = newest.filter(|newest| newest.leader_epoch == *leader_epoch);
                if let (Some(newest), Some(image)) = (newest, self.images.get(&node)) {
                    self.joins(*partition, newest, in_sync, image)?;
                }
                is_waited_for(*partition, *leader, *leader_epoch, in_sync, before)
            }
            Event::InSyncKnown { partition, epoch, partition_epoch, at_most, .. } => {
                has_ordered_minimum(*partition, node, before)?;
                if let Some((_, _, asked)) = self
                    .doubts
                    .get(&(*partition, node))
                    .filter(|(led, state, _)| (led, state) == (epoch, partition_epoch))
                    && let Some(forgotten) = asked.iter().find(|member| !at_most.contains(member))
                {
                    return Err(format!(
                        "{partition}: {} proposed broker {forgotten} for the in-sync set and does not know the \
                         outcome, but waits only for {{{}}}",
                        before.name(node),
                        list(at_most)
                    ));
                }
                let newest = before.partition(*partition).and_then(|state| state.newest());
                let Some(newest) = newest.filter(|newest| newest.leader_epoch == *epoch) else { return Ok(()) };
                self.judged += 1;
                match newest.members.iter().find(|member| !at_most.contains(member)) {
                    None => Ok(()),
                    Some(missed) => Err(format!(
                        "{partition}: leader {} waits for {{{}}}, but the metadata also lists broker {missed} as in \
                         sync",
                        before.name(node),
                        list(at_most)
                    )),
                }
            }
            Event::DamagedLogGivenUp { partition, .. } => {
                self.judged += 1;
                let newest = before.partition(*partition).and_then(|state| state.newest());
                let is_counted_on = |member: &BrokerId| before.node_of(*member) == Some(node);
                match newest.filter(|newest| newest.members.iter().any(is_counted_on)) {
                    None => Ok(()),
                    Some(newest) => Err(format!(
                        "{partition}: {} discards its log while it is in the in-sync set {{{}}}",
                        before.name(node),
                        list(&newest.members)
                    )),
                }
            }
            Event::MetadataApplied { .. } => self.batch(node),
            _ => Ok(()),
        }
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
