//! A placeholder: an empty batch that covers offsets that compaction removed.
//!
//! Placeholders keep a compacted log contiguous: a missing batch still means damage, and leader epochs, segment ends
//! and truncation points are unchanged. One 61-byte placeholder covers all adjacent removed batches of an epoch.
//! Consumer reads skip it: see `consumed`.

use bytes::{Bytes, BytesMut};
use model::{BatchHeader, LeaderEpoch, Offset, Timestamp};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Placeholder {
    pub(crate) base: Offset,
    pub(crate) end: Offset,
    pub(crate) epoch: LeaderEpoch,
    /// The largest timestamp of the replaced batches, so that it ages as they would have.
    pub(crate) latest: Timestamp,
    /// A repair has given up the batches, so another log may have the only copy of their records.
    pub(crate) is_loss: bool,
}

/// The base sequence of a placeholder for lost batches. Without a producer id, the field has no other meaning.
const LOSS: i32 = -2;

impl Placeholder {
    pub(crate) fn of(header: &BatchHeader) -> Placeholder {
        Placeholder {
            base: header.base_offset,
            end: header.end_offset(),
            epoch: header.leader_epoch,
            latest: header.max_timestamp,
            is_loss: header.is_placeholder() && header.base_sequence == LOSS,
        }
    }

    /// Merges this with the adjacent `next`, if one batch can cover both.
    pub(crate) fn joined(&self, next: &Placeholder) -> Option<Placeholder> {
        let is_alike = (self.epoch, self.is_loss) == (next.epoch, next.is_loss);
        let fits = is_alike && next.end.0 - self.base.0 <= i64::from(i32::MAX);
        fits.then(|| Placeholder { end: next.end, latest: self.latest.max(next.latest), ..*self })
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let header = BatchHeader {
            base_offset: self.base,
            size: 0,
            leader_epoch: self.epoch,
            crc: 0,
            attributes: 0,
            last_offset_delta: (self.end.0 - self.base.0 - 1) as i32,
            base_timestamp: self.latest,
            max_timestamp: self.latest,
            producer_id: -1,
            producer_epoch: -1,
            base_sequence: if self.is_loss { LOSS } else { -1 },
            record_count: 0,
        };
        header.encode(&[])
    }
}

/// Fits fetched batches to a follower's log that ends at `end`. If the leader's compaction produced a placeholder that
/// spans `end`, it is trimmed to start there.
pub fn fit_to_end(batches: Bytes, end: Offset) -> Bytes {
    let Ok(header) = BatchHeader::parse(&batches) else { return batches };
    let spans_end = header.base_offset < end && end < header.end_offset();
    if !header.is_placeholder() || !spans_end || batches.len() < header.size {
        return batches;
    }
    model::reached!("a follower cut a placeholder to what it lacked");
    let mut fitted = BytesMut::from(&Placeholder { base: end, ..Placeholder::of(&header) }.encode()[..]);
    fitted.extend_from_slice(&batches[header.size..]);
    fitted.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn placeholder(base: i64, end: i64, epoch: i32) -> Placeholder {
        Placeholder {
            base: Offset(base),
            end: Offset(end),
            epoch: LeaderEpoch(epoch),
            latest: Timestamp(base),
            is_loss: false,
        }
    }

    #[test]
    fn a_placeholder_is_a_valid_batch_without_records() {
        let bytes = placeholder(5, 9, 3).encode();
        let header = BatchHeader::verify(&bytes).unwrap();
        assert!(header.is_placeholder() && header.size == bytes.len());
        assert_eq!((header.base_offset, header.end_offset()), (Offset(5), Offset(9)));
        assert_eq!(Placeholder::of(&header), placeholder(5, 9, 3));
    }

    #[test]
    fn adjacent_placeholders_merge_within_an_epoch_up_to_the_batch_limit() {
        let joined = placeholder(5, 9, 3).joined(&placeholder(9, 12, 3)).unwrap();
        assert_eq!((joined.base, joined.end, joined.latest), (Offset(5), Offset(12), Timestamp(9)));
        assert_eq!(placeholder(5, 9, 3).joined(&placeholder(9, 12, 4)), None);
        assert_eq!(placeholder(0, 9, 3).joined(&placeholder(9, 1 << 31, 3)), None);
    }

    #[test]
    fn only_a_placeholder_that_overlaps_the_log_end_is_trimmed() {
        let next = placeholder(9, 10, 3).encode();
        let answer = Bytes::from([placeholder(5, 9, 3).encode(), next.clone()].concat());
        let fitted = fit_to_end(answer.clone(), Offset(7));
        let expected = Placeholder { latest: Timestamp(5), ..placeholder(7, 9, 3) }.encode();
        assert_eq!(fitted, [expected, next].concat());
        assert_eq!(fit_to_end(answer.clone(), Offset(5)), answer);
        assert_eq!(fit_to_end(answer.clone(), Offset(9)), answer);
        assert_eq!(fit_to_end(Bytes::new(), Offset(9)), Bytes::new());
    }
}
