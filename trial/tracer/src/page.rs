//! The memory that all traced processes share: a page with the vDSO, and one with the time.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicI64, Ordering};

use nix::libc;
use rustix::fs::{MemfdFlags, memfd_create};

use crate::sys::{self, SharedWords};

pub(crate) const PAGE_BYTES: usize = 4096;
/// The page has nanoseconds for each clock id below this, or zero if that clock stays real. The credit follows them.
pub(crate) const CLOCK_IDS: usize = 12;
/// The credit that a read of the clock costs, in nanoseconds.
pub(crate) const READ_COST: i64 = 500;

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
    words: SharedWords,
    /// By [`Base`]. A process could overwrite the shared copy.
    now: [i64; 3],
}

impl Page {
    pub(crate) fn new() -> io::Result<Page> {
        let mut file = File::from(memfd_create("trial-clock", MemfdFlags::CLOEXEC)?);
        file.write_all(sys::vdso())?;
        file.set_len(2 * PAGE_BYTES as u64)?;
        Ok(Page { words: SharedWords::map(&file, PAGE_BYTES)?, file, now: [0; 3] })
    }

    /// A process opens it by name, because its parent may have closed all inherited descriptors.
    pub(crate) fn path(&self) -> String {
        format!("/proc/{}/fd/{}", std::process::id(), self.file.as_raw_fd())
    }

    pub(crate) fn now(&self, base: Base) -> i64 {
        self.now[base as usize]
    }

    pub(crate) fn add(&mut self, base: Base, nanoseconds: i64) {
        let now = self.now(base).saturating_add(nanoseconds).max(1);
        self.now[base as usize] = now;
        for (id, word) in (0..).zip(&self.words.get()[..CLOCK_IDS]) {
            if Base::of(id) == Some(base) {
                word.store(now, Ordering::Relaxed);
            }
        }
    }

    /// The nanoseconds of work that the processes may still do before the clock has to move.
    pub(crate) fn credit(&self) -> &AtomicI64 {
        &self.words.get()[CLOCK_IDS]
    }
}
