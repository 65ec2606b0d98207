//! Opens every connection from this node to another one.

use std::io;
use std::time::Duration;

use bytes::BytesMut;
use client::{CallError, Channel};
use host::{Connection, Host, Reader, Writer, timeout};
use model::{BrokerId, Endpoint};
use protocol::encode_request;
use protocol::messages::{RequestMessage, string};

/// A late request arrives after 2^n milliseconds, with n below this.
const LATE_EXPONENTS: u64 = 12;
/// How long the connection of a late request stays open for its response.
const LATE_TIMEOUT: Duration = Duration::from_secs(5);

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
    pub(super) host: H,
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

    /// For rare paths in the simulator: what a network does when a connection breaks with a request on its way. The
    /// caller treats the request as failed and retries it, and this copy arrives up to two seconds later.
    pub(crate) fn send_late<R: RequestMessage>(&self, endpoint: Endpoint, version: i16, request: &R) {
        let Ok(frame) = encode_request(version, 0, &string(&format!("broker-{}", self.node_id)), request) else {
            return;
        };
        let (host, delay) = (self.host.clone(), Duration::from_millis(1 << (self.host.entropy() % LATE_EXPONENTS)));
        self.host.spawn_detached(async move {
            host.sleep(delay).await;
            let deliver = async {
                let (mut reader, mut writer) = host.connect(&endpoint).await?.split();
                writer.write(&[frame]).await?;
                reader.read(&mut BytesMut::new()).await
            };
            let _may_be_lost = timeout(&host, LATE_TIMEOUT, deliver).await;
        });
    }

    /// Opens a connection that carries no requests, only to see whether it is refused and when it closes.
    pub(crate) async fn probe(&self, endpoint: &Endpoint) -> io::Result<H::Connection> {
        self.host.connect(endpoint).await
    }
}
