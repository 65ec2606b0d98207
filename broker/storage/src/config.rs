//! How a log is kept: Kafka's topic configurations that concern it, with Kafka's defaults.

use std::time::Duration;

use model::Planted;

/// Whether old records are deleted or compacted (`cleanup.policy`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CleanupPolicy {
    /// Whole segments are deleted by age and size.
    Delete,
    /// The last value of every key stays.
    Compact,
    /// Both: the last value of every key, for as long as retention keeps it.
    CompactAndDelete,
}

impl CleanupPolicy {
    /// True if retention by age and size deletes segments.
    pub fn deletes(self) -> bool {
        match self {
            CleanupPolicy::Delete | CleanupPolicy::CompactAndDelete => true,
            CleanupPolicy::Compact => false,
        }
    }

    /// True if records are removed once a later record has the same key.
    pub fn compacts(self) -> bool {
        match self {
            CleanupPolicy::Compact | CleanupPolicy::CompactAndDelete => true,
            CleanupPolicy::Delete => false,
        }
    }
}

/// The configuration of one log. It may change while the log is open: [`Log::reconfigure`](crate::Log::reconfigure).
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LogConfig {
    /// `segment.bytes`: the log rolls before a segment would exceed this size.
    pub segment_bytes: u64,
    /// `segment.ms`: the log rolls when a batch's timestamp is this much later than the segment's first.
    pub segment_age: Duration,
    /// `segment.index.bytes`: the log rolls when the offset index reaches this size.
    pub segment_index_bytes: u64,
    /// `index.interval.bytes`: bytes between index entries, which bounds the scan of a lookup.
    pub index_interval_bytes: u64,
    /// `retention.bytes`: how much a log keeps at least; none (Kafka's -1) is all of it.
    pub retention_bytes: Option<u64>,
    /// `retention.ms`: how long a log keeps its records at least; none (Kafka's -1) is for ever.
    pub retention_age: Option<Duration>,
    /// `message.timestamp.after.max.ms`: a timestamp further in the future than this is not trusted.
    pub timestamp_after_max: Duration,
    /// `delete.retention.ms`: how long a compacted log keeps a tombstone for those who read it from its start.
    pub delete_retention: Duration,
    /// `min.cleanable.dirty.ratio`: the fraction of uncompacted bytes at which compaction is due.
    pub min_cleanable_dirty_ratio: f64,
    /// `min.compaction.lag.ms`: a record younger than this stays as it is.
    pub min_compaction_lag: Duration,
    /// `max.compaction.lag.ms`: older records are compacted whatever the ratio; none (Kafka's maximum) is never.
    pub max_compaction_lag: Option<Duration>,
    /// `cleanup.policy`
    pub cleanup_policy: CleanupPolicy,
    /// Minimum growth of a segment between checkpoints, which shorten the recovery scan. Kafka instead checkpoints all
    /// logs on a timer (`log.flush.offset.checkpoint.interval.ms`).
    pub checkpoint_bytes: u64,
    /// Smaller reads are verified before they are sent, which is cheap and finds corruption early. Not a Kafka setting.
    pub sent_bytes_min: u64,
    pub planted: Planted,
}

impl LogConfig {
    /// The age at which a segment rolls. `max.compaction.lag.ms` caps it, since compaction skips the active segment.
    pub(crate) fn segment_age_max(&self) -> Duration {
        let lag = self.max_compaction_lag.filter(|_| self.cleanup_policy.compacts());
        lag.map_or(self.segment_age, |lag| lag.min(self.segment_age))
    }
}

impl Default for LogConfig {
    fn default() -> LogConfig {
        const DAY: Duration = Duration::from_secs(24 * 60 * 60);
        LogConfig {
            segment_bytes: 1 << 30,
            segment_age: DAY.saturating_mul(7),
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            retention_bytes: None,
            retention_age: Some(DAY.saturating_mul(7)),
            timestamp_after_max: Duration::from_secs(60 * 60),
            delete_retention: DAY,
            min_cleanable_dirty_ratio: 0.5,
            min_compaction_lag: Duration::ZERO,
            max_compaction_lag: None,
            cleanup_policy: CleanupPolicy::Delete,
            checkpoint_bytes: 1 << 20,
            sent_bytes_min: 64 << 10,
            planted: Planted::NONE,
        }
    }
}
