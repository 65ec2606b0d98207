//! The simulated clock of a set of processes. Its owner moves it, one step at a time.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getpgid};
use rand_chacha::ChaCha20Rng;
use rand_core::SeedableRng;

use crate::calls;
use crate::page::{Base, Page};
use crate::sockets::{Connect, Sockets};
use crate::start::{self, NewProgram};
use crate::sys::{self, Alarm};
use crate::syscalls::Syscalls;
use crate::threads::Threads;

/// The monotonic clock starts here, so that a program can subtract a timeout from it.
const UPTIME: Duration = Duration::from_secs(86_400);
/// The work that the processes may do at one instant. Threads that want more are held for this long.
const CREDIT: Duration = Duration::from_millis(1);
/// Computing is free for this long at one instant, so that a short burst does not make the run depend on the machine.
const FREE_CPU_TIME: Duration = Duration::from_millis(200);
/// The same for the response of another service.
const FREE_RESPONSE_TIME: Duration = Duration::from_millis(20);
/// The same for threads that neither wait nor get CPU time, as on a disk that hangs.
const FREE_REAL_TIME: Duration = Duration::from_secs(5);
/// The range of the pause between two looks at threads that are running.
const PAUSE_MIN: Duration = Duration::from_micros(50);
const PAUSE_MAX: Duration = Duration::from_millis(1);

/// It belongs to the thread that made it, which must have no other children. Dropping it kills every process that it
/// has started, and their descendants. So does the end of that thread.
pub struct Clock {
    threads: Threads,
    alarm: Alarm,
    filter: Vec<u8>,
    seed: u64,
    now: Duration,
    is_suspended: bool,
    busy: Option<Busy>,
    /// When the threads that are held go on.
    release_at: Option<Duration>,
}

/// Since when the processes have been computing, or waiting for another service.
struct Busy {
    simulated: Duration,
    real: Instant,
    /// Known from the first pause on.
    cpu_time: Option<Duration>,
}

impl Clock {
    /// `date` is the wall clock's time since 1970. Connections to any address but those of `cluster` lead to services
    /// that run in real time.
    ///
    /// # Errors
    /// Why this machine cannot trace processes.
    pub fn new(seed: u64, date: Duration, cluster: Vec<SocketAddr>) -> Result<Clock, String> {
        let page = Page::new().map_err(|error| format!("the clock's memory cannot be shared ({error})"))?;
        let alarm = Alarm::new().map_err(|error| format!("a timer cannot be created ({})", error.desc()))?;
        let filter = calls::filter().map_err(|error| format!("the seccomp filter is not valid ({error})"))?;
        let (sockets, random) = (Sockets::new(cluster), ChaCha20Rng::seed_from_u64(seed));
        let mut threads = Threads::new(Syscalls { page, sockets, random, unsupported: None });
        for (base, start) in [(Base::Monotonic, UPTIME), (Base::Boot, UPTIME), (Base::Wall, date)] {
            threads.syscalls.page.add(base, nanoseconds(start));
        }
        let (now, is_suspended, busy, release_at) = Default::default();
        let mut clock = Clock { threads, alarm, filter, seed, now, is_suspended, busy, release_at };
        clock.renew_credit();
        // For the user's command, a refused ptrace would look like a program that may not be executed.
        let probe = clock.spawn(Command::new("/bin/sh").args(["-c", ":"]).stdin(Stdio::null()).env_clear());
        probe.map_err(|error| {
            format!("tracing is not permitted here ({error}); a debugger or a sandbox may be the cause")
        })?;
        clock.kill_all();
        clock.renew_credit();
        clock.threads.syscalls.unsupported.take().map_or(Ok(clock), Err)
    }

    /// Starts the command on this clock, and returns its process id. Call [`Clock::settle`] next.
    ///
    /// # Errors
    /// As `Command::spawn`.
    pub fn spawn(&mut self, command: &mut Command) -> io::Result<u32> {
        let process = start::spawn(command)?;
        // Each start has its own stream, which does not depend on how much the earlier ones have drawn.
        self.threads.syscalls.random = ChaCha20Rng::seed_from_u64(self.seed);
        self.threads.syscalls.random.set_stream(self.threads.spawned.len() as u64);
        self.threads.spawned.insert(process, None);
        let started = start::seize(process).and_then(|()| {
            self.threads.add(process);
            let mut program = NewProgram::after_exec(process)?;
            program.install_filter(&self.filter)?;
            self.threads.run(program)
        });
        self.threads.check(process, started);
        Ok(process.as_raw().cast_unsigned())
    }

    /// The simulated time since the start.
    pub fn now(&self) -> Duration {
        self.now
    }

    /// Lets the processes run until every thread waits, or until their work has cost so much that the clock must move.
    pub fn settle(&mut self) {
        let mut pause = None;
        loop {
            while self.handle_event(libc::WNOHANG) {}
            let is_idle = self.threads.are_all_waiting();
            if is_idle && self.handle_event(libc::WNOHANG) {
                continue;
            }
            let is_waiting_outside = is_idle && self.threads.syscalls.sockets.is_waiting();
            if is_idle && !is_waiting_outside || self.unsupported().is_some() {
                self.busy = None;
                break;
            }
            if self.has_used_its_time(is_waiting_outside) {
                break;
            }
            let next = pause.map_or(PAUSE_MIN, |pause: Duration| (2 * pause).min(PAUSE_MAX));
            self.alarm.ring_every(*pause.insert(next));
            // A thread that stops is likely to stop again soon, and nothing has to be looked at until then.
            let until = Instant::now() + PAUSE_MAX;
            while self.handle_event(0) && Instant::now() < until {
                if pause.replace(PAUSE_MIN) != Some(PAUSE_MIN) {
                    self.alarm.ring_every(PAUSE_MIN);
                }
            }
        }
        if pause.is_some() {
            self.alarm.ring_every(Duration::ZERO);
        }
        if self.release_at.is_none() && !self.threads.held().is_empty() {
            self.release_at = Some(self.now + CREDIT);
        }
    }

    /// False if there was none, or the alarm came first.
    fn handle_event(&mut self, flags: libc::c_int) -> bool {
        let Ok(Some((thread, event))) = sys::wait(None, libc::WEXITED | flags) else { return false };
        self.threads.handle(thread, event);
        true
    }

    /// The clock never runs faster than real time while the processes are busy.
    fn has_used_its_time(&mut self, is_waiting_outside: bool) -> bool {
        let busy = self.busy.get_or_insert_with(|| Busy { simulated: self.now, real: Instant::now(), cpu_time: None });
        let real = busy.real.elapsed();
        if real < PAUSE_MAX {
            return false;
        }
        let cpu_time = self.threads.cpu_time();
        let computing = (cpu_time - *busy.cpu_time.get_or_insert(cpu_time)).min(real).saturating_sub(FREE_CPU_TIME);
        let waiting = real.saturating_sub(if is_waiting_outside { FREE_RESPONSE_TIME } else { FREE_REAL_TIME });
        self.now + CREDIT <= busy.simulated + computing.max(waiting)
    }

    /// Whether the last [`Clock::settle`] has left threads running, or waiting for another service.
    pub fn is_busy(&self) -> bool {
        self.busy.is_some()
    }

    /// When a process goes on by itself. None if all wait for input.
    pub fn next_deadline(&self) -> Option<Duration> {
        let timeout = self.next_timeout().map(|(_, at)| at);
        [timeout, self.release_at, self.busy.as_ref().map(|_| self.now + CREDIT)].into_iter().flatten().min()
    }

    fn next_timeout(&self) -> Option<(Pid, Duration)> {
        let (thread, due_in) = self.threads.next_timeout(self.is_suspended.then_some(Base::Monotonic))?;
        Some((thread, self.now + Duration::from_nanos(due_in.cast_unsigned())))
    }

    /// Moves the clock to `time`. Each thread whose deadline comes on the way runs at that deadline, one after another.
    pub fn advance_to(&mut self, time: Duration) {
        loop {
            let timeout = self.next_timeout().filter(|(_, at)| *at <= time);
            if let Some(at) = self.release_at.take_if(|at| *at <= timeout.map_or(time, |(_, at)| at)) {
                self.set(at);
                for thread in self.threads.held() {
                    self.threads.release(thread);
                    self.settle();
                }
            } else if let Some((thread, at)) = timeout {
                self.set(at);
                self.threads.time_out(thread);
                self.settle();
            } else {
                return self.set(time);
            }
        }
    }

    fn set(&mut self, time: Duration) {
        let step = nanoseconds(time.saturating_sub(self.now));
        if step == 0 {
            return;
        }
        let bases = [Base::Wall, Base::Boot].into_iter().chain((!self.is_suspended).then_some(Base::Monotonic));
        bases.for_each(|base| self.threads.syscalls.page.add(base, step));
        self.now = time;
        self.renew_credit();
    }

    fn renew_credit(&self) {
        self.threads.syscalls.page.credit().store(nanoseconds(CREDIT), Ordering::Relaxed);
    }

    /// Makes the wall clock jump, as settimeofday(2) would. Waits for an absolute time on it follow the jump.
    pub fn shift_wall_clock(&mut self, milliseconds: i64) {
        self.threads.syscalls.page.add(Base::Wall, milliseconds.saturating_mul(1_000_000));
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
            .for_each(|base| self.threads.syscalls.page.add(base, nanoseconds(skipped)));
    }

    /// That of a process of [`Clock::spawn`], once it has ended.
    pub fn status(&self, process: u32) -> Option<ExitStatus> {
        *self.threads.spawned.get(&Pid::from_raw(process.cast_signed()))?
    }

    /// Whether a traced process is in this process group.
    pub fn has_members(&self, group: u32) -> bool {
        self.threads.processes().any(|process| getpgid(Some(process)) == Ok(Pid::from_raw(group.cast_signed())))
    }

    /// Those since the last call, in their order.
    pub fn take_connects(&mut self) -> Vec<Connect> {
        std::mem::take(&mut self.threads.syscalls.sockets.connects)
    }

    /// The addresses of the other services that the processes have used.
    pub fn outside_services(&self) -> &BTreeSet<String> {
        &self.threads.syscalls.sockets.services
    }

    /// Why the processes can no longer be trusted to run in simulated time.
    pub fn unsupported(&self) -> Option<&str> {
        self.threads.syscalls.unsupported.as_deref()
    }

    fn kill_all(&mut self) {
        // The id of a process stays ours until its end has been collected.
        let running = self.threads.spawned.iter().filter(|(_, status)| status.is_none()).map(|(process, _)| *process);
        self.threads.processes().chain(running).for_each(|process| _ = kill(process, Signal::SIGKILL));
        loop {
            match sys::wait(None, libc::WEXITED) {
                Ok(Some((thread, event @ sys::Event::Ended(_)))) => self.threads.handle(thread, event),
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
        self.kill_all();
    }
}

fn nanoseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX)
}
