//! Syncs of a partition's log, which run outside the partition's lock. If responses wait for syncs, one flush runs at a
//! time, and checkpoints run beside it (`replication/checkpoints`). Otherwise one sync does both.

use config::FlushPolicy;
use host::{Host, buggify};
use model::{Event, Time};
use parking_lot::MutexGuard;
use roles::replica::Input;
use storage::{Log, StorageError, SyncedTo};

use super::{BackgroundTask, Partition, PartitionError, State, SyncStage, Syncing};
use crate::LATE;

impl<H: Host> Partition<H> {
    /// Has a sync begin as soon as the task that appends has nothing more to do: then it takes all of that.
    pub(super) fn sync_if_needed(&self, state: &mut MutexGuard<'_, State<H>>) {
        if state.sync == SyncStage::Idle && self.is_sync_due(&state.log) {
            // The stage stays idle during a burst, so that a burst which stalls keeps no other task from syncing.
            let (background, directory, id) = (self.background.clone(), self.directory(), self.id);
            if !self.host.after_burst(move || background.send(directory, BackgroundTask::BurstEnded(id))) {
                state.sync = SyncStage::Awaited;
                self.background.send(directory, BackgroundTask::BeginSync(id));
            }
        }
    }

    /// Begins the sync of a [`BackgroundTask::BurstEnded`], if it is still needed.
    pub(crate) fn begin_sync_after_burst(&self) -> Option<Syncing> {
        let mut state = self.lock();
        if state.is_removed { None } else { self.begin_sync(&mut state) }
    }

    /// Begins the sync of a [`BackgroundTask::BeginSync`], if it is still needed.
    pub(crate) fn begin_awaited_sync(&self) -> Option<Syncing> {
        let mut state = self.lock();
        if state.sync != SyncStage::Awaited {
            return None;
        }
        state.sync = SyncStage::Idle;
        if state.is_removed { None } else { self.begin_sync(&mut state) }
    }

    /// The sync that a follower waits for before its next fetch.
    pub(super) fn begin_follower_sync(&self, state: &mut MutexGuard<'_, State<H>>) -> Option<Syncing> {
        match self.flush_policy {
            FlushPolicy::Commit => self.begin_sync(state),
            FlushPolicy::Os => {
                self.sync_if_needed(state);
                None
            }
        }
    }

    pub(super) fn begin_sync(&self, state: &mut MutexGuard<'_, State<H>>) -> Option<Syncing> {
        if state.sync != SyncStage::Idle || state.is_switching || !self.is_sync_due(&state.log) {
            return None;
        }
        let pending = match self.flush_policy {
            FlushPolicy::Commit => state.log.begin_flush()?,
            FlushPolicy::Os => state.log.begin_sync()?,
        };
        state.sync = SyncStage::Running(self.host.now());
        let turn = self.syncing.clone().try_lock_owned();
        let (host, metrics) = (self.host.clone(), self.counters.clone());
        Some(Box::pin(async move {
            let _turn = turn;
            let began = host.now();
            let synced = pending.run().await;
            metrics.flushed(host.now().since(began));
            synced
        }))
    }

    /// When the sync began that responses wait for, if one is running.
    pub(crate) fn awaited_sync_began(&self) -> Option<Time> {
        match self.lock().sync {
            SyncStage::Running(began) if self.flush_policy == FlushPolicy::Commit => Some(began),
            SyncStage::Running(_) | SyncStage::Idle | SyncStage::Awaited => None,
        }
    }

    /// If no response waits for a sync, one is due only when recovery after a crash would have much to read.
    fn is_sync_due(&self, log: &Log<H::Disk>) -> bool {
        match self.flush_policy {
            FlushPolicy::Commit => log.has_unsynced(),
            FlushPolicy::Os => log.has_much_unsynced() || self.settings().is_flush_due(log.synced(), log.end()),
        }
    }

    /// A sync ended well; the next one, if more came meanwhile.
    pub(crate) fn synced(&self, done: SyncedTo) -> Result<Option<Syncing>, PartitionError> {
        let mut state = self.lock();
        if !done.is_of(&state.log) {
            model::reached!("a sync ended whose log had begun anew meanwhile");
            return Ok(None);
        }
        state.sync = SyncStage::Idle;
        self.finish_sync(&mut state, done)?;
        self.checkpoint_if_needed(&mut state);
        Ok(self.begin_sync(&mut state))
    }

    fn finish_sync(&self, state: &mut MutexGuard<'_, State<H>>, done: SyncedTo) -> Result<(), PartitionError> {
        let end = state.log.finish_sync(done);
        self.host.witness(Event::Synced { partition: self.id, end });
        self.step(state, Input::Synced).map(drop)
    }

    pub(super) fn checkpoint_if_needed(&self, state: &mut State<H>) {
        if self.flush_policy == FlushPolicy::Commit && !state.is_checkpoint_queued && state.log.needs_checkpoint() {
            state.is_checkpoint_queued = true;
            state.place.due_checkpoints.add(self.id);
        }
    }

    /// Writes a checkpoint, if the log still needs one.
    ///
    /// # Errors
    /// Those of the disk. It is then unknown which records are durable.
    pub(crate) async fn checkpoint(&self) -> Result<(), PartitionError> {
        let _turn = self.checkpointing.lock().await;
        let pending = {
            let mut state = self.lock();
            state.is_checkpoint_queued = false;
            if state.is_removed { None } else { state.log.begin_checkpoint() }
        };
        let Some(pending) = pending else { return Ok(()) };
        let done = pending.run().await?;
        if buggify!(self.host, "a checkpoint finished late", 0.1) {
            self.host.sleep(LATE).await;
        }
        let mut state = self.lock();
        if state.is_removed || !done.is_of(&state.log) {
            return Ok(());
        }
        let is_outdated = done.is_outdated(&state.log);
        self.finish_sync(&mut state, done)?;
        if is_outdated {
            self.checkpoint_if_needed(&mut state);
        }
        Ok(())
    }

    /// See [`Log::mark_journaled`].
    pub(crate) fn mark_journaled(&self) {
        let mut state = self.lock();
        // Its directory may belong to another log by now.
        if !state.is_removed {
            state.log.mark_journaled();
        }
    }

    /// The last sync of a clean shutdown. After it the log accepts no writes, and the next start has nothing to verify.
    ///
    /// # Errors
    /// Those of the disk. It is then unknown which records are durable.
    pub(crate) async fn close(&self) -> Result<(), StorageError> {
        let pending = self.lock().log.begin_close();
        let done = pending.run().await?;
        let mut state = self.lock();
        let end = state.log.finish_sync(done);
        // Requests are still served, and this sync is what makes durable the records that a leader counts as such.
        self.host.witness(Event::Synced { partition: self.id, end });
        Ok(())
    }
}
