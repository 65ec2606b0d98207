//! Reads for responses with a memory limit. What does not fit stays in its file, so a read never waits for memory.

use std::ops::Range;

use bytes::Bytes;
use host::{Disk, File, FileRange};
use model::{BatchHeader, Ended, Offset, batches};

use crate::walk::{HEADER_CHUNK, Walk};
use crate::{Log, ReadLimits, Records, StorageError};

impl<D: Disk> Log<D> {
    /// As [`Log::read_to_send`], within `limits`. Only a disk without [`File::range`] can exceed them, by one batch.
    ///
    /// # Errors
    /// As for [`Log::read`].
    pub fn read_to_send_within(
        &self,
        from: Offset,
        below: Offset,
        limits: ReadLimits,
    ) -> Result<Records, StorageError> {
        self.prepare_read(from);
        let in_file = || match self.segment_to_read(from, below)? {
            Some(segment) => segment.range(from, below, (1, limits.bytes_max)),
            None => Ok(None),
        };
        match within(limits, |bytes_max| self.read_to_send(from, below, bytes_max), in_file)? {
            Records::InFile(range) => self.checked(range, from).map(Records::InFile),
            records @ Records::InMemory(_) => Ok(records),
        }
    }

    /// As [`Log::read_records`], within `limits`. A file range ends before the next batch that compaction has emptied.
    ///
    /// # Errors
    /// As for [`Log::read`].
    pub fn read_records_within(
        &self,
        from: Offset,
        below: Offset,
        limits: ReadLimits,
    ) -> Result<Records, StorageError> {
        let records = self.unchecked_records(from, below, limits)?;
        let Records::InFile(range) = records else { return Ok(records) };
        let first = self.first_with_records(from, below)?.map_or(from, |first| first.max(from));
        self.checked(range, first).map(Records::InFile)
    }

    /// As [`Log::read_records_within`], for a caller that runs the [`Log::range_check`] of the result. It does not read
    /// the headers of a file range, which might wait for the disk under the log's lock.
    ///
    /// # Errors
    /// As for [`Log::read`].
    pub fn read_records_to_check(
        &self,
        from: Offset,
        below: Offset,
        limits: ReadLimits,
    ) -> Result<Records, StorageError> {
        if self.verifies_ranges {
            self.read_records_within(from, below, limits)
        } else {
            self.unchecked_records(from, below, limits)
        }
    }

    fn unchecked_records(&self, from: Offset, below: Offset, limits: ReadLimits) -> Result<Records, StorageError> {
        let below = self.consumable_below(from, below)?;
        self.prepare_read(from);
        let in_file = || self.records_in_file(from, below, limits.bytes_max);
        within(limits, |bytes_max| self.read_records(from, below, bytes_max), in_file)
    }

    /// The offsets of the batches that [`Log::read_records`] returned for `from..below`; the log has not changed since.
    ///
    /// # Errors
    /// As for [`Log::read`].
    pub fn offsets_of(&self, records: &Records, from: Offset, below: Offset) -> Result<Range<Offset>, StorageError> {
        let range = match records {
            Records::InFile(range) => range,
            Records::InMemory(bytes) => {
                let each =
                    batches(bytes).map_while(Result::ok).map(|(header, _)| header.base_offset..header.end_offset());
                return Ok(each.reduce(|first, last| first.start..last.end).unwrap_or(from..from));
            }
        };
        let first = self.first_with_records(from, below)?.unwrap_or(from);
        let segment = &self.segments[self.segment_of(first.max(from))];
        let end = range.position() + range.length() as u64;
        let known = segment.index.before_position(end - 1).map_or(0, |place| place.position);
        let mut walk = Walk::new(&segment.file, known.max(range.position()), end, HEADER_CHUNK);
        let mut offsets = first..first;
        while let Some(header) = walk.peek().map_err(|error| segment.refused(walk.position(), error))? {
            offsets.end = header.end_offset();
            walk.step(&header);
        }
        Ok(offsets)
    }

    /// The aborted transactions that overlap the batches which [`Log::read_records`] returned for `from..below`.
    ///
    /// A producer snapshot can bring back one whose marker compaction has removed since. It is left out: without the
    /// marker, a consumer would skip the producer's later transactions too.
    ///
    /// # Errors
    /// As for [`Log::read`].
    pub fn aborted_among(&self, records: &Records, from: Offset, below: Offset) -> Result<Vec<Ended>, StorageError> {
        let read = self.offsets_of(records, from, below)?;
        let aborted = self.producers.transactions().aborted_in(read.start.max(from), read.end.min(below)).copied();
        // A part of a file has no empty batch, so none of its markers is missing.
        let Records::InMemory(bytes) = records else { return Ok(aborted.collect()) };
        let headers = batches(bytes).map_while(Result::ok).map(|(header, _)| header);
        let markers: Vec<Offset> = headers.filter(BatchHeader::is_control).map(|header| header.base_offset).collect();
        Ok(aborted.filter(|ended| read.end <= ended.marker || markers.binary_search(&ended.marker).is_ok()).collect())
    }

    /// The first abort marker that `records` lack, although they have a batch of its transaction and go on after it.
    /// Repairs of release 0.1.3 have left such logs. A `read_committed` response must end there.
    pub fn first_lost_marker(&self, records: &Records) -> Option<Offset> {
        let Records::InMemory(bytes) = records else { return None };
        self.compacted?;
        let headers: Vec<BatchHeader> = batches(bytes).map_while(Result::ok).map(|(header, _)| header).collect();
        let (from, end) = (headers.first()?.base_offset, headers.last()?.end_offset());
        let place = |offset: Offset| headers.binary_search_by_key(&offset, |header| header.base_offset);
        let is_lost = |ended: &&Ended| {
            let Err(after) = place(ended.marker) else { return false };
            let mut batches = headers[..after].iter().rev().take_while(|header| ended.first <= header.base_offset);
            ended.marker < end && batches.any(|header| header.producer_id == ended.producer.0)
        };
        self.producers.transactions().aborted_in(from, end).find(is_lost).map(|ended| ended.marker)
    }

    fn prepare_read(&self, from: Offset) {
        if let (Some(recent), Ok(Some(segment))) = (&self.recent, self.segment_to_read(from, self.end())) {
            segment.prepare_read(recent, from);
        }
    }

    /// The consecutive batches with records from the first one at or after `from`.
    fn records_in_file(
        &self,
        from: Offset,
        below: Offset,
        bytes_max: usize,
    ) -> Result<Option<FileRange>, StorageError> {
        if self.segment_to_read(from, below)?.is_none() {
            return Ok(None);
        }
        let Some(from) = self.first_with_records(from, below)?.map(|first| first.max(from)) else { return Ok(None) };
        let segment = &self.segments[self.segment_of(from)];
        if !self.config.cleanup_policy.compacts() && self.compacted.is_none() {
            return segment.range(from, below, (1, bytes_max));
        }
        let Some((position, first)) = segment.locate(from)? else { return Ok(None) };
        let (end, mut next) = (position + bytes_max.max(first.size) as u64, first.base_offset);
        let mut walk = Walk::new(&segment.file, position, segment.length, HEADER_CHUNK);
        // Damage ends the part. The read that begins there reports it.
        while let Ok(Some(header)) = walk.peek()
            && header.base_offset == next
            && header.base_offset < below
            && !header.is_emptied()
            && walk.position() + header.size as u64 <= end
        {
            next = header.end_offset();
            walk.step(&header);
        }
        let length = (walk.position() - position) as usize;
        Ok(if length == 0 { None } else { segment.file.range(position, length) })
    }
}

fn within(
    ReadLimits { bytes_max, memory_bytes_max }: ReadLimits,
    read: impl FnOnce(usize) -> Result<Records, StorageError>,
    in_file: impl Fn() -> Result<Option<FileRange>, StorageError>,
) -> Result<Records, StorageError> {
    if memory_bytes_max < bytes_max
        && let Some(range) = in_file()?.filter(|range| memory_bytes_max < range.length())
    {
        model::reached!("records were sent from their file for lack of memory");
        return Ok(Records::InFile(range));
    }
    Ok(match read(bytes_max.min(memory_bytes_max))? {
        // One batch that is larger than both limits.
        Records::InMemory(bytes) if memory_bytes_max < bytes.len() => in_file()?.map_or(bytes.into(), Records::InFile),
        Records::InMemory(bytes) => without_excess_capacity(bytes).into(),
        in_file @ Records::InFile(_) => in_file,
    })
}

/// Copies `bytes` if over half of its buffer is unused. A read allocates its maximum size, but may return far less.
fn without_excess_capacity(bytes: Bytes) -> Bytes {
    match bytes.try_into_mut() {
        Ok(own) if own.len() < own.capacity() / 2 => Bytes::copy_from_slice(&own),
        Ok(own) => own.freeze(),
        Err(shared) => shared,
    }
}
