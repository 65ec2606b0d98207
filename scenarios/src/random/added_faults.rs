//! Random faults for a scenario that the user has written.

use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use super::{Profile, faults, sample};
use crate::check::first_mistake;
use crate::fault::{
    Clients, Cut, Direction, DiskError, DiskFault, Fault, FaultKind, Moment, NetworkFault, NodeFault, Operation, When,
};
use crate::spec::Spec;
use crate::words::{Range, Selector};

const FAULTS_MAX: usize = 6;
/// Longer than the session of a broker or of a group member.
const LASTS_MS_MAX: u64 = 8_000;

impl Spec {
    /// The same scenario with up to six more faults of its workloads, its brokers and its network.
    pub fn with_random_faults(&self, seed: u64) -> Spec {
        let of_workloads = self.workloads().filter_map(|workload| workload.selector()).flat_map(faults_of);
        let profiles = [Profile::Nodes, Profile::Network].into_iter().filter(|_| !self.topics.is_empty());
        let of_cluster = profiles.flat_map(|profile| sample(seed, b"cluster ", faults::faults(profile, &self.topics)));
        let mut kinds: Vec<_> = of_workloads.chain(of_cluster.map(|fault| (fault.kind, fault.moment))).collect();
        // Not every fault is possible for every workload and cluster.
        kinds.retain(|kind| first_mistake(&self.with([once(kind.clone(), 0, 1)])).is_none());
        if kinds.is_empty() {
            return self.clone();
        }
        let (at, lasts) = (0..self.length().as_millis().max(1) as u64, prop_oneof![10..500_u64, 500..LASTS_MS_MAX]);
        let fault = (select(kinds), at, lasts).prop_map(|(kind, at, lasts)| once(kind, at, lasts));
        self.with(sample(seed, b"added   ", vec(fault, 1..=FAULTS_MAX)))
    }

    fn with(&self, faults: impl IntoIterator<Item = Fault>) -> Spec {
        let mut scenario = self.clone();
        scenario.faults.extend(faults);
        scenario
    }
}

fn faults_of(of: Selector) -> [(FaultKind, Option<Moment>); 8] {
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

fn once((kind, moment): (FaultKind, Option<Moment>), at_ms: u64, lasts_ms: u64) -> Fault {
    let [at, lasts] = [at_ms, lasts_ms].map(|ms| Range::exactly(Duration::from_millis(ms)));
    Fault { when: When::At(at), moment, lasts: (!kind.is_instant()).then_some(lasts), kind, during: None }
}
