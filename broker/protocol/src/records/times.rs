//! The range of a batch's record timestamps.

use bytes::Bytes;
use model::{BatchHeader, Timestamp};

use super::walk::check_records;

/// The span of a batch's records. Records without a timestamp (-1) do not count, but where none has any.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Times {
    pub earliest: Timestamp,
    pub latest: Timestamp,
}

const NO_TIMESTAMP: Timestamp = Timestamp(-1);

impl Times {
    /// Of records none of which has a timestamp.
    pub const NONE: Times = Times { earliest: NO_TIMESTAMP, latest: NO_TIMESTAMP };

    pub(super) fn note(&mut self, time: Timestamp) {
        if time == NO_TIMESTAMP {
            return;
        }
        let is_first = *self == Times::NONE;
        self.earliest = if is_first { time } else { self.earliest.min(time) };
        self.latest = if is_first { time } else { self.latest.max(time) };
    }
}

/// The timestamps of an uncompressed batch; `None` if [`check_records`] refuses it.
pub fn times_of_plain(header: &BatchHeader, batch: &[u8]) -> Option<Times> {
    check_records(header, &Bytes::copy_from_slice(batch.get(..header.size)?)).ok()
}
