//! Random saturation: before the faults begin, producers write faster than followers fetch.

use std::time::Duration;

use proptest::bool::weighted;
use proptest::prelude::*;

use super::pace::FAULTS_FROM;
use super::{Profile, knobs};
use crate::scenario::Scenario;
use crate::words::{Chance, Range, Rate};
use crate::workload::Producer;

/// A fetch returns about one batch.
const SMALL_FETCHES: &[(&str, i64)] =
    &[("replica.fetch.max.bytes", 1_024), ("replica.lag.time.max.ms", 500), ("replica.fetch.wait.max.ms", 100)];

pub(super) fn saturation(profile: Profile) -> impl Strategy<Value = bool> {
    weighted(if matches!(profile, Profile::Standard | Profile::Long) { 0.04 } else { 0.0 })
}

pub(super) fn add_to(scenario: &mut Scenario, is_saturated: bool) {
    let Some(first) = scenario.producers.first().filter(|_| is_saturated).cloned() else { return };
    scenario.cluster.config.extend(knobs(SMALL_FETCHES));
    // Its pauses would excuse every follower that exceeds so short a limit.
    scenario.cluster.buggify = false;
    scenario.producers.push(Producer {
        rate: Rate::per_second(500),
        large: Some(Chance::percent(100)),
        // All to one partition. A compacted topic needs keys.
        keys: first.keys.and(Some(1)),
        partition: first.keys.is_none().then_some(0),
        lasts: Some(Range::exactly(FAULTS_FROM - Duration::from_millis(100))),
        count: 8,
        ..first
    });
}
