//! Runs programs against a cluster of one broker, one after the other, each under a prefix of its own.
//!
//! ```text
//! prepare     check the cluster, and have it start its coordinators
//! login       on a listener with SASL, as the super user or as a user of the program
//! execute     send the requests of a program, and collect the responses
//! settle      after a request, wait until its effects are visible
//! rules       check what may differ, and so cannot be compared
//! normalize   remove from a response what may legally differ
//! clean_up    delete what a program created
//! ```
//! Only the given address is contacted, never one that a response names. `under_faults` is for simulated clusters.

mod clean_up;
mod execute;
mod login;
mod normalize;
mod prepare;
mod rules;
mod settle;
pub(crate) mod under_faults;

use std::time::Duration;

use host::Host;
use model::Endpoint;
use serde_json::Value;
use thiserror::Error;

use self::clean_up::Leftovers;
pub(crate) use self::normalize::{identity, is_ignored, partition_count};
pub(crate) use self::rules::{broken_rules, is_rule};
use crate::alteration::Alteration;
use crate::program::CLIENT_ID;
use crate::wire::{Connection, Received, Versions, decode_as_a_client, encode_request, schema};

/// Every name that a session uses starts with this.
const PREFIX: &str = "trial-conform-";
/// How long a response or an effect may take. The timeouts within a program's requests are much shorter or much longer.
const WAIT_MAX: Duration = Duration::from_secs(10);

#[derive(Debug, Error)]
pub enum Error {
    #[error("cannot reach {endpoint}: {reason}")]
    Unreachable { endpoint: Endpoint, reason: String },
    #[error("cannot use {endpoint}: {reason}")]
    Unsuitable { endpoint: Endpoint, reason: String },
    #[error("request {number} cannot be encoded: {reason}")]
    BadRequest { number: usize, reason: String },
}

/// How long to wait for effects that no request can show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pace {
    /// Enough most of the time.
    Fast,
    /// Enough to judge by.
    Careful,
}

pub struct Session<H: Host> {
    host: H,
    endpoint: Endpoint,
    /// For the session's own requests.
    connection: Option<Connection<H>>,
    versions: Versions,
    broker_id: i64,
    /// The first Metadata response, without topics.
    metadata: Value,
    alteration: Option<Alteration>,
    auto_creates_topics: bool,
    has_logins: bool,
    prefix: String,
    programs: u32,
    barriers: u64,
    leftovers: Leftovers,
}

impl<H: Host> Session<H> {
    fn new(host: H, endpoint: Endpoint) -> Session<H> {
        Session {
            prefix: format!("{PREFIX}{:08x}", host.entropy() as u32),
            host,
            endpoint,
            connection: None,
            versions: Versions::all(),
            broker_id: 0,
            metadata: Value::Null,
            alteration: None,
            auto_creates_topics: false,
            has_logins: false,
            programs: 0,
            barriers: 0,
            leftovers: Leftovers::default(),
        }
    }

    pub fn versions(&self) -> &Versions {
        &self.versions
    }

    /// Whether a Metadata request creates a topic.
    pub fn auto_creates_topics(&self) -> bool {
        self.auto_creates_topics
    }

    /// Whether its listener has SASL.
    pub fn has_logins(&self) -> bool {
        self.has_logins
    }

    /// Changes a field in the responses to the requests of programs, as a faulty broker would.
    pub fn plant(&mut self, alteration: Alteration) {
        self.alteration = Some(alteration);
    }

    /// Sends a request in the newest version that the broker serves. Returns null if it does not serve the API.
    async fn call(&mut self, api: &str, mut request: Value) -> Result<Value, Error> {
        let (Some(api), Some(versions)) = (schema::api(api), self.versions.of(api)) else { return Ok(Value::Null) };
        // Until the broker has said which versions it serves.
        let version = if api.name == "ApiVersions" { 0 } else { *versions.end() };
        schema::minimize(&api.request, version, &mut request);
        // A program may have used a name that does not fit in this version. Then the broker does not know it either.
        let Ok(frame) = encode_request(api, version, 0, Some(CLIENT_ID), &request) else { return Ok(Value::Null) };
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        connection.send(&[frame], WAIT_MAX).await;
        match connection.receive(WAIT_MAX).await {
            Received::Frame(frame) => {
                self.connection = Some(connection);
                Ok(decode_as_a_client(api.name, version, 0, &frame).unwrap_or_default().0)
            }
            // A broker may refuse a request this way. If it has died, the next request finds out.
            Received::Closed => Ok(Value::Null),
            Received::TimedOut => Err(self.unreachable(format!("no response to {} within {WAIT_MAX:?}", api.name))),
        }
    }

    /// Repeats a request until `is_done` holds for its response or time is up, and returns the last response.
    async fn poll(&mut self, api: &str, request: Value, is_done: impl Fn(&Value) -> bool) -> Result<Value, Error> {
        let deadline = self.host.now() + WAIT_MAX;
        let mut pause = Duration::from_millis(2);
        loop {
            let response = self.call(api, request.clone()).await?;
            if response.is_null() || is_done(&response) || deadline < self.host.now() {
                return Ok(response);
            }
            self.host.sleep(pause).await;
            pause = (pause * 2).min(Duration::from_millis(100));
        }
    }

    async fn connect(&mut self) -> Result<Connection<H>, Error> {
        self.connect_as(None).await
    }

    async fn connect_as(&mut self, user: Option<String>) -> Result<Connection<H>, Error> {
        let connection = Connection::open(&self.host, &self.endpoint, WAIT_MAX).await;
        let mut connection = connection.map_err(|error| self.unreachable(error.to_string()))?;
        self.log_in(&mut connection, user).await?;
        Ok(connection)
    }

    fn unreachable(&self, reason: String) -> Error {
        Error::Unreachable { endpoint: self.endpoint.clone(), reason }
    }

    fn unsuitable(&self, reason: impl Into<String>) -> Error {
        Error::Unsuitable { endpoint: self.endpoint.clone(), reason: reason.into() }
    }
}

impl Pace {
    /// After a request that may have an effect in the background, and before a response counts as held back.
    fn patience(self) -> Duration {
        Duration::from_millis(if self == Pace::Fast { 25 } else { 250 })
    }

    /// After any request that changes something. Two appends never get the same timestamp.
    fn pause(self) -> Duration {
        Duration::from_millis(if self == Pace::Fast { 1 } else { 15 })
    }
}
