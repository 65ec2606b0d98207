//! TLS for the real host: rustls, and the key stores that Kafka reads.
//!
//! Every error is one sentence that names the file and the remedy, and contains no password.
//!
//! This crate is internal and not offered as a dependency. `docs/compatibility.md` lists the crates that are.

mod certificate;
mod failure;
pub mod generate;
mod jks;
mod session;
mod store;
mod verifier;

use std::io;
use std::sync::Arc;

use host::{Handshake, Tls, TlsStream};
use model::{ClientAuth, Timestamp, TlsSettings};
use tokio::io::BufReader;
use tokio::net::TcpStream;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::server::NoServerSessionStorage;
use tokio_rustls::rustls::sign::SingleCertAndKey;
use tokio_rustls::rustls::{self, ClientConfig, ServerConfig, SupportedProtocolVersion};
use tokio_rustls::{TlsAcceptor, TlsConnector};

pub use self::session::{Server, Session};
pub use self::store::parse as parse_store;
use self::verifier::Verifier;

/// rustls reads a few kilobytes at a time, which would be as many system calls.
const READ_BYTES: usize = 64 << 10;

struct Rustls {
    /// None without a key store.
    acceptor: Option<TlsAcceptor>,
    connector: TlsConnector,
    expiry: Option<Timestamp>,
}

/// Reads the stores of `settings`.
///
/// # Errors
/// If a store is unreadable, the certificate has expired or does not match its key, or nothing is left of the protocols
/// or cipher suites.
pub fn load(settings: &TlsSettings) -> Result<Arc<dyn Tls>, String> {
    Ok(Arc::new(configure(settings)?))
}

fn configure(settings: &TlsSettings) -> Result<Rustls, String> {
    let (provider, versions) = (Arc::new(provider(&settings.cipher_suites)), versions(&settings.protocols));
    let identity = settings.keystore.as_ref().map(|store| {
        certificate::identity(store.name(), store::read(store, settings.key_password.as_ref())?, &provider)
    });
    let (identity, expiry) = identity.transpose()?.unzip();
    let identity = identity.map(|key| Arc::new(SingleCertAndKey::from(key)));
    let verifier = Arc::new(Verifier::new(settings, &provider)?);

    let unusable = |_| {
        "ssl.enabled.protocols and ssl.cipher.suites allow no connection: allow TLSv1.2 or TLSv1.3, with a suite that \
         uses AES-GCM or ChaCha20"
            .to_owned()
    };
    let client = ClientConfig::builder_with_provider(provider.clone()).with_protocol_versions(&versions);
    let client = client.map_err(unusable)?.dangerous().with_custom_certificate_verifier(verifier.clone());
    let client = match &identity {
        Some(identity) => client.with_client_cert_resolver(identity.clone()),
        None => client.with_no_client_auth(),
    };
    let server = ServerConfig::builder_with_provider(provider).with_protocol_versions(&versions).map_err(unusable)?;
    let server = match settings.client_auth {
        ClientAuth::None => server.with_no_client_auth(),
        ClientAuth::Requested | ClientAuth::Required => server.with_client_cert_verifier(verifier),
    };
    let acceptor = identity.map(|identity| {
        let mut server = server.with_cert_resolver(identity);
        // A resumed session would skip the check of a client's certificate, which may have expired since.
        (server.session_storage, server.send_tls13_tickets) = (Arc::new(NoServerSessionStorage {}), 0);
        TlsAcceptor::from(Arc::new(server))
    });
    Ok(Rustls { acceptor, connector: Arc::new(client).into(), expiry })
}

fn provider(cipher_suites: &[String]) -> CryptoProvider {
    #[allow(deprecated, reason = "it lacks post-quantum key exchange; the provider that has it is a large C library")]
    let mut provider = ring::default_provider();
    provider.cipher_suites.retain(|suite| {
        let name = suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_");
        cipher_suites.is_empty() || cipher_suites.contains(&name)
    });
    provider
}

fn versions(protocols: &[String]) -> Vec<&'static SupportedProtocolVersion> {
    let known = [("TLSv1.3", &rustls::version::TLS13), ("TLSv1.2", &rustls::version::TLS12)];
    let is_enabled = |name: &str| protocols.is_empty() || protocols.iter().any(|one| one.eq_ignore_ascii_case(name));
    known.into_iter().filter(|(name, _)| is_enabled(name)).map(|(_, version)| version).collect()
}

impl Tls for Rustls {
    fn accept(&self, stream: TcpStream) -> Handshake<(Box<dyn TlsStream>, Option<String>)> {
        let acceptor = self.acceptor.clone();
        Box::pin(async move {
            let acceptor = acceptor.ok_or_else(|| io::Error::other("the listener has no key store"))?;
            let stream =
                acceptor.accept(BufReader::with_capacity(READ_BYTES, stream)).await.map_err(failure::explain)?;
            let own = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
            let unreadable =
                || io::Error::new(io::ErrorKind::InvalidData, "cannot read the subject of the certificate");
            let subject = own.map(|own| certificate::subject(own).ok_or_else(unreadable)).transpose()?;
            Ok((Box::new(stream) as Box<dyn TlsStream>, subject))
        })
    }

    fn connect(&self, stream: TcpStream, server_name: &str) -> Handshake<Box<dyn TlsStream>> {
        let (connector, name) = (self.connector.clone(), ServerName::try_from(server_name.to_owned()));
        Box::pin(async move {
            let name = name.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
            let stream = connector.connect(name, BufReader::with_capacity(READ_BYTES, stream)).await;
            Ok(Box::new(stream.map_err(failure::explain)?) as Box<dyn TlsStream>)
        })
    }

    fn expiry(&self) -> Option<Timestamp> {
        self.expiry
    }
}
