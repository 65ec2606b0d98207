//! `trial why`: forks a failed run at many events, to find the one that caused the failure.

mod search;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use evidence::What;
use indicatif::{ProgressBar, ProgressStyle};
use miette::miette;
use reports::{Explanation, LaterFaults};
use serde_json::json;
use trial::{Branch, Finished, Fork, Reason};

use self::search::Search;
use super::branches::Pool;
use crate::commands::run::replay::{Replay, read_saved};
use crate::commands::{Exit, cores, print, write_file, write_report};

/// A fork may take a quarter longer than the original run to fail, and at least this much. It is ended after that.
const DELAY_MIN: Duration = Duration::from_secs(5);

/// Forks that are run to their end in search of one that passes.
const TWINS_MAX: usize = 8;

#[derive(Args)]
pub(crate) struct Arguments {
    /// The folder of a failed run, as `trial run --report` or `trial fuzz` wrote it
    #[arg(value_name = "RUN")]
    run: PathBuf,
    /// The number of forks per event; more give narrower intervals
    #[arg(long, value_name = "N", default_value_t = 12, value_parser = clap::value_parser!(u64).range(6..=10_000))]
    forks: u64,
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
    let (saved, folder) = read_saved(&arguments.run)?;
    let mut replay = Replay::of(&saved)?;
    let mut original = replay.run(&replay.branch(&[]));
    if original.run.digest != saved.digest {
        let help = format!("save it again with this build: {} --report runs", saved.replay);
        return Err(miette!(help = help, "this build of trial cannot repeat the run in {}", folder.display()));
    }
    replay.options.to_the_end = false;
    // A shrunk scenario expects its violation.
    if original.is_as_expected() && !std::mem::take(&mut replay.scenario.expect.broken).is_empty() {
        original = replay.run(&replay.branch(&[]));
    }
    let Some((reason, _)) = original.reasons().into_iter().next() else {
        let help = "give a run that failed; if its settings allow a loss, claim more in the scenario's [claims]";
        return Err(miette!(help = help, "the run in {} went as expected", folder.display()));
    };
    let violation = original.run.verdicts.iter().find(|verdict| reason.promise.as_deref() == Some(verdict.promise));
    let violation = violation.and_then(|verdict| original.run.entry(verdict.at?));
    let failed_at = violation.or(original.run.entries.last()).map_or(0, |entry| entry.index);
    let until = violation.map(|entry| entry.time + (entry.time.since(original.zero()) / 4).max(DELAY_MIN));

    let mut pool = Pool::new(&replay, arguments.jobs.unwrap_or_else(cores));
    let progress = ProgressBar::no_length();
    progress.set_style(
        ProgressStyle::with_template("{pos} forks in {elapsed}").unwrap_or(ProgressStyle::default_spinner()),
    );
    let fail = |forks: &[Vec<Fork>]| {
        let mut branches: Vec<Branch> = forks.iter().map(|forks| replay.branch(forks)).collect();
        branches.iter_mut().for_each(|branch| branch.until = until);
        let results = pool.run_all(&branches)?;
        progress.inc(results.len() as u64);
        Ok(results.iter().map(|result| result.reasons.iter().any(|other| is_same(&reason, other))).collect())
    };
    let before = || original.run.entries.iter().take_while(|entry| entry.index <= failed_at);
    let start = before().find(|entry| original.zero() <= entry.time).map_or(0, |entry| entry.index);
    let has_faults = before().any(|entry| matches!(entry.what, What::FaultBegan { .. }));
    let curves = [LaterFaults::Kept].into_iter().chain(has_faults.then_some(LaterFaults::Dropped));
    let mut search = Search::new(fail, arguments.forks);
    let mut explanation = search.explain(curves, start, failed_at)?;
    explanation.failure = reason.promise.as_ref().map_or(reason.shape.clone(), |name| format!("violated: {name}"));
    let candidates = search.passing_forks(&explanation);
    progress.finish_and_clear();

    let mut twins = candidates.iter().take(TWINS_MAX).map(|forks| replay.run(&replay.branch(forks)));
    // A fork without the fault misses what the scenario expects of that fault, but violates nothing.
    let passes =
        |twin: &Finished| twin.reasons().iter().all(|(other, _)| other.promise.is_none() && !is_same(&reason, other));
    let out = arguments.out.clone().unwrap_or(folder.join("why"));
    present(&explanation, &original, twins.find(passes).as_ref(), &out, arguments.json)?;
    Ok(Exit::AsExpected)
}

/// The details of a violation depend on the run, so any violation of the same invariant counts.
fn is_same(reason: &Reason, other: &Reason) -> bool {
    if reason.promise.is_some() { reason.promise == other.promise } else { reason.is_same(other) }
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
        twin.map(|twin| write_report(folder, &twin.run, &twin.history)).transpose()?;
    }
    let cause = explanation.cause().map_or(explanation.failed_at, |jump| jump.event);
    let checks = &failing.branch.planted_checks;
    if as_json {
        let mut object = json!(explanation);
        object["cause"] = json!(cause);
        object["decided_by"] = json!(explanation.cause().map(reports::Jump::decided_by));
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
        None => "twins       no fork that passes was found\n".into(),
    };
    print(&format!("{text}plot        {}\n", page.display()));
    Ok(())
}
