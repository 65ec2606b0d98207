//! Random admin requests: in some runs an operator deletes records, deletes a topic, elects preferred leaders or adds
//! partitions, with check intervals short enough to show the effect. A throttled reassignment is often cancelled.

use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::BoxedStrategy;

use super::pace::span;
use super::{CHANGES_FROM, CHANGES_TO, changes, configure_topic, knobs};
use crate::change::{AddPartitions, Change, ChangeKind};
use crate::cluster::Topic;
use crate::scenario::Scenario;
use crate::words::{Range, Throughput};

/// Small files, and eyes that are never closed for long.
const WATCHFUL: &[(&str, i64)] =
    &[("log.retention.check.interval.ms", 300), ("log.segment.bytes", 4_096), ("log.cleaner.backoff.ms", 150)];

/// Milliseconds, from the begin of a move until it is cancelled.
const MOVES_FOR: (u32, u32) = (200, 3_000);

/// Bytes a second of a move that is to be cancelled.
const CRAWL: Throughput = Throughput(1_000);

#[derive(Clone, Debug, Default)]
pub(super) struct AdminRequests {
    orders: Vec<Change>,
    cancelled_after: Option<Range>,
}

pub(super) fn admin_requests(topics: &[Topic]) -> BoxedStrategy<AdminRequests> {
    let order = (select(topics.to_vec()), 0..8u8, span(CHANGES_FROM, CHANGES_TO)).prop_map(|(topic, which, at)| {
        let Topic { name, partitions, .. } = topic;
        let kind = match which {
            0 => return configure_topic(&name, at, [("retention.bytes", "8192")]),
            1 => return configure_topic(&name, at, [("retention.ms", "500")]),
            2 => ChangeKind::AddPartitions(AddPartitions { topic: name, to: partitions + 1 }),
            3 => ChangeKind::ElectPreferred(name),
            // Nothing else moves a leader's log start offset into a segment.
            _ => ChangeKind::DeleteRecords(name),
        };
        Change { at, kind }
    });
    let orders = prop_oneof![2 => Just(Vec::new()), 1 => order.prop_map(|order| vec![order])];
    let cancelled_after = weighted(0.5, span(MOVES_FOR.0, MOVES_FOR.1));
    (orders, cancelled_after).prop_map(|(orders, cancelled_after)| AdminRequests { orders, cancelled_after }).boxed()
}

impl AdminRequests {
    pub(super) fn add_to(self, scenario: &mut Scenario) {
        if !self.orders.is_empty() && !scenario.changes.iter().any(Change::compacts_topic) {
            for (key, value) in knobs(WATCHFUL) {
                scenario.cluster.config.entry(key).or_insert(value);
            }
            changes::add_to(scenario, self.orders);
        }
        let Some(after) = self.cancelled_after else { return };
        let held_back = scenario.changes.iter_mut().find_map(|change| match &mut change.kind {
            ChangeKind::Reassign(reassign) if reassign.throttle.is_some() => {
                // So slow that it is still under way.
                reassign.throttle = Some(CRAWL);
                Some((change.at, reassign.topic.clone()))
            }
            _ => None,
        });
        if let Some((begins, topic)) = held_back {
            let at = Range { from: begins.to + after.from, to: begins.to + after.to };
            scenario.changes.push(Change { at, kind: ChangeKind::CancelReassignment(topic) });
        }
    }
}
