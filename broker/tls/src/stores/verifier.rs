//! The checks of a peer that rustls calls during a handshake.

use std::sync::OnceLock;

use model::{ClientAuth, TlsSettings};
use tls_core::subject::{parse, subject};
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{DigitallySignedStruct, DistinguishedName, Error, ProtocolVersion, SignatureScheme};

use super::trust::{Peer, Trust};
use super::{formats, signatures};

#[derive(Debug)]
pub(super) struct Verifier {
    store: Option<Trust>,
    /// For servers, if there is no trust store. It is read when it is first needed.
    system: OnceLock<Trust>,
    /// The subjects in the trust store, by which a client chooses its certificate.
    hints: Vec<DistinguishedName>,
    client_auth: ClientAuth,
    skips_host_name: bool,
}

impl Verifier {
    pub(super) fn new(settings: &TlsSettings) -> Result<Verifier, String> {
        let (mut store, mut hints) = (None, Vec::new());
        if let Some(truststore) = &settings.truststore {
            let trusted = formats::read(truststore, settings.key_password.as_ref())?.trusted;
            hints.extend(
                trusted.iter().filter_map(|der| Some(DistinguishedName::from(parse(der)?.subject().as_raw().to_vec()))),
            );
            if hints.is_empty() {
                return Err(format!("{} {}", truststore.name(), host::EMPTY_TRUST_STORE));
            }
            store = Some(Trust::of_store(trusted));
        }
        let TlsSettings { client_auth, skips_host_name, .. } = *settings;
        Ok(Verifier { store, system: OnceLock::new(), hints, client_auth, skips_host_name })
    }

    fn of_servers(&self) -> &Trust {
        self.store.as_ref().unwrap_or_else(|| self.system.get_or_init(Trust::of_system))
    }

    /// See [`host::Tls::check_node`].
    pub(super) fn check_node(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: Option<&ServerName<'_>>,
    ) -> Result<Option<String>, Error> {
        self.of_servers().check(own, intermediates, Peer::Server(name.filter(|_| !self.skips_host_name)))?;
        if self.client_auth == ClientAuth::None {
            return Ok(None);
        }
        self.verify_client_cert(own, intermediates, UnixTime::now()).map(|_| subject(own))
    }
}

/// The part that is the same for servers and clients.
macro_rules! verify_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            own: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            signatures::verify(ProtocolVersion::TLSv1_2, message, own, signed)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            own: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            signatures::verify(ProtocolVersion::TLSv1_3, message, own, signed)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            signatures::schemes()
        }
    };
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.of_servers().check(own, intermediates, Peer::Server((!self.skips_host_name).then_some(name)))?;
        Ok(ServerCertVerified::assertion())
    }

    verify_signatures!();
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.client_auth == ClientAuth::Required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let trust = self.store.as_ref().ok_or_else(|| Error::General("the listener has no trust store".into()))?;
        trust.check(own, intermediates, Peer::Client)?;
        Ok(ClientCertVerified::assertion())
    }

    verify_signatures!();
}
