//! Random outages: all brokers stop, at once or one after another, and the last of them does not return.

use std::time::Duration;

use proptest::option::weighted;
use proptest::prelude::*;
use proptest::sample::select;

use super::Profile;
use super::pace::once;
use crate::fault::{Fault, FaultKind, NodeFault};
use crate::scenario::Scenario;
use crate::words::Selector;

#[derive(Clone, Debug)]
pub(super) struct Outage {
    stop: fn(Selector) -> NodeFault,
    last: u32,
    at: Duration,
    /// From one broker's stop to the next.
    step: Duration,
}

pub(super) fn outage(profile: Profile) -> BoxedStrategy<Option<Outage>> {
    if !matches!(profile, Profile::Standard | Profile::Long | Profile::Nodes) {
        return Just(None).boxed();
    }
    let stops: Vec<fn(Selector) -> NodeFault> = vec![NodeFault::PowerLoss, NodeFault::Crash, NodeFault::Restart];
    let drawn = (select(stops), 1..=3_u32, 20..=24_u64, select(&[0, 0, 100, 1_000][..]));
    let outage = drawn.prop_map(|(stop, last, at, step)| Outage {
        stop,
        last,
        at: Duration::from_secs(at),
        step: Duration::from_millis(step),
    });
    weighted(0.1, outage).boxed()
}

pub(super) fn add_to(scenario: &mut Scenario, outage: Option<Outage>) {
    let Some(Outage { stop, last, at, step }) = outage else { return };
    let brokers = scenario.cluster.brokers;
    let last = last.min(brokers);
    let back = at + step * brokers + Duration::from_secs(1);
    for (place, broker) in (0..).zip((1..=brokers).filter(|broker| *broker != last).chain([last])) {
        let at = at + step * place;
        let fault = once(FaultKind::Node(stop(Selector::Broker(broker))), at, back - at);
        scenario.faults.push(Fault { lasts: fault.lasts.filter(|_| broker != last), ..fault });
    }
    scenario.quiet.leave = vec![Selector::Broker(last)];
}
