//! Whether a peer's certificate is trusted. OpenSSL validates its path and its host name. The rest is Java's policy:
//!
//! - a certificate that is itself in the trust store is accepted, whatever its usage;
//! - any authority in the trust store ends a path, even an intermediate or an expired one; nothing else there signs;
//! - a certificate that names its usages must allow signatures, and its side of TLS or any side;
//! - MD5 and short keys are refused.

use std::sync::Arc;

use openssl::error::ErrorStack;
use openssl::nid::Nid;
use openssl::pkey::Id;
use openssl::stack::Stack;
use openssl::x509::store::X509StoreBuilder;
use openssl::x509::verify::{X509CheckFlags, X509VerifyFlags, X509VerifyParam};
use openssl::x509::{X509, X509StoreContext, X509VerifyResult};
use tls_core::subject::parse;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::rustls::{CertificateError, OtherError};
use x509_parser::prelude::{ASN1Time, ParsedExtension, X509Certificate, X509Version};

use super::signatures::{RSA_BITS_MIN, is_supported};

/// Java's `jdk.tls.maxCertificateChainLength`.
const CHAIN_LENGTH_MAX: usize = 10;

/// `X509_V_ERR_HOSTNAME_MISMATCH` and `X509_V_ERR_IP_ADDRESS_MISMATCH`.
const NAME_MISMATCHES: [i32; 2] = [62, 64];
/// `X509_V_ERR_CERT_SIGNATURE_FAILURE`, `…DEPTH_ZERO_SELF_SIGNED_CERT`, `…SELF_SIGNED_CERT_IN_CHAIN` and
/// `…UNABLE_TO_GET_ISSUER_CERT_LOCALLY`.
const UNKNOWN_ISSUERS: [i32; 4] = [7, 18, 19, 20];

#[derive(Clone, Copy)]
pub(super) enum Peer<'a> {
    Client,
    /// With the name that its certificate must have.
    Server(Option<&'a ServerName<'a>>),
}

#[derive(Debug)]
pub(super) struct Trust {
    /// Empty for the authorities of the operating system.
    pinned: Vec<CertificateDer<'static>>,
    authorities: Vec<X509>,
}

impl Trust {
    pub(super) fn of_store(certificates: Vec<CertificateDer<'static>>) -> Trust {
        let authorities = certificates.iter().filter(|der| parse(der).is_some_and(|one| is_authority(&one)));
        let authorities = authorities.filter_map(|der| X509::from_der(der).ok()).filter(has_strong_key).collect();
        Trust { pinned: certificates, authorities }
    }

    pub(super) fn of_system() -> Trust {
        Trust { pinned: Vec::new(), ..Trust::of_store(rustls_native_certs::load_native_certs().certs) }
    }

    pub(super) fn check(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        peer: Peer<'_>,
    ) -> Result<(), CertificateError> {
        if CHAIN_LENGTH_MAX <= intermediates.len() {
            return Err(refused("its chain is too long"));
        }
        let (parsed, own) = parse(der).zip(X509::from_der(der).ok()).ok_or(CertificateError::BadEncoding)?;
        if !parsed.validity().is_valid() {
            let has_expired = parsed.validity().not_after < ASN1Time::now();
            return Err(if has_expired { CertificateError::Expired } else { CertificateError::NotValidYet });
        }
        if self.pinned.contains(der) {
            return self.check_path(&own, &[], &own, peer);
        }
        if !is_strong(&own) {
            return Err(refused("its key or its signature algorithm is too weak"));
        }
        if !allows_usage(&parsed, peer) {
            return Err(CertificateError::InvalidPurpose);
        }
        let current = intermediates.iter().filter(|der| parse(der).is_some_and(|one| one.validity().is_valid()));
        let intermediates: Vec<X509> = current.filter_map(|der| X509::from_der(der).ok()).filter(is_strong).collect();
        let is_named = |authority: &&X509| intermediates.iter().chain([&own]).any(|one| names_issuer(one, authority));
        // One at a time: of two authorities with the same name, as during a rotation, OpenSSL would try only the first.
        let mut error = CertificateError::UnknownIssuer;
        for authority in self.authorities.iter().filter(is_named) {
            // OpenSSL takes a certificate with the name of its authority for a self-signed one, and looks no further.
            let is_namesake = names_issuer(&own, &own)
                && names_issuer(&own, authority)
                && authority.public_key().and_then(|key| own.verify(&key)).unwrap_or(false);
            match self.check_path(&own, &intermediates, if is_namesake { &own } else { authority }, peer) {
                Ok(()) => return Ok(()),
                Err(CertificateError::UnknownIssuer) => {}
                Err(specific) => error = specific,
            }
        }
        Err(error)
    }

    /// The caller has checked the validity periods, because that of `anchor` does not count.
    fn check_path(&self, own: &X509, others: &[X509], anchor: &X509, peer: Peer<'_>) -> Result<(), CertificateError> {
        let validate = || -> Result<Option<X509VerifyResult>, ErrorStack> {
            let (mut store, mut parameters, mut chain) =
                (X509StoreBuilder::new()?, X509VerifyParam::new()?, Stack::new()?);
            parameters.set_flags(
                X509VerifyFlags::PARTIAL_CHAIN | X509VerifyFlags::NO_CHECK_TIME | X509VerifyFlags::POLICY_CHECK,
            )?;
            parameters.set_hostflags(self.host_flags(own));
            match peer {
                Peer::Server(Some(ServerName::IpAddress(address))) => parameters.set_ip((*address).into())?,
                Peer::Server(Some(name)) => parameters.set_host(name.to_str().trim_end_matches('.'))?,
                Peer::Server(None) | Peer::Client => {}
            }
            store.set_param(&parameters)?;
            store.add_cert(anchor.clone())?;
            others.iter().try_for_each(|one| chain.push(one.clone()))?;
            X509StoreContext::new()?
                .init(&store.build(), own, &chain, |context| Ok((!context.verify_cert()?).then(|| context.error())))
        };
        match validate().map_err(|error| refused(&error.to_string()))? {
            None => Ok(()),
            Some(error) if NAME_MISMATCHES.contains(&error.as_raw()) => Err(CertificateError::NotValidForName),
            Some(error) if UNKNOWN_ISSUERS.contains(&error.as_raw()) => Err(CertificateError::UnknownIssuer),
            Some(error) => Err(refused(error.error_string())),
        }
    }

    /// The common name stands in for missing DNS names, but a public authority does not vouch for it.
    fn host_flags(&self, own: &X509) -> X509CheckFlags {
        let has_dns_name = own.subject_alt_names().is_some_and(|names| names.iter().any(|one| one.dnsname().is_some()));
        if has_dns_name || self.pinned.is_empty() {
            X509CheckFlags::NEVER_CHECK_SUBJECT
        } else {
            X509CheckFlags::ALWAYS_CHECK_SUBJECT
        }
    }
}

fn refused(why: &str) -> CertificateError {
    CertificateError::Other(OtherError(Arc::from(Box::<dyn std::error::Error + Send + Sync>::from(why))))
}

fn names_issuer(certificate: &X509, issuer: &X509) -> bool {
    certificate.issuer_name().try_cmp(issuer.subject_name()).is_ok_and(std::cmp::Ordering::is_eq)
}

/// Version 1 has no extensions to tell by, and is an authority if it has issued itself.
fn is_authority(certificate: &X509Certificate<'_>) -> bool {
    if certificate.version() == X509Version::V1 {
        return certificate.subject() == certificate.issuer();
    }
    certificate.is_ca() && certificate.key_usage().is_ok_and(|usage| usage.is_none_or(|one| one.value.key_cert_sign()))
}

fn has_strong_key(certificate: &X509) -> bool {
    certificate
        .public_key()
        .is_ok_and(|key| is_supported(&key) || key.id() == Id::RSA_PSS && RSA_BITS_MIN <= key.bits())
}

fn is_strong(certificate: &X509) -> bool {
    // EdDSA and RSA-PSS name no digest here.
    const DIGESTS: [Nid; 6] = [Nid::UNDEF, Nid::SHA1, Nid::SHA224, Nid::SHA256, Nid::SHA384, Nid::SHA512];
    let algorithms = certificate.signature_algorithm().object().nid().signature_algorithms();
    has_strong_key(certificate) && algorithms.is_some_and(|algorithms| DIGESTS.contains(&algorithms.digest))
}

fn allows_usage(certificate: &X509Certificate<'_>, peer: Peer<'_>) -> bool {
    let is_readable = certificate.key_usage().is_ok() && certificate.extended_key_usage().is_ok();
    is_readable
        && certificate.extensions().iter().all(|extension| match (extension.parsed_extension(), peer) {
            (ParsedExtension::KeyUsage(usage), _) => usage.digital_signature(),
            (ParsedExtension::ExtendedKeyUsage(usage), Peer::Client) => usage.any || usage.client_auth,
            (ParsedExtension::ExtendedKeyUsage(usage), Peer::Server(_)) => usage.any || usage.server_auth,
            (ParsedExtension::NSCertType(kind), Peer::Client) => kind.ssl_client(),
            (ParsedExtension::NSCertType(kind), Peer::Server(_)) => kind.ssl_server(),
            _ => true,
        })
}
