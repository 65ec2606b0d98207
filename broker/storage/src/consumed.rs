//! Reads for consumers, which skip empty batches.
//!
//! Compaction leaves empty batches to keep offsets contiguous and to preserve producer sequences. Replicas need them,
//! but clients mishandle them. librdkafka mistakes a response of only empty batches for an oversized record, and
//! reports an error after a dozen; kafka-go refetches forever, or fails on two in a row. So, as in Kafka, a response
//! begins with the next non-empty batch, in whichever segment. If only empty batches remain in the readable range, the
//! last one is returned so that the consumer reaches the end.

use std::cell::Cell;
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use host::Disk;
use model::{BatchHeader, Bug, Offset, batches};

use crate::compaction::Placeholder;
use crate::{Log, Records, StorageError};

impl<D: Disk> Log<D> {
    /// As [`Log::read_to_send`], but skips empty batches. Returns at least one batch if `from` is less than `below`.
    ///
    /// # Errors
    /// As for [`Log::read`].
    pub fn read_records(&self, from: Offset, below: Offset, bytes_max: usize) -> Result<Records, StorageError> {
        if self.config.planted.has(Bug::EmptyBatchesServed) || self.segment_to_read(from, below)?.is_none() {
            return self.read_to_send(from, below, bytes_max);
        }
        let Some(first) = self.first_with_records(from, below)? else {
            model::reached!("a consumer was given the last of many empty batches");
            let last = below.min(self.end()).plus(-1);
            return Ok(ending_by(self.read(last, below, 1)?, below).into());
        };
        let from = first.max(from);
        // A file range would include the empty batches.
        let has_empty_batches = self.config.cleanup_policy.compacts() || self.compacted.is_some();
        let found = if has_empty_batches {
            self.read(from, below, bytes_max)?.into()
        } else {
            self.read_to_send(from, below, bytes_max)?
        };
        Ok(match found {
            Records::InMemory(bytes) => without_empty_batches(bytes).into(),
            in_file @ Records::InFile(_) => in_file,
        })
    }

    /// The first batch that a [repair](crate::repair) on any replica may have written in the `bytes_max` bytes that a
    /// read of `from..below` returns. It leaves errors to that read.
    pub fn first_gap(&self, from: Offset, below: Offset, bytes_max: usize) -> Option<Range<Offset>> {
        self.first_where(from..below, bytes_max, |header| {
            crate::repair::is_restored_marker(header)
                || header.is_emptied() && self.compacted < Some(header.end_offset())
        })
    }

    /// As [`Log::first_gap`] for a whole segment, but for a compacted log, which may have fetched placeholders beyond
    /// its own compaction. It relies on a mark that the repairs of earlier releases did not leave.
    pub fn first_loss(&self, from: Offset, below: Offset) -> Option<Range<Offset>> {
        self.first_where(from..below, usize::MAX, |header| {
            crate::repair::is_restored_marker(header) || Placeholder::of(header).is_loss
        })
    }

    fn first_where(
        &self,
        Range { start: from, end: below }: Range<Offset>,
        bytes_max: usize,
        is_gap: impl Fn(&BatchHeader) -> bool,
    ) -> Option<Range<Offset>> {
        let bytes = Cell::new(0);
        let is_last = |header: &BatchHeader| {
            bytes.set(bytes.get() + header.size);
            is_gap(header) || bytes_max <= bytes.get() || below <= header.end_offset()
        };
        let (_, header) = self.segment_to_read(from, below).ok()??.locate_where(from, is_last).ok()??;
        is_gap(&header).then(|| header.base_offset.max(from)..header.end_offset().min(below))
    }

    /// Base offset of the first non-empty batch that ends after `from`, if it is less than `below`.
    pub(crate) fn first_with_records(&self, from: Offset, below: Offset) -> Result<Option<Offset>, StorageError> {
        let is_found = |header: &BatchHeader| !header.is_emptied() || below <= header.base_offset;
        for segment in &self.segments[self.segment_of(from)..] {
            // Start at the segment's base, so that cached headers can avoid a read: there may be thousands of small
            // compacted segments.
            let found = match segment.locate(from.max(segment.base))? {
                Some((_, header)) if !is_found(&header) => {
                    model::reached!("a consumer was led past an empty batch");
                    let next = header.end_offset();
                    if next == segment.end { None } else { segment.locate_where(next, is_found)? }
                }
                found => found,
            };
            if let Some((_, header)) = found {
                return Ok(Some(header.base_offset).filter(|&base| base < below));
            }
        }
        Ok(None)
    }
}

/// After a crash the high watermark may lie within a placeholder. The consumer's position must not pass it.
fn ending_by(batch: Bytes, below: Offset) -> Bytes {
    match BatchHeader::parse(&batch) {
        Ok(header) if header.is_placeholder() && below < header.end_offset() => {
            Placeholder { end: below, ..Placeholder::of(&header) }.encode().into()
        }
        _ => batch,
    }
}

fn without_empty_batches(bytes: Bytes) -> Bytes {
    let all = || batches(&bytes).map_while(Result::ok);
    if !all().any(|(header, _)| header.is_emptied()) {
        return bytes;
    }
    let mut left = BytesMut::with_capacity(bytes.len());
    all().filter(|(header, _)| !header.is_emptied()).for_each(|(_, batch)| left.extend_from_slice(batch));
    left.freeze()
}
