//! Large reads go from the file to the socket unchecked. A consumer that finds a wrong checksum cannot tell the broker,
//! but it fetches the same offset again. So a range that is sent again and again is verified.

use host::{Disk, FileRange};
use model::Offset;

use crate::walk::{WHOLE_CHUNK, Walk};
use crate::{Log, StorageError};

/// Consumers that read side by side repeat an offset too, and pay for one check in this many reads.
const READS_PER_CHECK: u32 = 8;

impl<D: Disk> Log<D> {
    /// `range` is about to be sent to a consumer that reads `from..below`.
    pub(crate) fn verify_if_resent(&self, range: &FileRange, from: Offset, below: Offset) -> Result<(), StorageError> {
        {
            let (offset, reads) = &mut *self.last_sent.lock();
            *reads = if std::mem::replace(offset, from) == from { *reads % READS_PER_CHECK + 1 } else { 1 };
            if *reads < READS_PER_CHECK {
                return Ok(());
            }
        }
        let first = self.first_with_records(from, below)?.map_or(from, |first| first.max(from));
        let segment = &self.segments[self.segment_of(first)];
        let mut walk =
            Walk::new(&segment.file, range.position(), range.position() + range.length() as u64, WHOLE_CHUNK);
        while let Some(header) = walk.verified().map_err(|error| segment.refused(walk.position(), error))? {
            walk.step(&header);
        }
        Ok(())
    }
}
