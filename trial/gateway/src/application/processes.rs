//! Runs the copies of the application as an orchestrator would, and does to them what the simulation asks.

use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use miette::{IntoDiagnostic, WrapErr, miette};
use rustix::process::Signal as UnixSignal;

use super::owners::Owners;
use super::shell::{Environment, Group, POLL, last_lines};
use super::{Options, Service};
use crate::serve::{Served, Signal};

/// How long a process has after SIGTERM, as in Docker.
const GRACE: Duration = Duration::from_secs(10);
const RESTART_BACKOFF: Duration = Duration::from_secs(1);
/// A process may still fail of a fault just after it has ended, but not again and again.
const EXITS_AFTER_HEALING_MAX: u32 = 2;

pub(super) struct Application<'a> {
    copies: Vec<Copy<'a>>,
    /// It is fed, so its work is not done when it exits.
    is_service: bool,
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

struct Copy<'a> {
    service: &'a Service,
    /// Among the copies of all services.
    number: u32,
    /// How notes call it.
    name: String,
    environment: Environment,
    log: PathBuf,
    group: Option<Group>,
    /// The numbers of the processes that it has had.
    processes: Vec<usize>,
    start_at: Option<Instant>,
    resume_at: Option<Instant>,
    /// It was told to stop: when it is killed, and how long it then stays down.
    stopping: Option<(Instant, Duration)>,
}

impl<'a> Application<'a> {
    pub(super) fn new(options: &'a Options, environment: &Environment, folder: &Path) -> Self {
        let each = options.services.iter().flat_map(|service| (1..=service.copies).map(move |own| (service, own)));
        let copies = (1..).zip(each).map(|(number, (service, own))| {
            let mut environment = environment.with(&service.env);
            environment.set("TRIAL_COPY", own.to_string());
            let name = format!(
                "copy {own} of {}",
                if options.services.len() == 1 { "the application" } else { &service.name }
            );
            let (log, start_at) = (folder.join(format!("{}-{own}.log", service.name)), Some(Instant::now()));
            let (group, processes, resume_at, stopping) = Default::default();
            Copy { service, number, name, environment, log, group, processes, start_at, resume_at, stopping }
        });
        let copies: Vec<_> = copies.collect();
        let (owners, is_service) = (Owners::new(copies.len() as u32), !options.feeds.is_empty());
        Application { copies, is_service, owners, phase: Phase::BeforeFaults, report: Report::default() }
    }

    /// Returns when every copy has ended for good.
    pub(super) fn run(mut self, served: &Served, is_interrupted: &AtomicBool) -> miette::Result<Report> {
        let owners = self.owners.clone();
        served.processes().identify_with(move |client| owners.process_of(client));
        let is_alive = |copy: &Copy<'_>| copy.group.is_some() || copy.start_at.is_some();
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
        if 1 < self.copies.len() {
            let numbers = |copy: &Copy<'_>| copy.processes.iter().map(usize::to_string).collect::<Vec<_>>().join(", ");
            let all: Vec<_> = self.copies.iter().map(|copy| format!("{} for {}", numbers(copy), copy.name)).collect();
            self.report.notes.push(format!("the processes were {}", all.join("; ")));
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
        if let Some(group) = &mut copy.group
            && let Some(status) = group.status()?
            // A wrapper such as `sh` or `npm start` may end before the service does. If it fails, the rest is killed.
            && !((copy.stopping.is_some() || status.success()) && group.has_members())
        {
            copy.group = None;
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
        let mut command = copy.environment.command(&copy.service.command);
        command.stdout(log.try_clone().into_diagnostic()?).stderr(log.try_clone().into_diagnostic()?);
        let started = self.owners.start(|number| {
            copy.processes.push(number);
            writeln!(log, "--- process {number} starts")?;
            command.spawn()
        });
        let leader = started.map_err(|error| {
            let help = "the first word of a command is the program, and the others are its arguments";
            miette!(help = help, "cannot run {}: {error}", copy.service.command[0].display())
        })?;
        copy.group = Some(Group::new(leader));
        Ok(())
    }

    fn exited(&mut self, index: usize, status: ExitStatus) {
        let (copy, now) = (&mut self.copies[index], Instant::now());
        match (copy.stopping.take(), &mut self.phase) {
            (_, Phase::Stopping) => {}
            (Some((_, down)), _) => copy.start_at = Some(now + down),
            (None, phase) if status.success() && !(self.is_service && *phase == Phase::UnderFaults) => {}
            (None, Phase::BeforeFaults) => self.report.failure = Some(copy.failure(status, "before any fault")),
            (None, Phase::Healed { exits }) if *exits == EXITS_AFTER_HEALING_MAX => {
                self.report.failure = Some(copy.failure(status, "again and again after the faults had ended"));
            }
            (None, phase) => {
                if let Phase::Healed { exits } = phase {
                    *exits += 1;
                }
                let note = format!("{} ended with {status}, and was started again", copy.name);
                if !self.report.notes.contains(&note) {
                    self.report.notes.push(note);
                }
                copy.start_at = Some(now + RESTART_BACKOFF);
            }
        }
    }
}

impl Copy<'_> {
    fn stop(&mut self, signal: UnixSignal, down: Duration) {
        if self.group.is_some() {
            self.signal(signal);
            self.signal(UnixSignal::CONT);
            self.stopping = Some((self.stopping.map_or(Instant::now() + GRACE, |(kill_at, _)| kill_at), down));
        }
    }

    fn signal(&self, signal: UnixSignal) {
        self.group.iter().for_each(|group| group.signal(signal));
    }

    fn failure(&self, status: ExitStatus, when: &str) -> String {
        let lines: String = last_lines(&self.log).iter().map(|line| format!("\n    {line}")).collect();
        format!("the application ended with {status} {when}; the end of {}:{lines}", self.log.display())
    }
}
