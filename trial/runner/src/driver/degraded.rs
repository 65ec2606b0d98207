//! Leaves some nodes broken after the faults, to check that the rest, the *core*, converges without them.
//!
//! A selected node that was already down or paused stays so. A healthy one is crashed, paused or isolated; or it stays
//! in the core with a full disk or a failed log directory. The core always keeps a majority of the voters, and
//! `min.insync.replicas` replicas of each partition. If none of them is known to be complete, the partition may stay
//! offline, and the invariant's verdict says so.

use evidence::{Annotation, Effect, Excuse, NodeName, Recorder, What};
use model::BrokerId;
use model::sorted::SortedSet;
use scenarios::{Change, ChangeKind, PartitionName, Scenario, Selector, Topic};
use sim::{Links, Stream};

use crate::faults::effects::avoid;
use crate::faults::selection::select;
use crate::nodes::{Nodes, Role};
use crate::view::ClusterView;
use crate::workload::tasks;

/// The id of this fault in the trace. The scenario's faults are numbered from 1.
const FAULT: u32 = 0;

/// The condition of a node when the faults ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Condition {
    Healthy,
    Down,
    PoweredOff,
    Paused,
}

/// The condition of every node.
pub(super) struct Conditions(Vec<Condition>);

impl Conditions {
    pub(super) fn of(nodes: &Nodes) -> Conditions {
        let of = |member| match nodes.node(member) {
            node if !node.has_power() => Condition::PoweredOff,
            node if !node.is_running() => Condition::Down,
            node if node.is_paused() => Condition::Paused,
            _ => Condition::Healthy,
        };
        Conditions((0..nodes.roles().len()).map(of).collect())
    }
}

/// Breaks the nodes that `quiet.leave` selects, in a healed cluster. Returns those that are not in the core, or none if
/// nothing was broken.
pub(super) fn break_nodes(
    scenario: &Scenario,
    nodes: &Nodes,
    view: &ClusterView,
    conditions: &Conditions,
    recorder: &Recorder,
) -> Option<SortedSet<usize>> {
    let mut stream = nodes.world.stream("quiet");
    let mut left = choose(scenario, nodes, view, conditions, &mut stream);
    if left.is_empty() {
        return None;
    }
    let mut descriptions = Vec::new();
    let chosen = left.clone();
    for &member in &chosen {
        if conditions.0[member] == Condition::Healthy
            && let Some(directory) = some_directory(member, nodes, view, &mut stream)
        {
            nodes.node(member).disk().die(&directory);
            descriptions.push(format!("{} has lost the log directory {directory}", nodes.node(member).name()));
            left.remove(&member);
        } else if conditions.0[member] == Condition::Healthy
            && matches!(nodes.roles()[member], Role::Broker(_))
            && stream.chance(0.2)
            && nodes.has_reserve(member)
        {
            if nodes.world.stream("quiet quota").chance(0.5) {
                nodes.node(member).disk().exhaust_quota();
                descriptions.push(format!("{} has exhausted its disk quota", nodes.node(member).name()));
            } else {
                nodes.fill_disk(member);
                descriptions.push(format!("{} has a full disk", nodes.node(member).name()));
            }
            left.remove(&member);
        }
    }
    for &member in &left {
        let how = break_one(member, nodes, conditions.0[member], recorder, &left, &mut stream);
        descriptions.push(format!("{} {how}", nodes.node(member).name()));
    }
    nodes.world.note(What::FaultBegan { id: FAULT, text: format!("left broken: {}", descriptions.join(", ")) });
    let effect = |member: usize| match left.contains(&member) {
        false => Effect::Disk,
        true if nodes.is_up(member) => Effect::Unknown,
        true => Effect::Process,
    };
    let effects = chosen.into_iter().map(|member| (effect(member), NodeName(nodes.node(member).name().into())));
    nodes.world.note(Annotation::Fault { id: FAULT, effects: effects.collect() }.into());
    Some(left)
}

/// With probability 1/2, a log directory other than the first, which holds the metadata. Its logs must be open, so that
/// the broker can report which replicas it loses.
fn some_directory(member: usize, nodes: &Nodes, view: &ClusterView, stream: &mut Stream) -> Option<String> {
    let directories = nodes.log_dirs(member);
    let others = directories.get(1..).filter(|others| !others.is_empty())?;
    let id = nodes.broker(member)?;
    let mut logs = view.partitions().filter(|(_, state)| state.replicas.contains(&id));
    let are_open = logs.all(|(name, _)| view.has_opened(nodes.node(member).name(), &name));
    if are_open && stream.chance(0.5) { stream.pick(others).cloned() } else { None }
}

/// Undoes [`break_nodes`].
pub(super) fn heal(nodes: &mut Nodes, view: &ClusterView) {
    nodes.restore_disks();
    nodes.crash_brokers_with_failed_directory(view);
    nodes.heal();
    nodes.world.note(What::FaultEnded { id: FAULT });
}

fn break_one(
    member: usize,
    nodes: &Nodes,
    condition: Condition,
    recorder: &Recorder,
    left: &SortedSet<usize>,
    stream: &mut Stream,
) -> &'static str {
    let drawn = stream.below(6);
    match (condition, drawn) {
        (Condition::Down, _) | (Condition::Healthy, 0) => {
            nodes.crash(member, recorder);
            "is down"
        }
        (Condition::PoweredOff, _) | (Condition::Healthy, 1) => {
            nodes.power_loss(member, recorder);
            "has no power"
        }
        (Condition::Paused, _) | (Condition::Healthy, 2) => {
            nodes.node(member).pause();
            "is paused"
        }
        (Condition::Healthy, way) => {
            // Isolated nodes can still reach each other. They are also isolated from the clients that start later.
            let own = nodes.node(member).index();
            let others = (0..nodes.roles().len()).filter(|other| !left.contains(other));
            let mut others: Vec<_> = others.map(|other| nodes.node(other).index()).collect();
            others.extend(tasks::NODES.map(|name| nodes.world.node(name).index()));
            let (links, words) = match way {
                3 => (Links::both_ways(&[own], &others), "is isolated"),
                4 => (Links::one_way(&[own], &others), "cannot send"),
                _ => (Links::one_way(&others, &[own]), "cannot receive"),
            };
            // Lifted with everything else when the rest is healed.
            let _lasts = nodes.world.network().partition(&links);
            words
        }
    }
}

fn choose(
    scenario: &Scenario,
    nodes: &Nodes,
    view: &ClusterView,
    conditions: &Conditions,
    stream: &mut Stream,
) -> SortedSet<usize> {
    let roles = nodes.roles();
    let is_faulty = |member: usize| conditions.0[member] != Condition::Healthy;
    let draw = |selector: &Selector, stream: &mut Stream| {
        select(selector, (roles, nodes.racks_of_servers()), &is_faulty, view, stream)
    };
    let mut left: SortedSet<usize> = SortedSet::new();
    for selector in &scenario.quiet.leave {
        left.extend(draw(selector, stream));
    }
    left.retain(|&member| !nodes.is_held(member));
    let drawn = left.clone();
    let voters: SortedSet<usize> =
        (0..roles.len()).filter(|&member| is_voter(roles[member], scenario.cluster.controllers)).collect();
    // Where voters change, who of them must be there in the end is not known: all are kept.
    let changes = |change: &Change| matches!(change.kind, ChangeKind::AddVoter(_) | ChangeKind::RemoveVoter(_));
    let do_change = scenario.cluster.voters.is_some()
        || scenario.changes.iter().any(changes)
        || scenario.operator_faults().next().is_some();
    // A voter with a new disk abstains until it has caught up, which it cannot do without a leader.
    let intact = |member: &usize| !view.was_wiped(nodes.node(*member).name());
    let (intact, majority): (SortedSet<usize>, _) =
        (voters.iter().copied().filter(intact).collect(), voters.len() / 2 + 1);
    if do_change || intact.len() < majority {
        keep_healthy(&mut left, &voters, voters.len(), stream);
    } else {
        keep_healthy(&mut left, &intact, majority, stream);
    }
    drawn.difference(&left).for_each(|&member| avoid(Excuse::QuorumSpared, member, nodes));
    let drawn = left.clone();
    for topic in &scenario.topics {
        let state = |index| view.partition(&PartitionName { topic: topic.name.clone(), index });
        // It may have more than the scenario gave it.
        for state in (0..).map_while(state) {
            let members = |ids: &SortedSet<BrokerId>| -> SortedSet<usize> {
                let holds = |role: &Role| matches!(role, Role::Broker(id) if ids.contains(id));
                (0..roles.len()).filter(|&member| holds(&roles[member])).collect()
            };
            let least = usize::try_from(in_sync_min(scenario, topic)).unwrap_or(1);
            let before: SortedSet<BrokerId> =
                state.replicas.iter().copied().filter(|id| !state.adding.contains(id)).collect();
            keep_healthy(&mut left, &members(&before), least.min(before.len()), stream);
            if !state.adding.is_empty() {
                // The move may still come to its end.
                let after: SortedSet<BrokerId> = state.replicas.iter().copied().take(topic.replicas as usize).collect();
                keep_healthy(&mut left, &members(&after), least.min(after.len()), stream);
            }
            for target in smaller_targets(scenario, topic) {
                keep_healthy(&mut left, &members(&target), target.len(), stream);
            }
        }
    }
    drawn.difference(&left).for_each(|&member| avoid(Excuse::ReplicasSpared, member, nodes));
    left
}

/// The reassignments that lower the topic's replication factor. One completes only when all its replicas are in sync.
fn smaller_targets(scenario: &Scenario, topic: &Topic) -> impl Iterator<Item = SortedSet<BrokerId>> {
    scenario.changes.iter().filter_map(move |change| match &change.kind {
        ChangeKind::Reassign(reassign)
            if reassign.topic == topic.name && reassign.to.len() < topic.replicas as usize =>
        {
            Some(reassign.to.iter().map(|id| BrokerId(id.cast_signed())).collect())
        }
        _ => None,
    })
}

/// The highest `min.insync.replicas` that the topic has during the run.
fn in_sync_min(scenario: &Scenario, topic: &Topic) -> u32 {
    let altered = scenario.changes.iter().filter_map(|change| match &change.kind {
        ChangeKind::AlterTopic(alter) if alter.topic == topic.name => {
            alter.settings.get("min.insync.replicas")?.parse().ok()
        }
        _ => None,
    });
    altered.fold(topic.min_insync_replicas, u32::max)
}

fn is_voter(role: Role, controllers: u32) -> bool {
    match role {
        Role::Broker(_) => controllers == 0,
        Role::Controller(_) => true,
        Role::Client(_) | Role::Gateway => false,
    }
}

/// Takes members out of `left` until `least` of `group` are not in it.
fn keep_healthy(left: &mut SortedSet<usize>, group: &SortedSet<usize>, least: usize, stream: &mut Stream) {
    let mut missed: Vec<usize> = group.intersection(left).copied().collect();
    stream.shuffle(&mut missed);
    let whole = group.len() - missed.len();
    for member in missed.into_iter().take(least.saturating_sub(whole)) {
        left.remove(&member);
    }
}
