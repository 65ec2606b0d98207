//! Starts a dependency for one run, waits until it is ready, and restarts it when a fault says so.

use std::fs::File;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use miette::{IntoDiagnostic, WrapErr, bail, miette};
use rustix::process::{Signal, geteuid};
use tempfile::TempDir;

use super::edges::Program;
use super::machine::Machine;
use super::processes::GRACE;
use super::shell::{Environment, Shell, last_lines};
use super::task::{self, Task};

const READY_TIME_MAX: Duration = Duration::from_secs(120);
const PROBE_INTERVAL: Duration = Duration::from_millis(100);
/// After a kill, what the last process has left may hinder the next for a moment.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

pub(super) struct Server<'a> {
    pub(super) name: &'a str,
    program: &'a Program,
    address: SocketAddr,
    environment: Environment,
    /// The ids of its user and its group, if they are not ours.
    pub(super) user: Option<(u32, u32)>,
    /// Where its commands run, if its user cannot enter the test file's folder.
    directory: Option<PathBuf>,
    log: PathBuf,
    group: Option<u32>,
    state: State,
    /// When it must be ready. None before its first start.
    ready_by: Option<Duration>,
    has_been_ready: bool,
}

enum State {
    /// Until this time.
    Down(Duration),
    /// The next probe is due at this time, unless one is running.
    Starting(Duration, Option<Task>),
    Ready,
    /// When it is killed, and how long it then stays down. None: for good.
    Stopping(Duration, Option<Duration>),
    Ended,
}

/// The directory of `{NAME.dir}`. It is not in the run's folder, which another user may be unable to reach.
pub(super) fn directory(name: &str) -> miette::Result<TempDir> {
    let created = tempfile::Builder::new().prefix(&format!("trial-{name}-")).tempdir();
    created.into_diagnostic().wrap_err_with(|| format!("cannot create a temporary directory for {name}"))
}

impl<'a> Server<'a> {
    pub(super) fn new(
        (name, program, address): (&'a str, &'a Program, SocketAddr),
        environment: &Environment,
        [own, folder]: [&Path; 2],
    ) -> miette::Result<Server<'a>> {
        let user = program.user.as_deref().filter(|_| geteuid().is_root()).map(ids).transpose()?;
        let mut server = Server {
            name,
            program,
            address,
            environment: environment.with(&program.env),
            user,
            directory: None,
            log: folder.join(format!("{name}.log")),
            group: None,
            state: State::Down(Duration::ZERO),
            ready_by: None,
            has_been_ready: false,
        };
        if let Some((user, group)) = user {
            std::os::unix::fs::chown(own, Some(user), Some(group)).into_diagnostic()?;
            server.environment.set("HOME", own);
            let can_enter = server.as_user(server.environment.command(&["sh", "-c", "cd \"$(pwd -P)\" 2>&-"])).status();
            server.directory = (!can_enter.is_ok_and(|status| status.success())).then(|| own.into());
        }
        Ok(server)
    }

    /// Runs in real time.
    pub(super) fn init(&self, is_interrupted: &AtomicBool) -> miette::Result<()> {
        if std::net::TcpStream::connect_timeout(&self.address, RETRY_BACKOFF).is_ok() {
            let help = "stop that program, or leave out `address` to get a free port";
            bail!(help = help, "another program listens at {}, the address of {}", self.address, self.name);
        }
        let Some(line) = &self.program.init else { return Ok(()) };
        let log = self.log.with_extension("init.log");
        match Shell::of(self.as_user(task::shell(line, &self.environment, &log)?), line)?.wait(is_interrupted)? {
            status if status.success() => Ok(()),
            status => Err(self.failure(&format!("could not be prepared: `init` ended with {status}"), &log)),
        }
    }

    pub(super) fn is_ready(&self) -> bool {
        matches!(self.state, State::Ready | State::Ended)
    }

    pub(super) fn has_ended(&self) -> bool {
        self.group.is_none()
    }

    pub(super) fn next_deadline(&self) -> Option<Duration> {
        match &self.state {
            State::Down(at) | State::Starting(at, None) | State::Stopping(at, _) => Some(*at),
            State::Starting(_, Some(_)) => self.ready_by,
            State::Ready | State::Ended => None,
        }
    }

    /// Without `down` it is not started again.
    pub(super) fn stop(&mut self, down: Option<Duration>, machine: &mut dyn Machine) {
        let Some(group) = self.group else { return };
        if let State::Starting(_, Some(probe)) = &self.state {
            probe.remove(machine);
        }
        machine.signal(group, Signal::TERM);
        self.state = State::Stopping(machine.now() + GRACE, down);
    }

    pub(super) fn tend(&mut self, machine: &mut dyn Machine) -> miette::Result<()> {
        let now = machine.now();
        if let Some(group) = self.group {
            let is_stopping = matches!(self.state, State::Stopping(..));
            if matches!(self.state, State::Stopping(kill_at, _) if kill_at <= now) {
                machine.signal(group, Signal::KILL);
            }
            // A shell may end before the program that it has started does.
            let status =
                machine.status(group)?.filter(|one| !((is_stopping || one.success()) && machine.has_members(group)));
            if let Some(status) = status {
                machine.remove(group);
                self.group = None;
                self.state = match self.state {
                    State::Stopping(_, Some(down)) => {
                        self.ready_by = None;
                        State::Down(now + down)
                    }
                    State::Stopping(_, None) => State::Ended,
                    State::Starting(..) if self.has_been_ready && Some(now) < self.ready_by => {
                        State::Down(now + RETRY_BACKOFF)
                    }
                    State::Ready if status.success() && !self.program.restarts => State::Ended,
                    _ if status.success() => {
                        return Err(self.failure("has exited; it must stay in the foreground", &self.log));
                    }
                    _ => return Err(self.failure(&format!("ended with {status}"), &self.log)),
                };
            }
        }
        match self.state {
            State::Down(at) if at <= now => self.start(machine),
            State::Starting(..) => self.probe(machine),
            _ => Ok(()),
        }
    }

    fn start(&mut self, machine: &mut dyn Machine) -> miette::Result<()> {
        let log = File::options().create(true).append(true).open(&self.log);
        let log = log.into_diagnostic().wrap_err_with(|| format!("cannot write {}", self.log.display()))?;
        let mut command = self.as_user(self.environment.command(&self.program.command));
        command.stdout(log.try_clone().into_diagnostic()?).stderr(log);
        let program = self.program.command[0].display();
        let group = machine
            .spawn_spared(&mut command)
            .map_err(|error| miette!("cannot run {program} for {}: {error}", self.name))?;
        (self.group, self.state) = (Some(group), State::Starting(machine.now() + PROBE_INTERVAL, None));
        self.ready_by.get_or_insert(machine.now() + READY_TIME_MAX);
        Ok(())
    }

    fn probe(&mut self, machine: &mut dyn Machine) -> miette::Result<()> {
        let (now, log) = (machine.now(), self.log.with_extension("ready.log"));
        let is_ready = match (&self.state, &self.program.ready) {
            _ if self.ready_by <= Some(now) => {
                let how = match self.program.ready {
                    Some(_) => format!("`ready` has not succeeded (see {})", log.display()),
                    None => {
                        format!("nothing listens at {}; tell it its port with {{{}.port}}", self.address, self.name)
                    }
                };
                return Err(self.failure(&format!("is not ready after two minutes: {how}"), &self.log));
            }
            (State::Starting(_, Some(probe)), _) => match probe.status(machine)? {
                Some(status) if matches!(status.code(), Some(126 | 127)) => {
                    bail!("the `ready` command of {} {}", self.name, probe.failure(status))
                }
                Some(status) => {
                    probe.remove(machine);
                    status.success()
                }
                None => return Ok(()),
            },
            (State::Starting(due, None), None) if *due <= now => machine.is_listening(self.address),
            (State::Starting(due, None), Some(line)) if *due <= now => {
                let probe = Task::start(self.as_user(task::shell(line, &self.environment, &log)?), &log, machine)?;
                self.state = State::Starting(now, Some(probe));
                return self.probe(machine);
            }
            _ => return Ok(()),
        };
        self.state = if is_ready { State::Ready } else { State::Starting(now + PROBE_INTERVAL, None) };
        self.has_been_ready |= is_ready;
        Ok(())
    }

    fn as_user(&self, mut command: Command) -> Command {
        self.user.into_iter().for_each(|(user, group)| _ = command.uid(user).gid(group));
        self.directory.iter().for_each(|directory| _ = command.current_dir(directory));
        command
    }

    fn failure(&self, what: &str, log: &Path) -> miette::Report {
        miette!("the dependency {} {what}; the end of {}:\n{}", self.name, log.display(), last_lines(log).join("\n"))
    }
}

fn ids(user: &str) -> miette::Result<(u32, u32)> {
    let id = |flag| {
        String::from_utf8(Command::new("id").args([flag, "--", user]).output().ok()?.stdout).ok()?.trim().parse().ok()
    };
    id("-u")
        .zip(id("-g"))
        .ok_or_else(|| miette!(help = "name one that exists, such as nobody", "there is no user {user:?}"))
}
