//! How a client, or a node that connects to another, secures its connections.

use model::{ScramMechanism, Secret, TlsSettings};

use crate::Mechanism;

/// The default is PLAINTEXT.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientSecurity {
    /// Set for `SSL` and `SASL_SSL`.
    pub tls: Option<TlsSettings>,
    /// Set for `SASL_PLAINTEXT` and `SASL_SSL`.
    pub sasl: Option<ClientCredentials>,
}

/// How a client authenticates: `sasl.mechanism` and `sasl.jaas.config`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientCredentials {
    /// Sends `user` and `password` as they are, so use it with TLS.
    Plain { user: String, password: Secret },
    /// Proves that `user` knows `password`, without sending it.
    Scram { mechanism: ScramMechanism, user: String, password: Secret },
    /// Sends a bearer token from this source.
    OAuthBearer(TokenSource),
}

/// Where an OAUTHBEARER client gets its token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenSource {
    /// It makes one without a signature, which only a listener for development accepts.
    Unsecured { subject: String, lifetime_seconds: i64 },
    /// A file, which is read at each login.
    File(String),
    /// The client credentials grant (RFC 6749, section 4.4). `tls` is for an `https` URL.
    Endpoint { url: String, client_id: String, secret: Secret, scope: Option<String>, tls: Box<TlsSettings> },
}

impl ClientCredentials {
    /// The SASL mechanism that uses these credentials.
    pub fn mechanism(&self) -> Mechanism {
        match self {
            ClientCredentials::Plain { .. } => Mechanism::Plain,
            ClientCredentials::Scram { mechanism, .. } => Mechanism::Scram(*mechanism),
            ClientCredentials::OAuthBearer(_) => Mechanism::OAuthBearer,
        }
    }
}
