//! `trial why`: traces a failure back to its cause, and forks the run at many events to find what triggered it.

mod search;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use evidence::{Entry, What};
use indicatif::{ProgressBar, ProgressStyle};
use invariants::Clue;
use miette::miette;
use model::Time;
use reports::Explanation;
use serde_json::json;
use trial::{Branch, Finished, Fork, Options, Reason, ShrinkLimits};

use self::search::{Search, Stop};
use super::branches::Pool;
use super::shrink::Shrinker;
use super::worker::Worker;
use super::{is_same_failure, without_expectations};
use crate::commands::run::replay::{Replay, read_saved};
use crate::commands::run::report::LoadedRun;
use crate::commands::{Exit, cores, parse_span, print, print_stderr, write_file, write_report};

/// A fork may take a quarter longer than the original run to fail, and at least this much. It is ended after that.
const DELAY_MIN: Duration = Duration::from_secs(5);

/// Forks that are run to their end in search of one that passes.
const TWINS_MAX: usize = 8;

/// A run with at most this many trace events is forked as it is.
const SHORT_RUN_EVENTS: usize = 5_000;

#[derive(Args)]
pub(crate) struct Arguments {
    /// The folder of a failed run, as `trial run --report` or `trial fuzz` wrote it
    #[arg(value_name = "RUN")]
    run: PathBuf,
    /// The number of forks per event; more give narrower intervals
    #[arg(long, value_name = "N", default_value_t = 12, value_parser = clap::value_parser!(u64).range(6..=10_000))]
    forks: u64,
    /// Only trace the failure back through the run, which takes a moment
    #[arg(long, conflicts_with = "forks")]
    no_forks: bool,
    /// Shrink the scenario first, and explain that run [default: before forking a long run, except with --json]
    #[arg(long)]
    shrink: bool,
    /// Explain the run as it is
    #[arg(long, conflicts_with = "shrink")]
    no_shrink: bool,
    /// Stop shrinking and forking after this time, and report what is known by then
    #[arg(long = "for", value_name = "TIME", default_value = "150s", value_parser = parse_span)]
    time: Duration,
    /// The number of processes [default: one per CPU]
    #[arg(long, value_name = "J", value_parser = clap::value_parser!(u64).range(1..=1024))]
    jobs: Option<u64>,
    /// The folder for the plot and the twins [default: RUN/why]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Print one JSON object and nothing else
    #[arg(long)]
    json: bool,
}

pub(crate) fn why(arguments: &Arguments) -> miette::Result<Exit> {
    let LoadedRun { scenario, run: saved, folder, .. } = read_saved(&arguments.run)?;
    let mut replay = Replay::of(&scenario, &saved)?;
    let mut branch = replay.branch(&[]);
    branch.list_changes = true;
    let mut original = replay.run(&branch);
    if original.run.digest != saved.digest {
        let help = format!("save it again with this build: {} --report runs", saved.replay);
        return Err(miette!(help = help, "this build of trial cannot repeat the run in {}", folder.display()));
    }
    replay.options.to_the_end = false;
    // A shrunk scenario expects its violation.
    if original.is_as_expected() && replay.scenario.expect.tolerated().next().is_some() {
        replay.scenario.expect.broken.clear();
        replay.scenario.expect.allowed.clear();
        original = replay.run(&branch);
    }
    let out = arguments.out.clone().unwrap_or(folder.join("why"));
    // A program that reads the JSON expects the event numbers of the run that it named.
    let is_worth_shrinking = !arguments.no_forks && !arguments.json && SHORT_RUN_EVENTS < original.run.entries.len();
    let mut time = arguments.time;
    if arguments.shrink || is_worth_shrinking && !arguments.no_shrink {
        #[allow(clippy::disallowed_methods, reason = "--for is real time")]
        let started = Instant::now();
        if let Some(shrunk) = shrink(&replay, &original, time / 3, &out)? {
            let before = original.run.entries.len();
            (original, replay) = (shrunk.run(&branch), shrunk);
            let (after, folder) = (original.run.entries.len(), out.join("failing"));
            print_stderr(&format!(
                "shrunk from {before} events to {after}; event numbers refer to {}",
                folder.display()
            ));
        }
        time = time.saturating_sub(started.elapsed());
    }
    let Some((reason, details)) = main_reason(&original) else {
        let help = "give a run that failed; if its settings allow a loss, claim more in the scenario's [claims]";
        return Err(miette!(help = help, "the run in {} went as expected", folder.display()));
    };
    let (entries, results) = (&original.run.entries, &original.branch);
    let clue = reason.promise.as_deref().map_or(results.missed.as_ref(), |name| results.clues.get(name));
    let symptom = symptom(&original, &reason, clue);
    let mut explanation = Explanation {
        failure: reason.promise.as_ref().map_or(details, |name| format!("violated: {name}")),
        failed_at: symptom.or(entries.last()).map_or(0, |entry| entry.index),
        chain: clue.map(|clue| invariants::trace_back(clue, entries, &results.changes)).unwrap_or_default(),
        ..Explanation::default()
    };
    let mut passing = None;
    if !arguments.no_forks {
        let until = symptom.map(|entry| entry.time + (entry.time.since(original.zero()) / 4).max(DELAY_MIN));
        passing = Forking { replay, original: &original, reason, until, time }.explain(&mut explanation, arguments)?;
    }
    present(&explanation, &original, passing.as_ref(), &out, arguments.json)?;
    Ok(Exit::AsExpected)
}

/// A goal that was never reached is usually a consequence of the other reasons.
fn main_reason(finished: &Finished) -> Option<(Reason, String)> {
    let is_goal =
        |(reason, details): &(Reason, String)| reason.promise.is_none() && !finished.run.missed.contains(details);
    finished.reasons().into_iter().min_by_key(is_goal)
}

/// A smaller run with the same failure. None if the failure depends on forks, or on the scenario's bounds and goals.
fn shrink(replay: &Replay, original: &Finished, time: Duration, out: &Path) -> miette::Result<Option<Replay>> {
    let Some((reason, _)) = main_reason(original).filter(|_| replay.forks.is_empty()) else { return Ok(None) };
    let (scenario, plant) = (without_expectations(replay.scenario.clone()), replay.options.plant);
    let mut shrinker = Shrinker::new(Worker::new(), plant, ShrinkLimits { time, ..ShrinkLimits::default() });
    let failure = shrinker.failure(&scenario, replay.seed)?.filter(|failure| failure.reason.is_same(&reason));
    let Some(failure) = failure else { return Ok(None) };
    let scenario = shrinker.shrink(scenario, failure)?.scenario;
    let options =
        Options { source: out.join("failing/scenario.toml").display().to_string(), plant, ..Options::default() };
    Ok(Some(Replay { seed: scenario.seed.unwrap_or(replay.seed), scenario, options, forks: Vec::new() }))
}

/// The first event at which an invariant is known to be violated. None if only the end of the run shows the failure.
fn symptom<'a>(failed: &'a Finished, reason: &Reason, clue: Option<&Clue>) -> Option<&'a Entry> {
    let verdict = failed.run.verdicts.iter().find(|verdict| reason.promise.as_deref() == Some(verdict.promise))?;
    match (verdict.at, clue) {
        (Some(at), _) | (None, Some(&Clue::Event(at))) => failed.run.entry(at),
        (None, _) => clue?.seen().and_then(|seen| failed.run.entries.iter().find(|entry| seen <= entry.time)),
    }
}

struct Forking<'a> {
    replay: Replay,
    original: &'a Finished,
    reason: Reason,
    /// A fork that has not failed by then is ended.
    until: Option<Time>,
    /// The limit of the search, in real time.
    time: Duration,
}

impl Forking<'_> {
    /// Adds the curves and their jumps. Returns a fork that passes.
    fn explain(&self, explanation: &mut Explanation, arguments: &Arguments) -> miette::Result<Option<Finished>> {
        let Forking { replay, original, reason, until, time } = self;
        #[allow(clippy::disallowed_methods, reason = "--for is real time")]
        let started = Instant::now();
        let mut pool = Pool::new(replay, arguments.jobs.unwrap_or_else(cores));
        let progress = ProgressBar::no_length();
        progress.set_style(
            ProgressStyle::with_template("{pos} forks in {elapsed}").unwrap_or(ProgressStyle::default_spinner()),
        );
        let fail = |forks: &[Vec<Fork>]| {
            if *time <= started.elapsed() {
                return Err(Stop::OutOfTime);
            }
            let mut branches: Vec<Branch> = forks.iter().map(|forks| replay.branch(forks)).collect();
            branches.iter_mut().for_each(|branch| branch.until = *until);
            let results = pool.run_all(&branches).map_err(Stop::Error)?;
            progress.inc(results.len() as u64);
            Ok(results.iter().map(|result| result.reasons.iter().any(|other| is_same_failure(reason, other))).collect())
        };
        let before = || original.run.entries.iter().take_while(|entry| entry.index <= explanation.failed_at);
        let start = before().find(|entry| original.zero() <= entry.time).map_or(0, |entry| entry.index);
        let faults = before().filter(|entry| matches!(entry.what, What::FaultBegan { .. }));
        let faults: Vec<u64> = faults.map(|entry| entry.index).collect();
        let mut search = Search::new(fail, arguments.forks);
        search.explain(explanation, start, &faults)?;
        progress.finish_and_clear();

        let candidates = search.passing_forks(explanation);
        let mut twins = candidates.iter().take(TWINS_MAX).map(|forks| replay.run(&replay.branch(forks)));
        // A fork without the fault misses what the scenario expects of that fault, but violates nothing.
        Ok(twins.find(|twin| {
            twin.reasons().iter().all(|(other, _)| other.promise.is_none() && !is_same_failure(reason, other))
        }))
    }
}

fn present(
    explanation: &Explanation,
    failing: &Finished,
    passing: Option<&Finished>,
    out: &Path,
    as_json: bool,
) -> miette::Result<()> {
    let (page, twins) = (out.join("why.html"), [out.join("passing"), out.join("failing")]);
    write_file(&page, explanation.page(&failing.run, "failing/report.html").as_bytes())?;
    for (twin, folder) in [passing, Some(failing)].into_iter().zip(&twins) {
        twin.map(|twin| write_report(folder, twin)).transpose()?;
    }
    let cause = explanation.cause();
    let checks = &failing.branch.planted_checks;
    if as_json {
        let mut object = json!(explanation);
        object["cause"] = json!(cause);
        object["is_cause_known"] = json!(explanation.is_cause_known());
        object["trigger"] = json!(explanation.trigger().map(|jump| jump.event));
        object["decided_by"] = json!(explanation.trigger().map(reports::Jump::decided_by));
        object["twins"] = json!(passing.map(|_| &twins));
        object["planted_checks"] = json!(checks);
        print(&format!("{object}\n"));
        return Ok(());
    }
    let mut text = explanation.text(&failing.run);
    if let Some(check) = checks.iter().min_by_key(|check| check.abs_diff(cause)) {
        text += &format!("planted bug the nearest place where its check is skipped is just before event {check}\n");
    }
    let [passing_folder, failing_folder] = twins.map(|folder| trial::quoted(folder.display()));
    text += &format!("state       trial inspect {failing_folder} --at {cause}\n");
    text += &match passing {
        Some(_) => format!("twins       trial compare {passing_folder} {failing_folder}\n"),
        None if explanation.curves.is_empty() => String::new(),
        None => "twins       no fork that passes was found\n".into(),
    };
    print(&format!("{text}page        {}\n", page.display()));
    Ok(())
}
