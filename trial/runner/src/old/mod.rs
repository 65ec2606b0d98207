//! Gives a cluster the past that its scenario's `[old]` describes. The brokers have no hook for it.
//!
//! ```text
//! logs       before the brokers start: partition directories, written with `storage` as a broker would have left them
//! requests   after the topics are created: aborted transactions, as ordinary requests
//! ```
//! A broker adopts a partition directory that belongs to no topic yet. The replicas are not known before the topic
//! exists, so every broker gets every directory, and those that it does not need are removed afterwards.

mod logs;
mod requests;

use std::time::Duration;

use model::Endpoint;
use scenarios::Scenario;

pub(crate) use self::logs::OldLogs;
use crate::nodes::Nodes;
use crate::workload::tasks;

/// How long the requests may take.
const REQUESTS_MAX: Duration = Duration::from_secs(1_800);

/// Ranges of producer ids, above those of `workload/old_producer`.
const TRANSACTIONAL_IDS: i64 = 2 << 40;
const EXPIRING_IDS: i64 = 3 << 40;

/// The share of a run's time limit that is set aside for [`finish`].
pub(crate) fn duration_max(scenario: &Scenario) -> Duration {
    if scenario.old.is_new() { Duration::ZERO } else { REQUESTS_MAX }
}

/// The part that needs a running cluster with the scenario's topics.
pub(crate) async fn finish(
    nodes: &Nodes,
    scenario: &Scenario,
    bootstrap: &[Endpoint],
    logs: OldLogs,
) -> Result<(), String> {
    if scenario.old.is_new() {
        return Ok(());
    }
    let moved = (bootstrap.to_vec(), scenario.clone(), logs.clone());
    let send = move |host| requests::send(host, moved.0.clone(), moved.1.clone(), moved.2.clone());
    let topics = tasks::run(&nodes.world, "admin", REQUESTS_MAX, send).await;
    let topics = topics.ok_or("the cluster did not complete the requests that make it old")?;
    logs.remove_unassigned(nodes, &topics).await.map_err(|error| format!("cannot remove an old log: {error}"))
}
