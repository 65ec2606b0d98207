//! Random pipelines: in a third of the runs a client reads a topic and writes a result for each record in transactions.
//!
//! Its copies die, stand still for longer than their transactions may take, abort some of them, or steal each other's
//! transactional id; and a fault that strikes a broker may strike the coordinator instead.

use evidence::Excuse;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::BoxedStrategy;

use super::exclusions::excluded;
use super::pace::{Pace, repeated, span};
use crate::cluster::Topic;
use crate::fault::{Fault, FaultKind, NodeFault};
use crate::group::GroupProtocol;
use crate::scenario::Scenario;
use crate::words::{Chance, Range, Selector, Span};
use crate::workload::Pipeline;

const NAME: &str = "copier";
const RESULTS: &str = "results";

/// Often in the middle of a transaction.
const DEATHS: Pace = (4_000, (300, 5_000));
/// Longer than its session, and often than its transaction.
const STANDSTILLS: Pace = (8_000, (2_000, 9_000));
/// Milliseconds: while there is work to be done.
const LAST_FROM: u32 = 6_000;
const LAST_TO: u32 = 20_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Pipelines(Option<Drawn>);

#[derive(Clone, Debug)]
struct Drawn {
    plan: Pipeline,
    partitions: u32,
    deaths: Option<Fault>,
    standstills: Option<Fault>,
    aim: Option<Selector>,
    /// Another one does the same work.
    helps: bool,
    /// And one dies for good, with a transaction open.
    last_hour: Option<Range>,
}

pub(super) fn pipelines() -> BoxedStrategy<Pipelines> {
    let protocol = select(vec![None, Some(GroupProtocol::Cooperative), Some(GroupProtocol::Consumer)]);
    let aborts = prop_oneof![1 => Just(None), 1 => Just(Some(Chance::percent(20)))];
    let works = prop_oneof![1 => Just(None), 1 => span(20, 1_500).prop_map(Some)];
    let timeout = select(vec![3_u64, 6, 10]).prop_map(|seconds| Span(std::time::Duration::from_secs(seconds)));
    let plan = (protocol, aborts, works, timeout, prop::bool::weighted(0.25), 1..=2_u32).prop_map(
        |(protocol, aborts, works, timeout, shares_id, count)| Pipeline {
            name: NAME.into(),
            from: String::new(),
            to: RESULTS.into(),
            transactions: true,
            transaction_version: None,
            protocol,
            works,
            aborts,
            timeout: Some(timeout),
            shares_id: shares_id && 1 < count,
            during: None,
            starts: None,
            lasts: None,
            count,
        },
    );
    let of_it = |kind: fn(Selector) -> NodeFault, pace| {
        let strikes = repeated(Just(FaultKind::Node(kind(Selector::Pipeline(1)))), pace);
        prop_oneof![1 => Just(None), 1 => strikes.prop_map(Some)]
    };
    let (deaths, standstills) = (of_it(NodeFault::Crash, DEATHS), of_it(NodeFault::Pause, STANDSTILLS));
    let aim = select(vec![
        None,
        Some(Selector::TransactionCoordinatorOf(NAME.into())),
        Some(Selector::CoordinatorOf(NAME.into())),
    ]);
    let last_hour = prop_oneof![2 => Just(None), 1 => span(LAST_FROM, LAST_TO).prop_map(Some)];
    let drawn = (plan, 1..=2_u32, deaths, standstills, aim, any::<bool>(), last_hour).prop_map(
        |(plan, partitions, deaths, standstills, aim, helps, last_hour)| {
            Pipelines(Some(Drawn { plan, partitions, deaths, standstills, aim, helps, last_hour }))
        },
    );
    prop_oneof![2 => Just(Pipelines::default()), 1 => drawn].boxed()
}

impl Pipelines {
    pub(super) fn add_to(self, scenario: &mut Scenario) {
        let Some(Drawn { plan, partitions, deaths, standstills, aim, helps, last_hour }) = self.0 else { return };
        if excluded(Excuse::OldRelease, super::has_earlier_release(scenario)) {
            return;
        }
        let is_lost = |topic: &&Topic| {
            scenario.changes.iter().any(|change| change.loses_topic() && change.topic() == Some(&topic.name))
        };
        let Some(source) = scenario.topics.iter().find(|topic| !is_lost(topic)).cloned() else { return };
        scenario.topics.push(Topic { name: RESULTS.into(), partitions, ..source.clone() });
        for consumer in &mut scenario.consumers {
            consumer.topics.push(RESULTS.into());
        }
        let plan = Pipeline { from: source.name, ..plan };
        // Faults strike the first one alone: another takes over.
        let others = helps.then(|| Pipeline { count: 1, shares_id: false, ..plan.clone() });
        let mortal = last_hour.map(|lasts| Pipeline { lasts: Some(lasts), count: 1, shares_id: false, ..plan.clone() });
        scenario.pipelines.push(plan);
        scenario.pipelines.extend(others.into_iter().chain(mortal));
        scenario.faults.extend(deaths.into_iter().chain(standstills));
        if let Some(aim) = aim {
            aim_one_at(&aim, &mut scenario.faults);
        }
    }
}

/// The first fault that strikes a broker strikes this one instead, whenever it comes.
fn aim_one_at(aim: &Selector, faults: &mut [Fault]) {
    let Some(one) = faults.iter().map(|fault| fault.kind.clone()).find(|kind| struck(&mut kind.clone()).is_some())
    else {
        return;
    };
    for fault in faults.iter_mut().filter(|fault| fault.kind == one) {
        if let Some(whom) = struck(&mut fault.kind) {
            *whom = aim.clone();
        }
    }
}

/// The broker that the fault fells or stops.
fn struck(kind: &mut FaultKind) -> Option<&mut Selector> {
    match kind {
        FaultKind::Node(NodeFault::Crash(whom) | NodeFault::PowerLoss(whom) | NodeFault::Pause(whom)) => {
            Some(whom).filter(|whom| matches!(whom, Selector::RandomBroker | Selector::LeaderOf(_)))
        }
        _ => None,
    }
}
