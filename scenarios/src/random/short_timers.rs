//! Random short timers: idle connections are closed soon, and preferred leaders are restored during the run.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::sample::select;

use crate::cluster::ConfigValue;
use crate::scenario::Scenario;

/// Milliseconds. Clients and nodes wait for each other for longer now and then.
const IDLE_MAX: &[i64] = &[300, 1_000, 3_000];
/// Seconds.
const IMBALANCE_INTERVAL: &[i64] = &[1, 3];

#[derive(Clone, Debug, Default)]
pub(super) struct ShortTimers {
    config: BTreeMap<String, ConfigValue>,
}

pub(super) fn short_timers() -> BoxedStrategy<ShortTimers> {
    let number = |key: &str, value: i64| BTreeMap::from([(key.to_owned(), ConfigValue::Number(value))]);
    let idle = select(IDLE_MAX).prop_map(move |most| number("connections.max.idle.ms", most));
    let given_back =
        select(IMBALANCE_INTERVAL).prop_map(move |every| number("leader.imbalance.check.interval.seconds", every));
    let short_timers = prop_oneof![idle, given_back].prop_map(|config| ShortTimers { config });
    prop_oneof![4 => Just(ShortTimers::default()), 1 => short_timers].boxed()
}

impl ShortTimers {
    pub(super) fn add_to(self, scenario: &mut Scenario) {
        scenario.cluster.config.extend(self.config);
    }
}
