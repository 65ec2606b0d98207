//! `--twice`: the same seed in another process, event by event.

use std::process::Command;

use miette::{IntoDiagnostic, WrapErr, miette};
use runner::Finished;
use runner::files::write_file;
use scenarios::Spec;
use sim::Recording;

use crate::replay::Replay;

/// Runs a seed again in a process of its own. None if every event is the same, else the first that differs.
pub fn compare(scenario: &Spec, replay: &Replay, finished: &Finished) -> miette::Result<Option<String>> {
    let folder = std::env::temp_dir().join(format!("trial-twice-{}-{}", std::process::id(), replay.seed));
    let result = run_again(scenario, replay, &folder);
    // The system cleans up its temporary folder if this fails.
    let _left = std::fs::remove_dir_all(&folder);
    let other = result?;
    let Some(recording) = &finished.recording else {
        return Err(miette!("the first run recorded no events to compare"));
    };
    Ok(recording.first_difference(&other).map(|difference| difference.to_string()))
}

fn run_again(scenario: &Spec, replay: &Replay, folder: &std::path::Path) -> miette::Result<Recording> {
    let events = folder.join("events");
    let file = folder.join("scenario.toml");
    write_file(&file, scenario.to_toml().as_bytes())?;
    let mut command = Command::new(std::env::current_exe().into_diagnostic()?);
    command.arg("run").arg(&file).args(["--json", "--seed", &replay.seed.to_string()]).arg("--record").arg(&events);
    command.args(replay.options.plant.iter().flat_map(|bug| ["--plant", bug.name()]));
    command.args(replay.forks.iter().map(|fork| format!("--fork={fork}")));
    command.args(replay.options.to_the_end.then_some("--keep-going"));
    let output = command.output().into_diagnostic().wrap_err("cannot start the second process")?;
    let stderr = || String::from_utf8_lossy(&output.stderr).trim().to_owned();
    #[allow(clippy::disallowed_methods, reason = "what the other process left")]
    let bytes = std::fs::read(&events).into_diagnostic().wrap_err_with(|| {
        format!("the second process ended with {} and wrote no events: {}", output.status, stderr())
    })?;
    Recording::from_bytes(&bytes).ok_or_else(|| miette!("cannot decode the events that the second process wrote"))
}
