//! Which segments can be compacted, and whether compaction is due.

use std::time::Duration;

use host::Disk;
use model::{Bug, Offset, Timestamp};

use crate::segment::Segment;
use crate::{Log, StorageError};

/// A log that may be compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Due {
    /// Compactable bytes that were never compacted, plus those of expired markers.
    pub dirty_bytes: u64,
    /// All compactable bytes, clean and dirty.
    pub bytes: u64,
    /// Its oldest record that was never compacted is older than `max.compaction.lag.ms`.
    pub is_overdue: bool,
}

impl Due {
    /// The part that was never compacted.
    pub fn dirty_ratio(&self) -> f64 {
        self.dirty_bytes as f64 / self.bytes.max(1) as f64
    }
}

impl<D: Disk> Log<D> {
    /// Whether compaction is worth it by the log's configuration, below `below`, at the wall-clock time `now`.
    ///
    /// # Errors
    /// As for [`Log::read`].
    pub fn compaction_due(&self, now: Timestamp, below: Offset) -> Result<Option<Due>, StorageError> {
        let first_dirty = self.first_dirty();
        let segments = self.compactable(now, below);
        let clean = segments.partition_point(|segment| segment.end <= first_dirty);
        let bytes = |segments: &[Segment<D::File>]| segments.iter().map(|segment| segment.length).sum::<u64>();
        let Some(oldest) = segments[clean..].first() else { return Ok(None) };
        let is_overdue = match self.config.max_compaction_lag {
            Some(lag) => {
                let first_time = oldest.read_first_time(oldest.length)?;
                first_time.is_some_and(|time| milliseconds(lag) < now.0.saturating_sub(time.0))
            }
            None => false,
        };
        // As clean bytes they would postpone the next compaction, which would then leave even more markers.
        let expired_bytes = self.expiring_markers.expired_bytes(now).min(bytes(&segments[..clean]));
        let due = Due { dirty_bytes: bytes(&segments[clean..]) + expired_bytes, bytes: bytes(segments), is_overdue };
        Ok(Some(due).filter(|due| is_overdue || self.config.min_cleanable_dirty_ratio <= due.dirty_ratio()))
    }

    /// The segments that can be compacted: inactive, old enough, and wholly below the recovery point and `below`.
    pub(super) fn compactable(&self, now: Timestamp, below: Offset) -> &[Segment<D::File>] {
        // A record above the recovery point may be lost, so it must not become the only value of its key.
        let is_compacted = self.config.cleanup_policy.compacts() && !self.config.planted.has(Bug::CompactionAsleep);
        let (true, Some(point)) = (is_compacted, self.recovery_point) else { return &[] };
        let lag = milliseconds(self.config.min_compaction_lag);
        let is_old = |segment: &Segment<D::File>| {
            let is_young = |latest: Timestamp| now.0.saturating_sub(lag) < latest.0;
            lag == 0 || segment.end <= self.first_dirty() || !self.latest_time(segment, now).is_some_and(is_young)
        };
        let may_be = |segment: &Segment<D::File>| {
            let is_committed = segment.end <= below || self.config.planted.has(Bug::CompactUncommitted);
            segment.base < point.segment && is_committed && is_old(segment)
        };
        let count = self.segments[..self.segments.len() - 1].iter().take_while(|segment| may_be(segment)).count();
        &self.segments[..count]
    }
}

fn milliseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
