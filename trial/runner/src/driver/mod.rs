//! One run of a scenario, in four steps.
//!
//! ```text
//! setup     start the servers and create the topics
//! drive     run the workload and inject the faults; the scenario's time zero is its start
//! recover   heal the faults, wait for the cluster to converge, read every record, inspect the disks
//! judge     turn the trace and the history into verdicts
//! ```
//! The first three run inside the simulation. The `monitor` checks each trace event meanwhile, and the first violation
//! of an invariant ends them.

mod degraded;
pub mod drive;
mod external;
mod forks;
pub(crate) mod goals;
mod heap;
pub mod incomplete;
mod judge;
mod monitor;
mod probes;
pub mod recover;
pub mod setup;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use client::TopicInfo;
use evidence::{Annotation, Entry, Recorder};
use futures_util::future::OptionFuture;
use invariants::{Clue, Verdict};
use model::{Bug, Planted, Time, Timestamp};
use reports::Run;
use scenarios::{Setting, Spec};
use sim::{WORLD_EPOCH, World};

use self::drive::Workload;
use self::forks::Forks;
pub use self::judge::quoted;
use self::monitor::{Monitor, Observations};
use crate::faults::triggers::Triggers;
use crate::fork::Branch;
use crate::real::{self, RealCluster};
pub use crate::released::driver::*;
use crate::results::branch::BranchResults;
use crate::results::messages::Capture;
use crate::results::reach::Reached;
use crate::results::{Finished, bounds, final_read};
use crate::view::ClusterView;
use crate::workload::application::{self, ApplicationOptions, UserCode};
use crate::workload::clients::Readers;
use crate::workload::tasks::FinalRecords;
use crate::{cluster, old};

/// Added to the time limit, for the short waits between the steps.
const SLACK: Duration = Duration::from_secs(60);

/// How a scenario is run.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Where the scenario came from, for reports and replay commands.
    pub source: String,
    /// The bug to plant in every node.
    pub plant: Option<Bug>,
    /// The overrides that were applied to the scenario file, for replay commands.
    pub settings: Vec<Setting>,
    /// Keep every simulator event, to find the first one that differs from another run's.
    pub record: bool,
    /// Do not keep the trace: [`reports::Run::entries`] stays empty, unless a scenario bound is measured from it.
    pub without_trace: bool,
    /// Continue after an invariant is violated.
    pub to_the_end: bool,
}

/// Runs a scenario. Users reach it through `campaigns::Simulation`.
#[must_use]
pub struct Runner<'a> {
    scenario: &'a Spec,
    options: Options,
    branch: Branch,
    code: UserCode,
    applications: ApplicationOptions,
    real: Option<RealCluster>,
}

impl<'a> Runner<'a> {
    pub fn new(scenario: &'a Spec) -> Self {
        Runner {
            scenario,
            options: Options::default(),
            branch: Branch::default(),
            code: UserCode::default(),
            applications: ApplicationOptions::default(),
            real: None,
        }
    }

    pub fn options(self, options: &Options) -> Self {
        Runner { options: options.clone(), ..self }
    }

    /// Check [`BranchResults::errors`] for forks that could not take effect.
    pub fn branch(self, branch: &Branch) -> Self {
        Runner { branch: branch.clone(), ..self }
    }

    /// The user's applications and invariants.
    pub fn code(self, code: &UserCode) -> Self {
        Runner { code: code.clone(), ..self }
    }

    pub fn application_options(self, options: &ApplicationOptions) -> Self {
        Runner { applications: options.clone(), ..self }
    }

    /// On real processes, in real time. [`real::check`] must have accepted the scenario.
    pub fn on(self, cluster: RealCluster) -> Self {
        Runner { real: Some(cluster), ..self }
    }

    /// The run has a thread of its own.
    pub fn run(self, seed: u64) -> Finished {
        let clients = Clients::Simulated(&self.branch, &self.code);
        let applications = self.applications;
        simulate_on(self.real, self.scenario, seed, &self.options, clients, async move |simulation| {
            simulation.applications.options = applications.into();
            all_steps(simulation).await
        })
    }
}

async fn all_steps(simulation: &mut Simulation) -> Result<(), String> {
    let cluster = setup::start_cluster(simulation, cluster::plans_of(&simulation.scenario)).await?;
    let mut workload = Workload::start(simulation, cluster);
    workload.run(simulation).await;
    simulation.progress.branch.unmet_conditions = workload.faults.unmet_conditions().cloned().collect();
    simulation.progress.missed.extend(workload.faults.missed_aims());
    let without_node = simulation.real.as_ref().map(|_| incomplete::faults_without_node(&workload.faults));
    recover::recover(simulation, workload).await;
    for fault in without_node.into_iter().flatten().chain(incomplete::faults_without_file(simulation)) {
        simulation.miss(format!("incomplete: {fault}"));
    }
    Ok(())
}

/// Which clients use the cluster.
#[derive(Clone, Copy)]
pub enum Clients<'a> {
    /// Only those of the scenario, so the run can be forked.
    Simulated(&'a Branch, &'a UserCode),
    /// External ones too. They write no trace events, and their clocks read `epoch` when the run starts.
    External { epoch: Timestamp },
}

/// A run in progress.
pub struct Simulation {
    pub world: World,
    pub scenario: Spec,
    pub recorder: Recorder,
    monitor: Monitor,
    forks: Forks,
    triggers: Triggers,
    code: UserCode,
    applications: application::Shared,
    pub(crate) real: Option<RealCluster>,
    progress: Progress,
}

/// What the steps have established so far. A violation can cancel them at any `await`, so they record it as they go.
#[derive(Default)]
struct Progress {
    topics: BTreeMap<String, TopicInfo>,
    /// Failed expectations other than invariants, a sentence each.
    missed: Vec<String>,
    /// What the first of them is about.
    clue: Option<Clue>,
    /// Start and end of the workload, if it started.
    workload: Option<(Time, Time)>,
    readers: Readers,
    has_consumer_slept: bool,
    /// The history process that read every record at the end, if it finished.
    last_reader: Option<u64>,
    /// What it read, for the user's invariants.
    records: Option<FinalRecords>,
    /// What external clients or applications did, if it is known.
    external: Option<external::External>,
    /// The final state of the topics and groups of the applications.
    logs: Option<audit::Logs>,
    /// Their mistakes.
    findings: Vec<Verdict>,
    /// A group that has both applications and consumers of the scenario.
    shared_group: Option<String>,
    branch: BranchResults,
    heaps: sim::Heaps,
    idle_servers: Vec<heap::IdleServer>,
}

/// Runs `steps` in a new simulation and judges the run. An error from them counts as a failed expectation.
/// The servers are real processes if there is a `real` cluster.
pub fn simulate_on(
    real: Option<RealCluster>,
    original: &Spec,
    seed: u64,
    options: &Options,
    clients: Clients,
    steps: impl AsyncFnOnce(&mut Simulation) -> Result<(), String> + Send + 'static,
) -> Finished {
    let (adapted, left_out) = real.as_ref().map(|real| real::adapt(original, &real.profile)).unzip();
    let scenario = adapted.as_ref().unwrap_or(original);
    #[allow(clippy::disallowed_methods, reason = "reports say how long a run took in real time")]
    let started = Instant::now();
    let recorder = Recorder::new(crate::cluster::claims::claims(scenario));
    let new_monitor = || Monitor::new(scenario, options, clients, real.as_ref());
    let monitor = new_monitor();
    let (forks, code) = match clients {
        Clients::Simulated(branch, code) => (Forks::new(branch), code.clone()),
        Clients::External { .. } => (Forks::new(&Branch::default()), UserCode::default()),
    };
    let (triggers, mut events) = (Triggers::new(scenario), Reached::default());
    events.begin();
    let applications = application::Shared::default();
    let observers = (forks.clone(), monitor.clone(), triggers.clone(), real.clone(), applications.wire.clone());
    let observer = Box::new(move |entry: &Entry| {
        observers.3.iter().for_each(|real| real.relay.observe(entry));
        observers.4.observe(entry);
        observers.0.observe(entry)?;
        observers.2.observe(entry, |transitions| {
            events.observe(entry, transitions);
            events.take()
        });
        observers.1.observe(entry)
    });
    // Only a backstop: `Simulation::execute` enforces the limit, and can still return its results.
    let time_limit = time_limit(scenario, real.as_ref()) + SLACK;
    let sim_options = sim::Options { observer, time_limit, ..sim_options(scenario, seed, options, clients) };
    let moved = (scenario.clone(), recorder.clone(), real.clone());
    #[allow(clippy::disallowed_methods, reason = "a panic in a process is read from the trace and fails the run")]
    let result = sim::run(sim_options, move |world| {
        let (scenario, recorder, real) = moved;
        if let Some((real, left_out)) = real.as_ref().zip(left_out) {
            world.note(Annotation::RealCluster { broker: real.profile.name.clone(), left_out }.into());
        }
        forks.watch_states(&world);
        let progress = Progress::default();
        Simulation { world, scenario, recorder, monitor, forks, triggers, code, applications, real, progress }
            .execute(steps)
    });
    let outcome = result.unwrap_or_else(|failure| salvage(failure, new_monitor()));
    let mut finished = judge::judge(scenario, options, clients, outcome, recorder, started.elapsed());
    if let Some(real) = real {
        let Finished { run, history, last_reader, .. } = &mut finished;
        // The audit judges the topics of external clients.
        if let Clients::Simulated(..) = clients {
            final_read::judge(run, history, *last_reader);
        }
        (run.digest, run.replay) = (Run::NO_DIGEST.into(), format!("{} {}", run.replay, real.profile.flags));
    }
    finished
}

impl Simulation {
    pub fn view(&self) -> ClusterView {
        self.monitor.view()
    }

    /// Notes a failed expectation.
    pub fn miss(&mut self, sentence: String) {
        self.progress.missed.push(sentence);
    }

    /// Notes failed expectations, if there are any, and what they are about.
    fn miss_all(&mut self, sentences: impl IntoIterator<Item = String>, clue: &Clue) {
        for sentence in sentences {
            self.progress.clue.get_or_insert_with(|| clue.clone());
            self.miss(sentence);
        }
    }

    /// Runs `steps` until they finish, an invariant is violated, or the time limit passes.
    async fn execute(
        mut self,
        steps: impl AsyncFnOnce(&mut Simulation) -> Result<(), String>,
    ) -> (Progress, Observations) {
        let (world, limit) = (self.world.clone(), time_limit(&self.scenario, self.real.as_ref()));
        let pace = OptionFuture::from(self.real.as_ref().map(|real| real.relay.clone().keep_pace(world.clone())));
        let result = tokio::select! {
            biased;
            () = world.stopped() => Ok(()),
            Some(reason) = pace => Err(reason),
            result = steps(&mut self) => result,
            () = world.sleep_until(Time::ZERO + limit) => {
                Err(format!("the run did not finish within {} s of simulated time", limit.as_secs()))
            }
        };
        self.progress.missed.extend(result.err());
        let aim = self.judge_applications();
        let unmet_conditions = std::mem::take(&mut self.progress.branch.unmet_conditions);
        let unmet = unmet_conditions.iter().map(|condition| format!("a fault never began; it waited for: {condition}"));
        self.progress.missed.extend(unmet);
        self.progress.branch =
            BranchResults { unmet_conditions, capture: Capture::take(&world), aim, ..self.forks.finish() };
        self.progress.heaps = world.heaps();
        (self.progress, self.monitor.finish())
    }
}

fn time_limit(scenario: &Spec, real: Option<&RealCluster>) -> Duration {
    let starts = real.map_or(Duration::ZERO, |real| 2 * real.profile.start_time);
    starts
        + setup::STARTUP_MAX
        + old::duration_max(scenario)
        + scenario.length()
        + recover::duration_max(scenario)
        + SLACK
}

fn sim_options(scenario: &Spec, seed: u64, options: &Options, clients: Clients) -> sim::Options {
    let (more_bugs, epoch) = match clients {
        Clients::Simulated(branch, _) => (&branch.plant[..], WORLD_EPOCH),
        Clients::External { epoch } => (&[][..], epoch),
    };
    sim::Options {
        planted: options.plant.iter().chain(more_bugs).copied().fold(Planted::NONE, Planted::with),
        buggify: scenario.cluster.buggify,
        epoch,
        record: options.record,
        keep_trace: !options.without_trace
            || !scenario.applications.is_empty()
            || bounds::need_trace(&scenario.expect)
            || !scenario.bounds().is_empty(),
        ..sim::Options::new(seed)
    }
}

/// A panic outside the simulated processes ends a simulation without results. A new monitor checks its trace again.
fn salvage(failure: sim::Failure, monitor: Monitor) -> sim::Outcome<(Progress, Observations)> {
    let sim::Outcome { seed, value: (), digest, events, world_time, entries, points, tally, recording } =
        *failure.outcome;
    let _first_violation = entries.iter().try_for_each(|entry| monitor.observe(entry));
    let progress = Progress { missed: vec![format!("the run {}", failure.reason)], ..Progress::default() };
    let value = (progress, monitor.finish());
    sim::Outcome { seed, value, digest, events, world_time, entries, points, tally, recording }
}

#[cfg(test)]
mod tests {
    use host::Host;
    use invariants::Outcome;
    use model::{BrokerId, Event, LeaderEpoch};
    use scenarios::catalogue;

    use super::*;

    fn simulate_steps(steps: impl AsyncFnOnce(&mut Simulation) -> Result<(), String> + Send + 'static) -> Finished {
        simulate_on(
            None,
            &catalogue()[0].spec().unwrap(),
            1,
            &Options::default(),
            Clients::Simulated(&Branch::default(), &UserCode::default()),
            steps,
        )
    }

    #[test]
    fn an_annotation_that_cannot_be_decoded_fails_the_run() {
        let finished = simulate_steps(async |simulation| {
            simulation.world.note(evidence::What::Note { text: r#"@{"fault":7}"#.into() });
            Ok(())
        });
        assert!(finished.run.missed.iter().any(|missed| missed.starts_with("the invariants cannot read event")));
    }

    #[test]
    fn a_run_that_exceeds_its_time_limit_keeps_its_earlier_findings() {
        let finished = simulate_steps(async |simulation| {
            simulation.progress.missed.push("an earlier finding".into());
            std::future::pending().await
        });
        let [earlier, limit] = &finished.run.missed[..] else { panic!("{:?}", finished.run.missed) };
        assert_eq!(earlier, "an earlier finding");
        assert!(limit.starts_with("the run did not finish within"), "{limit}");
    }

    #[test]
    fn a_run_that_panics_fails_and_its_trace_is_still_checked() {
        let finished = simulate_steps(async |simulation| {
            // Not a real cluster, or the unit tests would compile the whole broker a second time.
            simulation.world.node("broker 1").start(async |host| {
                host.witness(Event::VoteCast { epoch: LeaderEpoch(1), candidate: BrokerId(1) });
                Ok(())
            });
            simulation.world.sleep_until(Time::ZERO + Duration::from_secs(1)).await;
            panic!("a bug in a step");
        });
        let [panic] = &finished.run.missed[..] else { panic!("{:?}", finished.run.missed) };
        assert!(panic.starts_with("the run panicked: a bug in a step"), "{panic}");
        assert!(finished.run.verdicts.iter().any(|verdict| verdict.outcome == Outcome::Kept));
    }
}
