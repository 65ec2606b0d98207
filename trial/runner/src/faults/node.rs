//! Faults of nodes, done and undone.

use evidence::Recorder;
use scenarios::{NodeFault, Reconfigure};
use sim::ProcessId;

use super::damage_limits::{self, Decision};
use super::{FaultContext, Injected};
use crate::nodes::Nodes;
use crate::view::ClusterView;

pub(super) enum Undo {
    /// Each with the process that the fault has ended, or asked to stop.
    Start(Vec<(usize, Option<ProcessId>)>),
    Resume(Vec<usize>),
}

pub(super) fn begin(fault: &NodeFault, mut context: FaultContext<'_>) -> Injected {
    let mut members = context.choose_simulated(fault.of());
    let (nodes, recorder) = (&*context.nodes, context.recorder);
    if let NodeFault::Pause(_) = fault {
        members.retain(|&member| nodes.is_up(member));
        members.iter().for_each(|&member| nodes.node(member).pause());
        return Injected { targets: context.names(&members), undo: super::Undo::Node(Undo::Resume(members)) };
    }
    if let NodeFault::Reconfigure(Reconfigure { with, .. }) = fault {
        members.iter().for_each(|&member| nodes.configure(member, with));
    }
    // What is down suffers no more, and comes back when its own fault ends, as it is configured by then.
    members.retain(|&member| nodes.is_running(member));
    let stopped = members.iter().map(|&member| (member, nodes.node(member).process())).collect();
    for &member in &members {
        match fault {
            NodeFault::PowerLoss(_) => {
                nodes.power_loss(member, recorder);
                damage_limits::note_power_loss(member, nodes, context.view);
            }
            NodeFault::Restart(_) | NodeFault::Reconfigure(_) => stop(member, nodes, recorder),
            NodeFault::Crash(_) | NodeFault::Pause(_) => nodes.crash(member, recorder),
        }
    }
    Injected { targets: context.names(&members), undo: super::Undo::Node(Undo::Start(stopped)) }
}

fn stop(member: usize, nodes: &Nodes, recorder: &Recorder) {
    nodes.node(member).resume();
    nodes.stop(member, recorder);
}

impl Undo {
    /// Answers what must be asked for again: a server that was told to stop and has not, or may not come back yet.
    /// Other faults will start the nodes in `held`.
    pub(super) fn undo(self, held: &[usize], nodes: &Nodes, view: &ClusterView) -> Option<Undo> {
        match self {
            Undo::Start(mut rest) => {
                rest.retain(|&(member, stopped)| {
                    let has_restarted = nodes.node(member).process().is_some_and(|now| Some(now) != stopped);
                    !(has_restarted || held.contains(&member) || start_if_allowed(member, nodes, view))
                });
                (!rest.is_empty()).then_some(Undo::Start(rest))
            }
            Undo::Resume(members) => {
                members.iter().for_each(|&member| nodes.node(member).resume());
                None
            }
        }
    }

    /// Gives a server that is on its way down no more time.
    pub(super) fn finish_now(&self, nodes: &Nodes, recorder: &Recorder) {
        if let Undo::Start(members) = self {
            for &(member, _) in members.iter().filter(|(member, stopped)| nodes.node(*member).process() == *stopped) {
                nodes.crash(member, recorder);
            }
        }
    }

    /// The nodes that this fault keeps down.
    pub(super) fn held(&self, nodes: &Nodes) -> Vec<usize> {
        let Undo::Start(members) = self else { return Vec::new() };
        let has_not_restarted =
            |(member, stopped): &&(usize, _)| nodes.node(*member).process().is_none_or(|now| Some(now) == *stopped);
        members.iter().filter(has_not_restarted).map(|(member, _)| *member).collect()
    }
}

/// Starts what is down; false if that must wait.
pub(crate) fn start_if_allowed(member: usize, nodes: &Nodes, view: &ClusterView) -> bool {
    if nodes.is_running(member) {
        return false;
    }
    match damage_limits::may_start(member, nodes, view) {
        Decision::MustWait => return false,
        Decision::MustBeRepaired => nodes.node(member).disk().undo_damage(),
        Decision::MayStart => {}
    }
    nodes.start_if_down(member);
    true
}
