//! Settings common to all clients: addresses, timeouts and security.

use std::time::Duration;

use model::Endpoint;

use crate::Security;

/// How a client reaches its cluster. Names are those of Kafka's client configuration.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// `bootstrap.servers`: any nodes of the cluster; the others are learnt from them.
    pub bootstrap: Vec<Endpoint>,
    /// `client.id`: for the logs of brokers.
    pub client_id: String,
    /// `client.rack`: lets a consumer fetch from a follower in the same rack (KIP-392).
    pub rack: Option<String>,
    /// `metadata.max.age.ms`: how long a consumer reads from a follower before it asks the leader again for a replica.
    pub metadata_age_max: Duration,
    /// `socket.connection.setup.timeout.ms`. Applies again to version negotiation.
    pub connect_timeout: Duration,
    /// `request.timeout.ms`: how long one response may take.
    pub request_timeout: Duration,
    /// `default.api.timeout.ms`: how long an operation may take in all, retries included.
    pub operation_timeout: Duration,
    /// `retry.backoff.ms`: the first retry delay. It doubles each time, with 20% jitter (KIP-580).
    pub retry_backoff: Duration,
    /// `retry.backoff.max.ms`
    pub retry_backoff_max: Duration,
    /// `security.protocol`, with the keys of TLS and SASL.
    pub security: Security,
}

impl ClientConfig {
    /// Defaults: PLAINTEXT, with timeouts of 2 s to connect, 30 s per request and 60 s per operation.
    pub fn new(bootstrap: Vec<Endpoint>) -> ClientConfig {
        ClientConfig {
            bootstrap,
            client_id: "client".into(),
            rack: None,
            metadata_age_max: Duration::from_secs(300),
            connect_timeout: Duration::from_secs(2),
            request_timeout: Duration::from_secs(30),
            operation_timeout: Duration::from_secs(60),
            retry_backoff: Duration::from_millis(100),
            retry_backoff_max: Duration::from_secs(1),
            security: Security::default(),
        }
    }
}
