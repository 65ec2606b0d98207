//! `--twice`: the same seed in another process, event by event.

use std::process::Command;

use campaigns::replay::Replay;
use miette::{IntoDiagnostic, WrapErr, miette};
use sim::Recording;
use trial::Finished;

use super::replay::replay_of;
use crate::commands::{NamedScenario, write_file};

/// Runs a seed again in a process of its own. None if every event is the same, else the first that differs.
pub(crate) fn compare(named: &NamedScenario, finished: &Finished) -> miette::Result<Option<String>> {
    let (seed, replay) = (finished.run.seed, replay_of(&finished.scenario, &finished.run)?);
    let folder = std::env::temp_dir().join(format!("trial-twice-{}-{seed}", std::process::id()));
    let result = run_again(named, &replay, &folder);
    // What cannot be removed is the system's to clean up.
    let _left = std::fs::remove_dir_all(&folder);
    let other = result?;
    let Some(recording) = &finished.recording else {
        return Err(miette!("the first run recorded no events to compare"));
    };
    Ok(recording.first_difference(&other).map(|difference| difference.to_string()))
}

fn run_again(named: &NamedScenario, replay: &Replay, folder: &std::path::Path) -> miette::Result<Recording> {
    let events = folder.join("events");
    let scenario = folder.join("scenario.toml");
    write_file(&scenario, named.scenario.to_toml().as_bytes())?;
    let mut command = Command::new(std::env::current_exe().into_diagnostic()?);
    command.arg("run").arg(&scenario).args(["--json", "--seed", &replay.seed.to_string()]).arg("--record").arg(&events);
    command.args(replay.options.plant.iter().flat_map(|bug| ["--plant", bug.name()]));
    command.args(replay.forks.iter().map(|fork| format!("--fork={fork}")));
    command.args(replay.options.to_the_end.then_some("--keep-going"));
    let output = command.output().into_diagnostic().wrap_err("cannot start the second process")?;
    let said = || String::from_utf8_lossy(&output.stderr).trim().to_owned();
    #[allow(clippy::disallowed_methods, reason = "what the other process left")]
    let bytes = std::fs::read(&events)
        .into_diagnostic()
        .wrap_err_with(|| format!("the second process ended with {} and wrote no events: {}", output.status, said()))?;
    Recording::from_bytes(&bytes).ok_or_else(|| miette!("cannot decode the events that the second process wrote"))
}
