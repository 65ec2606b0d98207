//! What compaction does with transactions: aborted records go at once, and a marker `delete.retention.ms` after the
//! last batch of its transaction.

use model::sorted::SortedMap;
use model::{BATCH_HEADER_LENGTH, BatchHeader, Ended, Offset, Timestamp, patch_append_time};

/// The offset of each abort marker, by the producer and the first offset of its transaction.
pub(super) struct Aborted(SortedMap<(i64, Offset), Offset>);

impl Aborted {
    pub(super) fn new<'a>(all: impl Iterator<Item = &'a Ended>) -> Aborted {
        Aborted(all.map(|ended| ((ended.producer.0, ended.first), ended.marker)).collect())
    }

    /// True if the batch belongs to an aborted transaction.
    pub(super) fn holds(&self, header: &BatchHeader) -> bool {
        let (producer, base) = (header.producer_id, header.base_offset);
        let latest = || self.0.range((producer, Offset::ZERO)..=(producer, base)).next_back();
        header.is_transactional() && latest().is_some_and(|(_, marker)| base < *marker)
    }
}

/// What is left of a transaction when a compaction reaches its marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Remains {
    /// Its batches were gone before.
    None,
    /// This compaction removes the last of them.
    Removed,
    /// A batch stays. Even an empty one opens the transaction on a replica that copies the log.
    Kept,
}

/// Markers that a compaction has left for a later one to remove.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ExpiringMarkers {
    /// With the placeholder before each, which goes too.
    bytes: u64,
    last_horizon: Timestamp,
}

impl ExpiringMarkers {
    pub(super) fn add(&mut self, marker: &BatchHeader, horizon: Timestamp) {
        self.bytes += (marker.size + BATCH_HEADER_LENGTH) as u64;
        self.last_horizon = self.last_horizon.max(horizon);
    }

    /// The bytes that a compaction at `now` is sure to free.
    pub(super) fn expired_bytes(&self, now: Timestamp) -> u64 {
        if self.last_horizon <= now { self.bytes } else { 0 }
    }
}

/// The transactions that a compaction has passed so far.
#[derive(Default)]
pub(super) struct Passed {
    /// Those whose marker is still to come, by producer id.
    open: SortedMap<i64, Remains>,
    pub(super) expiring: ExpiringMarkers,
}

impl Passed {
    pub(super) fn note(&mut self, header: &BatchHeader, remains: Remains) {
        if header.is_transactional() {
            let known = self.open.entry(header.producer_id).or_insert(remains);
            *known = remains.max(*known);
        }
    }

    pub(super) fn end(&mut self, marker: &BatchHeader) -> Remains {
        self.open.remove(&marker.producer_id).unwrap_or(Remains::None)
    }
}

/// The same marker with a delete horizon in the place of its base timestamp. Its record keeps its bytes, which is the
/// only form that earlier releases read. As a batch with log append time it keeps its timestamp all the same.
pub(super) fn with_horizon(header: &BatchHeader, marker: &[u8], horizon: Timestamp) -> Vec<u8> {
    let attributes = header.attributes_with_delete_horizon();
    let mut bytes =
        BatchHeader { attributes, base_timestamp: horizon, ..*header }.encode(&marker[BATCH_HEADER_LENGTH..]);
    patch_append_time(&mut bytes, header.max_timestamp);
    bytes
}
