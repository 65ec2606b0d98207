//! Batches to send: bytes in memory, or a file range that the host sends directly.

use bytes::Bytes;
use host::FileRange;

#[derive(Clone, Debug)]
pub enum Records {
    InMemory(Bytes),
    /// See [`RangeCheck`](crate::RangeCheck).
    InFile(FileRange),
}

impl Records {
    /// The size in bytes.
    pub fn len(&self) -> usize {
        match self {
            Records::InMemory(bytes) => bytes.len(),
            Records::InFile(range) => range.length(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl Default for Records {
    fn default() -> Records {
        Records::InMemory(Bytes::new())
    }
}

impl From<Bytes> for Records {
    fn from(bytes: Bytes) -> Records {
        Records::InMemory(bytes)
    }
}

/// How much one read may return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadLimits {
    /// The first batch is returned even if it is larger.
    pub bytes_max: usize,
    /// More than this is not read into memory, but returned as a part of the file.
    pub memory_bytes_max: usize,
}
