//! Requests to other brokers about transactions and share groups. Each request in flight has its own connection.

use client::{CallError, Channel};
use host::Host;
use model::BrokerId;
use parking_lot::Mutex;
use protocol::messages::api_versions_response::ApiVersion;
use protocol::messages::{AnyRequest, ApiVersionsRequest};

use super::Cluster;
use super::dialer::Purpose;

/// Idle connections kept for later requests, to all brokers together. A connection is opened only while all others to
/// that broker are busy, so few brokers ever have this many.
const IDLE_MAX: usize = 256;

pub(crate) struct Peers<H: Host>(Mutex<Vec<Peer<H>>>);

struct Peer<H: Host> {
    broker: BrokerId,
    channel: Channel<H>,
    /// What the process at the other end serves. During a rolling upgrade it may be of an earlier release.
    versions: Vec<ApiVersion>,
}

impl<H: Host> Default for Peers<H> {
    fn default() -> Peers<H> {
        Peers(Mutex::default())
    }
}

impl<H: Host> Cluster<H> {
    /// Sends a request to another broker, in the newest version up to `version_max` that it serves.
    ///
    /// # Errors
    /// After an error, the request may still have been processed.
    pub(crate) async fn call_broker<R: AnyRequest + Sync>(
        &self,
        broker: BrokerId,
        version_max: i16,
        request: &R,
    ) -> Result<R::Response, CallError> {
        // Taken out of the pool, so that a cancelled call leaves no channel with a response still to come.
        let mut peer = match self.peers.take_idle(broker) {
            Some(peer) => peer,
            None => self.connect_to_peer(broker).await?,
        };
        let served = peer.versions.iter().find(|api| api.api_key == R::KEY);
        let version = served.map_or(version_max, |api| api.max_version.min(version_max));
        let response = peer.channel.call(version, request, self.config.request_timeout).await?;
        let mut idle = self.peers.0.lock();
        if idle.len() < IDLE_MAX {
            idle.push(peer);
        }
        Ok(response)
    }

    /// See [`Dialer::send_late`](super::dialer::Dialer::send_late).
    pub(crate) fn send_late<R: AnyRequest>(&self, broker: BrokerId, version: i16, request: &R) {
        if let Some(endpoint) = self.endpoint(broker) {
            self.dialer.send_late(Purpose::Broker, endpoint, version, request);
        }
    }

    async fn connect_to_peer(&self, broker: BrokerId) -> Result<Peer<H>, CallError> {
        let (endpoint, timeout) = (self.endpoint(broker).ok_or(CallError::Closed)?, self.config.request_timeout);
        let mut channel = self.dialer.connect(Purpose::Broker, &endpoint, timeout).await?;
        let versions = channel.call(0, &ApiVersionsRequest::default(), timeout).await?.api_keys;
        Ok(Peer { broker, channel, versions })
    }
}

impl<H: Host> Peers<H> {
    fn take_idle(&self, broker: BrokerId) -> Option<Peer<H>> {
        let mut idle = self.0.lock();
        idle.retain_mut(|peer| peer.channel.is_open());
        let index = idle.iter().rposition(|peer| peer.broker == broker)?;
        Some(idle.remove(index))
    }
}
