//! TLS as a host sees it. The crate `tls` implements it with rustls, and the program gives that to the real host.
//!
//! TLS draws its own random numbers and reads the clock, so the simulated host has none.

use std::io;
use std::pin::Pin;

use model::Timestamp;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

/// How the error for a trust store ends that is intact, but trusts nobody.
pub const EMPTY_TRUST_STORE: &str = "has no certificate: add that of your certificate authority";

/// The plaintext of a TLS connection.
pub trait TlsStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> TlsStream for T {}

/// A handshake. If the peer's certificate or protocol is refused, or the peer refuses ours, it fails with `InvalidData`
/// and a message that has the remedy.
pub type Handshake<T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send>>;

/// Keys and certificates that have been loaded.
pub trait Tls: Send + Sync {
    /// Also returns the subject of the client's certificate (RFC 2253), if it sent one.
    fn accept(&self, stream: TcpStream) -> Handshake<(Box<dyn TlsStream>, Option<String>)>;

    /// The client's side of a handshake with `server_name`.
    fn connect(&self, stream: TcpStream, server_name: &str) -> Handshake<Box<dyn TlsStream>>;

    /// When the own certificate expires, if there is one.
    fn expiry(&self) -> Option<Timestamp>;

    /// The own certificate and its issuers, as DER.
    fn chain(&self) -> &[Vec<u8>] {
        &[]
    }

    /// Checks the certificate of another node, and its `host` name, as handshakes in both directions would. Returns its
    /// subject if clients are asked for certificates.
    ///
    /// # Errors
    /// Why a handshake would fail.
    fn check_node(&self, _node: &dyn Tls, _host: Option<&str>) -> Result<Option<String>, String> {
        Ok(None)
    }
}
