//! What retention may remove: whole segments from the log's start, by age and by size, never past the high watermark.
//!
//! A segment's age is that of its largest timestamp. If that is missing or too far in the future (such as one in
//! microseconds), the file's modification time is used. If every segment is due, including the active one, the log
//! rolls a new segment and becomes empty, as in Kafka.

use std::time::Duration;

use host::{Disk, File};
use model::{Bug, LogStartReason, Offset, Timestamp};

use crate::Log;
use crate::segment::Segment;

/// How much of a log is kept at least. None means all of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    pub age: Option<Duration>,
    pub bytes: Option<u64>,
}

/// A segment as retention sees it, on a disk or in the object store.
#[derive(Clone, Copy, Debug)]
pub struct Extent {
    pub end: Offset,
    pub bytes: u64,
    /// From when its age counts.
    pub latest: Option<Timestamp>,
}

impl Retention {
    /// The new start offset that it calls for, if any, and the reason. `oldest` are the first of a log's extents, and
    /// `bytes` is the size of all. `now` is wall-clock time.
    pub fn due(
        &self,
        oldest: impl Iterator<Item = Extent> + Clone,
        bytes: u64,
        now: Timestamp,
    ) -> Option<(Offset, LogStartReason)> {
        match (self.due_by_age(oldest.clone(), now), self.due_by_size(oldest, bytes)) {
            (Some(age), Some(size)) => Some(if age.0 < size.0 { size } else { age }),
            (age, size) => age.or(size),
        }
    }

    fn due_by_age(&self, oldest: impl Iterator<Item = Extent>, now: Timestamp) -> Option<(Offset, LogStartReason)> {
        let retention_ms = i64::try_from(self.age?.as_millis()).unwrap_or(i64::MAX);
        let is_old = |latest: &Timestamp| retention_ms < now.0.saturating_sub(latest.0);
        let old = oldest.map_while(|extent| Some((extent.end, extent.latest.filter(is_old)?)));
        let (to, latest) = old.reduce(|(_, before), (end, latest)| (end, latest.max(before)))?;
        Some((to, LogStartReason::Age { latest, now, retention_ms }))
    }

    fn due_by_size(
        &self,
        oldest: impl Iterator<Item = Extent>,
        mut kept_bytes: u64,
    ) -> Option<(Offset, LogStartReason)> {
        let retention_bytes = self.bytes?;
        let due = oldest.map_while(|extent| {
            kept_bytes = kept_bytes.checked_sub(extent.bytes).filter(|rest| retention_bytes <= *rest)?;
            Some((extent.end, LogStartReason::Size { kept_bytes, retention_bytes }))
        });
        due.last()
    }
}

impl<D: Disk> Log<D> {
    /// The new log start offset that retention calls for, if any, and the reason. `now` is wall-clock time.
    pub fn retention_due(&self, now: Timestamp, high_watermark: Offset) -> Option<(Offset, LogStartReason)> {
        if !self.config.cleanup_policy.deletes() {
            return None;
        }
        let has = |bug| self.config.planted.has(bug);
        let retention = Retention {
            age: self.config.retention_age.filter(|_| !has(Bug::RetentionByAgeAsleep)),
            bytes: self.config.retention_bytes.filter(|_| !has(Bug::RetentionBySizeAsleep)),
        };
        let below = if has(Bug::RetentionPastHighWatermark) { self.end() } else { high_watermark };
        self.due_by(retention, now, below)
    }

    /// As [`Log::retention_due`], by another `retention` than the log's own, and for segments that end up to `below`.
    pub fn due_by(&self, retention: Retention, now: Timestamp, below: Offset) -> Option<(Offset, LogStartReason)> {
        let oldest = self.segments.iter().filter(|segment| 0 < segment.length).take_while(|one| one.end <= below);
        retention.due(oldest.map(|segment| self.retention_extent(segment, now)), self.bytes(), now)
    }

    /// The segments that have records from `from` on. The first does not count its bytes below that, if they are known.
    pub fn extents_from(&self, from: Offset, now: Timestamp) -> Vec<Extent> {
        let later = self.segments[self.segment_of(from)..].iter().filter(|one| 0 < one.length && from < one.end);
        let extent = |segment: &Segment<D::File>| {
            let first = (segment.base < from).then(|| segment.locate(from).ok()?).flatten();
            Extent {
                bytes: segment.length - first.map_or(0, |(position, _)| position),
                ..self.retention_extent(segment, now)
            }
        };
        later.map(extent).collect()
    }

    /// The base offset of the segment that is appended to.
    pub fn active_base(&self) -> Offset {
        self.active().base
    }

    fn retention_extent(&self, segment: &Segment<D::File>, now: Timestamp) -> Extent {
        Extent { end: segment.end, bytes: segment.length, latest: self.latest_time(segment, now) }
    }

    /// The segment's largest timestamp if it is plausible, or else the file's modification time.
    pub(crate) fn latest_time(&self, segment: &Segment<D::File>, now: Timestamp) -> Option<Timestamp> {
        let timestamp_max = segment.index.latest();
        if self.may_be_true(timestamp_max, now) { Some(timestamp_max) } else { segment.file.modified() }
    }

    fn may_be_true(&self, time: Timestamp, now: Timestamp) -> bool {
        let ahead_max = i64::try_from(self.config.timestamp_after_max.as_millis()).unwrap_or(i64::MAX);
        (0..=now.0.saturating_add(ahead_max)).contains(&time.0)
    }

    /// Clears the active segment's first timestamp if it is implausible. The next batch sets it again.
    pub fn forget_false_age(&mut self, now: Timestamp) {
        let active = self.segments.len() - 1;
        let first_time = self.segments[active].first_time.filter(|time| self.may_be_true(*time, now));
        self.segments[active].first_time = first_time;
    }
}
