//! What it takes to run a saved run again, read from its replay command.

use std::path::Path;

use campaigns::replay::Replay;
use miette::miette;
use reports::Run;
use scenarios::ExtendedScenario;
use trial::Options;

use super::parse_setting;
use super::report::{LoadedRun, read_run};
use crate::commands::{RUN_FILE, parse_bug};

/// Reads a run from its folder or its file.
pub(crate) fn read_saved(path: &Path) -> miette::Result<LoadedRun> {
    let file = if path.is_dir() { path.join(RUN_FILE) } else { path.to_owned() };
    if !file.exists() {
        return Err(miette!(
            help = "`trial run SCENARIO --report runs` saves a run in a folder below runs",
            "there is no saved run at {}",
            path.display()
        ));
    }
    read_run(&file)
}

pub(crate) fn replay_of(scenario: &ExtendedScenario, run: &Run) -> miette::Result<Replay> {
    let invalid = |why: String| miette!("cannot repeat the run of `{}`: {why}", run.replay);
    if run.is_real() {
        return Err(invalid("a run on a real cluster does not replay; run the scenario without --on".into()));
    }
    // The source is not quoted, so it is not split into words.
    let words = run.replay.strip_prefix(&format!("trial run {} ", run.source)).and_then(shlex::split);
    let words = words.ok_or_else(|| invalid("only a run of a scenario can be repeated".into()))?;
    let options = Options { source: run.source.clone(), ..Options::default() };
    let mut replay = Replay::new(scenario.clone(), run.seed, options);
    let mut words = words.iter().map(String::as_str);
    while let Some(option) = words.next() {
        let mut value = || words.next().unwrap_or_default();
        match option {
            "--seed" => _ = value(),
            "--set" => replay.options.settings.push(parse_setting(value()).map_err(invalid)?),
            "--plant" => replay.options.plant = Some(parse_bug(value()).map_err(invalid)?),
            "--fork" => replay.forks.push(value().parse().map_err(invalid)?),
            "--keep-going" => replay.options.to_the_end = true,
            _ => return Err(invalid(format!("unknown option {option}"))),
        }
    }
    Ok(replay)
}
