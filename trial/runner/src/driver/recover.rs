//! Step 3: heals the faults and checks that the cluster recovers.
//!
//! ```text
//! heal ─▶ converge with some nodes left broken ─▶ converge with all nodes ─▶ read every record ─▶ inspect the disks
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use evidence::{NodeName, What};
use invariants::Clue;
use model::Time;
use parking_lot::Mutex;
use scenarios::{Change, ChangeKind, ExtendedKind, Scenario};

use super::Simulation;
use super::degraded::{self, Conditions};
use super::drive::Workload;
use crate::faults::{intact_records, operator, restart_if_failed};
use crate::nodes::{Role, stored_logs};
use crate::workload::tasks::{self, Probed, ReadAll, end_offsets, probe, read_all};
use crate::workload::{clients, job, worker};

/// How long the cluster may take to converge, unless the scenario sets `quiet.within`.
const CONVERGENCE_DEFAULT: Duration = Duration::from_secs(60);
const CONVERGENCE_POLL: Duration = Duration::from_millis(250);

/// How long a producer's last records, or an administrative change, may take after the faults are healed.
const IN_FLIGHT_MAX: Duration = Duration::from_secs(30);

/// How long a client may take to read every record.
const READING_MAX: Duration = Duration::from_secs(120);

/// Idle time after the last write, in which brokers report that no request is left waiting.
const IDLE: Duration = Duration::from_secs(3);

/// The same with consumer groups: long enough to tell a stable group from one that keeps rebalancing.
const IDLE_WITH_GROUPS: Duration = Duration::from_secs(18);

/// The share of a run's time limit that is set aside for this step.
pub(super) fn duration_max(scenario: &Scenario) -> Duration {
    let readings = 2 + scenario.workers.len() as u32;
    operator::FINISHING_MAX + 2 * IN_FLIGHT_MAX + 2 * convergence_max(scenario) + readings * READING_MAX
}

/// Runs the whole step. A failed check is recorded and the next one follows, unless it depends on the first.
pub async fn recover(simulation: &mut Simulation, mut workload: Workload) {
    let conditions = Conditions::of(&workload.nodes);
    heal(simulation, &mut workload);
    let is_operator_done = workload.operator.finish(&simulation.world).await;
    simulation.miss_all(workload.operator.problems(), &Clue::UnfinishedProcedure);
    if !is_operator_done {
        return;
    }
    converge(simulation, &mut workload, &conditions).await;

    let drained = drain_pipelines(&simulation.scenario, &workload).await;
    simulation.miss_all(drained.err(), &Clue::OpenTransaction { producer: None, since: Time::ZERO });
    drain_workers(simulation, &workload).await;
    let has_groups = simulation.scenario.consumers.iter().any(|consumer| consumer.group.is_some());
    simulation.world.sleep(if has_groups { IDLE_WITH_GROUPS } else { IDLE }).await;
    let read = read_everything(simulation, &workload).await;
    match simulation.progress.last_reader {
        Some(_) => simulation.miss_all(read.err(), &Clue::Assignment { group: None, seen: simulation.world.now() }),
        None => simulation.progress.missed.extend(read.err()),
    }

    if simulation.scenario.operator_faults().next().is_some() {
        workload.operator.inspect(&workload.nodes);
    } else if simulation.scenario.all_faults().iter().any(|fault| matches!(fault.kind, ExtendedKind::DamagedFile(_))) {
        simulation.world.note(intact_records::inspect(&workload.nodes, &simulation.monitor.view()));
    }
    let topics = simulation.monitor.topics();
    stored_logs::record_all(&workload.nodes, |name| topics.get(name).copied());
}

fn heal(simulation: &mut Simulation, workload: &mut Workload) {
    workload.faults.heal(&mut workload.nodes, &simulation.monitor.view());
    simulation.progress.has_consumer_slept = workload.faults.has_consumer_slept;
    simulation.world.stop_buggify();
    simulation.world.note(What::Note { text: "the workload ends; all faults are healed".into() });
}

/// Stops the producers, and waits for the cluster to converge: first without the nodes that stay broken, then whole.
async fn converge(simulation: &mut Simulation, workload: &mut Workload, conditions: &Conditions) {
    let Simulation { world, scenario, recorder, monitor, .. } = &*simulation;
    let broken = degraded::break_nodes(scenario, &workload.nodes, &monitor.view(), conditions, recorder);
    let mut unfinished = workload.changes.wait(world, IN_FLIGHT_MAX).await;
    workload.context = workload.context.without(&deleted_topics(scenario));
    let is_producer = |role: Role| matches!(role, Role::Producer(_));
    clients::wait_for(&workload.nodes, is_producer, IN_FLIGHT_MAX).await;
    clients::end(&workload.nodes, is_producer, recorder);
    job::end_all(world, &workload.jobs, IN_FLIGHT_MAX).await;
    if let Some(broken) = broken {
        let converged = wait_for_convergence(simulation, workload, &broken).await;
        simulation.progress.missed.extend(converged.err());
        degraded::heal(&mut workload.nodes, &simulation.monitor.view());
        unfinished = workload.changes.wait(&simulation.world, IN_FLIGHT_MAX).await;
    }
    simulation.miss_all(unfinished, &Clue::UnfinishedOrder);
    let converged = wait_for_convergence(simulation, workload, &BTreeSet::new()).await;
    simulation.progress.missed.extend(converged.err());
}

/// Waits until all servers but `broken` agree, and each available partition has accepted and served a record. A server
/// that stops with an error meanwhile is restarted.
///
/// An invariant reports a cluster that does not converge. This reports only a record that cannot be read back.
async fn wait_for_convergence(
    simulation: &Simulation,
    workload: &Workload,
    broken: &BTreeSet<usize>,
) -> Result<(), String> {
    let Simulation { world, scenario, monitor, .. } = simulation;
    let nodes = &workload.nodes;
    let core: Vec<usize> =
        nodes.servers().filter(|member| !broken.contains(member) && !nodes.is_held(*member)).collect();
    let names = core.iter().map(|&member| NodeName(nodes.node(member).name().into()));
    world.note(What::QuietBegan { core: names.collect() });
    let probes: Arc<Mutex<BTreeMap<_, Probed>>> = Arc::default();
    let (context, shared) = (workload.context.clone(), probes.clone());
    let prober = tasks::start(world, tasks::PROBE, move |host| probe(host, context.clone(), shared.clone()));
    let unread = || {
        let probes = probes.lock();
        probes.iter().find(|(_, probed)| **probed == Probed::Written).map(|(partition, _)| partition.to_string())
    };
    let within = convergence_max(scenario);
    let deadline = world.now() + within;
    loop {
        let view = monitor.view();
        let down = core.iter().filter(|&&member| !restart_if_failed(member, nodes, &view)).count();
        if deadline <= world.now() || down == 0 && monitor.has_converged() && unread().is_none() {
            break;
        }
        world.sleep(CONVERGENCE_POLL).await;
    }
    prober.crash();
    world.note(What::QuietEnded);
    let Some(partition) = unread() else { return Ok(()) };
    Err(format!(
        "{partition} accepted a record but did not serve it within {} s after the faults ended",
        within.as_secs()
    ))
}

/// Lets the pipelines process their remaining input. They take turns, since one may read what another writes.
async fn drain_pipelines(scenario: &Scenario, workload: &Workload) -> Result<(), String> {
    let Workload { nodes, context, pipeline_ends, .. } = workload;
    for plan in &scenario.pipelines {
        // Pipelines with the same name share the work.
        let same_name = || scenario.pipelines.iter().zip(pipeline_ends).filter(|(other, _)| other.name == plan.name);
        if same_name().all(|(_, ends)| ends.borrow().is_some()) {
            continue;
        }
        let (context, input) = (context.clone(), vec![plan.from.clone()]);
        let list_offsets = move |host| end_offsets(host, context.clone(), input.clone());
        let offsets = tasks::run(&nodes.world, tasks::PROBE, READING_MAX, list_offsets).await.map(Arc::new);
        same_name().for_each(|(_, ends)| _ = ends.send_replace(offsets.clone()));
        let has_name =
            |role| matches!(role, Role::Pipeline(number) if scenario.pipelines[number as usize - 1].name == plan.name);
        if !clients::wait_for(nodes, has_name, READING_MAX).await {
            let (name, seconds) = (&plan.name, READING_MAX.as_secs());
            return Err(format!("pipeline {name} had not processed everything {seconds} s after the faults ended"));
        }
    }
    Ok(())
}

/// Lets the share groups finish their records, and then stops their workers. An invariant judges the remaining lag.
async fn drain_workers(simulation: &Simulation, workload: &Workload) {
    for plan in simulation.scenario.workers.iter().filter(|plan| plan.lasts.is_none()) {
        let (context, plan) = (workload.context.clone(), plan.clone());
        let measure = move |host| worker::measure_lag(host, context.clone(), plan.clone(), READING_MAX);
        tasks::run(&simulation.world, tasks::PROBE, 2 * READING_MAX, measure).await;
    }
    clients::end(&workload.nodes, |role| matches!(role, Role::Worker(_)), &simulation.recorder);
}

/// Reads every partition with a new consumer, then waits until the scenario's consumers have reached the same offsets.
async fn read_everything(simulation: &mut Simulation, workload: &Workload) -> Result<(), String> {
    let (nodes, seconds) = (&workload.nodes, READING_MAX.as_secs());
    let context = workload.context.clone();
    let read = tasks::run(&nodes.world, tasks::AUDITOR, READING_MAX, move |host| read_all(host, context.clone())).await;
    let Some(ReadAll { process, ends }) = read else {
        return Err(format!("not everything could be read within {seconds} s after the faults ended"));
    };
    simulation.progress.last_reader = Some(process);

    workload.consumer_ends.send_replace(Some(Arc::new(ends)));
    let is_consumer = |role: Role| matches!(role, Role::Consumer(_));
    if clients::wait_for(nodes, is_consumer, READING_MAX).await {
        return Ok(());
    }
    let running = (0..).zip(nodes.roles()).filter(|(member, role)| is_consumer(**role) && nodes.is_running(*member));
    let details: Vec<String> = running.filter_map(|(member, _)| nodes.waiting_for(member)).collect();
    let details = if details.is_empty() { String::new() } else { format!(" ({})", details.join("; ")) };
    Err(format!("a consumer had not read everything {seconds} s after the faults ended{details}"))
}

fn deleted_topics(scenario: &Scenario) -> BTreeSet<&str> {
    let deletions = scenario.changes.iter().filter(|change| matches!(change.kind, ChangeKind::DeleteTopic(_)));
    deletions.filter_map(Change::topic).collect()
}

fn convergence_max(scenario: &Scenario) -> Duration {
    scenario.quiet.within.map_or(CONVERGENCE_DEFAULT, |span| span.0)
}
