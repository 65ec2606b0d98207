//! Advances the log start offset: for retention, for DeleteRecords, or to follow the leader.
//!
//! Two steps wait for the disk. The first makes the new offset durable, and the log starts at the old one until then.
//! The second deletes the segments below it.

use std::pin::Pin;
use std::sync::Arc;

use host::{Host, on_disk};
use model::remote::RemoteEvent;
use model::{Bug, Event, LogStartReason, Offset, Timestamp};
use parking_lot::MutexGuard;
use roles::replica::{Input, Refusal};
use storage::{PendingRemoval, StartKept, StorageError};
use tokio::sync::Notify;

use super::watchers::{Change, wake, watch};
use super::{BackgroundTask, Partition, PartitionError, State};
use crate::disks::free_space::RETRY_INTERVAL;
use crate::disks::partition_directories::remove_in_steps;

/// One step, on its way to the disk. It must be seen to its end.
pub(crate) type StartStep = Pin<Box<dyn Future<Output = Result<StartStepDone, StorageError>> + Send>>;

/// What a step has done.
pub(crate) enum StartStepDone {
    Kept(StartKept),
    Removed,
}

impl<H: Host> Partition<H> {
    /// Lets go what retention allows; `now` is wall-clock time.
    pub(crate) fn retain(&self, now: Timestamp) {
        let mut state = self.lock();
        state.log.forget_false_age(now);
        // `tiering` applies the retention of a tiered partition.
        if !state.is_tiered()
            && let Some((to, reason)) = state.log.retention_due(now, state.replica.high_watermark())
        {
            self.move_start(&mut state, to, reason);
        }
    }

    /// Checks a DeleteRecords request, and returns the offset to delete below. An `offset` of -1 means the high
    /// watermark.
    pub(crate) fn admit_deletion(&self, offset: Offset) -> Result<Offset, Refusal> {
        let below = self.lock().replica.admit_deletion(offset)?;
        self.host.witness(Event::DeletionAsked { partition: self.id, below });
        Ok(below)
    }

    /// Deletes the records below `below`. Returns the low watermark once no electable replica has any of them, and none
    /// until then.
    pub(crate) fn delete_below(&self, below: Offset) -> Result<Option<Offset>, Refusal> {
        let mut state = self.lock();
        let planted = self.host.planted();
        if planted.has(Bug::DeletionAnsweredOnly) {
            return Ok(Some(below));
        }
        let mut low_watermark = state.replica.low_watermark(state.view(self.flush_policy))?;
        if planted.has(Bug::DeletionOnLeaderAlone) {
            low_watermark = state.log.start();
        }
        if state.is_tiered() {
            // The new start must be committed first, or the local log would leave a gap after the remote one.
            let committed = state.remote.as_ref().map_or(Offset::ZERO, |remote| remote.start);
            if committed < below {
                return Ok(None);
            }
            low_watermark = low_watermark.min(state.log_start());
        }
        state.replica.await_deletion(below);
        self.move_start(&mut state, below, LogStartReason::Asked);
        Ok(Some(low_watermark).filter(|&low_watermark| below <= low_watermark))
    }

    /// Calls `notify` once, when this log or that of a follower may begin later.
    pub(crate) fn watch_start(&self, notify: &Arc<Notify>) {
        watch(&mut self.lock().start_watchers, notify);
    }

    /// Starts to advance the log start offset to `to`. Does nothing while another change is in progress; the caller
    /// must retry.
    pub(super) fn move_start(&self, state: &mut MutexGuard<'_, State<H>>, to: Offset, reason: LogStartReason) {
        if state.is_start_moving() || state.reset.is_some() || state.is_removed || state.is_switching {
            return;
        }
        let Some(pending) = state.log.begin_start(to) else { return };
        state.next_start = Some((to, reason));
        self.step_start(state, async move { pending.run().await.map(StartStepDone::Kept) });
    }

    /// Stores the leader's producer state if this follower's log is empty and lacks it. True until that is done.
    pub(super) fn adopt_producers(&self, state: &mut State<H>, sequences: &[u8]) -> bool {
        let Some((pending, producers)) = state.log.begin_adoption(sequences) else { return false };
        if !state.is_start_moving() && !state.is_removed && !state.is_switching {
            model::reached!("a follower adopted the producer state of a tiered partition");
            self.host.witness_remote(RemoteEvent::AdoptsProducers { partition: self.id, producers });
            state.next_start = Some((pending.to(), LogStartReason::Leader));
            self.step_start(state, async move { pending.run().await.map(StartStepDone::Kept) });
        }
        true
    }

    /// Runs `step` as a background task. Removing the partition waits for it.
    fn step_start(
        &self,
        state: &State<H>,
        step: impl Future<Output = Result<StartStepDone, StorageError>> + Send + 'static,
    ) {
        let turn = self.starting.clone().try_lock_owned();
        let (host, directory) = (self.host.clone(), state.log.directory().to_owned());
        let step = async move {
            let _turn = turn;
            on_disk(&host, &directory, step).await
        };
        self.background.send(self.directory(), BackgroundTask::MoveStart(self.id, Box::pin(step)));
    }

    /// A step is done, or could not be.
    pub(crate) fn start_moved(&self, done: Result<StartStepDone, StorageError>) -> Result<(), PartitionError> {
        let mut state = self.lock();
        if state.is_removed {
            (state.next_start, state.is_deleting_segments) = (None, false);
            return Ok(());
        }
        match done {
            Ok(StartStepDone::Kept(kept)) => self.start_kept(&mut state, kept),
            Ok(StartStepDone::Removed) => {
                state.is_deleting_segments = false;
                state.log.removed();
                // Who wanted it to begin later still was sent away.
                wake(&mut state.start_watchers);
                self.sync_if_needed(&mut state);
                Ok(())
            }
            Err(error) => {
                let next = state.next_start.take();
                if let (StorageError::Full { .. }, Some((to, _))) = (&error, next) {
                    model::reached!("a full disk had no room for a log start");
                    state.log.make_room_below(to)?;
                }
                Err(error.into())
            }
        }
    }

    /// A new log start is safe.
    fn start_kept(&self, state: &mut MutexGuard<'_, State<H>>, kept: StartKept) -> Result<(), PartitionError> {
        let from = state.log.start();
        let removal = match state.log.let_go(kept.clone()) {
            // The start is on disk and cannot be taken back.
            Err(error) if error.is_for_want() => {
                let host = self.host.clone();
                self.step_start(state, async move {
                    host.sleep(RETRY_INTERVAL).await;
                    Ok(StartStepDone::Kept(kept))
                });
                return Err(error.into());
            }
            removal => removal,
        };
        let next = state.next_start.take();
        let removal = removal?;
        self.delete_segments(state, removal);
        let to = state.log.start();
        if let Some((_, reason)) = next.filter(|_| from < to) {
            self.host.witness(Event::LogStartAdvanced { partition: self.id, from, to, reason });
        }
        self.step(state, Input::LogStartMoved)?;
        wake(&mut state.start_watchers);
        state.fetches.notify(Change::Start);
        self.sync_if_needed(state);
        Ok(())
    }

    fn delete_segments(&self, state: &mut State<H>, mut removal: PendingRemoval<H::Disk>) {
        if removal.is_empty() {
            return;
        }
        state.is_deleting_segments = true;
        let host = self.host.clone();
        self.step_start(state, async move {
            remove_in_steps(&host, || removal.step()).await.map(|()| StartStepDone::Removed)
        });
    }
}

impl<H: Host> State<H> {
    /// True while the log start offset is being advanced.
    pub(super) fn is_start_moving(&self) -> bool {
        self.next_start.is_some() || self.is_deleting_segments
    }
}
