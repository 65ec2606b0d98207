//! The simulated clock of a set of processes. Its owner moves it, one step at a time.
//!
//! ```text
//! scheduler    runs one of the `threads` at a time, on one `cpu`, and keeps its `account` of work
//! costs        the journal of all that was measured, with which a run repeats
//! syscalls     the entry and the exit of each `call`: `waits`, `transfers`, `timers`, `file_times` and `sockets`
//! held         the waits that the kernel need not see
//! services     keeps the pace of what runs outside, also over `sleeps`, and delivers its data through a `relay`
//! diversion    lets the owner stand in the middle of each relay
//! ```

mod account;
mod address;
mod call;
mod costs;
mod cpu;
mod descriptors;
mod diversion;
mod file_times;
mod held;
mod proc;
mod relay;
mod scheduler;
mod services;
mod sleeps;
mod sockets;
mod syscalls;
mod threads;
mod timers;
mod transfers;
mod waits;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, SystemTime};

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getpgid};
use rand_chacha::{ChaCha8Rng, ChaCha20Rng};
use rand_core::SeedableRng;

pub use self::costs::Costs;
use self::cpu::Cpu;
pub use self::diversion::{Diverted, Piece, Side};
use self::file_times::FileTimes;
use self::held::HOLD_MAX;
use self::scheduler::Scheduler;
pub use self::sockets::Connect;
use self::sockets::Sockets;
use self::syscalls::Syscalls;
use self::threads::{PAUSE_MAX, State, Stop, Thread, Threads, Wakes};
use self::waits::Deadline;
use crate::calls;
use crate::page::{self, Base, Page};
use crate::start::{self, NewProgram};
use crate::sys::{self, Alarm, Event};

/// The monotonic clock starts here, so that a program can subtract a timeout from it.
const UPTIME: Duration = Duration::from_secs(86_400);
/// How far the steps of the threads may take their clock beyond the owner's, in nanoseconds.
const LEAD_MAX: i64 = 500_000;
/// How far the owner may go while the processes are busy.
const BUSY_STEP: Duration = Duration::from_millis(1);
/// Runtimes start threads for each CPU that they see, and only one thread runs at a time.
const CPUS_MAX: u8 = 8;

/// It belongs to the thread that made it, which must have no other children, and which it keeps on one CPU at a time.
/// Dropping it kills every process that it has started, and their descendants. So does the end of that thread.
pub struct Clock {
    scheduler: Scheduler,
    filter: Vec<u8>,
    seed: u64,
    /// The owner's time.
    now: Duration,
    is_suspended: bool,
}

/// What a run has taken in real time, and what stood in the way of repeating it.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Usage {
    /// Of all processes.
    pub cpu_time: Duration,
    /// The system calls that have stopped at the tracer.
    pub calls: u64,
    /// How long the clock has waited for each outside service.
    pub paced: BTreeMap<String, Duration>,
    /// The first program with several threads in which the watchdog has stopped one, and when.
    pub preempted: Option<(String, Duration)>,
    /// From when on the costs of [`Clock::repeat`] did not fit, and were measured again.
    pub diverged_at: Option<Duration>,
    /// A feature that a program has asked for, and that it cannot have while it is traced.
    pub denied: Option<&'static str>,
}

/// What happens at a deadline. At the same time, they happen in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Due {
    /// By birth.
    Thread(u64, Pid),
    Timer(usize),
    /// Of a held thread. That only matters to a signal from outside, so the owner does not wait for it.
    Release(u64, Pid),
}

impl Clock {
    /// `date` is the wall clock's time since 1970. Connections to any address but those of `cluster` and of the
    /// processes themselves lead to services that run in real time.
    ///
    /// # Errors
    /// Why this machine cannot trace processes.
    pub fn new(seed: u64, date: Duration, cluster: Vec<SocketAddr>) -> Result<Clock, String> {
        let mut page = Page::new().map_err(|error| format!("the clock's memory cannot be shared ({error})"))?;
        let alarm = Alarm::new().map_err(|error| format!("a timer cannot be created ({})", error.desc()))?;
        let filter = calls::filter().map_err(|error| format!("the seccomp filter is not valid ({error})"))?;
        for (base, start) in [(Base::Monotonic, UPTIME), (Base::Boot, UPTIME), (Base::Wall, date)] {
            page.shift(base, nanoseconds(start));
        }
        let (sockets, file_times, random) =
            (Sockets::new(cluster), FileTimes::new(&page), ChaCha20Rng::seed_from_u64(seed));
        let (journal, descriptors, timers, denied, usage, unsupported) = Default::default();
        let mut syscalls = Syscalls { page, journal, random, descriptors, sockets, timers, file_times, denied };
        syscalls.journal.recorded.cpus =
            std::thread::available_parallelism().map_or(1, |cpus| cpus.get().min(CPUS_MAX.into()) as u8);
        let (threads, cpu, order) = (Threads::new(alarm), Cpu::new(), ChaCha8Rng::seed_from_u64(seed));
        let scheduler =
            Scheduler { threads, syscalls, cpu, order, usage, unsupported, stop_cost: 1, last_call: (0, 0) };
        let mut clock = Clock { scheduler, filter, seed, now: Duration::ZERO, is_suspended: false };
        // For the user's command, a refused ptrace would look like a program that may not be executed.
        let probe = clock.spawn(Command::new("/bin/sh").args(["-c", ":"]).stdin(Stdio::null()).env_clear());
        probe.map_err(|error| {
            format!("tracing is not permitted here ({error}); a debugger or a sandbox may be the cause")
        })?;
        clock.kill_all();
        clock.scheduler.unsupported.take().map_or(Ok(clock), Err)
    }

    /// Lets timers, and polls in a loop that find nothing, end up to this late. Less than 50 µs counts as that.
    pub fn set_timer_slack(&mut self, slack: Duration) {
        self.scheduler.syscalls.page.slack = nanoseconds(slack).max(page::DEFAULT_SLACK);
    }

    /// Uses the costs of an earlier run instead of measuring them. Call it before [`Clock::spawn`].
    pub fn repeat(&mut self, costs: Costs) {
        let journal = &mut self.scheduler.syscalls.journal;
        journal.recorded.cpus = costs.cpus.clamp(1, CPUS_MAX);
        journal.repeat(costs);
    }

    /// Those of this run so far.
    pub fn costs(&self) -> Costs {
        let mut costs = self.scheduler.syscalls.journal.recorded.clone();
        costs.end = self.scheduler.now();
        costs
    }

    /// That of this run so far.
    pub fn usage(&self) -> Usage {
        let Syscalls { journal, sockets, denied, .. } = &self.scheduler.syscalls;
        let (paced, diverged_at) = (sockets.services.paced.clone(), journal.diverged_at.map(duration));
        Usage { paced, diverged_at, denied: *denied, ..self.scheduler.usage.clone() }
    }

    /// The files that have changed from this real time on were prepared for the run, and get the date of its start.
    pub fn adopt_files_since(&mut self, since: SystemTime) {
        self.scheduler.syscalls.file_times.include(since);
    }

    /// Lets programs with these ids of a user and a group run on this clock too. Only root can do that.
    ///
    /// # Errors
    /// If no process can be started as that user.
    pub fn admit_user(&mut self, user: u32, group: u32) -> io::Result<()> {
        self.scheduler.syscalls.page.share_with(user, group)
    }

    /// Starts the command on this clock, and returns its process id. Call [`Clock::settle`] next.
    ///
    /// # Errors
    /// As `Command::spawn`.
    pub fn spawn(&mut self, command: &mut Command) -> io::Result<u32> {
        let (process, scheduler) = (start::spawn(command)?, &mut self.scheduler);
        // Each start has its own stream, which does not depend on how much the earlier ones have drawn.
        scheduler.syscalls.random = ChaCha20Rng::seed_from_u64(self.seed);
        scheduler.syscalls.random.set_stream(scheduler.threads.spawned.len() as u64);
        scheduler.threads.spawned.insert(process, None);
        // The id may have been that of an earlier group.
        scheduler.syscalls.sockets.services.diversion.spared.remove(&process.as_raw().cast_unsigned());
        let started = start::seize(process).and_then(|()| {
            scheduler.threads.add(process);
            let mut program = NewProgram::after_exec(process)?;
            program.install_filter(&self.filter)?;
            scheduler.start(process, program)?;
            // So far it has only cost the tracer's fork.
            scheduler.threads.processes.entry(process).and_modify(|process| _ = process.take_cpu_time());
            scheduler.threads.all.entry(process).and_modify(|thread| thread.stop = Some(Stop::Other(Event::Signal(0))));
            Ok(())
        });
        scheduler.check(process, started);
        Ok(process.as_raw().cast_unsigned())
    }

    /// The simulated time since the start.
    pub fn now(&self) -> Duration {
        self.now
    }

    /// Lets the processes run until every thread waits, or until their work has cost so much that the clock must move.
    pub fn settle(&mut self) {
        self.scheduler.threads.wake(Wakes::Everyone);
        self.settle_after_io();
    }

    /// As [`Clock::settle`], but faster. The owner must have done nothing to the processes but use their sockets.
    pub fn settle_after_io(&mut self) {
        self.scheduler.threads.wake(Wakes::Files);
        self.run_ready_threads();
        self.scheduler.stop_alarm();
    }

    /// Sends the signal to each process of the group, and settles.
    pub fn signal(&mut self, group: u32, signal: i32) {
        self.scheduler.threads.release_all();
        self.members(group).for_each(|process| timers::signal_process(process, signal));
        self.settle();
    }

    fn run_ready_threads(&mut self) {
        let horizon = nanoseconds(self.now).saturating_add(LEAD_MAX);
        while self.unsupported().is_none() {
            self.scheduler.synchronize();
            let (now, next) = (self.scheduler.now(), self.next_due());
            match next.filter(|(at, _)| *at <= now) {
                Some((_, Due::Thread(_, thread))) => self.scheduler.make_ready(thread),
                Some((_, Due::Release(_, thread))) => self.scheduler.threads.release(thread),
                Some((_, Due::Timer(index))) => {
                    self.scheduler.threads.release_all();
                    let Syscalls { timers, page, .. } = &mut self.scheduler.syscalls;
                    timers.fire(index, page);
                    self.scheduler.threads.wake(Wakes::Everyone);
                }
                None if horizon <= now => return,
                None => {
                    let Some(thread) = self.scheduler.choose() else { return };
                    self.scheduler.run(thread, next.map_or(horizon, |(at, _)| at.min(horizon)));
                }
            }
        }
    }

    /// Whether the last [`Clock::settle`] has left threads running, or waiting for another service.
    pub fn is_busy(&self) -> bool {
        self.has_ready_threads() || !self.awaited().is_empty()
    }

    fn has_ready_threads(&self) -> bool {
        self.scheduler.threads.all.values().any(Thread::is_ready)
    }

    fn awaited(&self) -> Vec<u64> {
        let Scheduler { syscalls, threads, .. } = &self.scheduler;
        syscalls.sockets.services.awaited(self.scheduler.now(), |process| threads.is_paused(process))
    }

    /// When a process goes on by itself. None if all wait for input.
    pub fn next_deadline(&self) -> Option<Duration> {
        let times = [self.next_wakeup().map(|(at, _)| at), self.next_delivery().map(|(at, _)| at)];
        times.into_iter().flatten().map(duration).chain(self.is_busy().then(|| self.now + BUSY_STEP)).min()
    }

    fn next_due(&self) -> Option<(i64, Due)> {
        let held = self.scheduler.threads.all.iter().filter(|(_, thread)| thread.state == State::Held);
        let releases = held
            .filter_map(|(id, one)| Some((one.running.as_ref()?.began_at + HOLD_MAX, Due::Release(one.birth, *id))));
        releases.chain(self.next_wakeup()).min()
    }

    fn next_wakeup(&self) -> Option<(i64, Due)> {
        let Scheduler { syscalls: Syscalls { page, timers, .. }, threads, .. } = &self.scheduler;
        let time = |deadline: Deadline| {
            let stands_still = self.is_suspended && deadline.base == Base::Monotonic;
            (!stands_still).then(|| page.elapsed().saturating_add(deadline.due_in(page)))
        };
        let threads = threads.all.iter().filter_map(|(id, thread)| {
            let at = match thread.state {
                State::Working(until) => until,
                State::Blocked(_) | State::Held => time(thread.running.as_ref()?.wait?.deadline)?,
                State::Ready | State::Signalled => return None,
            };
            Some((at, Due::Thread(thread.birth, *id)))
        });
        threads
            .chain(timers.deadlines().filter_map(|(index, deadline)| Some((time(deadline)?, Due::Timer(index)))))
            .min()
    }

    fn next_delivery(&self) -> Option<(i64, u64)> {
        let Syscalls { sockets, journal, .. } = &self.scheduler.syscalls;
        sockets.services.next_delivery(self.scheduler.now(), journal)
    }

    /// Moves the clock to `time`. Each thread whose deadline comes on the way runs at that deadline, one after another.
    pub fn advance_to(&mut self, time: Duration) {
        self.now = self.now.max(time);
        let end = nanoseconds(self.now);
        // Something else may have woken a thread, such as a client of the application's own port.
        while self.scheduler.threads.collect(Duration::ZERO) {}
        loop {
            let now = self.scheduler.now();
            // Services get their turn even if the threads never wait.
            let next =
                if self.has_ready_threads() { now + 1 } else { self.next_due().map_or(end, |(at, _)| at.min(end)) };
            if now < next {
                self.pass_time(next);
            }
            self.run_ready_threads();
            if end <= self.scheduler.now() || self.unsupported().is_some() {
                return self.scheduler.stop_alarm();
            }
        }
    }

    /// Moves the time to `end`, or less far if a service sends something first.
    fn pass_time(&mut self, end: i64) {
        let (now, awaited, was_ready) = (self.scheduler.now(), self.awaited(), self.has_ready_threads());
        self.scheduler.syscalls.journal.is_repeating(now);
        while !self.scheduler.syscalls.sockets.services.is_empty() {
            if !awaited.is_empty() {
                self.scheduler.stop_alarm();
            }
            let time = self.next_delivery().map_or(end, |(at, _)| at.min(end));
            let services = &mut self.scheduler.syscalls.sockets.services;
            let has_passed = services.wait_until(time, &awaited, PAUSE_MAX);
            if services.has_direct(&awaited) {
                self.scheduler.threads.wake(Wakes::Files);
            }
            self.scheduler.synchronize();
            if !was_ready && self.has_ready_threads() {
                return;
            }
            if has_passed {
                break;
            }
        }
        let delivery = self.next_delivery().filter(|(at, _)| *at <= end);
        let time = delivery.map_or(end, |(at, _)| at);
        let Syscalls { page, file_times, sockets, journal, .. } = &mut self.scheduler.syscalls;
        page.set(page::ELAPSED, time);
        if self.is_suspended {
            page.shift(Base::Monotonic, now - time);
        }
        file_times.sample(page);
        if let Some((_, connection)) = delivery {
            sockets.services.deliver(connection, time, journal);
        }
    }

    /// Makes the wall clock jump, as settimeofday(2) would. Waits for an absolute time on it follow the jump.
    pub fn shift_wall_clock(&mut self, milliseconds: i64) {
        self.scheduler.syscalls.page.shift(Base::Wall, milliseconds.saturating_mul(1_000_000));
    }

    /// Stops the monotonic clock, as a machine that sleeps does. The caller stops the processes.
    pub fn suspend(&mut self) {
        self.is_suspended = true;
    }

    /// Ends a suspend, which was longer by `skipped` than the time by which the clock has advanced.
    pub fn resume(&mut self, skipped: Duration) {
        self.is_suspended = false;
        [Base::Wall, Base::Boot]
            .into_iter()
            .for_each(|base| self.scheduler.syscalls.page.shift(base, nanoseconds(skipped)));
    }

    /// That of a process of [`Clock::spawn`], once it has ended.
    pub fn status(&self, process: u32) -> Option<ExitStatus> {
        *self.scheduler.threads.spawned.get(&Pid::from_raw(process.cast_signed()))?
    }

    /// Whether a traced process is in this process group.
    pub fn has_members(&self, group: u32) -> bool {
        self.members(group).next().is_some()
    }

    fn members(&self, group: u32) -> impl Iterator<Item = Pid> {
        self.processes().filter(move |process| getpgid(Some(*process)) == Ok(Pid::from_raw(group.cast_signed())))
    }

    fn processes(&self) -> impl Iterator<Item = Pid> {
        self.scheduler.threads.processes.keys().copied()
    }

    /// Those since the last call, in their order.
    pub fn take_connects(&mut self) -> Vec<Connect> {
        std::mem::take(&mut self.scheduler.syscalls.sockets.connects)
    }

    /// The addresses of the other services that the processes have used.
    pub fn outside_services(&self) -> &BTreeSet<String> {
        &self.scheduler.syscalls.sockets.services.names
    }

    /// Why the processes can no longer be trusted to run in simulated time.
    pub fn unsupported(&self) -> Option<&str> {
        self.scheduler.unsupported.as_deref()
    }

    fn kill_all(&mut self) {
        // The id of a process stays ours until its end has been collected.
        let running =
            self.scheduler.threads.spawned.iter().filter(|(_, status)| status.is_none()).map(|(process, _)| *process);
        self.processes().chain(running).for_each(|process| _ = kill(process, Signal::SIGKILL));
        loop {
            match sys::wait(None, libc::WEXITED) {
                Ok(Some((thread, event @ sys::Event::Ended(_)))) => self.scheduler.threads.note(thread, event),
                // It is a child that was not known yet.
                Ok(Some((thread, _))) => _ = kill(thread, Signal::SIGKILL),
                Ok(None) | Err(Errno::EINTR) => {}
                Err(_) => return,
            }
        }
    }
}

impl Drop for Clock {
    fn drop(&mut self) {
        self.scheduler.syscalls.page.stop_sharing();
        self.kill_all();
    }
}

fn nanoseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX)
}

fn duration(nanoseconds: i64) -> Duration {
    Duration::from_nanos(nanoseconds.max(0).cast_unsigned())
}
