//! Brokers whose process is gone, which the controller need not wait for.
//!
//! A session ends when its broker was silent for `broker.session.timeout.ms`. That is all there is to go by where a machine is gone, or cut
//! off. But a process that dies alone leaves a machine that closes its connections, and refuses new ones. So the active controller holds a
//! connection to each broker, on which nothing is ever said. When it ends the controller makes another; if that is refused, the
//! session is over.
//!
//! Who lives after all, because it is the network that refuses, comes back with its next heartbeat, as after any session that ended too soon.
//! It is not looked after any more under that registration: it would be fenced again, and come back again.
//!
//! Likewise a broker that is to stop asks nobody for leave where too few voters are left to have a controller.

use std::collections::BTreeMap;
use std::future::pending;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use host::{Connection, Host, Reader, Task, spawn, timeout};
use model::{BrokerEpoch, BrokerId, Endpoint};
use roles::controller::Command;
use tokio::sync::mpsc;

use super::Cluster;

/// How long to wait before making another connection, at first and at most.
const PAUSE: [Duration; 2] = [Duration::from_millis(20), Duration::from_secs(2)];

/// Who falls within this time of another has fallen with it: all of them have what was committed, and any may lead when it is back.
const TOGETHER: Duration = Duration::from_millis(50);

/// A broker, as one of its processes.
type Registration = (BrokerId, BrokerEpoch);

/// Looks after the brokers for as long as this node is the controller, and whenever it is.
pub(crate) async fn run<H: Host>(cluster: Arc<Cluster<H>>) {
    let (mut leadership, mut images) = (cluster.metadata.watch_leadership(), cluster.metadata.images());
    let own = cluster.config.node_id;
    let mut looked_after: BTreeMap<Registration, Task> = BTreeMap::new();
    let (tell, mut gone) = mpsc::unbounded_channel();
    loop {
        let leads = leadership.borrow_and_update().leader == Some(own);
        let image = images.borrow_and_update().clone();
        looked_after.retain(|registration, _| {
            leads && image.brokers.get(&registration.0).is_some_and(|known| known.epoch == registration.1)
        });
        for (&id, known) in image.brokers.iter().filter(|(id, known)| leads && **id != own && !known.fenced) {
            let registration = (id, known.epoch);
            looked_after.entry(registration).or_insert_with(|| {
                let (of_task, tell, endpoint) = (cluster.clone(), tell.clone(), known.endpoint.clone());
                spawn(&cluster.host, async move {
                    until_refused(&of_task, &endpoint).await;
                    tracing::info!(broker = %id, %endpoint, "the broker refuses connections; ending its session");
                    let _node_stops = tell.send(registration);
                })
            });
        }
        tokio::select! {
            biased;
            changed = leadership.changed() => if changed.is_err() { return },
            changed = images.changed() => if changed.is_err() { return },
            Some(first) = gone.recv() => {
                cluster.host.sleep(TOGETHER).await;
                let mut all = vec![first];
                while let Ok(other) = gone.try_recv() {
                    all.push(other);
                }
                end_sessions(&cluster, all).await;
            }
        }
    }
}

/// Returns when it is decided, or for others to decide.
async fn end_sessions<H: Host>(cluster: &Cluster<H>, gone: Vec<Registration>) {
    // Who has just been elected must first commit a record of its own.
    while cluster.is_active_controller() && cluster.metadata.submit(Command::EndSessions(gone.clone())).await.is_err() {
        cluster.host.sleep(PAUSE[0]).await;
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

/// Returns when a connection is refused. As long as there is one, nothing is asked.
async fn until_refused<H: Host>(cluster: &Cluster<H>, endpoint: &Endpoint) {
    let host = &cluster.host;
    let [pause_min, pause_max] = PAUSE;
    let mut pause = pause_min;
    loop {
        let began = host.now();
        match timeout(host, cluster.config.request_timeout, cluster.dialer.probe(endpoint)).await {
            Ok(Ok(connection)) => until_it_ends(connection).await,
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => return,
            Ok(Err(_)) | Err(_) => {}
        }
        if pause_max <= host.now().since(began) {
            pause = pause_min;
        }
        host.sleep(pause).await;
        pause = pause_max.min(2 * pause);
    }
}

async fn until_it_ends(connection: impl Connection) {
    let (mut reader, _open) = connection.split();
    let mut nothing = BytesMut::new();
    while reader.read(&mut nothing).await.is_ok_and(|read| 0 < read) {
        nothing.clear();
    }
}
