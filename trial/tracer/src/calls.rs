//! The system calls that stop at the tracer, and how each of them states its timeout. All others run untouched.

use std::collections::BTreeMap;

use nix::libc::{self, c_long};
use seccompiler::SeccompCmpArgLen::{Dword, Qword};
use seccompiler::SeccompCmpOp::{self, Eq, Gt, Lt, MaskedEq, Ne};
use seccompiler::{
    BackendError, BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCondition, SeccompFilter, SeccompRule, TargetArch,
};

use crate::page::Base;

const SYS_IO_PGETEVENTS: c_long = 333;
const SYS_FUTEX_WAITV: c_long = 449;
const SYS_FUTEX_WAIT: c_long = 455;
const FUTEX_LOCK_PI2: i32 = 13;
const FUTEX_OPERATION: i32 = 0x7f;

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

type Condition = (u8, SeccompCmpArgLen, SeccompCmpOp, u64);

/// The instructions of the seccomp filter, as an array of `sock_filter`.
pub(crate) fn filter() -> Result<Vec<u8>, BackendError> {
    let always = [
        libc::SYS_clock_gettime,
        libc::SYS_gettimeofday,
        libc::SYS_time,
        libc::SYS_getrandom,
        libc::SYS_sched_yield,
        libc::SYS_connect,
        libc::SYS_wait4,
        libc::SYS_waitid,
        libc::SYS_restart_syscall,
        libc::SYS_io_uring_setup,
        libc::SYS_alarm,
        libc::SYS_setitimer,
        libc::SYS_timer_create,
        libc::SYS_timerfd_settime,
    ];
    let mut rules: BTreeMap<c_long, Vec<SeccompRule>> = always.into_iter().map(|number| (number, Vec::new())).collect();
    let mut add = |number, conditions: &[Condition]| {
        let each = conditions
            .iter()
            .cloned()
            .map(|(index, size, test, value)| SeccompCondition::new(index, size, test, value));
        rules.entry(number).or_default().push(SeccompRule::new(each.collect::<Result<_, _>>()?)?);
        Ok(())
    };
    let has_timeout = |timed: Timed| match timed.format {
        Format::Milliseconds => (timed.argument as u8, Dword, Lt, 1 << 31),
        Format::Pointer(_) => (timed.argument as u8, Qword, Ne, 0),
    };
    for number in (0..=SYS_FUTEX_WAIT).filter(|number| *number != libc::SYS_futex) {
        Timed::of(number, &[0; 6]).map(|timed| add(number, &[has_timeout(timed)])).transpose()?;
    }
    for operation in 0..=FUTEX_LOCK_PI2 as u64 {
        let is_operation = (1, Dword, MaskedEq(FUTEX_OPERATION as u64), operation);
        let timed = Timed::of(libc::SYS_futex, &[0, operation, 0, 0, 0, 0]);
        timed.map(|timed| add(libc::SYS_futex, &[is_operation, has_timeout(timed)])).transpose()?;
    }
    for number in SENDS.into_iter().chain(RECEIVES) {
        add(number, &[(0, Dword, Gt, libc::STDERR_FILENO as u64)])?;
    }
    for option in [libc::SO_RCVTIMEO, libc::SO_SNDTIMEO] {
        add(libc::SYS_setsockopt, &[(1, Dword, Eq, libc::SOL_SOCKET as u64), (2, Dword, Eq, option as u64)])?;
    }
    compile(rules)
}

/// A filter that stops the calls which match one of their rules, or have none.
pub(crate) fn compile(rules: BTreeMap<c_long, Vec<SeccompRule>>) -> Result<Vec<u8>, BackendError> {
    let filter = SeccompFilter::new(rules, SeccompAction::Allow, SeccompAction::Trace(0), TargetArch::x86_64)?;
    let encode =
        |one: seccompiler::sock_filter| [&one.code.to_ne_bytes()[..], &[one.jt, one.jf], &one.k.to_ne_bytes()].concat();
    Ok(BpfProgram::try_from(filter)?.into_iter().flat_map(encode).collect())
}
