//! Accepts the connections of one listener.

use std::sync::Arc;
use std::time::Duration;

use host::{Connection, Host, Listener};
use model::Time;
use parking_lot::Mutex;

use super::connection::{self, Hangup};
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
        let now = services.host.now();
        let (place, is_full) = connections.enter(now);
        if is_full {
            services.counters.connections_refused.add(1);
            if too_many.is_due(now) {
                let (max, refused) = (services.config.connections_max, services.counters.connections_refused.get());
                tracing::warn!(max, refused, "max.connections reached; closing the longest-idle connection");
            }
        }
        let Some(mut place) = place else { continue };
        let (host, services, listener, rejected) = (&services.host, services.clone(), scope.clone(), rejected.clone());
        host.spawn_detached(async move {
            let peer = connection.peer();
            let client_host = format!("/{}", peer.rsplit_once(':').map_or(&*peer, |(host, _port)| host)).into();
            let account = place.in_use.account.get_or_init(|| Account::new(&services.memory)).clone();
            let dispatcher = Dispatcher { services, session: Arc::new(Session { listener, client_host, account }) };
            let in_use = place.in_use.clone();
            let hangup = tokio::select! {
                biased;
                () = place.is_taken() => Hangup::Evicted,
                Err(hangup) = connection::serve(&dispatcher, connection, &in_use) => hangup,
            };
            match hangup {
                // The client only sees its connection close, so the log must say why.
                Hangup::Rejected(reason)
                    if !matches!(reason, Rejection::Malformed(_))
                        && rejected.is_due(dispatcher.services.host.now()) =>
                {
                    tracing::warn!(peer, "closing the connection: {reason}");
                }
                _ => tracing::debug!(peer, %hangup, "connection closed"),
            }
        });
    }
}
