//! Random memory pressure: in a few runs the nodes have a small memory budget, many producers send large records to one
//! leader, and a consumer starts late and has much to fetch.

use std::time::Duration;

use evidence::Excuse;
use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::select;

use super::Profile;
use super::exclusions::excluded;
use crate::change::ChangeKind;
use crate::cluster::ConfigValue;
use crate::scenario::Scenario;
use crate::words::{Chance, Range, Rate};
use crate::workload::{Consumer, Producer};

/// Together their requests need more than the budget.
const PRODUCERS: u32 = 24;
const LASTS: Duration = Duration::from_secs(15);

/// The budget in bytes, if it is small.
#[derive(Clone, Debug)]
pub(super) struct Memory(Option<i64>);

pub(super) fn memory(profile: Profile) -> BoxedStrategy<Memory> {
    match profile {
        Profile::Standard | Profile::Long => {
            weighted(0.06, select(vec![64_i64 << 10, 96 << 10])).prop_map(Memory).boxed()
        }
        Profile::Calm | Profile::Nodes | Profile::Network | Profile::Disk | Profile::Steady => {
            Just(Memory(None)).boxed()
        }
    }
}

impl Memory {
    pub(super) fn add_to(self, scenario: &mut Scenario) {
        let Memory(Some(budget)) = self else { return };
        scenario.cluster.config.insert("memory.budget.bytes".into(), ConfigValue::Number(budget));
        // A JoinGroup response with the longest member ids exceeds this whole budget, and a broker must still send it.
        let is_extreme = |kind: &ChangeKind| matches!(kind, ChangeKind::ExtremeRequests(_) | ChangeKind::RunProgram(_));
        scenario.changes.retain(|change| !excluded(Excuse::NoExtremesInSmallBudget, is_extreme(&change.kind)));
        // The simulated network delivers a request in one piece; only buggify makes one hold its memory for a while.
        scenario.cluster.buggify = true;
        if let Some(first) = scenario.producers.first().cloned() {
            let (rate, large) = (Rate::per_second(8), Some(Chance::percent(100)));
            // One key or one partition: a compacted topic needs keys.
            let (keys, partition) = if first.keys.is_some() { (Some(1), None) } else { (None, Some(0)) };
            scenario.producers.push(Producer {
                rate,
                large,
                keys,
                partition,
                compression: None,
                count: PRODUCERS,
                lasts: Some(Range::exactly(LASTS)),
                ..first
            });
        }
        if let Some(first) = scenario.consumers.iter().find(|consumer| consumer.group.is_none()).cloned() {
            let starts = Some(Range::exactly(Duration::from_secs(10)));
            scenario.consumers.push(Consumer { starts, fetch_bytes: None, count: 1, ..first });
        }
    }
}
