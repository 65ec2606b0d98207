//! The memory and the registers of a traced thread that is stopped.

use std::io::{IoSlice, IoSliceMut};

use nix::errno::Errno;
use nix::libc::{c_long, user_regs_struct};
use nix::sys::ptrace;
use nix::sys::uio::{RemoteIoVec, process_vm_readv, process_vm_writev};
use nix::unistd::Pid;

pub(crate) fn read(thread: Pid, address: u64, bytes: &mut [u8]) -> nix::Result<()> {
    let remote = RemoteIoVec { base: address as usize, len: bytes.len() };
    let length = process_vm_readv(thread, &mut [IoSliceMut::new(bytes)], &[remote])?;
    if length == remote.len { Ok(()) } else { Err(Errno::EFAULT) }
}

pub(crate) fn write(thread: Pid, address: u64, bytes: &[u8]) -> nix::Result<()> {
    let remote = RemoteIoVec { base: address as usize, len: bytes.len() };
    let length = process_vm_writev(thread, &[IoSlice::new(bytes)], &[remote])?;
    if length == remote.len { Ok(()) } else { Err(Errno::EFAULT) }
}

pub(crate) fn read_words<const N: usize>(thread: Pid, address: u64) -> nix::Result<[i64; N]> {
    let mut words = [[0; 8]; N];
    read(thread, address, words.as_flattened_mut())?;
    Ok(words.map(i64::from_ne_bytes))
}

pub(crate) fn write_words<const N: usize>(thread: Pid, address: u64, words: [i64; N]) -> nix::Result<()> {
    write(thread, address, words.map(i64::to_ne_bytes).as_flattened())
}

/// The registers at a system call. See syscall(2).
#[derive(Clone, Copy)]
pub(crate) struct Registers(pub(crate) user_regs_struct);

impl Registers {
    pub(crate) fn of(thread: Pid) -> nix::Result<Registers> {
        ptrace::getregs(thread).map(Registers)
    }

    pub(crate) fn store(&self, thread: Pid) -> nix::Result<()> {
        ptrace::setregs(thread, self.0)
    }

    pub(crate) fn number(&self) -> c_long {
        self.0.orig_rax.cast_signed()
    }

    pub(crate) fn with_number(mut self, number: c_long) -> Registers {
        self.0.orig_rax = number.cast_unsigned();
        self
    }

    pub(crate) fn arguments(&self) -> [u64; 6] {
        [self.0.rdi, self.0.rsi, self.0.rdx, self.0.r10, self.0.r8, self.0.r9]
    }

    pub(crate) fn with_arguments(mut self, arguments: [u64; 6]) -> Registers {
        [self.0.rdi, self.0.rsi, self.0.rdx, self.0.r10, self.0.r8, self.0.r9] = arguments;
        self
    }

    /// Negative for an error.
    pub(crate) fn result(&self) -> i64 {
        self.0.rax.cast_signed()
    }

    pub(crate) fn with_result(mut self, result: i64) -> Registers {
        self.0.rax = result.cast_unsigned();
        self
    }
}
