//! A partition's lock. Its holder reads and writes the log, so a stalled disk can keep it for any time.

use std::time::Duration;

use host::{Disk, Host};
use parking_lot::MutexGuard;

use super::{Partition, State};

/// A longer wait is worth handing the thread's other tasks over.
const SHORT_WAIT: Duration = Duration::from_millis(1);
/// How often a waiting task checks whether the disk counts as stalled by now.
const STALL_POLL: Duration = Duration::from_millis(50);

impl<H: Host> Partition<H> {
    pub(super) fn lock(&self) -> MutexGuard<'_, State<H>> {
        let disk = self.host.disk();
        let state = self.state.try_lock_for(SHORT_WAIT).unwrap_or_else(|| disk.wait_for_mutex(|| self.state.lock()));
        disk.witness_mutex(state.log.directory());
        state
    }

    /// Waits until the lock is free. False if `is_stalled` becomes true first.
    pub(in crate::replication) fn wait_until_unlocked(&self, is_stalled: impl Fn() -> bool) -> bool {
        let wait = || loop {
            if self.state.try_lock_for(STALL_POLL).is_some() {
                return true;
            } else if is_stalled() {
                return false;
            }
        };
        !self.state.is_locked()
            || self.state.try_lock_for(SHORT_WAIT).is_some()
            || self.host.disk().wait_for_mutex(wait)
    }
}
