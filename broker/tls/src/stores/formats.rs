//! Reads PEM, PKCS12 and JKS stores. The content decides the format, because Java's tools also write PKCS12 into files
//! that are named and configured as JKS.

use std::sync::LazyLock;

use model::{Secret, Store};
use openssl::pkey::PKey;
use openssl::provider::Provider;
use p12_keystore::{KeyStore, Pkcs12Archive, Pkcs12ImportPolicy};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::jks;

const BEGIN: &str = "-----BEGIN ";
const ENCRYPTED_KEY: &str = "ENCRYPTED PRIVATE KEY";
/// The first byte of a DER sequence.
const SEQUENCE: u8 = 0x30;

/// What a store has.
#[derive(Default)]
pub struct Content {
    /// The first private key.
    pub(crate) key: Option<PrivateKeyDer<'static>>,
    /// It has a key that the password does not open, which matters only in a key store.
    pub(crate) is_key_locked: bool,
    /// The certificates that belong to that key.
    pub(crate) chain: Vec<CertificateDer<'static>>,
    /// What the store trusts if it is used as a trust store.
    pub(crate) trusted: Vec<CertificateDer<'static>>,
}

pub(crate) fn read(store: &Store, key_password: Option<&Secret>) -> Result<Content, String> {
    let (bytes, password) = match store {
        Store::Inline { pem, .. } => (pem.expose().clone().into_bytes(), None),
        Store::File { path, password } => {
            let unreadable = |error| format!("cannot read {path}: {error}; check the path and its permissions");
            (host::real::read_file(path).map_err(unreadable)?, password.as_ref())
        }
    };
    let [password, key_password] = [password, key_password].map(|secret| secret.map(|one| one.expose().as_str()));
    parse(&bytes, password, key_password).map_err(|why| format!("{} {why}", store.name()))
}

/// # Errors
/// What is wrong and the remedy, to follow the name of the store.
pub fn parse(bytes: &[u8], password: Option<&str>, key_password: Option<&str>) -> Result<Content, String> {
    let text = String::from_utf8_lossy(bytes);
    match bytes {
        _ if bytes.starts_with(&jks::MAGIC) => jks::parse(bytes, password, key_password.or(password)),
        _ if text.contains(BEGIN) => pem(&text, key_password.or(password)),
        _ if text.trim().is_empty() => Ok(Content::default()),
        [SEQUENCE, ..] => pkcs12(bytes, password.unwrap_or_default()),
        _ => Err("is not a PEM, PKCS12 or JKS store: convert it with `keytool -importkeystore` or `openssl`".into()),
    }
}

fn pem(text: &str, password: Option<&str>) -> Result<Content, String> {
    let damaged = || "has a damaged PEM section: replace it".to_owned();
    if text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err("has a key in OpenSSL's old encrypted format: convert it with `openssl pkcs8 -topk8`".into());
    }
    let mut content = Content::default();
    for section in text.split(BEGIN).skip(1) {
        let (label, body) = section.split_once("-----").ok_or_else(damaged)?;
        // A value in a properties file has lost its line breaks, so the section is rewritten.
        let body: String = body.split_once("-----END").ok_or_else(damaged)?.0.split_whitespace().collect();
        let with_label = |label| format!("{BEGIN}{label}-----\n{body}\n-----END {label}-----\n").into_bytes();
        match label {
            "CERTIFICATE" => {
                content.chain.push(CertificateDer::from_pem_slice(&with_label(label)).map_err(|_| damaged())?)
            }
            _ if content.key.is_some() || !label.ends_with("PRIVATE KEY") => {}
            ENCRYPTED_KEY => {
                let encrypted = PrivateKeyDer::from_pem_slice(&with_label("PRIVATE KEY")).map_err(|_| damaged())?;
                content.key = Some(decrypt(encrypted.secret_der(), password)?);
            }
            _ => content.key = Some(PrivateKeyDer::from_pem_slice(&with_label(label)).map_err(|_| damaged())?),
        }
    }
    content.trusted.clone_from(&content.chain);
    Ok(content)
}

fn decrypt(encrypted: &[u8], password: Option<&str>) -> Result<PrivateKeyDer<'static>, String> {
    let password = password.ok_or("has an encrypted key: set ssl.key.password")?;
    // DES, RC2 and RC4, which are among the few ciphers that Kafka reads on Java 17.
    // Their provider finds MD5 only in one that was loaded before it.
    static PROVIDERS: LazyLock<[Option<Provider>; 2]> =
        LazyLock::new(|| ["default", "legacy"].map(|name| Provider::try_load(None, name, true).ok()));
    LazyLock::force(&PROVIDERS);
    let key = PKey::private_key_from_pkcs8_callback(encrypted, |mut buffer| {
        Ok(std::io::Write::write(&mut buffer, password.as_bytes()).unwrap_or(0))
    });
    let key = key.and_then(|key| key.private_key_to_pkcs8());
    let key = key.map_err(|_| "has a key that cannot be decrypted: check ssl.key.password")?;
    Ok(PrivateKeyDer::Pkcs8(key.into()))
}

fn pkcs12(bytes: &[u8], password: &str) -> Result<Content, String> {
    let unreadable = |error| {
        format!("cannot be opened as PKCS12 ({error}): check the store's password, which must also be that of its key")
    };
    let der = |certificate: &p12_keystore::Certificate| CertificateDer::from(certificate.as_der().to_vec());
    let archive = Pkcs12Archive::from_pkcs12(bytes, password).map_err(unreadable)?;
    let mut content = Content::default();
    if archive.keys.is_empty() {
        // OpenSSL does not mark the certificates of a trust store as Java does.
        content.trusted = archive.certs.iter().map(|bag| der(&bag.cert)).collect();
        return Ok(content);
    }
    let trusted = archive.certs.iter().filter(|bag| bag.trusted || bag.local_key_id.is_some());
    content.trusted = trusted.map(|bag| der(&bag.cert)).collect();
    let store = KeyStore::from_pkcs12(bytes, password, Pkcs12ImportPolicy::Relaxed).map_err(unreadable)?;
    if let Some((_, entry)) = store.private_key_chain() {
        content.key = Some(PrivateKeyDer::Pkcs8(entry.key().as_der().to_vec().into()));
        content.chain = entry.certs().iter().map(der).collect();
    }
    Ok(content)
}
