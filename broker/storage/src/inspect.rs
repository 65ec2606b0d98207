//! Reads individual log files for inspection tools, without recovery, truncation or repair. At most one batch or one
//! small file is in memory.

use std::io;

use bytes::{Bytes, BytesMut};
use host::File;
use model::{BatchHeader, Epochs, Offset, Producers, SnapshotId, Timestamp};
use thiserror::Error;

use crate::index_file::{self, BLOCK_BYTES};
use crate::old_index_files::{self, MOMENT_BYTES, PLACE_BYTES};
use crate::walk::{HEADER_CHUNK, WHOLE_CHUNK, Walk, WalkError};
use crate::{
    compaction, epoch_checkpoint, log_snapshot, log_start, producer_snapshot, recovery, recovery_point, reset,
};

/// Largest batch whose records are read: many times what any broker takes.
pub const BATCH_BYTES_MAX: usize = 256 << 20;

/// What a file in a log's directory is, by its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogFile {
    /// Batches, from this offset on.
    Segment(Offset),
    OffsetIndex(Offset),
    TimeIndex(Offset),
    /// Producer state as of this offset.
    Producers(Offset),
    LeaderEpochs,
    RecoveryPoint,
    LogStart,
    Compacted,
    /// A snapshot that replaces the log below an offset.
    Snapshot(SnapshotId),
}

/// The decoded content of a file other than a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// Each entry's base offset, position, and largest preceding timestamp (absent in the legacy format).
    OffsetIndex(Vec<(Offset, u64, Option<Timestamp>)>),
    /// Legacy format: each new largest timestamp, with the base offset of its batch.
    TimeIndex(Vec<(Timestamp, Offset)>),
    Producers(Producers),
    LeaderEpochs(Epochs),
    /// The segment that begins here is synced up to this position, and so are those before it.
    RecoveryPoint(Offset, u64),
    LogStart(Offset),
    /// The log is compacted up to here.
    Compacted(Offset),
}

/// A batch of a segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FoundBatch {
    pub position: u64,
    pub header: BatchHeader,
    pub has_valid_checksum: bool,
}

/// Why reading a file had to stop.
#[derive(Debug, Error)]
pub enum InspectError {
    #[error("cannot be read at byte {position}: {error}")]
    Unreadable { position: u64, error: io::Error },
    #[error("damaged at byte {position}: {reason}")]
    Damaged { position: u64, reason: String },
}

impl LogFile {
    /// None if a log has no file of this name.
    pub fn of(name: &str) -> Option<LogFile> {
        match name {
            epoch_checkpoint::FILE_NAME => return Some(LogFile::LeaderEpochs),
            recovery_point::FILE_NAME => return Some(LogFile::RecoveryPoint),
            log_start::FILE_NAME | reset::FILE_NAME => return Some(LogFile::LogStart),
            compaction::CHECKPOINT => return Some(LogFile::Compacted),
            _ => {}
        }
        let is_time_index = name.ends_with(".timeindex");
        let index = |base| if is_time_index { LogFile::TimeIndex(base) } else { LogFile::OffsetIndex(base) };
        let segment = recovery::base_of(name).map(LogFile::Segment);
        let snapshot = || producer_snapshot::offset_of(name).map(LogFile::Producers);
        let kept = || log_snapshot::id_of(name).map(LogFile::Snapshot);
        segment.or_else(|| index_file::base_of(name).map(index)).or_else(snapshot).or_else(kept)
    }
}

/// Decodes a file. `None` for a segment or a log snapshot.
///
/// # Errors
/// If the bytes are invalid for this type of file.
pub fn content(file: LogFile, bytes: &[u8]) -> Result<Option<Content>, InspectError> {
    let text = || std::str::from_utf8(bytes).ok();
    let content = match file {
        LogFile::Segment(_) | LogFile::Snapshot(_) => return Ok(None),
        LogFile::OffsetIndex(base) => return offset_index(bytes, base).map(Some),
        LogFile::TimeIndex(base) => return time_index(bytes, base).map(Some),
        LogFile::Producers(_) => producer_snapshot::decode(bytes).map(Content::Producers),
        LogFile::LeaderEpochs => text().and_then(epoch_checkpoint::from_text).map(Content::LeaderEpochs),
        LogFile::RecoveryPoint => text().and_then(recovery_point::RecoveryPoint::from_text).map(point),
        LogFile::LogStart => text().and_then(log_start::from_text).map(Content::LogStart),
        LogFile::Compacted => text().and_then(log_start::from_text).map(Content::Compacted),
    };
    let damaged = || InspectError::Damaged { position: 0, reason: "invalid checksum or format".into() };
    content.map(Some).ok_or_else(damaged)
}

fn point(point: recovery_point::RecoveryPoint) -> Content {
    Content::RecoveryPoint(point.segment, point.position)
}

fn offset_index(bytes: &[u8], base: Offset) -> Result<Content, InspectError> {
    // The legacy format has the first batch's position here, which is zero.
    if bytes.get(4..8).is_some_and(|start| start != [0; 4]) {
        let mut places = Vec::new();
        for (block, bytes) in bytes.chunks(BLOCK_BYTES).enumerate() {
            let damaged = || InspectError::Damaged {
                position: (block * BLOCK_BYTES) as u64,
                reason: "index block checksum mismatch".into(),
            };
            let found = index_file::decode(bytes, base).ok_or_else(damaged)?;
            let latest = |latest| Some(latest).filter(|latest| *latest != Timestamp(i64::MIN));
            places.extend(found.iter().map(|place| (place.offset, place.position, latest(place.latest))));
        }
        return Ok(Content::OffsetIndex(places));
    }
    is_whole(bytes, PLACE_BYTES)?;
    let places: Vec<_> = old_index_files::places_in(bytes, base).map(|(offset, at)| (offset, at, None)).collect();
    rises(&places, PLACE_BYTES, |before, after| before.0 < after.0 && before.1 < after.1)?;
    Ok(Content::OffsetIndex(places))
}

fn time_index(bytes: &[u8], base: Offset) -> Result<Content, InspectError> {
    is_whole(bytes, MOMENT_BYTES)?;
    let moments: Vec<_> = old_index_files::moments_in(bytes, base).collect();
    rises(&moments, MOMENT_BYTES, |before, after| before.0 < after.0 && before.1 < after.1)?;
    Ok(Content::TimeIndex(moments))
}

fn is_whole(bytes: &[u8], entry_bytes: usize) -> Result<(), InspectError> {
    match bytes.len() % entry_bytes {
        0 => Ok(()),
        rest => {
            let reason = format!("{rest} trailing bytes, but an entry has {entry_bytes}");
            Err(InspectError::Damaged { position: (bytes.len() - rest) as u64, reason })
        }
    }
}

fn rises<T>(entries: &[T], entry_bytes: usize, is_next: impl Fn(&T, &T) -> bool) -> Result<(), InspectError> {
    match entries.windows(2).position(|pair| !is_next(&pair[0], &pair[1])) {
        None => Ok(()),
        Some(before) => {
            let position = ((before + 1) * entry_bytes) as u64;
            Err(InspectError::Damaged { position, reason: "the entry is out of order".into() })
        }
    }
}

/// The batches of a segment's file, one after the other, whatever log they belong to.
pub struct Batches<'a, F: File> {
    file: &'a F,
    walk: Walk<'a, F>,
}

impl<'a, F: File> Batches<'a, F> {
    /// # Errors
    /// Disk errors.
    pub fn of(file: &'a F) -> io::Result<Batches<'a, F>> {
        Ok(Batches { file, walk: Walk::new(file, 0, file.length()?, HEADER_CHUNK) })
    }

    /// The next one; none at the file's end.
    ///
    /// # Errors
    /// If the batch is malformed or incomplete, so that the next one cannot be located.
    pub fn next_batch(&mut self) -> Result<Option<FoundBatch>, InspectError> {
        let position = self.walk.position();
        let header = self.walk.peek().map_err(|error| match error {
            WalkError::Read(error) => InspectError::Unreadable { position, error },
            WalkError::Damage(error) => InspectError::Damaged { position, reason: error.to_string() },
        })?;
        let Some(header) = header else { return Ok(None) };
        self.walk.step(&header);
        let has_valid_checksum = self.checksum(position, &header)? == header.crc;
        Ok(Some(FoundBatch { position, header, has_valid_checksum }))
    }

    /// Moves on to the next batch that can be read and has a valid checksum, or to the end of the file.
    pub fn skip_damage(&mut self) {
        loop {
            match self.walk.peek() {
                Ok(None) => return,
                Ok(Some(header)) if self.checksum(self.walk.position(), &header).ok() == Some(header.crc) => return,
                Ok(Some(_)) | Err(_) => self.walk.skip_byte(),
            }
        }
    }

    /// The bytes of a batch that was found here.
    ///
    /// # Errors
    /// If they cannot be read, or are more than [`BATCH_BYTES_MAX`].
    pub fn bytes(&self, batch: &FoundBatch) -> Result<Bytes, InspectError> {
        let (position, size) = (batch.position, batch.header.size);
        if BATCH_BYTES_MAX < size {
            let reason = format!("the batch has {size} bytes, but the limit for reading records is {BATCH_BYTES_MAX}");
            return Err(InspectError::Damaged { position, reason });
        }
        let mut bytes = BytesMut::zeroed(size);
        self.fill(position, &mut bytes)?;
        Ok(bytes.freeze())
    }

    /// The checksum of a batch's bytes, however many they are.
    fn checksum(&self, position: u64, header: &BatchHeader) -> Result<u32, InspectError> {
        let mut checksum = 0;
        let mut done = model::BATCH_CHECKSUM_FROM;
        let mut chunk = vec![0; WHOLE_CHUNK.min(header.size)];
        while done < header.size {
            let part = chunk.len().min(header.size - done);
            self.fill(position + done as u64, &mut chunk[..part])?;
            checksum = crc32c::crc32c_append(checksum, &chunk[..part]);
            done += part;
        }
        Ok(checksum)
    }

    fn fill(&self, position: u64, buffer: &mut [u8]) -> Result<(), InspectError> {
        let have = self.file.read_at(position, buffer).map_err(|error| InspectError::Unreadable { position, error })?;
        if have < buffer.len() {
            let reason = format!("the file ends after {have} of {} bytes", buffer.len());
            return Err(InspectError::Damaged { position, reason });
        }
        Ok(())
    }
}
