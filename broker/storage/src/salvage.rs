//! Reads past damage, for a reader that has no other copy.
//!
//! A damaged header hides the next batch, so the file is searched for one whose checksum, offsets and leader epoch fit.

use bytes::{Bytes, BytesMut};
use host::{Disk, File};
use model::{BATCH_HEADER_LENGTH, BatchHeader, Offset};

use crate::segment::Segment;
use crate::{Log, StorageError};

/// The unit in which a disk loses data.
const SECTOR: u64 = 512;
/// Where a batch has its magic byte, and its value.
const MAGIC_POSITION: u64 = 16;
const MAGIC: u8 = 2;

impl<D: Disk> Log<D> {
    /// The first intact batch that holds `from` or follows it in the same segment, and its base offset. If there is
    /// none: no bytes, and the end of the segment. The records from `from` up to that offset cannot be read.
    ///
    /// # Errors
    /// `OutOfRange` if `from` is not in the log; the log's failure if it has failed.
    pub fn salvage(&self, from: Offset) -> Result<(Offset, Bytes), StorageError> {
        let Some(segment) = self.segment_to_read(from, self.end())? else { return Ok((from, Bytes::new())) };
        let place = segment.index.before(from);
        let (mut expected, mut position) = place.map_or((segment.base, 0), |place| (place.offset, place.position));
        loop {
            let next = self.intact(segment, position, |base| base == expected).map(|batch| (position, batch));
            let next = next.or_else(|| self.search(segment, position, expected));
            let Some((at, (header, bytes))) = next else { return Ok((segment.end, Bytes::new())) };
            if from < header.end_offset() {
                return Ok((header.base_offset, bytes.freeze()));
            }
            (expected, position) = (header.end_offset(), at + header.size as u64);
        }
    }

    /// The first intact batch behind the damaged one that should hold offset `lost` at `position`.
    pub(crate) fn search(
        &self,
        segment: &Segment<D::File>,
        position: u64,
        lost: Offset,
    ) -> Option<(u64, (BatchHeader, BytesMut))> {
        let mut bytes = [0; SECTOR as usize];
        (position / SECTOR * SECTOR..segment.length).step_by(SECTOR as usize).find_map(|sector| {
            let have = segment.file.read_at(sector, &mut bytes).ok()?;
            let magic = (sector..).zip(&bytes[..have]).filter(|(_, byte)| **byte == MAGIC);
            let mut candidates = magic.filter_map(|(at, _)| at.checked_sub(MAGIC_POSITION)).filter(|at| position < *at);
            candidates.find_map(|at| Some((at, self.intact(segment, at, |base| lost < base)?)))
        })
    }

    fn intact(
        &self,
        segment: &Segment<D::File>,
        position: u64,
        may_begin_at: impl Fn(Offset) -> bool,
    ) -> Option<(BatchHeader, BytesMut)> {
        let header = BatchHeader::parse(&segment.read_exactly(position, BATCH_HEADER_LENGTH).ok()?).ok()?;
        let base = header.base_offset;
        // Length, base offset and epoch are not under the checksum.
        let fits = position + header.size as u64 <= segment.length
            && may_begin_at(base)
            && base < segment.end
            && header.end_offset() <= segment.end
            && self.epochs.epoch_at(base.max(self.start)) == Some(header.leader_epoch);
        let bytes = fits.then(|| segment.read_exactly(position, header.size))?.ok()?;
        BatchHeader::verify(&bytes).is_ok().then_some((header, bytes))
    }
}
