//! What runs beside the application: its `dependencies`, and the commands of its sources and sinks. No fault reaches
//! their connections.
//!
//! ```text
//! start each dependency ─▶ setup ─▶ serve the simulation's orders ─▶ read the tables ─▶ check ─▶ stop the dependencies
//! ```

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use miette::{IntoDiagnostic, WrapErr, bail};
use runner::files::write_file;
use tempfile::TempDir;

use super::Options;
use super::dependencies::{self, Server};
use super::edges::{SinkKind, SourceKind};
use super::machine::Machine;
use super::shell::Environment;
use super::task::{self, Task};
use super::wiring::Wiring;
use crate::serve::edges::Notice;
use crate::serve::{Hand, Order};

/// The rows are kept in memory, and in the recording.
const TABLE_BYTES_MAX: u64 = 256 << 20;

pub(super) struct Support<'a> {
    options: &'a Options,
    /// For the commands of the user.
    pub(super) environment: Environment,
    folder: PathBuf,
    hand: Hand,
    servers: Vec<Server<'a>>,
    stage: Stage,
    /// By the name of their source or sink.
    tasks: Vec<(&'a str, Purpose, Task)>,
    _directories: Vec<TempDir>,
}

enum Stage {
    Starting,
    SettingUp(Task),
    Serving,
    /// The application has stopped, and the tables are read for the last time.
    Concluding,
}

#[derive(Clone, Copy, PartialEq)]
enum Purpose {
    Insert,
    Read { is_last: bool },
}

impl<'a> Support<'a> {
    /// Also defines `{NAME.dir}` in `base`, which does not have the user's variables yet.
    pub(super) fn new(
        options: &'a Options,
        (base, wiring): (&mut Environment, &Wiring),
        folder: &Path,
        hand: Hand,
    ) -> miette::Result<Support<'a>> {
        let started: Vec<_> =
            options.dependencies.iter().filter_map(|one| Some((&*one.name, one.program.as_ref()?))).collect();
        let directories =
            started.iter().map(|(name, _)| dependencies::directory(name)).collect::<Result<Vec<_>, _>>()?;
        started
            .iter()
            .zip(&directories)
            .for_each(|((name, _), own)| base.define(format!("{{{name}.dir}}"), own.path()));
        let environment = wiring.direct(base).with(&options.env);
        let servers = started.into_iter().zip(&directories).map(|((name, program), own)| {
            Server::new((name, program, wiring.address_of(name)), &environment, [own.path(), folder])
        });
        let (servers, folder) = (servers.collect::<Result<_, _>>()?, folder.into());
        let (stage, tasks) = (Stage::Starting, Vec::new());
        Ok(Support { options, environment, folder, hand, servers, stage, tasks, _directories: directories })
    }

    /// If so, it also runs the setup and the check, since those use the dependencies.
    pub(super) fn has_servers(&self) -> bool {
        !self.servers.is_empty()
    }

    /// Those of the dependencies that do not run as we do.
    pub(super) fn users(&self) -> impl Iterator<Item = (u32, u32)> {
        self.servers.iter().filter_map(|server| server.user)
    }

    pub(super) fn init(&self, is_interrupted: &AtomicBool) -> miette::Result<()> {
        self.servers.iter().try_for_each(|server| server.init(is_interrupted))
    }

    /// Whether the application may start.
    pub(super) fn is_ready(&self) -> bool {
        matches!(self.stage, Stage::Serving | Stage::Concluding)
    }

    pub(super) fn has_concluded(&self) -> bool {
        matches!(self.stage, Stage::Concluding) && self.tasks.is_empty()
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        let setup = if let Stage::SettingUp(task) = &self.stage { Some(task) } else { None };
        let tasks = self.tasks.iter().map(|(.., task)| task).chain(setup).map(Task::deadline);
        self.servers[..self.started()].iter().filter_map(Server::next_deadline).chain(tasks).min()
    }

    /// How many of the servers have had their turn to start.
    fn started(&self) -> usize {
        let first = self.servers.iter().position(|server| !server.is_ready()).filter(|_| !self.is_ready());
        first.map_or(self.servers.len(), |index| index + 1)
    }

    pub(super) fn obey(&mut self, order: Order, machine: &mut dyn Machine) -> miette::Result<()> {
        match order {
            _ if !matches!(self.stage, Stage::Serving) => {}
            Order::ReadTables => self.read_tables(false, machine)?,
            Order::Insert { source, lines } => self.insert(&source, &lines, machine)?,
            Order::Restart { dependency, down } => {
                let own = self.servers.iter_mut().filter(|server| server.name == dependency);
                own.for_each(|server| server.stop(Some(down), machine));
            }
            Order::Dial(_) | Order::Refuse(_) => {}
        }
        Ok(())
    }

    /// Does what is due, and notices the commands that have ended.
    pub(super) fn tend(&mut self, machine: &mut dyn Machine) -> miette::Result<()> {
        let mut index = 0;
        while index < self.started() {
            self.servers[index].tend(machine)?;
            index += 1;
        }
        if matches!(self.stage, Stage::Starting) && self.servers.iter().all(Server::is_ready) {
            self.stage = match self.options.setup.as_ref().filter(|_| self.has_servers()) {
                Some(line) => Stage::SettingUp(self.start(line, "setup.log", machine)?),
                None => Stage::Serving,
            };
        }
        if let Stage::SettingUp(task) = &self.stage {
            match task.status(machine)? {
                Some(status) if status.success() => self.stage = Stage::Serving,
                Some(status) => bail!("the setup command {}", task.failure(status)),
                None => {}
            }
        }
        for (name, purpose, task) in std::mem::take(&mut self.tasks) {
            match task.status(machine)? {
                Some(status) => self.report((name, purpose, &task), status, machine)?,
                None => self.tasks.push((name, purpose, task)),
            }
        }
        Ok(())
    }

    /// The application has stopped. Call it until [`Support::has_concluded`].
    pub(super) fn conclude(&mut self, machine: &mut dyn Machine) -> miette::Result<()> {
        if matches!(self.stage, Stage::Serving) && self.tasks.is_empty() && self.servers.iter().all(Server::is_ready) {
            self.stage = Stage::Concluding;
            self.read_tables(true, machine)?;
            self.tend(machine)?;
        }
        Ok(())
    }

    /// Runs the check command to its end.
    pub(super) fn check(
        &mut self,
        line: &str,
        machine: &mut dyn Machine,
        is_interrupted: &AtomicBool,
    ) -> miette::Result<ExitStatus> {
        let task = self.start(line, "check.log", machine)?;
        loop {
            match task.status(machine)? {
                Some(status) => return Ok(status),
                None if is_interrupted.load(Ordering::SeqCst) => bail!("the test was interrupted"),
                None => machine.wait(),
            }
        }
    }

    /// A server that is killed may leave shared memory behind.
    pub(super) fn stop(&mut self, machine: &mut dyn Machine) {
        for server in self.servers.iter_mut().rev() {
            server.stop(None, machine);
            // Twice the grace, in case the machine can no longer move it.
            let deadline = machine.now() + 2 * super::processes::GRACE;
            while !server.has_ended() && server.tend(machine).is_ok() && machine.now() < deadline {
                machine.wait();
            }
        }
    }

    fn start(&self, line: &str, log: &str, machine: &mut dyn Machine) -> miette::Result<Task> {
        let log = self.folder.join(log);
        Task::start(task::shell(line, &self.environment, &log)?, &log, machine)
    }

    fn read_tables(&mut self, is_last: bool, machine: &mut dyn Machine) -> miette::Result<()> {
        for sink in &self.options.sinks {
            let SinkKind::Command(line) = &sink.kind else { continue };
            let log = self.file(&sink.name, "log");
            let mut command = task::shell(line, &self.environment, &log)?;
            command.stdout(task::create(&self.file(&sink.name, "rows"))?);
            self.tasks.push((&sink.name, Purpose::Read { is_last }, Task::start(command, &log, machine)?));
        }
        Ok(())
    }

    fn insert(&mut self, name: &str, lines: &[u8], machine: &mut dyn Machine) -> miette::Result<()> {
        for source in self.options.sources.iter().filter(|source| source.name == name) {
            let SourceKind::Command(line) = &source.kind else { continue };
            let (log, rows) = (self.file(name, "log"), self.file(name, "rows"));
            write_file(&rows, lines)?;
            let mut command = task::shell(line, &self.environment, &log)?;
            command.stdin(File::open(&rows).into_diagnostic()?);
            self.tasks.push((&source.name, Purpose::Insert, Task::start(command, &log, machine)?));
        }
        Ok(())
    }

    fn report(
        &self,
        (name, purpose, task): (&str, Purpose, &Task),
        status: ExitStatus,
        machine: &mut dyn Machine,
    ) -> miette::Result<()> {
        task.remove(machine);
        let failure = || format!("the command of {name} {}", task.failure(status));
        // These are the shell's codes for a command that it cannot find or execute.
        if matches!(status.code(), Some(126 | 127)) {
            bail!("{}", failure());
        }
        let result = if status.success() { Ok(()) } else { Err(failure()) };
        self.hand.tell(match purpose {
            Purpose::Insert => Notice::Inserted { source: name.into(), result },
            Purpose::Read { is_last } => {
                let rows = self.rows(name)?;
                Notice::Rows { sink: name.into(), is_last, text: result.map(|()| rows) }
            }
        });
        Ok(())
    }

    fn rows(&self, name: &str) -> miette::Result<String> {
        let (path, mut bytes) = (self.file(name, "rows"), Vec::new());
        let read = File::open(&path).and_then(|file| file.take(TABLE_BYTES_MAX + 1).read_to_end(&mut bytes));
        if TABLE_BYTES_MAX < read.into_diagnostic().wrap_err_with(|| format!("cannot read {}", path.display()))? as u64
        {
            bail!(help = "print only the ids", "the command of {name} printed more than {} MiB", TABLE_BYTES_MAX >> 20);
        }
        Ok(String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').into())
    }

    fn file(&self, name: &str, extension: &str) -> PathBuf {
        self.folder.join(format!("{name}.{extension}"))
    }
}
