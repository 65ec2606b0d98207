//! In a few random scenarios a topic goes from three replicas to two, or to one if `min.insync.replicas` allows it.

use proptest::prelude::*;

use super::Profile;
use super::pace::span;
use crate::change::{Change, ChangeKind, Reassign};
use crate::scenario::Scenario;
use crate::words::Range;

/// The reassignment, without its topic.
pub(super) fn fewer_replicas(profile: Profile) -> BoxedStrategy<Option<(Range, Vec<u32>)>> {
    if !matches!(profile, Profile::Standard | Profile::Long) {
        return Just(None).boxed();
    }
    let brokers = Just(vec![1, 2, 3]).prop_shuffle().prop_map(|all| all[..2].to_vec());
    prop::option::weighted(0.1, (span(super::CHANGES_FROM, super::CHANGES_TO), brokers)).boxed()
}

/// Takes a topic that no other change is about.
pub(super) fn add_to(scenario: &mut Scenario, drawn: Option<(Range, Vec<u32>)>) {
    let unregisters = scenario.changes.iter().any(|change| matches!(change.kind, ChangeKind::UnregisterBroker(_)));
    let is_changed = |topic: &str| scenario.changes.iter().any(|change| change.topic() == Some(topic));
    let topic = scenario.topics.iter().find(|topic| topic.replicas == 3 && !is_changed(&topic.name));
    if let Some(((at, to), topic)) = drawn.zip(topic).filter(|_| !unregisters) {
        let to = to.into_iter().take(topic.min_insync_replicas as usize).collect();
        let reassign = Reassign { topic: topic.name.clone(), to, throttle: None };
        scenario.changes.push(Change { at, kind: ChangeKind::Reassign(reassign) });
    }
}
