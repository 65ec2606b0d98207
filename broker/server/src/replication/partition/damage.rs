//! Finding and repairing damaged batches in an open log. `storage/holes` describes the steps.

use bytes::Bytes;
use host::{Disk, Host};
use model::Offset;
use storage::StorageError;
use storage::holes::{Hole, Scan, Scanned, Wanted};

use super::{Partition, PartitionError};

impl<H: Host> Partition<H> {
    pub(crate) fn begin_scan(&self, from: Offset) -> Option<Scan<<H::Disk as Disk>::File>> {
        Some(self.lock()).filter(|state| !state.is_removed)?.log.begin_scan(from)
    }

    pub(crate) fn hole_at(&self, scanned: Scanned) -> Option<(Hole, StorageError)> {
        Some(self.lock()).filter(|state| !state.is_removed)?.log.hole_at(scanned)
    }

    pub(crate) fn offset_near(&self, error: &StorageError) -> Option<Offset> {
        self.lock().log.offset_near(error)
    }

    /// False if the log has changed, or is moving to another directory.
    pub(crate) async fn fill(&self, hole: &Hole) -> Result<bool, PartitionError> {
        let state = Some(self.lock()).filter(|state| !state.is_removed && !state.is_switching);
        let Some(pending) = state.map_or(Ok(None), |mut state| state.log.fill(hole))? else { return Ok(false) };
        pending.run().await?;
        Ok(true)
    }

    /// The log has no damage any more, so the replica fetches again. False if it is being closed.
    pub(crate) fn on_repaired(&self) -> bool {
        let mut state = self.lock();
        if !state.is_removed {
            (state.is_fetching_paused, state.blocked_followers_in, state.fetched_by) = (false, None, None);
        }
        !state.is_removed
    }

    pub(crate) fn read_copy(&self, wanted: Wanted, bytes_max: usize) -> Result<Bytes, StorageError> {
        self.lock().log.read_copy(wanted, bytes_max)
    }

    /// The file that the log appends to, if that no longer has its name.
    pub(crate) fn removed_file(&self) -> Option<String> {
        let is_gone = |path: &String| {
            self.host.disk().open(path).is_err_and(|error| error.kind() == std::io::ErrorKind::NotFound)
        };
        let path = self.lock().log.active_path().to_owned();
        // The log may have removed it in the meantime.
        let state = is_gone(&path).then(|| self.lock())?;
        let is_in_use = !state.is_removed && !state.is_switching && state.reset.is_none() && !state.is_start_moving();
        Some(state.log.active_path().to_owned()).filter(|path| is_in_use && is_gone(path))
    }
}
