//! Random groups: in half of the runs some consumers form a group, with either protocol or both, and commit offsets.
//!
//! Members are consumers that were generated anyway; a single one gets copies. Sometimes a broker fault hits the
//! group's coordinator instead, and in half of the groups a member crashes and restarts repeatedly.

use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::BoxedStrategy;

use super::changes;
use super::pace::{Pace, repeated, span};
use crate::change::{AddPartitions, Change, ChangeKind};
use crate::fault::{Fault, FaultKind, NodeFault};
use crate::group::{Commits, Group, GroupProtocol};
use crate::scenario::Scenario;
use crate::words::{Range, Selector};

/// Long enough for its session to end, now and then.
const DEATHS: Pace = (5_000, (500, 6_000));
/// Milliseconds: while there are records to come for the new partition.
const GROWS_FROM: u32 = 14_000;
const GROWS_TO: u32 = 20_000;
/// Milliseconds: many heartbeats.
const WORKS_FROM: u32 = 1_000;
const WORKS_TO: u32 = 4_000;

const NAME: &str = "billing";

#[derive(Clone, Debug, Default)]
pub(super) struct Groups(Option<Drawn>);

#[derive(Clone, Debug)]
struct Drawn {
    group: Group,
    /// So many of those who read, at most.
    members: usize,
    is_aimed_at: bool,
    /// One of them speaks another protocol than the others.
    is_mixed: bool,
    deaths: Option<Fault>,
    /// When the first topic that they read gets another partition.
    growth: Option<Range>,
    /// How long the first of them works on what it reads, where that is long.
    works: Option<Range>,
}

pub(super) fn groups() -> BoxedStrategy<Groups> {
    let protocol = select(vec![GroupProtocol::Classic, GroupProtocol::Cooperative, GroupProtocol::Consumer]);
    let commits = prop_oneof![4 => Just(Commits::After), 1 => Just(Commits::Before), 2 => Just(Commits::ByItself)];
    let dies = repeated(Just(FaultKind::Node(NodeFault::Crash(Selector::Consumer(1)))), DEATHS);
    let deaths = prop_oneof![1 => Just(None), 1 => dies.prop_map(Some)];
    let growth = prop_oneof![4 => Just(None), 1 => span(GROWS_FROM, GROWS_TO).prop_map(Some)];
    let works = prop_oneof![3 => Just(None), 1 => span(WORKS_FROM, WORKS_TO).prop_map(Some)];
    let drawn = (protocol, commits, 1..=3_usize, any::<bool>(), prop::bool::weighted(0.3), deaths, growth, works)
        .prop_map(|(protocol, commits, members, is_aimed_at, is_mixed, deaths, growth, works)| {
            let group = Group { name: NAME.into(), protocol, commits, static_members: false };
            Groups(Some(Drawn { group, members, is_aimed_at, is_mixed, deaths, growth, works }))
        });
    prop_oneof![1 => Just(Groups::default()), 1 => drawn].boxed()
}

impl Groups {
    pub(super) fn add_to(self, scenario: &mut Scenario) {
        let Some(Drawn { group, members, is_aimed_at, is_mixed, deaths, growth, works }) = self.0 else { return };
        let alone = scenario.consumers.len() == 1;
        for consumer in scenario.consumers.iter_mut().take(members) {
            consumer.group = Some(NAME.into());
            if alone {
                consumer.count = u32::try_from(members).unwrap_or(1);
            }
        }
        let last = u32::try_from(scenario.consumers.len().min(members)).unwrap_or(1);
        let Some(first) = scenario.consumers.first_mut() else { return };
        if is_mixed {
            let is_consumer = group.protocol == GroupProtocol::Consumer;
            first.protocol = Some(if is_consumer { GroupProtocol::Classic } else { GroupProtocol::Consumer });
        }
        first.works = works;
        // Who is busy lives on, and has to give up what the other one is to have when it comes back.
        let dies = FaultKind::Node(NodeFault::Crash(Selector::Consumer(last)));
        scenario.faults.extend(deaths.map(|deaths| Fault { kind: dies, ..deaths }));
        let read = first.topics.first().and_then(|name| scenario.topics.iter().find(|topic| topic.name == *name));
        if let Some((at, topic)) = growth.zip(read) {
            let grown = AddPartitions { topic: topic.name.clone(), to: topic.partitions + 1 };
            changes::add_to(scenario, vec![Change { at, kind: ChangeKind::AddPartitions(grown) }]);
        }
        scenario.groups.push(group);
        let strikes_one = |kind: &mut FaultKind| match kind {
            FaultKind::Node(NodeFault::Crash(whom) | NodeFault::PowerLoss(whom))
                if matches!(whom, Selector::RandomBroker | Selector::LeaderOf(_)) =>
            {
                *whom = Selector::CoordinatorOf(NAME.into());
                true
            }
            _ => false,
        };
        if is_aimed_at {
            let _struck = scenario.faults.iter_mut().map(|fault| &mut fault.kind).any(strikes_one);
        }
    }
}
