//! The part of TLS that needs no OpenSSL: generated certificates, and a server for them. `trial` uses only this.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

pub mod failure;
pub mod generate;
mod session;
pub mod subject;

use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::{self, SupportedProtocolVersion};

pub use self::session::{Server, Session};

/// With these suites, by their names in Java, or with all.
pub fn provider(cipher_suites: &[String]) -> CryptoProvider {
    #[allow(deprecated, reason = "it lacks post-quantum key exchange; the provider that has it is a large C library")]
    let mut provider = ring::default_provider();
    provider.cipher_suites.retain(|suite| {
        let name = suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_");
        cipher_suites.is_empty() || cipher_suites.contains(&name)
    });
    provider
}

/// Those of these names, or all.
pub fn versions(protocols: &[String]) -> Vec<&'static SupportedProtocolVersion> {
    let known = [("TLSv1.3", &rustls::version::TLS13), ("TLSv1.2", &rustls::version::TLS12)];
    let is_enabled = |name: &str| protocols.is_empty() || protocols.iter().any(|one| one.eq_ignore_ascii_case(name));
    known.into_iter().filter(|(name, _)| is_enabled(name)).map(|(_, version)| version).collect()
}
