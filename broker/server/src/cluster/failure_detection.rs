//! Detects brokers whose process has died, so that the controller need not wait for their sessions to expire.
//!
//! A session expires after `broker.session.timeout.ms` without a heartbeat. That is the only signal when a machine is
//! down or unreachable. But when only the process dies, its machine closes its connections and refuses new ones. So the
//! active controller keeps an idle connection to each broker. When that closes, the controller reconnects, and if the
//! connection is refused, it ends the session.
//!
//! If the network refused the connection and the broker is alive, the broker is unfenced by its next heartbeat, as
//! after any session that ended too early. That registration is not watched again, or the broker would be fenced and
//! unfenced repeatedly.
//!
//! Likewise, a broker that shuts down does not wait for the controller if too few voters are left to elect one.

use std::future::pending;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use host::{Connection, Host, Reader, Task, spawn, timeout};
use model::sorted::SortedMap;
use model::{BrokerEpoch, BrokerId, Endpoint};
use roles::controller::Command;
use tokio::sync::mpsc;

use super::Cluster;

/// The first and the longest wait before reconnecting.
const BACKOFF: [Duration; 2] = [Duration::from_millis(20), Duration::from_secs(2)];

/// Brokers that die within this time are fenced together: all of them have the committed records, so any may lead when
/// it returns.
const BATCH_WINDOW: Duration = Duration::from_millis(50);

/// A broker, as one of its processes.
type Registration = (BrokerId, BrokerEpoch);

/// Watches the other brokers whenever this node is the active controller.
pub(crate) async fn run<H: Host>(cluster: Arc<Cluster<H>>) {
    if !cluster.config.added().has_fast_failure_detection {
        return;
    }
    let (mut leadership, mut images) = (cluster.metadata.watch_leadership(), cluster.metadata.images());
    let own = cluster.config.node_id;
    let mut watched: SortedMap<Registration, Task> = SortedMap::new();
    let (report, mut gone) = mpsc::unbounded_channel();
    loop {
        let leads = leadership.borrow_and_update().leader == Some(own);
        let image = images.borrow_and_update().clone();
        watched.retain(|registration, _| {
            leads && image.brokers.get(&registration.0).is_some_and(|known| known.epoch == registration.1)
        });
        for (&id, known) in image.brokers.iter().filter(|(id, known)| leads && **id != own && !known.fenced) {
            let registration = (id, known.epoch);
            watched.entry(registration).or_insert_with(|| {
                let (task_cluster, report, endpoint) = (cluster.clone(), report.clone(), known.endpoint.clone());
                spawn(&cluster.host, async move {
                    until_refused(&task_cluster, &endpoint).await;
                    tracing::info!(broker = %id, %endpoint, "the broker refuses connections; ending its session");
                    let _node_stops = report.send(registration);
                })
            });
        }
        tokio::select! {
            biased;
            changed = leadership.changed() => if changed.is_err() { return },
            changed = images.changed() => if changed.is_err() { return },
            Some(first) = gone.recv() => {
                cluster.host.sleep(BATCH_WINDOW).await;
                let mut all = vec![first];
                while let Ok(other) = gone.try_recv() {
                    all.push(other);
                }
                end_sessions(&cluster, all).await;
            }
        }
    }
}

/// Returns once the sessions are ended, or this node is no longer the active controller.
async fn end_sessions<H: Host>(cluster: &Cluster<H>, gone: Vec<Registration>) {
    // A newly elected controller must first commit a record of its own.
    while cluster.is_active_controller() && cluster.metadata.submit(Command::EndSessions(gone.clone())).await.is_err() {
        cluster.host.sleep(BACKOFF[0]).await;
    }
}

/// Returns when so many voters are gone that the rest is no majority.
pub(crate) async fn until_no_majority_is_left<H: Host>(cluster: &Cluster<H>) {
    let voters = cluster.metadata.voters();
    let others = voters.iter().filter(|voter| voter.id != cluster.config.node_id);
    let mut gone: FuturesUnordered<_> = others.map(|voter| until_refused(cluster, &voter.endpoint)).collect();
    for _ in voters.majority()..=voters.len() {
        if gone.next().await.is_none() {
            return pending().await;
        }
    }
    model::reached!("a broker that was to stop found no majority of voters");
}

/// Returns when a connection to `endpoint` is refused. Nothing is sent while one is open.
async fn until_refused<H: Host>(cluster: &Cluster<H>, endpoint: &Endpoint) {
    let host = &cluster.host;
    let [backoff_min, backoff_max] = BACKOFF;
    let mut backoff = backoff_min;
    loop {
        let began = host.now();
        match timeout(host, cluster.config.request_timeout, cluster.dialer.probe(endpoint)).await {
            Ok(Ok(connection)) => until_closed(connection).await,
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => return,
            Ok(Err(_)) | Err(_) => {}
        }
        if backoff_max <= host.now().since(began) {
            backoff = backoff_min;
        }
        host.sleep(backoff).await;
        backoff = backoff_max.min(2 * backoff);
    }
}

async fn until_closed(connection: impl Connection) {
    let (mut reader, _open) = connection.split();
    let mut discarded = BytesMut::new();
    while reader.read(&mut discarded).await.is_ok_and(|read| 0 < read) {
        discarded.clear();
    }
}
