//! Waits until clients can use the node, and logs what it is waiting for.

use std::sync::Arc;
use std::time::Duration;

use host::Host;
use tokio::sync::watch;

use crate::metrics;
use crate::replication::ReplicaManager;

/// How often an unchanged reason is logged again.
const REMINDER_INTERVAL: Duration = Duration::from_secs(10);

/// Sets `is_ready` and returns once the node is ready.
pub(crate) async fn until_ready<H: Host>(replicas: Arc<ReplicaManager<H>>, is_ready: watch::Sender<bool>) {
    let (mut leadership, mut applied) =
        (replicas.cluster.metadata.watch_leadership(), replicas.cluster.applied.subscribe());
    let mut logged = String::new();
    let mut remind_at = replicas.host.now();
    loop {
        leadership.mark_unchanged();
        applied.mark_unchanged();
        let Err(awaited) = metrics::readiness(&replicas) else { break };
        if awaited != logged || remind_at <= replicas.host.now() {
            tracing::info!("not ready: {awaited}");
            logged = awaited;
            remind_at = replicas.host.now() + REMINDER_INTERVAL;
        }
        tokio::select! {
            biased;
            changed = leadership.changed() => if changed.is_err() { return },
            changed = applied.changed() => if changed.is_err() { return },
            () = replicas.host.sleep_until(remind_at) => {}
        }
    }
    is_ready.send_replace(true);
}
