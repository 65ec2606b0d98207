//! Reads a segment file that may be damaged anywhere, or missing.

use std::io::ErrorKind;
use std::ops::Range;

use host::{Disk, File};
use model::{BATCH_HEADER_LENGTH, BatchHeader};

use super::BadSectors;
use crate::StorageError;
use crate::walk::{WHOLE_CHUNK, WalkError, refused};

const SECTOR: u64 = 512;

pub(super) struct Reader<F> {
    path: String,
    file: Option<F>,
    pub(super) length: u64,
    bad_sectors: BadSectors,
    buffer: Vec<u8>,
    buffer_position: u64,
}

impl<F: File> Reader<F> {
    /// A missing file reads as an empty one.
    pub(super) fn open(
        disk: &impl Disk<File = F>,
        path: String,
        bad_sectors: BadSectors,
    ) -> Result<Self, StorageError> {
        let failed = |error| StorageError::of(&path, &error);
        let file = match disk.open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            file => Some(file.map_err(failed)?),
        };
        let length = file.as_ref().map_or(Ok(0), File::length).map_err(failed)?;
        Ok(Reader { path, file, length, bad_sectors, buffer: Vec::new(), buffer_position: 0 })
    }

    /// The batch at `position`, if it `fits` and has a valid checksum.
    pub(super) fn batch(
        &mut self,
        position: u64,
        fits: impl Fn(&BatchHeader) -> bool,
    ) -> Result<Option<BatchHeader>, StorageError> {
        match self.header(position)?.filter(fits) {
            Some(header) => Ok(BatchHeader::verify(self.bytes(position, header.size)?).ok()),
            None => Ok(None),
        }
    }

    /// The first such batch after a damaged one, with its position.
    pub(super) fn search(
        &mut self,
        damaged: u64,
        fits: impl Fn(&BatchHeader) -> bool,
    ) -> Result<Option<(u64, BatchHeader)>, StorageError> {
        // A record may contain a batch, so the damaged header is believed if the next batch confirms it.
        if let Some(header) = self.header(damaged)? {
            let position = damaged + header.size as u64;
            let last = header.base_offset.0.saturating_add(header.last_offset_delta.into());
            if let Some(next) = self.batch(position, |next| fits(next) && next.base_offset.0 - 1 == last)? {
                return Ok(Some((position, next)));
            }
        }
        for position in damaged + 1..self.length {
            if let Some(header) = self.batch(position, &fits)? {
                return Ok(Some((position, header)));
            }
        }
        Ok(None)
    }

    /// Appends `bytes` of this file to `target`, which is at `path`.
    pub(super) fn copy(&mut self, bytes: &Range<u64>, target: &F, path: &str) -> Result<(), StorageError> {
        for position in bytes.clone().step_by(WHOLE_CHUNK) {
            append(target, path, self.bytes(position, WHOLE_CHUNK.min((bytes.end - position) as usize))?)?;
        }
        Ok(())
    }

    pub(super) fn header(&mut self, position: u64) -> Result<Option<BatchHeader>, StorageError> {
        if self.length < position + BATCH_HEADER_LENGTH as u64 {
            return Ok(None);
        }
        let header = BatchHeader::parse(self.bytes(position, BATCH_HEADER_LENGTH)?).ok();
        Ok(header.filter(|header| position + header.size as u64 <= self.length))
    }

    pub(super) fn bytes(&mut self, position: u64, length: usize) -> Result<&[u8], StorageError> {
        let end = position + length as u64;
        if position < self.buffer_position || self.buffer_position + (self.buffer.len() as u64) < end {
            let from = position / SECTOR * SECTOR;
            self.fill(from..end.max(self.length.min(from + WHOLE_CHUNK as u64)))?;
        }
        Ok(&self.buffer[(position - self.buffer_position) as usize..][..length])
    }

    fn fill(&mut self, bytes: Range<u64>) -> Result<(), StorageError> {
        (self.buffer, self.buffer_position) = (vec![0; (bytes.end - bytes.start) as usize], bytes.start);
        let Some(file) = &self.file else { return Ok(()) };
        let Err(error) = file.read_at(bytes.start, &mut self.buffer) else { return Ok(()) };
        if self.bad_sectors == BadSectors::Fail {
            return Err(refused(&self.path, bytes.start, WalkError::Read(error)));
        }
        for (position, sector) in bytes.step_by(SECTOR as usize).zip(self.buffer.chunks_mut(SECTOR as usize)) {
            if file.read_at(position, sector).is_err() {
                sector.fill(0);
            }
        }
        Ok(())
    }
}

pub(super) fn append(file: &impl File, path: &str, bytes: &[u8]) -> Result<(), StorageError> {
    file.length().and_then(|length| file.write_at(length, bytes)).map_err(|error| StorageError::of(path, &error))
}
