//! Faults of disks, done and undone.

use evidence::{Excuse, Harm};
use scenarios::{Atlas, DeadDisk, DiskError, DiskFault, FrozenDisk, Lies, LogDir, Operation, Sectors, SlowDisk, Wiped};
use sim::{DiskState, Scope};

use super::damage_limits::{self, Decision};
use super::{FaultContext, Injected};
use crate::nodes::Nodes;
use crate::view::ClusterView;

pub(super) enum Undo {
    Free(Vec<usize>),
    StopFailing(sim::Operation, Vec<usize>),
    Resume(Vec<usize>),
    /// Nodes and directories.
    Thaw(Vec<(usize, String)>),
    /// With the factor of the fault.
    RestoreSpeed(u32, Vec<usize>),
    /// What is hurt stays so, but an operator takes care of the nodes that gave up.
    RestartIfFailed(Vec<usize>),
    StopCorrupting(Vec<usize>),
    /// They are dark, and shall come back with empty disks.
    ReplaceDisk(Atlas, Option<LogDir>, Vec<usize>),
    Reattach(Vec<usize>),
    /// Their disk is in its place again, and they shall be started with it.
    Restart(Vec<usize>),
}

pub(super) fn begin(fault: &DiskFault, mut context: FaultContext<'_>) -> Injected {
    let mut members = context.choose(fault.of());
    let disk = |member: usize, context: &FaultContext<'_>| context.nodes.node(member).disk().clone();
    let undo = match fault {
        DiskFault::Full(_) => {
            members.iter().for_each(|&member| context.nodes.fill_disk(member));
            Undo::Free(members.clone())
        }
        DiskFault::Quota(_) => {
            members.iter().for_each(|&member| disk(member, &context).exhaust_quota());
            Undo::Free(members.clone())
        }
        DiskFault::NoInodes(_) => {
            members.iter().for_each(|&member| disk(member, &context).exhaust_inodes());
            Undo::Free(members.clone())
        }
        DiskFault::Error(DiskError { on, chance, log_dir, .. }) => {
            let operation = match on {
                Operation::Read => sim::Operation::Read,
                Operation::Write => sim::Operation::Write,
                Operation::Sync => sim::Operation::Sync,
            };
            for &member in &members {
                if let Some(log_dir) = log_dir {
                    let scope = Scope::Directories(vec![context.nodes.log_dir(member, log_dir)]);
                    disk(member, &context).fail_only_in(operation, scope);
                }
                match chance {
                    None => disk(member, &context).fail_next(operation, 1),
                    Some(chance) => {
                        let stream = context.own_stream(member);
                        disk(member, &context).fail_by_chance(operation, chance.as_f64(), stream);
                    }
                }
            }
            Undo::StopFailing(operation, members.clone())
        }
        DiskFault::Dead(DeadDisk { log_dir, .. }) => {
            for &member in &members {
                let dying = directories(log_dir.as_ref(), member, context.nodes);
                dying.iter().for_each(|directory| disk(member, &context).die(directory));
            }
            Undo::Reattach(members.clone())
        }
        DiskFault::Stalled(_) => {
            members.iter().for_each(|&member| disk(member, &context).stall());
            Undo::Resume(members.clone())
        }
        DiskFault::Slow(SlowDisk { times, .. }) => {
            members.iter().for_each(|&member| disk(member, &context).set_slowness(*times));
            Undo::RestoreSpeed(*times, members.clone())
        }
        DiskFault::Rot(Sectors { topic, sectors, atlas, .. }) => {
            for &member in &members {
                let scope = of_topic(scope(*atlas, member, &mut context), topic.as_deref(), member, &context);
                disk(member, &context).rot(&scope, *sectors, context.stream);
            }
            Undo::RestartIfFailed(members.clone())
        }
        DiskFault::Unreadable(Sectors { topic, sectors, atlas, .. }) => {
            for &member in &members {
                let scope = of_topic(scope(*atlas, member, &mut context), topic.as_deref(), member, &context);
                disk(member, &context).make_unreadable(&scope, *sectors, context.stream);
            }
            Undo::RestartIfFailed(members.clone())
        }
        DiskFault::LostWrites(lies) => {
            corrupt_writes(lies, Harm::Lost, &members, &mut context);
            Undo::StopCorrupting(members.clone())
        }
        DiskFault::MisdirectedWrites(lies) => {
            corrupt_writes(lies, Harm::Misdirected, &members, &mut context);
            Undo::StopCorrupting(members.clone())
        }
        DiskFault::Wiped(Wiped { atlas, log_dir, .. }) => {
            // A voter's votes are only on its disk, in the first log directory.
            members.retain(|&member| match log_dir {
                Some(log_dir) => {
                    context.nodes.log_dirs(member).first() != Some(&context.nodes.log_dir(member, log_dir))
                }
                None if *atlas == Atlas::Off && !context.spare_quorum => true,
                None if context.nodes.may_lose_quorum_state(member, context.view) => true,
                None => {
                    super::effects::avoid(Excuse::VoterDiskSpared, member, context.nodes);
                    false
                }
            });
            for &member in &members {
                context.nodes.power_loss(member, context.recorder);
                // Even if it keeps its disk, it may have lost records now, and the controller will not rely on it.
                if context.nodes.config(member).flush_policy == server::FlushPolicy::Os {
                    context.view.partitions().for_each(|(name, _)| context.nodes.mark_log_reset(member, name));
                }
            }
            Undo::ReplaceDisk(*atlas, log_dir.clone(), members.clone())
        }
    };
    Injected { targets: context.names(&members), undo: super::Undo::Disk(undo) }
}

pub(super) fn freeze(FrozenDisk { of, log_dir, .. }: &FrozenDisk, mut context: FaultContext<'_>) -> Injected {
    let (members, mut frozen) = (context.choose(of), Vec::new());
    for &member in &members {
        for directory in directories(log_dir.as_ref(), member, context.nodes) {
            context.nodes.node(member).disk().freeze(&directory);
            frozen.push((member, directory));
        }
    }
    Injected { targets: context.names(&members), undo: super::Undo::Disk(Undo::Thaw(frozen)) }
}

fn directories(only: Option<&LogDir>, member: usize, nodes: &Nodes) -> Vec<String> {
    only.map_or_else(|| nodes.log_dirs(member), |one| vec![nodes.log_dir(member, one)])
}

fn corrupt_writes(lies: &Lies, harm: Harm, members: &[usize], context: &mut FaultContext<'_>) {
    for &member in members {
        let scope = scope(lies.atlas, member, context);
        let stream = context.own_stream(member);
        context.nodes.node(member).disk().lie(scope, harm, lies.chance.as_f64(), stream);
    }
}

fn scope(atlas: Atlas, member: usize, context: &mut FaultContext<'_>) -> Scope {
    match atlas {
        Atlas::On => damage_limits::scope(member, context.nodes, context.view),
        Atlas::Off => {
            context.nodes.unprotect(member);
            Scope::Everything
        }
    }
}

/// The part of a scope that has the logs of one topic.
fn of_topic(scope: Scope, topic: Option<&str>, member: usize, context: &FaultContext<'_>) -> Scope {
    let Some(topic) = topic else { return scope };
    let logs = context.view.partitions().filter(|(name, _)| name.topic == topic);
    let directories = logs.map(|(name, _)| context.nodes.log_directory(member, &name));
    match scope {
        Scope::Everything => Scope::Directories(directories.collect()),
        Scope::Directories(allowed) => Scope::Directories(directories.filter(|one| allowed.contains(one)).collect()),
    }
}

impl Undo {
    /// Gives up the disks to which an active fault does the same.
    pub(super) fn leave_to(&mut self, active: &Undo, nodes: &Nodes) {
        match (self, active) {
            (Undo::Free(own), Undo::Free(others))
            | (Undo::Resume(own), Undo::Resume(others))
            | (Undo::StopCorrupting(own), Undo::StopCorrupting(others))
            | (Undo::Reattach(own), Undo::Reattach(others)) => own.retain(|member| !others.contains(member)),
            (Undo::StopFailing(operation, own), Undo::StopFailing(same, others)) if operation == same => {
                own.retain(|member| !others.contains(member));
            }
            (Undo::RestoreSpeed(_, own), Undo::RestoreSpeed(times, others)) => {
                let shared = own.extract_if(.., |member| others.contains(member));
                shared.for_each(|member| nodes.node(member).disk().set_slowness(*times));
            }
            _ => {}
        }
    }

    /// Answers what must be asked for again: a node that may not come back yet.
    pub(super) fn undo(self, nodes: &Nodes, view: &ClusterView) -> Option<Undo> {
        let each = |members: &[usize], repair: &dyn Fn(&DiskState)| {
            members.iter().for_each(|&member| repair(nodes.node(member).disk()));
        };
        let members = match self {
            Undo::Free(members) => {
                members.iter().for_each(|&member| nodes.free_disk(member));
                members
            }
            Undo::StopFailing(operation, members) => {
                each(&members, &|disk| disk.fail_no_more(operation));
                members
            }
            Undo::Resume(members) => {
                each(&members, &DiskState::go_on);
                members
            }
            Undo::Thaw(frozen) => {
                frozen.iter().for_each(|(member, directory)| nodes.node(*member).disk().thaw(directory));
                return None;
            }
            Undo::RestoreSpeed(_, members) => {
                each(&members, &|disk| disk.set_slowness(1));
                members
            }
            Undo::StopCorrupting(members) => {
                each(&members, &DiskState::tell_the_truth);
                each(&members, &DiskState::forget_cache);
                members
            }
            Undo::Reattach(members) => {
                each(&members, &DiskState::come_back);
                return Undo::Restart(members).undo(nodes, view);
            }
            Undo::Restart(members) => {
                let rest = without(members, |member| restart_after_disk_error(member, nodes, view));
                return (!rest.is_empty()).then_some(Undo::Restart(rest));
            }
            Undo::RestartIfFailed(members) => members,
            Undo::ReplaceDisk(atlas, log_dir, members) => {
                let rest = without(members, |member| replace_disk(atlas, log_dir.as_ref(), member, nodes, view));
                return (!rest.is_empty()).then_some(Undo::ReplaceDisk(atlas, log_dir, rest));
            }
        };
        let rest = without(members, |member| restart_if_failed(member, nodes, view));
        (!rest.is_empty()).then_some(Undo::RestartIfFailed(rest))
    }
}

fn without(members: Vec<usize>, is_done: impl Fn(usize) -> bool) -> Vec<usize> {
    members.into_iter().filter(|&member| !is_done(member)).collect()
}

/// Does what an operator would with a node that stopped with an error: removes its damaged logs and starts it. Returns
/// false if that must wait.
pub(crate) fn restart_if_failed(member: usize, nodes: &Nodes, view: &ClusterView) -> bool {
    // An application restarts by itself.
    if nodes.is_application(member) || !view.stopped_with_error(nodes.node(member).name()) {
        return true;
    }
    let disk = nodes.node(member).disk();
    match damage_limits::may_start(member, nodes, view) {
        Decision::MustWait => return false,
        Decision::MustBeRepaired => disk.undo_damage(),
        Decision::MayStart => {
            let logs = view.partitions().map(|(name, _)| name);
            let hurt = logs.filter(|log| damage_limits::is_hurt(member, log, nodes, view));
            hurt.for_each(|log| disk.remove_directory(&nodes.log_directory(member, &log)));
        }
    }
    nodes.start_if_down(member);
    true
}

/// Puts the disk back and restarts the broker. False if that must wait: another of its logs may be damaged.
pub(crate) fn restart_after_disk_error(member: usize, nodes: &Nodes, view: &ClusterView) -> bool {
    if !view.has_lost_directory(nodes.node(member).name()) {
        return restart_if_failed(member, nodes, view);
    }
    match damage_limits::may_start(member, nodes, view) {
        Decision::MustWait => return false,
        Decision::MustBeRepaired => nodes.node(member).disk().undo_damage(),
        Decision::MayStart => {}
    }
    nodes.node(member).crash();
    nodes.start_if_down(member);
    true
}

fn replace_disk(atlas: Atlas, log_dir: Option<&LogDir>, member: usize, nodes: &Nodes, view: &ClusterView) -> bool {
    if nodes.is_running(member) {
        return true;
    }
    let disk = nodes.node(member).disk();
    let replaced = log_dir.map(|log_dir| nodes.log_dir(member, log_dir));
    let (decision, reset_logs) = match (atlas, &replaced) {
        (Atlas::On, None) => damage_limits::may_lose_a_disk(member, |_| true, nodes, view),
        (Atlas::On, Some(replaced)) => {
            let is_lost = |log: &str| log.rsplit_once('/').is_some_and(|(root, _)| root == replaced);
            let (decision, reset_logs) = damage_limits::may_lose_a_disk(member, is_lost, nodes, view);
            (decision.max(damage_limits::may_start(member, nodes, view)), reset_logs)
        }
        (Atlas::Off, _) => (Decision::MayStart, Vec::new()),
    };
    match (decision, &replaced) {
        (Decision::MustWait, _) => return false,
        // It has a last copy: it keeps its disk, and whatever harm was done to it before is undone.
        (Decision::MustBeRepaired, _) => disk.undo_damage(),
        (Decision::MayStart, replaced) => {
            match replaced {
                None => disk.wipe(),
                Some(directory) => disk.wipe_directory(directory),
            }
            reset_logs.into_iter().for_each(|partition| nodes.mark_log_reset(member, partition));
        }
    }
    nodes.start_if_down(member);
    true
}
