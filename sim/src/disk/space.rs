//! What a disk can run out of.
//!
//! Fault model.
//! - A *full* disk takes a prefix of a write and refuses the rest. While no byte is free it also refuses to create or
//!   rename a file or directory: an entry takes space, and on a copy-on-write file system so does replacing one.
//! - An exhausted *quota* does the same with another error, while the disk reports the file system's free space.
//! - A disk without *inodes* refuses new files and directories. Files can grow or be renamed; free space is reported.
//!
//! Removing always works, and what it frees counts at once.

use std::io;

use super::{DiskState, State};

/// The limits of a disk besides its capacity.
#[derive(Default)]
pub(super) struct Limits {
    quota_bytes: Option<u64>,
    inodes: Option<usize>,
}

impl DiskState {
    /// The quota is what is used now.
    pub fn exhaust_quota(&self) {
        let state = &mut *self.0.state.lock();
        state.limits.quota_bytes = Some(state.used);
    }

    /// There can be no more files and directories than there are now.
    pub fn exhaust_inodes(&self) {
        let state = &mut *self.0.state.lock();
        state.limits.inodes = Some(state.names.inodes());
    }

    /// There is no quota any more, and no limit on inodes.
    pub fn lift_limits(&self) {
        self.0.state.lock().limits = Limits::default();
    }
}

impl State {
    /// Bytes by which files can still grow.
    pub(super) fn writable_bytes(&self) -> u64 {
        self.capacity.min(self.limits.quota_bytes.unwrap_or(u64::MAX)).saturating_sub(self.used)
    }

    /// The error of a write that needs more.
    pub(super) fn no_space(&self) -> io::Error {
        let is_quota = self.limits.quota_bytes.is_some_and(|quota| quota < self.capacity);
        if is_quota { io::ErrorKind::QuotaExceeded } else { io::ErrorKind::StorageFull }.into()
    }

    /// Checks that there is space to rename `from`. One that does not exist fails for that reason instead.
    pub(super) fn check_rename(&self, from: &str) -> io::Result<()> {
        if self.writable_bytes() == 0 && self.names.exists(from) { Err(self.no_space()) } else { Ok(()) }
    }

    /// Checks that there is space to create `path`, with its parents. One that exists needs none.
    pub(super) fn check_creation(&self, path: &str) -> io::Result<()> {
        let is_beyond = |inodes| inodes < self.names.inodes() + self.names.missing(path);
        if self.writable_bytes() == 0 && !self.names.exists(path) {
            Err(self.no_space())
        } else if self.limits.inodes.is_some_and(is_beyond) && !self.names.exists(path) {
            Err(io::ErrorKind::StorageFull.into())
        } else {
            Ok(())
        }
    }
}
