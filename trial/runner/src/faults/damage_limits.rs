//! Limits the damage to stored data, so that every committed record always has an intact copy. Scenario files call
//! these limits the *atlas*; `scenarios/src/fault/disk.rs` has the rules from their point of view.
//!
//! A copy is good if its broker is up and in sync and its log is undamaged. A log is damaged only while another
//! replica has a good copy. A broker may truncate a damaged log when it starts, so it is kept down until it can no
//! longer be elected. Each limit is counted as an [`Excuse`].

use evidence::Excuse;
use host::Disk;
use model::BrokerId;
use scenarios::PartitionName;
use sim::Scope;
use storage::stocktaking::take_stock;

use super::effects::avoid;
use crate::nodes::Nodes;
use crate::view::{ClusterView, PartitionState};

/// What to do with a stopped node whose logs are damaged, or are about to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Decision {
    /// It is in the in-sync set of no damaged log.
    MayStart,
    /// It is in sync, but so are other replicas: it will soon be removed from the in-sync set.
    MustWait,
    /// It has the last in-sync copy of a log.
    MustBeRepaired,
}

impl Decision {
    fn counted(self, member: usize, nodes: &Nodes) -> Decision {
        match self {
            Decision::MayStart => {}
            Decision::MustWait => avoid(Excuse::StartDelayed, member, nodes),
            Decision::MustBeRepaired => avoid(Excuse::LastCopySpared, member, nodes),
        }
        self
    }
}

/// The logs of this member that may be hurt now.
pub(super) fn scope(member: usize, nodes: &Nodes, view: &ClusterView) -> Scope {
    let (spare, has_last_copy) = spare_logs(member, nodes, view);
    if has_last_copy {
        avoid(Excuse::LastCopySpared, member, nodes);
    }
    Scope::Directories(spare)
}

/// The directories of those logs, and whether the member has others. It counts no excuse.
pub(super) fn spare_logs(member: usize, nodes: &Nodes, view: &ClusterView) -> (Vec<String>, bool) {
    let logs = view.live_partitions().filter(|(_, state)| is_replica(member, state, nodes));
    let (spare, last): (Vec<_>, Vec<_>) = logs.partition(|(name, state)| {
        is_settled(member, name, nodes, view)
            && has_good_copy_beside(member, name, state, nodes)
            && keeps_a_good_copy(member, name, state, nodes)
    });
    (spare.iter().map(|(name, _)| nodes.log_directory(member, name)).collect(), !last.is_empty())
}

/// Ends lost and misdirected writes to a log once the last good copy has left its in-sync set. The records that are
/// committed from then on would have no intact copy.
pub(crate) fn spare_last_copies(name: &PartitionName, state: &PartitionState, nodes: &Nodes) {
    for member in state.in_sync.iter().filter_map(|&id| nodes.member_of(id)) {
        if others_in_sync(member, name, state, nodes).next().is_none()
            && nodes.node(member).disk().tell_the_truth_in(&nodes.log_directory(member, name))
        {
            avoid(Excuse::LastCopySpared, member, nodes);
        }
    }
}

/// The last good copy may leave the in-sync set before it has fetched batches that the others have written badly. Those
/// are committed next, so this undoes the damage in one of the logs.
pub(crate) fn restore_only_copies(name: &PartitionName, state: &PartitionState, nodes: &Nodes, view: &ClusterView) {
    let members = |ids: Vec<BrokerId>| ids.into_iter().filter_map(|id| nodes.member_of(id));
    let intact_end = |member| {
        let directory = nodes.log_directory(member, name);
        let disk = nodes.node(member).disk().detached_copy(&directory, u64::MAX)?;
        Some(take_stock(&disk, &directory).ok()??.end)
    };
    for member in members(state.in_sync.iter().copied().collect()) {
        let (node, directory) = (nodes.node(member), nodes.log_directory(member, name));
        let mut good = members(state.replicas.clone()).filter(|&other| !has_damage(other, name, state, nodes));
        if let Some(end) = view.synced_after_bad_write(node.name(), name)
            && nodes.is_protected(member)
            && node.disk().is_hurt(&directory)
            && !view.has_found_damaged(node.name(), name)
            && others_in_sync(member, name, state, nodes).next().is_none()
            && good.all(|other| intact_end(other) < Some(end))
        {
            node.disk().undo_damage_in(&directory);
            avoid(Excuse::LastCopySpared, member, nodes);
        }
    }
}

/// With `flush.policy = os`, a broker that has lost power is no good copy, although it is in sync until it is fenced.
pub(super) fn note_power_loss(member: usize, nodes: &Nodes, view: &ClusterView) {
    let is_any_lying = nodes.servers().any(|server| nodes.node(server).disk().is_lying());
    if is_any_lying && nodes.broker(member).is_some() && nodes.config(member).flush_policy == server::FlushPolicy::Os {
        for (name, state) in view.live_partitions().filter(|(_, state)| is_replica(member, state, nodes)) {
            nodes.mark_log_reset(member, name.clone());
            spare_last_copies(&name, state, nodes);
        }
    }
}

/// May a member that is down start on its disk as it is?
pub(super) fn may_start(member: usize, nodes: &Nodes, view: &ClusterView) -> Decision {
    if !nodes.is_protected(member) {
        return Decision::MayStart;
    }
    let decision = decision(member, |log| is_hurt(member, log, nodes, view), nodes, view);
    // What `damaged_file` did cannot be undone, so nothing is spared if that is all.
    let can_undo = || nodes.log_dirs(member).iter().any(|directory| nodes.node(member).disk().is_hurt(directory));
    if decision == Decision::MustBeRepaired && !can_undo() { decision } else { decision.counted(member, nodes) }
}

/// Is anything wrong with a member's log? Its bytes, or what the node told of it: a log that was shortened for the sake
/// of bytes that have since been mended is not what it was.
pub(super) fn is_hurt(member: usize, log: &PartitionName, nodes: &Nodes, view: &ClusterView) -> bool {
    let node = nodes.node(member);
    node.disk().is_hurt(&nodes.log_directory(member, log)) || view.has_found_damaged(node.name(), log)
}

/// May it start if these logs are hurt?
fn decision(member: usize, is_hurt: impl Fn(&PartitionName) -> bool, nodes: &Nodes, view: &ClusterView) -> Decision {
    let logs = view.live_partitions().filter(|(_, state)| is_replica(member, state, nodes));
    let hurt = logs.filter(|(name, _)| is_hurt(name));
    let decisions = hurt.map(|(name, state)| {
        if !nodes.broker(member).is_some_and(|id| state.electable.contains(&id)) {
            Decision::MayStart
        } else if has_good_copy_beside(member, &name, state, nodes) {
            Decision::MustWait
        } else {
            Decision::MustBeRepaired
        }
    });
    decisions.max().unwrap_or(Decision::MayStart)
}

/// May it start if the disk with these logs is replaced by an empty one, and others are not? Metadata knows what lay
/// there (KIP-858), so that nobody takes it for in sync by its name alone. It may therefore be in sync once all of
/// those are given up who were, as long as another of them has the records. Not before: a broker that is back is taken
/// out where another one seems to be there, so that the one with the empty disk could be the last one in sync.
pub(super) fn may_lose_a_disk(
    member: usize,
    is_lost: impl Fn(&str) -> bool,
    nodes: &Nodes,
    view: &ClusterView,
) -> (Decision, Vec<PartitionName>) {
    let (mut decision, mut reset_logs) = (Decision::MayStart, Vec::new());
    for (name, state) in view.live_partitions().filter(|(_, state)| is_replica(member, state, nodes)) {
        let is_in_sync = nodes.broker(member).is_some_and(|id| state.in_sync.contains(&id));
        let is_electable = nodes.broker(member).is_some_and(|id| state.electable.contains(&id));
        let is_proposed = nodes.broker(member).is_some_and(|id| state.proposed.contains(&id));
        if !is_lost(&nodes.log_directory(member, &name))
            && !former_log(member, &name, nodes).is_some_and(|log| is_lost(&log))
        {
            continue;
        }
        // A log that has left the in-sync set may have the last intact copy of what is damaged there.
        let mut others = state.in_sync.iter().filter_map(|&id| nodes.member_of(id));
        let has_damaged_other = others.any(|other| has_damage(other, &name, state, nodes));
        if (is_in_sync || is_electable || has_damaged_other)
            && others_in_sync(member, &name, state, nodes).next().is_none()
        {
            decision = decision.max(Decision::MustBeRepaired);
        } else if (is_in_sync || is_proposed) && state.leader.is_some() {
            decision = decision.max(Decision::MustWait);
        }
        reset_logs.push(name);
    }
    (decision.counted(member, nodes), reset_logs)
}

/// The log that a move has left behind. While it exists, the metadata may still have the replica in its directory.
fn former_log(member: usize, name: &PartitionName, nodes: &Nodes) -> Option<String> {
    let (disk, log) = (nodes.node(member).disk().look(), format!("{}-{}", name.topic, name.index));
    let is_former = |entry: &String| evidence::internal::log_replaced_by_move(entry) == Some(&log);
    nodes.log_dirs(member).into_iter().find_map(|root| {
        let entry = disk.list(&root).ok()?.into_iter().find(is_former)?;
        Some(format!("{root}/{entry}"))
    })
}

/// The same for a whole disk: none while the operator must wait. If it may, the member's logs stop counting as copies.
pub(crate) fn may_replace_disk(member: usize, nodes: &Nodes, view: &ClusterView) -> Option<bool> {
    let (decision, reset_logs) = may_lose_a_disk(member, |_| true, nodes, view);
    if decision == Decision::MayStart {
        reset_logs.into_iter().for_each(|partition| nodes.mark_log_reset(member, partition));
    }
    (decision != Decision::MustWait).then_some(decision == Decision::MayStart)
}

/// False between the start of a process and the opening of the log, when it is unknown whether the log will be
/// truncated.
fn is_settled(member: usize, name: &PartitionName, nodes: &Nodes, view: &ClusterView) -> bool {
    !nodes.is_running(member) || view.has_opened(nodes.node(member).name(), name)
}

fn is_replica(member: usize, state: &PartitionState, nodes: &Nodes) -> bool {
    nodes.broker(member).is_some_and(|id| state.replicas.contains(&id))
}

/// Is there another replica that is up, in sync and unhurt?
fn has_good_copy_beside(member: usize, name: &PartitionName, state: &PartitionState, nodes: &Nodes) -> bool {
    others_in_sync(member, name, state, nodes).any(|other| nodes.is_up(other))
}

/// False if a reassignment that only removes replicas would keep `member` and no good copy. A removed replica
/// repairs the one that stays only if it is up when the damage is found, and the limits do not protect it.
fn keeps_a_good_copy(member: usize, name: &PartitionName, state: &PartitionState, nodes: &Nodes) -> bool {
    nodes.reassignments.iter().filter(|reassign| reassign.topic == name.topic).all(|reassign| {
        let stays = |id: &BrokerId| reassign.to.contains(&id.0.cast_unsigned());
        let is_kept = |member| nodes.broker(member).is_some_and(|id| stays(&id));
        let only_removes = state.replicas.iter().filter(|id| stays(id)).count() == reassign.to.len();
        !only_removes || !is_kept(member) || others_in_sync(member, name, state, nodes).any(is_kept)
    })
}

/// Other replicas that are in sync and unhurt. The metadata can list a wiped replica as in sync before it has caught
/// up: if it was eligible, or about to join.
fn others_in_sync<'a>(
    member: usize,
    name: &'a PartitionName,
    state: &'a PartitionState,
    nodes: &'a Nodes,
) -> impl Iterator<Item = usize> + 'a {
    let others = state.in_sync.iter().filter_map(|&id| nodes.member_of(id)).filter(move |&other| other != member);
    others.filter(move |&other| {
        let (disk, directory) = (nodes.node(other).disk(), nodes.log_directory(other, name));
        let caught_up_at = nodes.broker(other).and_then(|id| state.caught_up_at.get(&id));
        let is_empty = nodes.log_reset_at(other, name).is_some_and(|reset| caught_up_at.is_none_or(|at| *at <= reset));
        !is_empty && disk.has_directory(&directory) && !has_damage(other, name, state, nodes)
    })
}

/// A broker may not notice that `damaged_file` has changed a segment, and rejoin the in-sync set with it.
fn has_damage(member: usize, name: &PartitionName, state: &PartitionState, nodes: &Nodes) -> bool {
    let reset_at = nodes.broker(member).and_then(|id| state.reset_at.get(&id));
    nodes.node(member).disk().is_hurt(&nodes.log_directory(member, name))
        || nodes.segment_damaged_at(member, name).is_some_and(|damaged| reset_at.is_none_or(|at| *at < damaged))
}
