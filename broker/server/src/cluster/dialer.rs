//! Opens every connection from this node to another one.

use std::io;
use std::time::Duration;

use client::{CallError, Channel};
use host::Host;
use model::{BrokerId, Endpoint};

/// What a connection is for. It decides the client id, by which the other node recognizes it before it has read a whole
/// request (`network::limits`). Earlier releases send and expect the same ids.
#[derive(Clone, Copy)]
pub(crate) enum Purpose {
    /// Requests of a broker to the controller or to another broker.
    Broker,
    /// Requests of the active controller to other voters.
    Controller,
    Quorum,
    Fetcher,
    /// End offsets for the consumer lag metrics.
    Lag,
}

#[derive(Clone)]
pub(crate) struct Dialer<H: Host> {
    host: H,
    node_id: BrokerId,
}

impl<H: Host> Dialer<H> {
    pub(crate) fn new(host: H, node_id: BrokerId) -> Dialer<H> {
        Dialer { host, node_id }
    }

    pub(crate) async fn connect(
        &self,
        purpose: Purpose,
        endpoint: &Endpoint,
        timeout: Duration,
    ) -> Result<Channel<H>, CallError> {
        let id = self.node_id;
        let client_id = match purpose {
            Purpose::Broker => format!("broker-{id}"),
            Purpose::Controller => format!("controller-{id}"),
            Purpose::Quorum => format!("quorum-{id}"),
            Purpose::Fetcher => format!("broker-{id}-fetcher"),
            Purpose::Lag => format!("broker-{id}-lag"),
        };
        Channel::connect(&self.host, endpoint, &client_id, timeout).await
    }

    /// Opens a connection that carries no requests, only to see whether it is refused and when it closes.
    pub(crate) async fn probe(&self, endpoint: &Endpoint) -> io::Result<H::Connection> {
        self.host.connect(endpoint).await
    }
}
