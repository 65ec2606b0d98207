//! Random saturation: before the faults begin, producers write faster than followers fetch.

use std::time::Duration;

use proptest::bool::weighted;
use proptest::prelude::*;

use super::pace::FAULTS_FROM;
use super::{Profile, knobs};
use crate::scenario::Scenario;
use crate::words::{Chance, Range, Rate};
use crate::workload::Producer;

const PRODUCERS: u32 = 8;
const RATE: u32 = 500;

/// A fetch returns about one batch.
const SMALL_FETCHES: &[(&str, i64)] =
    &[("replica.fetch.max.bytes", 1_024), ("replica.lag.time.max.ms", 500), ("replica.fetch.wait.max.ms", 100)];

/// A segment falls so far behind the journal that it is synced before the journal needs the space.
const LARGE_FILES: &[(&str, i64)] = &[("log.dir.journal.bytes", 8 << 20), ("log.segment.bytes", 4 << 20)];
/// Of the scenario's own producers, in records per second.
const OTHER_RATE_MAX: u32 = 20;

pub(super) fn saturation(profile: Profile) -> impl Strategy<Value = bool> {
    weighted(if matches!(profile, Profile::Standard | Profile::Long) { 0.04 } else { 0.0 })
}

pub(super) fn is_in(scenario: &Scenario) -> bool {
    scenario.producers.iter().any(|producer| (producer.count, producer.rate) == (PRODUCERS, Rate::per_second(RATE)))
}

pub(super) fn add_to(scenario: &mut Scenario, is_saturated: bool) {
    let Some(first) = scenario.producers.first().filter(|_| is_saturated).cloned() else { return };
    scenario.cluster.config.extend(knobs(SMALL_FETCHES));
    for (key, value) in knobs(LARGE_FILES) {
        scenario.cluster.config.entry(key).or_insert(value);
    }
    scenario.producers.iter_mut().for_each(|producer| producer.rate.count = producer.rate.count.min(OTHER_RATE_MAX));
    // Its pauses would excuse every follower that exceeds so short a limit.
    scenario.cluster.buggify = false;
    scenario.producers.push(Producer {
        rate: Rate::per_second(RATE),
        large: Some(Chance::percent(100)),
        // All to one partition. A compacted topic needs keys.
        keys: first.keys.and(Some(1)),
        partition: first.keys.is_none().then_some(0),
        lasts: Some(Range::exactly(FAULTS_FROM - Duration::from_millis(100))),
        count: PRODUCERS,
        ..first
    });
}
