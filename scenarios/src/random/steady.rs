//! The steady profile: short-lived clients do the same work for two days, and their leftovers must be cleaned up.
//!
//! Simulated time costs CPU for each timer that fires. So heartbeats and fetches wait for long, clients are connected
//! only while they work, and everything expires within an hour or two.

use std::time::Duration;

use proptest::collection::vec;
use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::select;

use super::retention::CONFIGURED_AT;
use super::{configure_topic, knobs, old};
use crate::cluster::{Cluster, Topic};
use crate::expect::{Claims, Expect};
use crate::fault::{Fault, FaultKind, NodeFault, When};
use crate::group::GroupProtocol;
use crate::old::Old;
use crate::quiet::Quiet;
use crate::scenario::{Format, Scenario};
use crate::words::{Chance, Range, Rate, Selector, Span};
use crate::workload::{Acks, Job, Producer};

const MINUTE_MS: i64 = 60_000;
const LENGTH: Duration = minutes(48 * 60);

/// A topic for each cleanup policy.
const TOPICS: [(&str, &str); 3] = [("balances", "compact"), ("orders", "delete"), ("sessions", "compact,delete")];

const FIXED: &[(&str, i64)] = &[
    ("broker.heartbeat.interval.ms", MINUTE_MS / 2),
    ("broker.session.timeout.ms", 2 * MINUTE_MS),
    ("controller.quorum.fetch.timeout.ms", MINUTE_MS),
    // A new leader commits nothing for this long, and groups must still settle in time.
    ("replica.fetch.wait.max.ms", 5_000),
    ("replica.lag.time.max.ms", 2 * MINUTE_MS),
    ("request.timeout.ms", MINUTE_MS),
    ("log.cleaner.backoff.ms", MINUTE_MS),
    ("log.roll.ms", 30 * MINUTE_MS),
    ("offsets.topic.segment.bytes", 4_096),
    ("transaction.state.log.segment.bytes", 4_096),
    ("metadata.log.segment.bytes", 1_024),
    ("metadata.log.max.record.bytes.between.snapshots", 1_024),
    ("metadata.max.retention.bytes", 4_096),
];

/// Keys, and the values that each may have.
const VARIED: &[(&str, &[i64])] = &[
    ("log.segment.bytes", &[1_024, 4_096]),
    ("log.retention.ms", &[30 * MINUTE_MS, 120 * MINUTE_MS]),
    ("log.cleaner.delete.retention.ms", &[MINUTE_MS, 10 * MINUTE_MS, 60 * MINUTE_MS]),
    ("log.cleaner.dedupe.buffer.size", &[1_024, 1_048_576]),
    ("producer.id.expiration.ms", &[30 * MINUTE_MS, 120 * MINUTE_MS]),
    ("transactional.id.expiration.ms", &[30 * MINUTE_MS, 120 * MINUTE_MS]),
    ("offsets.retention.minutes", &[60, 120]),
];

const fn minutes(count: u64) -> Duration {
    Duration::from_secs(60 * count)
}

pub(super) fn scenarios() -> impl Strategy<Value = Scenario> {
    let varied: Vec<_> = VARIED.iter().map(|(key, values)| (Just(*key), select(*values))).collect();
    let jobs: Vec<_> = TOPICS.iter().map(|(topic, _)| job(topic)).collect();
    let old = prop_oneof![Just(Old::default()), old::any_past()];
    (varied, jobs, 1..=2_u32, prop_oneof![4 => vec(fault(), 1..=2), 1 => Just(vec![frequent_restarts()])], old)
        .prop_map(|(varied, jobs, partitions, faults, old)| {
            let topic =
                |(name, _): (&str, _)| Topic { name: name.into(), partitions, replicas: 3, min_insync_replicas: 2 };
            let policy =
                |(name, policy)| configure_topic(name, Range::exactly(CONFIGURED_AT), [("cleanup.policy", policy)]);
            Scenario {
                format: Format,
                title: "A random scenario of the steady profile".into(),
                teaches: "Under a constant workload, nothing grows without bound.".into(),
                seed: None,
                cluster: Cluster {
                    duration: Some(Span(LENGTH)),
                    config: knobs(&[FIXED, &varied].concat()),
                    ..Cluster::default()
                },
                // With so many of them, the first measurements would hide any growth.
                old: Old { aborted_transactions: None, ..old },
                phases: Vec::new(),
                topics: TOPICS.map(topic).into(),
                producers: vec![lasting_producer()],
                consumers: Vec::new(),
                pipelines: Vec::new(),
                workers: Vec::new(),
                jobs,
                groups: Vec::new(),
                security: None,
                faults,
                changes: TOPICS.map(policy).into(),
                claims: Claims::default(),
                quiet: Quiet { leave: Vec::new(), within: Some(Span(minutes(10))) },
                expect: Expect { levels_off: true, ..Expect::default() },
            }
        })
}

fn job(topic: &'static str) -> impl Strategy<Value = Job> {
    let reads = select(&[GroupProtocol::Classic, GroupProtocol::Cooperative, GroupProtocol::Consumer][..]);
    let transactions = (1..=4_u32, select(&[None, Some(1)][..]), select(&[10, 50][..]));
    (weighted(0.8, transactions), weighted(0.6, reads), any::<bool>()).prop_map(
        move |(transactions, reads, new_names)| Job {
            topic: topic.into(),
            every: Range::between(minutes(10), minutes(20)),
            transactions: transactions.map(|(count, ..)| count),
            transaction_version: transactions.and_then(|(_, version, _)| version),
            aborts: transactions.map(|(.., percent)| Chance::percent(percent)),
            works: None,
            reads,
            new_names,
        },
    )
}

/// Keeps its producer id for the whole run.
fn lasting_producer() -> Producer {
    Producer {
        topic: TOPICS[0].0.into(),
        acks: Acks::All,
        idempotent: true,
        rate: Rate { count: 20, per: minutes(60) },
        during: None,
        starts: Some(Range::exactly(minutes(1))),
        lasts: None,
        retries: None,
        keys: Some(10),
        tombstones: Some(5),
        partition: None,
        compression: None,
        large: Some(Chance::percent(0)),
        count: 1,
    }
}

/// One broker never runs for as long as anything takes to expire.
fn frequent_restarts() -> Fault {
    Fault {
        when: When::Every { every: Range::between(minutes(10), minutes(14)), between: None },
        moment: None,
        kind: FaultKind::Node(NodeFault::Restart(Selector::Broker(1))),
        lasts: Some(Range::exactly(Duration::from_secs(1))),
        during: None,
    }
}

/// Coordinators move and load their logs, and brokers rebuild their state from snapshots.
fn fault() -> impl Strategy<Value = Fault> {
    let kinds = [NodeFault::Restart, NodeFault::Crash, NodeFault::PowerLoss].map(|kind| kind(Selector::RandomBroker));
    (select(kinds.to_vec()), select(&[1, 5][..])).prop_map(|(kind, down)| Fault {
        when: When::Every {
            every: Range::between(minutes(4 * 60), minutes(10 * 60)),
            between: Some(Range::between(minutes(60), LENGTH - minutes(60))),
        },
        moment: None,
        kind: FaultKind::Node(kind),
        lasts: Some(Range::between(Duration::from_secs(1), minutes(down))),
        during: None,
    })
}
