//! One system call of a traced thread, and what the tracer can do with it.

use nix::libc::{self, c_long};
use nix::unistd::Pid;

use super::descriptors::Descriptor;
use crate::page::SECOND;
use crate::tracee::{self, Registers};

/// The kernel's own results for an interrupted call. After a signal handler it turns the last two into EINTR. Otherwise
/// it repeats the call, or for the last one calls restart_syscall(2).
const ERESTARTSYS: i64 = 512;
pub(super) const ERESTARTNOHAND: i64 = 514;
pub(super) const ERESTART_RESTARTBLOCK: i64 = 516;

/// The nanoseconds in the second word of a `timespec` and of a `timeval`.
pub(super) const TIMESPEC: i64 = 1;
pub(super) const TIMEVAL: i64 = 1_000;

#[derive(Clone, Copy)]
pub(super) struct Call {
    pub(super) process: Pid,
    pub(super) thread: Pid,
    /// Memory of the process for the arguments of a call that the tracer has changed.
    pub(super) scratch: u64,
    /// As the program has set them.
    pub(super) registers: Registers,
}

pub(super) enum Action {
    Run,
    /// The kernel does not see the call.
    Return(i64),
    /// The kernel runs this call instead.
    Replace(c_long, [u64; 6]),
    /// The kernel runs this call, and then the thread makes its own again.
    RunFirst(c_long, [u64; 6]),
}

impl Call {
    pub(super) fn number(&self) -> c_long {
        self.registers.number()
    }

    pub(super) fn arguments(&self) -> [u64; 6] {
        self.registers.arguments()
    }

    pub(super) fn int(&self, index: usize) -> i32 {
        self.arguments()[index] as i32
    }

    pub(super) fn descriptor(&self, number: i32) -> Descriptor {
        Descriptor { process: self.process, thread: self.thread, number }
    }

    pub(super) fn read(&self, address: u64, length: usize) -> nix::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        tracee::read(self.thread, address, &mut bytes).map(|()| bytes)
    }

    pub(super) fn read_int(&self, address: u64) -> nix::Result<i32> {
        let mut bytes = [0; 4];
        tracee::read(self.thread, address, &mut bytes).map(|()| i32::from_ne_bytes(bytes))
    }

    /// Copies the bytes to the scratch space, and returns their address.
    pub(super) fn pass(&self, bytes: &[u8]) -> nix::Result<u64> {
        tracee::write(self.thread, self.scratch, bytes).map(|()| self.scratch)
    }

    /// Reads a [`TIMESPEC`] or a [`TIMEVAL`] as nanoseconds. None if it is not valid.
    pub(super) fn read_time(&self, address: u64, unit: i64) -> nix::Result<Option<i64>> {
        let [seconds, fraction] = tracee::read_words(self.thread, address)?;
        // select(2) accepts more than a second of microseconds.
        let is_valid = 0 <= seconds.min(fraction) && (fraction < SECOND / unit || self.number() == libc::SYS_select);
        Ok(is_valid.then(|| seconds.saturating_mul(SECOND).saturating_add(fraction.saturating_mul(unit))))
    }

    pub(super) fn write_time(&self, address: u64, unit: i64, time: i64) -> nix::Result<()> {
        tracee::write_words(self.thread, address, [time / SECOND, time % SECOND / unit])
    }

    /// At the entry of the call: gives it this result, without the kernel.
    pub(super) fn skip(&self, result: i64) -> nix::Result<()> {
        self.registers.with_number(-1).with_result(result).store(self.thread)
    }

    /// At the exit of the call: makes the thread execute its `syscall` instruction again, for this call.
    pub(super) fn repeat_as(&self, number: c_long) -> nix::Result<()> {
        let mut registers = self.registers.with_number(-1).with_result(number);
        registers.0.rip -= 2;
        registers.store(self.thread)
    }
}

/// The result of a call that fails in this way.
pub(super) const fn error(number: i32) -> i64 {
    -(number as i64)
}

pub(super) fn is_interrupted(result: i64) -> bool {
    result == error(libc::EINTR) || (-ERESTART_RESTARTBLOCK..=-ERESTARTSYS).contains(&result)
}
