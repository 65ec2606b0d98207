//! Java's old key store format. It is read here because the only crate for it panics on a damaged file.
//!
//! ```text
//!  magic, version 2, count, entries, SHA-1(password, "Mighty Aphrodite", all that precedes)
//!  entry:        kind, alias, date, then a key and its chain (kind 1) or one trusted certificate (kind 2)
//!  key:          an EncryptedPrivateKeyInfo whose data is salt, key ^ stream, SHA-1(password, key)
//!  stream:       SHA-1(password, salt), then SHA-1(password, previous block)
//! ```

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA1_OUTPUT_LEN, digest};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use x509_parser::asn1_rs::{Any, FromDer};

use super::formats::Content;

pub(crate) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const VERSION: usize = 2;
const KEY_ENTRY: usize = 1;
const DAMAGED: &str = "is a damaged JKS store: replace it";

/// Without a password the store's integrity is not checked, as in Java.
pub(crate) fn parse(bytes: &[u8], password: Option<&str>, key_password: Option<&str>) -> Result<Content, String> {
    let (body, checksum) = bytes.split_last_chunk::<SHA1_OUTPUT_LEN>().ok_or(DAMAGED)?;
    if password.is_some_and(|password| hash(password, &[b"Mighty Aphrodite", body].concat()) != checksum) {
        return Err("does not open with its password: check the store's password, or replace a damaged file".into());
    }
    let (mut content, encrypted) = entries(&mut Reader(body)).ok_or(DAMAGED)?;
    if let (Some(encrypted), Some(password)) = (encrypted, key_password) {
        content.key = decrypt(encrypted, password);
    }
    content.is_key_locked = encrypted.is_some() && content.key.is_none();
    Ok(content)
}

fn hash(password: &str, bytes: &[u8]) -> Vec<u8> {
    let input: Vec<u8> = password.encode_utf16().flat_map(u16::to_be_bytes).chain(bytes.iter().copied()).collect();
    digest(&SHA1_FOR_LEGACY_USE_ONLY, &input).as_ref().to_vec()
}

/// The certificates, and the first key.
fn entries<'a>(reader: &mut Reader<'a>) -> Option<(Content, Option<&'a [u8]>)> {
    let (mut content, mut first_key) = (Content::default(), None);
    reader.take(MAGIC.len())?;
    reader.number(4).filter(|version| *version == VERSION)?;
    for _ in 0..reader.number(4)? {
        let (kind, _alias, _date) = (reader.number(4)?, reader.sized(2)?, reader.take(8)?);
        if kind != KEY_ENTRY {
            content.trusted.push(reader.certificate()?);
            continue;
        }
        let key = reader.sized(4)?;
        let chain: Vec<_> = (0..reader.number(4)?).map(|_| reader.certificate()).collect::<Option<_>>()?;
        content.trusted.extend(chain.first().cloned());
        if first_key.is_none() {
            (first_key, content.chain) = (Some(key), chain);
        }
    }
    Some((content, first_key))
}

fn decrypt(encrypted: &[u8], password: &str) -> Option<PrivateKeyDer<'static>> {
    let (_, info) = Any::from_der(encrypted).ok()?;
    let (rest, _algorithm) = Any::from_der(info.data).ok()?;
    let (salt, rest) = Any::from_der(rest).ok()?.1.data.split_first_chunk::<SHA1_OUTPUT_LEN>()?;
    let (hidden, checksum) = rest.split_last_chunk::<SHA1_OUTPUT_LEN>()?;
    let blocks = std::iter::successors(Some(hash(password, salt)), |previous| Some(hash(password, previous)));
    let key: Vec<u8> = hidden.iter().zip(blocks.flatten()).map(|(byte, mask)| byte ^ mask).collect();
    (hash(password, &key) == checksum).then(|| PrivateKeyDer::Pkcs8(key.into()))
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        self.0.split_off(..length)
    }

    fn number(&mut self, bytes: usize) -> Option<usize> {
        Some(self.take(bytes)?.iter().fold(0, |number, byte| number << 8 | usize::from(*byte)))
    }

    /// Bytes that follow their length.
    fn sized(&mut self, length_bytes: usize) -> Option<&'a [u8]> {
        let length = self.number(length_bytes)?;
        self.take(length)
    }

    fn certificate(&mut self) -> Option<CertificateDer<'static>> {
        let _type = self.sized(2)?;
        Some(self.sized(4)?.to_vec().into())
    }
}
