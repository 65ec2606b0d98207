//! Random unregistration: in a few runs a broker is unregistered although it runs or comes back, and the files of
//! deleted logs are removed soon.

use proptest::option::weighted;
use proptest::prelude::*;
use proptest::strategy::BoxedStrategy;

use super::pace::span;
use super::{CHANGES_FROM, CHANGES_TO, knobs};
use crate::change::{Change, ChangeKind};
use crate::scenario::Scenario;

/// Milliseconds that files stay which nobody wants.
const STAY: &[(&str, i64)] = &[("log.segment.delete.delay.ms", 500)];

#[derive(Clone, Debug, Default)]
pub(super) struct Unregistration {
    unregistered: Option<Change>,
    is_quick: bool,
}

pub(super) fn unregistration() -> BoxedStrategy<Unregistration> {
    let unregistered = (1..=3u32, span(CHANGES_FROM, CHANGES_TO))
        .prop_map(|(broker, at)| Change { at, kind: ChangeKind::UnregisterBroker(broker) });
    let drawn = (weighted(0.06, unregistered), any::<bool>());
    drawn.prop_map(|(unregistered, is_quick)| Unregistration { unregistered, is_quick }).boxed()
}

impl Unregistration {
    pub(super) fn add_to(self, scenario: &mut Scenario) {
        let brokers = scenario.cluster.brokers;
        let is_there =
            |change: &Change| matches!(change.kind, ChangeKind::UnregisterBroker(broker) if broker <= brokers);
        scenario.changes.extend(self.unregistered.filter(is_there));
        let gives_up = |change: &Change| change.loses_topic() || matches!(change.kind, ChangeKind::Reassign(_));
        if self.is_quick && scenario.changes.iter().any(gives_up) {
            scenario.cluster.config.extend(knobs(STAY));
        }
    }
}
