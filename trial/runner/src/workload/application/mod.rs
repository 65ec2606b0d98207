//! The user's own code on simulated machines.
//!
//! An application starts from its beginning whenever its machine starts. If it returns an error, it is restarted after
//! a second, as by a service manager. The run fails if that happens before any fault, or still in the second half of
//! the drain, which lasts until a restarted process has outlived the one that failed. An application that
//! returns `Ok` is done, unless it was asked to stop.

mod aimed;
mod connection;
mod context;
mod drain;
pub(crate) mod findings;
mod net;
mod observed;
mod wire;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use model::Time;
use parking_lot::Mutex;
use scenarios::Spec;
use sim::{Guest, SimHost, World};

pub(crate) use self::aimed::{instances, parse_aimed};
pub use self::context::Context;
pub use self::net::{TcpListener, TcpStream};
pub use self::observed::{Emitted, Observed};
use self::wire::Process;
pub(crate) use self::wire::{Hit, Wire};
use super::clients::{Finishing, Kind, Stage, Starter, Unfinished};
use super::{WorkloadContext, sleep_until};
use crate::nodes::{ClientStatus, GRACE_PERIOD, Life};

const RESTART_DELAY: Duration = Duration::from_secs(1);
/// The longest wait for a dead process's session or transaction to expire: Kafka's `transaction.max.timeout.ms`.
const TIMEOUTS_MAX: Duration = Duration::from_secs(900);

/// What an application returns.
pub type ApplicationResult<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

type Main = dyn Fn(Context) -> BoxFuture<'static, ApplicationResult> + Send + Sync;
type Check = dyn Fn(&Observed<'_>) -> Result<(), String> + Send + Sync;

/// The user's applications and invariants, by name.
#[derive(Clone, Default)]
pub struct UserCode {
    pub applications: BTreeMap<String, Arc<Main>>,
    pub invariants: Vec<(&'static str, Arc<Check>)>,
}

/// How the applications are observed and judged.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct ApplicationOptions {
    pub checks: audit::Checks,
    /// Added faults may have kept all input from a pipeline.
    pub may_lack_input: bool,
    /// Findings that do not fail the run.
    allowed: Vec<audit::Kind>,
    /// Gets the `tracing` events of the applications.
    pub subscriber: Option<tracing::Dispatch>,
    /// Gets the "sometimes" marks that the applications reach.
    pub marks: client::marks::Reached,
}

/// What the applications of a run share with its driver.
#[derive(Clone, Default)]
pub(crate) struct Shared {
    pub(crate) options: Arc<ApplicationOptions>,
    pub(crate) wire: Wire,
    /// A long fault can postpone it.
    pub(crate) workload_ends: Arc<Mutex<Time>>,
}

impl UserCode {
    pub(crate) fn check_covers(&self, scenario: &Spec) -> Result<(), String> {
        aimed::check(scenario)?;
        let mut names = scenario.applications.iter().map(|application| &application.name);
        let Some(name) = names.find(|name| !self.applications.contains_key(*name)) else { return Ok(()) };
        Err(format!("application {name} has no code; add it with Simulation::application({name:?}, …)"))
    }
}

/// All applications drain for the same time, since one may need another.
fn drain_time(scenario: &Spec) -> Duration {
    scenario.applications.iter().map(scenarios::Application::drain_time).max().unwrap_or_default()
}

/// How long it can take to stop the applications and to read their topics.
pub(crate) fn finishing_max(scenario: &Spec) -> Duration {
    if scenario.applications.is_empty() {
        Duration::ZERO
    } else {
        drain_time(scenario) + 6 * TIMEOUTS_MAX + GRACE_PERIOD
    }
}

/// The node and the state of each instance.
pub(super) struct Applications(Vec<(usize, Arc<Mutex<State>>)>);

#[derive(Default)]
struct State {
    /// It is not restarted any more.
    is_done: bool,
    last_error: Option<(Time, String)>,
    /// By then the next process would have failed in the same way.
    watched_until: Time,
}

#[derive(Clone)]
struct ApplicationTask {
    main: Arc<Main>,
    world: World,
    context: WorkloadContext,
    from: Time,
    status: ClientStatus,
    state: Arc<Mutex<State>>,
}

impl Kind for Applications {
    const FINISHES: Stage = Stage::Converged;

    fn start(starter: &mut Starter<'_>) -> Applications {
        let mut instances = Vec::new();
        if !starter.scenario.applications.is_empty() || !starter.context.applications.options.checks.is_empty() {
            starter.context.applications.wire.begin();
            // The traffic lacks the reads and commits of the other members.
            for group in starter.scenario.consumers.iter().filter_map(|consumer| consumer.group.as_deref()) {
                starter.context.applications.wire.change_traffic(|traffic| traffic.ignore_group(group));
            }
            *starter.context.applications.workload_ends.lock() = starter.workload_ends();
        }
        for instance in starter.instances("application") {
            let state: Arc<Mutex<State>> = Arc::default();
            let task = ApplicationTask {
                main: starter.code.applications[&starter.scenario.applications[instance.table].name].clone(),
                world: starter.nodes.world.clone(),
                context: starter.context.clone(),
                from: instance.from,
                status: instance.status.clone(),
                state: state.clone(),
            };
            instances.push((starter.launch(instance, move |host| task.clone().run(host)), state));
        }
        Applications(instances)
    }

    async fn finish(self, run: &Finishing<'_>) -> Result<(), Unfinished> {
        let (world, wire) = (&run.nodes.world, &run.context.applications.wire);
        let (recovered, drain) = (world.now(), drain_time(run.scenario));
        let are_done = || self.0.iter().all(|(_, state)| state.lock().is_done);
        // Until a dead member's session or a rebalance has ended, its group can do nothing.
        let is_held_up = |traffic: &_| world.now() <= audit::timeouts_end(traffic, recovered, world.now());
        run.wait_until(|| are_done() || wire.with_traffic(is_held_up) != Some(true), TIMEOUTS_MAX).await;
        let is_working = drain::settle(run, are_done).await;
        let settled = world.now() + drain / 2;
        run.wait_until(are_done, drain).await;
        if is_working {
            drain::settle(run, are_done).await;
        }
        let is_decided = |state: &State| {
            state.is_done || state.watched_until <= world.now() || state.last_error.iter().any(|(at, _)| settled <= *at)
        };
        run.wait_until(|| self.0.iter().all(|(_, state)| is_decided(&state.lock())), TIMEOUTS_MAX).await;
        wire.change_traffic(|traffic| traffic.ended = Some(world.now()));
        let (mut result, members) = (Ok(()), self.0.iter().map(|(member, _)| *member).collect::<Vec<_>>());
        for (member, state) in self.0 {
            let State { is_done, last_error, .. } =
                std::mem::replace(&mut *state.lock(), State { is_done: true, ..State::default() });
            if run.nodes.is_running(member) {
                run.nodes.stop(member, &run.context.recorder);
            }
            if let Some((_, error)) = last_error.filter(|(at, _)| !is_done && settled <= *at) {
                let name = run.nodes.node(member).name();
                let sentence = format!("{name} still fails after the cluster has recovered: {error}");
                result = result.and(Err(Unfinished(sentence, None)));
            }
        }
        run.wait_for(&members, GRACE_PERIOD).await;
        run.kill(&members);
        if let Some(timeout) = wire.with_traffic(audit::Traffic::open_transaction_timeout).flatten() {
            // It hides the records behind it from the final read.
            world.sleep(timeout.min(TIMEOUTS_MAX)).await;
        }
        result
    }
}

/// Tells the wire that a process has ended without finishing its work.
struct DeathNotice {
    process: Process,
    /// None if it has finished.
    how: Option<&'static str>,
}

impl Drop for DeathNotice {
    fn drop(&mut self) {
        match self.how {
            Some(how) => self.process.note_death(how),
            None => self.process.note_finished(),
        }
    }
}

impl ApplicationTask {
    async fn run(self, host: SimHost) -> Result<(), String> {
        let ApplicationTask { main, world, context, from, status, state } = self;
        status.restart();
        sleep_until(&host, from).await;
        let (node, started) = (world.node(host.name()), world.now());
        let Shared { options, wire, workload_ends } = context.applications.clone();
        options.marks.collect_on_this_thread();
        let mut guest = Guest::default();
        guest.subscriber = options.subscriber.clone();
        let process = wire.new_process(&world, &node);
        guest.clients = Some(Box::new(process.clone()));
        let mut notice = DeathNotice { process, how: Some("was killed") };
        let own = Context::new(context.client(&host), host.clone(), workload_ends, status.clone());
        let _current = own.make_current();
        let result = guest.run(&host, Box::pin(async move { main(own).await })).await;
        let result = result.map_err(|error| with_causes(&*error));
        match &result {
            // A fault has killed it in the middle of this poll, and will restart it.
            _ if !node.is_running() => {}
            // The fault that has asked for it will restart it, unless the run is over.
            Ok(()) if status.life() == Life::Stopping => notice.how = Some("was stopped"),
            Ok(()) => (state.lock().is_done, notice.how) = (true, None),
            Err(error) => {
                notice.how = Some("exited with an error");
                state.lock().last_error = Some((world.now(), error.clone()));
                state.lock().watched_until = world.now() + world.now().since(started) + 2 * RESTART_DELAY;
                let delay = world.sleep(RESTART_DELAY);
                world.spawn(async move {
                    delay.await;
                    if !state.lock().is_done && !node.is_running() {
                        node.restart();
                    }
                });
            }
        }
        result
    }
}

fn with_causes(error: &dyn std::error::Error) -> String {
    let (text, cause) = (error.to_string(), error.source().map(with_causes).unwrap_or_default());
    if text.contains(&cause) { text } else { format!("{text}: {cause}") }
}
