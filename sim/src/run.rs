//! One simulation run: a fresh thread, a fresh runtime and a watchdog.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::thread::Builder;
use std::time::Duration;

use evidence::Entry;
use futures_util::future::{Either, select};
use madsim::runtime::Runtime;
use model::{Planted, Time, Timestamp, coverage};

use crate::activity::{self, Activity};
use crate::digest::Recording;
use crate::panics::{PanicEnds, message};
use crate::streams::Streams;
use crate::tally::Tally;
use crate::wall_clock::WORLD_EPOCH;
use crate::watchdog::{CpuWait, News, watch};
use crate::world::{Core, Nodes, World};

/// Stack of a run's thread: scenarios and brokers are deep futures, deeper without optimisation.
const STACK_LENGTH: usize = 16 << 20;

/// Sees every entry of the trace as it is made, and may ask the run to stop: [`World::stopped`] then ends. It only
/// looks: it must not call back into the world.
pub type Observer = Box<dyn FnMut(&Entry) -> ControlFlow<()> + Send>;

/// The settings of a run.
pub struct Options {
    pub seed: u64,
    /// A run that takes longer than this, in world time, fails.
    pub time_limit: Duration,
    /// The bugs planted in every node.
    pub planted: Planted,
    /// Whether brokers sometimes take rare but legal paths: see [`host::Host::buggify`].
    pub buggify: bool,
    /// Wall-clock time at the start of the run.
    pub epoch: Timestamp,
    /// Keep every event, for [`Recording::first_difference`].
    pub record: bool,
    /// Keep the trace, for [`Outcome::entries`]. The observer sees it all the same.
    pub keep_trace: bool,
    pub observer: Observer,
    /// How long the watchdog lets a run make no progress, in real time.
    pub patience: Duration,
    /// What the watchdog does with the seed of a stuck run, whose thread cannot be ended.
    pub stuck: Box<dyn FnOnce(u64)>,
}

impl Options {
    /// No bug, observer or recording; a trace; an hour of simulated time; and exit code 4 if the run is stuck for 30 s.
    pub fn new(seed: u64) -> Options {
        Options {
            seed,
            time_limit: Duration::from_secs(3_600),
            planted: Planted::NONE,
            buggify: false,
            epoch: WORLD_EPOCH,
            record: false,
            keep_trace: true,
            observer: Box::new(|_| ControlFlow::Continue(())),
            patience: Duration::from_secs(30),
            stuck: Box::new(|seed| {
                activity::report_stuck(seed);
                std::process::exit(4);
            }),
        }
    }
}

/// The result of a run.
#[derive(Debug)]
pub struct Outcome<T> {
    pub seed: u64,
    /// The scenario's return value.
    pub value: T,
    pub digest: u64,
    /// Events in the digest.
    pub events: u64,
    pub world_time: Time,
    /// The trace, if [`Options::keep_trace`] is set.
    pub entries: Vec<Entry>,
    /// Hits per coverage point, since the start or [`World::count_points_anew`].
    pub points: BTreeMap<&'static str, u64>,
    pub tally: Tally,
    /// Every event, if [`Options::record`] is set.
    pub recording: Option<Recording>,
}

impl Outcome<()> {
    /// An empty outcome.
    fn nothing(seed: u64) -> Outcome<()> {
        Outcome {
            seed,
            value: (),
            digest: 0,
            events: 0,
            world_time: Time::ZERO,
            entries: Vec::new(),
            points: BTreeMap::new(),
            tally: Tally::default(),
            recording: None,
        }
    }
}

/// Why a run did not finish.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Reason {
    #[error("panicked: {0}")]
    Panicked(String),
    #[error("did not finish within {0:?} of simulated time")]
    TimeLimit(Duration),
    #[error("made no progress for {0:?}: a task never yields")]
    Stuck(Duration),
}

/// A run that did not finish.
#[derive(Debug)]
pub struct Failure {
    pub reason: Reason,
    /// The partial outcome; only seed and time if the run was stuck.
    pub outcome: Box<Outcome<()>>,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the run of seed {} {}", self.outcome.seed, self.reason)
    }
}

impl std::error::Error for Failure {}

/// Runs a simulation until `scenario` returns, then drops everything in it.
///
/// A panic in a simulated process ends only that process, as a crash would. The run goes on and returns `Ok`; the
/// caller must look for a [`evidence::What::NodeStopped`] whose error begins with [`crate::PANICKED`]. **Tests use
/// [`run_strict`]**: here an assertion inside a process cannot fail them.
///
/// # Errors
/// If the scenario panics, takes too long, or is stuck.
pub fn run<F, W, T>(options: Options, scenario: F) -> Result<Outcome<T>, Failure>
where
    F: FnOnce(World) -> W + Send + 'static,
    W: Future<Output = T> + 'static,
    T: Send + 'static,
{
    run_with(PanicEnds::Process, options, scenario)
}

/// Like [`run`], but a panic in any simulated process fails the run at once. A run without a panic has the same digest.
///
/// # Errors
/// If the scenario or a process panics, or the run takes too long or is stuck.
pub fn run_strict<F, W, T>(options: Options, scenario: F) -> Result<Outcome<T>, Failure>
where
    F: FnOnce(World) -> W + Send + 'static,
    W: Future<Output = T> + 'static,
    T: Send + 'static,
{
    run_with(PanicEnds::Run, options, scenario)
}

fn run_with<F, W, T>(panic_ends: PanicEnds, options: Options, scenario: F) -> Result<Outcome<T>, Failure>
where
    F: FnOnce(World) -> W + Send + 'static,
    W: Future<Output = T> + 'static,
    T: Send + 'static,
{
    let Options { seed, time_limit, planted, buggify, epoch, record, keep_trace, observer, patience, stuck } = options;
    let (nodes, keep) =
        (Nodes { planted, buggify, epoch, panic_ends }, Keep { every_event: record, trace: keep_trace });
    let plan = Plan { seed, time_limit, nodes, keep, observer };
    let (sender, receiver) = channel();
    let thread = Builder::new().name(format!("seed {seed}")).stack_size(STACK_LENGTH);
    let activity = Activity::new(seed);
    let shared = activity.clone();
    let thread = thread.spawn(move || {
        let result = shared.during(|| live(plan, scenario, &sender));
        let _nobody_waits_if_stuck = sender.send(News::Ended(result));
    });
    let empty = |world_time| Box::new(Outcome { world_time, ..Outcome::nothing(seed) });
    let thread = match thread {
        Ok(thread) => thread,
        Err(error) => {
            let reason = Reason::Panicked(format!("cannot start a thread: {error}"));
            return Err(Failure { reason, outcome: empty(Time::ZERO) });
        }
    };
    match watch(&receiver, patience) {
        Ok(result) => {
            let _it_said_its_last_word = thread.join();
            result
        }
        Err(world_time) => {
            activity.note_stuck();
            stuck(seed);
            Err(Failure { reason: Reason::Stuck(patience), outcome: empty(world_time) })
        }
    }
}

/// What to keep in the outcome.
#[derive(Clone, Copy)]
pub(crate) struct Keep {
    pub(crate) every_event: bool,
    pub(crate) trace: bool,
}

struct Plan {
    seed: u64,
    time_limit: Duration,
    nodes: Nodes,
    keep: Keep,
    observer: Observer,
}

fn live<F, W, T>(
    plan: Plan,
    scenario: F,
    news: &Sender<News<Result<Outcome<T>, Failure>>>,
) -> Result<Outcome<T>, Failure>
where
    F: FnOnce(World) -> W,
    W: Future<Output = T>,
{
    let Plan { seed, time_limit, nodes, keep, observer } = plan;
    let streams = Streams::new(seed);
    let runtime = Runtime::with_seed_and_config(streams.stream("schedule").bits(), madsim::Config::default());
    let core: OnceCell<Arc<Core>> = OnceCell::new();
    coverage::begin();
    let result = catch_unwind(AssertUnwindSafe(|| {
        runtime.block_on(async {
            let core = core.get_or_init(|| Core::new(seed, nodes, keep, observer));
            let _somebody_waits = news.send(News::Began(core.clock.clone(), CpuWait::of_this_thread()));
            let limit = core.clock.sleep_until(Time::ZERO + time_limit);
            let scenario = core.tasks.clone().alone(scenario(World::new(core.clone())));
            match select(pin!(scenario), pin!(limit)).await {
                Either::Left((value, _)) => Ok(value),
                Either::Right(_) => Err(Reason::TimeLimit(time_limit)),
            }
        })
    }));
    let result = result.unwrap_or_else(|payload| Err(Reason::Panicked(message(&*payload))));
    let left = core.get().map(|core| core.take_outcome());
    if let Some(core) = core.get() {
        // Ignore panics from dropping futures: the run already has its result.
        let _over = catch_unwind(AssertUnwindSafe(|| {
            core.end();
            runtime.block_on(async { madsim::time::sleep(Duration::from_millis(1)).await });
            core.forget_waits();
            core.tasks.clear();
        }));
    }
    let left = left.unwrap_or_else(|| Outcome::nothing(seed));
    // The user's code may leak what it was given.
    let ghost = core.get().filter(|core| !*core.has_guests.lock()).map(|core| core.tasks.ghost());
    drop((core, runtime));
    match result {
        Ok(value) => {
            debug_assert!(
                ghost.is_none_or(|ghost| ghost.strong_count() == 0),
                "a finished simulation is still referenced"
            );
            let Outcome { seed, value: (), digest, events, world_time, entries, points, tally, recording } = left;
            Ok(Outcome { seed, value, digest, events, world_time, entries, points, tally, recording })
        }
        Err(reason) => Err(Failure { reason, outcome: Box::new(left) }),
    }
}
