//! Faults at a step: a write, a sync or a message.
//!
//! Fault model. A server crashes or loses power instead of taking the step, and restarts a second later. A write or
//! sync fails once, and a server that gives up because of it is restarted. A message of any node is lost, with its
//! connection. A server is isolated for long enough to lose its session. The workload lasts until the cluster has had
//! time to recover, so that a second fault can hit the recovery. The user's applications count as servers.
//!
//! Applications also get each [`Variant`]. Their timeouts are unknown, so the long ones last over a minute, in which
//! the applications' workload goes on. No second fault is placed after one of those.

use std::mem::discriminant;
use std::time::Duration;

use evidence::What;
use model::sorted::SortedSet;
use sim::digest::fingerprint;
use sim::{Links, NodeIndex, Step, StepResult, Survivors};

use super::{Forks, State};
use crate::driver::Simulation;
use crate::driver::drive::Workload;
use crate::driver::monitor::Monitor;
use crate::faults::{restart_after_disk_error, start_if_allowed};
use crate::fork::{Fork, Placed, StepFault, Variant};
use crate::nodes::Nodes;

const DOWN: Duration = Duration::from_secs(1);
const ISOLATED: Duration = Duration::from_secs(10);
const LONG: Duration = Duration::from_secs(75);
/// A long run is slow, so long faults other than the pause are placed only at the first few steps of each kind.
const LONG_REPEATS_MAX: u32 = 3;
/// How long the workload continues after a fault has ended.
const RECOVERY: Duration = Duration::from_secs(5);
/// How often a server that may not start yet is checked.
const START_POLL: Duration = Duration::from_millis(100);

/// A fault that has hit, and is yet to be traced and ended.
pub(super) struct Hit {
    fault: StepFault,
    variant: Variant,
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
            if !is_listed && !branch.forks.iter().any(|fork| fork.placed().is_some_and(|placed| placed.step == number))
            {
                return StepResult::Proceed;
            }
            let Some(placed) = forks.0.state.lock().take_step(number, (node, server), step, &nodes) else {
                return StepResult::Proceed;
            };
            // Outside the lock, since a crash is a trace event.
            let hit = Hit::inject(placed, node, server, step, &nodes, &monitor);
            forks.0.state.lock().hits.push(hit);
            forks.0.due.notify_one();
            if matches!(placed.fault, StepFault::DiskError | StepFault::LostMessage) {
                StepResult::Fail
            } else {
                StepResult::Proceed
            }
        });
    }
}

impl State {
    /// The fault that is placed at this step, if any.
    fn take_step(
        &mut self,
        number: u64,
        (node, server): (NodeIndex, Option<usize>),
        step: Step<'_>,
        nodes: &Nodes,
    ) -> Option<Placed> {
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
        let is_here = |fork: &mut Fork| fork.placed().is_some_and(|placed| placed.step == number);
        let here = self.branch.forks.extract_if(.., is_here).next();
        let application = server.filter(|&member| nodes.is_application(member));
        let can_hit = |placed: Placed| match placed.variant {
            Variant::Plain => applies(&placed.fault),
            Variant::Pause => application.is_some(),
            Variant::Keeps(_) | Variant::Long | Variant::Split => application.is_some() && applies(&placed.fault),
        };
        if let Some((fork, placed)) = here.as_ref().and_then(|fork| Some((fork, fork.placed()?))) {
            if can_hit(placed) {
                self.recovery = SortedSet::from([fingerprint(&(placed.name, node))]);
                self.messages.clear();
                self.branch.list_placements &= !placed.variant.is_long();
                return Some(placed);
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
            let disk = nodes.node(application?).disk();
            let (has_writes, has_names) = (disk.has_unsynced_writes(), disk.has_unsynced_names());
            let peer = if let Step::Send { to, .. } = step { Some(to) } else { None };
            let occurrences = self.occurrences.entry(fingerprint(&(node, discriminant(&step), peer))).or_default();
            *occurrences += 1;
            let is_early = *occurrences <= LONG_REPEATS_MAX;
            let matters = |placed: Placed| match placed.variant {
                Variant::Keeps(Survivors::Names) => has_writes && has_names,
                Variant::Keeps(Survivors::Half) => has_writes,
                Variant::Keeps(_) => has_writes || has_names,
                Variant::Split => is_early && peer.is_some_and(|peer| applications(nodes).contains(&peer)),
                Variant::Long => is_early,
                Variant::Pause | Variant::Plain => true,
            };
            placements.forks.extend(Fork::variants(number, |placed| can_hit(placed) && matters(placed)));
        }
        None
    }
}

fn applications(nodes: &Nodes) -> Vec<NodeIndex> {
    nodes.indexes(&Vec::from_iter((0..nodes.roles().len()).filter(|&member| nodes.is_application(member))))
}

impl Hit {
    fn inject(
        Placed { name: fault_name, fault, variant, .. }: Placed,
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
        let description = format!("{fault_name} at {action}: {}", name(node));
        monitor.expect_fault();
        let mut partition = None;
        match (fault, server) {
            (StepFault::Crash, Some(server)) => nodes.node(server).crash(),
            (StepFault::PowerLoss, Some(server)) => match variant {
                Variant::Keeps(survivors) => nodes.node(server).power_loss_with(survivors),
                _ => nodes.node(server).power_loss(),
            },
            (StepFault::Isolation, Some(server)) if variant == Variant::Pause => nodes.node(server).pause(),
            (StepFault::DiskError, _) => monitor.expect_disk_error(name(node)),
            (StepFault::Isolation, _) => {
                let others = if variant == Variant::Split {
                    applications(nodes)
                } else {
                    all.iter().map(sim::Node::index).collect()
                };
                partition = Some(nodes.world.network().partition(&Links::both_ways(&[node], &others)));
            }
            (StepFault::Crash | StepFault::PowerLoss | StepFault::LostMessage, _) => {}
        }
        Hit { fault, variant, server, partition, description }
    }

    /// Traces the fault, and ends it in due time.
    pub(super) fn follow_up(self, simulation: &Simulation, workload: &mut Workload) {
        let Hit { fault, variant, server, partition, description } = self;
        let lasts = match fault {
            _ if variant.is_long() => LONG,
            StepFault::Crash | StepFault::PowerLoss | StepFault::DiskError => DOWN,
            StepFault::LostMessage => Duration::ZERO,
            StepFault::Isolation => ISOLATED,
        };
        let (id, nodes, monitor) = (workload.faults.take_id(), workload.nodes.clone(), simulation.monitor.clone());
        simulation.world.note(What::FaultBegan { id, text: description });
        let end = simulation.world.now() + lasts + RECOVERY;
        workload.last_until(end);
        if variant.is_long() {
            let planned = &mut *simulation.applications.workload_ends.lock();
            *planned = end.max(*planned);
        }
        simulation.world.spawn(async move {
            nodes.world.sleep(lasts).await;
            partition.into_iter().for_each(|partition| nodes.world.network().lift(partition));
            server.into_iter().filter(|_| variant == Variant::Pause).for_each(|server| nodes.node(server).resume());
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
