//! Finding and repairing damaged batches in an open log. `storage/holes` describes the steps.

use bytes::Bytes;
use host::{Disk, File, Host};
use model::sorted::SortedSet;
use model::{LeaderEpoch, Offset};
use storage::StorageError;
use storage::holes::{Hole, Scan, Scanned, Wanted};

use super::{Partition, PartitionError, State};

impl<H: Host> Partition<H> {
    pub(crate) fn begin_scan(&self, from: Offset) -> Option<Scan<<H::Disk as Disk>::File>> {
        Some(self.lock()).filter(|state| !state.is_removed)?.log.begin_scan(from)
    }

    pub(crate) fn hole_at(&self, scanned: Scanned) -> Option<(Hole, StorageError)> {
        Some(self.lock()).filter(|state| !state.is_removed)?.log.hole_at(scanned)
    }

    /// True if the log refuses every read and write, so that no copy of a batch helps.
    pub(crate) fn has_failed(&self) -> bool {
        self.lock().log.has_failed()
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

    /// True if the record before `end` is not deleted, and the log lacks it or has one of another epoch there.
    pub(crate) fn lacks(&self, end: Offset, epoch: LeaderEpoch) -> bool {
        let log = &self.lock().log;
        log.start() < end && (log.end() < end || log.epochs().epoch_at(end.plus(-1)) != Some(epoch))
    }

    /// The segment that the log appends to, if its name is gone, or belongs to a copy that lacks the latest batches.
    pub(crate) fn removed_active_segment(&self) -> Option<String> {
        let is_gone = |(path, length): &(String, u64)| match self.host.disk().open(path) {
            Ok(file) => file.length().is_ok_and(|found| found < *length),
            Err(error) => error.kind() == std::io::ErrorKind::NotFound,
        };
        let active =
            |state: &State<H>| state.log.segment_files().next_back().map(|(path, length)| (path.into(), length));
        let before = active(&self.lock())?;
        // The log may have removed it in the meantime.
        let state = Some(is_gone(&before).then(|| self.lock())?).filter(|state| state.keeps_its_files())?;
        active(&state).filter(is_gone).map(|(path, _)| path)
    }

    /// The first of its segments whose name is gone.
    pub(crate) fn removed_segment(&self) -> Option<String> {
        let first_gone = |paths: Vec<String>| {
            let names: SortedSet<String> = match self.host.disk().list(paths.first()?.rsplit_once('/')?.0) {
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => SortedSet::new(),
                names => names.ok()?.into_iter().collect(),
            };
            paths.into_iter().find(|path| path.rsplit('/').next().is_some_and(|name| !names.contains(name)))
        };
        let paths = |state: &State<H>| state.log.segment_files().map(|(path, _)| path.to_owned()).collect();
        let before = paths(&self.lock());
        first_gone(before)?;
        first_gone(paths(&*Some(self.lock()).filter(|state| state.keeps_its_files())?))
    }
}

impl<H: Host> State<H> {
    fn keeps_its_files(&self) -> bool {
        !self.is_removed && !self.is_switching && self.reset.is_none() && !self.is_start_moving()
    }
}
