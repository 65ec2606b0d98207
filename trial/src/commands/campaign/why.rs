//! `trial why`: traces a failure back to a suspect, and forks the run at many events to find what triggered it.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use campaigns::saved::{Repeated, SavedRun};
use campaigns::why::Inquiry;
use campaigns::workers::{Pool, shrink_run};
use clap::Args;
use miette::miette;

use serde_json::json;
use trial::{Branch, Finished};

use super::progress::Progress;
use crate::commands::{Exit, cores, parse_span, print, print_stderr, write_file, write_report};

/// A run with at most this many trace events is forked as it is.
const SHORT_RUN_EVENTS: usize = 5_000;

const FORKS: u64 = 12;

#[derive(Args)]
pub(crate) struct Arguments {
    /// The folder of a failed run, as `trial run --report` or `trial fuzz` wrote it
    #[arg(value_name = "RUN")]
    run: PathBuf,
    /// The number of forks per event; more give narrower intervals [default: 12, or none if the trace shows the cause]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(6..=10_000))]
    forks: Option<u64>,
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
    let saved = SavedRun::open(&arguments.run)?;
    let folder = arguments.run.parent().filter(|_| arguments.run.is_file()).unwrap_or(&arguments.run);
    let out = arguments.out.clone().unwrap_or(folder.join("why"));
    let Repeated { mut replay, not_reproduced, .. } = saved.repeat(saved.replay()?, print_stderr);
    if let Some(sentence) = not_reproduced {
        return Err(miette!(help = "that build can explain it", "{sentence}"));
    }
    let mut branch = replay.branch(&[]);
    branch.list_changes = true;
    let mut original = replay.run(&branch);
    if saved.manifest.digest.as_ref() != Some(&original.run.digest) {
        print_stderr(&format!("          event numbers refer to {}", out.join("failing").display()));
    }
    replay.options.to_the_end = false;
    // A shrunk scenario expects its violation.
    let violated = saved.manifest.failure.as_ref().and_then(|failure| failure.promise.as_ref());
    if replay.scenario.expect.tolerated().any(|name| original.is_as_expected() || Some(name) == violated) {
        replay.scenario.expect.broken.clear();
        replay.scenario.expect.allowed.clear();
        original = replay.run(&branch);
    }
    // A program that reads the JSON expects the event numbers of the run that it named, and its curves.
    let is_known = Inquiry::trace(&original).is_some_and(|inquiry| inquiry.explanation.is_cause_known());
    let has_forks = !arguments.no_forks && (!is_known || arguments.json || arguments.forks.is_some());
    let is_worth_shrinking = has_forks && !arguments.json && SHORT_RUN_EVENTS < original.run.entries.len();
    let mut time = arguments.time;
    if arguments.shrink || is_worth_shrinking && !arguments.no_shrink {
        #[allow(clippy::disallowed_methods, reason = "--for is real time")]
        let started = Instant::now();
        let before = original.run.entries.len();
        let shrunk = shrink_run(&replay, &original, time / 3, &out)?.map(|shrunk| (shrunk.run(&branch), shrunk));
        if let Some(shorter) = shrunk.filter(|(run, _)| run.run.entries.len() <= before) {
            (original, replay) = shorter;
            let (after, folder) = (original.run.entries.len(), out.join("failing"));
            print_stderr(&format!(
                "shrunk from {before} events to {after}; event numbers refer to {}",
                folder.display()
            ));
        }
        time = time.saturating_sub(started.elapsed());
    }
    let Some(mut inquiry) = Inquiry::trace(&original) else {
        let help = "give a run that failed; if its settings allow a loss, claim more in the scenario's [claims]";
        return Err(miette!(help = help, "the run in {} went as expected", folder.display()));
    };
    let mut passing = None;
    if has_forks {
        let mut pool = Pool::new(&replay, arguments.jobs.unwrap_or_else(cores));
        let progress = Progress::new(None, "{pos} forks in {elapsed}").bar;
        let run_all = |branches: &[Branch]| pool.run_all(branches).inspect(|all| progress.inc(all.len() as u64));
        passing = inquiry.fork(&replay, arguments.forks.unwrap_or(FORKS), time, run_all)?;
        progress.finish_and_clear();
    }
    present(&inquiry, &original, passing.as_ref(), &out, arguments.json)?;
    Ok(Exit::AsExpected)
}

fn present(
    Inquiry { explanation, story, .. }: &Inquiry<'_>,
    failing: &Finished,
    passing: Option<&Finished>,
    out: &Path,
    as_json: bool,
) -> miette::Result<()> {
    let (page, twins) = (out.join("why.html"), [out.join("passing"), out.join("failing")]);
    write_file(&page, explanation.page_with_story(&failing.run, story.as_ref(), "failing/report.html").as_bytes())?;
    for (twin, folder) in [passing, Some(failing)].into_iter().zip(&twins) {
        twin.map(|twin| write_report(folder, twin)).transpose()?;
    }
    let cause = explanation.cause();
    let checks = &failing.branch.planted_checks;
    if as_json {
        let mut object = json!(explanation);
        object["title"] = json!(explanation.failure.strip_prefix("violated: ").map(reports::title));
        object["record"] = json!(story);
        object["cause"] = json!(cause);
        object["has_suspect"] = json!(explanation.has_suspect());
        object["is_cause_known"] = json!(explanation.is_cause_known());
        object["trigger"] = json!(explanation.trigger().map(|jump| jump.event));
        object["decided_by"] = json!(explanation.trigger().map(reports::Jump::decided_by));
        object["twins"] = json!(passing.map(|_| &twins));
        object["planted_checks"] = json!(checks);
        print(&format!("{object}\n"));
        return Ok(());
    }
    let mut text = explanation.text(&failing.run);
    text.extend(story.as_ref().map(reports::Story::text));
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
