//! How this node speaks to other brokers about transactions: a connection for each request that is under way.

use client::{CallError, Channel};
use host::Host;
use model::BrokerId;
use parking_lot::Mutex;
use protocol::messages::RequestMessage;

use super::Cluster;
use super::dialer::Purpose;

/// Connections that are kept for the next requests, to all brokers together.
const FREE_MAX: usize = 32;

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
        let wait_max = self.config.request_timeout;
        // Taken out, so that a call that is cancelled half way leaves no channel with an answer still to come.
        let mut channel = match self.peers.take_free(broker) {
            Some(channel) => channel,
            None => {
                let endpoint = self.endpoint(broker).ok_or(CallError::Closed)?;
                self.dialer.connect(Purpose::Broker, &endpoint, wait_max).await?
            }
        };
        let response = channel.call(version, request, wait_max).await?;
        let mut free = self.peers.0.lock();
        if free.len() < FREE_MAX {
            free.push((broker, channel));
        }
        Ok(response)
    }
}

impl<H: Host> Peers<H> {
    fn take_free(&self, broker: BrokerId) -> Option<Channel<H>> {
        let mut free = self.0.lock();
        free.retain_mut(|(_, channel)| channel.is_open());
        let place = free.iter().rposition(|(known, _)| *known == broker)?;
        Some(free.remove(place).1)
    }
}
