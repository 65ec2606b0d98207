//! The server's side of TLS without I/O, for `trial serve`, which has its own threads.

use std::error::Error;
use std::io::{self, Read, Write};
use std::sync::Arc;

use model::{ClientAuth, Store, TlsSettings};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use tokio_rustls::rustls::{RootCertStore, ServerConfig, ServerConnection};

use crate::{failure, provider, subject, versions};

pub struct Server(Arc<ServerConfig>);

pub struct Session(ServerConnection);

impl Server {
    /// For stores in PEM without a password, such as those of [`generate`](crate::generate).
    ///
    /// # Errors
    /// If a store is missing or has another format.
    pub fn new(settings: &TlsSettings) -> Result<Server, String> {
        configure(settings).map(|config| Server(config.into())).map_err(|error| format!("cannot set up TLS: {error}"))
    }

    /// # Errors
    /// If rustls refuses the configuration.
    pub fn accept(&self) -> io::Result<Session> {
        let mut connection = ServerConnection::new(self.0.clone()).map_err(io::Error::other)?;
        connection.set_buffer_limit(None);
        Ok(Session(connection))
    }
}

impl Session {
    /// Takes bytes from the client, and returns the plaintext that they complete.
    ///
    /// # Errors
    /// If the handshake fails, or a record is invalid.
    pub fn decrypt(&mut self, mut bytes: &[u8]) -> io::Result<Vec<u8>> {
        let mut plaintext = Vec::new();
        while !bytes.is_empty() && 0 < self.0.read_tls(&mut bytes)? {
            let state = self.0.process_new_packets().map_err(|error| failure::explain(io::Error::other(error)))?;
            self.0.reader().take(state.plaintext_bytes_to_read() as u64).read_to_end(&mut plaintext)?;
        }
        Ok(plaintext)
    }

    /// Returns all that is to be sent to the client: what the handshake has produced, and then `plaintext`.
    ///
    /// # Errors
    /// If the session has ended.
    pub fn encrypt(&mut self, plaintext: &[u8], is_last: bool) -> io::Result<Vec<u8>> {
        self.0.writer().write_all(plaintext)?;
        if is_last {
            self.0.send_close_notify();
        }
        let mut bytes = Vec::new();
        while self.0.wants_write() {
            self.0.write_tls(&mut bytes)?;
        }
        Ok(bytes)
    }

    /// The subject of the client's certificate.
    pub fn subject(&self) -> Option<String> {
        subject::subject(self.0.peer_certificates()?.first()?)
    }
}

fn configure(settings: &TlsSettings) -> Result<ServerConfig, Box<dyn Error>> {
    let provider = Arc::new(provider(&settings.cipher_suites));
    let verifier = || -> Result<_, Box<dyn Error>> {
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(&read(settings.truststore.as_ref())?) {
            roots.add(certificate?)?;
        }
        Ok(WebPkiClientVerifier::builder_with_provider(roots.into(), provider.clone()))
    };
    let verifier = match settings.client_auth {
        ClientAuth::None => WebPkiClientVerifier::no_client_auth(),
        ClientAuth::Requested => verifier()?.allow_unauthenticated().build()?,
        ClientAuth::Required => verifier()?.build()?,
    };
    let keystore = read(settings.keystore.as_ref())?;
    let chain = CertificateDer::pem_slice_iter(&keystore).collect::<Result<_, _>>()?;
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&versions(&settings.protocols))?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain, PrivateKeyDer::from_pem_slice(&keystore)?)?;
    // The broker resumes no sessions either.
    (config.session_storage, config.send_tls13_tickets) = (Arc::new(NoServerSessionStorage {}), 0);
    Ok(config)
}

#[allow(clippy::disallowed_methods, reason = "TLS never runs in a simulation")]
fn read(store: Option<&Store>) -> Result<Vec<u8>, String> {
    match store.ok_or("the key store or the trust store is missing")? {
        Store::Inline { pem, .. } => Ok(pem.expose().as_bytes().into()),
        Store::File { path, .. } => std::fs::read(path).map_err(|error| format!("cannot read {path}: {error}")),
    }
}
