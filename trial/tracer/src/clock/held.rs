//! Sleeps and waits on private futexes, which the kernel need not see. They are about half of a Go program's calls.
//!
//! The tracer *holds* such a thread at the entry of its call, and later gives it the result. That saves a stop, a timer
//! and the looks at `/proc`. A held thread gets no signal, so before anything else could end its wait, the tracer
//! *releases* it into the real call.

use nix::libc::{self, c_int};
use nix::unistd::Pid;

use super::call::{Call, error};
use super::syscalls::Running;
use super::threads::{State, Stop, Thread, Threads, Waker, Wakes};
use crate::page::SECOND;
use crate::sys::{self, Resume};

/// After this time a thread is released, so that it gets a signal from a process that is not traced.
pub(super) const HOLD_MAX: i64 = SECOND;

const WAIT: c_int = libc::FUTEX_WAIT | libc::FUTEX_PRIVATE_FLAG;
const WAIT_BITSET: c_int = libc::FUTEX_WAIT_BITSET | libc::FUTEX_PRIVATE_FLAG;
const WAKE: c_int = libc::FUTEX_WAKE | libc::FUTEX_PRIVATE_FLAG;
/// The commands of fcntl(2) that name the receiver of SIGIO.
const SET_OWNER: [c_int; 2] = [libc::F_SETOWN, 15];

/// Whether the call would block now, until its deadline or a `FUTEX_WAKE`. See futex(2).
fn would_block(Running { call, wait, is_wait, .. }: &Running) -> bool {
    let [address, ..] = call.arguments();
    match call.number() {
        libc::SYS_nanosleep | libc::SYS_clock_nanosleep => wait.is_some(),
        libc::SYS_futex => {
            let matches_any = call.int(1) & !libc::FUTEX_CLOCK_REALTIME == WAIT_BITSET && call.int(5) == -1;
            (call.int(1) == WAIT || matches_any)
                && *is_wait
                && address.is_multiple_of(4)
                && call.read_int(address) == Ok(call.int(2))
        }
        _ => false,
    }
}

/// After such a call the kernel sends signals when a file changes, which the tracer cannot foresee.
fn asks_for_signals(call: &Call) -> bool {
    match call.number() {
        libc::SYS_fcntl => [libc::F_SETLEASE, libc::F_NOTIFY].iter().chain(&SET_OWNER).any(|one| *one == call.int(1)),
        libc::SYS_ioctl => call.int(1) == libc::FIOASYNC as c_int,
        number => number == libc::SYS_mq_notify,
    }
}

impl Threads {
    /// Before any call. If it wakes held threads, returns how many: the kernel must then not see it.
    pub(super) fn prepare_held(&mut self, call: &Call, wakes: Wakes) -> Option<i64> {
        self.expects_signals |= asks_for_signals(call);
        match wakes {
            Wakes::Futex(address) => return self.wake_held(call, address),
            Wakes::Requeued | Wakes::Everyone => self.release_all(),
            Wakes::Nobody | Wakes::Files if self.expects_signals => self.release_all(),
            Wakes::Nobody | Wakes::Files => {}
        }
        None
    }

    pub(super) fn can_hold(&self, id: Pid, running: &Running) -> bool {
        !self.expects_signals && self.all.get(&id).is_some_and(|thread| thread.has_no_signal) && would_block(running)
    }

    /// The oldest first, as the kernel queues them.
    fn held(&self, is_chosen: impl Fn(&Thread) -> bool) -> Vec<Pid> {
        let held = self.all.iter().filter(|(_, thread)| thread.state == State::Held && is_chosen(thread));
        let mut held: Vec<_> = held.filter_map(|(id, thread)| Some((thread.running.as_ref()?.began_at, *id))).collect();
        held.sort_unstable();
        held.into_iter().map(|(_, id)| id).collect()
    }

    fn wake_held(&mut self, call: &Call, address: u64) -> Option<i64> {
        let waits_here = |thread: &Thread| thread.process == call.process && thread.waker() == Waker::Futex(address);
        let mut waiters = self.held(waits_here);
        if waiters.is_empty() {
            return None;
        }
        // A waiter that was requeued may be on any futex.
        let may_wait_in_kernel = |thread: &Thread| match thread.state {
            State::Blocked(Waker::Any) => thread.running.as_ref().is_some_and(|running| running.is_wait),
            State::Blocked(_) => waits_here(thread),
            _ => false,
        };
        if call.int(1) != WAKE || self.all.values().any(may_wait_in_kernel) {
            waiters.into_iter().for_each(|id| self.release(id));
            return None;
        }
        // Linux wakes one even if it is asked for none.
        waiters.truncate(call.int(2).max(1) as usize);
        waiters.iter().for_each(|id| _ = self.all.get_mut(id).map(|thread| thread.end_hold(0)));
        Some(waiters.len() as i64)
    }

    pub(super) fn release_all(&mut self) {
        self.held(|_| true).into_iter().for_each(|id| self.release(id));
    }

    /// Returns when the thread sleeps in the kernel, or its call has ended.
    pub(super) fn release(&mut self, id: Pid) {
        let Some(thread) = self.all.get_mut(&id) else { return };
        thread.state = State::Blocked(thread.waker());
        let begun = thread.running.as_ref().map_or(Ok(()), |running| running.begin());
        let _it_was_killed = begun.and_then(|()| sys::resume(id, Resume::ToSyscall));
        self.await_sleep(id);
    }
}

impl Thread {
    /// The deadline of a held thread has come.
    pub(super) fn time_out(&mut self) {
        self.end_hold(if self.waker() == Waker::Signal { 0 } else { error(libc::ETIMEDOUT) });
    }

    fn end_hold(&mut self, result: i64) {
        (self.state, self.stop) = (State::Ready, Some(Stop::EndOfHold(result)));
    }
}
