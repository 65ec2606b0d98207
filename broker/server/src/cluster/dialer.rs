//! Opens every connection from this node to another one.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use client::{CallError, Channel, Security};
use host::{Host, timeout};
use model::{BrokerId, Endpoint};
use protocol::messages::AnyRequest;

use crate::authentication::Authentication;
use crate::warning::Warning;

/// A late request arrives after 2^n milliseconds, with n below this.
const LATE_EXPONENTS: u64 = 12;
/// How long the connection of a late request stays open for its response.
const LATE_TIMEOUT: Duration = Duration::from_secs(5);

/// What a connection is for. It decides the credentials, and the client id, by which the other node recognizes it
/// before it has read a whole request (`network::limits`). Earlier releases send and expect the same ids.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    /// Requests of a broker to another broker.
    Broker,
    /// Requests of a broker to a controller.
    ToController,
    /// Requests of the active controller to other voters.
    Controller,
    Quorum,
    Fetcher,
    /// End offsets for the consumer lag metrics.
    Lag,
}

#[derive(Clone)]
pub(crate) struct Dialer<H: Host> {
    pub(super) host: H,
    node_id: BrokerId,
    to_brokers: Security,
    to_controllers: Security,
    warning: Arc<Warning>,
}

impl<H: Host> Dialer<H> {
    pub(crate) fn new(host: H, node_id: BrokerId, authentication: &Authentication) -> Dialer<H> {
        let Authentication { to_brokers, to_controllers, .. } = authentication;
        Dialer {
            host,
            node_id,
            to_brokers: to_brokers.clone(),
            to_controllers: to_controllers.clone(),
            warning: Arc::default(),
        }
    }

    pub(crate) async fn connect(
        &self,
        purpose: Purpose,
        endpoint: &Endpoint,
        timeout: Duration,
    ) -> Result<Channel<H>, CallError> {
        let id = self.node_id;
        let (client_id, security) = match purpose {
            Purpose::Broker => (format!("broker-{id}"), &self.to_brokers),
            Purpose::ToController => (format!("broker-{id}"), &self.to_controllers),
            Purpose::Controller => (format!("controller-{id}"), &self.to_controllers),
            Purpose::Quorum => (format!("quorum-{id}"), &self.to_controllers),
            Purpose::Fetcher => (format!("broker-{id}-fetcher"), &self.to_brokers),
            Purpose::Lag => (format!("broker-{id}-lag"), &self.to_brokers),
        };
        let connected = Channel::connect_securely(&self.host, endpoint, &client_id, security, timeout).await;
        // Callers retry in silence, as for a node that is down, but this does not pass by itself.
        if let Err(error @ CallError::Authentication(_)) = &connected
            && self.warning.is_due(self.host.now())
        {
            tracing::warn!("cannot connect to another node: {error}");
        }
        connected
    }

    /// For rare paths in the simulator: what a network does when a connection breaks with a request on its way. The
    /// caller treats the request as failed and retries it, and this copy arrives up to two seconds later.
    pub(crate) fn send_late<R: AnyRequest>(&self, purpose: Purpose, endpoint: Endpoint, version: i16, request: &R) {
        let (dialer, request) = (self.clone(), request.clone());
        let delay = Duration::from_millis(1 << (self.host.entropy() % LATE_EXPONENTS));
        self.host.spawn_detached(async move {
            dialer.host.sleep(delay).await;
            let deliver = async {
                let mut channel = dialer.connect(purpose, &endpoint, LATE_TIMEOUT).await?;
                channel.send(version, &request).await?;
                channel.receive().await
            };
            let _may_be_lost = timeout(&dialer.host, LATE_TIMEOUT, deliver).await;
        });
    }

    /// Opens a connection that carries no requests, only to see whether it is refused and when it closes.
    pub(crate) async fn probe(&self, endpoint: &Endpoint) -> io::Result<H::Connection> {
        self.host.connect(endpoint).await
    }
}
