//! Turns a key store and a trust store into both sides of TLS.

pub(crate) mod formats;
mod identity;
mod jks;
mod signatures;
mod trust;
mod verifier;

use std::io;
use std::sync::Arc;

use host::{Handshake, Tls, TlsStream};
use model::{ClientAuth, Timestamp, TlsSettings};
use tls_core::subject::subject;
use tls_core::{failure, provider, versions};
use tokio::io::BufReader;
use tokio::net::TcpStream;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::server::NoServerSessionStorage;
use tokio_rustls::rustls::sign::SingleCertAndKey;
use tokio_rustls::rustls::{ClientConfig, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use self::verifier::Verifier;

/// rustls reads a few kilobytes at a time, which would be as many system calls.
const READ_BYTES: usize = 64 << 10;

struct Rustls {
    /// None without a key store.
    acceptor: Option<TlsAcceptor>,
    connector: TlsConnector,
    verifier: Arc<Verifier>,
    chain: Vec<Vec<u8>>,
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
    let identity = settings
        .keystore
        .as_ref()
        .map(|store| identity::load(store.name(), formats::read(store, settings.key_password.as_ref())?));
    let (identity, expiry) = identity.transpose()?.unzip();
    let chain = identity.iter().flat_map(|own| &own.cert).map(|der| der.to_vec()).collect();
    let identity = identity.map(|key| Arc::new(SingleCertAndKey::from(key)));
    let verifier = Arc::new(Verifier::new(settings)?);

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
        ClientAuth::Requested | ClientAuth::Required => server.with_client_cert_verifier(verifier.clone()),
    };
    let acceptor = identity.map(|identity| {
        let mut server = server.with_cert_resolver(identity);
        // A resumed session would skip the check of a client's certificate, which may have expired since.
        (server.session_storage, server.send_tls13_tickets) = (Arc::new(NoServerSessionStorage {}), 0);
        TlsAcceptor::from(Arc::new(server))
    });
    Ok(Rustls { acceptor, connector: Arc::new(client).into(), verifier, chain, expiry })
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
            let subject = own.map(|own| subject(own).ok_or_else(unreadable)).transpose()?;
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

    fn chain(&self) -> &[Vec<u8>] {
        &self.chain
    }

    fn check_node(&self, node: &dyn Tls, host: Option<&str>) -> Result<Option<String>, String> {
        let chain: Vec<_> = node.chain().iter().map(|der| CertificateDer::from_slice(der)).collect();
        let Some((own, intermediates)) = chain.split_first() else { return Ok(None) };
        let name = host.map(ServerName::try_from).transpose().map_err(|error| error.to_string())?;
        let checked = self.verifier.check_node(own, intermediates, name.as_ref());
        checked.map_err(|error| failure::explain(io::Error::other(error)).to_string())
    }
}
