//! What the tracer does at a system call that the filter has stopped.
//!
//! A call with a timeout runs without one. At its simulated deadline it is interrupted, and gets a timeout result.

use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::sync::atomic::Ordering;

use nix::errno::Errno;
use nix::libc;
use nix::unistd::Pid;
use rand_chacha::ChaCha20Rng;
use rand_core::Rng;

use crate::calls::{Format, Kind, RECEIVES, SENDS, Timed};
use crate::page::{Base, Page};
use crate::sockets::{Descriptor, Sockets};
use crate::tracee::{self, Registers};

const SECOND: i64 = 1_000_000_000;
/// Timers end at the next multiple of this after their deadline, as with Linux's default timer slack.
const SLACK: i64 = 50_000;
/// The credit that a call costs, in nanoseconds. A loop that polls or reconnects usually does more around the call.
const CALL_COST: i64 = 5_000;
const POLL_COST: i64 = 50_000;

/// The kernel's own results for an interrupted call, from ERESTARTSYS to this one. It turns this one into EINTR if a
/// signal handler runs, and otherwise into a call of restart_syscall(2).
const ERESTART_RESTARTBLOCK: i64 = 516;
const ERESTARTSYS: i64 = 512;

/// As getrandom(2) documents.
const RANDOM_BYTES_MAX: u64 = (32 << 20) - 1;
/// `/dev/random` and `/dev/urandom`.
const RANDOM_DEVICES: [u64; 2] = [libc::makedev(1, 8), libc::makedev(1, 9)];

/// What the calls of all processes use and change.
pub(crate) struct Syscalls {
    pub(crate) page: Page,
    pub(crate) sockets: Sockets,
    pub(crate) random: ChaCha20Rng,
    /// The first reason why simulated time does not work for these processes.
    pub(crate) unsupported: Option<String>,
}

/// What becomes of a call.
pub(crate) enum Entered {
    /// The tracer is done with it.
    Done,
    Waits(Box<Wait>),
    /// It receives from another service, on the socket with this inode.
    Receives(u64),
    /// It waits for a child.
    Reaps,
}

/// A call that waits until a simulated deadline.
pub(crate) struct Wait {
    /// As the program has set them.
    registers: Registers,
    timed: Timed,
    deadline: i64,
}

impl Syscalls {
    /// Charges for the call. If there was no credit left, the thread has to wait for the clock.
    pub(crate) fn has_credit_for(&self, registers: &Registers) -> bool {
        let arguments = registers.arguments();
        let is_poll = Timed::of(registers.number(), &arguments)
            .is_some_and(|timed| matches!(timed.kind, Kind::Poll { .. } | Kind::Select));
        let is_repeated = is_poll || matches!(registers.number(), libc::SYS_sched_yield | libc::SYS_connect);
        0 <= self.page.credit().fetch_sub(if is_repeated { POLL_COST } else { CALL_COST }, Ordering::Relaxed)
    }

    /// `interrupted` is the thread's last wait, if a signal has interrupted that.
    pub(crate) fn enter(
        &mut self,
        (process, thread): (Pid, Pid),
        registers: Registers,
        interrupted: Option<Box<Wait>>,
    ) -> nix::Result<Entered> {
        let (number, arguments) = (registers.number(), registers.arguments());
        if let Some(wait) = interrupted.filter(|wait| wait.is_restarted_by(&registers)) {
            return wait.begin(thread);
        }
        let entered = match Timed::of(number, &arguments) {
            Some(timed) => self.wait(thread, registers, timed),
            None => self.other(thread, registers, Descriptor(process, arguments[0])),
        };
        // The kernel finds the bad pointer too, and reports it to the program.
        if matches!(entered, Err(Errno::EFAULT)) { Ok(Entered::Done) } else { entered }
    }

    fn wait(&self, thread: Pid, registers: Registers, timed: Timed) -> nix::Result<Entered> {
        let argument = registers.arguments()[timed.argument];
        let timeout = match timed.format {
            Format::Milliseconds => i64::from(argument as i32) * 1_000_000,
            Format::Pointer(unit) => match tracee::read_words(thread, argument)? {
                // select(2) accepts more than a second of microseconds.
                [seconds @ (0..), fraction @ (0..)] if fraction < SECOND || unit != 1 => {
                    seconds.saturating_mul(SECOND).saturating_add(fraction.saturating_mul(unit))
                }
                // The kernel responds with EINVAL.
                _ => return Ok(Entered::Done),
            },
        };
        let never_blocks =
            matches!(timed.kind, Kind::Poll { .. } | Kind::Select | Kind::Wait { error: libc::EAGAIN, .. });
        if timeout == 0 && never_blocks {
            return Ok(Entered::Done);
        }
        let now = self.page.now(timed.base);
        let deadline = if timed.is_absolute { timeout.max(now) } else { now.saturating_add(timeout) };
        Box::new(Wait { registers, timed, deadline }).begin(thread)
    }

    fn other(&mut self, thread: Pid, registers: Registers, descriptor: Descriptor) -> nix::Result<Entered> {
        let [first, second, third, fourth, ..] = registers.arguments();
        let now = |base| [self.page.now(base) / SECOND, self.page.now(base) % SECOND];
        let write_unless_null =
            |address, words| if address == 0 { Ok(()) } else { tracee::write_words::<2>(thread, address, words) };
        let result = match registers.number() {
            libc::SYS_clock_gettime => {
                let Some(base) = Base::of(first as i32) else { return Ok(Entered::Done) };
                tracee::write_words(thread, second, now(base))?;
                0
            }
            libc::SYS_gettimeofday => {
                let [seconds, nanoseconds] = now(Base::Wall);
                write_unless_null(first, [seconds, nanoseconds / 1_000])?;
                (second != 0).then(|| tracee::write_words(thread, second, [0])).transpose()?;
                0
            }
            libc::SYS_time => {
                let [seconds, _] = now(Base::Wall);
                (first != 0).then(|| tracee::write_words(thread, first, [seconds])).transpose()?;
                seconds
            }
            libc::SYS_getrandom => self.fill(thread, first, second)?,
            libc::SYS_wait4 | libc::SYS_waitid => return Ok(Entered::Reaps),
            // Its timeouts are in shared memory. Libraries fall back to epoll, as they do in Docker.
            libc::SYS_io_uring_setup => -i64::from(libc::ENOSYS),
            number if RECEIVES.contains(&number) => {
                let Some(file) = descriptor.metadata() else { return Ok(Entered::Done) };
                let is_random = file.file_type().is_char_device() && RANDOM_DEVICES.contains(&file.rdev());
                if !is_random || number != libc::SYS_read {
                    return Ok(self.sockets.outside_socket(&file).map_or(Entered::Done, Entered::Receives));
                }
                self.fill(thread, second, third)?
            }
            number => {
                if SENDS.contains(&number) {
                    self.sockets.send(descriptor);
                } else if number == libc::SYS_connect {
                    let mut address = vec![0; (third as u32 as usize).min(size_of::<libc::sockaddr_storage>())];
                    tracee::read(thread, second, &mut address)?;
                    self.sockets.connect(descriptor, &address);
                } else if let Some(timer) = self.real_timer(thread, number, [first, second, fourth], descriptor)? {
                    self.refuse(thread, &format!("uses {timer}, which simulated time does not support"));
                }
                return Ok(Entered::Done);
            }
        };
        registers.with_number(-1).with_result(result).store(thread).map(|()| Entered::Done)
    }

    /// The name of the timer that this call starts in the kernel, where it would run in real time.
    fn real_timer(
        &self,
        thread: Pid,
        number: libc::c_long,
        [first, second, fourth]: [u64; 3],
        descriptor: Descriptor,
    ) -> nix::Result<Option<&'static str>> {
        let is_set = |address| tracee::read_words(thread, address).map(|time: [i64; 2]| time != [0, 0]);
        // A wait for another service is in real time anyway.
        let is_outside = || descriptor.metadata().and_then(|file| self.sockets.outside_socket(&file)).is_some();
        Ok(match number {
            libc::SYS_alarm if first as u32 != 0 => Some("alarm(2)"),
            libc::SYS_setitimer if first as i32 == libc::ITIMER_REAL && is_set(second + 16)? => Some("setitimer(2)"),
            libc::SYS_timer_create if Base::of(first as i32).is_some() => Some("timer_create(2)"),
            libc::SYS_timerfd_settime => Some("timerfd_settime(2)"),
            libc::SYS_setsockopt if is_set(fourth)? && !is_outside() => Some("a socket timeout"),
            _ => None,
        })
    }

    fn fill(&mut self, thread: Pid, address: u64, length: u64) -> nix::Result<i64> {
        let mut bytes = vec![0; length.min(RANDOM_BYTES_MAX) as usize];
        self.random.fill_bytes(&mut bytes);
        tracee::write(thread, address, &bytes).map(|()| bytes.len() as i64)
    }

    /// The thread leaves a call that received from another service.
    pub(crate) fn leave_receive(&mut self, thread: Pid, socket: u64) -> nix::Result<()> {
        let result = Registers::of(thread)?.result();
        if result != -i64::from(libc::EAGAIN) && !is_interrupted(result) {
            self.sockets.received(socket);
        }
        Ok(())
    }

    /// `what` is a sentence without its subject, which is the thread's program.
    pub(crate) fn refuse(&mut self, thread: Pid, what: &str) {
        let program = std::fs::read_link(format!("/proc/{thread}/exe")).ok();
        let name =
            program.as_deref().and_then(|path| path.file_name()).map(|name| name.as_encoded_bytes().escape_ascii());
        let name = name.map_or_else(|| "a program".into(), |name| name.to_string());
        self.unsupported.get_or_insert_with(|| format!("{name} {what}"));
    }
}

fn is_interrupted(result: i64) -> bool {
    result == -i64::from(libc::EINTR) || (-ERESTART_RESTARTBLOCK..=-ERESTARTSYS).contains(&result)
}

impl Wait {
    pub(crate) fn base(&self) -> Base {
        self.timed.base
    }

    /// The nanoseconds until it times out.
    pub(crate) fn due_in(&self, page: &Page) -> i64 {
        ((self.deadline / SLACK).saturating_add(1).saturating_mul(SLACK) - page.now(self.base())).max(0)
    }

    fn begin(self: Box<Wait>, thread: Pid) -> nix::Result<Entered> {
        let mut arguments = self.registers.arguments();
        arguments[self.timed.argument] = if self.timed.format == Format::Milliseconds { u64::MAX } else { 0 };
        let number = if let Kind::Sleep { .. } = self.timed.kind { libc::SYS_pause } else { self.registers.number() };
        self.registers.with_number(number).with_arguments(arguments).store(thread)?;
        Ok(Entered::Waits(self))
    }

    fn is_restarted_by(&self, next: &Registers) -> bool {
        let call = |registers: &Registers| (registers.0.rip, registers.0.rsp, registers.arguments());
        next.number() == libc::SYS_restart_syscall && call(next) == call(&self.registers)
    }

    /// The thread leaves the call. Restores its arguments, and returns the wait if the kernel may restart it.
    pub(crate) fn end(self: Box<Wait>, thread: Pid, page: &Page) -> nix::Result<Option<Box<Wait>>> {
        let (result, arguments) = (Registers::of(thread)?.result(), self.registers.arguments());
        let has_timed_out = is_interrupted(result) && self.due_in(page) == 0;
        let result = match self.timed.kind {
            _ if !is_interrupted(result) => result,
            Kind::Wait { error, .. } if has_timed_out => -i64::from(error),
            _ if has_timed_out => 0,
            Kind::Wait { restarts: true, .. } => result,
            _ => -ERESTART_RESTARTBLOCK,
        };
        self.registers.with_result(result).store(thread)?;

        // As the kernel does, these ignore memory that cannot be written.
        let left_at = match self.timed.kind {
            Kind::Sleep { left } => left.filter(|_| !has_timed_out),
            Kind::Poll { updates: true } | Kind::Select => Some(self.timed.argument),
            Kind::Poll { updates: false } | Kind::Wait { .. } => None,
        };
        if let (Some(index), Format::Pointer(unit)) = (left_at, self.timed.format) {
            let left = (self.deadline - page.now(self.base())).max(0);
            let _ignored = tracee::write_words(thread, arguments[index], [left / SECOND, left % SECOND / unit]);
        }
        if self.timed.kind == Kind::Select && has_timed_out {
            let empty = vec![0; (arguments[0] as u32).min(libc::FD_SETSIZE as u32 * 1024).div_ceil(64) as usize * 8];
            arguments[1..4].iter().for_each(|set| _ = tracee::write(thread, *set, &empty));
        }
        Ok((result == -ERESTART_RESTARTBLOCK).then_some(self))
    }
}
