//! Checks the real heap use of each server against what its memory budget allows, whatever the server accounts for.

use scenarios::Spec;
use sim::Heaps;

use crate::cluster::{self, Plan};

/// The limits of coordinators do not shrink below those of this budget.
const BUDGET_MIN: usize = 1 << 20;
/// The budget itself, a little more for the limits of coordinators, and the rest for caches, metadata and tasks.
const BUDGETS: usize = 3;
/// For each partition, and for the connections of each client.
const ITEM_BYTES: usize = 32 << 10;

/// A sentence about the first server that took too much.
pub(super) fn exceeded(scenario: &Spec, heaps: &Heaps) -> Option<String> {
    let partitions = scenario.topics.iter().map(|topic| topic.partitions);
    let items = partitions.chain(scenario.workloads().map(|workload| workload.count)).sum::<u32>() as usize;
    cluster::plans_of(scenario).into_iter().find_map(|Plan { name, config, .. }| {
        let internal = (config.groups.partitions + config.transactions.partitions + config.shares.partitions) as usize;
        let (used, budget) = (heaps.largest(&name), config.memory_bytes_max.max(config.added().state_budget_bytes));
        let bound = budget.max(BUDGET_MIN).saturating_mul(BUDGETS).saturating_add((items + internal) * ITEM_BYTES);
        (bound < used)
            .then(|| format!("{name} held {used} bytes of heap, but a memory.budget.bytes of {budget} allows {bound}"))
    })
}
