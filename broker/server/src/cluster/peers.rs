//! Requests to other brokers about transactions. Each request in flight has its own connection.

use client::{CallError, Channel};
use host::Host;
use model::BrokerId;
use parking_lot::Mutex;
use protocol::messages::RequestMessage;

use super::Cluster;
use super::dialer::Purpose;

/// Idle connections kept for later requests, to all brokers together.
const IDLE_MAX: usize = 32;

pub(crate) struct Peers<H: Host>(Mutex<Vec<(BrokerId, Channel<H>)>>);

impl<H: Host> Default for Peers<H> {
    fn default() -> Peers<H> {
        Peers(Mutex::default())
    }
}

impl<H: Host> Cluster<H> {
    /// Sends a request to another broker.
    ///
    /// # Errors
    /// After an error, the request may still have been processed.
    pub(crate) async fn call_broker<R: RequestMessage + Sync>(
        &self,
        broker: BrokerId,
        version: i16,
        request: &R,
    ) -> Result<R::Response, CallError> {
        let timeout = self.config.request_timeout;
        // Taken out of the pool, so that a cancelled call leaves no channel with a response still to come.
        let mut channel = match self.peers.take_idle(broker) {
            Some(channel) => channel,
            None => {
                let endpoint = self.endpoint(broker).ok_or(CallError::Closed)?;
                self.dialer.connect(Purpose::Broker, &endpoint, timeout).await?
            }
        };
        let response = channel.call(version, request, timeout).await?;
        let mut idle = self.peers.0.lock();
        if idle.len() < IDLE_MAX {
            idle.push((broker, channel));
        }
        Ok(response)
    }
}

impl<H: Host> Peers<H> {
    fn take_idle(&self, broker: BrokerId) -> Option<Channel<H>> {
        let mut idle = self.0.lock();
        idle.retain_mut(|(_, channel)| channel.is_open());
        let index = idle.iter().rposition(|(known, _)| *known == broker)?;
        Some(idle.remove(index).1)
    }
}
