//! Stores as `keytool` and `openssl` write them. `make-stores` made the files; their keys protect nothing.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use model::{Secret, Store, TlsSettings};

fn store(name: &str, password: &str) -> Option<Store> {
    let path = format!("{}/tests/stores/{name}", env!("CARGO_MANIFEST_DIR"));
    Some(Store::File { path, password: Some(Secret::new(password)) })
}

#[test]
fn every_format_gives_the_same_certificate() {
    let stores =
        [("key.pem", "trust.pem"), ("encrypted.pem", "trust.pem"), ("key.p12", "trust.p12"), ("key.jks", "trust.jks")];
    let expiries = stores.map(|(key, trust)| {
        let settings = TlsSettings {
            keystore: store(key, "changeit"),
            truststore: store(trust, "changeit"),
            ..TlsSettings::default()
        };
        tls::load(&settings).unwrap().expiry().unwrap()
    });
    assert_eq!(expiries, [expiries[0]; 4]);
}

#[test]
fn keytool_makes_ec_keys_without_their_public_key() {
    for name in ["secp256r1.p12", "secp384r1.p12"] {
        tls::load(&TlsSettings { keystore: store(name, "changeit"), ..TlsSettings::default() }).unwrap();
    }
}

#[test]
fn an_unusable_store_is_named_with_its_remedy() {
    for (name, password, remedy) in [
        ("key.jks", "a guess", "password"),
        ("key.p12", "a guess", "password"),
        ("encrypted.pem", "a guess", "check ssl.key.password"),
        ("expired.pem", "", "renew it"),
        ("mismatched.pem", "", "add the certificate that was issued for this key"),
        ("trust.jks", "changeit", "has no private key"),
        ("missing.pem", "", "check the path"),
        ("../main.rs", "", "is not a PEM, PKCS12 or JKS store"),
    ] {
        let error =
            tls::load(&TlsSettings { keystore: store(name, password), ..TlsSettings::default() }).err().unwrap();
        assert!(error.contains(name) && error.contains(remedy) && !error.contains("a guess"), "{error}");
    }
}
