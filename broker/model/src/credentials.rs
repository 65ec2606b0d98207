//! Passwords, keys, and the settings that contain them. `Debug` shows none of their content.

use std::fmt;

use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};
use serde::{Deserialize, Serialize};

/// A value that must not appear in a log, an error or a response.
#[derive(Clone, Default, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct Secret<T = String>(#[n(0)] T);

impl Secret {
    /// What is shown in place of a secret.
    pub const HIDDEN: &'static str = "[hidden]";

    /// True for a configuration key whose value is a secret.
    pub fn is_key(name: &str) -> bool {
        let name = name.to_ascii_lowercase();
        ["password", "secret", "jaas", "keystore.key", "credentials"].iter().any(|word| name.contains(word))
    }
}

impl<T> Secret<T> {
    /// Wraps a value to keep it out of logs.
    pub fn new(value: impl Into<T>) -> Secret<T> {
        Secret(value.into())
    }

    /// The secret itself. Do not log it.
    pub fn expose(&self) -> &T {
        &self.0
    }
}

impl<T> fmt::Debug for Secret<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Secret::HIDDEN)
    }
}

/// The hash function of a SCRAM credential (KIP-84).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Encode, Decode)]
#[cbor(index_only)]
pub enum ScramMechanism {
    /// SCRAM with SHA-256.
    #[n(1)]
    #[serde(rename = "SCRAM-SHA-256")]
    Sha256 = 1,
    /// SCRAM with SHA-512.
    #[n(2)]
    #[serde(rename = "SCRAM-SHA-512")]
    Sha512 = 2,
}

impl ScramMechanism {
    /// All supported mechanisms.
    pub const ALL: [ScramMechanism; 2] = [ScramMechanism::Sha256, ScramMechanism::Sha512];

    /// Its name in `sasl.mechanism`.
    pub fn name(self) -> &'static str {
        match self {
            ScramMechanism::Sha256 => "SCRAM-SHA-256",
            ScramMechanism::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// Its code on the wire (KIP-554).
    pub fn code(self) -> i8 {
        self as i8
    }

    /// Decodes a wire code. `None` if it is unknown.
    pub fn from_code(code: i8) -> Option<ScramMechanism> {
        ScramMechanism::ALL.into_iter().find(|known| known.code() == code)
    }
}

/// What a server keeps of a password (RFC 5802).
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct ScramCredential {
    #[n(0)]
    pub iterations: i32,
    #[n(1)]
    pub salt: Secret<ByteVec>,
    #[n(2)]
    pub stored_key: Secret<ByteVec>,
    #[n(3)]
    pub server_key: Secret<ByteVec>,
}

impl ScramCredential {
    /// Kafka's range.
    pub const ITERATIONS: std::ops::RangeInclusive<i32> = 4096..=16_384;
}

/// The `ssl.*` settings of a listener or a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsSettings {
    /// The own certificate chain and key.
    pub keystore: Option<Store>,
    /// The password of the key, if it is not that of the store.
    pub key_password: Option<Secret>,
    /// Without one, a server must have a certificate from an authority that the operating system trusts.
    pub truststore: Option<Store>,
    /// `ssl.client.auth`. Only listeners use it.
    pub client_auth: ClientAuth,
    /// A server's certificate need not have its host name.
    pub skips_host_name: bool,
    /// Java's names, such as `TLSv1.3`. Empty: all that are supported.
    pub protocols: Vec<String>,
    /// IANA's names. Empty: all that are supported.
    pub cipher_suites: Vec<String>,
}

/// A PEM, PKCS12 or JKS store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Store {
    /// The file at `path`, and its `password` if it has one.
    File { path: String, password: Option<Secret> },
    /// PEM text from the configuration, and the key that has it.
    Inline { key: &'static str, pem: Secret },
}

impl Store {
    /// The file or the key, for messages.
    pub fn name(&self) -> &str {
        match self {
            Store::File { path, .. } => path,
            Store::Inline { key, .. } => key,
        }
    }
}

/// Whether a listener asks clients for a certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// No certificate is requested.
    #[default]
    None,
    /// A client may present a certificate.
    Requested,
    /// A client without a valid certificate is rejected.
    Required,
}
