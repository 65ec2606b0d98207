//! Opens the files of a log together with the records that only the journal has after a power loss.

use std::io;
use std::path::{Path, PathBuf};

use host::Disk;
use model::Offset;
use storage::journal::{self, ReplayedDisk, ReplayedFile};
use storage::repair::{BadSectors, Loss, Survey};

use super::read_only::ReadOnly;
use super::read_only_disk::ReadOnlyDisk;

pub(crate) type LogReader = ReplayedFile<ReadOnly>;

pub(crate) struct ReplayedLog {
    disk: ReplayedDisk<ReadOnlyDisk>,
    directory: PathBuf,
    /// Why the log may lack records of the journal.
    pub(crate) journal_fault: Option<String>,
}

impl ReplayedLog {
    /// `path` is a log's directory or one of its files.
    pub(crate) fn at(path: &Path) -> ReplayedLog {
        let path = Path::new(".").join(path);
        let directory = if path.is_dir() { &path } else { path.parent().unwrap_or(&path) };
        let directory = directory.canonicalize().unwrap_or_else(|_| directory.to_owned());
        let parent = directory.parent().unwrap_or(&directory).to_string_lossy().into_owned();
        let mut log =
            ReplayedLog { disk: ReplayedDisk::without_journal(&ReadOnlyDisk), directory, journal_fault: None };
        // The segments of a running node are complete, and its journal changes while it is read.
        if journal::is_used_by(&ReadOnlyDisk, &log.directory.to_string_lossy()).unwrap_or(false)
            && !ReadOnlyDisk::is_locked(&format!("{parent}/.lock"))
        {
            match ReplayedDisk::new(&ReadOnlyDisk, &parent) {
                Ok(disk) => log.disk = disk,
                Err(error) => log.journal_fault = Some(error.to_string()),
            }
        }
        if let Some((file, position)) = log.disk.damage() {
            log.journal_fault =
                Some(format!("{file}: damaged or missing at byte {position}, so the log may lack records"));
        }
        log
    }

    /// The synced records that a start would find lost. A checksum covers neither the offset nor the leader epoch of a
    /// batch. Nothing for a running node, whose files change, or for a directory that is not a partition's.
    pub(crate) fn losses(&self) -> Vec<Loss> {
        let is_running = ReadOnlyDisk::is_locked(&self.directory.with_file_name(".lock").to_string_lossy());
        if is_running || !self.directory.join("partition.metadata").exists() {
            return Vec::new();
        }
        let survey = Survey::of(&self.disk, &self.directory.to_string_lossy(), Offset::ZERO, BadSectors::Skip);
        survey.map(|survey| survey.losses_above_start()).unwrap_or_default()
    }

    pub(crate) fn open(&self, file: &Path) -> io::Result<LogReader> {
        self.disk.open(&self.directory.join(file.file_name().unwrap_or_default()).to_string_lossy())
    }
}
