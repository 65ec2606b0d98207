//! Auto-commits that do not hold up a poll, as in Java. One is in flight at a time, and none is retried.

use std::collections::BTreeMap;

use host::{Host, Task, spawn};
use tokio::sync::oneshot;

use super::{Coordinator, GroupConsumer, GroupOffset};
use crate::TopicPartition;

/// The connection, for the next commit, and the offsets if they were committed.
type Outcome<H> = (Coordinator<H>, BTreeMap<TopicPartition, GroupOffset>);

pub(super) struct BackgroundCommit<H: Host> {
    outcome: oneshot::Receiver<Outcome<H>>,
    _task: Task,
}

impl<H: Host> GroupConsumer<H> {
    /// Does nothing while the last one is in flight.
    pub(super) fn commit_in_background(&mut self) {
        let mut coordinator = match self.background_commit.as_mut().map(|last| last.outcome.try_recv()) {
            Some(Ok((coordinator, committed))) => {
                self.note_committed(&committed);
                coordinator
            }
            Some(Err(_)) => return,
            None => self.coordinator.sibling(),
        };
        let (mut offsets, member, instance) = (self.uncommitted(), self.member(), self.config.instance.clone());
        let (sender, outcome) = oneshot::channel();
        let task = spawn(&self.host, async move {
            let is_committed = match member {
                Ok(by) if !offsets.is_empty() => {
                    coordinator.commit_once(&by, instance.as_deref(), &offsets).await.is_ok()
                }
                Ok(_) | Err(_) => false,
            };
            offsets.retain(|_, _| is_committed);
            // The consumer may have been dropped.
            let _ = sender.send((coordinator, offsets));
        });
        self.background_commit = Some(BackgroundCommit { outcome, _task: task });
    }

    /// A later commit must not overtake it.
    pub(super) async fn finish_background_commit(&mut self) {
        if let Some(mut last) = self.background_commit.take()
            && let Ok((_, committed)) = (&mut last.outcome).await
        {
            self.note_committed(&committed);
        }
    }
}
