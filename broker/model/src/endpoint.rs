//! Where somebody listens.

use std::fmt;
use std::str::FromStr;

use minicbor::{Decode, Encode};
use serde::{Deserialize, Serialize};

/// A host name or address, and a port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Encode, Decode)]
pub struct Endpoint {
    /// A DNS name or an IP address; IPv6 without brackets.
    #[n(0)]
    pub host: String,
    /// The TCP port.
    #[n(1)]
    pub port: u16,
}

impl Endpoint {
    /// Does not resolve `host`. To read `host:port`, use [`str::parse`].
    pub fn new(host: impl Into<String>, port: u16) -> Endpoint {
        Endpoint { host: host.into(), port }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

impl FromStr for Endpoint {
    type Err = String;

    fn from_str(text: &str) -> Result<Endpoint, String> {
        let (host, port) = text.rsplit_once(':').ok_or_else(|| format!("\"{text}\" has no port: write host:port"))?;
        let port = port.parse().map_err(|_| format!("\"{port}\" is not a port: write a number up to 65535"))?;
        let host = host.trim_start_matches('[').trim_end_matches(']');
        if host.is_empty() {
            return Err(format!("\"{text}\" has no host: write host:port"));
        }
        Ok(Endpoint::new(host, port))
    }
}
