//! Accepts the connections of one listener.

use std::sync::Arc;
use std::time::Duration;

use host::{Connection, Host, Listener};

use super::admission::{self, Admission, ListenerLimits};
use super::connection::{self, CloseReason, Gate};
use super::limits::Connections;
use crate::api::{Dispatcher, ListenerScope, Rejection, Services, Session};
use crate::authentication::ListenerAuthentication;
use crate::memory::Account;
use crate::warning::Warning;

/// Runs until the node stops, and starts a task for each connection.
pub(crate) async fn accept<H: Host>(
    services: Arc<Services<H>>,
    connections: Arc<Connections>,
    admission: Arc<Admission>,
    (scope, authentication): (ListenerScope, Arc<ListenerAuthentication>),
    listener: H::Listener,
) {
    let (too_many, rejected) = (Warning::default(), Arc::new(Warning::default()));
    let gate = Arc::new(Gate::new(authentication));
    let limits = ListenerLimits::new(&services.config, &scope.name);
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
        if limits.is_full() && too_many.is_due(services.host.now()) {
            tracing::warn!(listener = &*scope.name, "the listener's max.connections is reached; new connections wait");
        }
        let permit = limits.admit(&services.host).await;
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
        let gate = gate.clone();
        host.spawn_detached(async move {
            let _admitted = (admitted, permit);
            if !admission::wait_for_quota(&services, &listener, &peer).await {
                return tracing::debug!(peer, "connection_creation_rate is exceeded; closing the connection");
            }
            let account = slot.activity.account.get_or_init(|| Account::new(&services.memory)).clone();
            let dispatcher = Dispatcher { services, session: Arc::new(Session::new(listener, &peer, account)) };
            let activity = slot.activity.clone();
            let close_reason = tokio::select! {
                biased;
                () = slot.evicted() => CloseReason::Evicted,
                Err(close_reason) = connection::serve(&dispatcher, &gate, connection, &activity) => close_reason,
            };
            let Dispatcher { services, session } = &dispatcher;
            if let Some(&connection) = session.share_connection.get() {
                services.shares.on_disconnect(connection);
            }
            match close_reason {
                CloseReason::Unauthenticated(why) => {
                    services.audit.login_failed(services.host.now(), &session.listener.name, &session.address, why);
                }
                // A frame of a client that expects TLS or another listener.
                CloseReason::Frame(error) if session.identity.get().is_none() => {
                    let why =
                        format!("{error}; check the client's security.protocol, and sasl.server.max.receive.size");
                    services.audit.login_failed(services.host.now(), &session.listener.name, &session.address, why);
                }
                // The client only sees its connection close, so the log must say why.
                CloseReason::Rejected(reason)
                    if !matches!(reason, Rejection::Malformed(_)) && rejected.is_due(services.host.now()) =>
                {
                    tracing::warn!(peer, "closing the connection: {reason}");
                }
                _ => tracing::debug!(peer, %close_reason, "connection closed"),
            }
        });
    }
}
