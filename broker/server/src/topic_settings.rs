//! What holds for one topic on this node, as the code that goes by it reads it: the topic's own word, else the
//! cluster's, else this node's, else the default (`roles::controller::TopicSetting`).

use std::time::Duration;

use model::Offset;
use protocol::records::{Compression, Level, Recompression};
use roles::controller::{Image, Topic, TopicDefaults, TopicSetting};
use storage::{CleanupPolicy, LogConfig, Retention};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct TopicSettings {
    /// `max.message.bytes`
    pub(crate) batch_bytes_max: usize,
    /// `max.decompressed.message.bytes`
    pub(crate) record_bytes_max: usize,
    /// `min.insync.replicas`, however many replicas there are.
    pub(crate) in_sync_min: usize,
    /// `message.timestamp.type` is LogAppendTime.
    pub(crate) stamps_append_time: bool,
    /// `message.timestamp.before.max.ms`; none: records may be as old as they like.
    pub(crate) timestamp_before_max: Option<Duration>,
    /// `compression.type`; none: as producers do.
    pub(crate) recompression: Option<Recompression>,
    /// `file.delete.delay.ms`
    pub(crate) file_delete_delay: Duration,
    /// `flush.messages`, or 1 if `flush.ms` is set.
    unsynced_records_max: i64,
    /// How each partition's log is kept, with nothing planted.
    pub(crate) log: LogConfig,
    /// None unless `remote.storage.enable` is true.
    pub(crate) tiering: Option<Tiering>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Tiering {
    pub(crate) is_copying: bool,
    pub(crate) retention: Retention,
    pub(crate) local_retention: Retention,
}

impl TopicSettings {
    pub(crate) fn of(image: &Image, topic: &Topic, defaults: &TopicDefaults) -> TopicSettings {
        let said = |name: &'static str| Said { image, topic, defaults, setting: setting(name) };
        let milliseconds = |name| Duration::from_millis(said(name).number());
        // Kafka's -1 means no limit, and is no number of this kind.
        let limit = |name| u64::try_from(said(name).number::<i64>()).ok();
        let policy = said("cleanup.policy").value();
        // Without a policy nothing is deleted, which is `delete` without limits.
        let retention = |name| limit(name).filter(|_| !policy.is_empty());
        let has_flush_interval = said("flush.ms").number::<i64>() < i64::MAX;
        let tiering = (said("remote.storage.enable").value() == "true").then(|| {
            let local = |name, total| if said(name).number::<i64>() == -2 { retention(total) } else { limit(name) };
            Tiering {
                // The cluster's default policy can change under a tiered topic.
                is_copying: said("remote.log.copy.disable").value() != "true" && !policy.contains("compact"),
                retention: Retention {
                    age: retention("retention.ms").filter(|_| policy.contains("delete")).map(Duration::from_millis),
                    bytes: retention("retention.bytes").filter(|_| policy.contains("delete")),
                },
                local_retention: Retention {
                    age: local("local.retention.ms", "retention.ms").map(Duration::from_millis),
                    bytes: local("local.retention.bytes", "retention.bytes"),
                },
            }
        });
        TopicSettings {
            tiering,
            unsynced_records_max: if has_flush_interval { 1 } else { said("flush.messages").number() },
            batch_bytes_max: said("max.message.bytes").number(),
            record_bytes_max: said("max.decompressed.message.bytes").number(),
            in_sync_min: said("min.insync.replicas").number(),
            stamps_append_time: said("message.timestamp.type").value() == "LogAppendTime",
            timestamp_before_max: limit("message.timestamp.before.max.ms")
                .filter(|before| *before < i64::MAX as u64)
                .map(Duration::from_millis),
            recompression: recompression(said("compression.type").value(), |name| said(name).number()),
            file_delete_delay: milliseconds("file.delete.delay.ms"),
            log: LogConfig {
                segment_bytes: said("segment.bytes").number(),
                segment_age: milliseconds("segment.ms"),
                segment_index_bytes: said("segment.index.bytes").number(),
                index_interval_bytes: said("index.interval.bytes").number(),
                retention_bytes: retention("retention.bytes"),
                retention_age: retention("retention.ms").map(Duration::from_millis),
                timestamp_after_max: milliseconds("message.timestamp.after.max.ms"),
                delete_retention: milliseconds("delete.retention.ms"),
                min_cleanable_dirty_ratio: said("min.cleanable.dirty.ratio").number(),
                min_compaction_lag: milliseconds("min.compaction.lag.ms"),
                max_compaction_lag: limit("max.compaction.lag.ms")
                    .filter(|lag| *lag < i64::MAX as u64)
                    .map(Duration::from_millis),
                cleanup_policy: cleanup_policy(policy),
                ..LogConfig::default()
            },
        }
    }

    /// True if the topic asks for a sync of a log that ends at `end`, even though no response waits for it.
    pub(crate) fn is_flush_due(&self, synced: Offset, end: Offset) -> bool {
        self.unsynced_records_max <= end.0 - synced.0
    }
}

/// What a level is that Kafka takes for the codec's own.
const USUAL_LEVELS: [i32; 3] = [-1, 9, 3];

fn recompression(word: &str, level: impl Fn(&'static str) -> i32) -> Option<Recompression> {
    let [gzip, lz4, zstd] = USUAL_LEVELS;
    let level_of = |name, usual| Some(level(name)).filter(|level| *level != usual).map_or(Level::Usual, Level::Of);
    let (codec, level) = match word {
        "uncompressed" => (Compression::None, Level::Usual),
        "gzip" => (Compression::Gzip, level_of("compression.gzip.level", gzip)),
        "snappy" => (Compression::Snappy, Level::Usual),
        "lz4" => (Compression::Lz4, level_of("compression.lz4.level", lz4)),
        "zstd" => (Compression::Zstd, level_of("compression.zstd.level", zstd)),
        _as_producers_do => return None,
    };
    Some(Recompression { codec, level })
}

fn cleanup_policy(words: &str) -> CleanupPolicy {
    match (words.contains("compact"), words.contains("delete")) {
        (true, true) => CleanupPolicy::CompactAndDelete,
        (true, false) => CleanupPolicy::Compact,
        (false, _) => CleanupPolicy::Delete,
    }
}

fn setting(name: &str) -> &'static TopicSetting {
    match TopicSetting::of_topic(name) {
        Some(setting) => setting,
        None => panic!("topics have no setting \"{name}\""),
    }
}

/// What is said of one setting.
struct Said<'a> {
    image: &'a Image,
    topic: &'a Topic,
    defaults: &'a TopicDefaults,
    setting: &'static TopicSetting,
}

impl<'a> Said<'a> {
    fn value(&self) -> &'a str {
        let sources = self.setting.sources(self.image, Some(self.topic), self.defaults);
        sources.first().map_or(self.setting.default, |(_, value)| value)
    }

    /// The first number that is said: a controller of another version may have allowed what is none here.
    fn number<T: std::str::FromStr>(&self) -> T {
        let sources = self.setting.sources(self.image, Some(self.topic), self.defaults);
        match sources.into_iter().find_map(|(_, value)| value.parse().ok()) {
            Some(number) => number,
            None => panic!("the default of {} is no number", self.setting.name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_without_settings_gets_the_default_log_config() {
        let settings = TopicSettings::of(&Image::default(), &Topic::default(), &TopicDefaults::default());
        assert_eq!(settings.log, LogConfig::default());
        assert_eq!((settings.batch_bytes_max, settings.in_sync_min), (1_048_588, 1));
    }

    fn with(name: &str, value: &str) -> TopicSettings {
        let topic = Topic { configs: [(name.into(), value.into())].into(), ..Topic::default() };
        TopicSettings::of(&Image::default(), &topic, &TopicDefaults::default())
    }

    #[test]
    fn an_empty_cleanup_policy_keeps_every_record() {
        let log = with("cleanup.policy", "").log;
        assert_eq!((log.retention_age, log.retention_bytes, log.cleanup_policy.compacts()), (None, None, false));
    }

    #[test]
    fn flush_settings_bound_the_unsynced_records() {
        let first_due = |name, value| (0..99).find(|end| with(name, value).is_flush_due(Offset(0), Offset(*end)));
        assert_eq!(first_due("flush.messages", "3"), Some(3));
        assert_eq!(first_due("flush.ms", "1000"), Some(1));
        assert_eq!(first_due("retention.ms", "1"), None);
    }
}
