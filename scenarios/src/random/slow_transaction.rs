//! Random slow transactions: in a few runs retention deletes the records of an open transaction while the followers are
//! down, and one of them leads soon after. Nothing else goes wrong, because other faults would abort the transaction.

use std::time::Duration;

use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::select;

use super::exclusions::keep_faults;
use super::pace::once;
use super::retention::CONFIGURED_AT;
use super::{Profile, configure_topic, knobs};
use crate::cluster::Topic;
use crate::fault::{FaultKind, NodeFault};
use crate::quiet::Quiet;
use crate::scenario::Scenario;
use crate::words::{PartitionName, Range, Rate, Selector, Span};
use crate::workload::{Pipeline, Producer};

const INPUT: &str = "jobs";
const OUTPUT: &str = "reports";

const SETTINGS: &[(&str, i64)] = &[
    ("broker.heartbeat.interval.ms", 100),
    ("broker.session.timeout.ms", 1_000),
    ("log.retention.check.interval.ms", 50),
    ("replica.lag.time.max.ms", 500),
];

#[derive(Clone, Debug)]
pub(super) struct SlowTransaction {
    /// Milliseconds that each transaction stays open: past the restart, but less than a member may take between polls.
    open: u64,
    /// Seconds from the followers' return to the leader's restart.
    restart: u64,
}

pub(super) fn slow_transaction(profile: Profile) -> BoxedStrategy<Option<SlowTransaction>> {
    let drawn = (select(vec![7_000, 7_500]), 1..=2u64).prop_map(|(open, restart)| SlowTransaction { open, restart });
    match profile {
        Profile::Standard => weighted(0.02, drawn).boxed(),
        // A long run would move the faults past the first transaction. It draws one all the same, so that later draws
        // are those of the standard profile.
        Profile::Long => weighted(0.02, drawn).prop_map(|_| None).boxed(),
        Profile::Calm | Profile::Nodes | Profile::Network | Profile::Disk | Profile::Steady => Just(None).boxed(),
    }
}

impl SlowTransaction {
    pub(super) fn add_to(self, scenario: &mut Scenario) {
        let Some(first) = scenario.producers.first().cloned() else { return };
        let seconds = Duration::from_secs;
        let cluster = &mut scenario.cluster;
        (cluster.brokers, cluster.controllers, cluster.config) = (3, 3, knobs(SETTINGS));
        let topic = |name: &str| Topic { name: name.into(), partitions: 1, replicas: 3, min_insync_replicas: 1 };
        scenario.topics.extend([topic(INPUT), topic(OUTPUT)]);
        let (rate, keys, tombstones, partition) = (Rate::per_second(10), None, None, None);
        scenario.producers.push(Producer { topic: INPUT.into(), rate, keys, tombstones, partition, ..first });
        scenario.pipelines.push(Pipeline {
            name: "reporter".into(),
            from: INPUT.into(),
            to: OUTPUT.into(),
            transactions: true,
            // Later clients start each transaction at sequence zero.
            transaction_version: Some(1),
            protocol: None,
            works: Some(Range::exactly(Duration::from_millis(self.open))),
            aborts: None,
            timeout: Some(Span(seconds(20))),
            shares_id: false,
            during: None,
            starts: None,
            lasts: None,
            count: 1,
        });
        scenario.changes = vec![configure_topic(OUTPUT, Range::exactly(CONFIGURED_AT), [("retention.ms", "500")])];
        let output = || PartitionName { topic: OUTPUT.into(), index: 0 };
        let crash = NodeFault::Crash(Selector::FollowersOf(output()));
        let restart = NodeFault::Restart(Selector::LeaderOf(output()));
        keep_faults(scenario, 0);
        scenario.faults = vec![
            once(FaultKind::Node(crash), seconds(2), seconds(3)),
            once(FaultKind::Node(restart), seconds(5 + self.restart), Duration::from_millis(500)),
        ];
        scenario.quiet = Quiet::default();
    }
}
