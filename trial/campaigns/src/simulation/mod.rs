//! A scenario together with the user's own code, and the searches that can be made in it.

mod determinism;
mod failed;
mod log;
mod marks;
mod threads;

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use model::Bug;
use runner::workload::application::{ApplicationOptions, ApplicationResult, Context, Observed, UserCode};
use runner::{Branch, BranchResults, Finished, Fork, Options, StepFault};
use scenarios::{Application, INVARIANTS, Spec};

pub use self::failed::FailedRun;
pub use self::marks::Marks;
use self::threads::Exploration;
use crate::assert::{Seeds, fail, read, report_if_slow, report_now, test_command};
use crate::explore::{Coverage, explore};
use crate::replay::{Replay, without_expectations};
use crate::shard::Shard;

const SAMPLE_SEED: u64 = 1;

/// A scenario with your own applications and invariants. `docs/own-code.md` is the manual.
///
/// Each search returns a [`FailedRun`] for its first failure, which prints well from `unwrap` or from a test that
/// returns it. Each also runs one seed twice, and fails if the two runs differ.
///
/// ```
/// use std::time::Duration;
///
/// use trial::client::Message;
/// use trial::scenarios::Spec;
/// use trial::{ApplicationResult, Context, Explore, Simulation, StepFault};
/// # use campaigns as trial;
///
/// /// It confirms an order before the brokers have it.
/// async fn shop(context: Context) -> ApplicationResult {
///     let (producer, order) = (context.producer(), context.random().to_string());
///     let sent = tokio::spawn(producer.send(&"orders".into(), None, Message::new(order.clone())));
///     context.emit(order);
///     tokio::time::timeout(Duration::from_secs(5), sent).await???;
///     Ok(())
/// }
///
/// let text = "
///     title = 'One order'
///     teaches = 'A confirmed order must be stored.'
///     cluster.duration = '1s'
///     topics = [{ name = 'orders' }]
///     applications = [{ name = 'shop' }]";
/// let simulation = Simulation::new(Spec::parse("shop.toml", text)?)
///     .application("shop", shop)
///     .invariant("orders are stored", |run| {
///         let is_complete = run.events::<String>().count() == run.records("orders").count();
///         if is_complete { Ok(()) } else { Err("an order is lost".into()) }
///     });
///
/// // Without a fault nothing is lost. A crash at the right step loses the order, and can be replayed.
/// assert_eq!(simulation.run(1)?.run.stats.acknowledged, 1);
/// let failed = simulation.explore_with(1, Explore::default().faults(&[StepFault::Crash])).unwrap_err();
/// assert!(failed.to_string().contains("an order is lost"));
/// assert!(simulation.replay(1, &failed.forks()).is_err());
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
#[must_use = "nothing runs before `run`, `fuzz` or `explore` is called"]
pub struct Simulation {
    scenario: Spec,
    source: String,
    code: UserCode,
    applications: ApplicationOptions,
    plant: Option<Bug>,
}

/// Which faults [`Simulation::explore_with`] places.
#[derive(Clone, Debug)]
#[must_use]
pub struct Explore {
    faults: Vec<StepFault>,
    depth: u8,
    has_all_nodes: bool,
}

impl Default for Explore {
    /// One fault of any kind, at the steps of the applications.
    fn default() -> Explore {
        Explore { faults: StepFault::ALL.into(), depth: 1, has_all_nodes: false }
    }
}

impl Explore {
    /// Only these kinds of faults.
    pub fn faults(self, faults: &[StepFault]) -> Explore {
        Explore { faults: faults.into(), ..self }
    }

    /// Also a second fault in the recovery from the first.
    pub fn pairs(self) -> Explore {
        Explore { depth: 2, ..self }
    }

    /// Also at the steps of the brokers and of the scenario's clients.
    pub fn all_nodes(self) -> Explore {
        Explore { has_all_nodes: true, ..self }
    }
}

impl Simulation {
    /// A simulation of this scenario, without applications or invariants of your own.
    pub fn new(scenario: impl Into<Spec>) -> Simulation {
        Simulation {
            scenario: scenario.into(),
            source: "simulation".into(),
            code: UserCode::default(),
            applications: ApplicationOptions::default(),
            plant: None,
        }
    }

    /// The same from a scenario file. In `cargo test` a relative path starts at the folder of the crate.
    ///
    /// # Panics
    /// If the file is not a valid scenario. The message has the place and the remedy.
    pub fn from_file(path: impl AsRef<Path>) -> Simulation {
        Simulation { source: path.as_ref().display().to_string(), ..Simulation::new(read(path.as_ref())) }
    }

    /// Runs `main` on a simulated machine, again after each restart. The scenario gets an `[[applications]]` table with
    /// this name if it has none.
    ///
    /// # Panics
    /// If the name is taken, or the scenario is not valid with this application.
    pub fn application<F, P>(mut self, name: &str, main: F) -> Simulation
    where
        F: Fn(Context) -> P + Send + Sync + 'static,
        P: Future<Output = ApplicationResult> + Send + 'static,
    {
        let earlier = self.code.applications.insert(name.into(), Arc::new(move |context| Box::pin(main(context))));
        assert!(earlier.is_none(), "there are two applications {name:?}; for instances, use `count` in the scenario");
        if self.scenario.applications.iter().all(|application| application.name != name) {
            self.scenario.applications.push(Application::new(name));
            if let Err(error) = Spec::parse_ground(&self.source, &self.scenario.to_toml()) {
                panic!("{}: {}", error.message(), error.remedy().unwrap_or_default());
            }
        }
        self
    }

    /// Checks each finished run. An error or a panic violates the invariant.
    ///
    /// # Panics
    /// If the name is taken.
    pub fn invariant<F>(mut self, name: &'static str, check: F) -> Simulation
    where
        F: Fn(&Observed<'_>) -> Result<(), String> + Send + Sync + 'static,
    {
        let is_taken = INVARIANTS.contains(&name) || self.code.invariants.iter().any(|(other, _)| *other == name);
        assert!(!is_taken, "there is already an invariant {name:?}; choose another name");
        self.code.invariants.push((name, Arc::new(check)));
        self
    }

    /// Declares that the applications turn the records of one topic into those of another, so that missing, duplicate
    /// and unexpected outputs fail a run. The text is that of `trial test --expect`, such as
    /// `"orders -> invoices: exactly-once by value"` or `"orders -> invoices: at-least-once"`, which matches by key.
    ///
    /// ```
    /// # use campaigns as trial;
    /// use std::time::Duration;
    ///
    /// use trial::client::{ConsumerConfig, GroupConfig, GroupConsumer, Message};
    ///
    /// async fn billing(context: trial::Context) -> trial::ApplicationResult {
    ///     let (producer, config) = (context.producer(), ConsumerConfig::new(context.client_config()));
    ///     let group = GroupConfig::new("billing");
    ///     let mut consumer = GroupConsumer::new(context.host().clone(), config, group, &["orders".into()]);
    ///     loop {
    ///         for order in consumer.poll(Duration::from_secs(1)).await?.into_iter().flat_map(|batch| batch.records) {
    ///             let invoice = Message::new(order.record.value.unwrap_or_default());
    ///             producer.send(&"invoices".into(), None, invoice).await?;
    ///         }
    ///     }
    /// }
    ///
    /// let simulation = trial::Simulation::from_file("scenarios/orders.toml").application("billing", billing);
    /// simulation.pipeline("orders -> invoices: at-least-once by value").run(1).unwrap();
    /// ```
    ///
    /// # Panics
    /// If the text cannot be parsed.
    pub fn pipeline(mut self, text: &str) -> Simulation {
        self.applications
            .checks
            .pipelines
            .push(text.parse().unwrap_or_else(|error| panic!("invalid pipeline: {error}")));
        self
    }

    /// Accepts a finding about the applications' requests, such as `"retry-duplicate"` if duplicates are harmless.
    ///
    /// # Panics
    /// If there is no such finding. The message lists them.
    pub fn allow(mut self, finding: &str) -> Simulation {
        self.applications.allow(finding).unwrap_or_else(|error| panic!("{error}"));
        self
    }

    /// Plants a bug in every broker, to see whether your invariants notice it. `docs/bugs.md` lists the bugs.
    pub fn plant(self, bug: Bug) -> Simulation {
        Simulation { plant: Some(bug), ..self }
    }

    /// Runs the scenario as it is written.
    ///
    /// # Errors
    /// If the run fails, or is not deterministic.
    pub fn run(&self, seed: u64) -> Result<Finished, FailedRun> {
        FailedRun::check(self.replay_of(self.scenario.clone(), seed), format!(".run({seed})")).map_err(FailedRun::save)
    }

    /// Repeats a run that [`explore`](Self::explore) has found, with forks such as `"step 77: power loss"`.
    ///
    /// # Errors
    /// As [`run`](Self::run), and if the run has no such step.
    ///
    /// # Panics
    /// If a fork cannot be parsed.
    pub fn replay(&self, seed: u64, forks: &[impl AsRef<str>]) -> Result<Finished, FailedRun> {
        let texts: Vec<&str> = forks.iter().map(AsRef::as_ref).collect();
        let parse = |text: &&str| text.parse().unwrap_or_else(|error| panic!("invalid fork {text:?}: {error}"));
        let mut replay = Replay { forks: texts.iter().map(parse).collect(), ..self.searched(seed) };
        replay.applications.may_lack_input = !texts.is_empty();
        let call = if texts.is_empty() { format!(".run({seed})") } else { format!(".replay({seed}, &{texts:?})") };
        FailedRun::check(replay, call).map_err(FailedRun::save)
    }

    /// Runs each seed with random faults of the applications, the clients, the brokers and the network, and with
    /// the faults that `trial test` aims at requests. Shrinks the first failure.
    /// `TRIAL_SEED`, `TRIAL_SEEDS`, `TRIAL_BUDGET` and `TRIAL_SHRINK` apply.
    ///
    /// ```
    /// # use campaigns as trial;
    /// trial::Simulation::from_file("scenarios/orders.toml").fuzz(1..=2).unwrap();
    /// ```
    ///
    /// # Errors
    /// As [`run`](Self::run).
    pub fn fuzz(&self, seeds: RangeInclusive<u64>) -> Result<(), FailedRun> {
        self.fuzz_with_marks(seeds)?.warning().iter().for_each(|warning| report_now(warning));
        Ok(())
    }

    /// As [`fuzz`](Self::fuzz), but returns how many seeds reached each [`sometimes!`](crate::sometimes) mark, where
    /// `fuzz` prints those that no seed reached.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    pub fn fuzz_with_marks(&self, seeds: RangeInclusive<u64>) -> Result<Marks, FailedRun> {
        let mut marks = Marks::new();
        let scenario = without_expectations(self.scenario.clone());
        let mut seeds = Seeds::new(seeds, None).peekable();
        let sample = seeds.peek().map(|first| self.sample(*first)).unwrap_or_default();
        for (index, seed) in seeds.enumerate() {
            if index == 0 && !self.applications.checks.is_empty() {
                // Without added faults each pipeline must have input, or every seed would pass unchecked.
                FailedRun::check(self.searched(seed), format!(".run({seed})")).map_err(FailedRun::save)?;
            }
            let mut replay = self.replay_of(sample.with_random_faults(&scenario, seed), seed);
            replay.applications.may_lack_input = true;
            replay.applications.marks = Default::default();
            let first = report_if_slow(seed, || determinism::record(&replay));
            marks.add_seed(&replay.applications.marks);
            if index == 0 || !first.is_as_expected() {
                FailedRun::confirm(replay, first, test_command(seed)).map_err(|failed| failed.shrink().save())?;
            }
        }
        Ok(marks)
    }

    /// Runs the scenario once for every fault at every write, sync and message of the applications, or of all nodes if
    /// there are no applications. Returns the number of those runs. [`Simulation`] has an example.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    ///
    /// # Panics
    /// If there is no such step, or if there are more than a million placements.
    pub fn explore(&self, seed: u64) -> Result<usize, FailedRun> {
        self.explore_with(seed, Explore::default())
    }

    /// As [`explore`](Self::explore), with other faults or nodes.
    ///
    /// # Errors
    /// As [`run`](Self::run).
    ///
    /// # Panics
    /// As [`explore`](Self::explore).
    pub fn explore_with(&self, seed: u64, options: Explore) -> Result<usize, FailedRun> {
        let mut replay = self.searched(seed);
        FailedRun::check(replay.clone(), format!(".run({seed})")).map_err(FailedRun::save)?;
        replay.applications.may_lack_input = true;
        let only_applications = !options.has_all_nodes && !self.scenario.applications.is_empty();
        let mut runs =
            Exploration { replay: &replay, only_applications, recoveries: Default::default(), failure: None };
        let mut coverage = Coverage::new(options.faults, Shard { number: 1, of: 1 });
        explore(&mut runs, options.depth, &mut coverage).unwrap_or_else(fail);
        if let Some(forks) = runs.failure {
            let passed = self.replay(seed, &forks.iter().map(Fork::to_string).collect::<Vec<_>>())?;
            return Err(FailedRun::unrepeatable(Replay { forks, ..replay }, passed).save());
        }
        assert!(0 < coverage.singles_run, "no fault was placed: the workload has no write, sync or message for one");
        Ok(coverage.singles_run + coverage.pairs_run)
    }

    /// Shows which requests the applications send, and with which timeouts. Its seed is fixed, so that the faults of a
    /// fuzzed seed do not depend on which other seeds are run.
    fn sample(&self, first_seed: u64) -> BranchResults {
        if self.scenario.applications.is_empty() {
            return BranchResults::default();
        }
        let run = || self.searched(SAMPLE_SEED).run(&Branch::default()).branch;
        report_if_slow(first_seed, || sim::as_preparation(first_seed, run))
    }

    /// For a caller that judges the run itself, and so needs neither a second run nor a report.
    pub(crate) fn run_once(&self, seed: u64) -> Finished {
        self.searched(seed).run(&Branch::default())
    }

    fn searched(&self, seed: u64) -> Replay {
        self.replay_of(without_expectations(self.scenario.clone()), seed)
    }

    fn replay_of(&self, scenario: Spec, seed: u64) -> Replay {
        let options = Options { source: self.source.clone(), plant: self.plant, ..Options::default() };
        Replay {
            code: self.code.clone(),
            applications: self.applications.clone(),
            ..Replay::new(scenario, seed, options)
        }
    }
}
