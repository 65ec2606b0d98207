//! What this crate reads from X.509 certificates: their subject, their validity, and whether they match a key.

use std::fmt::Write;

use model::Timestamp;
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::sign::CertifiedKey;
use x509_parser::asn1_rs::ToDer;
use x509_parser::prelude::{ASN1Time, AttributeTypeAndValue, FromDer, X509Certificate};

use crate::store::Content;

/// The attribute types that RFC 2253 names.
const KEYWORDS: [(&str, &str); 9] = [
    ("2.5.4.3", "CN"),
    ("2.5.4.6", "C"),
    ("2.5.4.7", "L"),
    ("2.5.4.8", "ST"),
    ("2.5.4.9", "STREET"),
    ("2.5.4.10", "O"),
    ("2.5.4.11", "OU"),
    ("0.9.2342.19200300.100.1.1", "UID"),
    ("0.9.2342.19200300.100.1.25", "DC"),
];

pub(crate) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    X509Certificate::from_der(der).ok().map(|(_, certificate)| certificate)
}

/// The key and chain of the key store `name`, and when its certificate expires.
pub(crate) fn identity(
    name: &str,
    content: Content,
    provider: &CryptoProvider,
) -> Result<(CertifiedKey, Timestamp), String> {
    let Content { key, is_key_locked, mut chain, .. } = content;
    if is_key_locked {
        return Err(format!("the key in {name} cannot be decrypted: check ssl.key.password"));
    }
    let key = key.ok_or_else(|| format!("{name} has no private key: a key store needs the key and its certificate"))?;
    let parsed: Option<Vec<_>> = chain.iter().map(|der| parse(der)).collect();
    let parsed = parsed.ok_or_else(|| format!("a certificate in {name} is damaged: replace the file"))?;
    let completed = parsed.iter().filter_map(|certificate| with_public_key(&key, certificate));
    let mut forms = std::iter::once(key.clone_key()).chain(completed);
    let key = forms.find_map(|key| provider.key_provider.load_private_key(key).ok()).ok_or_else(|| {
        format!("the key in {name} is not supported, or is not that of its certificate: use RSA with 2048 bits or more, ECDSA P-256 or P-384, or Ed25519")
    })?;
    // Compared here, because rustls would refuse a certificate of version 1, which clients accept.
    let is_own = |one: &X509Certificate<'_>| key.public_key().is_some_and(|own| *own == *one.public_key().raw);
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
    Ok((CertifiedKey::new(chain, key), expiry))
}

/// Java leaves the public key out of an EC private key (RFC 5915), and ring needs it. ring checks that the two match.
fn with_public_key(key: &PrivateKeyDer<'_>, certificate: &X509Certificate<'_>) -> Option<PrivateKeyDer<'static>> {
    const SEQUENCE: u8 = 0x30;
    const BIT_STRING: u8 = 3;
    const PUBLIC_KEY: u8 = 0xa1;
    let info = pkcs8::PrivateKeyInfoRef::try_from(key.secret_der()).ok()?;
    // Version 1, and an octet string.
    let [SEQUENCE, _, fields @ ..] = info.private_key.as_bytes() else { return None };
    let [2, 1, 1, 4, length, ..] = fields else { return None };
    let field = |tag: u8, content: &[u8]| {
        let length = u8::try_from(content.len()).ok()?;
        let head: &[u8] = if length < 0x80 { &[tag, length] } else { &[tag, 0x81, length] };
        Some([head, content].concat())
    };
    let point = [&[0], &*certificate.public_key().subject_public_key.data].concat();
    let public = field(PUBLIC_KEY, &field(BIT_STRING, &point)?)?;
    Some(PrivateKeyDer::Sec1(field(SEQUENCE, &[fields.get(..5 + usize::from(*length))?, &public].concat())?.into()))
}

/// The subject as Java writes it (RFC 2253): the last part first.
pub(crate) fn subject(der: &[u8]) -> Option<String> {
    let certificate = parse(der)?;
    let parts = certificate
        .subject()
        .iter()
        .map(|part| Some(part.iter().map(attribute).collect::<Option<Vec<_>>>()?.join("+")));
    let mut parts: Vec<String> = parts.collect::<Option<_>>()?;
    parts.reverse();
    Some(parts.join(","))
}

fn attribute(attribute: &AttributeTypeAndValue<'_>) -> Option<String> {
    let id = attribute.attr_type().to_id_string();
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == id).map(|(_, keyword)| *keyword);
    if let (Some(keyword), Ok(text)) = (keyword, attribute.as_str()) {
        return Some(format!("{keyword}={}", escape(text)));
    }
    let mut text = format!("{}=#", keyword.unwrap_or(&id));
    attribute.attr_value().to_der_vec().ok()?.iter().try_for_each(|byte| write!(text, "{byte:02x}")).ok()?;
    Some(text)
}

fn escape(text: &str) -> String {
    let inner = text.len() - text.trim_start_matches(' ').len()..text.trim_end_matches(' ').len();
    let escaped = |(at, letter): (usize, char)| match letter {
        '\0' => "\\00".into(),
        _ if ",=+<>#;\"\\".contains(letter) || !inner.contains(&at) => format!("\\{letter}"),
        _ => letter.to_string(),
    };
    text.char_indices().map(escaped).collect()
}

/// True if it has no DNS name among its alternative names, and `host` as its common name. Java accepts that.
pub(crate) fn has_only_common_name(der: &[u8], host: &str) -> bool {
    let Some(certificate) = parse(der) else { return false };
    let is_dns = |name: &_| matches!(name, x509_parser::prelude::GeneralName::DNSName(_));
    let has_no_names = certificate
        .subject_alternative_name()
        .is_ok_and(|names| names.is_none_or(|names| !names.value.general_names.iter().any(is_dns)));
    let common = certificate.subject().iter_common_name().last().and_then(|name| name.as_str().ok());
    has_no_names && common.is_some_and(|name| name.eq_ignore_ascii_case(host))
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, DistinguishedName, DnType, DnValue, KeyPair};

    use super::*;

    #[test]
    fn a_subject_is_written_as_java_writes_it() {
        let mut parameters = CertificateParams::default();
        parameters.distinguished_name = DistinguishedName::new();
        parameters.distinguished_name.push(DnType::OrganizationName, "Other, Inc.");
        parameters.distinguished_name.push(DnType::CommonName, " a=b ");
        let email = DnType::CustomDnType(vec![1, 2, 840, 113_549, 1, 9, 1]);
        parameters.distinguished_name.push(email, DnValue::Ia5String("a@b".try_into().unwrap()));
        let certificate = parameters.self_signed(&KeyPair::generate().unwrap()).unwrap();
        assert_eq!(subject(certificate.der()).unwrap(), r"1.2.840.113549.1.9.1=#1603614062,CN=\ a\=b\ ,O=Other\, Inc.");
    }
}
