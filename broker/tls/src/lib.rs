//! TLS for the real host. rustls speaks the protocol. OpenSSL validates certificates and does all that needs their
//! keys, because rustls's own validator refuses certificates that Kafka's operators have, such as those of version 1.
//!
//! Every error is one sentence that names the file and the remedy, and contains no password.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

#[cfg(feature = "stores")]
mod stores;

pub use tls_core::{Server, Session, generate};

#[cfg(feature = "stores")]
pub use self::stores::{formats::parse as parse_store, load};
