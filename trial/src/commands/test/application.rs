//! Runs the copies of the application as an orchestrator would, and does to them what the simulation asks.
//!
//! Each process has a process group of its own, so that a signal reaches what a shell script has started, too.

use std::ffi::OsString;
use std::fs::File;
use std::io::Write;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use miette::{IntoDiagnostic, WrapErr, miette};
use rustix::process::{Pid, Signal as UnixSignal, kill_process_group};
use trial::serve::{Served, Signal};

use super::owners::Owners;

const POLL: Duration = Duration::from_millis(10);
/// How long a process has after SIGTERM, as in Docker.
const GRACE: Duration = Duration::from_secs(10);
const RESTART_BACKOFF: Duration = Duration::from_secs(1);
/// A process may still fail of a fault just after it has ended, but not again and again.
const EXITS_AFTER_HEALING_MAX: u32 = 2;
const LOG_LINES_SHOWN: usize = 10;

pub(super) struct Application<'a> {
    command: &'a [OsString],
    environment: Vec<(&'static str, OsString)>,
    copies: Vec<Copy>,
    owners: Owners,
    phase: Phase,
    report: Report,
}

/// What happened to the processes, apart from the faults.
#[derive(Default)]
pub(super) struct Report {
    /// The application failed without a fault to explain it.
    pub(super) failure: Option<String>,
    pub(super) notes: Vec<String>,
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    BeforeFaults,
    UnderFaults,
    Healed { exits: u32 },
    Stopping,
}

struct Copy {
    number: u32,
    log: PathBuf,
    child: Option<Child>,
    start_at: Option<Instant>,
    resume_at: Option<Instant>,
    /// It was told to stop: when it is killed, and how long it then stays down.
    stopping: Option<(Instant, Duration)>,
}

impl<'a> Application<'a> {
    pub(super) fn new(
        command: &'a [OsString],
        environment: Vec<(&'static str, OsString)>,
        folder: &Path,
        copies: u32,
    ) -> Self {
        let copy = |number| {
            let log = folder.join(format!("application-{number}.log"));
            Copy { number, log, child: None, start_at: Some(Instant::now()), resume_at: None, stopping: None }
        };
        let (copies, owners) = ((1..=copies).map(copy).collect(), Owners::new(copies));
        Application { command, environment, copies, owners, phase: Phase::BeforeFaults, report: Report::default() }
    }

    /// Returns when every copy has ended for good.
    pub(super) fn run(mut self, served: &Served, is_interrupted: &AtomicBool) -> miette::Result<Report> {
        let owners = self.owners.clone();
        served.processes().identify_with(move |client| owners.process_of(client));
        let is_alive = |copy: &Copy| copy.child.is_some() || copy.start_at.is_some();
        while self.copies.iter().any(is_alive)
            && self.report.failure.is_none()
            && served.is_running()
            && !is_interrupted.load(Ordering::SeqCst)
        {
            for index in 0..self.copies.len() {
                self.tend(index)?;
            }
            if let Ok(signal) = served.signals().recv_timeout(POLL) {
                self.obey(signal);
            }
        }
        Ok(self.report)
    }

    fn obey(&mut self, signal: Signal) {
        let now = Instant::now();
        self.phase = match (signal, self.phase) {
            (Signal::Stop, _) => Phase::Stopping,
            (Signal::Faulted, Phase::BeforeFaults) => Phase::UnderFaults,
            (Signal::Healed, Phase::UnderFaults) => Phase::Healed { exits: 0 },
            (_, phase) => phase,
        };
        for one in &mut self.copies {
            let number = one.number;
            let is_meant = |copy: Option<u32>| copy.is_none_or(|copy| copy == number);
            match signal {
                Signal::Kill { copy, down } if is_meant(copy) => one.stop(UnixSignal::KILL, down),
                Signal::Restart { copy, down } if is_meant(copy) => one.stop(UnixSignal::TERM, down),
                Signal::Pause { copy, lasts } if is_meant(copy) => {
                    one.signal(UnixSignal::STOP);
                    one.resume_at = one.resume_at.max(Some(now + lasts));
                }
                Signal::Healed => {
                    [&mut one.start_at, &mut one.resume_at].into_iter().flatten().for_each(|at| *at = now)
                }
                Signal::Stop => {
                    one.stop(UnixSignal::TERM, Duration::ZERO);
                    one.start_at = None;
                }
                _ => {}
            }
        }
    }

    fn tend(&mut self, index: usize) -> miette::Result<()> {
        let (copy, now) = (&mut self.copies[index], Instant::now());
        if copy.resume_at.take_if(|at| *at <= now).is_some() {
            copy.signal(UnixSignal::CONT);
        }
        if copy.stopping.is_some_and(|(kill_at, _)| kill_at <= now) {
            copy.signal(UnixSignal::KILL);
        }
        if let Some(status) = copy.child.as_mut().map(Child::try_wait).transpose().into_diagnostic()?.flatten() {
            // Whatever it has left running.
            copy.signal(UnixSignal::KILL);
            copy.child = None;
            self.exited(index, status);
        }
        if self.copies[index].start_at.take_if(|at| *at <= now).is_some() {
            self.start(index)?;
        }
        Ok(())
    }

    fn start(&mut self, index: usize) -> miette::Result<()> {
        let copy = &mut self.copies[index];
        let log = File::options().create(true).append(true).open(&copy.log);
        let mut log = log.into_diagnostic().wrap_err_with(|| format!("cannot write {}", copy.log.display()))?;
        let mut command = Command::new(&self.command[0]);
        command
            .args(&self.command[1..])
            .envs(self.environment.iter().cloned())
            .env("TRIAL_COPY", copy.number.to_string());
        command
            .stdin(Stdio::null())
            .stdout(log.try_clone().into_diagnostic()?)
            .stderr(log.try_clone().into_diagnostic()?);
        let started = self.owners.start(|number| {
            writeln!(log, "--- process {number} starts")?;
            command.process_group(0).spawn()
        });
        copy.child = Some(started.map_err(|error| {
            miette!(
                help = "the words after -- are the program and its arguments",
                "cannot run {}: {error}",
                self.command[0].display()
            )
        })?);
        Ok(())
    }

    fn exited(&mut self, index: usize, status: ExitStatus) {
        let (copy, now) = (&mut self.copies[index], Instant::now());
        match (copy.stopping.take(), &mut self.phase) {
            (_, Phase::Stopping) => {}
            (Some((_, down)), _) => copy.start_at = Some(now + down),
            (None, _) if status.success() => {}
            (None, Phase::BeforeFaults) => self.report.failure = Some(copy.failure(status, "before any fault")),
            (None, Phase::Healed { exits }) if *exits == EXITS_AFTER_HEALING_MAX => {
                self.report.failure = Some(copy.failure(status, "again and again after the faults had ended"));
            }
            (None, phase) => {
                if let Phase::Healed { exits } = phase {
                    *exits += 1;
                }
                let note =
                    format!("copy {} of the application ended with {status}, and was started again", copy.number);
                if !self.report.notes.contains(&note) {
                    self.report.notes.push(note);
                }
                copy.start_at = Some(now + RESTART_BACKOFF);
            }
        }
    }
}

impl Copy {
    fn stop(&mut self, signal: UnixSignal, down: Duration) {
        if self.child.is_some() {
            self.signal(signal);
            self.signal(UnixSignal::CONT);
            self.stopping = Some((self.stopping.map_or(Instant::now() + GRACE, |(kill_at, _)| kill_at), down));
        }
    }

    fn signal(&self, signal: UnixSignal) {
        if let Some(child) = &self.child {
            let _gone_already = kill_process_group(Pid::from_child(child), signal);
        }
    }

    fn failure(&self, status: ExitStatus, when: &str) -> String {
        let log = String::from_utf8_lossy(&std::fs::read(&self.log).unwrap_or_default()).into_owned();
        let mut last: Vec<&str> = log.lines().rev().take(LOG_LINES_SHOWN).collect();
        last.reverse();
        let shown = |line: &&str| {
            format!("\n    {}", line.chars().take(200).collect::<String>().replace(char::is_control, " "))
        };
        format!(
            "the application ended with {status} {when}; the end of {}:{}",
            self.log.display(),
            last.iter().map(shown).collect::<String>()
        )
    }
}

/// No process outlives its run, whatever ends that.
impl Drop for Copy {
    fn drop(&mut self) {
        self.signal(UnixSignal::KILL);
        let _gone_already = self.child.as_mut().map(Child::wait);
    }
}
