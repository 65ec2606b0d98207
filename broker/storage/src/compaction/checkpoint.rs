//! The offset up to which a log is compacted: `cleaner-offset-checkpoint`, in the log start checkpoint's format.
//!
//! It may lag but never runs ahead: it is renamed into place after the compacted segments, in the same directory, and a
//! truncation below it removes it. If it is damaged, the whole log is compacted again. A repair sets it to
//! the log start offset, so a log that has one may have empty batches, whatever its cleanup policy.

use std::io;

use host::Disk;
use model::Offset;

use super::{Compaction, ExpiringMarkers};
use crate::{Log, StorageError, checkpoint, log_start};

pub(crate) const FILE_NAME: &str = "cleaner-offset-checkpoint";

/// A completed compaction whose checkpoint is written, for [`Log::finish_compaction`].
#[derive(Debug)]
#[must_use = "pass the result back to the log"]
pub struct KeptCompaction {
    end: Offset,
    expiring: ExpiringMarkers,
    truncations: u64,
}

fn path(directory: &str) -> String {
    format!("{directory}/{FILE_NAME}")
}

fn temporary(directory: &str) -> String {
    format!("{directory}/{FILE_NAME}.tmp")
}

/// Reads the checkpoint of a log that spans `start..end`. Removes an invalid one, which could look valid once the log
/// has grown.
pub(crate) fn read<D: Disk>(disk: &D, directory: &str, start: Offset, end: Offset) -> io::Result<Option<Offset>> {
    let Some(bytes) = checkpoint::read_file(disk, &path(directory))? else { return Ok(None) };
    let compacted = std::str::from_utf8(&bytes).ok().and_then(log_start::from_text);
    match compacted.filter(|&compacted| compacted <= end) {
        Some(compacted) => Ok(Some(compacted.max(start))),
        None => {
            tracing::warn!(directory, "invalid cleaner checkpoint; the whole log will be compacted again");
            disk.remove(&path(directory))?;
            Ok(None)
        }
    }
}

impl<D: Disk> Compaction<D> {
    /// Writes the checkpoint to a temporary file. Call it after the last swap.
    ///
    /// # Errors
    /// `Full` if there is no space: the log is compacted, but its checkpoint lags. Others are final.
    pub async fn keep(self) -> Result<KeptCompaction, StorageError> {
        self.failure.check()?;
        // The log will forget aborted transactions whose records were removed. A power loss must not restore those.
        let synced = self.disk.sync_directory(&self.directory).await;
        synced.map_err(|error| self.failure.note(&self.directory, &error))?;
        let path = temporary(&self.directory);
        let written = checkpoint::write_temporary(&self.disk, &path, log_start::to_text(self.end).as_bytes()).await;
        written.map_err(|error| self.failure.fail_unless_resource_shortage(&path, &error))?;
        Ok(KeptCompaction { end: self.end, expiring: self.passed.expiring, truncations: self.truncations })
    }
}

impl<D: Disk> Log<D> {
    /// Installs the cleaner checkpoint, unless the log was truncated meanwhile.
    ///
    /// # Errors
    /// As for [`Compaction::keep`].
    pub fn finish_compaction(&mut self, kept: KeptCompaction) -> Result<(), StorageError> {
        self.may_change()?;
        if kept.truncations != self.truncations {
            return Ok(());
        }
        let (from, to) = (temporary(&self.directory), path(&self.directory));
        self.directory_changes += 1;
        self.disk.rename(&from, &to).map_err(|error| self.failure.fail_unless_resource_shortage(&to, &error))?;
        self.compacted = Some(kept.end);
        self.expiring_markers = kept.expiring;
        self.producers.forget_aborted_below(kept.end);
        Ok(())
    }

    /// Removes the files of a compaction that has ended early. What remains is removed at the next start.
    pub fn abandon_compaction(&self) {
        let names = crate::files::list(&self.disk, &self.directory).unwrap_or_default();
        for name in names.iter().filter(|name| name.ends_with(super::UNFINISHED)) {
            let _or_at_the_next_start = self.disk.remove(&format!("{}/{name}", self.directory));
        }
    }

    /// Removes the cleaner checkpoint if a truncation to `end` reaches below it.
    pub(crate) fn forget_compaction_from(&mut self, end: Offset) -> Result<(), StorageError> {
        if self.compacted.is_some_and(|compacted| end < compacted) {
            model::reached!("a truncation reached below what was compacted");
            self.compacted = None;
            self.remove(&path(&self.directory))?;
        }
        Ok(())
    }
}
