//! The traced threads: which of them are stopped for the tracer, and which are blocked in the kernel.
//!
//! A thread blocks in its own call, so the kernel decides what wakes it. It then stops at the exit of that call, before
//! it runs any code of the program.

use std::collections::BTreeMap;
use std::process::ExitStatus;
use std::time::Duration;

use nix::libc;
use nix::time::ClockId;
use nix::unistd::Pid;

use super::account::Account;
use super::call::is_interrupted;
use super::nanoseconds;
use super::proc::{self, Stat, Status};
use super::syscalls::Running;
use crate::page::PAGE_BYTES;
use crate::sys::{self, Alarm, Event};
use crate::tracee::Registers;

/// The range of the pause between two looks at a thread that runs.
pub(super) const PAUSE_MIN: Duration = Duration::from_micros(20);
pub(super) const PAUSE_MAX: Duration = Alarm::INTERVAL;

pub(super) struct Threads {
    pub(super) all: BTreeMap<Pid, Thread>,
    pub(super) processes: BTreeMap<Pid, Process>,
    /// The processes that were spawned, and how each has ended.
    pub(super) spawned: BTreeMap<Pid, Option<ExitStatus>>,
    /// The processes that have ended since this was last emptied.
    pub(super) ended: Vec<Pid>,
    pub(super) alarm: Alarm,
    /// A program has asked the kernel for signals, so no thread is [held](super::held).
    pub(super) expects_signals: bool,
    /// What has happened since all threads were last seen stopped or asleep.
    wakes: Vec<Wakes>,
    births: u64,
}

pub(super) struct Thread {
    pub(super) process: Pid,
    /// Names the thread in the same way in each run, which its id does not.
    pub(super) birth: u64,
    pub(super) state: State,
    /// Why it is stopped, until that has been handled.
    pub(super) stop: Option<Stop>,
    pub(super) running: Option<Box<Running>>,
    /// Its last call, if the kernel may restart that.
    pub(super) interrupted: Option<Box<Running>>,
    pub(super) account: Account,
    pub(super) cpu: Option<usize>,
    /// It has blocked in a call that usually returns at once, such as a read.
    pub(super) uses_blocking_calls: bool,
    /// It has slept in the kernel since a signal could last have been sent, so none is pending.
    pub(super) has_no_signal: bool,
    stat: Stat,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Ready,
    /// Ready, since a signal has woken it. It goes first, or another thread could take the signal.
    Signalled,
    /// It stays stopped until this time, to pay for its work.
    Working(i64),
    Blocked(Waker),
    /// It waits at the entry of its call: see [`super::held`].
    Held,
}

pub(super) enum Stop {
    Entry(Box<Registers>),
    /// With the result.
    Exit(i64),
    /// It is still at the entry, and is to get this result.
    EndOfHold(i64),
    Other(Event),
}

/// What can end a thread's wait, besides a signal.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Waker {
    Signal,
    /// Its process is stopped.
    Continue,
    /// Linux shows it as asleep while it collects a child.
    Child,
    /// Its child of vfork(2). Linux shows that like a wait for a disk.
    Exec,
    Futex(u64),
    /// A change of a file, which the thread only observes.
    Poll,
    Any,
    /// It waits for no other thread, so the wait counts as work.
    Kernel,
}

/// Which threads a call or an event may have woken. Only those are looked at.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wakes {
    Nobody,
    Futex(u64),
    /// It may also have moved waiters to another futex.
    Requeued,
    Files,
    Everyone,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Activity {
    Runs,
    WaitsForDisk,
    Sleeps,
    Stopped,
}

pub(super) struct Process {
    /// See [`super::call::Call::scratch`].
    pub(super) scratch: u64,
    clock: Option<ClockId>,
    cpu_time: Duration,
}

impl Threads {
    pub(super) fn new(alarm: Alarm) -> Threads {
        let (all, processes, spawned, ended, wakes) = Default::default();
        Threads { all, processes, spawned, ended, alarm, expects_signals: false, wakes, births: 0 }
    }

    /// A new thread is reported by its parent and by its own first stop, in either order.
    pub(super) fn add(&mut self, id: Pid) {
        if self.all.contains_key(&id) {
            return;
        }
        let status = Status::of(id);
        // Otherwise it has ended, and its end has been collected.
        let (Ok(process), false) =
            (status.field("Tgid:").parse().map(Pid::from_raw), status.field("TracerPid:") == "0")
        else {
            return;
        };
        self.births += 1;
        let (birth, state, stat) = (self.births, State::Ready, Stat::of(id));
        let (stop, running, interrupted, account, cpu, uses_blocking_calls, has_no_signal) = Default::default();
        let thread = Thread {
            process,
            birth,
            state,
            stop,
            running,
            interrupted,
            account,
            cpu,
            uses_blocking_calls,
            has_no_signal,
            stat,
        };
        self.all.insert(id, thread);
        // It may run before the tracer has seen its parent's call return.
        let parent = status.field("PPid:").parse().ok().and_then(|parent| self.processes.get(&Pid::from_raw(parent)));
        let scratch = parent.map_or(0, |parent| parent.scratch);
        let new = || Process { scratch, clock: ClockId::pid_cpu_clock_id(process).ok(), cpu_time: Duration::ZERO };
        self.processes.entry(process).or_insert_with(new);
    }

    /// Notes the next event, which it awaits for about `pause`. False if there was none.
    pub(super) fn collect(&mut self, pause: Duration) -> bool {
        if !pause.is_zero() {
            self.alarm.ring_within(pause);
        }
        let flags = if pause.is_zero() { libc::WNOHANG } else { 0 };
        let Ok(Some((id, event))) = sys::wait(None, libc::WEXITED | flags) else { return false };
        self.note(id, event);
        true
    }

    pub(super) fn note(&mut self, id: Pid, event: Event) {
        let stop = match event {
            Event::Ended(status) => {
                self.all.remove(&id);
                self.ended.extend(self.processes.remove(&id).map(|_| id));
                self.spawned.entry(id).and_modify(|ended| *ended = ended.or(Some(status)));
                return self.wake(Wakes::Everyone);
            }
            // The thread that called exec now has the id of its process, and the other threads are gone.
            Event::Ptrace(libc::PTRACE_EVENT_EXEC, _) => {
                self.all.retain(|_, thread| thread.process != id);
                Ok(Stop::Other(event))
            }
            Event::Ptrace(libc::PTRACE_EVENT_SECCOMP, _) => Registers::of(id).map(Box::new).map(Stop::Entry),
            Event::Syscall => Registers::of(id).map(|registers| Stop::Exit(registers.result())),
            Event::Ptrace(..) | Event::Signal(_) => Ok(Stop::Other(event)),
        };
        self.add(id);
        // Otherwise it has been killed meanwhile.
        let (Ok(stop), Some(thread)) = (stop, self.all.get_mut(&id)) else { return };
        if let State::Blocked(_) = thread.state {
            let is_signalled = matches!(stop, Stop::Exit(result) if is_interrupted(result));
            thread.state = if is_signalled { State::Signalled } else { State::Ready };
        }
        thread.stop = Some(stop);
    }

    pub(super) fn wake(&mut self, wakes: Wakes) {
        if wakes == Wakes::Requeued {
            let waiters =
                self.all.values_mut().filter(|thread| matches!(thread.state, State::Blocked(Waker::Futex(_))));
            waiters.for_each(|thread| thread.state = State::Blocked(Waker::Any));
        }
        if wakes != Wakes::Nobody && !self.wakes.contains(&wakes) {
            self.wakes.push(wakes);
        }
    }

    /// Waits until each thread that may have been woken has stopped, has ended, or is asleep again.
    pub(super) fn await_woken(&mut self) {
        while !self.wakes.is_empty() {
            let wakes = std::mem::take(&mut self.wakes);
            if wakes.contains(&Wakes::Everyone) {
                self.release_all();
                self.all.values_mut().for_each(|thread| thread.has_no_signal = false);
            }
            let suspects = self.all.iter().filter(|(_, thread)| wakes.iter().any(|wakes| thread.is_woken_by(*wakes)));
            let suspects: Vec<(Pid, State)> = suspects.map(|(id, thread)| (*id, thread.state)).collect();
            // A thread that reads or writes can wake one that has been looked at, and go back to sleep unseen. The
            // kernel accounts a thread's CPU time when it goes to sleep, which shows that.
            let can_wake_others = suspects.iter().any(|(_, state)| *state == State::Blocked(Waker::Any));
            let before = can_wake_others.then(|| self.cpu_time());
            for (id, _) in suspects {
                self.await_rest(id, PAUSE_MAX);
            }
            while wakes.contains(&Wakes::Everyone) && self.collect(Duration::ZERO) {}
            if before.is_some_and(|before| before != self.cpu_time()) {
                self.wake(Wakes::Files);
            }
        }
    }

    /// For a thread that has just been resumed into a wait.
    pub(super) fn await_sleep(&mut self, id: Pid) {
        self.await_rest(id, PAUSE_MIN);
    }

    /// A waiter that is woken on a futex is sure to stop, so its `futex_pause` can be long.
    fn await_rest(&mut self, id: Pid, futex_pause: Duration) {
        let mut pause = PAUSE_MIN;
        while let Some(thread) = self.all.get(&id) {
            let (waker, was_stopped) = (thread.waker(), thread.stop.is_some());
            match thread.activity(id) {
                Activity::Sleeps => return,
                Activity::Stopped if was_stopped || !self.collect(Duration::ZERO) => return,
                Activity::Stopped => {}
                _ if matches!(waker, Waker::Futex(_)) => _ = self.collect(futex_pause.max(pause)),
                Activity::Runs | Activity::WaitsForDisk => {
                    if !self.collect(pause) {
                        pause = (2 * pause).min(PAUSE_MAX);
                    }
                }
            }
            if !was_stopped && self.all.get(&id).is_some_and(|thread| thread.stop.is_some()) {
                return;
            }
        }
    }

    fn cpu_time(&self) -> Duration {
        self.processes.values().map(Process::cpu_time).sum()
    }

    pub(super) fn is_paused(&self, process: Pid) -> bool {
        self.all.get(&process).is_some_and(|thread| thread.state == State::Blocked(Waker::Continue))
    }

    pub(super) fn siblings(&self, id: Pid) -> impl Iterator<Item = &Thread> {
        let process = self.all.get(&id).map(|thread| thread.process);
        self.all
            .iter()
            .filter(move |(other, thread)| **other != id && Some(thread.process) == process)
            .map(|(_, one)| one)
    }
}

impl Thread {
    pub(super) fn is_ready(&self) -> bool {
        matches!(self.state, State::Ready | State::Signalled)
    }

    pub(super) fn waker(&self) -> Waker {
        match self.state {
            State::Blocked(waker) => waker,
            _ => self.running.as_ref().map_or(Waker::Kernel, |running| running.waker),
        }
    }

    fn is_woken_by(&self, wakes: Wakes) -> bool {
        match (wakes, self.state) {
            // SIGKILL also ends a stop.
            (Wakes::Everyone, state) => self.stop.is_some() || matches!(state, State::Blocked(_)),
            (_, State::Blocked(Waker::Any)) | (Wakes::Files, State::Blocked(Waker::Poll)) => true,
            // Two processes can have a futex at different addresses.
            (Wakes::Futex(one), State::Blocked(Waker::Futex(other))) => (one ^ other).is_multiple_of(PAGE_BYTES as u64),
            _ => false,
        }
    }

    pub(super) fn activity(&self, id: Pid) -> Activity {
        match (self.stat.state(), self.waker()) {
            (Some(b'R'), _) => Activity::Runs,
            (Some(b't' | b'T'), _) => Activity::Stopped,
            (Some(b'D'), Waker::Exec) => Activity::Sleeps,
            (Some(b'D' | b'I'), _) | (Some(b'S'), Waker::Kernel) => Activity::WaitsForDisk,
            (Some(b'S'), Waker::Child) if proc::is_running(id) => Activity::Runs,
            _ => Activity::Sleeps,
        }
    }
}

impl Process {
    fn cpu_time(&self) -> Duration {
        self.clock.and_then(|clock| clock.now().ok()).map_or(self.cpu_time, Duration::from)
    }

    /// The nanoseconds of CPU time since the last call.
    pub(super) fn take_cpu_time(&mut self) -> i64 {
        let now = self.cpu_time();
        nanoseconds(now.saturating_sub(std::mem::replace(&mut self.cpu_time, now)))
    }
}
