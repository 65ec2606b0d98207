//! Lookups by time within one batch.

use model::{BatchHeader, Offset, Timestamp};

use crate::records::{plain_records, records};

/// The first record of `batch` whose timestamp is at or after `at` and whose offset is at or after `from`. `None` if
/// all such records are below `from` or were compacted. If the records cannot be parsed, returns the first eligible
/// offset, so that a consumer misses nothing.
pub(crate) fn first_record_from(
    header: &BatchHeader,
    batch: &[u8],
    at: Timestamp,
    from: Offset,
) -> Option<(Offset, Timestamp)> {
    if header.record_count == 0 {
        return None;
    }
    let first = header.base_offset.max(from);
    if header.has_log_append_time() {
        return Some((first, header.max_timestamp));
    }
    let Ok(plain) = plain_records(header, batch) else { return Some((first, header.max_timestamp)) };
    for record in records(&plain) {
        let Some(record) = record else { return Some((first, header.max_timestamp)) };
        let offset = Offset(header.base_offset.0.wrapping_add(record.offset_delta));
        let timestamp = Timestamp(header.base_timestamp.0.wrapping_add(record.timestamp_delta));
        if from <= offset && at <= timestamp {
            return Some((offset, timestamp));
        }
    }
    None
}

/// The largest timestamp of the records of `batch` from the offset `from` on. `None` if there are none.
pub(crate) fn latest_from(header: &BatchHeader, batch: &[u8], from: Offset) -> Option<Timestamp> {
    let of_all = (0 < header.record_count).then_some(header.max_timestamp);
    if from <= header.base_offset || header.has_log_append_time() {
        return of_all;
    }
    let Ok(plain) = plain_records(header, batch) else { return of_all };
    let mut latest = None;
    for record in records(&plain) {
        let Some(record) = record else { return of_all };
        if from.0 <= header.base_offset.0.wrapping_add(record.offset_delta) {
            latest = latest.max(Some(Timestamp(header.base_timestamp.0.wrapping_add(record.timestamp_delta))));
        }
    }
    latest
}
