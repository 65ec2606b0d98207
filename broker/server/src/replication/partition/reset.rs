//! Log reset: a follower discards its whole log and restarts it at the leader's log start offset. Its records are not
//! in the leader's log, and they start after that offset.
//!
//! Two steps wait for the disk. Until the first is done the log is unchanged, and until the second is done it accepts
//! no records. A new assignment, as follower or leader, is applied after both.

use std::pin::Pin;

use host::Host;
use model::{Event, Offset};
use parking_lot::MutexGuard;
use roles::replica::{Assignment, Input};
use storage::{AnewKept, PendingSettling, Settled, StorageError};

use super::watchers::{Change, wake};
use super::{BackgroundTask, Partition, PartitionError, State};
use crate::disks::free_space::RETRY_INTERVAL;

/// A reset in progress, with the latest assignment that arrived during it.
#[derive(Default)]
pub(super) struct Reset {
    pub(super) assigned: Option<Assignment>,
}

/// One disk step of a reset. It must run to completion.
pub(crate) type ResetStep = Pin<Box<dyn Future<Output = Result<ResetStepDone, StorageError>> + Send>>;

/// The result of a step.
pub(crate) enum ResetStepDone {
    Kept(AnewKept),
    Settled(Settled),
    /// There was no space for the second step.
    NotSettled(StorageError),
}

impl<H: Host> Partition<H> {
    pub(crate) fn state_for_repair(&self) -> storage::repair::LogState {
        self.lock().log.state_for_repair()
    }

    /// Starts a reset, unless the log start offset is already changing. The leader's next response then triggers it
    /// again.
    pub(super) fn begin_reset(&self, state: &mut State<H>, to: Offset) {
        if state.is_start_moving() || state.reset.is_some() || state.is_removed || state.is_switching {
            return;
        }
        state.reset = Some(Reset::default());
        state.unknown_producers.log_reset(to, self.host.now(), self.host.wall_clock());
        let pending = state.log.begin_anew_at(to);
        self.run_reset_step(Box::pin(async move { pending.run().await.map(ResetStepDone::Kept) }));
    }

    /// Handles the result of a step.
    pub(crate) fn reset_step_done(&self, done: Result<ResetStepDone, StorageError>) -> Result<(), PartitionError> {
        let mut state = self.lock();
        if state.is_removed {
            state.reset = None;
            return Ok(());
        }
        match done {
            Ok(ResetStepDone::Kept(kept)) => {
                let settling = match state.log.finish_anew(kept.clone()) {
                    Err(error) if error.is_for_want() => {
                        return self.retry(error, async { Ok(ResetStepDone::Kept(kept)) });
                    }
                    settling => settling?,
                };
                self.host.witness(Event::LogBegunAnew { partition: self.id, to: state.log.start() });
                self.step(&mut state, Input::BegunAnew)?;
                self.run_reset_step(Box::pin(settle::<H>(settling)));
                Ok(())
            }
            Ok(ResetStepDone::Settled(settled)) => {
                state.log.settled(settled);
                self.finish_reset(&mut state)
            }
            Ok(ResetStepDone::NotSettled(error)) => self.retry(error, settle::<H>(state.log.begin_settling())),
            // The first step found no space. Nothing has changed, and the leader's next response triggers the reset
            // again.
            Err(error) if error.is_for_want() => self.finish_reset(&mut state).and(Err(error.into())),
            Err(error) => Err(error.into()),
        }
    }

    fn finish_reset(&self, state: &mut MutexGuard<'_, State<H>>) -> Result<(), PartitionError> {
        wake(&mut state.start_watchers);
        state.fetches.notify(Change::Start);
        match state.reset.take().and_then(|reset| reset.assigned) {
            Some(assignment) => self.assigned(state, assignment),
            None => {
                self.sync_if_needed(state);
                Ok(())
            }
        }
    }

    /// Once the first step is done there is no way back, so a step that lacked space is repeated. Gives its error.
    fn retry(
        &self,
        error: StorageError,
        step: impl Future<Output = Result<ResetStepDone, StorageError>> + Send + 'static,
    ) -> Result<(), PartitionError> {
        let host = self.host.clone();
        self.run_reset_step(Box::pin(async move {
            host.sleep(RETRY_INTERVAL).await;
            step.await
        }));
        Err(error.into())
    }

    fn run_reset_step(&self, step: ResetStep) {
        // Removing the partition waits for the step.
        let turn = self.starting.clone().try_lock_owned();
        let step = async move {
            let _turn = turn;
            step.await
        };
        self.background.send(self.directory(), BackgroundTask::Reset(self.id, Box::pin(step)));
    }
}

async fn settle<H: Host>(settling: PendingSettling<H::Disk>) -> Result<ResetStepDone, StorageError> {
    match settling.run().await {
        Err(error) if error.is_for_want() => Ok(ResetStepDone::NotSettled(error)),
        settled => settled.map(ResetStepDone::Settled),
    }
}
