//! Starts the metadata task's disk work: the quorum state, log syncs, snapshots and checkpoints.

use std::pin::Pin;
use std::time::Duration;

use host::Host;
use model::Bug;
use roles::quorum::QuorumState;
use storage::StorageError;

use super::{Active, Done, InFlight, MetadataTask, Persisted};
use crate::cluster::metadata::state_file;

/// How long to wait before retrying a write to a full disk.
const DISK_FULL_BACKOFF: Duration = Duration::from_millis(100);

impl<H: Host> MetadataTask<H> {
    /// Starts the writes and syncs that a step has made necessary.
    pub(super) fn start_pending_io(&mut self) {
        if self.persisting.is_none()
            && let Some((version, state)) = self.to_persist.take()
        {
            self.persisting = Some(self.persist(version, state));
        }
        if self.syncing.is_none()
            && let Some(pending) = self.log.begin_sync()
        {
            self.syncing = Some(Box::pin(pending.run()));
            *self.sync_began.lock() = Some(self.host.now());
        }
        if self.snapshotting.is_none() {
            self.snapshotting = self.next_snapshot_work();
        }
        if self.checkpointing.is_none() && self.history.deadline().is_some_and(|due| due <= self.host.now()) {
            self.checkpointing = Some(Box::pin(self.history.write()));
        }
    }

    fn next_snapshot_work(&mut self) -> InFlight<Result<Done, StorageError>> {
        if let Some(snapshot) = self.to_install.take() {
            return Some(self.snapshots.install(snapshot, self.log.begin_start(snapshot.end)));
        }
        if std::mem::take(&mut self.may_prune)
            && let Some(pruning) = self.snapshots.prune(&self.log)
        {
            return Some(pruning);
        }
        if self.snapshots.is_due() { self.take_snapshot() } else { None }
    }

    fn take_snapshot(&mut self) -> InFlight<Result<Done, StorageError>> {
        let decided = self.active.as_ref().filter(|_| self.host.planted().has(Bug::SnapshotUncommitted));
        let image = decided.map_or(&self.image, Active::image);
        if image.end <= self.snapshots.newest_end() {
            return None;
        }
        let snapshot = self.log.snapshot_at(image.end)?;
        Some(self.snapshots.take(image, snapshot, &self.log))
    }

    fn persist(&self, version: u64, state: QuorumState) -> Pin<Box<dyn Future<Output = Persisted> + Send>> {
        let (host, path, free_space) = (self.host.clone(), self.state_path.clone(), self.log.free_space().clone());
        Box::pin(async move {
            // Nothing is told that is not kept, so this may take as long as it must.
            while let Err(error) = state_file::write(host.disk().clone(), path.clone(), state).await {
                if !matches!(StorageError::of(&path, &error), StorageError::Full { .. }) {
                    return Err(error);
                }
                free_space.mark_full();
                host.sleep(DISK_FULL_BACKOFF).await;
            }
            Ok((version, state))
        })
    }
}
