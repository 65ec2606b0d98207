//! Accepts the connections of one listener.

use std::sync::Arc;
use std::time::Duration;

use host::{Connection, Host, Listener};
use model::Time;
use parking_lot::Mutex;

use super::admission::Admission;
use super::connection::{self, CloseReason};
use super::limits::Connections;
use crate::api::{Dispatcher, ListenerScope, Rejection, Services, Session};
use crate::memory::Account;

const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// Limits a warning that a client can cause at will to one per interval.
#[derive(Default)]
struct Warning(Mutex<Option<Time>>);

impl Warning {
    fn is_due(&self, now: Time) -> bool {
        let mut last = self.0.lock();
        let is_due = last.is_none_or(|last| WARNING_INTERVAL <= now.since(last));
        if is_due {
            *last = Some(now);
        }
        is_due
    }
}

/// Runs until the node stops, and starts a task for each connection.
pub(crate) async fn accept<H: Host>(
    services: Arc<Services<H>>,
    connections: Arc<Connections>,
    admission: Arc<Admission>,
    scope: ListenerScope,
    listener: H::Listener,
) {
    let (too_many, rejected) = (Warning::default(), Arc::new(Warning::default()));
    loop {
        let connection = match listener.accept().await {
            Ok(connection) => connection,
            Err(error) => {
                // Out of file descriptors, or the peer has already closed.
                tracing::warn!(%error, "cannot accept a connection");
                services.host.sleep(Duration::from_millis(100)).await;
                continue;
            }
        };
        let peer = connection.peer();
        let Some(admitted) = admission.admit(&services.cluster, &scope, &peer).await else {
            if too_many.is_due(services.host.now()) {
                tracing::warn!(peer, "max.connections.per.ip reached; closing the new connection");
            }
            continue;
        };
        let (now, max) = (services.host.now(), services.cluster.current_config().connections_max);
        connections.set_max(max);
        let (slot, is_full) = connections.admit(now);
        if is_full {
            services.counters.connections_refused.add(1);
            if too_many.is_due(now) {
                let refused = services.counters.connections_refused.get();
                tracing::warn!(max, refused, "max.connections reached; closing the longest-idle connection");
            }
        }
        let Some(mut slot) = slot else { continue };
        let (host, services, listener, rejected) = (&services.host, services.clone(), scope.clone(), rejected.clone());
        host.spawn_detached(async move {
            let _admitted = admitted;
            let client_host = format!("/{}", peer.rsplit_once(':').map_or(&*peer, |(host, _port)| host)).into();
            let account = slot.activity.account.get_or_init(|| Account::new(&services.memory)).clone();
            let dispatcher = Dispatcher { services, session: Arc::new(Session { listener, client_host, account }) };
            let activity = slot.activity.clone();
            let close_reason = tokio::select! {
                biased;
                () = slot.evicted() => CloseReason::Evicted,
                Err(close_reason) = connection::serve(&dispatcher, connection, &activity) => close_reason,
            };
            match close_reason {
                // The client only sees its connection close, so the log must say why.
                CloseReason::Rejected(reason)
                    if !matches!(reason, Rejection::Malformed(_))
                        && rejected.is_due(dispatcher.services.host.now()) =>
                {
                    tracing::warn!(peer, "closing the connection: {reason}");
                }
                _ => tracing::debug!(peer, %close_reason, "connection closed"),
            }
        });
    }
}
