//! Requests to the active controller. Each request in flight has its own connection, so that none waits behind another:
//! a heartbeat must arrive on time, however long the controller takes over forwarded client requests.

use std::time::Duration;

use client::{CallError, Channel};
use host::{Host, buggify};
use model::BrokerId;
use protocol::messages::AnyRequest;
use thiserror::Error;
use tokio::sync::{Mutex, Semaphore};

use super::dialer::{Dialer, Purpose};
use super::metadata::Metadata;

/// Forwarded client requests in flight; more wait here, not at the controller. The broker's own requests do not count.
const FORWARDED_MAX: usize = 8;
/// Idle connections kept for later requests.
const IDLE_MAX: usize = 4;

/// Why the controller did not respond.
#[derive(Debug, Error)]
pub(crate) enum ControllerError {
    #[error("no controller is known: a majority of the voters must be up")]
    Unknown,
    /// The request never left: nothing happened.
    #[error("cannot reach the controller: {0}")]
    Unreachable(CallError),
    /// The request was sent and no response came: it may have been processed.
    #[error("the controller did not respond: {0}")]
    InDoubt(CallError),
}

pub(crate) struct ControllerChannel<H: Host> {
    dialer: Dialer<H>,
    timeout: Duration,
    metadata: Metadata<H>,
    /// Idle connections, each with the controller that it was opened to.
    idle: Mutex<Vec<(BrokerId, Channel<H>)>>,
    forward_permits: Semaphore,
}

impl<H: Host> ControllerChannel<H> {
    pub(crate) fn new(dialer: Dialer<H>, metadata: Metadata<H>, timeout: Duration) -> ControllerChannel<H> {
        ControllerChannel {
            dialer,
            timeout,
            metadata,
            idle: Mutex::default(),
            forward_permits: Semaphore::new(FORWARDED_MAX),
        }
    }

    /// Forwards a client's request to the active controller.
    pub(crate) async fn forward<R: AnyRequest + Sync>(
        &self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, ControllerError> {
        // It is never closed.
        let _permit = self.forward_permits.acquire().await;
        // The client sends it again. It is never overtaken: the protocol has no order for administrative requests.
        if buggify!(self.dialer.host, "a forwarded request was delayed and its response lost", 0.1) {
            self.dialer.host.sleep(crate::LATE).await;
            self.exchange(version, request).await?;
            return Err(ControllerError::InDoubt(CallError::Closed));
        }
        self.exchange(version, request).await
    }

    /// Sends a request to the active controller.
    pub(crate) async fn call<R: AnyRequest + Sync>(
        &self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, ControllerError> {
        if buggify!(self.dialer.host, "a request to the controller arrived after its retry", 0.05)
            && let Some((_, endpoint)) = self.metadata.leader()
        {
            self.dialer.send_late(Purpose::ToController, endpoint, version, request);
            return Err(ControllerError::InDoubt(CallError::Closed));
        }
        self.exchange(version, request).await
    }

    async fn exchange<R: AnyRequest + Sync>(&self, version: i16, request: &R) -> Result<R::Response, ControllerError> {
        let (id, endpoint) = self.metadata.leader().ok_or(ControllerError::Unknown)?;
        // Taken out of the pool, so that a cancelled call leaves no channel with a response still to come.
        let mut channel = match self.take_idle(id).await {
            Some(channel) => channel,
            None => tokio::select! {
                biased;
                channel = self.dialer.connect(Purpose::ToController, &endpoint, self.timeout) => {
                    channel.map_err(ControllerError::Unreachable)?
                }
                () = self.metadata.leader_other_than(id) => return Err(ControllerError::Unknown),
            },
        };
        // A deposed controller's machine may be gone, so requests to its successor do not wait for it.
        let response = tokio::select! {
            biased;
            response = channel.call(version, request, self.timeout) => response.map_err(ControllerError::InDoubt)?,
            () = self.metadata.leader_other_than(id) => {
                model::reached!("the controller changed while it was asked");
                return Err(ControllerError::InDoubt(CallError::Closed));
            }
        };
        let mut idle = self.idle.lock().await;
        if idle.len() < IDLE_MAX {
            idle.push((id, channel));
        }
        Ok(response)
    }

    /// A connection to this controller that is still open.
    async fn take_idle(&self, controller: BrokerId) -> Option<Channel<H>> {
        let mut idle = self.idle.lock().await;
        idle.retain_mut(|(known, channel)| *known == controller && channel.is_open());
        idle.pop().map(|(_, channel)| channel)
    }

    /// Closes the idle connections, because the node that responded was not the controller.
    pub(crate) async fn disconnect(&self) {
        self.idle.lock().await.clear();
    }
}
