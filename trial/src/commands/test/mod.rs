//! `trial test`: runs an application against a simulated cluster under faults, and judges what it did.
#![allow(clippy::disallowed_methods, reason = "the application runs in real time, and its results are real files")]

mod application;
mod owners;
mod results;
mod shrink;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use audit::Expectation;
use clap::Args;
use clap::builder::{PathBufValueParser, TypedValueParser};
use miette::{IntoDiagnostic, WrapErr, miette};
use parking_lot::{Mutex, RwLock};
use scenarios::{ExtendedScenario, Setting, Span};
use trial::serve::{FaultProfile, Feed, Plan, ScheduledFault, Served, TestPlan};

use self::application::Application;
use self::results::Run;
use super::campaign::interrupt;
use super::run::parse_setting;
use super::serve::served_scenario;
use super::{Exit, folder, parse_span, print_stderr};

#[derive(Args)]
#[command(
    after_help = "Example:\n  trial test --feed 'orders: 20/s' --expect 'orders -> invoices: exactly-once' -- python3 billing.py"
)]
pub(crate) struct Arguments {
    /// The application. It finds the cluster in KAFKA_BOOTSTRAP_SERVERS, and is stopped with SIGTERM
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
    /// Write input records with unique keys, such as 'orders: 20/s'
    #[arg(long = "feed", value_name = "TOPIC: RATE")]
    feeds: Vec<Feed>,
    /// Check a pipeline, such as 'orders -> invoices: exactly-once' or 'at-least-once'. Records are matched by key,
    /// unless 'by header NAME' or 'by field NAME' follows
    #[arg(long = "expect", value_name = "PIPELINE")]
    expectations: Vec<Expectation>,
    /// The number of seeds. None is started after one has failed
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    seeds: u64,
    /// The first seed
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// How long the faults and the feed go on, for each seed
    #[arg(long = "for", value_name = "SPAN", default_value = "40s", value_parser = parse_span)]
    lasts: Duration,
    /// The faults to generate: standard, brokers, requests, application or none [default: standard, or none with --fault]
    #[arg(long = "faults", value_name = "PROFILE")]
    profile: Option<FaultProfile>,
    /// Inject this fault, such as 'at 5s: crash leader of orders/0 for 2s' or 'drop the response to the next EndTxn'
    #[arg(long = "fault", value_name = "WORDS")]
    faults: Vec<ScheduledFault>,
    /// The longest wait for the application to finish its work after the faults
    #[arg(long, value_name = "SPAN", default_value = "70s", value_parser = parse_span)]
    drain: Duration,
    /// Run this many processes of the application at once
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=64))]
    copies: u32,
    /// Run this many seeds at once, if the application allows that
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=64))]
    jobs: u64,
    /// A scenario file with the cluster and its topics [default: three brokers]
    #[arg(long, value_name = "FILE")]
    scenario: Option<String>,
    /// Change a value of the scenario, such as cluster.brokers=5
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = parse_setting)]
    settings: Vec<Setting>,
    /// The time after which no further run is started to reduce a failure; 0s turns that off
    #[arg(long, value_name = "SPAN", default_value = "60s", value_parser = |text: &str| text.parse::<Span>().map_err(|error| error.message))]
    shrink_for: Span,
    /// The folder for junit.xml, and for the recording, report and logs of a failure
    #[arg(long, value_name = "DIR", default_value = "runs/test", value_parser = PathBufValueParser::new().try_map(folder))]
    out: PathBuf,
    /// Print one JSON object and nothing else
    #[arg(long)]
    json: bool,
}

struct Test<'a> {
    arguments: &'a Arguments,
    scenario: ExtendedScenario,
    plan: Plan,
    is_interrupted: AtomicBool,
}

pub(crate) fn test(arguments: &Arguments) -> miette::Result<Exit> {
    let test = Test::new(arguments)?;
    let (next, runs, error, working) =
        (AtomicU64::new(0), Mutex::new(Vec::<Run>::new()), Mutex::new(None), RwLock::new(()));
    let work = || {
        let _working = working.read();
        if let Err(failed) = test.run_seeds(&next, &runs) {
            next.store(arguments.seeds, Ordering::Relaxed);
            error.lock().get_or_insert(failed);
        }
    };
    // The application has process groups of its own, so ctrl-c does not reach it.
    let on_signal = || {
        test.is_interrupted.store(true, Ordering::SeqCst);
        let _all_are_killed = working.write();
    };
    interrupt::work(arguments.jobs.min(arguments.seeds), work, on_signal)?;
    error.into_inner().map_or(Ok(()), Err)?;
    results::conclude(arguments, runs.into_inner())
}

impl<'a> Test<'a> {
    fn new(arguments: &'a Arguments) -> miette::Result<Test<'a>> {
        let Arguments { lasts, drain, copies, faults, feeds, .. } = arguments;
        if let Some(fault) = faults.iter().find(|fault| *lasts <= fault.at.0) {
            return Err(miette!(
                help = "inject it earlier, or raise --for",
                "the fault '{fault}' comes after the end of the test"
            ));
        }
        if let Some((_, feed)) =
            feeds.iter().enumerate().find(|(at, feed)| feeds[..*at].iter().any(|other| other.topic == feed.topic))
        {
            return Err(miette!(help = "feed it once, at the sum of the rates", "{} is fed twice", feed.topic));
        }
        let profile =
            arguments.profile.unwrap_or(if faults.is_empty() { FaultProfile::Standard } else { FaultProfile::None });
        let mut plan = Plan::default();
        (plan.is_audited, plan.expectations) = (true, arguments.expectations.clone());
        let (lasts, drain_max, faults, feeds) = (Span(*lasts), Span(*drain), faults.clone(), feeds.clone());
        plan.test = Some(TestPlan { lasts, drain_max, profile, faults, feeds, copies: *copies });
        let mut named = served_scenario(arguments.scenario.as_deref(), &arguments.settings)?;
        plan.complete(&mut named.scenario);
        let scenario = ExtendedScenario::parse_ground(&named.source, &named.scenario.to_toml())?;
        Ok(Test { arguments, scenario, plan, is_interrupted: AtomicBool::new(false) })
    }

    fn is_interrupted(&self) -> bool {
        self.is_interrupted.load(Ordering::SeqCst)
    }

    /// Takes seeds from `next` until none is left or one has failed. The first failure is shrunk.
    fn run_seeds(&self, next: &AtomicU64, runs: &Mutex<Vec<Run>>) -> miette::Result<()> {
        let Arguments { seed: first, seeds, out, .. } = self.arguments;
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            if *seeds <= index {
                return Ok(());
            }
            let seed = first.wrapping_add(index);
            let mut run = self.run(seed, &self.plan, &out.join(format!("seed-{seed}")))?;
            if self.is_interrupted() {
                return Ok(());
            }
            results::print_run(self.arguments, &run);
            // No thread counts that far, so only the first failure sees a lower number.
            if run.has_failed() && next.swap(u64::MAX / 2, Ordering::Relaxed) < u64::MAX / 2 {
                run.shrunk = shrink::shrink(self, &run)?.map(Box::new);
            }
            runs.lock().push(run);
        }
    }

    /// One run of the application. Its folder is kept only if it fails.
    fn run(&self, seed: u64, plan: &Plan, folder: &Path) -> miette::Result<Run> {
        let started = Instant::now();
        results::clear(folder)?;
        let served =
            Served::start_extended(&self.scenario, seed, plan, Some(folder)).map_err(|error| miette!("{error}"))?;
        let state = std::path::absolute(folder.join("state")).into_diagnostic()?;
        std::fs::create_dir(&state).into_diagnostic().wrap_err_with(|| format!("cannot create {}", state.display()))?;
        let environment = vec![
            ("KAFKA_BOOTSTRAP_SERVERS", served.address().to_string().into()),
            ("TRIAL_SEED", seed.to_string().into()),
            ("TRIAL_STATE_DIR", state.into()),
        ];
        let application = Application::new(&self.arguments.command, environment, folder, self.arguments.copies);
        let report = application.run(&served, &self.is_interrupted);
        if let Some(complaint) = served.pace().complaint().filter(|_| !self.is_interrupted()) {
            print_stderr(&format!("seed {seed}: {complaint}; lower --jobs or the rate of the feed"));
        }
        let judged = served.finish();
        let run = Run {
            seed,
            plan: plan.clone(),
            folder: folder.into(),
            judged,
            application: report?,
            time: started.elapsed(),
            shrunk: None,
        };
        if run.has_failed() && !self.is_interrupted() {
            results::save(self.arguments, &run)?
        } else {
            results::clear(folder)?
        }
        Ok(run)
    }
}
