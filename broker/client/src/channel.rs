//! One connection, with responses in request order. It has no background task.

use std::collections::VecDeque;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::FutureExt;
use host::{Connection, Elapsed, Host, Reader, Writer, timeout};
use model::{Endpoint, Time};
use protocol::messages::{AnyRequest, StrBytes};
use protocol::{correlation_id, decode_response, encode_request, next_frame};
use thiserror::Error;

use crate::ClientConfig;
use crate::security::{Login, Security};

/// Larger responses are rejected. This is several times a consumer's fetch size.
pub(crate) const ANSWER_BYTES_MAX: usize = 256 << 20;

/// The part of a SASL session after which it is renewed.
const RENEWAL_SHARE: f64 = 0.8;

/// Why a call got no response. The channel is then unusable and must be dropped.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum CallError {
    /// Nothing was sent.
    #[error("cannot connect: {0}")]
    Connect(String),
    /// Nothing was sent: the connection was refused.
    #[error("cannot connect: {0}")]
    Refused(String),
    /// Nothing was sent: the request cannot be encoded in this version, or is too large.
    #[error("cannot encode the request: {0}")]
    Request(String),
    /// Whether the request was served is unknown.
    #[error("the request timed out")]
    Timeout,
    /// Whether the request was served is unknown.
    #[error("the peer closed the connection")]
    Closed,
    /// Whether the request was served is unknown.
    #[error("the connection failed: {0}")]
    Reset(String),
    /// The request may have been served.
    #[error("malformed response: {0}")]
    Malformed(String),
    /// Nothing was sent: the TLS handshake or the login was refused. A retry will not help.
    #[error("cannot authenticate: {0}")]
    Authentication(String),
}

impl CallError {
    /// True if the request certainly never reached the peer.
    pub fn is_unsent(&self) -> bool {
        matches!(
            self,
            CallError::Connect(_) | CallError::Refused(_) | CallError::Request(_) | CallError::Authentication(_)
        )
    }
}

/// A connection to one node.
pub struct Channel<H: Host> {
    reader: <H::Connection as Connection>::Reader,
    writer: <H::Connection as Connection>::Writer,
    /// Received bytes not yet consumed: whole frames and possibly a partial one.
    buffer: BytesMut,
    client_id: StrBytes,
    next_correlation_id: i32,
    /// Correlation ids of the requests in flight, oldest first.
    unanswered: VecDeque<i32>,
    /// Responses that were read to clear the connection for a login, and have not been taken yet.
    received: VecDeque<(i32, Bytes)>,
    /// When the SASL session must be renewed, with what, and how long that may take.
    renewal: Option<(Time, Arc<Login>, Duration)>,
    host: H,
}

impl<H: Host> Channel<H> {
    /// Opens a connection without TLS or SASL.
    ///
    /// # Errors
    /// `Refused`; `Connect`, also if it takes longer than `wait_max`.
    pub async fn connect(
        host: &H,
        endpoint: &Endpoint,
        client_id: &str,
        wait_max: Duration,
    ) -> Result<Channel<H>, CallError> {
        Channel::connect_securely(host, endpoint, client_id, &Security::default(), wait_max).await
    }

    /// Opens a connection as `config` says.
    ///
    /// # Errors
    /// As [`connect_securely`](Channel::connect_securely).
    pub async fn open(host: &H, endpoint: &Endpoint, config: &ClientConfig) -> Result<Channel<H>, CallError> {
        Channel::connect_securely(host, endpoint, &config.client_id, &config.security, config.connect_timeout).await
    }

    /// Opens a connection and logs in. Each of the two may take `wait_max`.
    ///
    /// # Errors
    /// `Refused`, `Connect`, `Authentication`.
    pub async fn connect_securely(
        host: &H,
        endpoint: &Endpoint,
        client_id: &str,
        security: &Security,
        wait_max: Duration,
    ) -> Result<Channel<H>, CallError> {
        let connecting = async {
            let connection = host.connect(endpoint).await?;
            match security.tls.as_ref().map(|tls| tls.borrow().clone()) {
                Some(tls) => connection.connect_tls(&*tls, &endpoint.host).await,
                None => Ok(connection),
            }
        };
        let connection = match timeout(host, wait_max, connecting).await {
            Ok(Ok(connection)) => connection,
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => {
                return Err(CallError::Refused(format!("{endpoint}: {error}")));
            }
            Ok(Err(error)) if error.kind() == ErrorKind::InvalidData => {
                return Err(CallError::Authentication(format!("{endpoint}: {error}")));
            }
            Ok(Err(error)) => return Err(CallError::Connect(format!("{endpoint}: {error}"))),
            Err(Elapsed) => return Err(CallError::Connect(format!("{endpoint}: connection timed out"))),
        };
        let (reader, writer) = connection.split();
        let mut channel = Channel {
            reader,
            writer,
            buffer: BytesMut::new(),
            client_id: StrBytes::from_string(client_id.to_owned()),
            next_correlation_id: 0,
            unanswered: VecDeque::new(),
            received: VecDeque::new(),
            renewal: None,
            host: host.clone(),
        };
        if let Some(login) = &security.login {
            // Boxed, or every future that connects would carry the space for it.
            Box::pin(channel.log_in(login.clone(), wait_max)).await.map_err(|error| match error {
                CallError::Authentication(why) => CallError::Authentication(format!("{endpoint}: {why}")),
                other => CallError::Connect(format!("{endpoint}: the login did not complete: {other}")),
            })?;
        }
        Ok(channel)
    }

    async fn log_in(&mut self, login: Arc<Login>, wait_max: Duration) -> Result<(), CallError> {
        let (host, began) = (self.host.clone(), self.host.now());
        let lifetime = timeout(&host, wait_max, login.run(&host, self)).await.unwrap_or(Err(CallError::Timeout))?;
        self.renewal = lifetime.map(|lifetime| (began + lifetime.mul_f64(RENEWAL_SHARE), login, wait_max));
        Ok(())
    }

    /// Logs in again if the session is about to expire. The broker first responds to what is in flight.
    async fn renew_session(&mut self) -> Result<(), CallError> {
        let Some((_, login, wait_max)) = self.renewal.take_if(|(due, ..)| *due <= self.host.now()) else {
            return Ok(());
        };
        model::reached!("a client renewed its SASL session");
        while !self.unanswered.is_empty() {
            let response = self.read_response().await?;
            self.received.push_back(response);
        }
        Box::pin(self.log_in(login, wait_max)).await
    }

    /// One request of a login and its response.
    pub(crate) async fn exchange<R: AnyRequest>(
        &mut self,
        version: i16,
        request: &R,
    ) -> Result<R::Response, CallError> {
        let correlation_id = self.write(version, request).await?;
        self.unanswered.push_back(correlation_id);
        decode_response::<R>(version, self.read_response().await?.1).map_err(malformed)
    }

    /// Sends a request without waiting for its response. Waits while the peer does not read.
    ///
    /// # Errors
    /// `Request`, `Closed`, `Reset`. Once cancelled, the channel must be dropped: the stream may end within a frame.
    pub async fn send<R: AnyRequest>(&mut self, version: i16, request: &R) -> Result<i32, CallError> {
        self.renew_session().await?;
        let correlation_id = self.write(version, request).await?;
        self.unanswered.push_back(correlation_id);
        Ok(correlation_id)
    }

    /// As [`send`](Channel::send), for a request that the caller encodes with the given correlation id.
    ///
    /// # Errors
    /// `Closed`, `Reset`.
    #[doc(hidden)]
    pub async fn send_frame(&mut self, encode: impl FnOnce(i32) -> Bytes) -> Result<(), CallError> {
        self.renew_session().await?;
        let correlation_id = self.next_correlation_id;
        self.next_correlation_id = correlation_id.wrapping_add(1);
        self.writer.write(&[encode(correlation_id)]).await.map_err(broken)?;
        self.unanswered.push_back(correlation_id);
        Ok(())
    }

    /// Sends a request that has no response: a Produce with acks=0.
    ///
    /// # Errors
    /// As [`send`](Channel::send).
    pub async fn send_unanswered<R: AnyRequest>(&mut self, version: i16, request: &R) -> Result<(), CallError> {
        self.renew_session().await?;
        self.write(version, request).await.map(|_correlation_id| ())
    }

    /// Waits for the response to the oldest request in flight. Returns its correlation id and its frame, for
    /// [`protocol::decode_response`]. Cancel safe.
    ///
    /// # Errors
    /// `Closed`, `Reset`, `Malformed`.
    pub async fn receive(&mut self) -> Result<(i32, Bytes), CallError> {
        match self.received.pop_front() {
            Some(response) => Ok(response),
            None => self.read_response().await,
        }
    }

    async fn read_response(&mut self) -> Result<(i32, Bytes), CallError> {
        loop {
            if let Some(frame) = next_frame(&mut self.buffer, ANSWER_BYTES_MAX).map_err(malformed)? {
                let answered = correlation_id(&frame).map_err(malformed)?;
                return match self.unanswered.pop_front() {
                    Some(asked) if asked == answered => Ok((answered, frame)),
                    _ => Err(CallError::Malformed(format!("unexpected correlation id {answered}"))),
                };
            }
            match self.reader.read(&mut self.buffer).await {
                Ok(0) => return Err(CallError::Closed),
                Ok(_) => {}
                Err(error) => return Err(broken(error)),
            }
        }
    }

    /// Sends a request and waits for its response, for `wait_max` in total. No other request may be in flight.
    ///
    /// # Errors
    /// Any but `Connect` and `Refused`.
    pub async fn call<R: AnyRequest + Sync>(
        &mut self,
        version: i16,
        request: &R,
        wait_max: Duration,
    ) -> Result<R::Response, CallError> {
        assert!(self.unanswered() == 0, "call() requires a channel with no requests in flight");
        let host = self.host.clone();
        let answer = async {
            self.send(version, request).await?;
            self.receive().await
        };
        let (_, frame) = timeout(&host, wait_max, answer).await.unwrap_or(Err(CallError::Timeout))?;
        decode_response::<R>(version, frame).map_err(malformed)
    }

    /// False if the peer has closed the connection, for example as idle. No request may be in flight: any incoming data
    /// counts as unsolicited.
    pub fn is_open(&mut self) -> bool {
        self.reader.read(&mut self.buffer).now_or_never().is_none()
    }

    /// The number of requests in flight.
    pub fn unanswered(&self) -> usize {
        self.unanswered.len() + self.received.len()
    }

    async fn write<R: AnyRequest>(&mut self, version: i16, request: &R) -> Result<i32, CallError> {
        let correlation_id = self.next_correlation_id;
        let frame = encode_request(version, correlation_id, &self.client_id, request)
            .map_err(|error| CallError::Request(error.to_string()))?;
        self.next_correlation_id = correlation_id.wrapping_add(1);
        self.writer.write(&[frame]).await.map_err(broken)?;
        Ok(correlation_id)
    }
}

fn broken(error: std::io::Error) -> CallError {
    match error.kind() {
        ErrorKind::BrokenPipe | ErrorKind::UnexpectedEof => CallError::Closed,
        // In TLS 1.3 a client learns only now that its certificate was refused.
        ErrorKind::InvalidData if error.to_string().contains("alert") => {
            CallError::Authentication(format!("{error}: check ssl.keystore.location, and the broker's log"))
        }
        _ => CallError::Reset(error.to_string()),
    }
}

fn malformed(error: impl std::fmt::Display) -> CallError {
    CallError::Malformed(error.to_string())
}
