//! Situations of groups and transactions that independent faults and clients hardly ever bring about. One scenario of
//! the standard profile in six has one of them, on a topic of its own.

use std::time::Duration;

use evidence::Excuse;
use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::select;

use super::exclusions::{excluded, keep_faults};
use super::pace::{once, repeated, span};
use super::{Profile, knobs, workers};
use crate::change::{Change, ChangeKind};
use crate::cluster::{ConfigValue, Topic};
use crate::expect::Expect;
use crate::fault::{Atlas, Clients, Cut, Direction, DiskFault, Fault, FaultKind, NetworkFault, Wiped};
use crate::group::{Commits, Group, GroupProtocol};
use crate::scenario::Scenario;
use crate::spec::Spec;
use crate::words::{Chance, PartitionName, Range, Rate, Selector, Span};
use crate::workload::{Consumer, Job, OFFSETS_TOPIC, Producer, ReadFrom, STATE_TOPIC, Worker};

pub(super) const TOPIC: &str = "tasks";
const SHORT_SESSIONS: &[(&str, i64)] = &[("broker.heartbeat.interval.ms", 100), ("broker.session.timeout.ms", 600)];

#[derive(Clone, Debug)]
pub(super) enum Situation {
    /// A leader is cut off from the controller in the middle of a transaction, and misses its marker.
    MissedMarker { cut: Box<Fault>, works: Range },
    /// Aborts overtake their own records, in this transaction version.
    EarlyAborts(u8),
    /// The offsets of one group expire, while another group keeps equally old ones through a restart.
    OffsetExpiry(GroupProtocol),
    /// One worker holds the oldest record while this one finishes many.
    HeldRecord(Box<Worker>),
    /// A broker loses the only copy of some share state.
    LostShareState { worker: Box<Worker>, at_seconds: u64 },
    /// Jobs leave more groups and transactional ids than the brokers have memory for.
    AbandonedGroups,
}

pub(super) fn situation(profile: Profile) -> BoxedStrategy<Option<Situation>> {
    if profile != Profile::Standard {
        return Just(None).boxed();
    }
    let split = Selector::LeaderOf(PartitionName { topic: TOPIC.into(), index: 0 });
    let cut = Cut { split, from: Some(Selector::Controller), direction: Direction::Both, clients: Clients::ReachBoth };
    let cut = repeated(Just(FaultKind::Network(NetworkFault::Partition(cut))), (5_000, (2_000, 4_000)));
    let protocols = [GroupProtocol::Classic, GroupProtocol::Consumer];
    let worker =
        || workers::worker().prop_map(|one| Box::new(Worker { group: TOPIC.into(), topic: TOPIC.into(), ..one }));
    let situation = prop_oneof![
        3 => (cut, span(1_000, 2_500)).prop_map(|(cut, works)| Situation::MissedMarker { cut: cut.into(), works }),
        4 => select(&[1, 1, 2][..]).prop_map(Situation::EarlyAborts),
        3 => select(protocols.to_vec()).prop_map(Situation::OffsetExpiry),
        2 => worker().prop_map(Situation::HeldRecord),
        2 => (worker(), 4..20_u64).prop_map(|(worker, at_seconds)| Situation::LostShareState { worker, at_seconds }),
        4 => Just(Situation::AbandonedGroups),
    ];
    weighted(0.3, situation).boxed()
}

pub(super) fn add_to(mut scenario: Scenario, situation: Option<Situation>) -> Scenario {
    // These scenarios are about one procedure, or expect something of all their clients.
    let is_special = scenario.operator_faults().next().is_some() || scenario.expect != Expect::default();
    if let Some(situation) = situation.filter(|_| !is_special)
        && !excluded(Excuse::OldRelease, super::has_earlier_release(&scenario))
        && !excluded(Excuse::NoClientsPastLimits, situation.would_keep_clients_out(&scenario))
        && !excluded(Excuse::OnlyVoterSpared, situation.may_wipe_only_voter(&scenario))
    {
        let partitions = if matches!(situation, Situation::LostShareState { .. }) { 4 } else { 1 };
        scenario.topics.push(Topic { name: TOPIC.into(), partitions, replicas: 3, min_insync_replicas: 2 });
        situation.add_to(&mut scenario);
    }
    scenario
}

/// The disk with the only share state may be a voter's. If only two voters are left, its loss ends the quorum, which
/// no cluster survives without `broker quorum recover`.
pub(super) fn spare_quorum(scenario: &mut Spec) {
    let mut faults = scenario.all_faults();
    for fault in &mut faults {
        fault.spare_quorum =
            matches!(fault.kind.base(), Some(FaultKind::Disk(DiskFault::Wiped(Wiped { atlas: Atlas::Off, .. }))));
    }
    scenario.set_faults(faults);
}

impl Situation {
    fn may_wipe_only_voter(&self, Scenario { cluster, .. }: &Scenario) -> bool {
        matches!(self, Situation::LostShareState { .. }) && cluster.controllers == 0 && cluster.voters == Some(1)
    }

    fn would_keep_clients_out(&self, scenario: &Scenario) -> bool {
        let Scenario { groups, pipelines, workers, changes, security, .. } = scenario;
        let uses_groups =
            |change: &Change| matches!(change.kind, ChangeKind::ExtremeRequests(_) | ChangeKind::RunProgram(_));
        let needs_coordinators =
            0 < groups.len() + pipelines.len() + workers.len() || security.is_some() || changes.iter().any(uses_groups);
        super::has_small_budget(scenario) || matches!(self, Situation::AbandonedGroups) && needs_coordinators
    }

    fn add_to(self, scenario: &mut Scenario) {
        let config = &mut scenario.cluster.config;
        match self {
            Situation::MissedMarker { cut, works } => {
                config.extend(knobs(SHORT_SESSIONS));
                scenario.faults.push(*cut);
                scenario.jobs.extend([4, 8].map(|count| Job { works: Some(works), ..job(count) }));
            }
            Situation::EarlyAborts(version) => {
                scenario.cluster.buggify = true;
                scenario.jobs.push(Job {
                    transaction_version: Some(version),
                    aborts: Some(Chance::percent(80)),
                    ..job(20)
                });
            }
            Situation::OffsetExpiry(protocol) => expire_offsets(scenario, protocol),
            Situation::HeldRecord(worker) => {
                let slow =
                    Worker { takes: Some(1), works: Some(seconds(20)), renews: true, oversleeps: None, ..*worker };
                scenario.workers.push(Worker { works: None, rejects: Some(Chance::percent(50)), ..slow.clone() });
                scenario.workers.push(slow);
                add_producer(scenario, 20);
            }
            Situation::LostShareState { worker, at_seconds } => {
                config.extend(knobs(&[
                    ("share.coordinator.state.topic.replication.factor", 1),
                    ("share.coordinator.state.topic.min.isr", 1),
                ]));
                config.extend(knobs(SHORT_SESSIONS));
                // A partition whose only disk is lost stays offline until the operator accepts the loss.
                let has_one_copy = config.get("offsets.topic.replication.factor") == Some(&ConfigValue::Number(1));
                let is_moved_to_one = |name: &str| {
                    scenario.changes.iter().any(|change| {
                        matches!(
                            &change.kind, ChangeKind::Reassign(moved) if moved.topic == name && moved.to.len() == 1
                        )
                    })
                };
                let single = scenario.topics.iter().filter(|topic| topic.replicas == 1 || is_moved_to_one(&topic.name));
                let single: Vec<&str> = single.map(|topic| topic.name.as_str()).collect();
                for topic in [STATE_TOPIC].into_iter().chain(has_one_copy.then_some(OFFSETS_TOPIC)).chain(single) {
                    scenario
                        .changes
                        .push(Change { at: seconds(at_seconds + 8), kind: ChangeKind::ElectUnclean(topic.into()) });
                }
                scenario.claims.unclean_election = Some(true);
                // Beside other faults, this disk could have the last copy of any other partition too.
                let wiped = DiskFault::Wiped(Wiped { of: Selector::RandomBroker, log_dir: None, atlas: Atlas::Off });
                keep_faults(scenario, 0);
                scenario.faults.push(once(
                    FaultKind::Disk(wiped),
                    Duration::from_secs(at_seconds),
                    Duration::from_secs(1),
                ));
                scenario.workers.push(*worker);
                add_producer(scenario, 25);
            }
            Situation::AbandonedGroups => {
                config.extend(knobs(&[("memory.budget.bytes", 1 << 20), ("offsets.topic.num.partitions", 1)]));
                // Otherwise the limit on producers would stop the jobs first. A retry may then be written twice.
                config.extend(knobs(&[("producer.id.expiration.ms", 1_000)]));
                scenario
                    .producers
                    .iter_mut()
                    .for_each(|producer| (producer.idempotent, producer.retries) = (false, None));
                let every = Range::exactly(Duration::from_millis(1));
                scenario.jobs.extend(vec![Job { every, new_names: true, ..job(1) }; 4]);
            }
        }
    }
}

fn expire_offsets(scenario: &mut Scenario, protocol: GroupProtocol) {
    scenario
        .cluster
        .config
        .extend(knobs(&[("offsets.retention.minutes", 1), ("offsets.retention.check.interval.ms", 1_000)]));
    scenario.cluster.duration = Some(Span(Duration::from_secs(95)));
    add_producer(scenario, 5);
    let group = |name: &str| Group { name: name.into(), protocol, commits: Commits::After, static_members: false };
    scenario.groups.extend(["visitors", "residents"].map(group));
    let member = |(group, starts, lasts): (&str, Option<u64>, Option<u64>)| Consumer {
        group: Some(group.into()),
        topics: vec![TOPIC.into()],
        starts: starts.map(seconds),
        lasts: lasts.map(seconds),
        from: ReadFrom::Earliest,
        count: 1,
        protocol: None,
        works: None,
        rack: None,
        during: None,
        sleeps: None,
        fetch_bytes: None,
        looks: None,
    };
    let members = [("visitors", None, Some(8)), ("residents", None, Some(75)), ("residents", Some(90), None)];
    scenario.consumers.extend(members.map(member));
}

fn job(transactions: u32) -> Job {
    Job {
        topic: TOPIC.into(),
        every: Range::between(Duration::from_millis(100), Duration::from_millis(500)),
        transactions: Some(transactions),
        transaction_version: None,
        works: None,
        aborts: None,
        reads: None,
        new_names: false,
    }
}

/// It has the settings of the first one, from which the scenario's claims follow.
fn add_producer(scenario: &mut Scenario, lasts_seconds: u64) {
    let Some(first) = scenario.producers.first().cloned() else { return };
    let (rate, lasts) = (Rate::per_second(30), Some(seconds(lasts_seconds)));
    scenario.producers.push(Producer {
        topic: TOPIC.into(),
        rate,
        lasts,
        keys: None,
        tombstones: None,
        partition: None,
        count: 1,
        ..first
    });
}

fn seconds(count: u64) -> Range {
    Range::exactly(Duration::from_secs(count))
}
