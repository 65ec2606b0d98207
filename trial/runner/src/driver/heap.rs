//! Checks the real heap use of each server against its memory budget and its data, whatever the server accounts for.

use scenarios::Spec;
use sim::Heaps;

use crate::cluster::{self, Plan};
use crate::nodes::{Nodes, leaks};

/// The limits of coordinators do not shrink below those of this budget.
const BUDGET_MIN: usize = 1 << 20;
/// The budget itself, a little more for the limits of coordinators, and the rest for caches, metadata and tasks.
const BUDGETS: usize = 3;
/// For each partition, and for the connections of each client.
const ITEM_BYTES: usize = 32 << 10;
/// For each segment: its path, its file and the start of its index.
const SEGMENT_BYTES: usize = 2 << 10;
/// What an idle server needs without any data.
const IDLE_BYTES: usize = 1 << 20;
/// A broker keeps the buffers of eight large requests, also if it has refused them.
const SPARE_BYTES: usize = 16 << 20;
/// The cache of recent batches, indexes and the state of coordinators take at most this multiple of what was written.
const CACHED: usize = 2;

/// A server that was idle at the end of the run.
pub(super) struct IdleServer {
    name: String,
    bytes_written: usize,
    /// Those of a peer that has lost power stay until `connections.max.idle.ms`.
    connections: usize,
    segments: usize,
}

impl IdleServer {
    pub(super) fn all(nodes: &Nodes) -> Vec<IdleServer> {
        let running = nodes.servers().filter(|member| nodes.is_up(*member)).map(|member| (member, nodes.node(member)));
        let idle = running.map(|(member, node)| IdleServer {
            segments: leaks::segment_count(nodes, member),
            name: node.name().into(),
            bytes_written: node.disk().bytes_written() as usize,
            connections: node.accepted_connections(),
        });
        idle.collect()
    }
}

/// A sentence about the first server that took too much, or has kept too much.
pub(super) fn exceeded(scenario: &Spec, heaps: &Heaps, idle: &[IdleServer]) -> Option<String> {
    let partitions = scenario.topics.iter().map(|topic| topic.partitions);
    let items = partitions.chain(scenario.workloads().map(|workload| workload.count)).sum::<u32>() as usize;
    let has_large_requests = scenario.producers.iter().any(|producer| producer.large.is_some());
    let fixed = if has_large_requests { IDLE_BYTES + SPARE_BYTES } else { IDLE_BYTES };
    cluster::plans_of(scenario).into_iter().find_map(|Plan { name, config, .. }| {
        let internal = (config.groups.partitions + config.transactions.partitions + config.shares.partitions) as usize;
        let (used, budget) = (heaps.largest(&name), config.memory_bytes_max.max(config.added().state_budget_bytes));
        let idle = idle.iter().find(|server| server.name == name);
        let of_data = (items + internal) * ITEM_BYTES + idle.map_or(0, |idle| idle.segments * SEGMENT_BYTES);
        let bound = budget.max(BUDGET_MIN).saturating_mul(BUDGETS).saturating_add(of_data);
        if bound < used {
            return Some(format!(
                "{name} held {used} bytes of heap, but a memory.budget.bytes of {budget} allows {bound}"
            ));
        }
        let idle = idle?;
        let bound = fixed + (items + internal + idle.connections) * ITEM_BYTES + CACHED * idle.bytes_written;
        let kept = heaps.last(&name);
        (bound < kept).then(|| {
            format!("{name} keeps {kept} bytes of heap when it is idle, but its data and its clients explain {bound}")
        })
    })
}
