//! Random faults for a scenario that the user has written.

use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::dice::Dice;
use super::{Profile, faults, sample};
use crate::check::first_mistake;
use crate::fault::{
    Clients, Clock, ClockFault, Connections, Cut, Direction, DiskError, DiskFault, Fault, FaultKind, Moment,
    NetworkFault, NodeFault, Operation, Slow, When,
};
use crate::spec::Spec;
use crate::words::{ClockOffset, PartitionName, Range, Selector, Span};

const FAULTS_MAX: usize = 6;
/// Longer than the session of a broker or of a group member.
const LASTS_MS_MAX: u64 = 8_000;
/// Longer than the usual leases, sessions and request timeouts of applications, which go up to a minute.
const LONG_MS_MAX: u64 = 75_000;
/// How long the workload continues after the fault of an application.
const AFTERMATH_MS: u64 = 2_000;
/// Long enough for a broker to lose its session, and its partitions.
const FAILOVER_MS: std::ops::Range<u64> = 10_000..20_000;

type Kind = (FaultKind, Option<Moment>);

impl Spec {
    /// The same scenario with up to six more faults of its workloads, its brokers and its network.
    ///
    /// Most hit one instance of an application, if there is any. The workload then lasts until they have ended.
    pub fn with_random_faults(&self, seed: u64) -> Spec {
        let of_workloads = self
            .workloads()
            .filter(|workload| workload.kind != "application")
            .filter_map(|workload| workload.selector())
            .flat_map(faults_of);
        let profiles = [Profile::Nodes, Profile::Network].into_iter().filter(|_| !self.topics.is_empty());
        let of_cluster = profiles.flat_map(|profile| sample(seed, b"cluster ", faults::faults(profile, &self.topics)));
        let mut kinds: Vec<_> = of_workloads.chain(of_cluster.map(|fault| (fault.kind, fault.moment))).collect();
        // Not every fault is possible for every workload and cluster.
        kinds.retain(|kind| first_mistake(&self.with([once(kind.clone(), 0, 1)])).is_none());
        if !self.applications.is_empty() {
            return self.with_faults_of_applications(seed, &kinds);
        }
        if kinds.is_empty() {
            return self.clone();
        }
        let (at, lasts) = (0..self.length().as_millis().max(1) as u64, prop_oneof![10..500_u64, 500..LASTS_MS_MAX]);
        let fault = (select(kinds), at, lasts).prop_map(|(kind, at, lasts)| once(kind, at, lasts));
        self.with(sample(seed, b"added   ", vec(fault, 1..=FAULTS_MAX)))
    }

    fn with_faults_of_applications(&self, seed: u64, others: &[Kind]) -> Spec {
        let (mut scenario, mut dice) = (self.clone(), Dice::new(seed, b"machines"));
        let mut signals = Dice::new(seed, b"signals ");
        let length_ms = |scenario: &Spec| scenario.length().as_millis().max(1) as u64;
        for _ in 0..dice.draw(1..=FAULTS_MAX) {
            // An application may do all its work in the planned time.
            let at = dice.draw(prop_oneof![0..length_ms(self), 0..length_ms(&scenario)]);
            let usual = prop_oneof![10..500_u64, 500..LASTS_MS_MAX];
            if !others.is_empty() && dice.draw(proptest::bool::weighted(0.25)) {
                scenario.faults.push(once(dice.draw(select(others.to_vec())), at, dice.draw(usual)));
                continue;
            }
            let longest = LONG_MS_MAX.max(length_ms(self));
            let kind = match self.fault_of_an_application(&mut dice) {
                // The two are the same for an application that does not watch for the request to stop.
                (FaultKind::Node(NodeFault::Crash(of)), moment) if signals.one_in(2) => {
                    (FaultKind::Node(NodeFault::Restart(of)), moment)
                }
                kind => kind,
            };
            // A pause does its harm by outlasting a lease or a session.
            let short = if matches!(kind.0, FaultKind::Node(NodeFault::Pause(_))) { 3 } else { 14 };
            let lasts = dice.draw(prop_oneof![short => usual, 2 => LASTS_MS_MAX..longest / 2, 2 => Just(longest)]);
            let faults = match self.isolation_of_a_leader(&mut dice) {
                Some(kind) => vec![once(kind, at, dice.draw(FAILOVER_MS))],
                None => with_crash(once(kind, at, lasts), at + lasts, &mut dice),
            };
            let end = at + faults[0].lasts.map_or(0, |lasts| lasts.to.as_millis() as u64) + AFTERMATH_MS;
            scenario.faults.extend(faults);
            scenario.cluster.duration = Some(Span(Duration::from_millis(end).max(scenario.length())));
        }
        scenario
    }

    /// Now and then. Clients still reach the leader, so what it acknowledges alone is lost.
    fn isolation_of_a_leader(&self, dice: &mut Dice) -> Option<Kind> {
        let topic = self.topics.get(dice.draw(0..=12 * self.topics.len())).filter(|topic| 1 < topic.replicas)?;
        let partition = PartitionName { topic: topic.name.clone(), index: dice.draw(0..topic.partitions) };
        let split = Selector::LeaderOf(partition);
        let cut = Cut { split, from: None, direction: Direction::Both, clients: Clients::ReachBoth };
        Some((FaultKind::Network(NetworkFault::Partition(cut)), None))
    }

    fn fault_of_an_application(&self, dice: &mut Dice) -> Kind {
        let instances = self.applications.iter().flat_map(|one| (1..=one.count).map(move |number| (one, number)));
        let names = instances.map(|(one, number)| match one.count {
            1 => [one.name.clone(), one.name.clone()],
            _ => [format!("{}.{number}", one.name), one.name.clone()],
        });
        let names: Vec<[String; 2]> = names.collect();
        let [instance, application] = dice.draw(select(names.clone()));
        let of =
            Selector::application(if dice.draw(proptest::bool::weighted(0.85)) { &instance } else { &application });
        let peers = names.iter().filter(|[peer, _]| *peer != instance).map(|[peer, _]| Selector::application(peer));
        let peers: Vec<Selector> = peers.collect();
        let direction = dice.draw(select(&[Direction::Both, Direction::Both, Direction::In, Direction::Out][..]));
        let cut = |from| {
            let cut = Cut { split: Selector::application(&instance), from, direction, clients: Clients::ReachBoth };
            FaultKind::Network(NetworkFault::Partition(cut))
        };
        // Less than the hour by which a broker lets a record's timestamp be ahead.
        let far_ms: i64 = dice.draw(select(&[5_000, 100_000, 3_000_000][..]));
        let offset = dice.draw(prop_oneof![-far_ms..0, 1..far_ms]) * 1_000_000;
        let clock = Clock { of: of.clone(), offset: Some(ClockOffset { from: offset, to: offset }), drift: None };
        let latency = Range { from: Duration::from_millis(1), to: Duration::from_millis(dice.draw(20..2_000_u64)) };
        let mut weighted = vec![
            (2, FaultKind::Node(NodeFault::Crash(of.clone()))),
            (5, FaultKind::Node(NodeFault::Pause(of.clone()))),
            (1, FaultKind::Node(NodeFault::PowerLoss(of.clone()))),
            (3, FaultKind::Clock(ClockFault::Wrong(clock))),
            (2, cut(Some(Selector::Several(vec![Selector::AllNodes, Selector::AllClients])))),
            (1, FaultKind::Network(NetworkFault::Reset(Connections { of: of.clone(), to: None }))),
            (2, FaultKind::Network(NetworkFault::Slow(Slow { of: of.clone(), to: None, latency, direction }))),
        ];
        weighted.extend([(2, cut(Some(Selector::AllNodes))), (3, cut(Some(Selector::RandomBroker)))]);
        if !peers.is_empty() {
            weighted.extend([(1, cut(Some(Selector::AllClients))), (1, cut(Some(dice.draw(select(peers)))))]);
        }
        let kinds = weighted.into_iter().flat_map(|(weight, kind)| std::iter::repeat_n((kind, None), weight));
        dice.draw(select(kinds.chain(faults_of(of)).collect::<Vec<_>>()))
    }

    fn with(&self, faults: impl IntoIterator<Item = Fault>) -> Spec {
        let mut scenario = self.clone();
        scenario.faults.extend(faults);
        scenario
    }
}

/// Half of the instances that are cut off also die before the cut `ends_ms`, with whatever they could not send.
fn with_crash(fault: Fault, ends_ms: u64, dice: &mut Dice) -> Vec<Fault> {
    match &fault.kind {
        FaultKind::Network(NetworkFault::Partition(cut)) if dice.draw(proptest::bool::ANY) => {
            let crash = once((FaultKind::Node(NodeFault::PowerLoss(cut.split.clone())), None), ends_ms - 1, 500);
            vec![fault, crash]
        }
        _ => vec![fault],
    }
}

fn faults_of(of: Selector) -> [Kind; 8] {
    let cut = Cut {
        split: of.clone(),
        from: Some(Selector::AllNodes),
        direction: Direction::Both,
        clients: Clients::ReachBoth,
    };
    let error = DiskError { of: of.clone(), on: Operation::Sync, chance: None, log_dir: None };
    [
        (FaultKind::Node(NodeFault::Crash(of.clone())), None),
        (FaultKind::Node(NodeFault::Pause(of.clone())), None),
        (FaultKind::Node(NodeFault::PowerLoss(of.clone())), None),
        (FaultKind::Node(NodeFault::PowerLoss(of.clone())), Some(Moment::WritesInFlight)),
        (FaultKind::Network(NetworkFault::Partition(cut)), None),
        (FaultKind::Disk(DiskFault::Error(error)), None),
        (FaultKind::Disk(DiskFault::Stalled(of.clone())), None),
        (FaultKind::Disk(DiskFault::Full(of)), None),
    ]
}

fn once((kind, moment): Kind, at_ms: u64, lasts_ms: u64) -> Fault {
    let [at, lasts] = [at_ms, lasts_ms].map(|ms| Range::exactly(Duration::from_millis(ms)));
    Fault { when: When::At(at), moment, lasts: (!kind.is_instant()).then_some(lasts), kind, during: None }
}
