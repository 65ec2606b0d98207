//! Records inside batches: what a producer writes and a consumer reads. A leader validates them once.
//!
//! One record (KIP-98), all numbers zigzag varints unless said otherwise:
//! ```text
//! length | attributes i8 | timestamp delta | offset delta | key length, key | value length, value
//!        | header count | (key length, key | value length, value)*
//! ```

mod decode;
mod encode;
mod recompress;
mod times;
mod varint;
mod walk;

use bytes::Bytes;
pub use compression::{Compression, DecompressError, Level};
pub use decode::{DecodeError, batch_records, batch_records_within, decode_batches};
pub use encode::{ProducerFields, encode_batch, record_size};
use model::{LeaderEpoch, Offset, Timestamp};
pub use recompress::{Recompression, rebuild, recompress};
pub use times::{Times, times_of_plain};
pub use walk::{RecordSummary, check_records, each_key, walk_records, walk_sized_records};

/// A name and a value beside a record; names may repeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    /// The header's name, normally UTF-8.
    pub key: Bytes,
    /// `None` is a null value, which differs from an empty one.
    pub value: Option<Bytes>,
}

/// A record to write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Record {
    /// The create time, or the append time if it was read from a topic with `LogAppendTime`.
    pub timestamp: Timestamp,
    /// Compaction keeps the last record of each key.
    pub key: Option<Bytes>,
    /// `None` is a tombstone, which deletes the key from a compacted topic.
    pub value: Option<Bytes>,
    /// Kept in order; names may repeat.
    pub headers: Vec<RecordHeader>,
}

/// A record as it was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRecord {
    /// Its offset in the partition.
    pub offset: Offset,
    /// The epoch of the leader that appended it.
    pub leader_epoch: LeaderEpoch,
    /// Its timestamp, key, value and headers.
    pub record: Record,
}
