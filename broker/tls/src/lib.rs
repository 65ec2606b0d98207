//! TLS for the real host. rustls speaks the protocol. OpenSSL validates certificates and does all that needs their keys,
//! because rustls's own validator refuses certificates that Kafka's operators have, such as those of version 1.
//!
//! Every error is one sentence that names the file and the remedy, and contains no password.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod failure;
pub mod generate;
mod session;
#[cfg(feature = "stores")]
mod stores;
mod subject;

use tokio_rustls::rustls::crypto::{CryptoProvider, ring};

pub use self::session::{Server, Session};
#[cfg(feature = "stores")]
pub use self::stores::{formats::parse as parse_store, load};

fn provider(cipher_suites: &[String]) -> CryptoProvider {
    #[allow(deprecated, reason = "it lacks post-quantum key exchange; the provider that has it is a large C library")]
    let mut provider = ring::default_provider();
    provider.cipher_suites.retain(|suite| {
        let name = suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_");
        cipher_suites.is_empty() || cipher_suites.contains(&name)
    });
    provider
}
