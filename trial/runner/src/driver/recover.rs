//! Step 3: heals the faults and checks that the cluster recovers.
//!
//! ```text
//! heal ─▶ converge with some nodes left broken ─▶ converge with all nodes ─▶ read every record ─▶ inspect the disks
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use evidence::{Annotation, NodeName, Order, What};
use invariants::Clue;
use model::QuotaKey;
use model::Time;
use model::remote::RemoteEvent;
use model::sorted::{SortedMap, SortedSet};
use parking_lot::Mutex;
use scenarios::{
    Change, ChangeKind, FaultAction, FaultSpec, FlushPolicy, Scenario, SecurityAction, Spec, StoreFault, Throughput,
};

use super::Simulation;
use super::degraded::{self, Conditions};
use super::drive::Workload;
use super::{probes, setup};
use crate::cluster::claims;
use crate::cluster::{client_timeouts, convergence_max};
use crate::faults::{intact_records, operator, restart_if_failed};
use crate::nodes::{disk_use, leaks, stored_logs};
use crate::workload::clients::{Finishing, IN_FLIGHT_MAX, READING_MAX, Stage, Unfinished};
use crate::workload::consumer::EndOffsets;
use crate::workload::tasks::{self, Probed, ReadAll, probe, read_all};

const CONVERGENCE_POLL: Duration = Duration::from_millis(250);

/// Idle time after the last write, in which brokers report that no request is left waiting.
const IDLE: Duration = Duration::from_secs(3);

/// The same with consumer groups: long enough to tell a stable group from one that keeps rebalancing.
const IDLE_WITH_GROUPS: Duration = Duration::from_secs(18);

/// Time for a coordinator to commit the records that it has in flight. The comparison itself takes none.
const AUDIT: Duration = Duration::from_millis(50);

const SETTLING_MAX: Duration = Duration::from_secs(600);

/// A consumer that has received no record for this long has no backlog.
const READ_PAUSE_MAX: Duration = Duration::from_secs(5);

/// A leader that has uploaded nothing for this long has no backlog.
const UPLOAD_PAUSE_MAX: Duration = Duration::from_secs(1);

/// The share of a run's time limit that is set aside for this step.
pub(super) fn duration_max(scenario: &Spec) -> Duration {
    let readings = 1 + scenario.workers.len() as u32;
    let drain = crate::workload::application::finishing_max(scenario);
    let unprobed = if scenario.applications.is_empty() { Duration::ZERO } else { 3 * convergence_max(scenario) };
    let clients = client_timeouts(scenario);
    operator::finishing_max(scenario)
        + clients.delivery
        + clients.reading()
        + settling_time(scenario).map_or(Duration::ZERO, |wait| wait + SETTLING_MAX)
        + drain
        + probes::duration(scenario)
        + slowest_client(scenario)
        + unprobed
        + 5 * IN_FLIGHT_MAX
        + 2 * (convergence_max(scenario) + backlog_time_max(scenario))
        + readings * READING_MAX
        + final_read_max(scenario)
}

/// The properties of a member, such as tiny fetches, can make its backlog last long after the workload.
fn backlog_time_max(scenario: &Spec) -> Duration {
    if client_timeouts(scenario).reading().is_zero() { Duration::ZERO } else { SETTLING_MAX }
}

/// The final read shares the quota of the scenario's consumers.
fn final_read_max(scenario: &Spec) -> Duration {
    let changes = scenario.security.iter().flat_map(|security| &security.changes);
    let is_throttled = changes
        .filter_map(|change| change.action().ok())
        .any(|action| matches!(action, SecurityAction::Quota(_, QuotaKey::ConsumerByteRate, Some(_))));
    if is_throttled { 5 * READING_MAX } else { READING_MAX }
}

/// Runs the whole step. A failed check is recorded and the next one follows, unless it depends on the first.
pub async fn recover(simulation: &mut Simulation, mut workload: Workload) {
    let conditions = Conditions::of(&workload.nodes);
    heal(simulation, &mut workload);
    // Groups still have their members now.
    simulation.world.request_audit();
    let started = wait_for_real_servers(simulation, &workload).await;
    simulation.progress.missed.extend(started.err());
    let is_operator_done =
        workload.operator.finish(&simulation.world, operator::finishing_max(&simulation.scenario)).await;
    simulation.miss_all(workload.operator.problems(), &Clue::UnfinishedProcedure);
    if !is_operator_done {
        return;
    }
    converge(simulation, &mut workload, &conditions).await;
    abort_orphaned_transactions(simulation, &workload).await;
    let timeout = slowest_client(&simulation.scenario);
    if !timeout.is_zero() {
        simulation.world.sleep(timeout).await;
    }

    finish_clients(simulation, &mut workload, Stage::Converged, None).await;
    if !simulation.scenario.applications.is_empty() {
        let converged = wait_for_convergence(simulation, &workload, &SortedSet::new()).await;
        simulation.progress.missed.extend(converged.err());
    }
    let has_groups = simulation.scenario.consumers.iter().any(|consumer| consumer.group.is_some());
    let mut idle = if has_groups { IDLE_WITH_GROUPS } else { IDLE };
    if simulation.real.is_none() {
        idle =
            idle.saturating_sub(probes::after_faults(&simulation.world, &simulation.scenario, &workload.context).await);
    }
    simulation.world.sleep(idle.saturating_sub(IDLE)).await;
    let held = leaks::find(&workload.nodes, &workload.levels);
    simulation.world.sleep(IDLE).await;
    leaks::record_lasting(&workload.nodes, &workload.levels, &held);
    read_everything(simulation, &mut workload).await;
    simulation.read_logs_of_applications(&workload.context).await;

    if simulation.real.is_some() {
        return;
    }
    audit_coordinators(simulation).await;
    if let Some(wait) = settling_time(&simulation.scenario) {
        let (world, deadline) = (&simulation.world, simulation.world.now() + SETTLING_MAX);
        world.sleep(wait).await;
        // A leader uploads one segment at a time, and may still be working through thousands.
        while world.now() < deadline.min(simulation.monitor.last_upload() + UPLOAD_PAUSE_MAX) {
            world.sleep(wait).await;
        }
        world.note(Annotation::Remote(RemoteEvent::Settled).into());
    }
    if simulation.scenario.operator_faults().next().is_some() {
        workload.operator.inspect(&workload.nodes);
    } else if simulation.scenario.all_faults().iter().any(|fault| matches!(fault.kind, FaultAction::DamagedFile(_))) {
        simulation.world.note(intact_records::inspect(&workload.nodes, &simulation.monitor.view()));
    }
    let topics = simulation.monitor.topics();
    stored_logs::record_all(&workload.nodes, |name| topics.get(name).copied());
    simulation.progress.idle_servers = super::heap::IdleServer::all(&workload.nodes);
}

/// If they take long, a probe measures meanwhile when each partition takes writes again.
async fn wait_for_real_servers(simulation: &Simulation, workload: &Workload) -> Result<(), String> {
    if simulation.real.is_none() {
        return Ok(());
    }
    let mut started = std::pin::pin!(setup::wait_for_real_servers(&workload.nodes));
    tokio::select! {
        biased;
        result = &mut started => return result,
        () = simulation.world.sleep(2 * CONVERGENCE_POLL) => {}
    }
    let context = workload.context.without(&deleted_topics(&simulation.scenario));
    let prober =
        tasks::start(&simulation.world, tasks::PROBE, move |host| probe(host, context.clone(), Arc::default()));
    let result = started.await;
    prober.crash();
    result
}

/// How long the last transaction of a dead pipeline blocks consumers, or a member works on its last records, if
/// that is longer than the final reads wait.
fn slowest_client(scenario: &Spec) -> Duration {
    let mortal = scenario.pipelines.iter().filter(|plan| plan.lasts.is_some() || plan.during.is_some());
    mortal
        .filter_map(|plan| Some(plan.timeout?.0))
        .chain(scenario.consumers.iter().filter_map(|plan| Some(plan.works?.to)))
        .filter(|timeout| READING_MAX / 2 < *timeout)
        .max()
        .unwrap_or_default()
}

/// Does what an operator must do after an allowed loss, so that the rest of each log can be read and judged.
async fn abort_orphaned_transactions(simulation: &Simulation, workload: &Workload) {
    // A transaction counts as hanging only after its coordinator has timed out what it remembers of an older one.
    let deadline = simulation.world.now() + IN_FLIGHT_MAX;
    while simulation.world.now() < deadline {
        let (orphans, context) = (simulation.monitor.orphaned_transactions(), workload.context.clone());
        if orphans.is_empty() {
            return;
        }
        let abort = move |host| tasks::abort_if_hanging(host, context.clone(), orphans.clone());
        tasks::run(&simulation.world, tasks::AUDITOR, IN_FLIGHT_MAX, abort).await;
        simulation.world.sleep(CONVERGENCE_POLL).await;
    }
}

/// Does what an operator must do for a partition whose only in-sync replica lost its disk, if the controller
/// cannot know that another replica is complete. Only with `flush.policy=os`, or if the claims allow an unclean
/// election, is this recorded as an order, which can excuse a loss.
async fn elect_where_disks_were_replaced(simulation: &Simulation, workload: &Workload) {
    let (partitions, context) = (simulation.monitor.partitions_awaiting_election(), workload.context.clone());
    if partitions.is_empty() {
        return;
    }
    let names: Vec<String> = partitions.iter().map(|(topic, index)| format!("{topic}/{index}")).collect();
    let text = format!("the operator requests an unclean election of {}", names.join(", "));
    simulation.world.note(What::Note { text });
    if simulation.scenario.cluster.flush_policy == FlushPolicy::Os
        || claims::claims(&simulation.scenario).unclean_election
    {
        for (topic, index) in partitions.clone() {
            workload.admin_log.requested(Order::Rescue { topic, partitions: vec![index] });
        }
    }
    let elect = move |host| tasks::elect_unclean(host, context.clone(), partitions.clone());
    tasks::run(&simulation.world, tasks::AUDITOR, IN_FLIGHT_MAX, elect).await;
}

/// Lifts the throttle of a reassignment that could not copy its topic within the time for recovery.
async fn lift_slow_throttles(simulation: &Simulation, workload: &Workload) {
    let (nodes, view, within) = (&workload.nodes, simulation.monitor.view(), convergence_max(&simulation.scenario));
    for reassign in &nodes.reassignments {
        let Some(Throughput(bytes_per_second)) = reassign.throttle else { continue };
        let partitions = view.live_partitions().filter(|(name, _)| name.topic == reassign.topic);
        let bytes = partitions.map(|(name, state)| {
            let leader = state.leader.and_then(|leader| nodes.member_of(leader));
            let behind = state.replicas.len().saturating_sub(state.in_sync.len()) as u64;
            leader.map_or(0, |leader| behind * disk_use::of_log(nodes, leader, &name))
        });
        // A throttle lets a whole fetch pass, and then waits for as long as that would have taken.
        if bytes_per_second.saturating_mul(within.as_secs()) < 2 * bytes.sum::<u64>() {
            let log = &workload.admin_log;
            let order = log.requested(Order::LiftThrottle { topic: reassign.topic.clone() });
            let (context, topic) = (workload.context.clone(), reassign.topic.clone());
            let lift = move |host| tasks::lift_throttle(host, context.clone(), topic.clone());
            if tasks::run(&simulation.world, tasks::AUDITOR, IN_FLIGHT_MAX, lift).await.is_some() {
                log.completed(order);
            }
        }
    }
}

/// Has every coordinator compare its state with its log.
async fn audit_coordinators(simulation: &Simulation) {
    simulation.world.request_audit();
    simulation.world.sleep(AUDIT).await;
}

/// How long tiered storage may need to upload the last segments and find every orphan. None if it is too long to wait.
fn settling_time(scenario: &Spec) -> Option<Duration> {
    const LISTING_INTERVALS_MAX: u32 = 64;
    let late = |fault: &FaultSpec| match fault.kind {
        FaultAction::ObjectStore(StoreFault::LateWrites(by) | StoreFault::Slow(by)) => by.0,
        _ => Duration::ZERO,
    };
    let (config, late) = (scenario.cluster.node_config(), scenario.all_faults().iter().map(late).sum::<Duration>());
    let tiering = &config.added().tiering;
    let wait = tiering.task_interval * LISTING_INTERVALS_MAX + late.max(tiering.timeout) + IDLE;
    (tiering.is_enabled && wait <= SETTLING_MAX).then_some(wait)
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
    finish_clients(simulation, workload, Stage::Healed, None).await;
    if let Some(broken) = broken {
        let converged = wait_for_convergence(simulation, workload, &broken).await;
        simulation.progress.missed.extend(converged.err());
        degraded::heal(&mut workload.nodes, &simulation.monitor.view());
        unfinished = workload.changes.wait(&simulation.world, IN_FLIGHT_MAX).await;
    }
    // A change cannot finish while its partition waits for the operator.
    if !unfinished.is_empty() && !simulation.monitor.partitions_awaiting_election().is_empty() {
        elect_where_disks_were_replaced(simulation, workload).await;
        unfinished = workload.changes.wait(&simulation.world, IN_FLIGHT_MAX).await;
    }
    simulation.miss_all(unfinished, &Clue::UnfinishedOrder);
    let converged = wait_for_convergence(simulation, workload, &SortedSet::new()).await;
    simulation.progress.missed.extend(converged.err());
}

/// Waits until all servers but `broken` agree, and each available partition has accepted and served a record. A server
/// that stops with an error meanwhile is restarted.
///
/// An invariant reports a simulated cluster that does not converge. This reports a real one, and a record that cannot
/// be read back.
async fn wait_for_convergence(
    simulation: &Simulation,
    workload: &Workload,
    broken: &SortedSet<usize>,
) -> Result<(), String> {
    let Simulation { world, scenario, monitor, .. } = simulation;
    let nodes = &workload.nodes;
    let core: Vec<usize> =
        nodes.servers().filter(|member| !broken.contains(member) && !nodes.is_held(*member)).collect();
    let names: Vec<NodeName> = core.iter().map(|&member| NodeName(nodes.node(member).name().into())).collect();
    world.note(What::QuietBegan { core: names.clone() });
    let probes: Arc<Mutex<SortedMap<_, Probed>>> = Arc::default();
    let (mut context, shared) = (workload.context.clone(), probes.clone());
    // They may write all the time, so the cluster is judged only after they have stopped.
    let are_applications_running =
        !scenario.applications.is_empty() && workload.clients.iter().any(|kind| kind.stage == Stage::Converged);
    if !scenario.applications.is_empty() {
        // The user's code would read the probe records.
        context.topics = Arc::default();
        // Without them an idle cluster looks converged although its connections are dead, so it gets its full time.
        if are_applications_running && !(scenario.all_faults().is_empty() && scenario.quiet.leave.is_empty()) {
            world.sleep(convergence_max(scenario)).await;
        }
    }
    let probed = context.all_of(&Vec::from_iter(context.topics.keys().cloned()));
    let stall = || {
        let unwritten = probed.iter().find(|partition| !probes.lock().contains_key(*partition));
        simulation.real.as_ref()?.stall(&names).or(unwritten.map(|partition| format!("{partition} accepts no record")))
    };
    let has_converged = || if simulation.real.is_some() { stall().is_none() } else { monitor.has_converged() };
    let prober = tasks::start(world, tasks::PROBE, move |host| probe(host, context.clone(), shared.clone()));
    let unread = || {
        let probes = probes.lock();
        probes.iter().find(|(_, probed)| **probed == Probed::Written).map(|(partition, _)| partition.to_string())
    };
    let within = convergence_max(scenario);
    lift_slow_throttles(simulation, workload).await;
    let deadline = world.now() + within;
    // The replicas of a partition are never equal while a group commits to it without a pause.
    let is_committing_backlog = || {
        world.now() < deadline + backlog_time_max(scenario)
            && simulation.real.is_none()
            && monitor.has_converged_except("__consumer_offsets/")
            && simulation.recorder.has_delivered_since(Time::ZERO + world.now().since(Time::ZERO + READ_PAUSE_MAX))
    };
    loop {
        let view = monitor.view();
        let down = core.iter().filter(|&&member| !restart_if_failed(member, nodes, &view)).count();
        if deadline <= world.now() && !is_committing_backlog() || down == 0 && has_converged() && unread().is_none() {
            break;
        }
        elect_where_disks_were_replaced(simulation, workload).await;
        world.sleep(CONVERGENCE_POLL).await;
    }
    prober.crash();
    if !are_applications_running {
        world.note(What::QuietEnded);
    }
    if let Some(stall) = stall() {
        return Err(format!("the cluster had not recovered {} s after the faults ended: {stall}", within.as_secs()));
    }
    let Some(partition) = unread() else { return Ok(()) };
    Err(format!(
        "{partition} accepted a record but did not serve it within {} s after the faults ended",
        within.as_secs()
    ))
}

async fn finish_clients(simulation: &mut Simulation, workload: &mut Workload, stage: Stage, ends: EndOffsets) {
    let (Simulation { scenario, progress, .. }, Workload { nodes, context, clients, .. }) = (simulation, workload);
    let run = Finishing { nodes, scenario, context, ends };
    for kind in clients.extract_if(.., |kind| kind.stage == stage) {
        if let Err(Unfinished(sentence, clue)) = (kind.finish)(&run).await {
            progress.missed.push(sentence);
            progress.clue = progress.clue.take().or(clue);
        }
    }
}

/// Reads every partition with a new consumer, then waits until the scenario's consumers have reached the same offsets.
async fn read_everything(simulation: &mut Simulation, workload: &mut Workload) {
    let (context, keeps_records) = (workload.context.clone(), !simulation.code.invariants.is_empty());
    let read = move |host| read_all(host, context.clone(), keeps_records);
    let limit = final_read_max(&simulation.scenario);
    let Some(ReadAll { process, ends, records }) = tasks::run(&simulation.world, tasks::AUDITOR, limit, read).await
    else {
        let seconds = limit.as_secs();
        simulation.miss(format!("not everything could be read within {seconds} s after the faults ended"));
        // In a simulated cluster, an invariant reports them.
        if simulation.real.is_some() {
            let context = workload.context.clone();
            let find = move |host| tasks::hanging_transactions(host, context.clone());
            let found = tasks::run(&simulation.world, tasks::AUDITOR, IN_FLIGHT_MAX, find).await;
            simulation.progress.missed.extend(found.into_iter().flatten());
        }
        return;
    };
    (simulation.progress.last_reader, simulation.progress.records) = (Some(process), Some(records));
    finish_clients(simulation, workload, Stage::Read, Some(Arc::new(ends))).await;
}

fn deleted_topics(scenario: &Scenario) -> BTreeSet<&str> {
    let deletions = scenario.changes.iter().filter(|change| matches!(change.kind, ChangeKind::DeleteTopic(_)));
    deletions.filter_map(Change::topic).collect()
}
