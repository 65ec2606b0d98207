//! Keeps what is left of a damaged log: repairs it in place (`storage/repair`), or sets its records aside.

use std::io;

use host::{Disk, File};
use model::{LeaderEpoch, Offset, PartitionId, TopicId};
use roles::controller::Image;
use storage::StorageError;
use storage::inspect::LogFile;
use storage::repair::{Loss, Survey, TornTail};

use super::{partition_directories, set_aside};

/// The directory of a partition whose log is not open.
#[derive(Clone)]
pub(crate) struct ClosedLog<D> {
    pub(crate) disk: D,
    pub(crate) log_directory: String,
    pub(crate) name: String,
    pub(crate) topic: TopicId,
    /// The object store has the records below this offset.
    pub(crate) uploaded_end: Offset,
}

/// The end of a partition's records in the object store. Zero if it is not tiered.
pub(crate) fn uploaded_end(image: &Image, id: PartitionId) -> Offset {
    image.remote_logs().get(&id).filter(|remote| remote.is_enabled).map_or(Offset::ZERO, |remote| remote.end)
}

/// Says what a log has lost, and whether the object store has it.
pub(crate) fn describe(loss: &Loss, uploaded_end: Offset) -> String {
    if loss.offsets.is_empty() || uploaded_end <= loss.offsets.start {
        return loss.to_string();
    }
    format!("{loss} from this log, but consumers get those below offset {uploaded_end} from the object store")
}

impl<D: Disk> ClosedLog<D> {
    pub(crate) fn path(&self) -> String {
        format!("{}/{}", self.log_directory, self.name)
    }

    /// A sentence for each loss. Damage below the log start offset is none, because those records were deleted.
    pub(crate) fn describe_losses(&self, survey: &Survey<impl Disk>) -> Vec<String> {
        let is_deleted = |loss: &Loss| !loss.offsets.is_empty() && loss.offsets.end <= survey.start();
        survey.losses().iter().filter(|loss| !is_deleted(loss)).map(|loss| describe(loss, self.uploaded_end)).collect()
    }

    /// Sets the damaged bytes aside, which also leaves a record of the loss, and repairs the log. If the partition has
    /// several `replicas`, the lost offsets are withheld from consumers.
    pub(crate) async fn repair(&self, survey: Survey<D>, replicas: usize) -> Result<(), StorageError> {
        let mut findings = self.describe_losses(&survey);
        findings.extend(survey.has_torn_tail().then(|| "intact batches followed an incomplete write".into()));
        let reason = format!("{} was damaged: {}", self.name, findings.join("; "));
        // An earlier attempt may have failed after this step.
        let entries = set_aside::list(&self.disk, &self.log_directory).unwrap_or_default();
        if !findings.is_empty() && (survey.has_torn_tail() || entries.iter().all(|entry| entry.reason != reason)) {
            let directory = self.new_entry(&reason).await?;
            survey.save(&directory).await.inspect_err(|_| self.discard(&directory))?;
            tracing::error!(
                directory,
                "{reason}. The damaged bytes were set aside (see `broker set-aside list`); repairing the log"
            );
        }
        let failed = |error| StorageError::of(&self.path(), &error);
        partition_directories::renew_claim(&self.disk, &self.path(), self.topic).await.map_err(failed)?;
        if 1 < replicas { survey.withhold_losses() } else { survey.accept_losses() }.map_err(failed)?;
        survey.repair().await
    }

    /// Keeps the intact batches that opening the log would cut with a torn write. If they are known to be `committed`,
    /// by the end offset and last epoch of such records, the log counts as damaged. Otherwise the last copy sets them
    /// aside.
    pub(crate) async fn keep_torn_tail(
        &self,
        committed: Option<(Offset, LeaderEpoch)>,
        is_last_copy: bool,
    ) -> Result<(), StorageError> {
        let Some(tail) = TornTail::find(&self.disk, &self.path())? else { return Ok(()) };
        if committed.map_or(Ok(false), |(end, epoch)| tail.mark_if_committed(end, epoch))? || !is_last_copy {
            return Ok(());
        }
        model::reached!("intact batches after a torn write were set aside");
        let reason = format!(
            "these batches followed invalid bytes at the end of {}. A power loss leaves that of unsynced writes; if \
             the disk is damaged instead, they may have been acknowledged",
            self.name
        );
        let directory = self.new_entry(&reason).await?;
        tail.save(&directory).await.inspect_err(|_| self.discard(&directory))?;
        tracing::warn!(directory, "{reason}. They were set aside: `broker set-aside replay` writes them to a topic");
        Ok(())
    }

    /// The free space that a reset needs, if the disk has less. The old segments stay, and the new copy must leave
    /// room for the other logs.
    pub(crate) fn lacks_space_for_reset(&self) -> Option<u64> {
        let needed = 2 * self.segments().ok()?.iter().filter_map(|(_, length)| *length).sum::<u64>();
        let space = self.disk.space(&self.log_directory).ok()?;
        (0 < space.total && space.free < needed).then_some(needed)
    }

    /// Sets aside the segments of a log that is being reset. `cause` follows the name of the log in the entry's reason.
    pub(crate) async fn save_segments(&self, cause: &str) -> Result<(), StorageError> {
        let (disk, path) = (&self.disk, self.path());
        let failed = |error| StorageError::of(&path, &error);
        let segments = self.segments().map_err(failed)?;
        if segments.iter().all(|(_, length)| *length == Some(0)) {
            return Ok(());
        }
        let reason = format!("{} {cause}, and was replaced by a copy from its leader", self.name);
        let directory = self.new_entry(&reason).await?;
        for (name, _) in &segments {
            disk.rename(&format!("{path}/{name}"), &format!("{directory}/{name}")).map_err(failed)?;
        }
        disk.sync_directory(&directory).await.map_err(failed)?;
        tracing::warn!(
            directory,
            "{reason}. If that one is damaged, `broker set-aside replay` recovers records from here; otherwise delete \
             this directory once the replica is in sync"
        );
        Ok(())
    }

    /// The name of each segment, with its length if that can be read.
    fn segments(&self) -> io::Result<Vec<(String, Option<u64>)>> {
        let path = self.path();
        let length = |name: &str| self.disk.open(&format!("{path}/{name}")).ok()?.length().ok();
        let names = self.disk.list(&path)?.into_iter();
        let names = names.filter(|name| matches!(LogFile::of(name), Some(LogFile::Segment(_))));
        Ok(names.map(|name| (name.clone(), length(&name))).collect())
    }

    async fn new_entry(&self, reason: &str) -> Result<String, StorageError> {
        let created = set_aside::create(&self.disk, &self.log_directory, &self.name, self.topic, reason).await;
        created.map_err(|error| StorageError::of(&self.log_directory, &error))
    }

    /// Removes an incomplete copy. The log still has all of it.
    fn discard(&self, directory: &str) {
        let _is_left = self.disk.remove_directory(directory.rsplit_once('/').map_or(directory, |(entry, _)| entry));
    }
}
