//! `trial hunt`: its flags and its table. [`campaigns::hunt`] does the work.

use std::path::PathBuf;
use std::time::Duration;

use campaigns::hunt::{BugResult, Hunt, Settings};
use clap::Args;
use model::Bug;
use model::text::counted;
use serde_json::json;

use super::interrupt;
use crate::commands::{Exit, cores, parse_bug, parse_span, print, print_stderr};

/// Give up on a bug after this number of seeds.
const SEEDS_DEFAULT: u64 = 500;

#[derive(Args)]
pub(crate) struct Arguments {
    /// The bugs to hunt [default: all]
    #[arg(value_name = "BUG", value_parser = parse_bug)]
    bugs: Vec<Bug>,
    /// Give up on a bug after this many seeds
    #[arg(long, value_name = "N", default_value_t = SEEDS_DEFAULT, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// The first seed, or `new` for seeds that no earlier campaign has used
    #[arg(
        long,
        value_name = "S",
        default_value_t = 1,
        value_parser = super::parse_first_seed,
        conflicts_with = "known"
    )]
    from: u64,
    /// The number of processes [default: one per CPU]
    #[arg(long, value_name = "J", value_parser = clap::value_parser!(u64).range(1..=1024))]
    jobs: Option<u64>,
    /// Plant all remaining bugs in each run, and bisect if it fails. Much faster for many bugs
    #[arg(long, conflicts_with_all = ["guided", "known", "pin"])]
    together: bool,
    /// Succeed if at least this percentage of the bugs is found. With --together, stop there
    #[arg(long, value_name = "PERCENT", default_value_t = 100, value_parser = clap::value_parser!(u8).range(1..=100))]
    at_least: u8,
    /// No effect; accepted for earlier scripts
    #[arg(long, conflicts_with_all = ["known", "pin"])]
    guided: bool,
    /// No effect; accepted for earlier scripts
    #[arg(long, value_name = "DIR", requires = "guided")]
    corpus: Option<PathBuf>,
    /// Print one JSON object and nothing else
    #[arg(long)]
    json: bool,
    /// Run only what has found each bug before: the scenarios that --store wrote, or the seeds that --pin wrote
    #[arg(long, value_name = "DIR|FILE", conflicts_with_all = ["seeds", "pin"])]
    known: Option<PathBuf>,
    /// With --known DIR: each bug must also show in this many variations of its scenario, with unrelated clients,
    /// claims and faults
    #[arg(long, value_name = "N", default_value_t = 0, requires = "known")]
    vary: u64,
    /// The seed of the first variation, or `new`
    #[arg(long, value_name = "S", default_value_t = 1, value_parser = super::parse_first_seed, requires = "vary")]
    vary_from: u64,
    /// Write the seed that found each bug to a file, for --known with the same build
    #[arg(long, value_name = "FILE")]
    pin: Option<PathBuf>,
    /// Write a shrunk scenario for each bug to this folder, for --known. Skips bugs that have one, unless they are
    /// named
    #[arg(long, value_name = "DIR")]
    store: Option<PathBuf>,
    /// The time limit for shrinking one scenario
    #[arg(long, value_name = "SPAN", default_value = "20s", value_parser = parse_span, requires = "store")]
    shrink_for: Duration,
}

pub(crate) fn hunt(arguments: &Arguments) -> miette::Result<Exit> {
    let Arguments { ref bugs, seeds, from, together, at_least, shrink_for, .. } = *arguments;
    if let Some(bug) = bugs.iter().find(|bug| 1 < bugs.iter().filter(|other| other == bug).count()) {
        return Err(miette::miette!(help = "name each bug once", "{} is named more than once", bug.name()));
    }
    let [known, pin, store] = [&arguments.known, &arguments.pin, &arguments.store].map(Option::as_deref);
    let on_result = &|result: &BugResult| {
        if !arguments.json {
            print_stderr(&line(result));
        }
    };
    let hunt = Hunt::new(Settings {
        bugs,
        seeds,
        from,
        together,
        at_least,
        known,
        pin,
        store,
        shrink_for,
        on_result,
        variations: arguments.vary_from..arguments.vary_from.saturating_add(arguments.vary),
        warn: print_stderr,
    })?;
    let interrupted = || print_results(arguments, &hunt, "it was interrupted");
    interrupt::work(arguments.jobs.unwrap_or_else(cores), || hunt.work(), interrupted)?;
    let is_enough = hunt.has_found_enough();
    let why = if is_enough && together { "enough bugs were found" } else { "an error ended it" };
    print_results(arguments, &hunt, why);
    hunt.finish()?;
    Ok(if is_enough { Exit::AsExpected } else { Exit::NotAsExpected })
}

/// `why` is the reason for any seeds that did not run.
fn print_results(arguments: &Arguments, hunt: &Hunt, why: &str) {
    let hunted = hunt.results();
    let (over, left): (Vec<&BugResult>, Vec<&BugResult>) = hunted.iter().partition(|hunted| hunted.is_over());
    if arguments.json {
        let left = left.iter().map(|hunted| {
            let (from, to) = hunted.left();
            json!({ "bug": hunted.bug, "count": to - from + 1, "from": from, "to": to, "why": why })
        });
        let with_title = |hunted: &BugResult| {
            let mut object = json!(hunted);
            object["title"] = json!(hunted.promise.as_deref().map(reports::title));
            object
        };
        let bugs: Vec<_> = over.into_iter().map(with_title).collect();
        print(&format!("{}\n", json!({ "bugs": bugs, "not_run": left.collect::<Vec<_>>(), "cpu_ms": hunt.cpu_ms() })));
        return;
    }
    let mut text = table(&over);
    text.push_str(&format!("CPU time: {:.1} s", hunt.cpu_ms() as f64 / 1_000.0));
    if arguments.together {
        text.push_str(&milestones(&hunted));
    }
    text.push('\n');
    for hunted in left {
        let ((from, to), bug, of) = (hunted.left(), hunted.bug.name(), hunted.of);
        text.push_str(&format!("not run   {} of {of} seeds with {bug} ({from} to {to}): {why}\n", to - from + 1));
    }
    print(&text);
}

fn line(hunted: &BugResult) -> String {
    let BugResult { bug, seeds, promise, .. } = hunted;
    let (bug, wall) = (bug.name(), hunted.wall_ms as f64 / 1_000.0);
    match promise {
        Some(promise) => format!("{bug:<30} {seeds:>6} {wall:>8.1}   {}", reports::title(promise)),
        None => format!("{bug:<30} {seeds:>6} {wall:>8.1}   not found"),
    }
}

fn table(hunted: &[&BugResult]) -> String {
    let mut text = format!("{:<30} {:>6} {:>8}   {}\n", "bug", "seeds", "seconds", "violated");
    for hunted in hunted {
        text.push_str(&line(hunted));
        text.push('\n');
    }
    let found: Vec<_> = hunted.iter().filter(|hunted| hunted.found).collect();
    text.push_str(&format!("\n{} of {} found", found.len(), hunted.len()));
    let seeds = median(found.iter().map(|hunted| hunted.seeds));
    if let Some((seeds, ms)) = seeds.zip(median(found.iter().map(|hunted| hunted.wall_ms))) {
        text.push_str(&format!("; half of those within {} and {:.1} s", counted(seeds, "seed"), ms as f64 / 1_000.0));
    }
    text + "\n"
}

/// The CPU time that it took to find a half, three quarters and nine tenths of the bugs, as far as the hunt has got.
fn milestones(hunted: &[BugResult]) -> String {
    let mut times: Vec<u64> = hunted.iter().filter_map(|hunted| hunted.found_after_cpu_ms).collect();
    times.sort_unstable();
    let milestone = |percent: usize| {
        let ms = times.get((hunted.len() * percent).div_ceil(100).checked_sub(1)?)?;
        Some(format!("; {percent}% found after {:.1} s", *ms as f64 / 1_000.0))
    };
    [50, 75, 90].into_iter().filter_map(milestone).collect()
}

/// The least number that half of `numbers` do not exceed.
fn median(numbers: impl Iterator<Item = u64>) -> Option<u64> {
    let mut numbers: Vec<u64> = numbers.collect();
    numbers.sort_unstable();
    numbers.get(numbers.len().checked_sub(1)? / 2).copied()
}
