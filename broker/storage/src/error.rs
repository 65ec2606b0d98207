//! What can go wrong with a log, and whether it is final.

use std::io;
use std::sync::{Arc, OnceLock};

use host::TooManyFiles;
use model::{BatchError, Offset};
use thiserror::Error;

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum StorageError {
    #[error("the disk is full: nothing was written to {file}; free some space and try again")]
    Full { file: String },
    #[error("cannot open {file}: {reason}")]
    TooManyFiles { file: String, reason: TooManyFiles },
    /// Final for this log: every later call returns it. Unsynced data may be lost.
    #[error("I/O error on {file} ({reason}): the log rejects writes until it is reopened")]
    Failed { file: String, reason: String },
    #[error("cannot read {file} at byte {position} ({reason})")]
    Unreadable { file: String, position: u64, reason: String },
    /// Durable bytes are damaged. Truncating them would lose acknowledged records.
    #[error("{file} is damaged at byte {position} ({reason})")]
    Corrupt { file: String, position: u64, reason: String },
    /// The broker cannot parse the records, but consumers may, so the log is left unchanged.
    #[error("cannot compact {file}: the batch at byte {position} has invalid records ({reason})")]
    Uncompactable { file: String, position: u64, reason: String },
    #[error("the log is closed because the broker is shutting down")]
    Closed,
    #[error("cannot append a batch with base offset {base}: the log end offset is {end}")]
    Gap { end: Offset, base: Offset },
    #[error("invalid batch: {0}")]
    Batch(#[from] BatchError),
    #[error("offset {offset} is out of range: the log has offsets {start}..{end}")]
    OutOfRange { offset: Offset, start: Offset, end: Offset },
}

impl StorageError {
    /// True if the disk has failed: a retry cannot help, and it is unknown which writes are durable.
    pub fn is_final(&self) -> bool {
        matches!(self, StorageError::Failed { .. })
    }

    /// True if part of this log is corrupt or unreadable. The rest of it, and other logs, are unaffected.
    pub fn is_damage(&self) -> bool {
        match self {
            StorageError::Unreadable { .. } | StorageError::Corrupt { .. } => true,
            StorageError::Failed { .. }
            | StorageError::Full { .. }
            | StorageError::TooManyFiles { .. }
            | StorageError::Uncompactable { .. }
            | StorageError::Closed
            | StorageError::Gap { .. }
            | StorageError::Batch(_)
            | StorageError::OutOfRange { .. } => false,
        }
    }

    /// True if disk space or file descriptors ran out. No data is in doubt, and a retry may succeed.
    pub fn is_for_want(&self) -> bool {
        matches!(self, StorageError::Full { .. } | StorageError::TooManyFiles { .. })
    }

    /// The error of reading a small file in a directory that could be listed. It concerns only that file's log.
    pub fn of_read(file: &str, error: &io::Error) -> StorageError {
        match StorageError::of(file, error) {
            StorageError::Failed { file, reason } => StorageError::Unreadable { file, position: 0, reason },
            other => other,
        }
    }

    /// Classifies an I/O error: final, unless it is a [resource shortage](StorageError::is_for_want).
    pub fn of(file: &str, error: &io::Error) -> StorageError {
        if let Some(reason) = TooManyFiles::of(error) {
            return StorageError::TooManyFiles { file: file.into(), reason };
        }
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => StorageError::Full { file: file.into() },
            _ => StorageError::Failed { file: file.into(), reason: error.to_string() },
        }
    }
}

/// The first failure of a log, seen by it and by the syncs that it has begun. Once set, it stays.
#[derive(Clone, Debug, Default)]
pub(crate) struct Failure(Arc<OnceLock<StorageError>>);

impl Failure {
    /// True if both belong to the same log.
    pub(crate) fn is(&self, other: &Failure) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub(crate) fn check(&self) -> Result<(), StorageError> {
        match self.0.get() {
            Some(first) => Err(first.clone()),
            None => Ok(()),
        }
    }

    /// Records `error` and returns the log's first failure.
    pub(crate) fn note(&self, file: &str, error: &io::Error) -> StorageError {
        self.keep(StorageError::Failed { file: file.into(), reason: error.to_string() })
    }

    /// The error of a step that changed nothing: final, unless it is a [resource shortage](StorageError::is_for_want).
    pub(crate) fn fail_unless_resource_shortage(&self, file: &str, error: &io::Error) -> StorageError {
        match StorageError::of(file, error) {
            wanting if wanting.is_for_want() => wanting,
            _ => self.note(file, error),
        }
    }

    /// Makes `error` final, unless there was one before it.
    pub(crate) fn keep(&self, error: StorageError) -> StorageError {
        self.0.get_or_init(|| error).clone()
    }
}
