//! One session of `trial serve`: the steps of a run, with a gateway for external clients and a loop for commands.

use std::net::SocketAddr;
use std::time::Duration;

use invariants::Outcome;
use scenarios::{Scenario, Span};

use super::gateway::{self, Commands};
use super::{Command, Gate, control, resume};
use crate::cluster;
use crate::nodes::Role;
use crate::results::Finished;
use crate::run::drive::Workload;
use crate::run::{Clients, Options, Simulation, recover, setup, simulate};
use crate::workload::clients;

/// Replaces the scenario's duration: in practice a session lasts until it is stopped.
const SESSION_MAX: Duration = Duration::from_secs(30 * 24 * 3_600);

/// Runs a scenario for the external clients that connect through `gate`, until it receives [`Command::Stop`].
pub fn run(scenario: &Scenario, seed: u64, options: &Options, gate: Gate) -> Finished {
    let is_resumed = gate.outside.is_resumed();
    let mut scenario = if is_resumed { resume::cluster_only(scenario) } else { scenario.clone() };
    scenario.cluster.duration = Some(Span(SESSION_MAX));
    let clients = Clients::External { epoch: gate.epoch };
    let mut finished =
        simulate(&scenario, seed, options, clients, async move |simulation| steps(simulation, gate).await);
    if is_resumed {
        // The invariants assume that they have seen every log from its first record.
        finished.violation = None;
        for verdict in finished.run.verdicts.iter_mut().filter(|verdict| verdict.outcome == Outcome::Broken) {
            verdict.outcome = Outcome::Unknown;
            verdict.detail = "not checked: the session started on stored disks".into();
        }
    }
    finished
}

async fn steps(simulation: &mut Simulation, mut gate: Gate) -> Result<(), String> {
    let mut plans = cluster::plans(&simulation.scenario.cluster);
    let listeners = cluster::open_outside(&mut plans, &gate.brokers);
    gate.outside.mount(&plans.iter().map(|plan| simulation.world.node(&plan.name)).collect::<Vec<_>>());
    let cluster = setup::start_cluster(simulation, plans).await?;
    let mut workload = Workload::start(simulation, cluster);

    let (addresses, is_checked) = (gate.brokers.clone(), gate.is_checked);
    let mut commands = gateway::open(&mut workload.nodes, listeners, gate);
    handle_commands(simulation, &mut workload, &mut commands, &addresses).await;
    workload.end_now(simulation);
    // Without the gateway, simulated time no longer waits for real time.
    clients::end(&workload.nodes, |role| role == Role::Gateway, &simulation.recorder);
    if is_checked {
        recover::recover(simulation, workload).await;
    }
    Ok(())
}

/// Injects the scenario's faults and executes commands, until one of them is [`Command::Stop`].
async fn handle_commands(
    simulation: &Simulation,
    workload: &mut Workload,
    commands: &mut Commands,
    addresses: &[SocketAddr],
) {
    loop {
        let request = tokio::select! {
            biased;
            request = commands.next() => Some(request),
            () = workload.next_fault() => None,
        };
        let Some(view) = workload.step(simulation) else { return };
        let Some((number, command)) = request else { continue };
        let active_faults = match command {
            Command::Stop => return,
            Command::Status => Ok(workload.faults.active_faults()),
            Command::GoOn { now } => {
                simulation.world.catch_up_with(now);
                Ok(workload.faults.active_faults())
            }
            Command::Heal => {
                workload.faults.end_all(&mut workload.nodes, &view);
                Ok(Vec::new())
            }
            Command::Fault { fault, lasts } => {
                control::fault(&fault, lasts, &simulation.scenario, &view).map(|fault| {
                    workload.inject(simulation, fault, &view);
                    workload.faults.active_faults()
                })
            }
        };
        commands
            .answer(number, active_faults.map(|faults| control::status(&workload.nodes, &view, addresses, &faults)));
    }
}
