//! A shell command of the user on the application's machine. In simulated time it shares the clock, as it must to reach
//! a dependency that does.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;

use miette::{IntoDiagnostic, WrapErr};

use super::machine::Machine;
use super::shell::{COMMAND_TIME_MAX, Environment, last_lines};

pub(super) struct Task {
    group: u32,
    began: Duration,
    /// Where its errors go.
    log: PathBuf,
}

/// The command `sh -c LINE`, with its output and its errors in `log`.
pub(super) fn shell(line: &str, environment: &Environment, log: &Path) -> miette::Result<Command> {
    let (mut command, file) = (environment.command(&["sh", "-c", line]), create(log)?);
    command.stdout(file.try_clone().into_diagnostic()?).stderr(file);
    Ok(command)
}

pub(super) fn create(path: &Path) -> miette::Result<File> {
    File::create(path).into_diagnostic().wrap_err_with(|| format!("cannot write {}", path.display()))
}

impl Task {
    pub(super) fn start(mut command: Command, log: &Path, machine: &mut dyn Machine) -> miette::Result<Task> {
        let group = machine.spawn_spared(&mut command).into_diagnostic().wrap_err("cannot run sh")?;
        Ok(Task { group, began: machine.now(), log: log.into() })
    }

    /// When it is killed.
    pub(super) fn deadline(&self) -> Duration {
        self.began + COMMAND_TIME_MAX
    }

    /// None while it runs. What it has left in the background goes on until [`Task::remove`].
    pub(super) fn status(&self, machine: &mut dyn Machine) -> miette::Result<Option<ExitStatus>> {
        if self.deadline() <= machine.now() {
            machine.signal(self.group, rustix::process::Signal::KILL);
        }
        machine.status(self.group)
    }

    pub(super) fn remove(&self, machine: &mut dyn Machine) {
        machine.remove(self.group);
    }

    /// Such as "exit status: 1", and the end of its log.
    pub(super) fn failure(&self, status: ExitStatus) -> String {
        let lines: String = last_lines(&self.log).iter().map(|line| format!("\n    {line}")).collect();
        format!("ended with {status}; the end of {}:{lines}", self.log.display())
    }
}
