//! The way to the first moment at which clients can use a node. Until then its log says what it waits for.

use std::sync::Arc;
use std::time::Duration;

use host::Host;
use tokio::sync::watch;

use crate::metrics;
use crate::replication::ReplicaManager;

/// How often the same is said again.
const REMINDER_INTERVAL: Duration = Duration::from_secs(10);

/// Ends once the node is ready, and says so.
pub(crate) async fn until_ready<H: Host>(replicas: Arc<ReplicaManager<H>>, is_ready: watch::Sender<bool>) {
    let (mut leadership, mut applied) =
        (replicas.cluster.metadata.watch_leadership(), replicas.cluster.applied.subscribe());
    let mut said = String::new();
    let mut say_again = replicas.host.now();
    loop {
        leadership.mark_unchanged();
        applied.mark_unchanged();
        let Err(awaited) = metrics::readiness(&replicas) else { break };
        if awaited != said || say_again <= replicas.host.now() {
            tracing::info!("not ready: {awaited}");
            said = awaited;
            say_again = replicas.host.now() + REMINDER_INTERVAL;
        }
        tokio::select! {
            biased;
            changed = leadership.changed() => if changed.is_err() { return },
            changed = applied.changed() => if changed.is_err() { return },
            () = replicas.host.sleep_until(say_again) => {}
        }
    }
    is_ready.send_replace(true);
}
