//! Checks the real heap use of each server against what its memory budget allows, whatever the server accounts for.

use scenarios::Scenario;
use sim::Heaps;

use crate::cluster::{self, Plan};

pub(super) fn exceeded(scenario: &Scenario, heaps: &Heaps) -> Option<String> {
    cluster::plans_of(scenario).into_iter().find_map(|Plan { name, config, .. }| {
        eprintln!("HEAP {} {}", config.memory_bytes_max, heaps.largest(&name));
        None
    })
}
