//! One step of a move: copies a part of the log, and switches to the copy once that has caught up.

use std::sync::Arc;

use host::{Disk, Host, buggify, on_disk};
use model::PartitionId;
use storage::{CopyError, LogCopy, StorageError};

use super::{Move, Progress};
use crate::disks::{moved_logs, partition_directories};
use crate::replication::ReplicaManager;
use crate::replication::partition::Partition;

/// Each step is synced, so that its writes do not delay other syncs of the disk for long.
pub(super) const STEP_BYTES_MAX: u64 = 8 << 20;

/// What a step has achieved.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The next step can follow at once.
    Continues,
    Waits,
    /// The copy has become the log.
    Switched,
    /// The copy is not needed.
    Ended,
}

impl<H: Host> ReplicaManager<H> {
    /// True if the next step can follow at once.
    pub(super) async fn advance_move(self: &Arc<Self>, id: PartitionId) -> bool {
        let mut running = self.moves.running.clone().lock_owned().await;
        let Some(mut moving) = running.remove(&id) else { return false };
        let replicas = self.clone();
        let destination = self.directories.path(moving.to);
        let stepping = async move {
            let outcome = match replicas.step(&mut moving).await {
                Ok(outcome) => {
                    moving.has_read_error = false;
                    outcome
                }
                Err(error) => replicas.on_copy_error(&mut moving, &error),
            };
            match outcome {
                Outcome::Switched => _ = replicas.moves.progress.lock().remove(&id),
                Outcome::Ended => replicas.end_move(moving).await,
                Outcome::Continues | Outcome::Waits => {
                    let (bytes, end) = moving.copy.as_ref().map_or((0, None), |copy| (copy.bytes(), copy.end()));
                    replicas.moves.progress.lock().insert(id, Progress { to: moving.to, bytes, end });
                    running.insert(id, moving);
                }
            }
            outcome
        };
        on_disk(&self.host, destination, stepping).await != Outcome::Waits
    }

    async fn step(&self, moving: &mut Move<H::Disk>) -> Result<Outcome, CopyError> {
        let (id, image) = (moving.id, self.cluster.image());
        if self.assigned_topic(&image, id).is_none() {
            return Ok(Outcome::Ended);
        }
        if !self.directories.is_online(moving.to) {
            let (file, reason) = (self.directories.path(moving.to).into(), "the log directory is offline".into());
            return Err(CopyError::Destination(StorageError::Failed { file, reason }));
        }
        let Some(partition) = self.partition(id).filter(|_| !self.failed.is_damaged(id)) else {
            return Ok(Outcome::Waits);
        };
        if partition.directory() == moving.to {
            return Ok(Outcome::Ended);
        }
        // Until the metadata has the present directory, the copy may be all that is left of a lost log. And a start can
        // trace only one move that the metadata lacks.
        let available = self.throttles.directories.available_bytes(self.host.now());
        if !self.is_reported_in(&image, id, partition.directory()) || self.has_former_log(id) || available == Some(0) {
            return Ok(Outcome::Waits);
        }
        if moving.copy.is_none() {
            moving.copy = Some(self.begin_copy(moving).await?);
        }
        let step_max = if buggify!(self.host, "a move copied only a few bytes", 0.5) { 2_000 } else { STEP_BYTES_MAX };
        let bytes_max = available.map_or(step_max, |available| step_max.min(available as u64));
        if self.copy_some(&partition, moving, bytes_max).await? {
            self.switch(&partition, moving).await
        } else {
            Ok(Outcome::Continues)
        }
    }

    /// What an earlier process has copied is of unknown age, so the directory starts empty.
    async fn begin_copy(&self, moving: &Move<H::Disk>) -> Result<LogCopy<H::Disk>, CopyError> {
        let (disk, log_directory) = (self.host.disk(), self.directories.path(moving.to));
        let (name, future) = (moving.name(), format!("{log_directory}/{}", moving.future_name()));
        if self.marked_copy(log_directory, &name) == Some(moving.id) {
            disk.create_directory(&future).map_err(failed(&future))?;
            self.delete_unused(moving.to, name.clone(), moving.id).await;
        }
        let mut stale = disk.list(&future).map_err(failed(&future))?.into_iter();
        let remove = || stale.next().map_or(Ok(false), |file| disk.remove(&format!("{future}/{file}")).map(|()| true));
        partition_directories::remove_in_steps(&self.host, remove).await.map_err(failed(&future))?;
        moved_logs::mark(disk, &future).map_err(failed(&future))?;
        partition_directories::claim_as(disk, &future, &name, moving.id.topic).await.map_err(failed(&future))?;
        Ok(LogCopy::new(disk, &future))
    }

    /// True if the copy has caught up.
    async fn copy_some(
        &self,
        partition: &Partition<H>,
        moving: &mut Move<H::Disk>,
        bytes_max: u64,
    ) -> Result<bool, CopyError> {
        let Some(copy) = &mut moving.copy else { return Ok(false) };
        let (step, path) = (partition.plan_copy(copy, bytes_max), self.directories.path(moving.to));
        // A full disk would stop the other replicas on it.
        if self.free_space[moving.to].is_full()
            || self.host.disk().space(path).map_err(failed(path))?.free < step.bytes_left
        {
            return Err(CopyError::Destination(StorageError::Full { file: path.into() }));
        }
        let (is_last, written) = (step.is_last, copy.write(step)?);
        self.throttles.directories.record(self.host.now(), written as usize);
        self.sync_copy(copy).await?;
        Ok(is_last)
    }

    pub(super) async fn sync_copy(&self, copy: &mut LogCopy<H::Disk>) -> Result<(), CopyError> {
        if model::planted!(self.host.planted(), "moved-log-not-synced",
            missing: "A replica that moves to another log directory switches to its copy without syncing it.",
            had: "any program that copies a file and deletes the original",
            breaks: "a power loss after the move loses acknowledged records")
        {
            return Ok(());
        }
        copy.sync().await
    }

    fn on_copy_error(&self, moving: &mut Move<H::Disk>, error: &CopyError) -> Outcome {
        match error {
            CopyError::Source(StorageError::Closed) => return Outcome::Waits,
            // The log may have been truncated during the read.
            CopyError::Source(_) if !std::mem::replace(&mut moving.has_read_error, true) => return Outcome::Continues,
            CopyError::Source(error) => self.handle_error(moving.id, &error.clone().into()),
            CopyError::Destination(_) => {}
        }
        model::reached!("a move between log directories failed");
        tracing::error!(
            partition = moving.name(),
            to = self.directories.path(moving.to),
            %error,
            "cannot move the replica, so it stays where it is; remove the cause and request the move again"
        );
        Outcome::Ended
    }
}

/// An error of the destination's disk.
pub(super) fn failed(path: &str) -> impl Fn(std::io::Error) -> CopyError {
    move |error| CopyError::Destination(StorageError::of(path, &error))
}
