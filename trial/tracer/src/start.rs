//! Attaches to a new process and gives each new program its filter or the simulated clock before its first instruction.

use std::io;
use std::process::Command;

use nix::errno::Errno;
use nix::libc::{self, c_int, c_long};
use nix::sys::ptrace::{self, Options};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::page::{PAGE_BYTES, Page, SCRATCH};
use crate::sys::{self, Event, Resume};
use crate::tracee::{self, Registers};

const SYSCALL_INSTRUCTION: c_long = 0x050f;
/// The code segment of a 64-bit program.
const USER_CS: u64 = 0x33;
/// How far below a new program's stack pointer the arguments of our calls are. The kernel has mapped 128 KiB there.
const SCRATCH_BYTES: u64 = 32 << 10;

/// Starts the command, and leaves it stopped before its first instruction.
pub(crate) fn spawn(command: &mut Command) -> io::Result<Pid> {
    sys::stop_after_exec(command);
    Ok(Pid::from_raw(command.spawn()?.id().cast_signed()))
}

/// Only PTRACE_SEIZE lets a tracer interrupt a thread and keep it paused, and `Command::spawn` leaves no moment for
/// that. So the process is released into a stop, and seized there.
pub(crate) fn seize(process: Pid) -> nix::Result<()> {
    let options = Options::PTRACE_O_EXITKILL
        | Options::PTRACE_O_TRACESECCOMP
        | Options::PTRACE_O_TRACESYSGOOD
        | Options::PTRACE_O_TRACECLONE
        | Options::PTRACE_O_TRACEFORK
        | Options::PTRACE_O_TRACEVFORK
        | Options::PTRACE_O_TRACEVFORKDONE
        | Options::PTRACE_O_TRACEEXEC;
    next_stop(process)?;
    ptrace::detach(process, Signal::SIGSTOP)?;
    next_stop(process)?;
    ptrace::seize(process, options)?;
    next_stop(process)?;
    kill(process, Signal::SIGCONT)
}

/// The process's end is left for the main loop to collect.
fn next_stop(process: Pid) -> nix::Result<Event> {
    loop {
        match sys::wait(Some(process), libc::WSTOPPED) {
            Ok(Some((_, event))) => return Ok(event),
            Ok(None) | Err(Errno::EINTR) => {}
            Err(_) => return Err(Errno::ESRCH),
        }
    }
}

/// A program that has not run yet, and makes system calls for the tracer.
pub(crate) struct NewProgram {
    process: Pid,
    registers: Registers,
    /// The instructions that a `syscall` has replaced.
    code: c_long,
    /// Those that came meanwhile, to be sent again.
    signals: Vec<c_int>,
}

impl NewProgram {
    /// At PTRACE_EVENT_EXEC, where execve has not returned yet.
    pub(crate) fn inside_exec(process: Pid) -> nix::Result<NewProgram> {
        sys::resume(process, Resume::ToSyscall)?;
        next_stop(process)?;
        NewProgram::after_exec(process)
    }

    pub(crate) fn after_exec(process: Pid) -> nix::Result<NewProgram> {
        let registers = Registers::of(process)?;
        if registers.0.cs != USER_CS {
            return Err(Errno::ENOEXEC);
        }
        let code = ptrace::read(process, registers.0.rip as _)?;
        ptrace::write(process, registers.0.rip as _, SYSCALL_INSTRUCTION)?;
        Ok(NewProgram { process, registers, code, signals: Vec::new() })
    }

    /// Its children inherit the filter, and it survives an exec.
    pub(crate) fn install_filter(&mut self, instructions: &[u8]) -> nix::Result<()> {
        let (header, program) = (self.scratch(), self.scratch() + size_of::<libc::sock_fprog>() as u64);
        let count = instructions.len() / size_of::<libc::sock_filter>();
        tracee::write_words(self.process, header, [count as i64, program.cast_signed()])?;
        tracee::write(self.process, program, instructions)?;
        // Without this flag, kernels before 5.16 slow the process down with mitigations of Spectre.
        let flags = libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
        self.call(libc::SYS_seccomp, [libc::SECCOMP_SET_MODE_FILTER.into(), flags, header, 0, 0, 0]).map(drop)
    }

    /// Maps the page, makes it the program's vDSO, and replaces the random bytes of getauxval(3). Returns the address
    /// of the page's scratch space, and leaves the program stopped.
    pub(crate) fn give_clock(mut self, page: &Page, random: [u8; 16]) -> nix::Result<u64> {
        let (path, length) = (self.scratch(), PAGE_BYTES as u64);
        let mut open = |name: String| {
            tracee::write(self.process, path, format!("{name}\0").as_bytes())?;
            self.call(libc::SYS_open, [path, libc::O_RDWR as u64, 0, 0, 0, 0])
        };
        let file = page.paths().find_map(|name| open(name).ok()).ok_or(Errno::EACCES)?;
        let [code, data] = [libc::PROT_EXEC, libc::PROT_WRITE].map(|access| (libc::PROT_READ | access) as u64);
        let vdso = self.call(libc::SYS_mmap, [0, 2 * length, code, libc::MAP_SHARED as u64, file, 0])?;
        self.call(libc::SYS_mprotect, [vdso + length, length, data, 0, 0, 0])?;
        self.call(libc::SYS_close, [file, 0, 0, 0, 0, 0])?;

        let mut entry = self.auxiliary_vector()?;
        loop {
            match tracee::read_words(self.process, entry)?.map(i64::cast_unsigned) {
                [libc::AT_NULL, _] => break,
                [libc::AT_SYSINFO_EHDR, _] => tracee::write_words(self.process, entry + 8, [vdso.cast_signed()])?,
                [libc::AT_RANDOM, address] => tracee::write(self.process, address, &random)?,
                _ => {}
            }
            entry += 16;
        }
        self.restore().map(|()| vdso + length + SCRATCH)
    }

    /// Lets the program run.
    pub(crate) fn resume(self) -> nix::Result<()> {
        self.restore()?;
        sys::resume(self.process, Resume::Continue(0))
    }

    fn restore(&self) -> nix::Result<()> {
        ptrace::write(self.process, self.registers.0.rip as _, self.code)?;
        self.registers.store(self.process)?;
        self.signals.iter().try_for_each(|signal| sys::send_signal(self.process, *signal))
    }

    /// The stack has the number of arguments, then the arguments and the environment, each with a null at its end.
    fn auxiliary_vector(&self) -> nix::Result<u64> {
        let [arguments] = tracee::read_words(self.process, self.registers.0.rsp)?;
        let mut variable = self.registers.0.rsp + 8 * (arguments.cast_unsigned() + 2);
        while tracee::read_words(self.process, variable)? != [0] {
            variable += 8;
        }
        Ok(variable + 8)
    }

    fn scratch(&self) -> u64 {
        self.registers.0.rsp - SCRATCH_BYTES
    }

    fn call(&mut self, number: c_long, arguments: [u64; 6]) -> nix::Result<u64> {
        self.registers.with_result(number).with_arguments(arguments).store(self.process)?;
        // One at the entry, and one at the exit.
        let mut stops = 0;
        while stops < 2 {
            sys::resume(self.process, Resume::ToSyscall)?;
            match next_stop(self.process)? {
                Event::Syscall => stops += 1,
                Event::Signal(signal) => self.signals.push(signal),
                Event::Ptrace(..) | Event::Ended(_) => {}
            }
        }
        let result = Registers::of(self.process)?.result();
        u64::try_from(result).map_err(|_| Errno::from_raw(-result as i32))
    }
}
