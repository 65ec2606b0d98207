//! The subject of a certificate, from which a client's principal is made.

use std::fmt::Write;

use x509_parser::asn1_rs::{Any, Class, Tag, ToDer};
use x509_parser::prelude::{AttributeTypeAndValue, FromDer, X509Certificate};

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

pub fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    X509Certificate::from_der(der).ok().map(|(_, certificate)| certificate)
}

/// The subject as Java writes it (RFC 2253): the last part first.
pub fn subject(der: &[u8]) -> Option<String> {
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
    if let (Some(keyword), Some(text)) = (keyword, decode(attribute.attr_value())) {
        return Some(format!("{keyword}={}", escape(&text)));
    }
    let mut text = format!("{}=#", keyword.unwrap_or(&id));
    attribute.attr_value().to_der_vec().ok()?.iter().try_for_each(|byte| write!(text, "{byte:02x}")).ok()?;
    Some(text)
}

/// The string types that Java decodes.
fn decode(value: &Any<'_>) -> Option<String> {
    match value.tag() {
        _ if value.class() != Class::Universal => None,
        Tag::Utf8String => String::from_utf8(value.data.into()).ok(),
        Tag::PrintableString | Tag::T61String | Tag::Ia5String | Tag::GeneralString => {
            Some(value.data.iter().copied().map(char::from).collect())
        }
        Tag::BmpString => {
            let (units, []) = value.data.as_chunks() else { return None };
            char::decode_utf16(units.iter().copied().map(u16::from_be_bytes)).map(Result::ok).collect()
        }
        _ => None,
    }
}

fn escape(text: &str) -> String {
    let inner = text.len() - text.trim_start_matches([' ', '\r']).len()..text.trim_end_matches([' ', '\r']).len();
    let escaped = |(at, letter): (usize, char)| match letter {
        '\0' => "\\00".into(),
        _ if ",=+<>#;\"\\".contains(letter) || !inner.contains(&at) => format!("\\{letter}"),
        _ => letter.to_string(),
    };
    text.char_indices().map(escaped).collect()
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
