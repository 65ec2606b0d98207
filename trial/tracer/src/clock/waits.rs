//! Calls with a timeout. Such a call runs without one, is interrupted at its simulated deadline, and gets the result of
//! a timeout.

use nix::libc;

use super::call::{Action, Call, ERESTART_RESTARTBLOCK, error, is_interrupted};
use crate::calls::{Format, Kind, Timed};
use crate::page::{Base, Page};
use crate::tracee;

#[derive(Clone, Copy)]
pub(super) struct Deadline {
    pub(super) base: Base,
    pub(super) at: i64,
}

#[derive(Clone, Copy)]
pub(super) struct Wait {
    pub(super) deadline: Deadline,
    kind: Kind,
    /// Where the timeout is, unless it is an option of a socket.
    argument: Option<(usize, Format)>,
}

pub(super) enum Timeout {
    /// The call returns at once, or the kernel refuses its timeout.
    Zero,
    At(Wait),
    Never,
}

impl Deadline {
    /// The nanoseconds until its timer fires.
    pub(super) fn due_in(self, page: &Page) -> i64 {
        ((self.at / page.slack).saturating_add(1).saturating_mul(page.slack) - page.now(self.base)).max(0)
    }

    pub(super) fn left(self, page: &Page) -> i64 {
        (self.at - page.now(self.base)).max(0)
    }
}

impl Timeout {
    pub(super) fn of(call: &Call, timed: Timed, page: &Page) -> nix::Result<Timeout> {
        let argument = call.arguments()[timed.argument];
        let timeout = match timed.format {
            Format::Milliseconds if (argument as i32) < 0 => return Ok(Timeout::Never),
            Format::Pointer(_) if argument == 0 => return Ok(Timeout::Never),
            Format::Milliseconds => Some(i64::from(argument as i32) * 1_000_000),
            Format::Pointer(unit) => call.read_time(argument, unit)?,
        };
        let never_blocks =
            matches!(timed.kind, Kind::Poll { .. } | Kind::Select | Kind::Wait { error: libc::EAGAIN, .. });
        let Some(timeout) = timeout.filter(|timeout| *timeout != 0 || !never_blocks) else { return Ok(Timeout::Zero) };
        let now = page.now(timed.base);
        let at = if timed.is_absolute { timeout.max(now) } else { now.saturating_add(timeout) };
        let (deadline, argument) = (Deadline { base: timed.base, at }, Some((timed.argument, timed.format)));
        Ok(Timeout::At(Wait { deadline, kind: timed.kind, argument }))
    }
}

impl Wait {
    /// For `SO_RCVTIMEO` and `SO_SNDTIMEO`; see socket(7).
    pub(super) fn on_socket(call: &Call, timeout: i64, page: &Page) -> Wait {
        let error = if call.number() == libc::SYS_connect { libc::EINPROGRESS } else { libc::EAGAIN };
        let deadline = Deadline { base: Base::Monotonic, at: page.now(Base::Monotonic).saturating_add(timeout) };
        Wait { deadline, kind: Kind::Wait { error, restarts: false }, argument: None }
    }

    /// The call without its timeout.
    pub(super) fn action(&self, call: &Call) -> Action {
        let Some((index, format)) = self.argument else { return Action::Run };
        let mut arguments = call.arguments();
        arguments[index] = if format == Format::Milliseconds { u64::MAX } else { 0 };
        Action::Replace(if let Kind::Sleep { .. } = self.kind { libc::SYS_pause } else { call.number() }, arguments)
    }

    /// The thread leaves the call with `result`. Returns the result that the program gets.
    pub(super) fn end(&self, call: &Call, result: i64, page: &Page) -> i64 {
        let (arguments, has_timed_out) = (call.arguments(), is_interrupted(result) && self.deadline.due_in(page) == 0);
        // As the kernel does, these ignore memory that cannot be written.
        if let Some((own, Format::Pointer(unit))) = self.argument {
            let left_at = match self.kind {
                Kind::Sleep { left } => left.filter(|_| !has_timed_out),
                Kind::Poll { updates: true } | Kind::Select => Some(own),
                Kind::Poll { updates: false } | Kind::Wait { .. } => None,
            };
            let _ignored = left_at.map(|index| call.write_time(arguments[index], unit, self.deadline.left(page)));
        }
        if self.kind == Kind::Select && has_timed_out {
            let empty = vec![0; select_set_bytes(call)];
            arguments[1..4].iter().for_each(|set| _ = tracee::write(call.thread, *set, &empty));
        }
        match self.kind {
            _ if !is_interrupted(result) => result,
            Kind::Wait { error: number, .. } if has_timed_out => error(number),
            _ if has_timed_out => 0,
            Kind::Wait { restarts: true, .. } => result,
            _ => -ERESTART_RESTARTBLOCK,
        }
    }
}

pub(super) fn select_set_bytes(call: &Call) -> usize {
    call.int(0).cast_unsigned().min(libc::FD_SETSIZE as u32 * 1024).div_ceil(64) as usize * 8
}
