//! How this node speaks to the active controller: a connection for each request that is under way, so that none waits behind another. A
//! heartbeat on time is what a broker lives by, however long the controller takes over what clients ask of it.

use std::time::Duration;

use client::{CallError, Channel};
use host::Host;
use model::BrokerId;
use protocol::messages::RequestMessage;
use thiserror::Error;
use tokio::sync::{Mutex, Semaphore};

use super::dialer::{Dialer, Purpose};
use super::metadata::Metadata;

/// Requests of clients that are passed on at a time; others wait here, and not at the controller. What this broker has to say itself is
/// beside them.
const PASSED_ON_MAX: usize = 8;
/// Connections that are kept for the next requests.
const FREE_MAX: usize = 4;

/// Why the controller did not answer.
#[derive(Debug, Error)]
pub(crate) enum ControllerError {
    #[error("no controller is known: a majority of the voters must be up")]
    Unknown,
    /// The request never left: nothing happened.
    #[error("cannot reach the controller: {0}")]
    Unreachable(CallError),
    /// The request left and no answer came: it may have been done.
    #[error("the controller did not respond: {0}")]
    InDoubt(CallError),
}

pub(crate) struct ControllerChannel<H: Host> {
    dialer: Dialer<H>,
    timeout: Duration,
    metadata: Metadata<H>,
    /// Connections to who was the controller, on which nothing is under way.
    free: Mutex<Vec<(BrokerId, Channel<H>)>>,
    places_to_pass_on: Semaphore,
}

impl<H: Host> ControllerChannel<H> {
    pub(crate) fn new(dialer: Dialer<H>, metadata: Metadata<H>, timeout: Duration) -> ControllerChannel<H> {
        ControllerChannel {
            dialer,
            timeout,
            metadata,
            free: Mutex::default(),
            places_to_pass_on: Semaphore::new(PASSED_ON_MAX),
        }
    }

    /// Asks the active controller what a client asked this broker.
    pub(crate) async fn pass_on<R: RequestMessage + Sync>(
        &self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, ControllerError> {
        // It is never closed.
        let _place = self.places_to_pass_on.acquire().await;
        self.call(version, request).await
    }

    /// Asks the active controller.
    pub(crate) async fn call<R: RequestMessage + Sync>(
        &self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, ControllerError> {
        let (id, endpoint) = self.metadata.leader().ok_or(ControllerError::Unknown)?;
        // Taken out, so that a call that is cancelled half way leaves no channel with an answer still to come.
        let mut channel = match self.take_free(id).await {
            Some(channel) => channel,
            None => tokio::select! {
                biased;
                channel = self.dialer.connect(Purpose::Broker, &endpoint, self.timeout) => {
                    channel.map_err(ControllerError::Unreachable)?
                }
                () = self.metadata.leader_other_than(id) => return Err(ControllerError::Unknown),
            },
        };
        // A controller that was deposed may be a machine that is gone: its successor is not kept waiting for its silence.
        let response = tokio::select! {
            biased;
            response = channel.call(version, request, self.timeout) => response.map_err(ControllerError::InDoubt)?,
            () = self.metadata.leader_other_than(id) => {
                model::reached!("the controller changed while it was asked");
                return Err(ControllerError::InDoubt(CallError::Closed));
            }
        };
        let mut free = self.free.lock().await;
        if free.len() < FREE_MAX {
            free.push((id, channel));
        }
        Ok(response)
    }

    /// A connection to this controller that is still open.
    async fn take_free(&self, controller: BrokerId) -> Option<Channel<H>> {
        let mut free = self.free.lock().await;
        free.retain_mut(|(known, channel)| *known == controller && channel.is_open());
        free.pop().map(|(_, channel)| channel)
    }

    /// Forgets all connections: whoever answered was not the controller.
    pub(crate) async fn forget(&self) {
        self.free.lock().await.clear();
    }
}
