//! All `unsafe` code of the crate, behind safe functions.
#![allow(unsafe_code, reason = "each block says why it is sound")]

use std::fs::File;
use std::io;
use std::num::NonZeroUsize;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus};
use std::ptr::{self, NonNull};
use std::sync::atomic::AtomicI64;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc::{self, c_int};
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use nix::sys::personality::{self, Persona};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use nix::sys::{prctl, ptrace};
use nix::unistd::{Pid, gettid};

use crate::page::{self, PAGE_BYTES};

std::arch::global_asm!(
    include_str!("vdso.s"),
    page = const PAGE_BYTES,
    clocks = const page::CLOCK_IDS,
    elapsed = const page::ELAPSED,
    stop_at = const page::STOP_AT,
    stop_at_cycle = const page::STOP_AT_CYCLE,
    read_cost = const page::READ_COST,
    no_clock = const page::NO_CLOCK,
);

// SAFETY: `vdso.s` defines the symbol, in a read-only section, and pads it to this length.
unsafe extern "C" {
    safe static trial_vdso: [u8; PAGE_BYTES];
}

pub(crate) fn vdso() -> &'static [u8] {
    &trial_vdso
}

const WORDS: usize = PAGE_BYTES / size_of::<AtomicI64>();

/// One page of a file, which other processes map too.
pub(crate) struct SharedWords(NonNull<[AtomicI64; WORDS]>);

impl SharedWords {
    pub(crate) fn map(file: &File, position: usize) -> io::Result<SharedWords> {
        const LENGTH: NonZeroUsize = NonZeroUsize::new(PAGE_BYTES).unwrap();
        let access = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: the kernel chooses the address, so no existing mapping changes.
        Ok(SharedWords(unsafe { mmap(None, LENGTH, access, MapFlags::MAP_SHARED, file, position as i64) }?.cast()))
    }

    pub(crate) fn get(&self) -> &[AtomicI64; WORDS] {
        // SAFETY: the page is aligned, and mapped until the drop. Atomics allow any content and any concurrent writer.
        unsafe { self.0.as_ref() }
    }
}

impl Drop for SharedWords {
    fn drop(&mut self) {
        // SAFETY: no reference from `get` outlives `self`.
        let _it_was_mapped = unsafe { munmap(self.0.cast(), PAGE_BYTES) };
    }
}

/// Makes the command's process stop after its exec, traced by the thread that spawns it.
pub(crate) fn stop_after_exec(command: &mut Command) {
    let prepare = || {
        prctl::set_pdeathsig(Signal::SIGKILL)?;
        // A process without privileges needs this for a seccomp filter.
        prctl::set_no_new_privs()?;
        // Addresses decide the order of hash tables. Containers may forbid this, and runs then repeat less often.
        let _optional = personality::get().and_then(|own| personality::set(own | Persona::ADDR_NO_RANDOMIZE));
        Ok(ptrace::traceme()?)
    };
    // SAFETY: between fork and exec the closure only makes system calls. It neither allocates nor takes a lock.
    unsafe { command.pre_exec(prepare) };
}

/// A change of a thread's state. See waitid(2) and ptrace(2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    Ended(ExitStatus),
    /// It enters or leaves a system call.
    Syscall,
    /// A signal is about to be delivered.
    Signal(c_int),
    /// A `PTRACE_EVENT_*`, and the signal of the stop.
    Ptrace(c_int, c_int),
}

/// The next event of this thread, or of any that the calling thread traces. None if `WNOHANG` finds none.
///
/// The wrappers of nix cannot express real-time signals, which glibc and the JVM use.
pub(crate) fn wait(thread: Option<Pid>, flags: c_int) -> nix::Result<Option<(Pid, Event)>> {
    let (kind, id) = thread.map_or((libc::P_ALL, 0), |thread| (libc::P_PID, thread.as_raw().cast_unsigned()));
    // SAFETY: zeros are a valid `siginfo_t`. After waitid it is still zeros, or has the fields of SIGCHLD.
    let (pid, code, status) = unsafe {
        let mut info: libc::siginfo_t = std::mem::zeroed();
        Errno::result(libc::waitid(kind, id, &raw mut info, flags | libc::__WALL | libc::__WNOTHREAD))?;
        (info.si_pid(), info.si_code, info.si_status())
    };
    let event = match (code, status >> 8, status & 0xff) {
        (libc::CLD_EXITED, ..) => Event::Ended(ExitStatus::from_raw(status << 8)),
        (libc::CLD_KILLED, ..) => Event::Ended(ExitStatus::from_raw(status)),
        (libc::CLD_DUMPED, ..) => Event::Ended(ExitStatus::from_raw(status | 0x80)),
        (_, 0, signal) if signal == libc::SIGTRAP | 0x80 => Event::Syscall,
        (_, 0, signal) => Event::Signal(signal),
        (_, event, signal) => Event::Ptrace(event, signal),
    };
    Ok((pid != 0).then_some((Pid::from_raw(pid), event)))
}

#[derive(Clone, Copy)]
pub(crate) enum Resume {
    /// Also delivers this signal, unless it is zero.
    Continue(c_int),
    /// It stops again when it enters or leaves a system call.
    ToSyscall,
    /// It stays stopped until SIGCONT.
    Listen,
}

pub(crate) fn resume(thread: Pid, how: Resume) -> nix::Result<()> {
    let (request, signal) = match how {
        Resume::Continue(signal) => (libc::PTRACE_CONT, signal),
        Resume::ToSyscall => (libc::PTRACE_SYSCALL, 0),
        Resume::Listen => (libc::PTRACE_LISTEN, 0),
    };
    // SAFETY: these requests take no pointer, and change only the traced thread.
    Errno::result(unsafe { libc::ptrace(request, thread.as_raw(), 0_usize, signal as usize) }).map(drop)
}

pub(crate) fn send_signal(process: Pid, signal: c_int) -> nix::Result<()> {
    // SAFETY: it takes no pointer.
    Errno::result(unsafe { libc::kill(process.as_raw(), signal) }).map(drop)
}

/// Whether this thread is the first of its process.
pub(crate) fn is_process(thread: Pid) -> bool {
    // SAFETY: it takes no pointer, and signal 0 is not sent.
    unsafe { libc::syscall(libc::SYS_tgkill, thread.as_raw(), thread.as_raw(), 0) == 0 }
}

/// Sends the signal to one thread.
pub(crate) fn signal_thread(process: Pid, thread: Pid, signal: c_int) -> nix::Result<()> {
    // SAFETY: it takes no pointer.
    Errno::result(unsafe { libc::syscall(libc::SYS_tgkill, process.as_raw(), thread.as_raw(), signal) }).map(drop)
}

/// Sends the signal that `info`, a `siginfo_t`, describes. See rt_sigqueueinfo(2).
pub(crate) fn queue_signal(process: Pid, thread: Option<Pid>, info: &[c_int; 32]) -> nix::Result<()> {
    let (process, signal, info) = (process.as_raw(), info[0], info.as_ptr());
    // SAFETY: the kernel only reads the 128 bytes of `info`.
    Errno::result(unsafe {
        match thread {
            Some(thread) => libc::syscall(libc::SYS_rt_tgsigqueueinfo, process, thread.as_raw(), signal, info),
            None => libc::syscall(libc::SYS_rt_sigqueueinfo, process, signal, info),
        }
    })
    .map(drop)
}

/// The CPU's time stamp counter.
pub(crate) fn cycles() -> u64 {
    // SAFETY: every x86-64 CPU has the instruction.
    unsafe { std::arch::x86_64::_rdtsc() }
}

/// Makes the kernel note when data arrives on a TCP socket.
pub(crate) fn enable_timestamps(socket: BorrowedFd<'_>) {
    let on: c_int = 1;
    // SAFETY: the pointer is valid for that length.
    unsafe { libc::setsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, libc::SO_TIMESTAMPNS, (&raw const on).cast(), 4) };
}

/// When the next unread byte arrived, since 1970.
pub(crate) fn arrival(socket: BorrowedFd<'_>) -> Option<Duration> {
    // A `cmsghdr` of two words, and a `timespec`.
    let (mut byte, mut control) = (0_u8, [0_u64; 4]);
    let mut part = libc::iovec { iov_base: (&raw mut byte).cast(), iov_len: 1 };
    // SAFETY: zeros are a valid `msghdr`, and its pointers are valid for their lengths during the call.
    unsafe {
        let mut header: libc::msghdr = std::mem::zeroed();
        (header.msg_iov, header.msg_iovlen) = (&raw mut part, 1);
        (header.msg_control, header.msg_controllen) = (control.as_mut_ptr().cast(), size_of_val(&control) as _);
        libc::recvmsg(socket.as_raw_fd(), &raw mut header, libc::MSG_PEEK | libc::MSG_DONTWAIT);
    }
    (control[1] >> 32 == libc::SCM_TIMESTAMPNS as u64).then(|| Duration::new(control[2], control[3] as u32))
}

/// Interrupts the blocking calls of the thread that made it, because waitid has no timeout.
pub(crate) struct Alarm(libc::timer_t, bool);

impl Alarm {
    pub(crate) const INTERVAL: Duration = Duration::from_millis(1);

    /// It uses SIGURG, which is ignored by default. A handler that the program has installed is replaced.
    pub(crate) fn new() -> nix::Result<Alarm> {
        extern "C" fn interrupt(_: c_int) {}
        let action = SigAction::new(SigHandler::Handler(interrupt), SaFlags::empty(), SigSet::empty());
        // SAFETY: the handler does nothing, and the one that it replaces is not used.
        unsafe { sigaction(Signal::SIGURG, &action) }?;
        SigSet::from(Signal::SIGURG).thread_unblock()?;
        let mut timer = ptr::null_mut();
        // SAFETY: zeros are a valid `sigevent`, and both pointers are valid for the call.
        Errno::result(unsafe {
            let mut event: libc::sigevent = std::mem::zeroed();
            (event.sigev_notify, event.sigev_signo) = (libc::SIGEV_THREAD_ID, libc::SIGURG);
            event.sigev_notify_thread_id = gettid().as_raw();
            libc::timer_create(libc::CLOCK_MONOTONIC, &raw mut event, &raw mut timer)
        })?;
        Ok(Alarm(timer, false))
    }

    /// It then repeats, so that a signal just before a call does not leave that call blocked. Zero turns it off.
    pub(crate) fn ring_within(&mut self, pause: Duration) {
        let was_on = std::mem::replace(&mut self.1, !pause.is_zero());
        // Setting a timer is expensive in a virtual machine.
        if was_on && Alarm::INTERVAL <= pause || !was_on && pause.is_zero() {
            return;
        }
        let [it_interval, it_value] =
            [Alarm::INTERVAL, pause].map(|time| *nix::sys::time::TimeSpec::from_duration(time).as_ref());
        let setting = libc::itimerspec { it_interval, it_value };
        // SAFETY: the timer exists until the drop, and the pointer is valid for the call.
        unsafe { libc::timer_settime(self.0, 0, &raw const setting, ptr::null_mut()) };
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        // SAFETY: the timer exists, and is not used again.
        unsafe { libc::timer_delete(self.0) };
    }
}
