//! Runs in which somebody orders something, and what lies on the disks in the end.

use std::time::Duration;

use evidence::{Order, StoredBatch, StoredSegment, What};
use model::{
    BrokerId, Event, FatalError, FenceReason, LeaderEpoch, LogStartReason, MetadataVersion, Offset, ProducerId,
    Timestamp,
};

use super::{P, TraceBuilder, brokers};

const NAME: &str = "orders";

/// A topic of one partition, which broker 1 leads, for which these settings hold.
fn topic(settings: &[(&str, &str)]) -> TraceBuilder {
    unled_topic(settings).leads(1, 1, 0).appends(1, 1, 0, 10).commits(1, 1, 2)
}

fn unled_topic(settings: &[(&str, &str)]) -> TraceBuilder {
    let all =
        |settings: &[(&str, &str)]| settings.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
    let mut builder = TraceBuilder::begin();
    builder.watch.name_topic(NAME, P.topic);
    let configured = all(&[
        ("log.retention.check.interval.ms", "1000"),
        ("log.cleaner.backoff.ms", "1000"),
        ("leader.imbalance.check.interval.seconds", "1"),
        ("transactional.id.expiration.ms", "600000"),
    ]);
    let made = Order::MakeTopic { topic: NAME.into(), partitions: 1, replicas: 1, settings: all(settings) };
    builder.ordered(0, Order::Configure { settings: configured }).ordered(1, made)
}

impl TraceBuilder {
    /// Asked for, and done at once.
    fn ordered(self, id: u32, order: Order) -> TraceBuilder {
        self.what(9, What::Ordered { id, order }).what(9, What::OrderDone { id })
    }

    /// The partition's log lies on this disk, in files of 1000 bytes.
    fn keeps_files(self, n: i32, files: i64) -> TraceBuilder {
        let file = |number: i64| StoredSegment { base: Offset(10 * number), bytes: 1_000, latest: Timestamp(1) };
        let (segments, topic) = ((0..files).map(file).collect(), Some(P.topic));
        self.what(n, What::LogKept { directory: format!("data/{NAME}-0"), topic, clock: Timestamp(2), segments })
    }
}

/// It is to lie on broker 2, and lies on this one.
pub(crate) fn placed(on: i32) -> TraceBuilder {
    let replicas = vec![BrokerId(2)];
    topic(&[]).ordered(2, Order::Place { topic: NAME.into(), partitions: vec![0], replicas }).keeps_files(on, 1)
}

/// 2000 bytes are to be kept, and so many files are.
pub(crate) fn retained(files: i64) -> TraceBuilder {
    let reason = LogStartReason::Size { kept_bytes: 2_000, retention_bytes: 2_000 };
    let start = Event::LogStartAdvanced { partition: P, from: Offset(0), to: Offset(1), reason };
    let settings = [("cleanup.policy", "delete"), ("retention.bytes", "2000"), ("retention.ms", "-1")];
    topic(&settings).says(1, start).after(Duration::from_secs(5)).keeps_files(1, files)
}

/// A compacted topic: broker 1 has this many uncompacted files, and broker 3 has finished compacting.
pub(crate) fn compacted(files: i64) -> TraceBuilder {
    let (from, to, now) = (Offset(0), Offset(0), Timestamp(0));
    let done = Event::Compacted { partition: P, from, to, now, delete_retention_ms: 0 };
    topic(&[("cleanup.policy", "compact")]).says(3, done).after(Duration::from_secs(5)).keeps_files(1, files)
}

/// Somebody is held back so long after the throttle was lifted.
pub(crate) fn held_back(seconds: u64) -> TraceBuilder {
    let lifted = topic(&[])
        .ordered(2, Order::LiftThrottle { topic: NAME.into() })
        .what(9, What::QuietBegan { core: Vec::new() });
    lifted.after(Duration::from_secs(seconds)).holds_back(1, 0, 2)
}

/// The partition is given back to broker 1, and this one leads.
pub(crate) fn given_back(leader: i32) -> TraceBuilder {
    let builder = topic(&[]).assigns(1, 0, &[1, 2]).state(1, 0, leader, 1, &[1, 2]);
    builder.ordered(2, Order::GiveBack { topic: NAME.into(), partitions: vec![0] })
}

/// Broker 1 is the preferred leader and in sync, and broker 2 has led for so many seconds in the end.
pub(crate) fn led_by_another_for(seconds: u64) -> TraceBuilder {
    let builder = topic(&[]).assigns(1, 0, &[1, 2]).state(1, 0, 2, 1, &[1, 2]);
    builder.after(Duration::from_secs(seconds)).keeps_files(1, 1)
}

/// Node 3 is to vote, and these do.
pub(crate) fn votes(voters: &[i32]) -> TraceBuilder {
    let order = Order::Vote { node: BrokerId(3), votes: true };
    let asked = topic(&[]).quorum_leader(1, 1).after(Duration::from_secs(6)).what(9, What::Ordered { id: 2, order });
    asked.says(1, Event::VotersChanged { voters: brokers(voters) }).what(9, What::OrderDone { id: 2 })
}

/// A cluster has had two brokers for long, and these hold the committed offsets.
pub(crate) fn offsets_on(replicas: &[i32]) -> TraceBuilder {
    let mut builder = TraceBuilder::begin();
    builder.watch.name_topic("__consumer_offsets", P.topic);
    let settings = [("offsets.topic.replication.factor".to_owned(), "0".to_owned())].into();
    let builder = builder.ordered(0, Order::Configure { settings }).assigns(1, 0, replicas).leads(1, 1, 0);
    let grown =
        brokers(&[1, 2]).into_iter().fold(builder, |builder, broker| builder.says(1, Event::BrokerUnfenced { broker }));
    grown.after(Duration::from_secs(20)).stores(1, 0, &[])
}

/// One of three brokers is down, and a partition is added after so many seconds.
pub(crate) fn grown_after(seconds: u64) -> TraceBuilder {
    let joined = || Event::QuorumJoined { voters: brokers(&[1, 2, 3]), fetch_timeout_ms: 1000 };
    let builder = (1..=3).fold(TraceBuilder::begin(), |builder, n| builder.says(n, joined())).quorum_leader(1, 1);
    let down = builder.what(9, What::FaultBegan { id: 0, text: String::new() }).what(3, What::NodeCrashed);
    let asked = down.what(9, What::Ordered { id: 0, order: Order::GrowTopic { topic: NAME.into(), partitions: 2 } });
    asked.after(Duration::from_secs(seconds)).what(9, What::OrderDone { id: 0 })
}

/// Everything is to be compressed by zstd, which is 4, and what comes after that is stored so.
pub(crate) fn packed(codec: i16) -> TraceBuilder {
    let settings = [("compression.type".to_owned(), "zstd".to_owned())].into();
    let ordered = topic(&[]).ordered(2, Order::SetTopic { topic: NAME.into(), settings });
    let heard = ordered.applied(1, 5, 5).applied(9, 5, 5).after(Duration::from_secs(5));
    let heard = heard.appends(1, 1, 2, 11).what(9, What::QuietEnded).appends(1, 1, 4, 12);
    let batch = |base: i64, codec| {
        let (epoch, crc) = (LeaderEpoch(1), 10 + u32::try_from(base / 2).unwrap_or(0));
        StoredBatch { base: Offset(base), end: Offset(base + 2), epoch, crc, codec: Some(codec) }
    };
    let batches = vec![batch(0, 0), batch(2, 0), batch(4, codec)];
    let (directory, start, end) = (format!("data/{NAME}-0"), Offset(0), Offset(6));
    heard.what(1, What::LogStored { directory, start, end, batches })
}

/// A batch is written, and committed so many seconds later.
pub(crate) fn committed_after(seconds: u64) -> TraceBuilder {
    topic(&[]).appends(1, 1, 2, 11).after(Duration::from_secs(seconds)).commits(1, 1, 4)
}

/// Version 2 is ordered, and this one applied.
pub(crate) fn brought_to(level: u16) -> TraceBuilder {
    let order = Order::Level { level: MetadataVersion(2) };
    let asked = topic(&[]).what(9, What::Ordered { id: 2, order });
    asked.says(1, Event::LevelFinalized { level: MetadataVersion(level) }).what(9, What::OrderDone { id: 2 })
}

/// Four segments of 1000 bytes, of which the first has two batches.
pub(crate) fn rolled(segment_bytes: &str) -> TraceBuilder {
    let settings = [
        ("cleanup.policy", "delete"),
        ("segment.bytes", segment_bytes),
        ("segment.index.bytes", "10485760"),
        ("segment.ms", "604800000"),
    ];
    unled_topic(&settings).leads(1, 0, 0).appends(1, 0, 0, 10).appends(1, 0, 2, 10).keeps_files(1, 4).what(1, {
        let batch = |base| StoredBatch {
            base: Offset(base),
            end: Offset(base + 2),
            epoch: LeaderEpoch(0),
            crc: 10,
            codec: None,
        };
        What::LogStored {
            directory: format!("data/{NAME}-0"),
            start: Offset(0),
            end: Offset(4),
            batches: vec![batch(0), batch(2)],
        }
    })
}

/// A transactional id with an expiration of ten minutes expires after so many.
pub(crate) fn expired(minutes: u64) -> TraceBuilder {
    let (producer, producer_epoch) = (ProducerId(7), 1);
    unled_topic(&[])
        .says(
            1,
            Event::TransactionDecided {
                producer,
                producer_epoch,
                coordinator_epoch: 0,
                keeps_epoch: false,
                is_commit: true,
            },
        )
        .after(Duration::from_secs(60 * minutes))
        .says(1, Event::ProducerFenced { producer, producer_epoch, reason: FenceReason::Expiry })
}

/// A member finds its group full, under this configuration.
pub(crate) fn group_is_full(key: &str) -> TraceBuilder {
    let (request, error) = ("JoinGroup".into(), "GroupMaxSizeReached".into());
    TraceBuilder::begin()
        .ordered(0, Order::Configure { settings: [(key.into(), "2".into())].into() })
        .says(9, Event::ClientFailed { request, error, kind: FatalError::Excluded })
}
