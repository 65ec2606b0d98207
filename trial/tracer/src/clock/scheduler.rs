//! Runs one thread at a time. The seed chooses the thread, and the calls at which another one takes over.

use std::os::unix::fs::MetadataExt;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace;
use nix::unistd::Pid;
use rand_chacha::ChaCha8Rng;
use rand_core::Rng;

use super::account::Place;
use super::call::Call;
use super::costs::{Cost, Entry};
use super::cpu::Cpu;
use super::proc::program_name;
use super::syscalls::{Effects, Running, Syscalls};
use super::threads::{Activity, PAUSE_MAX, PAUSE_MIN, State, Stop, Thread, Threads, Waker, Wakes};
use super::{Usage, duration, nanoseconds};
use crate::page::{self, SECOND};
use crate::start::NewProgram;
use crate::sys::{self, Event, Resume};
use crate::tracee::Registers;

/// What a step adds to the time.
const STEP_COST: i64 = 1_000;
/// The turn ends at one in so many calls.
const SWITCH_ODDS: u32 = 8;
/// After about 200 µs without a stop, a thread pays for its work before it reads the clock.
const UNPAID_CYCLES_MAX: u64 = 500_000;
/// A thread that works for so long without a recorded cost does not repeat the earlier run.
const UNRECORDED_WORK_MAX: i64 = 10 * SECOND;

pub(super) struct Scheduler {
    pub(super) threads: Threads,
    pub(super) syscalls: Syscalls,
    pub(super) cpu: Cpu,
    pub(super) order: ChaCha8Rng,
    pub(super) usage: Usage,
    /// The first reason why simulated time does not work for these processes.
    pub(super) unsupported: Option<String>,
    /// The CPU time that a stop costs a thread. That is not the program's work.
    pub(super) stop_cost: i64,
    /// Its time, and how many calls were made at that time.
    pub(super) last_call: (i64, u32),
}

/// What becomes of a thread that has stopped.
enum Next {
    Resume(Resume),
    /// It stays stopped, and the same stop is handled again in its next turn.
    Stay(State),
    /// It is resumed, and only waits.
    Block(Resume, Waker),
    /// It waits without being resumed.
    Hold,
}

impl Scheduler {
    pub(super) fn now(&self) -> i64 {
        self.syscalls.page.elapsed()
    }

    fn calls_at_this_time(&self) -> u32 {
        if self.last_call.0 == self.now() { self.last_call.1 } else { 0 }
    }

    fn thread(&mut self, id: Pid) -> nix::Result<&mut Thread> {
        self.threads.all.get_mut(&id).ok_or(Errno::ESRCH)
    }

    /// Waits until the kernel has done all that follows from the last call or event.
    pub(super) fn synchronize(&mut self) {
        loop {
            self.threads.await_woken();
            for process in self.threads.ended.drain(..) {
                self.syscalls.close_any(process);
                self.syscalls.timers.ended(process);
            }
            self.syscalls.sockets.sweep(|| self.threads.all.iter().map(|(id, thread)| (thread.process, *id)).collect());
            if !self.syscalls.sockets.services.pump() {
                return;
            }
            self.threads.wake(Wakes::Files);
        }
    }

    pub(super) fn choose(&mut self) -> Option<Pid> {
        let ready = self.threads.all.iter().filter(|(_, thread)| thread.is_ready());
        let mut ready: Vec<_> = ready.map(|(id, thread)| (thread.state == State::Ready, thread.birth, *id)).collect();
        ready.sort_unstable();
        let can_wait = ready.first()?.0;
        Some(ready[if can_wait && 1 < ready.len() { self.order.next_u32() as usize % ready.len() } else { 0 }].2)
    }

    /// Gives the thread a turn, which ends at its first step from the time `until` on, or earlier.
    pub(super) fn run(&mut self, id: Pid, until: i64) {
        let result = self.take_turn(id, until);
        self.check(id, result);
    }

    /// Notes a failure to control a thread, unless that has been killed meanwhile.
    pub(super) fn check(&mut self, id: Pid, result: nix::Result<()>) {
        let Err(error) = result else { return };
        if let Ok(thread) = self.thread(id) {
            (thread.state, thread.running) = (State::Blocked(Waker::Signal), None);
        }
        self.threads.wake(Wakes::Everyone);
        let what = match error {
            Errno::ESRCH => return,
            Errno::ENOEXEC => "is not a 64-bit program".into(),
            error => format!("cannot be traced ({})", error.desc()),
        };
        self.unsupported.get_or_insert_with(|| format!("{} {what}", program_name(id)));
    }

    fn take_turn(&mut self, id: Pid, until: i64) -> nix::Result<()> {
        self.cpu.choose();
        let thread = self.threads.all.get_mut(&id).ok_or(Errno::ESRCH)?;
        self.cpu.pin(id, &mut thread.cpu);
        thread.state = State::Ready;
        let mut resumed_at = self.now();
        while let Some(stop) = self.await_stop(id, resumed_at)? {
            match self.stopped(id, &stop, until)? {
                Next::Resume(how) => {
                    resumed_at = self.now();
                    self.resume(id, how, until)?;
                }
                Next::Stay(state) => {
                    let thread = self.thread(id)?;
                    (thread.state, thread.stop) = (state, Some(stop));
                    break;
                }
                Next::Block(how, waker) => {
                    self.thread(id)?.state = State::Blocked(waker);
                    self.threads.wake(Wakes::Everyone);
                    return sys::resume(id, how);
                }
                Next::Hold => {
                    let thread = self.thread(id)?;
                    thread.state = State::Held;
                    thread.account.blocked();
                    break;
                }
            }
        }
        Ok(())
    }

    fn resume(&mut self, id: Pid, how: Resume, until: i64) -> nix::Result<()> {
        let (now, read_cost) = (self.now(), self.thread(id)?.account.read_cost);
        let Syscalls { page, journal, .. } = &mut self.syscalls;
        let cycle = if journal.is_repeating(now) { u64::MAX } else { sys::cycles().wrapping_add(UNPAID_CYCLES_MAX) };
        page.set(page::STOP_AT, journal.next().map_or(until, |Entry(at, ..)| at.min(until)));
        page.set(page::STOP_AT_CYCLE, cycle.cast_signed());
        page.set(page::READ_COST, read_cost);
        sys::resume(id, how)
    }

    /// None if the thread has blocked, or is still in a long call.
    fn await_stop(&mut self, id: Pid, mut paid_until: i64) -> nix::Result<Option<Stop>> {
        let thread = self.thread(id)?;
        if let Some(stop) = thread.stop.take() {
            return Ok(Some(stop));
        }
        let is_wait = thread.running.as_ref().is_some_and(|running| running.is_wait);
        let may_block = is_wait || thread.uses_blocking_calls && matches!(thread.waker(), Waker::Any | Waker::Child);
        let (mut pause, mut is_interrupted) = (if may_block { PAUSE_MIN } else { PAUSE_MAX }, false);
        loop {
            let has_event = self.threads.collect(pause);
            let thread = self.thread(id)?;
            if let Some(stop) = thread.stop.take() {
                let used = self.measure(id, &mut paid_until, self.stop_cost)?;
                if let Stop::Exit(_) = stop {
                    // This follows the cheapest quarter of the calls. Other intervals include the program's own work.
                    let change = if used < self.stop_cost { -30 } else { 10 };
                    self.stop_cost = (self.stop_cost + change).clamp(1, 20 * STEP_COST);
                }
                return Ok(Some(stop));
            }
            match (!has_event).then(|| thread.activity(id)) {
                None | Some(Activity::Stopped) => continue,
                // Only a thread that has ended sleeps without a call that could block.
                Some(Activity::Sleeps) if thread.waker() == Waker::Kernel => return Err(Errno::ESRCH),
                Some(Activity::Sleeps) => {
                    thread.state = State::Blocked(thread.waker());
                    thread.uses_blocking_calls |= !is_wait;
                    thread.has_no_signal = true;
                    thread.account.blocked();
                    return Ok(None);
                }
                // Counting looks leaves out the time in which the machine was too busy for them.
                Some(Activity::WaitsForDisk) => thread.account.add(nanoseconds(pause)),
                Some(Activity::Runs) => {}
            }
            pause = (2 * pause).min(PAUSE_MAX);
            self.measure(id, &mut paid_until, 0)?;
            let Some(cost) = self.due(id, Place::Between(self.calls_at_this_time()))? else { continue };
            let thread = self.thread(id)?;
            if thread.running.is_none() && !std::mem::replace(&mut is_interrupted, true) {
                ptrace::interrupt(id)?;
            } else if thread.activity(id) == Activity::WaitsForDisk {
                // It stops by itself before it runs code of the program.
                self.thread(id)?.state = self.pay(id, cost)?;
                return Ok(None);
            }
        }
    }

    /// Adds the CPU time of its process, in which no other thread has run, less what its reads of the clock have paid.
    /// Returns that CPU time.
    fn measure(&mut self, id: Pid, paid_until: &mut i64, overhead: i64) -> nix::Result<i64> {
        let (now, process) = (self.now(), self.thread(id)?.process);
        let used = self.threads.processes.get_mut(&process).ok_or(Errno::ESRCH)?.take_cpu_time();
        self.usage.cpu_time += duration(used);
        let (paid, slack) = (now - std::mem::replace(paid_until, now), self.syscalls.page.slack);
        let account = &mut self.thread(id)?.account;
        account.add((used - overhead).max(0) - paid);
        account.read_clock(paid, slack);
        Ok(used)
    }

    fn due(&mut self, id: Pid, place: Place) -> nix::Result<Option<Cost>> {
        let (now, journal) = (self.now(), &mut self.syscalls.journal);
        let Thread { account, birth, .. } = self.threads.all.get_mut(&id).ok_or(Errno::ESRCH)?;
        if !journal.is_repeating(now) {
            return Ok(account.due(place));
        }
        if UNRECORDED_WORK_MAX < account.debt {
            journal.diverge(now);
            account.debt = 0;
        }
        Ok(journal.expected(now, *birth).filter(|cost| account.has_reached(*cost, place)))
    }

    fn pay(&mut self, id: Pid, cost: Cost) -> nix::Result<State> {
        let (now, birth) = (self.now(), self.thread(id)?.birth);
        self.syscalls.journal.record(Entry(now, birth, cost));
        if matches!(cost, Cost::Preempted(..)) && self.threads.siblings(id).next().is_some() {
            self.thread(id)?.account.kept_others_waiting();
            self.usage.preempted.get_or_insert_with(|| (program_name(id), duration(now)));
        }
        // Threads that work at the same time share the CPUs.
        let cpus = i64::from(self.syscalls.journal.recorded.cpus);
        let workers = 1 + self.threads.all.values().filter(|one| matches!(one.state, State::Working(_))).count() as i64;
        Ok(State::Working(now + self.thread(id)?.account.pay(cost) * workers.max(cpus) / cpus))
    }

    /// The thread's new state, if its turn ends here.
    fn end_turn(&mut self, id: Pid, place: Place, until: i64) -> nix::Result<Option<State>> {
        match self.due(id, place)? {
            Some(cost) => self.pay(id, cost).map(Some),
            None => Ok((place.is_step() && until <= self.now()).then_some(State::Ready)),
        }
    }

    fn stopped(&mut self, id: Pid, stop: &Stop, until: i64) -> nix::Result<Next> {
        let event = match *stop {
            Stop::Entry(ref registers) => return self.enter(id, registers, until),
            Stop::Exit(result) => return self.leave(id, result),
            Stop::EndOfHold(result) => return self.end_hold(id, result),
            Stop::Other(event) => event,
        };
        match event {
            Event::Ptrace(libc::PTRACE_EVENT_EXEC, _) => self.start(id, NewProgram::inside_exec(id)?)?,
            Event::Ptrace(
                kind @ (libc::PTRACE_EVENT_CLONE | libc::PTRACE_EVENT_FORK | libc::PTRACE_EVENT_VFORK),
                _,
            ) => {
                let (child, scratch) = (Pid::from_raw(ptrace::getevent(id)? as i32), self.scratch(id)?);
                // If the call was slow, the child may have run already, and be blocked.
                let has_stopped = self.threads.all.contains_key(&child);
                self.threads.add(child);
                self.threads.processes.entry(child).and_modify(|process| process.scratch = scratch);
                if !has_stopped {
                    self.await_certain_stop(child);
                }
                if kind == libc::PTRACE_EVENT_VFORK {
                    return Ok(Next::Block(Resume::Continue(0), Waker::Exec));
                }
            }
            Event::Ptrace(libc::PTRACE_EVENT_STOP, signal) if signal != libc::SIGTRAP => {
                return Ok(Next::Block(Resume::Listen, Waker::Continue));
            }
            // It is a new thread, the end of a pause, or the watchdog's interruption.
            Event::Ptrace(libc::PTRACE_EVENT_STOP, _) => {
                if let Some(state) = self.end_turn(id, Place::Between(self.calls_at_this_time()), until)? {
                    return Ok(Next::Stay(state));
                }
            }
            Event::Signal(signal) => return Ok(Next::Resume(Resume::Continue(signal))),
            Event::Ptrace(..) | Event::Syscall | Event::Ended(_) => {}
        }
        Ok(Next::Resume(Resume::Continue(0)))
    }

    fn enter(&mut self, id: Pid, registers: &Registers, until: i64) -> nix::Result<Next> {
        let (scratch, thread) = (self.scratch(id)?, self.thread(id)?);
        let call = Call { process: thread.process, thread: id, scratch, registers: *registers };
        if call.number() == libc::SYS_clock_gettime && call.int(0) == page::NO_CLOCK {
            // This stop comes at a real time, so only a recorded cost may come of it.
            return Ok(self
                .end_turn(id, Place::ClockRead, until)?
                .map_or(Next::Resume(Resume::Continue(0)), Next::Stay));
        }
        if let Some(running) = thread.interrupted.take().filter(|running| running.is_restarted_by(registers)) {
            thread.running.insert(running).restart()?;
            self.threads.wake(Wakes::Files);
            return Ok(Next::Resume(Resume::ToSyscall));
        }
        self.synchronize();
        // Once it is resumed, this thread would take a signal for which the kernel has woken another.
        if self.threads.siblings(id).any(|sibling| sibling.state == State::Signalled) {
            return Ok(Next::Stay(State::Ready));
        }
        let effects = self.syscalls.effects(&call);
        let place = match call.number() {
            libc::SYS_exit | libc::SYS_exit_group | libc::SYS_execve | libc::SYS_execveat => Place::LastStep,
            _ if effects.is_step => Place::Step,
            _ => Place::Call(self.calls_at_this_time()),
        };
        if let Some(state) = self.end_turn(id, place, until)? {
            return Ok(Next::Stay(state));
        }
        let can_switch = effects.is_step || self.threads.siblings(id).any(Thread::is_ready);
        if can_switch && self.order.next_u32().is_multiple_of(SWITCH_ODDS) {
            return Ok(Next::Stay(State::Ready));
        }
        self.usage.calls += 1;
        self.last_call = (self.now(), self.calls_at_this_time().saturating_add(1));
        let running = self.syscalls.enter(call, effects)?;
        let step_cost = if effects.is_step { STEP_COST } else { 0 };
        self.syscalls.page.set(page::ELAPSED, self.now() + step_cost);
        let handshake = std::mem::take(&mut self.syscalls.sockets.handshake);
        self.thread(id)?.account.add(nanoseconds(handshake) - step_cost);
        self.begin(id, running, effects)
    }

    fn begin(&mut self, id: Pid, running: Box<Running>, effects: Effects) -> nix::Result<Next> {
        if let Some(woken) = self.threads.prepare_held(&running.call, effects.wakes) {
            return running.call.skip(woken).map(|()| Next::Resume(Resume::Continue(0)));
        }
        if self.threads.can_hold(id, &running) {
            self.thread(id)?.running = Some(running);
            return Ok(Next::Hold);
        }
        running.begin()?;
        self.threads.wake(effects.wakes);
        let stops_at_exit = effects.waker.is_some() && running.reaches_kernel();
        self.thread(id)?.running = stops_at_exit.then_some(running);
        Ok(Next::Resume(if stops_at_exit { Resume::ToSyscall } else { Resume::Continue(0) }))
    }

    fn end_hold(&mut self, id: Pid, result: i64) -> nix::Result<Next> {
        let (now, thread) = (self.now(), self.threads.all.get_mut(&id).ok_or(Errno::ESRCH)?);
        if let Some(running) = thread.running.take() {
            thread.account.waited(now - running.began_at);
            self.syscalls.note_wait(&running);
            running.call.skip(result)?;
        }
        Ok(Next::Resume(Resume::Continue(0)))
    }

    fn leave(&mut self, id: Pid, result: i64) -> nix::Result<Next> {
        let (now, thread) = (self.now(), self.threads.all.get_mut(&id).ok_or(Errno::ESRCH)?);
        if let Some(running) = thread.running.take() {
            thread.account.waited(now - running.began_at);
            let cost =
                running.was_in_vain(result).then(|| thread.account.called_in_vain(self.syscalls.page.slack)).flatten();
            thread.interrupted = self.syscalls.leave(running, result)?;
            if let Some(cost) = cost {
                return Ok(Next::Stay(State::Working(now + cost)));
            }
        }
        Ok(Next::Resume(Resume::Continue(0)))
    }

    fn scratch(&mut self, id: Pid) -> nix::Result<u64> {
        let process = self.thread(id)?.process;
        self.threads.processes.get(&process).map(|process| process.scratch).ok_or(Errno::ESRCH)
    }

    /// Gives a new program the clock, and leaves it stopped.
    pub(super) fn start(&mut self, id: Pid, program: NewProgram) -> nix::Result<()> {
        self.syscalls.close_any(id);
        self.syscalls.timers.executed(id);
        self.threads.wake(Wakes::Everyone);
        if std::fs::metadata(format!("/proc/{id}/exe"))
            .is_ok_and(|file| file.mode() & (libc::S_ISUID | libc::S_ISGID) != 0)
        {
            self.syscalls.denied = Some("a setuid program");
        }
        let mut random = [0; 16];
        self.syscalls.random.fill_bytes(&mut random);
        let scratch = program.give_clock(&self.syscalls.page, random)?;
        self.threads.processes.entry(id).and_modify(|process| process.scratch = scratch);
        Ok(())
    }

    /// The thread has paid for its work, or its call has reached its deadline.
    pub(super) fn make_ready(&mut self, id: Pid) {
        let Ok(thread) = self.thread(id) else { return };
        match std::mem::replace(&mut thread.state, State::Ready) {
            State::Held => thread.time_out(),
            State::Blocked(_) => {
                let result = ptrace::interrupt(id).map(|()| self.await_certain_stop(id));
                self.check(id, result);
            }
            State::Ready | State::Signalled | State::Working(_) => {}
        }
    }

    fn await_certain_stop(&mut self, id: Pid) {
        while self.thread(id).is_ok_and(|thread| thread.stop.is_none()) {
            self.threads.collect(PAUSE_MAX);
        }
    }

    pub(super) fn stop_alarm(&mut self) {
        self.threads.alarm.ring_within(Duration::ZERO);
    }
}
