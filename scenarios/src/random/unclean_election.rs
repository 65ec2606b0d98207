//! Random unclean elections: in a few runs topics prefer losing records to having no leader, as the claims allow.
//!
//! In some of them the only broker left fell behind long ago, and lacks what the others have since deleted. In others
//! it is only a little behind, and a consumer sleeps until the new leader has written past its position.

use std::time::Duration;

use evidence::Excuse;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::BoxedStrategy;

use super::changes::do_voters_change;
use super::exclusions::{excluded, keep_faults};
use super::pace::{once, span};
use super::retention::CONFIGURED_AT;
use super::{CHANGES_FROM, CHANGES_TO, configure_topic, knobs};
use crate::change::{Change, ChangeKind};
use crate::cluster::Topic;
use crate::fault::{FaultKind, NodeFault};
use crate::scenario::Scenario;
use crate::words::{Range, Selector};

/// Whoever is gone is given up before others are.
const PATIENCE: &[(&str, i64)] =
    &[("broker.heartbeat.interval.ms", 300), ("broker.session.timeout.ms", 1_500), ("replica.lag.time.max.ms", 1_500)];

/// On nodes of their own: they outlive the brokers.
const CONTROLLERS: u32 = 3;

/// Milliseconds: when one broker stops; then delays until the deletion, the others' crash, its election, their return.
const GOES: std::ops::RangeInclusive<u64> = 2_000..=3_500;
const DELETED: std::ops::RangeInclusive<u64> = 4_000..=6_000;
const OTHERS_FALL: std::ops::RangeInclusive<u64> = 500..=4_000;
/// How long it is away before the others fall, if a consumer sleeps: just enough to leave the in-sync set.
const BRIEFLY: u64 = 2_500;
const BACK: u64 = 1_500;
const LEADS: std::ops::RangeInclusive<u64> = 2_500..=4_500;
const ALL_BACK: std::ops::RangeInclusive<u64> = 500..=3_000;

/// How it comes to that.
#[derive(Clone, Debug, Default)]
pub(super) enum UncleanElection {
    #[default]
    Nothing,
    /// By a topic's setting, or since the operator says so.
    Allowed(Vec<Change>),
    FarBehind(Box<FarBehind>),
}

/// One broker is away, and leads when it is back, since the others are not there.
#[derive(Clone, Debug)]
pub(super) struct FarBehind {
    broker: u32,
    goes: u64,
    deleted: u64,
    others_fall: u64,
    leads: u64,
    all_back: u64,
    topic: String,
}

pub(super) fn unclean_election(topics: &[Topic]) -> BoxedStrategy<UncleanElection> {
    let setting = |topic: &Topic| {
        configure_topic(&topic.name, Range::exactly(CONFIGURED_AT), [("unclean.leader.election.enable", "true")])
    };
    let all: Vec<Change> = topics.iter().map(setting).collect();
    let by_setting = Just(UncleanElection::Allowed(all));
    let by_hand = (select(topics.to_vec()), span(CHANGES_FROM, CHANGES_TO)).prop_map(|(topic, at)| {
        UncleanElection::Allowed(vec![Change { at, kind: ChangeKind::ElectUnclean(topic.name) }])
    });
    let name = topics[0].name.clone();
    let far_behind = ((1..=3u32), GOES, DELETED, OTHERS_FALL, LEADS, ALL_BACK).prop_map(
        move |(broker, goes, deleted, others_fall, leads, all_back)| {
            let deleted = goes + deleted;
            let others_fall = deleted + others_fall;
            let leads = others_fall + leads;
            let all_back = leads + all_back;
            let topic = name.clone();
            UncleanElection::FarBehind(Box::new(FarBehind {
                broker,
                goes,
                deleted,
                others_fall,
                leads,
                all_back,
                topic,
            }))
        },
    );
    prop_oneof![31 => Just(UncleanElection::default()), 2 => by_setting, 1 => by_hand, 2 => far_behind].boxed()
}

impl UncleanElection {
    /// Not where logs are compacted: readers would be told of other records than they were.
    pub(super) fn add_to(self, scenario: &mut Scenario) {
        let is_drawn = !matches!(self, UncleanElection::Nothing);
        if excluded(Excuse::NoUncleanCompaction, is_drawn && scenario.changes.iter().any(Change::compacts_topic)) {
            return;
        }
        match self {
            UncleanElection::Nothing => return,
            UncleanElection::Allowed(changes) => scenario.changes.extend(changes),
            UncleanElection::FarBehind(far_behind) => far_behind.add_to(scenario),
        }
        scenario.claims.unclean_election = Some(true);
    }
}

impl FarBehind {
    /// Little else fails, so that only this broker is missing. Not if voters change: other nodes would have their ids.
    fn add_to(mut self, scenario: &mut Scenario) {
        if do_voters_change(scenario) {
            return;
        }
        let has_sleeper = self.deleted.is_multiple_of(2) && !scenario.consumers.is_empty();
        if has_sleeper {
            let earlier = self.others_fall - (self.goes + BRIEFLY);
            (self.others_fall, self.leads, self.all_back) =
                (self.others_fall - earlier, self.leads - earlier, self.all_back - earlier);
        }
        scenario.cluster.config.extend(knobs(PATIENCE));
        scenario.cluster.controllers = CONTROLLERS;
        let millis = |millis: u64| Duration::from_millis(millis / 100 * 100);
        let falls = |broker: u32, from: u64, to: u64| {
            once(FaultKind::Node(NodeFault::Crash(Selector::Broker(broker))), millis(from), millis(to - from))
        };
        let others = (1..=scenario.cluster.brokers).filter(|other| *other != self.broker);
        keep_faults(scenario, 1);
        scenario.faults.push(falls(self.broker, self.goes, self.others_fall + BACK));
        scenario.faults.extend(others.map(|other| falls(other, self.others_fall, self.all_back)));
        let change = |at: u64, kind| Change { at: Range::exactly(millis(at)), kind };
        if has_sleeper {
            let pause = FaultKind::Node(NodeFault::Pause(Selector::Consumer(1)));
            scenario.faults.push(once(
                pause,
                millis(self.others_fall),
                millis(self.all_back - self.others_fall + 2 * BRIEFLY),
            ));
        } else {
            scenario.changes.push(change(self.deleted, ChangeKind::DeleteRecords(self.topic.clone())));
        }
        scenario.changes.push(change(self.leads, ChangeKind::ElectUnclean(self.topic)));
    }
}
