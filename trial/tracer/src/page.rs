//! The memory that all traced processes share: a page with the vDSO, and one with the time.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::Ordering;

use nix::libc;
use rustix::fs::{MemfdFlags, memfd_create};

use crate::sys::{self, SharedWords};

pub(crate) const PAGE_BYTES: usize = 4096;
/// The page begins with a word for each clock id below this: what that clock is ahead of [`ELAPSED`], or zero if it
/// stays real. All times are in nanoseconds.
pub(crate) const CLOCK_IDS: usize = 12;
/// The word with the simulated time since the start.
pub(crate) const ELAPSED: usize = 12;
/// From this time on, or from this value of the CPU's counter, a read of the clock first stops at the tracer.
pub(crate) const STOP_AT: usize = 13;
pub(crate) const STOP_AT_CYCLE: usize = 14;
/// What a read adds to the time.
pub(crate) const READ_COST: usize = 15;
/// The vDSO stops at the tracer by asking the kernel for this clock.
pub(crate) const NO_CLOCK: i32 = i32::MAX;
/// The position of the space for arguments that the tracer gives to a call.
pub(crate) const SCRATCH: u64 = 1024;
pub(crate) const SECOND: i64 = 1_000_000_000;
/// Linux's default timer slack.
pub(crate) const DEFAULT_SLACK: i64 = 50_000;

/// The clocks that move in different ways. See clock_gettime(2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Base {
    /// Stands still during a suspend.
    Monotonic,
    Boot,
    /// Can jump.
    Wall,
}

impl Base {
    /// None for the clocks of CPU time, which stay real.
    pub(crate) fn of(id: libc::clockid_t) -> Option<Base> {
        match id {
            libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_RAW | libc::CLOCK_MONOTONIC_COARSE => Some(Base::Monotonic),
            libc::CLOCK_BOOTTIME | libc::CLOCK_BOOTTIME_ALARM => Some(Base::Boot),
            libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE | libc::CLOCK_REALTIME_ALARM | libc::CLOCK_TAI => {
                Some(Base::Wall)
            }
            _ => None,
        }
    }
}

pub(crate) struct Page {
    file: File,
    /// Processes of other users that keep the file open. `/proc` shows the files of a process only to its own user.
    holders: Vec<Child>,
    words: SharedWords,
    /// By [`Base`].
    offsets: [i64; 3],
    /// Timers end at the next multiple of this after their deadline.
    pub(crate) slack: i64,
}

impl Page {
    pub(crate) fn new() -> io::Result<Page> {
        let mut file = File::from(memfd_create("trial-clock", MemfdFlags::CLOEXEC)?);
        file.write_all(sys::vdso())?;
        file.set_len(2 * PAGE_BYTES as u64)?;
        let (words, holders) = (SharedWords::map(&file, PAGE_BYTES)?, Vec::new());
        Ok(Page { words, file, holders, offsets: [0; 3], slack: DEFAULT_SLACK })
    }

    /// A process opens it by name, because its parent may have closed all inherited descriptors.
    pub(crate) fn paths(&self) -> impl Iterator<Item = String> {
        let held = self.holders.iter().map(|holder| format!("/proc/{}/fd/1", holder.id()));
        std::iter::once(format!("/proc/{}/fd/{}", std::process::id(), self.file.as_raw_fd())).chain(held)
    }

    pub(crate) fn share_with(&mut self, user: u32, group: u32) -> io::Result<()> {
        // It says when its files are visible, and then waits for the end of its input.
        let mut command = Command::new("/bin/sh");
        command.args(["-c", "echo >&2; read line"]).stdin(Stdio::piped()).stdout(self.file.try_clone()?);
        let mut holder = command.stderr(Stdio::piped()).uid(user).gid(group).process_group(0).spawn()?;
        let ready = holder.stderr.take().map_or(Ok(()), |mut said| said.read_exact(&mut [0]));
        self.holders.push(holder);
        ready
    }

    pub(crate) fn stop_sharing(&mut self) {
        self.holders.drain(..).for_each(|mut holder| _ = holder.kill().and_then(|()| holder.wait()));
    }

    pub(crate) fn elapsed(&self) -> i64 {
        self.words.get()[ELAPSED].load(Ordering::Relaxed)
    }

    pub(crate) fn set(&self, word: usize, value: i64) {
        self.words.get()[word].store(value, Ordering::Relaxed);
    }

    pub(crate) fn now(&self, base: Base) -> i64 {
        self.offsets[base as usize].saturating_add(self.elapsed())
    }

    /// Moves one clock, and not the others.
    pub(crate) fn shift(&mut self, base: Base, nanoseconds: i64) {
        let offset = self.now(base).saturating_add(nanoseconds).max(1) - self.elapsed();
        let offset = if offset == 0 { 1 } else { offset };
        self.offsets[base as usize] = offset;
        (0..CLOCK_IDS).filter(|id| Base::of(*id as i32) == Some(base)).for_each(|id| self.set(id, offset));
    }
}
