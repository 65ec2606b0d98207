//! A partition's side of a move to another log directory (`replication/moves`).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use host::{Disk, Host};
use storage::journal::Journal;
use storage::{CopyError, CopyStep, FormerFiles, Log, LogCopy, StateFiles};
use tokio::sync::OwnedMutexGuard;

use super::saving::Saving;
use super::watchers::wake;
use super::{Partition, SyncStage};
use crate::disks::free_space::FreeSpace;
use crate::replication::checkpoints::DueCheckpoints;

/// How often a pause checks whether the last sync has ended, and how long it waits for that.
const SYNC_POLL: Duration = Duration::from_millis(1);
const SYNC_WAIT_MAX: Duration = Duration::from_secs(1);

/// What a partition uses of its log directory.
pub(crate) struct Place<D: Disk> {
    pub(crate) directory: usize,
    pub(crate) free_space: Arc<FreeSpace<D>>,
    pub(in crate::replication) due_checkpoints: Arc<DueCheckpoints>,
    pub(crate) journal: Option<Arc<Journal<D>>>,
}

impl<D: Disk> Place<D> {
    pub(super) fn use_journal(&self, log: &mut Log<D>) {
        if let Some(journal) = &self.journal {
            log.use_journal(journal.clone());
        }
    }
}

/// While this exists, a log is only read, appended to and truncated. It is not synced, so the responses that need a
/// sync wait. Removing the partition waits too.
pub(crate) struct Pause<H: Host> {
    partition: Arc<Partition<H>>,
    _turns: [OwnedMutexGuard<()>; 2],
}

impl<H: Host> Partition<H> {
    pub(crate) fn plan_copy(&self, copy: &LogCopy<H::Disk>, bytes_max: u64) -> CopyStep<H::Disk> {
        self.lock().log.plan_copy(copy, bytes_max)
    }

    /// None while other work uses the log's files.
    pub(crate) async fn pause(self: &Arc<Self>) -> Option<Pause<H>> {
        let checkpoints = self.checkpointing.clone().lock_owned().await;
        let compactions = self.compacting.clone().try_lock_owned().ok()?;
        {
            let mut state = self.lock();
            if state.is_removed || state.is_start_moving() || state.reset.is_some() || state.saving == Saving::Running {
                return None;
            }
            state.is_switching = true;
        }
        let pause = Pause { partition: self.clone(), _turns: [checkpoints, compactions] };
        let deadline = self.host.now() + SYNC_WAIT_MAX;
        while matches!(self.lock().sync, SyncStage::Running(_)) {
            if deadline <= self.host.now() {
                return None;
            }
            self.host.sleep(SYNC_POLL).await;
        }
        Some(pause)
    }
}

impl<H: Host> Pause<H> {
    pub(crate) fn partition(&self) -> &Partition<H> {
        &self.partition
    }

    /// All that is left to copy, unless that is more than `bytes_max`.
    pub(crate) fn plan_seal(&self, copy: &LogCopy<H::Disk>, bytes_max: u64) -> Option<(CopyStep<H::Disk>, StateFiles)> {
        let log = &self.partition.lock().log;
        let step = log.plan_copy(copy, bytes_max);
        step.is_last.then(|| (step, log.state_files()))
    }

    /// Completes a sealed copy, calls `commit`, and makes the log use the copy, all under the partition's lock. None if
    /// the log has changed too much, or if `commit` returns false.
    pub(crate) fn switch(
        &self,
        copy: &mut LogCopy<H::Disk>,
        bytes_max: u64,
        place: Place<H::Disk>,
        commit: impl FnOnce() -> bool,
    ) -> Result<Option<FormerFiles<H::Disk>>, CopyError> {
        let mut state = self.partition.lock();
        if state.is_removed || !state.log.complete_copy(copy, bytes_max)? || !commit() {
            return Ok(None);
        }
        let former = state.log.switch_to(copy);
        place.use_journal(&mut state.log);
        self.partition.directory.store(place.directory, Ordering::Release);
        state.place = place;
        Ok(Some(former))
    }
}

impl<H: Host> Drop for Pause<H> {
    fn drop(&mut self) {
        let mut state = self.partition.lock();
        state.is_switching = false;
        self.partition.sync_if_needed(&mut state);
        wake(&mut state.start_watchers);
    }
}
