//! What retention may remove: whole segments from the log's start, by age and by size, never past the high watermark.
//!
//! A segment's age is that of its largest timestamp. If that is missing or too far in the future (such as one in
//! microseconds), the file's modification time is used. If every segment is due, including the active one, the log
//! rolls a new segment and becomes empty, as in Kafka.

use host::{Disk, File};
use model::{Bug, LogStartReason, Offset, Timestamp};

use crate::Log;
use crate::segment::Segment;

impl<D: Disk> Log<D> {
    /// The new log start offset that retention calls for, if any, and the reason. `now` is wall-clock time.
    pub fn retention_due(&self, now: Timestamp, high_watermark: Offset) -> Option<(Offset, LogStartReason)> {
        if !self.config.cleanup_policy.deletes() {
            return None;
        }
        let is_awake = |bug| !self.config.planted.has(bug);
        let by_age = self.due_by_age(now, high_watermark).filter(|_| is_awake(Bug::RetentionByAgeAsleep));
        let by_size = self.due_by_size(high_watermark).filter(|_| is_awake(Bug::RetentionBySizeAsleep));
        match (by_age, by_size) {
            (Some(age), Some(size)) => Some(if age.0 < size.0 { size } else { age }),
            (age, size) => age.or(size),
        }
    }

    fn due_by_age(&self, now: Timestamp, high_watermark: Offset) -> Option<(Offset, LogStartReason)> {
        let age_ms = i64::try_from(self.config.retention_age?.as_millis()).unwrap_or(i64::MAX);
        let mut due = None;
        for segment in self.segments.iter().filter(|segment| 0 < segment.length) {
            let latest = self.latest_time(segment, now);
            let is_old = latest.is_some_and(|latest| age_ms < now.0.saturating_sub(latest.0));
            if !is_old || !self.may_go(segment.end, high_watermark) {
                break;
            }
            due = Some((segment.end, latest.max(due.and_then(|(_, latest)| latest))));
        }
        let (to, latest) = due?;
        Some((to, LogStartReason::Age { latest: latest?, now, retention_ms: age_ms }))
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

    fn due_by_size(&self, high_watermark: Offset) -> Option<(Offset, LogStartReason)> {
        let retention_bytes = self.config.retention_bytes?;
        let mut kept_bytes = self.bytes();
        let mut to = None;
        for segment in &self.segments {
            let is_due = 0 < segment.length && retention_bytes + segment.length <= kept_bytes;
            if !is_due || !self.may_go(segment.end, high_watermark) {
                break;
            }
            kept_bytes -= segment.length;
            to = Some((segment.end, LogStartReason::Size { kept_bytes, retention_bytes }));
        }
        to
    }

    fn may_go(&self, end: Offset, high_watermark: Offset) -> bool {
        end <= high_watermark || self.config.planted.has(Bug::RetentionPastHighWatermark)
    }
}
