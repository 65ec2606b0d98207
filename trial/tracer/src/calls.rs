//! The system calls that stop at the tracer, and how each of them states its timeout.

use std::collections::BTreeMap;

use nix::libc::{self, c_long};
use seccompiler::{BackendError, BpfProgram, SeccompAction, SeccompFilter, SeccompRule, TargetArch};

use crate::page::Base;

const SYS_IO_PGETEVENTS: c_long = 333;
const SYS_FUTEX_WAITV: c_long = 449;
const SYS_FUTEX_WAIT: c_long = 455;
const FUTEX_LOCK_PI2: i32 = 13;
pub(crate) const FUTEX_OPERATION: i32 = 0x7f;

pub(crate) const SENDS: [c_long; 6] =
    [libc::SYS_write, libc::SYS_writev, libc::SYS_sendto, libc::SYS_sendmsg, libc::SYS_sendmmsg, libc::SYS_sendfile];
pub(crate) const RECEIVES: [c_long; 5] =
    [libc::SYS_read, libc::SYS_readv, libc::SYS_recvfrom, libc::SYS_recvmsg, libc::SYS_recvmmsg];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    /// An `int`. A negative one means no timeout.
    Milliseconds,
    /// A pointer to seconds and a fraction, which has this many nanoseconds as its unit. Null means no timeout.
    Pointer(i64),
}

const TIMESPEC: Format = Format::Pointer(1);
const TIMEVAL: Format = Format::Pointer(1_000);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// It only waits. `left` is the argument that points to where an interrupted call writes the time that was left.
    Sleep { left: Option<usize> },
    /// It returns 0 at its timeout, and does not block if that is zero. `updates`: it writes back the remaining time.
    Poll { updates: bool },
    /// As a `Poll` that updates, and it clears its sets at its timeout.
    Select,
    /// It returns this error at its timeout. `restarts`: `SA_RESTART` applies; see signal(7).
    Wait { error: i32, restarts: bool },
}

/// One call that has a timeout.
#[derive(Clone, Copy)]
pub(crate) struct Timed {
    pub(crate) kind: Kind,
    /// The index of the timeout among the arguments.
    pub(crate) argument: usize,
    pub(crate) format: Format,
    pub(crate) base: Base,
    pub(crate) is_absolute: bool,
}

impl Timed {
    /// None for other calls, and for a timeout on a clock that stays real.
    pub(crate) fn of(number: c_long, arguments: &[u64; 6]) -> Option<Timed> {
        let int = |index: usize| arguments[index] as i32;
        let relative =
            |kind, argument, format| Timed { kind, argument, format, base: Base::Monotonic, is_absolute: false };
        let absolute = |kind, argument, base| Timed { kind, argument, format: TIMESPEC, base, is_absolute: true };
        let (poll, wait) = (Kind::Poll { updates: false }, |error, restarts| Kind::Wait { error, restarts });
        Some(match number {
            libc::SYS_nanosleep => relative(Kind::Sleep { left: Some(1) }, 0, TIMESPEC),
            libc::SYS_clock_nanosleep => match (Base::of(int(0))?, int(1) & libc::TIMER_ABSTIME != 0) {
                (base, true) => absolute(Kind::Sleep { left: None }, 2, base),
                (Base::Boot, false) => {
                    Timed { base: Base::Boot, ..relative(Kind::Sleep { left: Some(3) }, 2, TIMESPEC) }
                }
                (_, false) => relative(Kind::Sleep { left: Some(3) }, 2, TIMESPEC),
            },
            libc::SYS_poll => relative(poll, 2, Format::Milliseconds),
            libc::SYS_ppoll => relative(Kind::Poll { updates: true }, 2, TIMESPEC),
            libc::SYS_epoll_wait | libc::SYS_epoll_pwait => relative(poll, 3, Format::Milliseconds),
            libc::SYS_epoll_pwait2 => relative(poll, 3, TIMESPEC),
            libc::SYS_io_getevents | SYS_IO_PGETEVENTS => relative(poll, 4, TIMESPEC),
            libc::SYS_select => relative(Kind::Select, 4, TIMEVAL),
            libc::SYS_pselect6 => relative(Kind::Select, 4, TIMESPEC),
            libc::SYS_rt_sigtimedwait => relative(wait(libc::EAGAIN, false), 2, TIMESPEC),
            libc::SYS_semtimedop => relative(wait(libc::EAGAIN, false), 3, TIMESPEC),
            libc::SYS_mq_timedsend | libc::SYS_mq_timedreceive => absolute(wait(libc::ETIMEDOUT, true), 4, Base::Wall),
            SYS_FUTEX_WAITV => absolute(wait(libc::ETIMEDOUT, true), 3, Base::of(int(4))?),
            SYS_FUTEX_WAIT => absolute(wait(libc::ETIMEDOUT, false), 4, Base::of(int(5))?),
            libc::SYS_futex => {
                let base = if int(1) & libc::FUTEX_CLOCK_REALTIME == 0 { Base::Monotonic } else { Base::Wall };
                match int(1) & FUTEX_OPERATION {
                    libc::FUTEX_WAIT => relative(wait(libc::ETIMEDOUT, false), 3, TIMESPEC),
                    libc::FUTEX_WAIT_BITSET => absolute(wait(libc::ETIMEDOUT, false), 3, base),
                    libc::FUTEX_LOCK_PI => absolute(wait(libc::ETIMEDOUT, true), 3, Base::Wall),
                    FUTEX_LOCK_PI2 | libc::FUTEX_WAIT_REQUEUE_PI => absolute(wait(libc::ETIMEDOUT, true), 3, base),
                    _ => return None,
                }
            }
            _ => return None,
        })
    }
}

/// The instructions of the simulated clock's filter, as an array of `sock_filter`. It stops all calls but frequent ones
/// that neither wait, nor wake another thread, nor tell the time.
pub(crate) fn filter() -> Result<Vec<u8>, BackendError> {
    let harmless = [
        libc::SYS_brk,
        libc::SYS_getcwd,
        libc::SYS_getdents64,
        libc::SYS_getpid,
        libc::SYS_getrusage,
        libc::SYS_gettid,
        libc::SYS_lseek,
        libc::SYS_madvise,
        libc::SYS_mmap,
        libc::SYS_mprotect,
        libc::SYS_mremap,
        libc::SYS_munmap,
        libc::SYS_pread64,
        libc::SYS_readlink,
        libc::SYS_rt_sigaction,
        libc::SYS_rt_sigprocmask,
        libc::SYS_rt_sigreturn,
        libc::SYS_sigaltstack,
    ];
    let rules = harmless.into_iter().map(|number| (number, Vec::new())).collect();
    instructions(SeccompFilter::new(rules, SeccompAction::Trace(0), SeccompAction::Allow, TargetArch::x86_64)?)
}

/// A filter that stops the calls which match one of their rules, or have none.
pub(crate) fn compile(rules: BTreeMap<c_long, Vec<SeccompRule>>) -> Result<Vec<u8>, BackendError> {
    instructions(SeccompFilter::new(rules, SeccompAction::Allow, SeccompAction::Trace(0), TargetArch::x86_64)?)
}

fn instructions(filter: SeccompFilter) -> Result<Vec<u8>, BackendError> {
    let encode =
        |one: seccompiler::sock_filter| [&one.code.to_ne_bytes()[..], &[one.jt, one.jf], &one.k.to_ne_bytes()].concat();
    Ok(BpfProgram::try_from(filter)?.into_iter().flat_map(encode).collect())
}
