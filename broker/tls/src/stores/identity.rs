//! The key and the certificate with which this side proves who it is.

use std::sync::Arc;

use model::Timestamp;
use openssl::pkey::PKey;
use tls_core::subject::parse;
use tokio_rustls::rustls::sign::CertifiedKey;
use x509_parser::prelude::{ASN1Time, X509Certificate};

use super::formats::Content;
use super::signatures::{OwnKey, is_supported};

/// The key and chain of the key store `name`, and when its certificate expires.
pub(super) fn load(name: &str, content: Content) -> Result<(CertifiedKey, Timestamp), String> {
    let Content { key, is_key_locked, mut chain, .. } = content;
    if is_key_locked {
        return Err(format!("the key in {name} cannot be decrypted: check ssl.key.password"));
    }
    let key = key.ok_or_else(|| format!("{name} has no private key: a key store needs the key and its certificate"))?;
    let key = PKey::private_key_from_der(key.secret_der()).ok().filter(|key| is_supported(key)).ok_or_else(|| {
        format!("the key in {name} is not supported: use RSA, ECDSA with P-256, P-384 or P-521, or Ed25519")
    })?;
    let parsed: Option<Vec<_>> = chain.iter().map(|der| parse(der)).collect();
    let parsed = parsed.ok_or_else(|| format!("a certificate in {name} is damaged: replace the file"))?;
    let is_own = |one: &X509Certificate<'_>| {
        PKey::public_key_from_der(one.public_key().raw).is_ok_and(|public| key.public_eq(&public))
    };
    let position = parsed.iter().position(is_own).ok_or_else(|| {
        format!("no certificate in {name} matches its private key: add the certificate that was issued for this key")
    })?;
    let (validity, now) = (parsed[position].validity(), ASN1Time::now());
    if validity.not_after < now {
        return Err(format!("the certificate in {name} expired on {}: renew it", validity.not_after));
    }
    if now < validity.not_before {
        let start = validity.not_before;
        return Err(format!("the certificate in {name} is not valid before {start}: check the clock, or wait"));
    }
    let expiry = Timestamp(validity.not_after.timestamp().saturating_mul(1000));
    chain[..=position].rotate_right(1);
    Ok((CertifiedKey::new(chain, Arc::new(OwnKey(key))), expiry))
}
