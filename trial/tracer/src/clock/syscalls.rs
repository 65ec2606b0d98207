//! What the tracer does at the entry and at the exit of a system call.

use nix::errno::Errno;
use nix::libc::{self, c_long};
use nix::unistd::Pid;
use rand_chacha::ChaCha20Rng;
use rand_core::Rng;

use super::call::{Action, Call, ERESTART_RESTARTBLOCK, ERESTARTNOHAND, TIMESPEC, TIMEVAL, error};
use super::costs::Journal;
use super::descriptors::{Descriptors, Target};
use super::file_times::FileTimes;
use super::sockets::Sockets;
use super::threads::{Waker, Wakes};
use super::timers::Timers;
use super::transfers;
use super::waits::{Timeout, Wait};
use crate::calls::{FUTEX_OPERATION, Kind, RECEIVES, SENDS, Timed};
use crate::page::{Base, Page, SECOND};
use crate::tracee::{self, Registers};

const SYS_FUTEX_WAKE: c_long = 454;
const SYS_FUTEX_REQUEUE: c_long = 456;
/// As getrandom(2) documents.
const RANDOM_BYTES_MAX: u64 = (32 << 20) - 1;
/// The unit of times(2).
const CLOCK_TICK: i64 = SECOND / 100;

/// What the calls of all processes use and change.
pub(super) struct Syscalls {
    pub(super) page: Page,
    pub(super) journal: Journal,
    pub(super) random: ChaCha20Rng,
    pub(super) descriptors: Descriptors,
    pub(super) sockets: Sockets,
    pub(super) timers: Timers,
    pub(super) file_times: FileTimes,
    /// The last feature that a program has asked for, and that it cannot have while it is traced.
    pub(super) denied: Option<&'static str>,
}

/// How a call concerns the other threads.
#[derive(Clone, Copy)]
pub(super) struct Effects {
    /// It moves the time, and the thread pays for its work here. Calls on files are left out, since their number
    /// depends on caches and paths.
    pub(super) is_step: bool,
    pub(super) wakes: Wakes,
    /// None if the tracer need not see it return.
    pub(super) waker: Option<Waker>,
    /// What its first argument refers to, where that matters.
    target: Target,
}

/// A call that the kernel is running.
pub(super) struct Running {
    pub(super) call: Call,
    target: Target,
    pub(super) waker: Waker,
    pub(super) wait: Option<Wait>,
    /// It is likely to block.
    pub(super) is_wait: bool,
    action: Action,
    creates_file: bool,
    pub(super) began_at: i64,
    /// The bytes that it has transferred before a restart.
    done: u64,
}

impl Running {
    pub(super) fn is_restarted_by(&self, next: &Registers) -> bool {
        let place = |registers: &Registers| (registers.0.rip, registers.0.rsp, registers.arguments());
        next.number() == libc::SYS_restart_syscall && place(next) == place(&self.call.registers)
    }

    /// Goes on to the same deadline.
    pub(super) fn restart(&mut self) -> nix::Result<()> {
        let rest = (0 < self.done).then(|| transfers::rest(&self.call, self.done)).flatten();
        self.action = match rest.unwrap_or(std::mem::replace(&mut self.action, Action::Run)) {
            Action::Run => Action::Replace(self.call.number(), self.call.arguments()),
            changed => changed,
        };
        self.begin()
    }

    /// Gives the thread the registers of the call that the kernel is to run.
    pub(super) fn begin(&self) -> nix::Result<()> {
        let Call { registers, thread, .. } = self.call;
        match self.action {
            Action::Run => Ok(()),
            Action::Return(result) => self.call.skip(result),
            Action::Replace(number, arguments) | Action::RunFirst(number, arguments) => {
                registers.with_number(number).with_arguments(arguments).store(thread)
            }
        }
    }

    /// Whether the kernel runs it.
    pub(super) fn reaches_kernel(&self) -> bool {
        !matches!(self.action, Action::Return(_))
    }

    /// Whether it has looked for something and found nothing.
    pub(super) fn was_in_vain(&self, result: i64) -> bool {
        result == error(libc::EAGAIN)
            || result == 0 && !self.is_wait && matches!(self.waker, Waker::Poll | Waker::Child)
    }
}

impl Syscalls {
    pub(super) fn effects(&mut self, call: &Call) -> Effects {
        let number = call.number();
        let is_transfer = SENDS.contains(&number) || RECEIVES.contains(&number);
        let is_on_socket =
            number != libc::SYS_socketpair && (libc::SYS_connect..=libc::SYS_getsockopt).contains(&number);
        let target = match is_transfer || is_on_socket || number == libc::SYS_accept4 {
            true => self.descriptors.target(call.descriptor(call.int(0))),
            false => Target::Other,
        };
        let step = |wakes, waker| Effects { is_step: true, wakes, waker, target };
        let quiet = |wakes, waker| Effects { is_step: false, wakes, waker, target };
        let futex = call.arguments()[0];
        match (number, target) {
            (_, Target::File(_)) => quiet(Wakes::Nobody, SENDS.contains(&number).then_some(Waker::Kernel)),
            (_, Target::Socket(inode)) if is_transfer && self.sockets.leads_away(inode) => {
                step(Wakes::Nobody, Some(Waker::Any))
            }
            _ if is_transfer => step(Wakes::Files, Some(Waker::Any)),
            (libc::SYS_connect | libc::SYS_accept | libc::SYS_accept4 | libc::SYS_shutdown, _) => {
                step(Wakes::Files, Some(Waker::Any))
            }
            (libc::SYS_futex, _) => match call.int(1) & FUTEX_OPERATION {
                libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => step(Wakes::Nobody, Some(Waker::Futex(futex))),
                libc::FUTEX_WAKE | libc::FUTEX_WAKE_BITSET => step(Wakes::Futex(futex), None),
                _ => step(Wakes::Requeued, Some(Waker::Any)),
            },
            (SYS_FUTEX_WAKE | SYS_FUTEX_REQUEUE, _) => step(Wakes::Requeued, None),
            (libc::SYS_wait4 | libc::SYS_waitid, _) => step(Wakes::Nobody, Some(Waker::Child)),
            (libc::SYS_pause | libc::SYS_rt_sigsuspend, _) => step(Wakes::Nobody, Some(Waker::Signal)),
            (
                libc::SYS_kill
                | libc::SYS_tkill
                | libc::SYS_tgkill
                | libc::SYS_rt_sigqueueinfo
                | libc::SYS_rt_tgsigqueueinfo
                | libc::SYS_pidfd_send_signal
                | libc::SYS_exit
                | libc::SYS_exit_group
                | libc::SYS_execve
                | libc::SYS_execveat,
                _,
            ) => step(Wakes::Everyone, None),
            (libc::SYS_clock_gettime, _) if Base::of(call.int(0)).is_none() => quiet(Wakes::Nobody, None),
            (
                libc::SYS_clock_gettime
                | libc::SYS_gettimeofday
                | libc::SYS_time
                | libc::SYS_getrandom
                | libc::SYS_clone
                | libc::SYS_clone3
                | libc::SYS_fork
                | libc::SYS_vfork,
                _,
            ) => step(Wakes::Nobody, None),
            (libc::SYS_sched_yield, _) => step(Wakes::Nobody, Some(Waker::Poll)),
            (
                libc::SYS_times
                | libc::SYS_alarm
                | libc::SYS_setitimer
                | libc::SYS_getitimer
                | libc::SYS_timer_settime
                | libc::SYS_timer_gettime
                | libc::SYS_timerfd_settime
                | libc::SYS_timerfd_gettime,
                _,
            ) => step(Wakes::Nobody, Some(Waker::Kernel)),
            (libc::SYS_stat | libc::SYS_lstat | libc::SYS_fstat | libc::SYS_newfstatat | libc::SYS_statx, _)
            | (libc::SYS_fsync | libc::SYS_fdatasync, _) => quiet(Wakes::Nobody, Some(Waker::Kernel)),
            _ => match Timed::of(number, &call.arguments()).map(|timed| timed.kind) {
                Some(Kind::Sleep { .. }) => step(Wakes::Nobody, Some(Waker::Signal)),
                Some(Kind::Poll { .. } | Kind::Select) => step(Wakes::Nobody, Some(Waker::Poll)),
                Some(Kind::Wait { .. }) => step(Wakes::Files, Some(Waker::Any)),
                None => quiet(Wakes::Files, Some(Waker::Any)),
            },
        }
    }

    /// Decides what becomes of the call, which has yet to [begin](Running::begin).
    pub(super) fn enter(&mut self, call: Call, effects: Effects) -> nix::Result<Box<Running>> {
        let (target, waker) = (effects.target, effects.waker.unwrap_or(Waker::Kernel));
        let (action, creates_file) = (Action::Run, FileTimes::creates_file(&call));
        let began_at = self.page.elapsed();
        let mut running =
            Running { call, target, waker, wait: None, is_wait: false, action, creates_file, began_at, done: 0 };
        running.action = match self.decide(&mut running) {
            // The kernel finds the bad pointer too, and reports it to the program.
            Err(Errno::EFAULT) => Action::Run,
            action => action?,
        };
        Ok(Box::new(running))
    }

    fn decide(&mut self, running: &mut Running) -> nix::Result<Action> {
        let call = &running.call;
        // The kernel frees the descriptor at once, so another thread may use its number before the call returns.
        if call.number() == libc::SYS_close {
            self.descriptors.close(call.descriptor(call.int(0)));
        }
        self.sockets.watch(call, &mut self.descriptors)?;
        if let Some(timed) = Timed::of(call.number(), &call.arguments()) {
            let timeout = Timeout::of(call, timed, &self.page)?;
            running.is_wait = !matches!(timeout, Timeout::Zero);
            let Timeout::At(wait) = timeout else { return Ok(Action::Run) };
            return Ok(running.wait.insert(wait).action(call));
        }
        if let Target::Socket(inode) = running.target {
            running.wait = self.sockets.timeout(call, inode).map(|timeout| Wait::on_socket(call, timeout, &self.page));
            return self.sockets.enter(call, inode, self.page.elapsed());
        }
        match self.timers.enter(call, &self.page, &mut self.descriptors)? {
            Some(action) => Ok(action),
            None => self.emulate(call, running.target),
        }
    }

    /// The calls that ask about the machine: its time, its randomness and its CPUs.
    fn emulate(&mut self, call: &Call, target: Target) -> nix::Result<Action> {
        let ([first, second, third, ..], date) = (call.arguments(), self.page.now(Base::Wall));
        let write_unless_null =
            |address, bytes: &[u8]| if address == 0 { Ok(()) } else { tracee::write(call.thread, address, bytes) };
        Ok(Action::Return(match call.number() {
            libc::SYS_clock_gettime => {
                let Some(base) = Base::of(call.int(0)) else { return Ok(Action::Run) };
                call.write_time(second, TIMESPEC, self.page.now(base)).map(|()| 0)?
            }
            libc::SYS_gettimeofday => {
                (first != 0).then(|| call.write_time(first, TIMEVAL, date)).transpose()?;
                write_unless_null(second, &[0; 8]).map(|()| 0)?
            }
            libc::SYS_time => write_unless_null(first, &(date / SECOND).to_ne_bytes()).map(|()| date / SECOND)?,
            libc::SYS_getrandom => self.fill(call.thread, first, second)?,
            libc::SYS_read if target == Target::Random => self.fill(call.thread, second, third)?,
            libc::SYS_sched_getaffinity if 8 <= second => {
                tracee::write_words(call.thread, third, [(1 << self.journal.recorded.cpus) - 1]).map(|()| 8)?
            }
            libc::SYS_sched_setaffinity => 0,
            // A real yield would give the CPU to another program.
            libc::SYS_sched_yield => return Ok(Action::Replace(libc::SYS_poll, [0; 6])),
            libc::SYS_getcpu => {
                write_unless_null(first, &[0; 4]).and(write_unless_null(second, &[0; 4])).map(|()| 0)?
            }
            // It would show the real CPU.
            libc::SYS_rseq => error(libc::ENOSYS),
            // Its timeouts are in shared memory. Libraries fall back to epoll, as they do in Docker.
            libc::SYS_io_uring_setup => {
                self.denied = Some("io_uring");
                error(libc::ENOSYS)
            }
            libc::SYS_ptrace => {
                self.denied = Some("ptrace");
                return Ok(Action::Run);
            }
            _ => return Ok(Action::Run),
        }))
    }

    fn fill(&mut self, thread: Pid, address: u64, length: u64) -> nix::Result<i64> {
        let mut bytes = vec![0; length.min(RANDOM_BYTES_MAX) as usize];
        self.random.fill_bytes(&mut bytes);
        tracee::write(thread, address, &bytes).map(|()| bytes.len() as i64)
    }

    /// Gives the program its registers and its result. Returns the call if it may be restarted.
    pub(super) fn leave(&mut self, mut running: Box<Running>, returned: i64) -> nix::Result<Option<Box<Running>>> {
        let call = running.call;
        if let (Action::RunFirst(first, _), Target::Socket(inode)) = (&running.action, running.target) {
            if *first == libc::SYS_getsockname {
                self.sockets.named(&call, inode)?;
            }
            return call.repeat_as(call.number()).map(|()| None);
        }
        self.note_wait(&running);
        let mut result = match running.wait {
            Some(wait) => wait.end(&call, returned, &self.page),
            // These fail even for an ignored signal, which only a traced thread gets.
            None if returned == error(libc::EINTR) && (running.is_wait || call.number() == libc::SYS_semop) => {
                -ERESTARTNOHAND
            }
            None if call.number() == libc::SYS_times && 0 <= returned => self.page.now(Base::Monotonic) / CLOCK_TICK,
            None => returned,
        };
        match self.observe(&running, result) {
            // Another thread has unmapped the memory meanwhile.
            Err(Errno::EFAULT) => {}
            observed => observed?,
        }
        if matches!(running.target, Target::Pipe(_) | Target::Socket(_)) && (0 < result || 0 < running.done) {
            running.done += result.max(0).cast_unsigned();
            if transfers::goes_on(&call, running.done, result) {
                return call.repeat_as(libc::SYS_restart_syscall).map(|()| Some(running));
            }
            result = running.done.cast_signed();
        }
        if result != returned || !matches!(running.action, Action::Run) {
            call.registers.with_result(result).store(call.thread)?;
        }
        Ok((result == -ERESTART_RESTARTBLOCK && running.wait.is_some()).then_some(running))
    }

    /// The call has ended.
    pub(super) fn note_wait(&mut self, Running { call, wait, began_at, .. }: &Running) {
        let (sleeps, time) = (&mut self.sockets.services.sleeps, self.page.elapsed() - began_at);
        match wait.map(|wait| self.page.now(wait.deadline.base) - wait.deadline.at) {
            Some(late @ 0..) => sleeps.slept(call.thread, (time - late).max(0)),
            _ => sleeps.waited(call.thread, time),
        }
    }

    fn observe(&mut self, Running { call, target, creates_file, .. }: &Running, result: i64) -> nix::Result<()> {
        match (call.number(), *target) {
            (libc::SYS_close, _) => self.close(call, call.int(0)),
            (libc::SYS_dup2 | libc::SYS_dup3, _) => self.close(call, call.int(1)),
            (libc::SYS_close_range, _) => self.close_any(call.process),
            (_, Target::Socket(inode)) => {
                self.sockets.leave(call, (inode, result), self.page.elapsed(), &mut self.journal);
            }
            _ if result < 0 => {}
            (_, Target::File(file)) => self.file_times.written(file, &self.page),
            (libc::SYS_timer_create, _) => self.timers.created(call)?,
            (libc::SYS_sysinfo, _) => {
                tracee::write_words(call.thread, call.arguments()[0], [self.page.now(Base::Boot) / SECOND])?;
            }
            _ => self.file_times.leave(call, result, *creates_file, &self.page)?,
        }
        Ok(())
    }

    fn close(&mut self, call: &Call, number: i32) {
        self.descriptors.close(call.descriptor(number));
        self.sockets.closed(call.descriptor(number));
    }

    /// The process has closed any number of descriptors.
    pub(super) fn close_any(&mut self, process: Pid) {
        self.descriptors.forget(process);
        self.sockets.closed_any(process);
    }
}
