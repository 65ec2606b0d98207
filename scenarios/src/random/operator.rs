//! Random operators: a few runs are about one procedure or mistake.
//!
//! Such a run replaces what [`features`](super::seldom) would have added, and keeps only other faults with a certain
//! outcome. Disk faults never stay: a copy of a damaged disk cannot be repaired at the end. Mistakes that leave a
//! cluster one failure from data loss, or that look like a moved node, get no other faults at all.

use std::collections::BTreeMap;
use std::time::Duration;

use evidence::Excuse;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::BoxedStrategy;

use super::exclusions::excluded;
use super::groups::{Groups, groups};
use super::pace::once;
use super::{Profile, knobs};
use crate::change::{Change, ChangeKind};
use crate::cluster::ConfigValue;
use crate::fault::{
    Atlas, Backup, FaultKind, LostVoters, Misconfigure, OldDisk, OperatorFault, Roll, Taken, Unmounted,
};
use crate::quiet::Quiet;
use crate::scenario::Scenario;
use crate::words::{Range, Rate, Selector};
use crate::workload::Producer;

/// The share of standard and long runs with an operator.
const SHARE: f64 = 0.15;

/// Short sessions, so that a procedure fits into a run.
const TIMEOUTS: &[(&str, i64)] = &[("broker.heartbeat.interval.ms", 300), ("broker.session.timeout.ms", 1_500)];

/// A voter with an empty disk waits for the other voters before it acts, so mistakes with one must last longer.
const EMPTY_VOTER_WAIT: Duration = Duration::from_secs(5);

/// After an outage, clients need this long to find the only broker that is back.
const CLIENTS_RECONNECT: Duration = Duration::from_secs(6);

#[derive(Clone, Copy, Debug)]
enum Kind {
    Upgrade,
    /// One voter becomes three, which are then listed in the configuration, moved, or given a new disk.
    Grow,
    Retire,
    ChangeAddress,
    RestoreBackup,
    LoseVoters,
    DamagedMetadata,
    OldDisk,
    Unmounted,
    Duplicate,
    Misconfigure,
}

#[derive(Clone, Debug)]
pub(super) struct Operator {
    kind: Kind,
    at: Duration,
    pause: Duration,
    /// From a snapshot to its restore.
    after: Duration,
    /// From 1 to 3.
    broker: u32,
    /// From 0 to 3: which variant of the kind.
    variant: u32,
    groups: Groups,
}

pub(super) fn operator(profile: Profile) -> BoxedStrategy<Option<Operator>> {
    use Kind::*;

    if !matches!(profile, Profile::Standard | Profile::Long) {
        return Just(None).boxed();
    }
    let kinds = &[
        Upgrade,
        Grow,
        Grow,
        Retire,
        ChangeAddress,
        RestoreBackup,
        RestoreBackup,
        LoseVoters,
        DamagedMetadata,
        OldDisk,
        OldDisk,
        Unmounted,
        Duplicate,
        Misconfigure,
    ];
    let seconds = |range: std::ops::RangeInclusive<u64>| range.prop_map(Duration::from_secs);
    let drawn = (select(&kinds[..]), seconds(2..=6), seconds(1..=4), seconds(3..=8), 1..=3u32, 0..4u32, groups());
    let drawn = drawn.prop_map(|(kind, at, pause, after, broker, variant, groups)| Operator {
        kind,
        at,
        pause,
        after,
        broker,
        variant,
        groups,
    });
    proptest::option::weighted(SHARE, drawn).boxed()
}

impl Operator {
    /// Records that retention or compaction removed would come back, and look as if readers had skipped them.
    pub(super) fn rolls_disks_back(&self) -> bool {
        matches!(self.kind, Kind::RestoreBackup | Kind::OldDisk | Kind::Unmounted)
    }

    /// A scenario with both a restore and transactions is invalid.
    pub(super) fn allows_transactions(&self) -> bool {
        !excluded(Excuse::OperatorAlone, matches!(self.kind, Kind::RestoreBackup))
    }

    /// A broker starts first, on a snapshot that was taken while it ran.
    fn is_live_snapshot(&self) -> bool {
        matches!(self.kind, Kind::OldDisk) && (self.variant == 3 || self.variant == 2 && self.after.as_secs() % 2 == 1)
    }

    pub(super) fn add_to(self, scenario: &mut Scenario) {
        scenario.cluster.config.extend(knobs(TIMEOUTS));
        excluded(Excuse::OperatorAlone, true);
        scenario.faults.retain(|fault| !matches!(fault.kind, FaultKind::Disk(_)));
        scenario.faults.truncate(2);
        scenario.quiet = Quiet::default();
        if !matches!(self.kind, Kind::RestoreBackup | Kind::LoseVoters | Kind::Unmounted) && !self.is_live_snapshot() {
            self.groups.clone().add_to(scenario);
        }
        let faults = self.faults(scenario);
        let pause = match self.kind {
            Kind::LoseVoters | Kind::Duplicate => self.pause + EMPTY_VOTER_WAIT,
            _ if self.is_live_snapshot() => self.pause + CLIENTS_RECONNECT,
            _ => self.pause,
        };
        // One operator works through them in this order.
        let timed = (0..)
            .zip(faults)
            .map(|(place, fault)| once(FaultKind::Operator(fault), self.at + Duration::from_secs(place), pause));
        scenario.faults.extend(timed);
    }

    /// Also fits the cluster to them.
    fn faults(&self, scenario: &mut Scenario) -> Vec<OperatorFault> {
        let (of, after) = (Selector::Broker(self.broker), Range::exactly(self.after));
        let roll = |with, voters| OperatorFault::Roll(Roll { of: Selector::AllNodes, with, voters, log_dirs: None });
        let brokers = |ids: &[u32]| Selector::Several(ids.iter().copied().map(Selector::Broker).collect());
        let is_odd = self.variant % 2 == 1;
        let cluster = &mut scenario.cluster;
        match self.kind {
            Kind::Upgrade => {
                cluster.config.extend(knobs(&[("release", 1)]));
                scenario.changes.push(Change { at: Range::exactly(self.at), kind: ChangeKind::UpdateFeatures(3) });
                vec![roll([("release".to_owned(), ConfigValue::Number(3))].into(), None)]
            }
            Kind::Grow => {
                // The topics need three brokers from the start.
                (cluster.brokers, cluster.controllers, cluster.voters) = (4, 0, Some(1));
                let add = |node| Change { at: Range::exactly(Duration::ZERO), kind: ChangeKind::AddVoter(node) };
                scenario.changes.push(add(2));
                let grow = OperatorFault::Grow(Selector::Broker(4));
                let list = roll(BTreeMap::new(), Some(vec![1, 2, 4]));
                match self.variant {
                    0 => vec![grow, list],
                    1 => vec![grow, list, OperatorFault::ChangeAddress(Selector::AllNodes)],
                    _ => vec![grow, OperatorFault::ReplaceDisk(Selector::Broker(4))],
                }
            }
            Kind::Retire => {
                cluster.brokers = cluster.brokers.max(4);
                vec![OperatorFault::Retire(of)]
            }
            Kind::ChangeAddress => vec![OperatorFault::ChangeAddress(if is_odd { of } else { Selector::AllNodes })],
            Kind::RestoreBackup => {
                self.add_late_producers(scenario);
                let taken = if is_odd { Taken::Running } else { Taken::Stopped };
                vec![OperatorFault::RestoreBackup(Backup { after, taken })]
            }
            Kind::LoseVoters => {
                (cluster.brokers, cluster.controllers) = (3, 0);
                scenario.faults.clear();
                let lost: Vec<u32> = (1..=3).filter(|broker| *broker != self.broker).collect();
                let (start_empty, reset_survivor) = (0 < self.variant, self.variant == 3);
                vec![OperatorFault::LoseVoters(LostVoters { of: brokers(&lost), start_empty, reset_survivor })]
            }
            Kind::DamagedMetadata => {
                vec![OperatorFault::DamagedMetadata(if is_odd { of } else { Selector::Controller })]
            }
            Kind::OldDisk if self.is_live_snapshot() => {
                cluster.controllers = 3;
                scenario.faults.clear();
                // If it may commit alone, the topics lose what the snapshot lacks, and the followers set that aside.
                let may_commit_alone = self.variant == 3;
                scenario.claims.unclean_election = may_commit_alone.then_some(true);
                for topic in &mut scenario.topics {
                    (topic.replicas, topic.min_insync_replicas) = (3, if may_commit_alone { 1 } else { 2 });
                }
                if !may_commit_alone {
                    // The broker's default. The simulator's is 1.
                    cluster.config.extend(super::knobs(&[("transaction.state.log.min.isr", 2)]));
                }
                // Half of these snapshots are younger than the followers' checkpoints.
                let after = Range::exactly(self.after - Duration::from_secs(2));
                let (taken, outage, atlas) = (Taken::Running, true, Atlas::On);
                vec![OperatorFault::OldDisk(OldDisk { of, after, taken, outage, atlas })]
            }
            Kind::OldDisk => {
                // A voter with an old disk has forgotten its votes, which the quorum only survives while it is healthy.
                cluster.controllers = if self.variant == 0 { 0 } else { 3 };
                scenario.faults.retain(|_| self.variant == 1);
                let outage = 1 < self.variant;
                vec![OperatorFault::OldDisk(OldDisk { of, after, taken: Taken::Stopped, outage, atlas: Atlas::On })]
            }
            Kind::Unmounted => {
                cluster.log_dirs = if self.variant == 0 { 1 } else { 2 };
                scenario.faults.clear();
                let log_dir = if self.variant == 1 { 2 } else { 1 };
                if self.variant < 3 {
                    return vec![OperatorFault::Unmounted(Unmounted { of, log_dir })];
                }
                (cluster.controllers, cluster.voters) = (0, Some(1));
                vec![OperatorFault::Unmounted(Unmounted { of: Selector::Broker(1), log_dir })]
            }
            Kind::Duplicate => {
                // The duplicate of a voter is stopped by the quorum, before it can register.
                cluster.controllers = if self.variant == 0 { 0 } else { 3 };
                scenario.faults.clear();
                vec![OperatorFault::Duplicate(of)]
            }
            Kind::Misconfigure => {
                let node_id = is_odd.then_some(99);
                let cluster_id = (!is_odd).then(|| "another-cluster".to_owned());
                vec![OperatorFault::Misconfigure(Misconfigure {
                    of,
                    node_id,
                    cluster_id,
                    voters: None,
                    log_dirs: None,
                })]
            }
        }
    }

    /// Idempotent producers that get their ids between backup and restore, and after it.
    fn add_late_producers(&self, scenario: &mut Scenario) {
        let Some(first) = scenario.producers.first().cloned() else { return };
        let restored = self.at + self.after + self.pause;
        // One that ends before the restore keeps its first epoch, so a second owner of its id is not fenced.
        let first_lasts = (self.variant < 2).then(|| Range::exactly(Duration::from_secs(1)));
        for (starts, lasts) in [(self.at + self.after / 2, first_lasts), (restored + Duration::from_secs(5), None)] {
            let (starts, rate) = (Some(Range::exactly(starts)), Rate::per_second(20));
            scenario.producers.push(Producer { idempotent: true, retries: None, starts, lasts, rate, ..first.clone() });
        }
    }
}
