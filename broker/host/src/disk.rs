//! The disk interface: files and directories, with a distinction between written and durable.
//!
//! Paths are relative to the host's root and use `/`.

use std::fmt;
use std::future::Future;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use model::Timestamp;

use crate::FileRange;

/// A disk is stalled while a call other than a sync has waited this long for it.
pub const STALLED_AFTER: Duration = Duration::from_secs(2);

/// The files of one host. Cheap to clone.
///
/// Fault model: a process crash keeps all writes; a power loss keeps synced data, the entries of synced directories,
/// and any subset of the rest, in sectors. After a failed sync the unsynced bytes are in doubt for good.
pub trait Disk: Clone + Send + Sync + 'static {
    /// An open file of this disk.
    type File: File;

    /// Opens a file that exists, for reading and writing. `NotFound` if there is none.
    fn open(&self, path: &str) -> io::Result<Self::File>;

    /// Creates an empty file. `AlreadyExists` if there is one.
    fn create(&self, path: &str) -> io::Result<Self::File>;

    /// Creates a directory and its parents. Succeeds if it already exists.
    fn create_directory(&self, path: &str) -> io::Result<()>;

    /// Names in a directory, sorted. `NotFound` if there is no such directory.
    fn list(&self, path: &str) -> io::Result<Vec<String>>;

    /// Renames `from` to `to`, replacing any existing file.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file. The removal is durable after [`Disk::sync_directory`].
    fn remove(&self, path: &str) -> io::Result<()>;

    /// Removes a directory and all in it.
    fn remove_directory(&self, path: &str) -> io::Result<()>;

    /// Makes creations, renames and removals in this directory durable. The host is responsible for the durability of
    /// the ancestors of its configured directories.
    fn sync_directory(&self, path: &str) -> impl Future<Output = io::Result<()>> + Send;

    /// The same for this directory and every directory below it, in one go.
    fn sync_names_below(&self, path: &str) -> impl Future<Output = io::Result<()>> + Send;

    /// The total and free space of this directory's device.
    fn space(&self, directory: &str) -> io::Result<Space>;

    /// A number that is stable for this file or directory and differs for a copy. None if the file system has none.
    fn identity(&self, _path: &str) -> Option<u64> {
        None
    }

    /// The process's open file budget. Exceeding it may fail with [`TooManyFiles`].
    fn open_files(&self) -> OpenFiles {
        OpenFiles { limit: u64::MAX, left: usize::MAX }
    }

    /// True while a call has waited for the disk of this directory for [`STALLED_AFTER`].
    fn is_stalled(&self, _directory: &str) -> bool {
        false
    }

    /// How long the oldest running call to the disk of this directory has taken so far. Syncs count too.
    fn longest_wait(&self, _directory: &str) -> Duration {
        Duration::ZERO
    }

    /// Runs `wait`, which waits for a mutex whose holder may be waiting for a disk. It blocks only the calling task.
    fn wait_for_mutex<T>(&self, wait: impl FnOnce() -> T) -> T {
        wait()
    }

    /// Tells a trial that the caller has taken a mutex that is held during calls on `directory`.
    fn witness_mutex(&self, _directory: &str) {}

    /// Takes the lock named `path` until the guard is dropped or the process dies.
    ///
    /// # Errors
    /// `WouldBlock` if another process holds it.
    fn lock(&self, path: &str) -> io::Result<Box<dyn Send + Sync>>;
}

/// How many files and connections a process may have open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenFiles {
    /// The process's limit of file descriptors (`ulimit -n`).
    pub limit: u64,
    /// How many more files may be held open long-term. Short-lived files, connections and the next files of open logs
    /// have separate reserves.
    pub left: usize,
}

/// The process has reached its limit of open files and connections. Wrapped in an [`io::Error`] of kind
/// `QuotaExceeded`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TooManyFiles {
    /// The process's limit of file descriptors (`ulimit -n`).
    pub limit: u64,
}

impl TooManyFiles {
    /// Extracts this cause from an I/O error.
    pub fn of(error: &io::Error) -> Option<TooManyFiles> {
        error.get_ref()?.downcast_ref().copied()
    }
}

impl fmt::Display for TooManyFiles {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let limit = self.limit;
        write!(
            formatter,
            "the limit of {limit} open files and connections is reached: raise it (LimitNOFILE= in systemd, --ulimit \
             nofile= in Docker, ulimit -n in a shell) and restart the process"
        )
    }
}

impl std::error::Error for TooManyFiles {}

impl From<TooManyFiles> for io::Error {
    fn from(too_many: TooManyFiles) -> io::Error {
        io::Error::new(io::ErrorKind::QuotaExceeded, too_many)
    }
}

/// The total and writable bytes of a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// The capacity in bytes.
    pub total: u64,
    /// The bytes that can still be written.
    pub free: u64,
}

/// An open file; clones share it. Positional, so that readers and the one writer need no lock.
pub trait File: Clone + Send + Sync + 'static {
    /// Fills `buffer` from `position`, up to the end of the file. Returns the bytes read; zero at or past the end.
    fn read_at(&self, position: u64, buffer: &mut [u8]) -> io::Result<usize>;

    /// Writes all of `bytes` at `position`, extending the file where needed.
    fn write_at(&self, position: u64, bytes: &[u8]) -> io::Result<()>;

    /// `length` bytes from `position` on, for [`Writer::send_file`](crate::Writer::send_file). None where a file cannot
    /// be sent without being read.
    fn range(&self, _position: u64, _length: usize) -> Option<FileRange> {
        None
    }

    /// The size in bytes, including writes that are not synced yet.
    fn length(&self) -> io::Result<u64>;

    /// The wall-clock modification time, if the host records it.
    fn modified(&self) -> Option<Timestamp> {
        None
    }

    /// Truncates the file, or extends it with zeros.
    fn set_length(&self, length: u64) -> io::Result<()>;

    /// Makes every byte written before the call durable.
    ///
    /// # Errors
    /// Final: what was not synced before may be lost, and a later sync that succeeds proves nothing about it.
    fn sync(&self) -> impl Future<Output = io::Result<()>> + Send;

    /// Writes `bytes` at `position` and syncs the file, without queueing behind the syncs of other files. It is meant
    /// for the journal: on each disk one call runs at a time, and nothing else uses the file meanwhile. It is cheapest
    /// if the position, the length and the address of the bytes are multiples of [`BLOCK_BYTES`].
    ///
    /// # Errors
    /// Those of [`File::write_at`] and [`File::sync`].
    fn write_and_sync(&self, position: u64, bytes: Bytes) -> impl Future<Output = Result<(), NotDurable>> + Send {
        async move {
            self.write_at(position, &bytes).map_err(NotDurable::Write)?;
            self.sync().await.map_err(NotDurable::Sync)
        }
    }
}

/// The unit in which the bytes of [`File::write_and_sync`] can go straight to the device.
pub const BLOCK_BYTES: usize = 4 << 10;

/// The step of [`File::write_and_sync`] that failed.
#[derive(Debug)]
pub enum NotDurable {
    /// The write failed, possibly after a part of the bytes.
    Write(io::Error),
    /// The sync failed, so the bytes may be lost.
    Sync(io::Error),
}
