//! Faults at a step: a write, a sync or a message.
//!
//! Fault model. A server crashes or loses power instead of taking the step, and restarts a second later. A write or
//! sync fails once, and a server that gives up because of it is restarted. A message of any node is lost, with its
//! connection. A server is isolated for long enough to lose its session. The workload lasts until the cluster has had
//! time to recover, so that a second fault can hit the recovery. The user's applications count as servers.

use std::collections::BTreeSet;
use std::time::Duration;

use evidence::What;
use sim::digest::fingerprint;
use sim::{Links, NodeIndex, Step, StepResult};

use super::{Forks, State};
use crate::driver::Simulation;
use crate::driver::drive::Workload;
use crate::driver::monitor::Monitor;
use crate::faults::{restart_after_disk_error, start_if_allowed};
use crate::fork::{Fork, StepFault};
use crate::nodes::Nodes;

const DOWN: Duration = Duration::from_secs(1);
const ISOLATED: Duration = Duration::from_secs(10);
/// How long the workload continues after a fault has ended.
const RECOVERY: Duration = Duration::from_secs(5);
/// How often a server that may not start yet is checked.
const START_POLL: Duration = Duration::from_millis(100);

/// A fault that has hit, and is yet to be traced and ended.
pub(super) struct Hit {
    fault: StepFault,
    /// None for a client.
    server: Option<usize>,
    partition: Option<sim::Fault>,
    description: String,
}

impl Forks {
    /// Call it when the workload starts.
    pub(in crate::driver) fn watch_steps(&self, simulation: &Simulation, nodes: &Nodes) {
        let branch = self.0.state.lock().branch.clone();
        if !branch.list_placements && !branch.forks.iter().any(|fork| matches!(fork, Fork::Step { .. })) {
            return;
        }
        let (forks, nodes, monitor) = (self.clone(), nodes.clone(), simulation.monitor.clone());
        let applications = (0..nodes.roles().len()).filter(|&member| nodes.is_application(member));
        let with_disks: Vec<usize> = nodes.servers().chain(applications).collect();
        let mut number = 0;
        simulation.world.watch_steps(move |node, step| {
            number += 1;
            // What runs on a node that the operator holds is not a server.
            let is_server =
                |&member: &usize| nodes.node(member).index() == node && nodes.is_up(member) && !nodes.is_held(member);
            let server = with_disks.iter().copied().find(is_server);
            let is_listed = !branch.only_applications || server.is_some_and(|member| nodes.is_application(member));
            if !is_listed && !branch.forks.iter().any(|fork| matches!(*fork, Fork::Step { step, .. } if step == number))
            {
                return StepResult::Proceed;
            }
            let Some(fault) = forks.0.state.lock().take_step(number, node, server, step) else {
                return StepResult::Proceed;
            };
            // Outside the lock, since a crash is a trace event.
            let hit = Hit::inject(fault, node, server, step, &nodes, &monitor);
            forks.0.state.lock().hits.push(hit);
            forks.0.due.notify_one();
            if matches!(fault, StepFault::DiskError | StepFault::LostMessage) {
                StepResult::Fail
            } else {
                StepResult::Proceed
            }
        });
    }
}

impl State {
    /// The fault that is placed at this step, if any.
    fn take_step(&mut self, number: u64, node: NodeIndex, server: Option<usize>, step: Step<'_>) -> Option<StepFault> {
        if !self.is_workload_running {
            return None;
        }
        let applies = |fault: &StepFault| match (fault, step) {
            (StepFault::Crash | StepFault::PowerLoss, _) => server.is_some(),
            (StepFault::DiskError, Step::Write { .. } | Step::Sync { .. }) => server.is_some(),
            (StepFault::LostMessage, Step::Send { .. }) => true,
            (StepFault::Isolation, Step::Send { to, .. }) => server.is_some() && to != node,
            (StepFault::DiskError | StepFault::LostMessage | StepFault::Isolation, _) => false,
        };
        let is_here = |fork: &mut Fork| matches!(*fork, Fork::Step { step, .. } if step == number);
        let here = self.branch.forks.extract_if(.., is_here).next();
        if let Some(fork @ Fork::Step { fault, .. }) = &here {
            if applies(fault) {
                self.recovery = BTreeSet::from([fingerprint(&(fault, node))]);
                self.messages.clear();
                return Some(*fault);
            }
            self.fail(fork, "this kind of fault cannot hit that step");
        }
        let is_after_last = !self.branch.forks.iter().any(|fork| matches!(fork, Fork::Step { .. }));
        if self.branch.list_placements && is_after_last && StepFault::ALL.iter().any(applies) {
            let placements = &mut self.results.placements;
            match step {
                Step::Write { .. } => placements.writes += 1,
                Step::Sync { .. } => placements.syncs += 1,
                Step::Send { .. } if self.messages.insert(fingerprint(&(node, step))) => placements.messages += 1,
                Step::Send { .. } => {
                    placements.repeated_messages += 1;
                    return None;
                }
            }
            let faults = StepFault::ALL.into_iter().filter(applies);
            placements.forks.extend(faults.map(|fault| Fork::Step { step: number, fault }));
        }
        None
    }
}

impl Hit {
    fn inject(
        fault: StepFault,
        node: NodeIndex,
        server: Option<usize>,
        step: Step<'_>,
        nodes: &Nodes,
        monitor: &Monitor,
    ) -> Hit {
        let all = nodes.world.nodes();
        let name = |index| all.iter().find(|node| node.index() == index).map_or("a node", |node| node.name());
        let action = match step {
            Step::Write { path } => format!("a write to {path}"),
            Step::Sync { path } => format!("a sync of {path}"),
            Step::Send { to, length } => format!("a message of {length} bytes to {}", name(to)),
        };
        let description = format!("{} at {action}: {}", fault.name(), name(node));
        monitor.expect_fault();
        let mut partition = None;
        match (fault, server) {
            (StepFault::Crash, Some(server)) => nodes.node(server).crash(),
            (StepFault::PowerLoss, Some(server)) => nodes.node(server).power_loss(),
            (StepFault::DiskError, _) => monitor.expect_disk_error(name(node)),
            (StepFault::Isolation, _) => {
                let others: Vec<NodeIndex> = all.iter().map(sim::Node::index).collect();
                partition = Some(nodes.world.network().partition(&Links::both_ways(&[node], &others)));
            }
            (StepFault::Crash | StepFault::PowerLoss | StepFault::LostMessage, _) => {}
        }
        Hit { fault, server, partition, description }
    }

    /// Traces the fault, and ends it in due time.
    pub(super) fn follow_up(self, simulation: &Simulation, workload: &mut Workload) {
        let Hit { fault, server, partition, description } = self;
        let lasts = match fault {
            StepFault::Crash | StepFault::PowerLoss | StepFault::DiskError => DOWN,
            StepFault::LostMessage => Duration::ZERO,
            StepFault::Isolation => ISOLATED,
        };
        let (id, nodes, monitor) = (workload.faults.take_id(), workload.nodes.clone(), simulation.monitor.clone());
        simulation.world.note(What::FaultBegan { id, text: description });
        workload.last_until(simulation.world.now() + lasts + RECOVERY);
        simulation.world.spawn(async move {
            nodes.world.sleep(lasts).await;
            partition.into_iter().for_each(|partition| nodes.world.network().lift(partition));
            let is_over = |server: usize| match fault {
                StepFault::Crash | StepFault::PowerLoss => {
                    nodes.is_running(server) || start_if_allowed(server, &nodes, &monitor.view())
                }
                StepFault::DiskError => restart_after_disk_error(server, &nodes, &monitor.view()),
                StepFault::LostMessage | StepFault::Isolation => true,
            };
            while !server.is_none_or(is_over) {
                nodes.world.sleep(START_POLL).await;
            }
            nodes.world.note(What::FaultEnded { id });
        });
    }
}
