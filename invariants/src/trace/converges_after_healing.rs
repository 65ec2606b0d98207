//! The cluster converges after healing (L3 of the references; TigerBeetle's liveness mode).
//!
//! When a quiet phase ends, its *core*, the healthy nodes, must have converged: one is the active controller, and all
//! have the same metadata. Each partition has a leader in the core, and exactly its replicas in the core are in sync,
//! with identical, fully committed logs. It has accepted a record, and has finished any reassignment whose new replicas
//! are up. A replica in a failed or full log directory does not count.
//!
//! A stall is excused if no core replica is in sync or [electable](World::is_electable), or if a disk fault stopped a
//! core node and the rest are below `min.insync.replicas`, no majority, or had less than [`NOTICED`] without it.

use std::collections::BTreeMap;
use std::time::Duration;

use evidence::{Effect, Entry, Excuse, What};
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, Event, LeaderEpoch, Offset, PartitionEpoch, PartitionId, Time, TopicId};

use super::replaced_disks::ReplacedDisks;
use super::{Frequent, Invariant, NodeId, World, holdup};
use crate::Clue;

pub(crate) const NAME: &str = "the cluster converges after healing";

/// Time for all nodes to notice that one is gone: over three times the longest broker session of any scenario.
const NOTICED: Duration = Duration::from_secs(30);

/// A follower learns the high watermark with its next fetch, and may have just begun one that waits.
const FOLLOWING_MAX: Duration = Duration::from_millis(1_500);

#[derive(Clone, Default)]
pub(crate) struct ConvergesAfterHealing {
    partitions: BTreeMap<PartitionId, State>,
    /// Deleted topics, which reappear when a node replays the metadata log.
    removed: SortedSet<TopicId>,
    controller: Option<(LeaderEpoch, NodeId)>,
    /// The metadata offset and digest of each node's current process.
    applied: SortedMap<NodeId, (Offset, u64)>,
    /// Nodes that stopped with an error: when and why.
    gave_up: SortedMap<NodeId, (Time, String)>,
    /// Replicas in a failed or full log directory.
    lost: SortedSet<(NodeId, PartitionId)>,
    /// The nodes with a log directory that failed before they had opened their logs, so that they could not list its
    /// replicas. These are the ones that they do not open.
    failed_at_start: SortedSet<NodeId>,
    /// The logs that each node's process has opened.
    opened: SortedSet<(NodeId, PartitionId)>,
    replaced: ReplacedDisks,
    now: Time,
    quiet: Option<Quiet>,
    allowed: SortedSet<String>,
    clue: Option<Clue>,
    judged: u64,
}

/// A partition's state in the newest metadata that any node has applied.
#[derive(Clone, Default)]
struct State {
    version: (LeaderEpoch, PartitionEpoch),
    leader: Option<BrokerId>,
    in_sync: SortedSet<BrokerId>,
    /// The assignment, its partition epoch, and the replicas being added.
    replicas: SortedSet<BrokerId>,
    placed: PartitionEpoch,
    adding: SortedSet<BrokerId>,
}

#[derive(Clone)]
struct Quiet {
    began: Time,
    core: SortedSet<NodeId>,
    /// Partitions of which a record was acknowledged since it began.
    acked: SortedSet<PartitionId>,
}

/// Something that has not converged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stall {
    pub(crate) what: String,
    /// The reason that makes it legitimate, if the trace proves one.
    pub(crate) excuse: Option<Cause>,
    partition: Option<PartitionId>,
    clue: Option<Clue>,
}

/// Why a stall is excused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Cause {
    /// The node that has stopped; none if no complete replica is left.
    stopped: Option<NodeId>,
    text: String,
}

impl ConvergesAfterHealing {
    /// What has not converged yet. Empty outside a quiet phase.
    pub(crate) fn stalls(&self, world: &World) -> Vec<Stall> {
        let Some(quiet) = &self.quiet else { return Vec::new() };
        let whole: SortedSet<NodeId> =
            quiet.core.iter().copied().filter(|node| !self.gave_up.contains_key(node)).collect();
        let mut stalls = Vec::new();
        if let Some(what) = self.metadata_stall(&whole, world) {
            let clue = self.controller.map(|(_, node)| world.stalled(PartitionId::METADATA, node));
            stalls.push(Stall { what, excuse: self.lost_quorum(&whole, world), partition: None, clue });
        }
        for (&partition, state) in self.partitions.iter().filter(|(id, _)| id.topic != TopicId::METADATA) {
            if let Some(what) = self.partition_stall(partition, state, quiet, &whole, world) {
                let excuse = self.excuse(partition, state, &whole, world).or_else(|| self.lost_quorum(&whole, world));
                let clue = self.clue_of(partition, state, &whole, world);
                stalls.push(Stall { what, excuse, partition: Some(partition), clue });
            }
        }
        stalls
    }

    /// The partitions that only an unclean election brings online, and for which the operator may request one: they
    /// have never committed a record, or the controller distrusts the other replicas because they have crashed with
    /// `flush.policy=os`. If the claims allow it, also if a complete replica has left because its disk hung.
    pub(crate) fn awaiting_election(&self, world: &World) -> impl Iterator<Item = PartitionId> {
        let offline = self.partitions.iter().filter(|(_, state)| state.leader.is_none() && state.in_sync.len() == 1);
        offline.filter_map(move |(&id, state)| {
            let (is_replaced, is_empty) =
                (self.is_on_replaced_disks(id, state), world.high_watermark(id) == Offset::ZERO);
            // No file shows that the controller has placed a new replica in a directory that was already lost.
            let may_be_replaced = state
                .in_sync
                .iter()
                .filter_map(|broker| world.node_of(*broker))
                .any(|node| world.faults.is_up(node) && world.faults.first(Effect::DiskFailure, node).is_some());
            let others = || state.replicas.iter().filter(|broker| !self.replaced.holds(id, **broker));
            let is_complete = |broker: &BrokerId| world.is_complete(id, *broker);
            let is_none_electable = world.faults.healed_at.is_some() && world.electable(id).next().is_none();
            let are_distrusted = if world.flush_on_commit {
                let has_hung = |broker: &&BrokerId| {
                    world.node_of(**broker).is_some_and(|node| world.faults.first(Effect::HungSyncs, node).is_some())
                };
                world.unclean_election && is_none_electable && others().filter(has_hung).any(is_complete)
            } else {
                others().next().is_some() && (world.unclean_election || is_none_electable || others().all(is_complete))
            };
            (is_replaced && are_distrusted || is_empty && (is_replaced || may_be_replaced)).then_some(id)
        })
    }

    /// The partitions whose leader has lost its disk, which the controller has not noticed yet.
    pub(crate) fn led_from_replaced_disks(&self) -> impl Iterator<Item = PartitionId> {
        let is_replaced = |id, state: &State| state.leader.is_some_and(|leader| self.replaced.holds(id, leader));
        self.partitions.iter().filter(move |(id, state)| is_replaced(**id, state)).map(|(id, _)| *id)
    }

    fn is_on_replaced_disks(&self, partition: PartitionId, state: &State) -> bool {
        let is_replaced = |broker: &BrokerId| self.replaced.holds(partition, *broker);
        state.leader.is_none() && state.in_sync.len() == 1 && state.in_sync.iter().all(is_replaced)
    }

    fn metadata_stall(&self, whole: &SortedSet<NodeId>, world: &World) -> Option<String> {
        let Some((_, controller)) = self.controller.filter(|(_, node)| whole.contains(node)) else {
            return Some("no healthy node is the active controller".into());
        };
        let newest = self.applied.get(&controller);
        let behind = whole.iter().find(|node| self.applied.get(node) != newest)?;
        Some(format!("the metadata of {} differs from the controller's", world.name(*behind)))
    }

    fn partition_stall(
        &self,
        partition: PartitionId,
        state: &State,
        quiet: &Quiet,
        whole: &SortedSet<NodeId>,
        world: &World,
    ) -> Option<String> {
        let name = world.words(partition);
        let is_here = |broker: &BrokerId| self.is_here(*broker, partition, whole, world);
        let members: SortedSet<BrokerId> = state.replicas.iter().copied().filter(is_here).collect();
        let Some(leader) = state.leader.filter(|leader| members.contains(leader)) else {
            if self.is_on_replaced_disks(partition, state) {
                return Some(format!(
                    "{name} has no leader: only {} was in sync, and its disk was replaced; `elect_unclean` gives up \
                     what that disk held",
                    brokers(&state.in_sync)
                ));
            }
            let controller = self.controller.map(|(_, controller)| controller);
            let cause =
                holdup::of_having_no_leader(partition, &state.in_sync, &members, controller, world).or_else(|| {
                    let complete = members.iter().find(|member| world.is_electable(partition, **member))?;
                    Some(format!("broker {complete} was in sync and has every committed record, but is not elected"))
                });
            return Some(format!("{name} has no healthy leader{}", cause_suffix(cause)));
        };
        if state.in_sync != members {
            let missing = members.difference(&state.in_sync).next();
            let cause = missing.and_then(|member| holdup::of_being_out_of_sync(partition, leader, *member, world));
            let (in_sync, members) = (brokers(&state.in_sync), brokers(&members));
            return Some(format!("{name} has {in_sync} in sync instead of {members}{}", cause_suffix(cause)));
        }
        if !state.adding.is_empty() && state.adding.is_subset(&members) {
            let coming = brokers(&state.adding);
            return Some(format!(
                "the reassignment of {name} to {coming} has not finished, although all new replicas are healthy"
            ));
        }
        // Only brokers write to internal topics, on behalf of groups and transactions.
        let is_probed = !world.is_internal(partition)
            && !world.has_external_clients
            && !world.is_of_a_program(partition)
            && !world.is_of_a_streams_group(partition);
        if is_probed && !quiet.acked.contains(&partition) {
            return Some(format!("{name} acknowledged no record"));
        }
        let Some(led) = world.replica_of(partition, leader) else {
            return Some(format!("broker {leader} leads {name}, but has no log for it"));
        };
        for &member in &members {
            let Some(replica) = world.replica_of(partition, member) else {
                return Some(format!("broker {member} has no log for {name}"));
            };
            if replica.end != led.end || replica.log.conflict(&led.log, Offset::ZERO, led.end).is_some() {
                return Some(format!(
                    "the log of {name} on broker {member} differs from that of its leader, broker {leader}"
                ));
            }
            // A coordinator that expires one group after another keeps its followers a fetch behind.
            let is_catching_up = || {
                let earlier = Time::ZERO + world.now.since(Time::ZERO + FOLLOWING_MAX);
                let committed = world.partition(partition).map(|state| state.high_watermark_at(earlier));
                world.is_internal(partition)
                    && member != leader
                    && NOTICED < world.now.since(quiet.began)
                    && committed.is_some_and(|committed| (committed..led.end).contains(&replica.high_watermark))
            };
            if replica.high_watermark.max(replica.given_up_watermark) != led.end && !is_catching_up() {
                return Some(format!(
                    "broker {member}'s high watermark for {name} is {}, but the log ends at {}",
                    replica.high_watermark, led.end
                ));
            }
        }
        None
    }

    /// Suspects first a replica that is in sync although it is gone, or the reverse.
    fn clue_of(&self, partition: PartitionId, state: &State, whole: &SortedSet<NodeId>, world: &World) -> Option<Clue> {
        let is_misplaced = |id: &BrokerId| self.is_here(*id, partition, whole, world) != state.in_sync.contains(id);
        match state.replicas.iter().copied().find(is_misplaced).or(state.leader.filter(|_| state.adding.is_empty())) {
            Some(broker) => Some(world.stalled(partition, world.node_of(broker)?)),
            None => Some(Clue::Unsettled(partition)),
        }
    }

    /// Whether this broker is in the core and its log of the partition is usable.
    fn is_here(&self, broker: BrokerId, partition: PartitionId, whole: &SortedSet<NodeId>, world: &World) -> bool {
        let has_lost = |node| {
            let is_unopened = self.failed_at_start.contains(&node) && !self.opened.contains(&(node, partition));
            (self.lost.contains(&(node, partition)) || is_unopened) && world.faults.is_active(Effect::Disk, node)
        };
        world.node_of(broker).is_some_and(|node| whole.contains(&node) && !has_lost(node))
    }

    /// Why a partition may be permanently unavailable.
    fn excuse(&self, partition: PartitionId, state: &State, whole: &SortedSet<NodeId>, world: &World) -> Option<Cause> {
        let name = world.words(partition);
        let is_here = |broker: &BrokerId| self.is_here(*broker, partition, whole, world);
        let may_lead = |broker: &BrokerId| state.in_sync.contains(broker) || world.is_electable(partition, *broker);
        if state.replicas.iter().chain(&state.in_sync).any(|broker| is_here(broker) && may_lead(broker)) {
            let left = state.replicas.iter().filter(|id| is_here(id)).count();
            let are_too_few = world.replicas(partition).any(|(_, replica)| left < replica.in_sync_min);
            return state.replicas.iter().find_map(|id| {
                let (since, reason) = self.gave_up.get(&world.node_of(*id)?)?;
                let is_new = self.now.since(*since) < NOTICED;
                let text = format!("broker {id}, a replica of {name}, stopped with an error: {reason}");
                (are_too_few || is_new).then_some(Cause { stopped: world.node_of(*id), text })
            });
        }
        let left = if state.in_sync.len() == 1 { "which is left broken" } else { "which are left broken" };
        let text = format!("the only eligible replicas of {name} are {}, {left}", brokers(&state.in_sync));
        Some(Cause { stopped: None, text })
    }

    /// An excuse if stopped voters have cost the quorum its majority.
    fn lost_quorum(&self, whole: &SortedSet<NodeId>, world: &World) -> Option<Cause> {
        let voters = world.voters();
        let running = voters.iter().filter(|node| whole.contains(node)).count();
        let (gone, (_, reason)) = self.gave_up.iter().find(|(node, _)| voters.contains(node))?;
        let text = format!("the quorum has lost its majority: {} stopped with an error: {reason}", world.name(*gone));
        (running <= voters.len() / 2).then_some(Cause { stopped: Some(*gone), text })
    }

    fn end(&mut self, before: &World) -> Result<(), String> {
        let stalls = self.stalls(before);
        self.judged += 1 + self.partitions.len() as u64;
        let began = self.quiet.take().map(|quiet| quiet.began);
        self.clue = stalls.iter().find(|stall| stall.excuse.is_none()).and_then(|stall| stall.clue.clone());
        let mut broken = Vec::new();
        for stall in stalls {
            match stall.excuse {
                Some(Cause { stopped, text }) => {
                    let excuse = if stopped.is_some() { Excuse::DiskFault } else { Excuse::NoCompleteReplica };
                    before.excuses_since(excuse, stopped, stall.partition, began);
                    self.allowed.insert(format!("{}: {text}", stall.what));
                }
                None => broken.push(stall.what),
            }
        }
        if broken.is_empty() { Ok(()) } else { Err(broken.join("; ")) }
    }

    fn witnessed(&mut self, node: NodeId, event: &Event) {
        match event {
            Event::QuorumLeader { epoch, .. } if self.controller.is_none_or(|(known, _)| known <= *epoch) => {
                self.controller = Some((*epoch, node));
            }
            Event::LogDirectoryFailed { replicas, .. } => {
                self.lost.extend(replicas.iter().map(|&partition| (node, partition)));
                if replicas.is_empty() && self.opened.iter().all(|(owner, _)| *owner != node) {
                    self.failed_at_start.insert(node);
                }
            }
            Event::Recovered { partition, .. } if *partition != PartitionId::METADATA => {
                self.opened.insert((node, *partition));
            }
            Event::NoRoom { partition } => _ = self.lost.insert((node, *partition)),
            Event::RoomAgain { partition } => _ = self.lost.remove(&(node, *partition)),
            Event::MetadataApplied { end, digest } => _ = self.applied.insert(node, (*end, *digest)),
            Event::TopicRemoved { topic } => {
                self.removed.insert(*topic);
                self.partitions.retain(|partition, _| partition.topic != *topic);
            }
            Event::PartitionChanged { partition, .. } | Event::ReplicasChanged { partition, .. }
                if self.removed.contains(&partition.topic) => {}
            Event::ReplicasChanged { partition, partition_epoch, replicas, adding } => {
                let state = self.partitions.entry(*partition).or_default();
                if state.replicas.is_empty() || state.placed < *partition_epoch {
                    state.placed = *partition_epoch;
                    state.replicas = replicas.iter().copied().collect();
                    state.adding = adding.iter().copied().collect();
                }
            }
            Event::PartitionChanged { partition, leader, leader_epoch, partition_epoch, in_sync } => {
                let state = self.partitions.entry(*partition).or_default();
                let version = (*leader_epoch, *partition_epoch);
                if state.in_sync.is_empty() || state.version < version {
                    let joining = in_sync.iter().copied().filter(|member| !state.in_sync.contains(member));
                    if state.in_sync.is_empty() {
                        self.replaced.created(*partition, joining);
                    } else if leader.is_some() {
                        joining.for_each(|member| self.replaced.mark_in_use(*partition, member));
                    }
                    state.version = version;
                    state.leader = *leader;
                    state.in_sync = in_sync.iter().copied().collect();
                }
            }
            Event::Acked { partition, .. } => {
                if let Some(quiet) = &mut self.quiet {
                    quiet.acked.insert(*partition);
                }
            }
            _ => {}
        }
    }
}

impl Invariant for ConvergesAfterHealing {
    fn name(&self) -> &'static str {
        NAME
    }

    fn frequent(&self) -> &'static [Frequent] {
        &[Frequent::Acked]
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        self.now = entry.time;
        self.replaced.observe(&entry.what, node, before);
        match &entry.what {
            What::Witnessed(event) => self.witnessed(node, event),
            What::NodeStarted => {
                self.applied.remove(&node);
                self.gave_up.remove(&node);
                self.lost.retain(|(owner, _)| *owner != node);
                self.opened.retain(|(owner, _)| *owner != node);
                self.failed_at_start.remove(&node);
            }
            What::NodeStopped { error: Some(error) } => {
                self.gave_up.insert(node, (entry.time, error.clone()));
            }
            What::QuietBegan { core } => {
                let core = core.iter().filter_map(|name| before.known_node(name)).collect();
                self.quiet = Some(Quiet { began: entry.time, core, acked: SortedSet::new() });
            }
            What::QuietEnded => return self.end(before),
            _ => {}
        }
        Ok(())
    }

    fn clue(&self) -> Option<Clue> {
        self.clue.clone()
    }

    fn judged(&self) -> u64 {
        self.judged
    }

    fn allowed(&self) -> Option<String> {
        let reasons: Vec<&str> = self.allowed.iter().map(String::as_str).collect();
        (!reasons.is_empty()).then(|| reasons.join("; "))
    }
}

/// Formats a cause as a suffix in parentheses.
fn cause_suffix(cause: Option<String>) -> String {
    cause.map_or(String::new(), |cause| format!(" ({cause})"))
}

fn brokers(ids: &SortedSet<BrokerId>) -> String {
    let words: Vec<String> = ids.iter().map(|id| format!("broker {id}")).collect();
    if words.is_empty() { "no broker".into() } else { words.join(" and ") }
}
