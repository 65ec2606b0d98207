//! The user's own code on simulated machines.
//!
//! An application starts from its beginning whenever its machine starts. If it returns an error, it is restarted after
//! a second, as by a service manager. The run fails if that happens before any fault, or still in the second half of
//! the drain. An application that returns `Ok` is done.

mod context;
mod net;
mod observed;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use model::Time;
use parking_lot::Mutex;
use scenarios::Spec;
use sim::{SimHost, World};

pub use self::context::Context;
pub use self::net::{TcpListener, TcpStream};
pub use self::observed::{Emitted, Observed};
use super::clients::{Finishing, Kind, Stage, Starter, Unfinished};
use super::{WorkloadContext, sleep_until};

const RESTART_DELAY: Duration = Duration::from_secs(1);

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

impl UserCode {
    pub(crate) fn check_covers(&self, scenario: &Spec) -> Result<(), String> {
        let mut names = scenario.applications.iter().map(|application| &application.name);
        let Some(name) = names.find(|name| !self.applications.contains_key(*name)) else { return Ok(()) };
        Err(format!("application {name} has no code; add it with Simulation::application({name:?}, …)"))
    }
}

/// All applications drain for the same time, since one may need another.
pub(crate) fn drain_time(scenario: &Spec) -> Duration {
    scenario.applications.iter().map(scenarios::Application::drain_time).max().unwrap_or_default()
}

/// The node and the state of each instance.
pub(super) struct Applications(Vec<(usize, Arc<Mutex<State>>)>);

#[derive(Default)]
struct State {
    /// It is not restarted any more.
    is_done: bool,
    last_error: Option<(Time, String)>,
}

#[derive(Clone)]
struct ApplicationTask {
    main: Arc<Main>,
    world: World,
    context: WorkloadContext,
    from: Time,
    workload_ends: Time,
    state: Arc<Mutex<State>>,
}

impl Kind for Applications {
    const FINISHES: Stage = Stage::Converged;

    fn start(starter: &mut Starter<'_>) -> Applications {
        let mut instances = Vec::new();
        for instance in starter.instances("application") {
            let state: Arc<Mutex<State>> = Arc::default();
            let task = ApplicationTask {
                main: starter.code.applications[&starter.scenario.applications[instance.table].name].clone(),
                world: starter.nodes.world.clone(),
                context: starter.context.clone(),
                from: instance.from,
                workload_ends: starter.workload_ends(),
                state: state.clone(),
            };
            instances.push((starter.launch(instance, move |host| task.clone().run(host)), state));
        }
        Applications(instances)
    }

    async fn finish(self, run: &Finishing<'_>) -> Result<(), Unfinished> {
        let drain = drain_time(run.scenario);
        let settled = run.nodes.world.now() + drain / 2;
        run.wait_until(|| self.0.iter().all(|(_, state)| state.lock().is_done), drain).await;
        let mut result = Ok(());
        for (member, state) in self.0 {
            let State { is_done, last_error } =
                std::mem::replace(&mut *state.lock(), State { is_done: true, last_error: None });
            run.kill(&[member]);
            if let Some((_, error)) = last_error.filter(|(at, _)| !is_done && settled <= *at) {
                let name = run.nodes.node(member).name();
                let sentence = format!("{name} still fails after the cluster has recovered: {error}");
                result = result.and(Err(Unfinished(sentence, None)));
            }
        }
        result
    }
}

impl ApplicationTask {
    async fn run(self, host: SimHost) -> Result<(), String> {
        let ApplicationTask { main, world, context, from, workload_ends, state } = self;
        sleep_until(&host, from).await;
        let node = world.node(host.name());
        let result = main(Context::new(context.client(&host), host, workload_ends)).await;
        let result = result.map_err(|error| error.to_string());
        match &result {
            // A fault has killed it in the middle of this poll, and will restart it.
            _ if !node.is_running() => {}
            Ok(()) => state.lock().is_done = true,
            Err(error) => {
                state.lock().last_error = Some((world.now(), error.clone()));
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
