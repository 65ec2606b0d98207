//! A follower gives up all of its log, and begins anew where its leader's log begins: what it had is not in there, and begins past it.
//!
//! Two steps wait for the disk: until the first is done the log is as it was, and until the second is done it takes no records. Whoever
//! it is to follow next, or that it is to lead, it learns after both.

use std::pin::Pin;

use host::Host;
use model::{Event, Offset};
use parking_lot::MutexGuard;
use roles::replica::{Assignment, Input};
use storage::{AnewKept, PendingSettling, Settled, StorageError};

use super::watchers::{Change, wake};
use super::{BackgroundTask, Partition, PartitionError, State};
use crate::disks::free_space::RETRY_INTERVAL;

/// What was said of the partition since it began.
#[derive(Default)]
pub(super) struct GivingUp {
    pub(super) assigned: Option<Assignment>,
}

/// One step, on its way to the disk. It must be seen to its end.
pub(crate) type GivingUpStep = Pin<Box<dyn Future<Output = Result<StepDone, StorageError>> + Send>>;

/// What a step has done.
pub(crate) enum StepDone {
    Kept(AnewKept),
    Settled(Settled),
    /// There was no space for the second step.
    NotSettled(StorageError),
}

impl<H: Host> Partition<H> {
    /// Sets about it, unless the log is about to begin elsewhere: then the leader says it again.
    pub(super) fn give_up(&self, state: &mut State<H>, to: Offset) {
        if state.is_start_moving() || state.giving_up.is_some() || state.is_given_up {
            return;
        }
        state.giving_up = Some(GivingUp::default());
        let pending = state.log.begin_anew_at(to);
        self.go_on(Box::pin(async move { pending.run().await.map(StepDone::Kept) }));
    }

    /// A step is done, or could not be.
    pub(crate) fn given_up(&self, done: Result<StepDone, StorageError>) -> Result<(), PartitionError> {
        let mut state = self.state.lock();
        if state.is_given_up {
            state.giving_up = None;
            return Ok(());
        }
        match done {
            Ok(StepDone::Kept(kept)) => {
                let settling = match state.log.finish_anew(kept.clone()) {
                    Err(error) if error.is_for_want() => return self.retry(error, async { Ok(StepDone::Kept(kept)) }),
                    settling => settling?,
                };
                self.host.witness(Event::LogBegunAnew { partition: self.id, to: state.log.start() });
                self.step(&mut state, Input::BegunAnew)?;
                self.go_on(Box::pin(settle::<H>(settling)));
                Ok(())
            }
            Ok(StepDone::Settled(settled)) => {
                state.log.settled(settled);
                self.is_over(&mut state)
            }
            Ok(StepDone::NotSettled(error)) => self.retry(error, settle::<H>(state.log.begin_settling())),
            // There was no room to say so: all is as it was, and the leader says it again.
            Err(error) if error.is_for_want() => self.is_over(&mut state).and(Err(error.into())),
            Err(error) => Err(error.into()),
        }
    }

    fn is_over(&self, state: &mut MutexGuard<'_, State<H>>) -> Result<(), PartitionError> {
        wake(&mut state.start_watchers);
        state.fetches.tell(Change::Start);
        match state.giving_up.take().and_then(|giving_up| giving_up.assigned) {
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
        step: impl Future<Output = Result<StepDone, StorageError>> + Send + 'static,
    ) -> Result<(), PartitionError> {
        let host = self.host.clone();
        self.go_on(Box::pin(async move {
            host.sleep(RETRY_INTERVAL).await;
            step.await
        }));
        Err(error.into())
    }

    fn go_on(&self, step: GivingUpStep) {
        // Whoever gives the partition up waits for it.
        let turn = self.starting.clone().try_lock_owned();
        let step = async move {
            let _turn = turn;
            step.await
        };
        let _node_stops = self.background.send(BackgroundTask::GiveUp(self.id, Box::pin(step)));
    }
}

async fn settle<H: Host>(settling: PendingSettling<H::Disk>) -> Result<StepDone, StorageError> {
    match settling.run().await {
        Err(error) if error.is_for_want() => Ok(StepDone::NotSettled(error)),
        settled => settled.map(StepDone::Settled),
    }
}
