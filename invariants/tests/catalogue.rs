//! Every invariant in the catalogue needs a planted violation and a legal twin of it, or this test fails.
//!
//! Trace invariants have theirs below, in a sentence each; history invariants in histories/illegal and histories/legal.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use crate::audits::{fenced, looks_up, syncs, unavailable};
use crate::deadlines::{drops_after, fences_after, responds_to_a_stranger};
use crate::ground_truth::{lists, outage, shrinks_during};
use crate::responses::fetches;
use crate::trace_builder::shared::holding;
use crate::trace_builder::{P, TraceBuilder, brokers, expectations, ordered, secured};
use evidence::audit::Audit;
use evidence::{
    Action, Annotation, Claims, Effect, FoundLog, Harm, History, Key, Membership, MicroOperation, NodeName, Offsets,
    OperatorStep, Recorder, Table, Value, What,
};
use invariants::{Expectations, Outcome, Verdict, Watch, check};
use model::remote::{RemoteEvent, RemoteLog};
use model::{
    BrokerEpoch, BrokerId, Event, LeaderEpoch, LogStartReason, MetadataVersion, MetadataVersions, Offset, PartitionId,
    ProducerId, Time,
};

/// An invariant, what breaks it, and what is much like that and legal.
type Pair = (&'static str, fn() -> TraceBuilder, fn() -> TraceBuilder);

const PAIRS: &[Pair] = &[
    ("a follower is dropped when its lag is up", || drops_after(5), || drops_after(10)),
    ("a broker is fenced when its session is up", || fences_after(5), || fences_after(10)),
    (
        "coordinators respond as the protocol allows",
        || responds_to_a_stranger("IllegalGeneration"),
        || responds_to_a_stranger("UnknownMemberId"),
    ),
    (
        "one leader an epoch",
        || TraceBuilder::begin().leads(1, 3, 0).leads(2, 3, 0),
        || TraceBuilder::begin().leads(1, 3, 0).leads(2, 4, 0),
    ),
    (
        "epochs never fall",
        || TraceBuilder::begin().votes(1, 5, 2).votes(1, 5, 3),
        || TraceBuilder::begin().votes(1, 5, 2).votes(1, 6, 3),
    ),
    (
        "the committed prefix never changes",
        || committed_by_one().leads(2, 2, 0).appends(2, 2, 0, 99).commits(2, 2, 2),
        || committed_by_one().appends(2, 1, 0, 10).leads(2, 2, 2).commits(2, 2, 2),
    ),
    (
        "replicas agree below the high watermark",
        || TraceBuilder::begin().appends(1, 1, 0, 10).appends(2, 1, 0, 11),
        || TraceBuilder::begin().appends(1, 1, 0, 10).appends(2, 2, 0, 11),
    ),
    (
        "an elected leader has every committed record",
        || TraceBuilder::replicated().commits(1, 1, 4).leads(3, 2, 2),
        || TraceBuilder::replicated().commits(1, 1, 4).leads(2, 2, 4),
    ),
    (
        "the high watermark waits for every in-sync replica",
        || TraceBuilder::replicated().appends(1, 1, 4, 12).commits(1, 1, 6),
        || TraceBuilder::replicated().appends(1, 1, 4, 12).commits(1, 1, 4),
    ),
    (
        "the in-sync set holds whom it should",
        || TraceBuilder::begin().state(1, 0, 3, 1, &[1, 2]),
        || TraceBuilder::begin().state(1, 0, 2, 1, &[1, 2]),
    ),
    (
        "leaders count what followers have",
        || TraceBuilder::replicated().counts(1, 1, 2, 4),
        || TraceBuilder::replicated().syncs(2, 4).counts(1, 1, 2, 4),
    ),
    (
        "throttles spare those in sync",
        || TraceBuilder::begin().state(1, 0, 1, 1, &[1, 2]).holds_back(1, 0, 2),
        || TraceBuilder::begin().state(1, 0, 1, 1, &[1, 2]).holds_back(1, 0, 3),
    ),
    (
        "a truncation spares what is committed",
        || TraceBuilder::replicated().truncates(2, 4, 0),
        || TraceBuilder::replicated().truncates(2, 4, 2),
    ),
    (
        "acknowledged records are never deleted without an order",
        || inspected(inspected(TraceBuilder::replicated().acks(1, 1, 0, -1), &[1, 2]), &[]),
        || inspected(inspected(TraceBuilder::replicated().acks(1, 1, 0, -1), &[1, 2]), &[2]),
    ),
    (
        "a restored cluster reuses no leader epoch or producer id",
        || restored().leads(1, 2, 4),
        || restored().leads(1, 3, 4),
    ),
    ("offsets keep their order", || TraceBuilder::replicated().syncs(2, 6), || TraceBuilder::replicated().syncs(2, 4)),
    (
        "no loss is silent",
        || with_damaged_file().recovers(1, 2),
        || with_damaged_file().says(1, Event::LogDamaged { partition: P }).recovers(1, 2),
    ),
    (
        "damage stays with its log",
        || damaged_by_one().what(1, What::NodeStopped { error: Some("one byte is wrong".into()) }),
        || {
            let failed = damaged_by_one().says(1, Event::StorageFailed { partition: P });
            failed.what(1, What::NodeStopped { error: Some("no write succeeds".into()) })
        },
    ),
    (
        "nothing comes from nowhere",
        || TraceBuilder::begin().says(9, Event::BatchSent { partition: P, crc: 10 }).appends(1, 1, 0, 11),
        || TraceBuilder::begin().says(9, Event::BatchSent { partition: P, crc: 10 }).appends(1, 1, 0, 10),
    ),
    (
        "recovery keeps all that was synced",
        || TraceBuilder::replicated().loses_power(1).recovers(1, 2),
        || TraceBuilder::replicated().loses_power(2).recovers(2, 2),
    ),
    ("indexes equal a scan", || compared(false), || compared(true)),
    (
        "disks hold what logs say",
        || TraceBuilder::replicated().stores(1, 0, &[10, 12]),
        || TraceBuilder::replicated().stores(1, 0, &[10, 11]),
    ),
    (
        "compaction keeps the last value of each key",
        || one_key_three_times().compacts(1, 0, 4, &[1, 2]),
        || one_key_three_times().compacts(1, 0, 4, &[2, 3]),
    ),
    (
        "readers get past what compaction took",
        || TraceBuilder::begin().says(9, read_compacted(0, 3)),
        || TraceBuilder::begin().says(9, read_compacted(1, 3)).says(9, read_compacted(0, 4)),
    ),
    (
        "a reassignment completes with its replicas in sync",
        || moving_to_broker_3().says(1, assigned(3, &[1, 3], &[])).state(1, 3, 1, 0, &[1]),
        || moving_to_broker_3().says(1, assigned(3, &[1, 3], &[])).state(1, 3, 1, 0, &[1, 3]),
    ),
    (
        "keys, headers and timestamps are read as written",
        || {
            TraceBuilder::begin()
                .says(9, Event::RecordsCompared { count: 1, difference: Some("another key".into()), record: None })
        },
        || TraceBuilder::begin().says(9, Event::RecordsCompared { count: 1, difference: None, record: None }),
    ),
    ("a partition with enough intact replicas takes writes", || outage(false), || outage(true)),
    (
        "without a fault the in-sync set does not shrink",
        || shrinks_during(Effect::Clock),
        || shrinks_during(Effect::Disk),
    ),
    ("listed offsets are true", || lists(0, 4), || lists(0, 2)),
    ("listed offsets are true", || lists(0, 0), || lists(0, 2)),
    ("listed offsets are true", || lists(1, 2), || lists(0, 2)),
    ("responses agree with the log", || fetches(|one| one.batches.clear()), || fetches(|_| {})),
    ("lookups by time find the first record", || looks_up(Some((1, 7))), || looks_up(Some((0, 7)))),
    ("lookups by time find the first record", || looks_up(Some((0, 6))), || looks_up(Some((0, 8)))),
    ("lookups by time find the first record", || looks_up(None), || looks_up(Some((0, 7)))),
    ("repeated refusals have a cause", || unavailable(12), || unavailable(8)),
    ("repeated refusals have a cause", || fenced("ShareGroupHeartbeat", 6), || fenced("ShareGroupHeartbeat", 2)),
    ("repeated refusals have a cause", || fenced("JoinGroup", 500), || fenced("JoinGroup", 20)),
    ("what counts as durable is synced", || syncs(Some("has not synced a segment")), || syncs(None)),
    ("segments roll when they are full", || ordered::rolled("999"), || ordered::rolled("1000")),
    ("segments roll when they are full", || ordered::rolled("4000"), || ordered::rolled("3999")),
    ("transactional ids expire only when idle", || ordered::expired(5), || ordered::expired(10)),
    (
        "a fatal error has a cause",
        || ordered::group_is_full("num.partitions"),
        || ordered::group_is_full("group.max.size"),
    ),
    ("a consumer is told when its log diverges", || crosses_into_epoch_2(5), || crosses_into_epoch_2(4)),
    ("a record has one holder at a time", || holding().accepts("b"), || holding().accepts("a")),
    (
        "a confirmed accept or reject is final",
        || holding().accepts("a").confirms(),
        || holding().accepts("a").stores_start(1).confirms(),
    ),
    (
        "delivery counts never fall or pass the limit",
        || holding().delivers("b", 1, 6),
        || holding().delivers("b", 1, 1),
    ),
    ("share groups get only committed records", || holding().delivers("b", 2, 1), || holding().delivers("b", 1, 1)),
    ("a share group finishes every record", || holding().stores_start(1), || holding().accepts("a").stores_start(1)),
    ("a share group finishes every record", || holding().has_lag(1), || holding().has_lag(0)),
    ("bytes written per acknowledgement are bounded", || holding().stores_range(5_000), || holding().stores_range(20)),
    (
        "retention takes only what it may",
        || TraceBuilder::replicated().says(1, deleted(4)),
        || {
            TraceBuilder::replicated()
                .says(1, Event::DeletionAsked { partition: P, below: Offset(2) })
                .says(1, deleted(2))
        },
    ),
    (
        "producer state equals its rebuild",
        || TraceBuilder::begin().numbers(1, 0, 0).numbers(1, 2, 2).knows(1, &[(0, 0)]),
        || TraceBuilder::begin().numbers(1, 0, 0).numbers(1, 2, 2).knows(1, &[(0, 0), (2, 2)]),
    ),
    (
        "metadata agrees",
        || TraceBuilder::begin().applied(1, 5, 77).applied(2, 5, 78),
        || TraceBuilder::begin().applied(1, 5, 77).applied(2, 6, 78),
    ),
    (
        "snapshots stand for what was committed",
        || knows_committed(4).snapshot(1, 5, 77, 9),
        || knows_committed(4).snapshot(1, 4, 77, 9),
    ),
    ("the quorum commits by majority", || quorum(&[1]), || quorum(&[1, 2])),
    ("voters change one at a time", || changes_voters(1), || changes_voters(3)),
    ("every broker reads the metadata", || raises_to(1), || raises_to(2)),
    ("a deposed controller steps down", || deposed(false), || deposed(true)),
    (
        "a coordinator tells what is committed",
        || TraceBuilder::replicated().commits(1, 1, 2).answers_group(1, 1, 4),
        || TraceBuilder::replicated().syncs(2, 4).commits(1, 1, 4).answers_group(1, 1, 4),
    ),
    ("a coordinator's state equals its rebuild", || decisions(false), || decisions(true)),
    ("transactions are what the log tells", || knows_open(&[]), || knows_open(&[(ProducerId(7), Offset(3))])),
    (
        "a transaction has one decision",
        || TraceBuilder::begin().decides(1, 1, true).ends(2, 1, 5, false),
        || TraceBuilder::begin().decides(1, 1, true).ends(2, 1, 5, true).decides(3, 1, true).decides(1, 2, false),
    ),
    (
        "a fatal error has a cause",
        || crate::fatal_errors::aborts_after(model::FenceReason::Timeout),
        || crate::fatal_errors::aborts_after(model::FenceReason::Successor),
    ),
    (
        "a transaction has its own records alone",
        || TraceBuilder::begin().writes_in(1, 0, 3).writes_in(1, 1, 4),
        || {
            TraceBuilder::begin()
                .writes_in(1, 0, 3)
                .writes_in(1, 0, 4)
                .decides(2, 1, true)
                .ends(1, 1, 5, true)
                .writes_in(1, 1, 6)
        },
    ),
    ("every transaction is decided in time", || left_open(30), || left_open(10)),
    ("logs lie where they were ordered to", || ordered::placed(1), || ordered::placed(2)),
    ("retention acts in time", || ordered::retained(3), || ordered::retained(2)),
    ("compaction acts in time", || ordered::compacted(4), || ordered::compacted(1)),
    ("a lifted throttle holds nobody back", || ordered::held_back(5), || ordered::held_back(1)),
    ("leaders are given back", || ordered::given_back(2), || ordered::given_back(1)),
    ("the metadata have the version that was ordered", || ordered::brought_to(1), || ordered::brought_to(2)),
    ("nodes come and go as ordered", || ordered::votes(&[1, 2]), || ordered::votes(&[1, 2, 3])),
    ("one failure stays one failure", || ordered::offsets_on(&[1]), || ordered::offsets_on(&[1, 2])),
    ("one failure stays one failure", || ordered::grown_after(16), || ordered::grown_after(1)),
    ("batches are compressed as ordered", || ordered::packed(0), || ordered::packed(4)),
    ("nothing but a fault holds up commits", || ordered::committed_after(3), || ordered::committed_after(0)),
    ("resource use levels off", || measures(|hour| 5_000 * hour), || measures(|hour| 5_000 * hour.min(3))),
    ("accounted memory stays within its budget", || uses_memory(65_537), || uses_memory(65_536)),
    ("access follows the ACLs", || secured::reads("payments"), || secured::reads("orders")),
    ("nothing is served without a valid login", || secured::logs_in(4096), || secured::logs_in(4097)),
    ("quotas hold", || secured::produces(0), || secured::produces(4_000)),
    (
        "confirmed changes of ACLs, users and quotas are committed",
        || secured::confirms("bob"),
        || secured::confirms("alice"),
    ),
    ("what waits is answered", || owes(3), || owes(0)),
    (
        "acks are honest",
        || TraceBuilder::replicated().commits(1, 1, 4).acks(1, 1, 2, -1),
        || TraceBuilder::replicated().syncs(2, 4).commits(1, 1, 4).acks(1, 1, 2, -1),
    ),
    ("the cluster converges after healing", || quiet(77), || quiet(78)),
    ("an active task has one owner", || two_threads_run("0_0"), || two_threads_run("0_1")),
    (
        "tiered storage keeps its records",
        || uploaded(1).what(1, object(0, false)),
        || uploaded(2).what(1, object(0, false)),
    ),
    ("tiered storage settles", || settled(uploaded(2)), || settled(uploaded(1))),
];

/// Broker 1 leads the quorum, and everything below `to` is committed.
fn knows_committed(to: i64) -> TraceBuilder {
    let (partition, epoch, to) = (PartitionId::METADATA, LeaderEpoch(1), Offset(to));
    TraceBuilder::begin().quorum_leader(1, 1).says(1, Event::HighWatermarkAdvanced { partition, epoch, to })
}

fn uses_memory(peak: u64) -> TraceBuilder {
    TraceBuilder::begin().says(1, Event::MemoryUsed { peak, budget: 65_536, waits: 0 })
}

/// Sixteen measurements of a directory.
fn measures(bytes: fn(u64) -> u64) -> TraceBuilder {
    (0..16).fold(TraceBuilder::begin(), |builder, hour: u32| {
        let directories = vec![("data/orders-0".to_owned(), bytes(hour.into()))];
        builder.what(1, What::DiskMeasured { directories, remaining: 15 - hour })
    })
}

fn compared(are_equal: bool) -> TraceBuilder {
    TraceBuilder::begin().says(1, Event::IndexesCompared { partition: P, are_equal })
}

/// Its log has one transaction that was aborted, and one that is open from offset 3 on.
fn knows_open(open: &[(ProducerId, Offset)]) -> TraceBuilder {
    let builder =
        TraceBuilder::begin().what(1, What::NodeStarted).writes_in(1, 0, 0).decides(2, 1, false).ends(1, 1, 2, false);
    let (start, end, open) = (Offset(0), Offset(4), open.to_vec());
    let aborted = vec![(ProducerId(7), Offset(0), Offset(2))];
    builder.writes_in(1, 1, 3).says(1, Event::TransactionsKnown { partition: P, start, end, open, aborted })
}

/// In the end a transaction has been open for so many seconds, and another one is over.
fn left_open(seconds: u64) -> TraceBuilder {
    let builder = TraceBuilder::begin()
        .leads(1, 1, 0)
        .writes_in(1, 0, 0)
        .decides(2, 1, true)
        .ends(1, 1, 1, true)
        .writes_in(1, 1, 2);
    builder.after(Duration::from_secs(seconds)).stores(1, 0, &[])
}

fn decisions(are_equal: bool) -> TraceBuilder {
    TraceBuilder::begin().says(1, Event::DecisionsCompared { partition: P, are_equal })
}

/// A client's wish moves a log's start.
fn deleted(to: i64) -> Event {
    Event::LogStartAdvanced { partition: P, from: Offset(0), to: Offset(to), reason: LogStartReason::Asked }
}

/// A client is given so many records up to `to`, of four that are committed.
fn assigned(epoch: i32, replicas: &[i32], adding: &[i32]) -> Event {
    let [replicas, adding] = [replicas, adding].map(|ids| ids.iter().copied().map(model::BrokerId).collect());
    Event::ReplicasChanged { partition: P, partition_epoch: model::PartitionEpoch(epoch), replicas, adding }
}

fn moving_to_broker_3() -> TraceBuilder {
    TraceBuilder::begin().says(1, assigned(2, &[1, 3, 2], &[3]))
}

/// The epoch begins at offset 4.
fn crosses_into_epoch_2(position: i64) -> TraceBuilder {
    let (position, last_epoch, epoch) = (Offset(position), model::LeaderEpoch(1), model::LeaderEpoch(2));
    let crossed = Event::ConsumerCrossedEpochs { partition: P, position, last_epoch, epoch };
    TraceBuilder::replicated().leads(2, 2, 4).says(9, crossed)
}

fn read_compacted(records: u64, to: i64) -> Event {
    Event::CompactedRead { partition: P, from: Offset(1), to: Offset(to), records, high_watermark: Offset(4) }
}

/// Broker 1 finds its log of the partition damaged, which the world has hurt.
fn damaged_by_one() -> TraceBuilder {
    TraceBuilder::replicated().hurts(1, Harm::Rotted, "orders-0").says(1, Event::LogDamaged { partition: P })
}

fn with_damaged_file() -> TraceBuilder {
    let synced = TraceBuilder::replicated().what(1, Audit::DirectoriesSynced.into());
    let damaged = synced.what(1, What::PowerLost).hurts(1, Harm::Rotted, "orders-0");
    damaged.what(1, What::Operator(OperatorStep::DisksInspected { logs: Vec::new() })).what(1, What::NodeStarted)
}

/// Upload `number` of the first batch is stored, or deleted.
pub(crate) fn object(number: u32, is_stored: bool) -> What {
    let name = format!("cluster/{}/{:020}_0_1_1_{number}_0_0_90_150.segment", P.remote_name(), 2);
    Annotation::Remote(if is_stored { RemoteEvent::Stored { name } } else { RemoteEvent::Deleted { name } }).into()
}

/// The remote log has the first batch, which was uploaded so many times.
fn uploaded(times: u32) -> TraceBuilder {
    let committed = TraceBuilder::begin().state(1, 0, 1, 1, &[1]).leads(1, 1, 0).appends(1, 1, 0, 10).commits(1, 1, 2);
    let log = RemoteLog::parse("1 2 true 0 2 0 0 0 1@0").unwrap();
    let stored = (0..times).fold(committed, |builder, number| builder.what(1, object(number, true)));
    stored.what(1, Annotation::Remote(RemoteEvent::Applied { partition: P, log }).into())
}

fn settled(builder: TraceBuilder) -> TraceBuilder {
    builder.what(1, Annotation::Remote(RemoteEvent::Settled).into())
}

/// One member of a streams group runs task 0_0, and another one `task`.
fn two_threads_run(task: &str) -> TraceBuilder {
    let heartbeat = |builder: TraceBuilder, (node, task): (i32, &str)| {
        let (group, process, active) = ("totals".into(), format!("process {node}"), vec![task.into()]);
        let sent = Annotation::StreamsHeartbeat { group, process, epoch: 2, active, standby: Vec::new() };
        builder.what(node, sent.into()).what(node, Annotation::StreamsHeartbeatAccepted.into())
    };
    [(1, "0_0"), (2, task), (1, "0_0")].into_iter().fold(TraceBuilder::begin(), heartbeat)
}

fn committed_by_one() -> TraceBuilder {
    TraceBuilder::begin().state(1, 0, 1, 1, &[1]).leads(1, 1, 0).appends(1, 1, 0, 10).commits(1, 1, 2).state(
        2,
        1,
        2,
        2,
        &[2],
    )
}

/// An operator finds the first batch on the disks of these brokers.
fn inspected(builder: TraceBuilder, holders: &[i32]) -> TraceBuilder {
    let ranges = Some(vec![(Offset(0), Offset(2), LeaderEpoch(1))]);
    let found = |n| FoundLog { node: NodeName(format!("broker-{n}").into()), partition: P, ranges: ranges.clone() };
    builder.what(9, What::Operator(OperatorStep::DisksInspected { logs: holders.iter().map(found).collect() }))
}

/// Broker 2 has led epoch 2 and committed more, between a backup and its restore.
fn restored() -> TraceBuilder {
    let saved = TraceBuilder::replicated().what(9, What::Operator(OperatorStep::BackupTaken));
    let later = saved.leads(2, 2, 4).appends(2, 2, 4, 12).commits(2, 2, 6);
    later.what(9, What::Operator(OperatorStep::BackupRestored))
}

/// The leader of a quorum of three commits what these have on their disks.
fn quorum(synced: &[i32]) -> TraceBuilder {
    let (partition, epoch, end) = (PartitionId::METADATA, LeaderEpoch(2), Offset(2));
    let joined = Event::QuorumJoined { voters: brokers(&[1, 2, 3]), fetch_timeout_ms: 1000 };
    let begun = TraceBuilder::begin().says(1, joined).quorum_leader(1, 2);
    let appended = Event::Appended { partition, epoch, base: Offset(0), end, crc: 10 };
    let synced = synced
        .iter()
        .fold(begun, |builder, &n| builder.says(n, appended.clone()).says(n, Event::Synced { partition, end }));
    synced.says(1, Event::HighWatermarkAdvanced { partition, epoch, to: end })
}

/// The level is raised to 2, and a broker is registered that reads versions up to `newest`.
fn raises_to(newest: u16) -> TraceBuilder {
    let versions = MetadataVersions::up_to(MetadataVersion(newest));
    let registered = Event::BrokerRegistered { broker: BrokerId(2), epoch: BrokerEpoch(4), versions };
    let raised = Event::LevelFinalized { level: MetadataVersion(2) };
    TraceBuilder::begin().says(1, registered).says(1, raised).applied(1, 5, 5)
}

/// The leader of a quorum of three removes a voter when so much of its log is committed, and another one when that is.
fn changes_voters(committed: i64) -> TraceBuilder {
    let (partition, epoch) = (PartitionId::METADATA, LeaderEpoch(2));
    let appended = |base| Event::Appended { partition, epoch, base: Offset(base), end: Offset(base + 1), crc: 10 };
    let begun = quorum(&[1, 2]).says(1, appended(2)).says(1, Event::VotersChanged { voters: brokers(&[1, 2]) });
    let synced = [1, 2].iter().fold(begun, |builder, &n| {
        let builder = if n == 1 { builder } else { builder.says(n, appended(2)) };
        builder.says(n, Event::Synced { partition, end: Offset(3) })
    });
    let committed = match committed {
        3 => synced.says(1, Event::HighWatermarkAdvanced { partition, epoch, to: Offset(3) }),
        _ => synced,
    };
    committed.says(1, appended(3)).says(1, Event::VotersChanged { voters: brokers(&[2]) })
}

/// Broker 1 controls in epoch 1, broker 2 in epoch 2; five seconds later broker 1 has noticed or has not.
fn deposed(notices: bool) -> TraceBuilder {
    let joined = Event::QuorumJoined { voters: brokers(&[1, 2, 3]), fetch_timeout_ms: 1000 };
    let mut builder =
        TraceBuilder::begin().says(1, joined.clone()).says(2, joined).quorum_leader(1, 1).quorum_leader(2, 2);
    if notices {
        builder = builder.says(1, Event::QuorumUnattached { epoch: LeaderEpoch(2) });
    }
    builder.index += 5_000_000;
    builder.applied(2, 1, 1)
}

/// Some answers are owed when a quiet phase is long over.
fn owes(answers: u32) -> TraceBuilder {
    let core = vec![NodeName("broker-1".into())];
    let mut builder = TraceBuilder::begin().what(1, What::NodeStarted).what(1, What::QuietBegan { core });
    builder = builder.what(1, What::QuietEnded);
    builder.index += 5_000_000;
    builder.says(1, Event::Burden { answers, fetches: 0 })
}

/// Two brokers without a partition go through a quiet phase; the first has image 78.
fn quiet(digest: u64) -> TraceBuilder {
    let core = vec![NodeName("broker-1".into()), NodeName("broker-2".into())];
    let builder =
        TraceBuilder::begin().quorum_leader(1, 1).applied(1, 5, 78).applied(2, 4 + i64::from(digest == 78), digest);
    builder.what(1, What::QuietBegan { core }).what(1, What::QuietEnded)
}

/// Four committed records: the first three of one key, the last one of another.
fn one_key_three_times() -> TraceBuilder {
    TraceBuilder::replicated().keys(1, 1, 0, &[(1, false), (1, false), (1, false), (2, false)]).commits(1, 1, 4)
}

/// A broker and its client: what is told to whom, when. One record is sent from 0 to `answered` ms, and read or not.
fn both_sides(commits: bool, vouches: bool, answered: u64) -> Vec<Verdict> {
    let expectations = Expectations { unavailable_at_most: Some(Duration::from_secs(1)), ..expectations() };
    let mut builder = TraceBuilder::with(expectations).leads(1, 1, 0).appends(1, 1, 0, 10).syncs(1, 2);
    if commits {
        builder = builder.commits(1, 1, 2);
    }
    if vouches {
        builder = builder.acks(1, 1, 0, 1);
    }
    let recorder = Recorder::new(Claims::default());
    let key = Key::new("orders", 0);
    let at = |ms: u64| Time(ms * 1_000_000);
    let (producer, reader) = (recorder.process(), recorder.process());
    let sent = |offset| MicroOperation::Send { key: key.clone(), value: Value::from(7), offset };
    recorder.invoke(at(1), producer, Action::Send(vec![sent(None)]));
    recorder.ok(at(answered), producer, Action::Send(vec![sent(Some(0))]));
    recorder.invoke(at(answered), reader, Action::Poll(vec![MicroOperation::Poll]));
    let polled = MicroOperation::Polled([(key.clone(), vec![(0, Value::from(7))])].into_iter().collect());
    recorder.ok(at(answered + 1), reader, Action::Poll(vec![polled]));
    builder.watch.finish(&recorder.into_history()).unwrap()
}

/// A member reads and commits offset 2 of a topic's first partition, and dies. Another one is given `given`, begins at
/// `begins` and goes on for a minute in which nothing happens.
fn group(given: &[i32], begins: i64) -> Vec<Verdict> {
    let mut builder = TraceBuilder::with(expectations());
    let recorder = Recorder::new(Claims::default());
    let at = |seconds: u64| Time(seconds * 1_000_000_000);
    let keys = |partitions: &[i32]| partitions.iter().map(|&partition| Key::new("orders", partition)).collect();
    let notice = |seconds: u64, process: u64, action: Action| {
        recorder.invoke(at(seconds), process, action.clone());
        recorder.ok(at(seconds), process, action);
    };
    let assigned = |generation, given: &[i32]| {
        Action::Assigned(Membership { group: "billing".into(), generation, keys: keys(given) })
    };
    let polls = |seconds: u64, process: u64, offsets: std::ops::Range<i64>| {
        let records = offsets.map(|offset| (offset, Value::from(offset))).collect();
        let polled = MicroOperation::Polled([(Key::new("orders", 0), records)].into());
        recorder.invoke(at(seconds), process, Action::Poll(vec![MicroOperation::Poll]));
        recorder.ok(at(seconds), process, Action::Poll(vec![polled]));
    };
    let (first, second) = (recorder.process(), recorder.process());
    notice(1, first, Action::Subscribe(keys(&[0, 1])));
    notice(2, first, assigned(1, &[0, 1]));
    polls(3, first, 0..2);
    let offsets = [(Key::new("orders", 0), 2)].into();
    notice(4, first, Action::Commit(Offsets { group: "billing".into(), offsets }));
    notice(5, second, Action::Subscribe(keys(&[0, 1])));
    polls(9, second, 0..0);
    notice(10, second, assigned(2, given));
    polls(11, second, begins..4);
    polls(70, second, 4..5);
    builder.index = 80_000_000;
    builder.applied(1, 1, 1).watch.finish(&recorder.into_history()).unwrap()
}

/// The files of one side, judged.
fn histories(side: &str) -> Vec<Verdict> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/histories").join(side);
    let mut verdicts = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        #[allow(clippy::disallowed_methods, reason = "a test reads its own files")]
        let text = std::fs::read(entry.unwrap().path()).unwrap();
        verdicts.extend(check(&Table::read(&*text).unwrap()).verdicts);
    }
    verdicts
}

#[test]
fn every_invariant_has_a_planted_violation_and_a_legal_twin() {
    let (mut planted, mut twins) = (histories("illegal"), histories("legal"));
    for (invariant, bad, twin) in PAIRS {
        let of = |builder: TraceBuilder| {
            let verdicts = builder.watch.finish(&History::default()).unwrap();
            verdicts.into_iter().find(|verdict| verdict.promise == *invariant).unwrap()
        };
        let (bad, twin) = (of(bad()), of(twin()));
        assert_eq!(bad.outcome, Outcome::Broken, "{bad:?}");
        assert_eq!(twin.outcome, Outcome::Kept, "{twin:?}");
        planted.push(bad);
        twins.push(twin);
    }
    planted.extend(both_sides(false, false, 1500));
    twins.extend(both_sides(true, true, 900));
    planted.extend([group(&[0], 2), group(&[0, 1], 0), group(&[0, 1], 3)].concat());
    twins.extend(group(&[0, 1], 2));
    planted.push(crate::watch::keeping_up(false, 10_000));
    twins.push(crate::watch::keeping_up(false, 2_000));

    let everything = Expectations { unavailable_at_most: Some(Duration::from_secs(1)), ..expectations() };
    let catalogue: BTreeSet<&str> =
        Watch::new(everything).finish(&History::default()).unwrap().iter().map(|verdict| verdict.promise).collect();
    let without = |verdicts: &[Verdict], outcome: Outcome| -> Vec<&str> {
        let have = |name: &&str| verdicts.iter().any(|one| one.promise == *name && one.outcome == outcome);
        catalogue.iter().copied().filter(|name| !have(name)).collect()
    };
    assert_eq!(without(&planted, Outcome::Broken), Vec::<&str>::new(), "have no planted violation");
    assert_eq!(without(&twins, Outcome::Kept), Vec::<&str>::new(), "have no legal twin");
}

#[test]
fn a_producer_can_run_consecutive_transactions_in_one_epoch() {
    const ONE_DECISION: &str = "a transaction has one decision";
    let first = || TraceBuilder::begin().decides_in_one_epoch(1, 1, true);
    first().ends(2, 1, 5, true).decides_in_one_epoch(1, 1, false).ends(3, 1, 5, true).ends(2, 1, 9, false).keeps();
    first().decides_in_one_epoch(3, 1, false).breaks(ONE_DECISION);
    first().ends(2, 1, 5, true).ends(2, 1, 9, false).breaks(ONE_DECISION);
    // A delayed copy of the first marker is harmless only if it ends no records.
    let second = || first().leads(2, 1, 0).ends(2, 1, 5, true).decides_in_one_epoch(1, 1, false);
    second().ends(2, 1, 6, true).keeps();
    second().writes_in(2, 1, 6).ends(2, 1, 7, true).breaks(ONE_DECISION);
}

#[test]
fn a_marker_that_the_next_leader_rewrites_at_the_same_offset_is_not_a_duplicate() {
    let again = || {
        TraceBuilder::begin().decides_in_one_epoch(1, 1, false).ends(3, 1, 5, false).decides_in_one_epoch(2, 1, false)
    };
    again().leads(2, 1, 0).ends(2, 1, 5, false).decides_in_one_epoch(2, 1, true).keeps();
    again().ends(2, 1, 5, false).decides_in_one_epoch(2, 1, true).breaks("a transaction has one decision");
}

#[test]
fn an_append_of_a_deposed_leader_does_not_count_as_a_stalled_commit() {
    let pause = Duration::from_secs(3);
    let deposed = || TraceBuilder::begin().leads(1, 1, 0).leads(2, 2, 0).appends(1, 1, 0, 10);
    let following = || deposed().follows(1, 2, 2).truncates(1, 2, 0);
    deposed().after(pause).appends(2, 2, 0, 11).commits(2, 2, 2).keeps();
    following().after(pause).appends(2, 2, 0, 11).commits(2, 2, 2).keeps();
    following().leads(1, 3, 0).after(pause).appends(1, 3, 0, 11).commits(1, 3, 2).keeps();
    following().appends(2, 2, 0, 11).after(pause).commits(2, 2, 2).breaks("nothing but a fault holds up commits");
}

#[test]
fn memory_may_exceed_its_budget_only_by_what_producer_state_has_just_grown() {
    const BUDGET: &str = "accounted memory stays within its budget";
    let used = |peak| Event::MemoryUsed { peak, budget: 65_536, waits: 0 };
    let (state, later) = (|bytes| Event::StateMeasured { bytes }, Duration::from_secs(1));
    let grown = || TraceBuilder::begin().says(1, state(9_000)).after(later).says(1, state(10_000));
    let verdicts = grown().says(1, used(66_536)).after(later).says(1, used(66_536)).keeps();
    assert_eq!(crate::trace_builder::outcome(&verdicts, BUDGET), Outcome::Allowed);
    grown().says(1, used(66_537)).breaks(BUDGET);
    grown().after(later).says(1, used(65_537)).breaks(BUDGET);
    grown().says(2, used(65_537)).breaks(BUDGET);
}

#[test]
fn a_broker_removes_only_a_replica_that_was_unassigned_or_deleted() {
    const INVARIANT: &str = "logs lie where they were ordered to";
    let removes = |builder: TraceBuilder| builder.says(3, Event::ReplicaRemoved { partition: P });
    removes(moving_to_broker_3()).breaks(INVARIANT);
    // It replays the metadata from before it was added.
    removes(moving_to_broker_3().says(3, assigned(1, &[1, 2], &[]))).breaks(INVARIANT);
    let cancelled = || moving_to_broker_3().says(1, assigned(3, &[1, 2], &[]));
    removes(cancelled()).keeps();
    // It has not yet heard that it was added again.
    removes(cancelled().says(1, assigned(4, &[1, 3, 2], &[3]))).keeps();
    removes(moving_to_broker_3().says(1, Event::TopicRemoved { topic: P.topic })).keeps();
}

#[test]
fn damage_may_go_unreported_only_in_a_log_not_opened_since_a_power_loss() {
    let outcome = |builder: TraceBuilder| {
        let damaged = builder.hurts(1, Harm::Rotted, "orders-0");
        let inspected = damaged.what(1, What::Operator(OperatorStep::DisksInspected { logs: Vec::new() }));
        let verdicts = inspected.recovers(1, 2).watch.finish(&History::default()).unwrap();
        crate::trace_builder::outcome(&verdicts, "no loss is silent")
    };
    let restarted = || TraceBuilder::replicated().loses_power(1);
    assert_eq!(outcome(restarted().crashes(1)), Outcome::Allowed);
    assert_eq!(outcome(restarted().recovers(1, 4).crashes(1)), Outcome::Broken);

    let stopped = || TraceBuilder::replicated().what(1, Audit::DirectoriesSynced.into()).what(1, What::NodeCrashed);
    assert_eq!(outcome(stopped().what(1, What::PowerLost)), Outcome::Broken);
    let started_by_another_fault = stopped().what(1, What::NodeStarted).recovers(1, 4);
    assert_eq!(outcome(started_by_another_fault.what(1, What::PowerLost)), Outcome::Allowed);
    let shut_down = TraceBuilder::replicated().what(1, What::NodeStopped { error: None });
    assert_eq!(outcome(shut_down.what(1, What::PowerLost)), Outcome::Broken);
}

#[test]
fn a_log_may_recover_without_the_records_that_it_had_uploaded() {
    let recovers_without = |uploads: &str| {
        let applied =
            |text| Annotation::Remote(RemoteEvent::Applied { partition: P, log: RemoteLog::parse(text).unwrap() });
        let begun = TraceBuilder::begin().state(1, 0, 1, 1, &[1]).leads(1, 1, 0).appends(1, 1, 0, 10);
        let found = inspected(begun.syncs(1, 2).commits(1, 1, 2).acks(1, 1, 0, -1), &[1]);
        let recovered = Event::Recovered { partition: P, log_start: Offset(2), log_end: Offset(2), cut_bytes: 0 };
        let reopened = found.what(1, object(0, true)).what(1, applied(uploads).into()).says(1, recovered);
        let disabled = reopened.what(1, applied("1 3 false 0 0 0 0 0").into());
        inspected(disabled, &[]).violation.map(|violation| violation.promise)
    };
    assert_eq!(recovers_without("1 2 true 0 2 0 0 0 1@0"), None);
    let never_uploaded = recovers_without("1 2 true 0 0 0 0 0");
    assert_eq!(never_uploaded, Some("acknowledged records are never deleted without an order"));
}
