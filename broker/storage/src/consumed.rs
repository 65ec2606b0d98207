//! What consumers are given of a log: batches that hold records, as if nothing stood between them.
//!
//! Compaction leaves empty batches, so that no log has a gap, and those that tell the sequence of a producer. Replicas need them; clients
//! do not get on with them. librdkafka takes an answer of nothing else for a record that did not fit, and reports an error after a dozen;
//! kafka-go asks for the same again, for ever, or breaks off at two in a row. Where Kafka's compaction leaves a hole, its answer begins with
//! the next batch that there is, and so does this one, in whichever segment that stands. Only where nothing but empty batches is left up to the end
//! of what may be read the last of them is given: from there a reader knows that it has come to the end.

use bytes::{Bytes, BytesMut};
use host::Disk;
use model::{BatchHeader, Bug, Offset, batches};

use crate::{Log, Records, StorageError};

impl<D: Disk> Log<D> {
    /// As [`Log::read_to_send`], from the first batch on that holds records at or after `from`, and without those that hold none. Never nothing,
    /// if `from` lies below `below`.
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
            return Ok(self.read(last, below, 1)?.into());
        };
        let from = first.max(from);
        // In a file they would stand between the others.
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

    /// Where the first batch begins that holds records and ends after `from`; none if it does not begin below `below`.
    pub(crate) fn first_with_records(&self, from: Offset, below: Offset) -> Result<Option<Offset>, StorageError> {
        let is_found = |header: &BatchHeader| !header.is_emptied() || below <= header.base_offset;
        for segment in &self.segments[self.segment_of(from)..] {
            // From its own base, so that the few batches of a file that was compacted are known without reading: there may be thousands.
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

fn without_empty_batches(bytes: Bytes) -> Bytes {
    let all = || batches(&bytes).map_while(Result::ok);
    if !all().any(|(header, _)| header.is_emptied()) {
        return bytes;
    }
    let mut left = BytesMut::with_capacity(bytes.len());
    all().filter(|(header, _)| !header.is_emptied()).for_each(|(_, batch)| left.extend_from_slice(batch));
    left.freeze()
}
