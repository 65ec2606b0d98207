//! `trial run`: scenario files, seeds, verdicts.

pub(crate) mod check;
pub(crate) mod compare;
pub(crate) mod first;
pub(crate) mod input;
pub(crate) mod inspect;
pub(crate) mod report;
mod summary;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;
use miette::miette;
use model::Bug;
use model::sorted::{SortedMap, SortedSet};
use parking_lot::Mutex;
use reports::internal::Service;
use reports::{Conclusion, Finding, HarmKind, View, findings};
use runner::Runner;
use scenarios::{Setting, WordError};
use trial::real::{self, Broker, Logs};
use trial::{Finished, Fork};

use self::input::{Flags, Input};
use self::summary::Summary;
use super::campaign::interrupt;
use super::serve::ReplayArguments;
use super::{Exit, parse_bug, print, print_stderr, report_folder, write_file, write_report};

/// The seed of a run whose scenario pins none and whose caller names none.
pub(crate) const SEED_DEFAULT: u64 = 1;

#[derive(Args, Default)]
pub(crate) struct Arguments {
    /// Scenario files, patterns such as 'scenarios/*/*.toml', names that `trial scenarios` lists, or saved runs
    #[arg(required = true, value_name = "FILE")]
    files: Vec<String>,
    /// The first seed [default: the scenario's own, or 1; if that misses only a goal, the next that does not]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// The number of seeds to run, counting up from the first
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    seeds: u64,
    /// Change a value of the scenario, such as cluster.brokers=5 or producers.0.rate=50/s
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = parse_setting)]
    settings: Vec<Setting>,
    /// Run each seed again in another process, and check that every event is the same
    #[arg(long, conflicts_with = "on")]
    twice: bool,
    /// Write a report of each run to a folder in DIR. A second file of the same name goes to DIR/2
    #[arg(long, value_name = "DIR")]
    report: Option<PathBuf>,
    /// Append the coverage points that were reached to a file, for `trial fuzz --points`
    #[arg(long, value_name = "FILE")]
    points: Option<PathBuf>,
    /// Print one JSON object per run, and nothing else
    #[arg(long)]
    json: bool,
    /// Plant a bug in every broker (see docs/bugs.md)
    #[arg(long, value_name = "BUG", value_parser = parse_bug, conflicts_with = "on")]
    plant: Option<Bug>,
    /// Change the run at an event, such as 'event 1200: seed 7' or 'event 1200: crash broker 2 for 5s' (see
    /// docs/debugging.md)
    #[arg(long = "fork", value_name = "FORK", conflicts_with = "on")]
    forks: Vec<Fork>,
    /// Continue after an invariant is violated, to see what clients suffer
    #[arg(long)]
    keep_going: bool,
    /// Print every invariant and the whole trace: each fault, and each change of a role, an epoch or a node
    #[arg(long, conflicts_with = "json")]
    trace: bool,
    /// Write every simulator event to a file (used by --twice)
    #[arg(long, hide = true, value_name = "FILE")]
    record: Option<PathBuf>,
    #[command(flatten)]
    real: super::real::Arguments,
    /// For `trial replay`, whose --report names the folder itself.
    #[arg(skip)]
    is_report_of_one: bool,
}

impl Arguments {
    /// What `trial replay` does with a saved run.
    pub(crate) fn of_replay(arguments: &ReplayArguments) -> Arguments {
        let ReplayArguments { recording, plant, report, trace } = arguments.clone();
        let files = vec![recording.display().to_string()];
        Arguments { files, seeds: 1, plant, report, trace, is_report_of_one: true, ..Arguments::default() }
    }
}

pub(crate) fn run(arguments: &Arguments) -> miette::Result<Exit> {
    let flags =
        Flags { seed: arguments.seed, settings: &arguments.settings, plant: arguments.plant, forks: &arguments.forks };
    let inputs: Vec<Input> =
        expand(&arguments.files)?.iter().map(|file| Input::read(file, &flags)).collect::<miette::Result<_>>()?;
    let Some(broker) = arguments.real.broker()? else { return run_all(&inputs, None, arguments) };
    for Input { replay, .. } in &inputs {
        if replay.options.plant.is_some() || !replay.forks.is_empty() {
            let help = "give its scenario.toml and a --seed, to run it without them";
            return Err(miette!(help = help, "a real cluster cannot have the planted bug or forks of a saved run"));
        }
        runner::real::check(&replay.scenario, &replay.options.source)?;
    }
    let result = Mutex::new(None);
    let work = || *result.lock() = Some(run_all(&inputs, Some(&broker), arguments));
    interrupt::work(1, work, real::interrupt)?;
    result.into_inner().unwrap_or_else(|| unreachable!("the work has ended without a signal"))
}

/// `broker` is none for a simulated cluster.
fn run_all(inputs: &[Input], broker: Option<&Broker>, arguments: &Arguments) -> miette::Result<Exit> {
    let (mut exit, mut reached) = (Exit::AsExpected, BTreeSet::new());
    let many = inputs.len() > 1 || arguments.seeds > 1;
    let mut summary = Summary::default();
    let mut namesakes: SortedMap<PathBuf, u32> = SortedMap::new();
    for input in inputs {
        let first = input.replay.seed;
        // Files of one name in different folders must not replace each other's reports.
        let report = arguments.report.as_ref().map(|under| {
            let count = namesakes.entry(report_folder(under, &input.replay.options.source, 0)).or_default();
            *count += 1;
            if *count == 1 { under.clone() } else { under.join(count.to_string()) }
        });
        for seed in (0..arguments.seeds).map(|further| first.wrapping_add(further)) {
            let (ended, passed) = one((input, seed, report.as_deref()), broker, arguments, many, &mut summary)?;
            exit = exit.max(ended);
            reached.extend(passed);
        }
    }
    if many && !arguments.json {
        print(&summary.text());
    }
    if let Some(path) = &arguments.points {
        campaigns::points::add(path, reached)?;
    }
    Ok(exit)
}

pub(crate) fn parse_setting(text: &str) -> Result<Setting, String> {
    text.parse().map_err(|WordError { message, help }| format!("{message}; {help}"))
}

/// How a run ended, and the points that it reached.
fn one(
    (input, seed, mut report): (&Input, u64, Option<&Path>),
    broker: Option<&Broker>,
    arguments: &Arguments,
    many: bool,
    summary: &mut Summary,
) -> miette::Result<(Exit, SortedSet<String>)> {
    let mut replay = input.replay.clone();
    replay.seed = seed;
    replay.options.record = arguments.twice || arguments.record.is_some();
    replay.options.to_the_end |= arguments.keep_going;
    let source = &input.replay.options.source;
    let branch = replay.branch(&[]).with_messages(report.is_some());
    let run = |seed| Runner::new(&replay.scenario).options(&replay.options).branch(&branch).run(seed);
    let is_exact = arguments.seed.is_some() || arguments.seeds > 1 || !replay.forks.is_empty();
    let saved = input.saved.as_ref().filter(|saved| saved.manifest.seed == seed);

    let (finished, logs) = match (broker, saved) {
        (Some(broker), _) => {
            let (name, seconds) = (broker.profile().name, replay.scenario.length().as_secs());
            print_stderr(&format!("{source}: starting {name} for a workload of {seconds} s"));
            real::run(broker, &replay.scenario, seed, &replay.options)?
        }
        (None, Some(saved)) => {
            let mut repeated = saved.repeat(replay, print_stderr);
            // A run without the failure must not replace the saved one.
            report = report.filter(|_| repeated.not_reproduced.is_none());
            repeated.finished.run.missed.extend(repeated.not_reproduced);
            replay = repeated.replay;
            (repeated.finished, Logs::default())
        }
        (None, None) if is_exact => (run(seed), Logs::default()),
        (None, None) => (trial::reach_goals(seed, run, print_stderr), Logs::default()),
    };
    let seed = finished.run.seed;
    replay.seed = seed;
    // A violation may have ended the run before a fork was due.
    if let Some(error) = finished.branch.errors.first().filter(|_| finished.violation.is_none() && saved.is_none()) {
        return Err(miette!(help = "--trace shows the events of the run without the fork", "{error}"));
    }
    if let (Some(path), Some(recording)) = (&arguments.record, &finished.recording) {
        write_file(path, &recording.to_bytes())?;
    }
    let findings = findings(&finished.run, &finished.history);
    let service = Service::of(&finished.run, &finished.history);
    let conclusion = Conclusion::of_parts(&finished.run, &finished.history, &findings, &service);
    summary.add(&finished.run, &conclusion);
    let is_one_line = many && finished.is_as_expected();
    if arguments.json {
        print(&format!("{}\n", super::json(&finished.run, &finished.history, &findings)));
    } else if is_one_line {
        print(&in_short(&finished, &conclusion));
    } else if arguments.trace {
        print(&in_full(&finished));
    } else {
        print(&overview(&finished, &findings));
        let page = if arguments.report.is_some() { "" } else { "; --report DIR writes an HTML report" };
        print(&format!("more      --trace prints every event and invariant{page}\n"));
    }
    if let Some(folder) = report {
        let folder = if arguments.is_report_of_one { folder.into() } else { report_folder(folder, source, seed) };
        let page = write_report(&folder, &finished)?;
        logs.write(&folder)?;
        if !arguments.json {
            print(&format!("report    {}\n", page.display()));
        }
    }
    let mut exit = if finished.is_as_expected() { Exit::AsExpected } else { Exit::NotAsExpected };
    if arguments.twice {
        match campaigns::twice::compare(&replay.scenario, &replay, &finished)? {
            None if arguments.json => {}
            None => print("twice     the same digest in another process\n"),
            Some(difference) => {
                print_stderr(&format!(
                    "nondeterminism: seed {seed} of {source} differs in another process\n{difference}"
                ));
                exit = Exit::Nondeterministic;
            }
        }
    }
    if !arguments.json && !is_one_line {
        print(&conclusion.text(&finished.run));
        print(if many { "\n" } else { "" });
    }
    let seen = finished.run.reached.iter().map(ToString::to_string);
    let passed = seen.chain(finished.run.points.keys().map(ToString::to_string)).collect();
    Ok((exit, passed))
}

/// One line of a run that went as expected, and what clients lost all the same.
fn in_short(finished: &Finished, conclusion: &Conclusion) -> String {
    let run = &finished.run;
    let word = |kind| match kind {
        HarmKind::Lost => Some("lost"),
        HarmKind::Skipped => Some("skipped"),
        HarmKind::Unprocessed => Some("unprocessed"),
        HarmKind::Duplicated => Some("duplicated"),
        _ => None,
    };
    let suffered = || conclusion.harms.iter().filter(|harm| word(harm.kind).is_some());
    let status = suffered().find_map(|harm| Some(format!("{} {}", conclusion.amount(harm.kind), word(harm.kind)?)));
    let status = status.unwrap_or_else(|| "as expected".into());
    let (simulated, wall) = (run.stats.simulated.as_secs_f64(), run.stats.wall.as_secs_f64());
    let details = match run.real_cluster() {
        Some((broker, _)) => format!("on {broker} in {wall:.1} s; it does not replay"),
        None => format!("digest {}  {simulated:>8.1} s simulated in {wall:>6.2} s", run.digest),
    };
    let mut text = format!("{status:<14} {:<60} seed {:<6} {details}\n", run.source, run.seed);
    for harm in suffered() {
        text.push_str(&format!("{:14} {harm}\n", ""));
    }
    text
}

/// Everything about a run but its conclusion: the trace and every invariant.
pub(crate) fn in_full(finished: &Finished) -> String {
    reports::details(&finished.run, View::Transitions)
}

/// Everything about a run but its conclusion, on one screen.
pub(crate) fn overview(finished: &Finished, findings: &[Finding]) -> String {
    reports::overview(&finished.run, &finished.history, findings)
}

/// Patterns in place of which the files come that they match: `*` is any text without a slash.
fn expand(patterns: &[String]) -> miette::Result<Vec<String>> {
    let mut files = Vec::new();
    for pattern in patterns {
        if !pattern.contains('*') {
            files.push(pattern.clone());
            continue;
        }
        let found = matches(pattern);
        if found.is_empty() {
            return Err(miette!("no file matches {pattern}"));
        }
        files.extend(found);
    }
    Ok(files)
}

/// The files of a pattern, sorted. Only `*` is special, and it does not match hidden files.
fn matches(pattern: &str) -> Vec<String> {
    let mut pattern = pattern.split('*').map(glob::Pattern::escape).collect::<Vec<_>>().join("*");
    while pattern.contains("**") {
        pattern = pattern.replace("**", "*");
    }
    let options = glob::MatchOptions { require_literal_leading_dot: true, ..glob::MatchOptions::new() };
    let paths = glob::glob_with(&pattern, options).into_iter().flatten().flatten();
    paths.filter(|path| path.is_file()).map(|path| path.display().to_string()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_star_matches_any_text() {
        let home = tempfile::tempdir().unwrap();
        let path = |name: &str| format!("{}/[a]/{name}", home.path().display());
        for name in ["leader.toml", "leader.txt", ".hidden.toml"] {
            crate::commands::write_file(path(name).as_ref(), b"").unwrap();
        }
        for pattern in ["*.toml", "l*r.t*l", "**.toml"] {
            assert_eq!(matches(&path(pattern)), [path("leader.toml")], "{pattern}");
        }
        assert_eq!((matches(&path("*")).len(), matches(&path("a*")).len()), (2, 0));
    }
}
