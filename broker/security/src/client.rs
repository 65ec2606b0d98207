//! How a client, or a node that connects to another, secures its connections.

use model::{ScramMechanism, Secret, TlsSettings};

use crate::Mechanism;

/// The default is PLAINTEXT.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientSecurity {
    pub tls: Option<TlsSettings>,
    pub sasl: Option<ClientCredentials>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientCredentials {
    Plain { user: String, password: Secret },
    Scram { mechanism: ScramMechanism, user: String, password: Secret },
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
    pub fn mechanism(&self) -> Mechanism {
        match self {
            ClientCredentials::Plain { .. } => Mechanism::Plain,
            ClientCredentials::Scram { mechanism, .. } => Mechanism::Scram(*mechanism),
            ClientCredentials::OAuthBearer(_) => Mechanism::OAuthBearer,
        }
    }
}
