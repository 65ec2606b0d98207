//! A session of `trial serve` or `trial test`: a run's steps, with a gateway for external clients and a command loop.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use audit::{Audit, Checks, Logs, Tap, Traffic};
use invariants::Outcome;
use parking_lot::Mutex;
use scenarios::{Range, Span, Spec, When};
use tokio::sync::mpsc;

use super::director::{Director, Remarks};
use super::faults::injector::{Injector, Target};
use super::stored::resume;
use super::traffic::access;
use super::traffic::gateway::{self, Link};
use super::traffic::wire::{Event, Wire};
use super::{Command, Gate, Output, Plan, control, feed, roles};
use runner::Finished;
use runner::cluster;
use runner::driver::drive::Workload;
use runner::driver::{Clients, Options, Simulation, recover, setup, simulate_on};
use runner::nodes::Role;
use runner::real::RealCluster;
use runner::workload::final_logs;

/// Replaces the scenario's duration: in practice a session lasts until it is stopped.
pub(super) const SESSION_MAX: Duration = Duration::from_secs(30 * 24 * 3_600);
/// More than the interval at which a coordinator looks for transactions that have timed out.
const ABORT_DELAY_MAX: Duration = Duration::from_secs(15);

/// A session that has ended.
#[derive(Debug)]
#[non_exhaustive]
pub struct Judged {
    /// The verdicts on the cluster.
    pub finished: Finished,
    /// The verdict on the application. None if the session was resumed, or is neither checked nor traced.
    pub audit: Option<Audit>,
    /// What the topics of the external clients hold in the end. None unless the session is checked.
    pub logs: Option<Logs>,
}

/// Runs a scenario for the external clients that connect through `gate`, until it receives [`Command::Stop`].
pub fn run_session(scenario: &Spec, seed: u64, options: &Options, gate: Gate, plan: &Plan) -> Judged {
    run_on(None, scenario, seed, options, gate, plan)
}

/// The same, with real servers if there is a `real` cluster.
pub(super) fn run_on(
    real: Option<RealCluster>,
    scenario: &Spec,
    seed: u64,
    options: &Options,
    gate: Gate,
    plan: &Plan,
) -> Judged {
    schemas::initialize();
    let is_resumed = gate.outside.is_resumed();
    let scenario = until_stopped(if is_resumed { resume::cluster_only(scenario).into() } else { scenario.clone() });
    let clients = Clients::External { epoch: gate.epoch };
    // A session that is never judged may run for weeks.
    let tap = if !is_resumed && (gate.is_checked || !options.without_trace) { Tap::keeping() } else { Tap::default() };
    let audit = Arc::new(Mutex::new(None));
    let (result, plan) = (audit.clone(), plan.clone());
    let mut finished = simulate_on(real, &scenario, seed, options, clients, async move |simulation| {
        *result.lock() = Box::pin(steps(simulation, gate, &plan, tap)).await?;
        Ok(())
    });
    if is_resumed {
        // The invariants assume that they have seen every log from its first record.
        finished.violation = None;
        for verdict in finished.run.verdicts.iter_mut().filter(|verdict| verdict.outcome == Outcome::Broken) {
            verdict.outcome = Outcome::Unknown;
            verdict.detail = "not checked: the session started on stored disks".into();
        }
    }
    let (audit, logs) = audit.lock().take().unzip();
    Judged { finished, audit, logs: logs.flatten() }
}

/// Repeated faults still end with the scenario's own duration.
fn until_stopped(mut scenario: Spec) -> Spec {
    let duration = scenario.cluster.duration.replace(Span(SESSION_MAX));
    let mut faults = scenario.all_faults();
    for fault in faults.iter_mut().filter(|fault| fault.during.is_none()) {
        if let (When::Every { between: between @ None, .. }, Some(duration)) = (&mut fault.when, duration) {
            *between = Some(Range { from: Duration::ZERO, to: duration.0 });
        }
    }
    scenario.set_faults(faults);
    scenario
}

async fn steps(
    simulation: &mut Simulation,
    mut gate: Gate,
    plan: &Plan,
    tap: Tap,
) -> Result<Option<(Audit, Option<Logs>)>, String> {
    let mut plans = cluster::plans_of(&simulation.scenario);
    let mut listeners =
        cluster::open_outside(&mut plans, &simulation.scenario.cluster, &gate.brokers, plan.advertised_host.as_deref());
    if plan.has_real_cluster {
        // A real broker has one listener for all, which advertises the gateway.
        listeners = cluster::bootstrap(&plans);
    }
    if !plan.users.is_empty() {
        plans.iter_mut().for_each(|node| access::secure(&mut node.config, &plan.users));
    }
    gate.outside.mount(&plans.iter().map(|plan| simulation.world.node(&plan.name)).collect::<Vec<_>>());
    let cluster = setup::start_cluster(simulation, plans).await?;
    let mut workload = Workload::start(simulation, cluster);
    if !plan.users.is_empty() {
        access::allow_all(&simulation.world, &workload.context, &plan.users).await?;
    }

    let (world, addresses, is_checked) = (simulation.world.clone(), gate.brokers.clone(), gate.is_checked);
    let (wire, events) = Wire::new(tap, plan.users.clone());
    if let Some(traffic) = wire.lock().tap.traffic_mut() {
        plan.edges.iter().for_each(|edge| edge.declare(traffic));
        traffic.schemas.clone_from(&plan.schemas);
    }
    wire.lock().edges.registry.clone_from(&plan.schemas.registry);
    let (link, edges) = gateway::open(&mut workload.nodes, listeners, gate, wire.clone(), plan);
    let began = world.now();
    let (checks, scenario) = (plan.all_checks(), simulation.scenario.clone());
    let director = plan.test.as_ref().map(|test| {
        let (world, wire, link, context) = (world.clone(), wire.clone(), link.clone(), workload.context.clone());
        Director {
            world,
            wire,
            link,
            edges,
            context,
            scenario: &scenario,
            plan,
            test,
            checks: &checks,
            state: Default::default(),
        }
    });
    let injector = Injector::new(world.clone(), wire.clone(), link.clone(), plan);
    let mut commands = Commands { events, wire: wire.clone(), link, addresses, injector, is_test: plan.test.is_some() };
    tokio::select! {
        biased;
        () = commands.run(simulation, &mut workload) => {}
        Some(()) = futures_util::future::OptionFuture::from(director.as_ref().map(Director::run)) => {}
    }
    workload.end_now(simulation);
    // Without the gateway, simulated time no longer waits for real time.
    if let Some(gateway) = workload.nodes.roles().iter().position(|role| *role == Role::Gateway) {
        workload.nodes.crash(gateway, &simulation.recorder);
    }

    commands.injector.give_up_armed();
    let Remarks { mut missed, notes } = director.map(Director::finish).unwrap_or_default();
    missed.extend(commands.injector.missed);
    missed.extend(runner::driver::incomplete::faults_without_node(&workload.faults).into_iter().chain(
        workload.faults.unmet_conditions().map(|condition| format!("a fault never began; it waited for: {condition}")),
    ));
    let ended = world.now();
    if 0 < wire.lock().running_feeds {
        workload.faults.end_all(&mut workload.nodes, &simulation.view());
        feed::stop(&world, &wire).await;
    }
    let Some(mut traffic) = wire.lock().tap.take_traffic() else { return Ok(None) };
    traffic.began = traffic.began.max(began);
    traffic.ended.get_or_insert(ended);
    let before_expiry = std::mem::take(&mut wire.lock().before_expiry);
    let (mut audit, logs) = judge(simulation, workload, (traffic, before_expiry), &checks, is_checked).await;
    audit.missed.extend(missed);
    audit.missed.extend(runner::driver::incomplete::faults_without_file(simulation));
    audit.notes.extend(notes);
    audit.accept(&checks.accepted);
    Ok(Some((audit, logs)))
}

/// If the session is checked, heals the cluster and reads its logs first.
async fn judge(
    simulation: &mut Simulation,
    mut workload: Workload,
    (traffic, before_expiry): (Traffic, Vec<Logs>),
    checks: &Checks,
    is_checked: bool,
) -> (Audit, Option<Logs>) {
    let scenario = simulation.scenario.clone();
    let has_clients = !(scenario.producers.is_empty()
        && scenario.consumers.is_empty()
        && scenario.pipelines.is_empty()
        && scenario.workers.is_empty()
        && scenario.jobs.is_empty());
    // A check command may look at any topic.
    let others = scenario.topics.iter().map(|topic| topic.name.as_str()).filter(|_| checks.has_command);
    let topics: BTreeSet<Arc<str>> =
        traffic.topics().into_iter().chain(checks.topics().chain(others).map(Into::into)).collect();
    let mut logs = None;
    if is_checked {
        if !has_clients {
            // The records of the recovery's probes would count as input or output.
            workload.context = workload.context.without(&topics.iter().map(|topic| &**topic).collect());
        }
        if let Some(timeout) = traffic.open_transaction_timeout() {
            // It hides the records behind it, and the cluster is not to blame for it before its timeout.
            simulation.world.sleep(timeout + ABORT_DELAY_MAX).await;
        }
        let context = workload.context.clone();
        recover::recover(simulation, workload).await;
        logs = final_logs::read(&simulation.world, &context, &traffic, topics.clone()).await;
        if logs.is_none() {
            simulation.miss("the topics of the external clients could not be read after the faults ended".into());
        }
    }
    let is_shared = |topic: &str| has_clients && scenario.topic(topic).is_some();
    simulation.add_traffic(&traffic, logs.as_ref(), &is_shared, &topics);
    if let Some(logs) = &mut logs {
        before_expiry.into_iter().rev().for_each(|earlier| logs.restore_expired(earlier));
        logs.decode(&traffic.schemas);
    }
    (Audit::with_checks(traffic, logs.as_ref(), checks), logs)
}

struct Commands {
    events: mpsc::UnboundedReceiver<Event>,
    wire: Wire,
    link: Link,
    addresses: Vec<SocketAddr>,
    injector: Injector,
    is_test: bool,
}

impl Commands {
    /// Injects the scenario's faults and executes commands, until one of them is [`Command::Stop`].
    async fn run(&mut self, simulation: &Simulation, workload: &mut Workload) {
        loop {
            let event = tokio::select! {
                biased;
                event = self.events.recv() => event,
                () = workload.next_fault() => None,
                () = simulation.world.sleep(roles::INTERVAL), if self.is_test => None,
            };
            let Some(view) = workload.step(simulation) else { return };
            if let Some(traffic) = self.wire.lock().tap.traffic_mut().filter(|_| self.is_test) {
                roles::note(traffic, workload, &view);
            }
            let mut target = Target { simulation, workload, view: &view };
            let (number, command) = match event {
                Some(Event::Command(number, command)) => (number, command),
                Some(Event::Inject(words, done)) => {
                    let _the_test_is_over = done.send(self.injector.inject(&words, None, target).await);
                    continue;
                }
                Some(Event::Triggered(armed, done)) => {
                    self.injector.trigger(*armed, done, target).await;
                    continue;
                }
                Some(Event::Heal) => {
                    self.injector.heal(&mut target).await;
                    continue;
                }
                Some(Event::Expired(id)) => {
                    self.injector.expire(id, &target).await;
                    continue;
                }
                None => continue,
            };
            let id = match command {
                Command::Stop => return,
                Command::Status => Ok(None),
                Command::GoOn { now } => {
                    simulation.world.catch_up_with(now);
                    Ok(None)
                }
                Command::Heal => {
                    self.injector.heal(&mut target).await;
                    Ok(None)
                }
                Command::Fault { fault, lasts } => self.injector.inject(&fault, lasts, target).await.map(Some),
            };
            let status = |id| control::status(workload, &simulation.view(), &self.addresses, &self.wire.lock(), id);
            self.link.send(Output::Answered { number, answer: id.map(status) });
        }
    }
}
