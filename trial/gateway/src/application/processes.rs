//! Runs the copies of the application as an orchestrator would, and does to them what the simulation asks.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use miette::{IntoDiagnostic, WrapErr, miette};
use model::sorted::SortedMap;
use rustix::process::Signal as UnixSignal;

use super::lab::Limits;
use super::log_times::LogTimes;
use super::machine::Machine;
use super::owners::Owners;
use super::shell::{Environment, last_lines};
use super::simulated::Costs;
use super::status::Status;
use super::support::Support;
use super::{Options, Service};
use crate::serve::Signal;

/// How long a process has after SIGTERM, as in Docker.
pub(super) const GRACE: Duration = Duration::from_secs(10);
const RESTART_BACKOFF: Duration = Duration::from_secs(1);
/// Between two runs of a batch job.
const BATCH_INTERVAL: Duration = Duration::from_secs(5);
/// A process may still fail of a fault just after it has ended, but not again and again.
const EXITS_AFTER_HEALING_MAX: u32 = 2;

pub(super) struct Application<'a, 'b> {
    pub(super) support: &'a mut Support<'b>,
    pub(super) limits: Option<Limits>,
    copies: Vec<Copy<'a>>,
    /// It is fed, so its work is not done when it exits.
    is_service: bool,
    is_batch: bool,
    owners: Owners,
    status: &'a Status,
    phase: Phase,
    /// Its machine sleeps, so nothing starts or resumes.
    is_suspended: bool,
    /// How often each note about an exit applies.
    exits: SortedMap<String, usize>,
    report: Report,
}

/// What happened to the processes, apart from the faults.
#[derive(Default)]
pub(super) struct Report {
    /// The application failed without a fault to explain it.
    pub(super) failure: Option<String>,
    /// That failure is an exceeded limit, or an interruption.
    pub(super) was_stopped: bool,
    pub(super) notes: Vec<String>,
    pub(super) log_times: LogTimes,
    /// None in real time.
    pub(super) simulated_time: Option<Duration>,
    /// The addresses of the other services that it has used in simulated time.
    pub(super) outside_services: BTreeSet<String>,
    /// Those that no fault could reach.
    pub(super) bypassed_services: BTreeSet<String>,
    /// What it has measured in simulated time.
    pub(super) costs: Option<Costs>,
    /// How long the clock has waited for other services.
    pub(super) paced: Duration,
    /// From when on the costs of an earlier run did not fit.
    pub(super) diverged_at: Option<Duration>,
    /// Why the run may not repeat, even with its costs.
    pub(super) inexact: Option<String>,
    /// A feature that the tracer has denied to an application which then never connected to the cluster.
    pub(super) denied_at_start: Option<&'static str>,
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
    group: Option<u32>,
    /// The numbers of the processes that it has had.
    processes: Vec<usize>,
    start_at: Option<Duration>,
    resume_at: Option<Duration>,
    /// It was told to stop: when it is killed, and how long it then stays down.
    stopping: Option<(Duration, Duration)>,
}

impl<'a, 'b> Application<'a, 'b> {
    /// `environment` gives that of the copy with an index, without the user's variables.
    pub(super) fn new(
        (options, support): (&'a Options, &'a mut Support<'b>),
        environment: impl Fn(usize) -> Environment,
        folder: &Path,
        status: &'a Status,
    ) -> Self {
        let each = options.services.iter().flat_map(|service| (1..=service.copies).map(move |own| (service, own)));
        let copies = (1..).zip(each).map(|(number, (service, own))| {
            let mut environment = environment(number as usize - 1).with(&options.env).with(&service.env);
            environment.set("TRIAL_COPY", own.to_string());
            let name = format!(
                "copy {own} of {}",
                if options.services.len() == 1 { "the application" } else { &service.name }
            );
            let (log, start_at) = (folder.join(format!("{}-{own}.log", service.name)), Some(Duration::ZERO));
            let (group, processes, resume_at, stopping) = Default::default();
            Copy { service, number, name, environment, log, group, processes, start_at, resume_at, stopping }
        });
        let copies: Vec<_> = copies.collect();
        let (owners, is_service) = (Owners::new(copies.len() as u32), !options.feeds.is_empty());
        let log_times = LogTimes::new(copies.iter().map(|copy| copy.log.clone()));
        Application {
            support,
            limits: None,
            copies,
            is_service,
            is_batch: options.is_batch,
            owners,
            status,
            phase: Phase::BeforeFaults,
            is_suspended: false,
            exits: SortedMap::new(),
            report: Report { log_times, ..Report::default() },
        }
    }

    pub(super) fn owners(&self) -> Owners {
        self.owners.clone()
    }

    /// Whether it has stopped, and what it has left in its tables has been read.
    pub(super) fn is_over(&self) -> bool {
        self.support.has_concluded()
    }

    /// Whether every copy has ended for good, or the application has failed.
    fn has_stopped(&self) -> bool {
        self.report.failure.is_some() || self.copies.iter().all(|copy| copy.group.is_none() && copy.start_at.is_none())
    }

    /// When a copy is to be started, resumed or killed.
    pub(super) fn next_deadline(&self) -> Option<Duration> {
        let each = self.copies.iter().flat_map(|one| [one.start_at, one.resume_at, one.stopping.map(|(at, _)| at)]);
        let own = each.flatten().min().filter(|_| self.is_tended());
        own.into_iter().chain(self.support.next_deadline()).min()
    }

    fn is_tended(&self) -> bool {
        !self.is_suspended && self.support.is_ready() && self.report.failure.is_none()
    }

    pub(super) fn finish(mut self) -> Report {
        let counted = |(note, count)| if count == 1 { note } else { format!("{note}, {count} times") };
        self.report.notes.extend(self.exits.into_iter().map(counted));
        if 1 < self.copies.len() {
            let numbers = |copy: &Copy<'_>| copy.processes.iter().map(usize::to_string).collect::<Vec<_>>().join(", ");
            let all: Vec<_> = self.copies.iter().map(|copy| format!("{} for {}", numbers(copy), copy.name)).collect();
            self.report.notes.push(format!("the processes were {}", all.join("; ")));
        }
        self.report
    }

    pub(super) fn obey(&mut self, signal: Signal, machine: &mut dyn Machine) {
        let now = machine.now();
        match signal {
            Signal::Waiting { since, what } => {
                self.status.waits_for(what);
                self.report.log_times.anchor(now, since);
            }
            Signal::Faulted => self.status.count_fault(),
            _ => {}
        }
        self.is_suspended = signal == Signal::Suspend || self.is_suspended && !matches!(signal, Signal::Wake { .. });
        self.phase = match (signal, self.phase) {
            (Signal::Stop, _) => Phase::Stopping,
            (Signal::Faulted, Phase::BeforeFaults) => Phase::UnderFaults,
            (Signal::Healed, Phase::UnderFaults) => Phase::Healed { exits: 0 },
            (_, phase) => phase,
        };
        for one in &mut self.copies {
            let number = one.number;
            let is_meant = |copy: Option<u32>| copy.is_none_or(|copy| copy == number);
            let signal = match signal {
                Signal::PauseProcess { process: 0, lasts } => Signal::Pause { copy: Some(1), lasts },
                Signal::PauseProcess { process, lasts } if one.processes.last() == Some(&(process as usize)) => {
                    Signal::Pause { copy: Some(number), lasts }
                }
                other => other,
            };
            match signal {
                Signal::Kill { copy, down } if is_meant(copy) => one.stop(UnixSignal::KILL, down, machine),
                Signal::Restart { copy, down } if is_meant(copy) => one.stop(UnixSignal::TERM, down, machine),
                Signal::Pause { copy, lasts } if is_meant(copy) => {
                    one.signal(UnixSignal::STOP, machine);
                    one.resume_at = one.resume_at.max(Some(now + lasts));
                }
                Signal::Suspend => one.signal(UnixSignal::STOP, machine),
                Signal::Wake { .. } => one.resume_at = one.resume_at.max(Some(now)),
                Signal::Healed => {
                    [&mut one.start_at, &mut one.resume_at].into_iter().flatten().for_each(|at| *at = now)
                }
                Signal::Stop => {
                    one.stop(UnixSignal::TERM, Duration::ZERO, machine);
                    one.start_at = None;
                }
                _ => {}
            }
        }
    }

    /// Does what is due, and notices the processes that have ended.
    pub(super) fn tend(&mut self, machine: &mut dyn Machine) -> miette::Result<()> {
        self.report.log_times.sample(machine.now());
        if let Some(limits) = self.limits.as_ref().filter(|_| self.report.failure.is_none()) {
            self.report.failure = self.copies.iter().find_map(|copy| Some(copy.with_log(&limits.exceeded(&copy.log)?)));
            self.report.was_stopped = self.report.failure.is_some();
        }
        self.support.tend(machine)?;
        let awake = if self.is_tended() { self.copies.len() } else { 0 };
        (0..awake).try_for_each(|index| self.tend_copy(index, machine))?;
        if self.has_stopped() { self.support.conclude(machine) } else { Ok(()) }
    }

    fn tend_copy(&mut self, index: usize, machine: &mut dyn Machine) -> miette::Result<()> {
        let (copy, now) = (&mut self.copies[index], machine.now());
        if copy.resume_at.take_if(|at| *at <= now).is_some() {
            copy.signal(UnixSignal::CONT, machine);
        }
        if copy.stopping.is_some_and(|(kill_at, _)| kill_at <= now) {
            copy.signal(UnixSignal::KILL, machine);
        }
        if let Some(group) = copy.group
            && let Some(status) = machine.status(group)?
            // A wrapper such as `sh` or `npm start` may end before the service does. If it fails, the rest is killed.
            && !((copy.stopping.is_some() || status.success()) && machine.has_members(group))
        {
            machine.remove(group);
            copy.group = None;
            self.exited(index, status, now);
        }
        if self.copies[index].start_at.take_if(|at| *at <= now).is_some() {
            self.start(index, machine)?;
        }
        Ok(())
    }

    fn start(&mut self, index: usize, machine: &mut dyn Machine) -> miette::Result<()> {
        let copy = &mut self.copies[index];
        let log = File::options().create(true).append(true).open(&copy.log);
        let mut log = log.into_diagnostic().wrap_err_with(|| format!("cannot write {}", copy.log.display()))?;
        let mut command = copy.environment.command(&copy.service.command);
        command.stdout(log.try_clone().into_diagnostic()?).stderr(log.try_clone().into_diagnostic()?);
        let started = self.owners.start(|number| {
            copy.processes.push(number);
            writeln!(log, "--- process {number} starts")?;
            machine.spawn(&mut command)
        });
        let group = started.map_err(|error| {
            let help = "the first word of a command is the program, and the others are its arguments";
            miette!(help = help, "cannot run {}: {error}", copy.service.command[0].display())
        })?;
        copy.group = Some(group);
        Ok(())
    }

    fn exited(&mut self, index: usize, status: ExitStatus, now: Duration) {
        let copy = &mut self.copies[index];
        match (copy.stopping.take(), &mut self.phase) {
            (_, Phase::Stopping) => {}
            (Some((_, down)), _) => copy.start_at = Some(now + down),
            (None, _) if status.success() && self.is_batch => copy.start_at = Some(now + BATCH_INTERVAL),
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
                *self.exits.entry(note).or_default() += 1;
                copy.start_at = Some(now + RESTART_BACKOFF);
            }
        }
    }
}

impl Copy<'_> {
    fn stop(&mut self, signal: UnixSignal, down: Duration, machine: &mut dyn Machine) {
        if self.group.is_some() {
            self.signal(signal, machine);
            self.signal(UnixSignal::CONT, machine);
            self.stopping = Some((self.stopping.map_or(machine.now() + GRACE, |(kill_at, _)| kill_at), down));
        }
    }

    fn signal(&self, signal: UnixSignal, machine: &mut dyn Machine) {
        self.group.into_iter().for_each(|group| machine.signal(group, signal));
    }

    fn failure(&self, status: ExitStatus, when: &str) -> String {
        self.with_log(&format!("the application ended with {status} {when}"))
    }

    fn with_log(&self, failure: &str) -> String {
        let lines: String = last_lines(&self.log).iter().map(|line| format!("\n    {line}")).collect();
        format!("{failure}; the end of {}:{lines}", self.log.display())
    }
}
