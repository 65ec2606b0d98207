//! `trial shrink`: the smallest scenario that still violates the same invariant in the same way, using other processes.

use std::path::PathBuf;
use std::time::Duration;

use campaigns::workers::Shrinker;
use clap::Args;
use miette::miette;
use model::Bug;
use model::text::counted;
use trial::ShrinkLimits;

use crate::commands::run::input::{Flags, Input};
use crate::commands::{Exit, parse_bug, parse_span, print, print_stderr};

/// Runs that a shrink makes at most.
const RUNS_MAX: u32 = 600;

#[derive(Args)]
pub(crate) struct Arguments {
    /// A scenario file, a name that `trial scenarios` lists, or a saved run
    #[arg(value_name = "FILE")]
    file: String,
    /// The seed with which it fails [default: the scenario's own, or 1]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Plant a bug in every broker (see docs/bugs.md)
    #[arg(long, value_name = "BUG", value_parser = parse_bug)]
    plant: Option<Bug>,
    /// The folder for the shrunk scenario and its report
    #[arg(long, value_name = "DIR", default_value = "runs")]
    out: PathBuf,
    /// Stop after this number of runs
    #[arg(long, value_name = "N", default_value_t = RUNS_MAX)]
    runs: u32,
    /// Stop after this time, such as 2min
    #[arg(long = "for", value_name = "SPAN", value_parser = parse_span, default_value = "2min")]
    time: Duration,
}

pub(crate) fn shrink(arguments: &Arguments) -> miette::Result<Exit> {
    let flags = Flags { seed: arguments.seed, plant: arguments.plant, ..Flags::default() };
    let Input { mut replay, saved } = Input::read(&arguments.file, &flags)?;
    let mut allowed = Vec::new();
    // A run without a digest has killed its process, so only a worker may run it.
    if let Some(saved) = saved.filter(|saved| saved.manifest.digest.is_some()) {
        let repeated = saved.repeat(replay, print_stderr);
        if let Some(sentence) = repeated.not_reproduced {
            return Err(miette!(help = "that build can shrink it", "{sentence}"));
        }
        replay = repeated.replay;
        if let Some(failure) = saved.manifest.failure {
            allowed
                .extend(replay.scenario.expect.allowed.drain(..).filter(|name| Some(name) != failure.promise.as_ref()));
        }
    }
    let (mut scenario, seed) = (replay.scenario, replay.seed);
    // What a file says must break is what is looked for.
    scenario.expect = scenarios::Expect { allowed, ..Default::default() };
    scenario.make_triggers_optional();
    let limits = ShrinkLimits { runs: arguments.runs, time: arguments.time };
    let mut shrinker = Shrinker::new(replay.options.plant, limits).with_forks(replay.forks);
    let Some(failure) = shrinker.failure(&scenario, seed)? else {
        return Err(miette!(
            help = "pass a failing seed with --seed; `trial run --seeds N` can find one",
            "no failure to shrink: seed {seed} of {} violates no invariant; bounds and goals are not shrunk",
            arguments.file
        ));
    };
    let before = scenario.all_faults().len();
    let small = shrinker.shrink(scenario, failure)?;
    let stem =
        std::path::Path::new(&arguments.file).file_stem().map_or_else(String::new, |stem| stem.display().to_string());
    let folder = arguments.out.join(format!("{stem}-small"));
    let replay = shrinker.keep(&small, &folder)?;
    print(&format!(
        "{}\nshrunk    from {} to {}, in {}\n\n{}\nreplay    {}\n",
        small.reason,
        counted(before, "fault"),
        small.scenario.all_faults().len(),
        counted(small.runs, "run"),
        small.scenario.to_toml(),
        replay
    ));
    Ok(Exit::NotAsExpected)
}
