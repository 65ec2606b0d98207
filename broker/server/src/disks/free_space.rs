//! Free space on the disks of the log directories, and what happens when one is full.
//!
//! Each directory has a reserve file that only takes up space. When the disk fills up, the file is deleted, which
//! leaves space for the writes that free more: new log start offsets, checkpoints and metadata. Until the reserve fits
//! again, the directory accepts no records, retention runs at once, and deletions do not wait for
//! `log.segment.delete.delay.ms`. Leaders that cannot write hand their partitions over to replicas that can
//! (`replication/failed_replicas`).
//!
//! The free space that a disk reports proves nothing: a quota or the inodes may be exhausted. So a disk stops being
//! full only when the reserve and a second file of its size can be written.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use host::{Disk, File};
use model::{Bug, Planted};
use parking_lot::Mutex;
use storage::StorageError;
use tokio::sync::watch;

/// How often free space is measured.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The reserve is at most this part of the disk.
const SHARE_MAX: u64 = 100;
/// A reserve that is smaller holds nothing: then there is none.
const RESERVE_BYTES_MIN: u64 = 16 << 10;
/// A disk counts as full when this part of the reserve is all that is left beside it.
const LEFT_SHARE: u64 = 4;
/// The size of each write to the reserve file.
const CHUNK_BYTES: usize = 1 << 20;

/// How soon a partition repeats a step that cannot be taken back and lacked space.
pub(crate) const RETRY_INTERVAL: Duration = CHECK_INTERVAL;

const FILE: &str = ".reserve";
/// Written and removed again, to test for space.
const PROBE_FILE: &str = ".reserve.probe";

/// Frees the reserve of a directory that is not in use yet.
pub(super) fn release_reserve(disk: &impl Disk, directory: &str) {
    let _there_is_none = disk.remove(&format!("{directory}/{FILE}"));
}

/// The free space of one log directory's disk.
pub(crate) struct FreeSpace<D: Disk> {
    disk: D,
    directory: String,
    /// Bytes that are kept; zero: none.
    reserve: u64,
    /// The reserve file exists.
    has_reserve: AtomicBool,
    is_full: watch::Sender<bool>,
    /// Held while the reserve or the probe is open for a write: an open file keeps its space when it is removed.
    writing: Mutex<()>,
    /// For the directory of the metadata log: all others of the node.
    pub(crate) others: OnceLock<Vec<Arc<FreeSpace<D>>>>,
}

impl<D: Disk> FreeSpace<D> {
    /// The reserve is written by the first [`FreeSpace::measure`].
    pub(crate) fn new(disk: &D, directory: &str, reserve_bytes_max: u64) -> FreeSpace<D> {
        let total = disk.space(directory).map_or(0, |space| space.total);
        let reserve = Some(reserve_bytes_max.min(total / SHARE_MAX)).filter(|&bytes| RESERVE_BYTES_MIN <= bytes);
        FreeSpace {
            disk: disk.clone(),
            directory: directory.into(),
            reserve: reserve.unwrap_or(0),
            has_reserve: AtomicBool::new(false),
            is_full: watch::Sender::new(false),
            writing: Mutex::new(()),
            others: OnceLock::new(),
        }
    }

    pub(crate) fn directory(&self) -> &str {
        &self.directory
    }

    pub(crate) fn is_full(&self) -> bool {
        *self.is_full.borrow()
    }

    pub(crate) fn watch_is_full(&self) -> watch::Receiver<bool> {
        self.is_full.subscribe()
    }

    /// Resolves when the disk is full.
    pub(crate) async fn until_full(&self) {
        // It lives as long as this does.
        let _ = self.watch_is_full().wait_for(|is_full| *is_full).await;
    }

    /// Checks that records may be written.
    ///
    /// # Errors
    /// `Full`: the remaining space is for the writes that free more.
    pub(crate) fn check(&self) -> Result<(), StorageError> {
        if self.is_full() { Err(StorageError::Full { file: self.directory.clone() }) } else { Ok(()) }
    }

    /// Marks the disk as full and deletes the reserve, so that a write that cannot wait may be retried.
    pub(crate) fn mark_full(&self) {
        if self.is_full.send_replace(true) {
            return;
        }
        model::reached!("a disk was full");
        tracing::error!(
            directory = self.directory,
            "the disk is full; rejecting writes to this directory until space is freed"
        );
        self.remove_files();
    }

    /// Like [`FreeSpace::mark_full`], for a write that cannot wait: it also frees the space that a probe is holding.
    pub(crate) fn release(&self) {
        self.mark_full();
        self.remove_files();
    }

    /// The last resort of the metadata log. Another directory may be on the same disk, and its records may have taken
    /// the space that this one has released.
    pub(crate) fn release_others(&self) {
        self.others.get().into_iter().flatten().for_each(|other| other.release());
    }

    /// A write of one of them that is under way then fails with `NotFound`.
    fn remove_files(&self) {
        let _writing = self.writing.lock();
        self.has_reserve.store(false, Ordering::Relaxed);
        for name in [FILE, PROBE_FILE] {
            let _there_may_be_none = self.disk.remove(&self.path(name));
        }
    }

    /// Measures the free space. True if the disk was full and no longer is.
    pub(crate) async fn measure(&self, planted: Planted) -> bool {
        let Ok(space) = self.disk.space(&self.directory) else { return false };
        if !self.is_full() {
            let has_reserve = self.has_reserve.load(Ordering::Relaxed) || self.take_reserve(0).await;
            if !has_reserve || space.free <= self.reserve / LEFT_SHARE {
                self.mark_full();
            }
            return false;
        }
        // Records must fit beside the reserve, or the disk would be full again at once.
        let spare = self.reserve.max(RESERVE_BYTES_MIN);
        let probe = if planted.has(Bug::FreeSpaceTrusted) { 0 } else { spare };
        let has_space = 2 * spare <= space.free && self.take_reserve(probe).await;
        if has_space {
            model::reached!("a disk that was full had room again");
            tracing::info!(
                directory = self.directory,
                free_bytes = space.free,
                "the disk has room again; accepting writes"
            );
            self.is_full.send_replace(false);
        }
        has_space
    }

    /// False if the reserve and `spare` more bytes do not fit. Other disk errors are left for the partitions to notice.
    async fn take_reserve(&self, spare: u64) -> bool {
        // Before the writes, so that a release meanwhile is not forgotten.
        self.has_reserve.store(true, Ordering::Relaxed);
        let Err(error) = self.write_reserve(spare).await else { return true };
        // A full disk was reported already, and is tested every second.
        if !self.is_full() {
            let (directory, bytes) = (&self.directory, self.reserve);
            tracing::warn!(
                directory,
                bytes,
                %error,
                "cannot write the reserve file; if the disk has a quota, it must be well above log.dir.reserve.bytes"
            );
        }
        self.remove_files();
        let was_released = error.kind() == io::ErrorKind::NotFound && self.is_full();
        let is_taken = !was_released && !matches!(StorageError::of(&self.directory, &error), StorageError::Full { .. });
        self.has_reserve.store(is_taken, Ordering::Relaxed);
        is_taken
    }

    /// Makes the file, unless an earlier process left it, and tests that `spare` bytes fit beside it.
    async fn write_reserve(&self, spare: u64) -> io::Result<()> {
        let (path, probe) = (self.path(FILE), self.path(PROBE_FILE));
        let _a_crash_may_have_left_it = self.disk.remove(&probe);
        let is_there = self.disk.open(&path).and_then(|file| file.length()).unwrap_or(0) == self.reserve;
        if !is_there {
            let _there_may_be_none = self.disk.remove(&path);
            self.fill(&path, self.reserve)?;
        }
        if 0 < spare {
            self.fill(&probe, spare)?;
            self.disk.remove(&probe)?;
        }
        if is_there || self.reserve == 0 {
            return Ok(());
        }
        self.disk.open(&path)?.sync().await?;
        self.disk.sync_directory(&self.directory).await
    }

    /// Creates a file of so many bytes; none for zero.
    fn fill(&self, path: &str, bytes: u64) -> io::Result<()> {
        for position in (0..bytes).step_by(CHUNK_BYTES) {
            let chunk = noise(position, (bytes - position).min(CHUNK_BYTES as u64) as usize);
            let _writing = self.writing.lock();
            let file = if position == 0 { self.disk.create(path) } else { self.disk.open(path) }?;
            file.write_at(position, &chunk)?;
        }
        Ok(())
    }

    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.directory)
    }
}

/// Incompressible bytes: zeros would take no space on some file systems.
fn noise(seed: u64, length: usize) -> Vec<u8> {
    let mut state = seed | 1;
    let words = std::iter::repeat_with(|| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_le_bytes()
    });
    words.flatten().take(length).collect()
}
