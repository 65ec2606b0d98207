//! Authentication without I/O: both sides of the SASL mechanisms, JAAS entries, and the mapping of certificate subjects
//! to principals.
//!
//! The caller supplies the time and all random numbers, so this crate runs unchanged in the simulator.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

pub mod bearer;
mod client;
pub mod jaas;
pub mod jwt;
mod mechanism;
mod principal_rules;
pub mod scram;
mod server;

pub use client::{ClientCredentials, ClientSecurity, TokenSource};
pub use mechanism::{Mechanism, Protocol};
pub use principal_rules::PrincipalRules;
pub use server::{Accounts, Exchange, Login, LoginError, Step};

/// The user of a connection that has not authenticated.
pub const ANONYMOUS: &str = "ANONYMOUS";

/// Compares in a time that does not depend on where two secrets differ, nor on their lengths.
fn is_same_secret(left: &[u8], right: &[u8]) -> bool {
    use ring::digest::{SHA256, digest};
    use subtle::ConstantTimeEq;

    digest(&SHA256, left).as_ref().ct_eq(digest(&SHA256, right).as_ref()).into()
}
