//! What a server has not synced, and a power loss that discards it.
//!
//! Fault model. A sync covers what was written before it began, and counts once it has returned. A power loss cuts each
//! file to its length at the last sync, and puts back the bytes that `pwrite` has overwritten since. Everything else
//! survives, as it may on a real disk: new, renamed and removed names, truncations, and what was overwritten through
//! `write` or a memory map. So no synced byte is ever discarded.

use std::collections::BTreeMap;
use std::fs::{File, Metadata};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The files below one directory. It outlives the processes, because a crash leaves the page cache as it is.
#[derive(Debug)]
pub struct Disk {
    directory: PathBuf,
    /// A file that is missing here has never been synced.
    files: BTreeMap<FileId, FileState>,
    /// Orders writes, truncations and syncs.
    step: u64,
    /// Why a sync may have gone unnoticed.
    unobserved: Option<String>,
}

/// The creation time tells a file from an earlier one with its inode number.
type FileId = (u64, u64, Option<SystemTime>);

#[derive(Debug, Default)]
struct FileState {
    synced_length: u64,
    /// The step at which the last sync began.
    synced_at: u64,
    /// It was opened with `O_SYNC` or `O_DSYNC`.
    is_written_through: bool,
    /// The step, the position and the old bytes of each overwrite that is not synced.
    overwritten: Vec<(u64, u64, Vec<u8>)>,
    /// Open while there are such bytes, so that no other file gets the inode number.
    open: Option<File>,
}

/// A sync that has begun: its step, and the length of each file then.
#[derive(Debug)]
pub(crate) struct Sync(u64, Vec<(FileId, u64)>);

impl Disk {
    pub fn new(directory: PathBuf) -> Disk {
        Disk { directory, files: BTreeMap::new(), step: 0, unobserved: None }
    }

    /// Discards what is not synced, and returns how many bytes that were. No process may be running.
    ///
    /// # Errors
    /// If a file cannot be changed, or if the process could sync without the tracer's knowledge.
    pub fn lose_power(&mut self) -> io::Result<u64> {
        if let Some(reason) = &self.unobserved {
            return Err(io::Error::other(reason.clone()));
        }
        let mut discarded = 0;
        for (path, metadata) in files_below(&self.directory) {
            let state = self.files.remove(&id(&metadata)).unwrap_or_default();
            let length = state.synced_length.min(metadata.len());
            if state.is_written_through || length == metadata.len() && state.overwritten.is_empty() {
                continue;
            }
            let file = File::options().write(true).open(path)?;
            for (_, position, bytes) in state.overwritten.iter().rev().filter(|(_, position, _)| *position < length) {
                file.write_all_at(bytes, *position)?;
                discarded += (bytes.len() as u64).min(length - position);
            }
            file.set_len(length)?;
            discarded += metadata.len() - length;
        }
        self.sync_all();
        Ok(discarded)
    }

    /// Counts everything as synced that is there now.
    pub fn sync_all(&mut self) {
        self.files.clear();
        let sync = self.begin_sync_of_all();
        self.end_sync(sync);
    }

    pub(crate) fn begin_sync_of_all(&mut self) -> Sync {
        let files = files_below(&self.directory);
        Sync(self.next_step(), files.iter().map(|(_, metadata)| (id(metadata), metadata.len())).collect())
    }

    pub(crate) fn begin_sync(&mut self, file: &Path) -> Sync {
        Sync(self.next_step(), regular(file).iter().map(|metadata| (id(metadata), metadata.len())).collect())
    }

    pub(crate) fn end_sync(&mut self, Sync(step, files): Sync) {
        for (id, length) in files {
            let state = self.files.entry(id).or_default();
            // Syncs of one file can end in any order.
            if state.synced_at < step {
                (state.synced_at, state.synced_length) = (step, length);
                state.overwritten.retain(|(written_at, ..)| step < *written_at);
                state.open.take_if(|_| state.overwritten.is_empty());
            }
        }
    }

    /// Saves the bytes that a write is about to replace. If they cannot be read, the write survives a power loss.
    pub(crate) fn before_write(&mut self, file: &Path, positions: Range<u64>) {
        let Some(metadata) = regular(file).filter(|metadata| positions.start < metadata.len()) else { return };
        let step = self.next_step();
        let state = self.files.entry(id(&metadata)).or_default();
        state.open = state.open.take().or_else(|| File::open(file).ok());
        let mut bytes = vec![0; (positions.end.min(metadata.len()) - positions.start) as usize];
        if state.open.as_ref().is_some_and(|open| open.read_exact_at(&mut bytes, positions.start).is_ok()) {
            state.overwritten.push((step, positions.start, bytes));
        }
    }

    /// A truncation that began at `step` has succeeded.
    pub(crate) fn after_truncation(&mut self, file: &Path, length: u64, step: u64) {
        let Some(state) = regular(file).and_then(|metadata| self.files.get_mut(&id(&metadata))) else { return };
        if state.synced_at < step {
            state.synced_length = state.synced_length.min(length);
        }
    }

    pub(crate) fn write_through(&mut self, file: &Path) {
        if let Some(metadata) = regular(file) {
            self.files.entry(id(&metadata)).or_default().is_written_through = true;
        }
    }

    pub(crate) fn cannot_observe(&mut self, call: &str) {
        self.unobserved.get_or_insert_with(|| format!("the process uses {call}, whose syncs cannot be observed"));
    }

    pub(crate) fn next_step(&mut self) -> u64 {
        self.step += 1;
        self.step
    }
}

fn id(metadata: &Metadata) -> FileId {
    (metadata.dev(), metadata.ino(), metadata.created().ok())
}

fn regular(file: &Path) -> Option<Metadata> {
    file.metadata().ok().filter(Metadata::is_file)
}

/// It follows no symbolic link, so nothing outside of the directory is changed.
fn files_below(directory: &Path) -> Vec<(PathBuf, Metadata)> {
    let (mut files, mut directories) = (Vec::new(), vec![directory.to_owned()]);
    while let Some(directory) = directories.pop() {
        for entry in directory.read_dir().into_iter().flatten().flatten() {
            match entry.metadata() {
                Ok(metadata) if metadata.is_dir() => directories.push(entry.path()),
                Ok(metadata) if metadata.is_file() => files.push((entry.path(), metadata)),
                _ => {}
            }
        }
    }
    files
}
