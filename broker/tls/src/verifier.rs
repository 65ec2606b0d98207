//! Verifies a peer's certificate with rustls, and also accepts what Kafka's operators rely on in Java:
//!
//! - a certificate that is itself in the trust store, even if it is marked as an authority;
//! - a host name that is only in the common name;
//! - any host name, if `ssl.endpoint.identification.algorithm` is empty.

use std::sync::{Arc, OnceLock};

use model::{ClientAuth, TlsSettings};
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{self, CryptoProvider, WebPkiSupportedAlgorithms};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::{DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};

use crate::{certificate, store};

#[derive(Debug)]
pub(crate) struct Verifier {
    trusted: Vec<CertificateDer<'static>>,
    /// Without a trust store, those of the operating system, which are read when they are first needed.
    roots: OnceLock<Arc<RootCertStore>>,
    /// None if clients are not asked for certificates.
    of_clients: Option<Arc<dyn ClientCertVerifier>>,
    requires_certificate: bool,
    skips_host_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    pub(crate) fn new(settings: &TlsSettings, provider: &Arc<CryptoProvider>) -> Result<Verifier, String> {
        let mut verifier = Verifier {
            trusted: Vec::new(),
            roots: OnceLock::new(),
            of_clients: None,
            requires_certificate: settings.client_auth == ClientAuth::Required,
            skips_host_name: settings.skips_host_name,
            algorithms: provider.signature_verification_algorithms,
        };
        let Some(truststore) = &settings.truststore else { return Ok(verifier) };
        verifier.trusted = store::read(truststore, settings.key_password.as_ref())?.trusted;
        let roots = roots(verifier.trusted.clone());
        // This fails only without any root.
        let of_clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build();
        let empty = |_| format!("{} has no certificate: add that of your certificate authority", truststore.name());
        Ok(Verifier { roots: roots.into(), of_clients: Some(of_clients.map_err(empty)?), ..verifier })
    }

    fn is_pinned(&self, own: &CertificateDer<'_>) -> bool {
        self.trusted.contains(own) && certificate::parse(own).is_some_and(|parsed| parsed.validity().is_valid())
    }
}

fn roots(certificates: Vec<CertificateDer<'static>>) -> Arc<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    Arc::new(roots)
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
            crypto::verify_tls12_signature(message, own, signed, &self.algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            own: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            crypto::verify_tls13_signature(message, own, signed, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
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
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(own)?;
        if !self.is_pinned(own) {
            let roots = self.roots.get_or_init(|| roots(rustls_native_certs::load_native_certs().certs));
            verify_server_cert_signed_by_trust_anchor(&parsed, roots, intermediates, now, self.algorithms.all)?;
        }
        // A public authority does not vouch for a common name.
        let has_common_name = !self.trusted.is_empty()
            && matches!(name, ServerName::DnsName(host) if certificate::has_only_common_name(own, host.as_ref()));
        if !self.skips_host_name && !has_common_name {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    verify_signatures!();
}

impl ClientCertVerifier for Verifier {
    fn client_auth_mandatory(&self) -> bool {
        self.requires_certificate
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.of_clients.as_ref().map_or(&[], |verifier| verifier.root_hint_subjects())
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match &self.of_clients {
            _ if self.is_pinned(own) => Ok(ClientCertVerified::assertion()),
            Some(verifier) => verifier.verify_client_cert(own, intermediates, now),
            None => Err(Error::General("the listener has no trust store".into())),
        }
    }

    verify_signatures!();
}
