//! An issuer of right and wrong tokens.

use std::sync::LazyLock;

use openssl::bn::BigNumContext;
use openssl::ec::{EcGroup, EcKey, PointConversionForm};
use openssl::ecdsa::EcdsaSig;
use openssl::hash::{MessageDigest, hash};
use openssl::nid::Nid;
use openssl::pkey::{PKey, Private};
use openssl::rsa::Rsa;
use openssl::sign::Signer;
use serde_json::{Value, json};

/// The first so many of [`TOKENS`] are tried with every file.
pub(super) const USUAL: usize = 4;

const YEAR_2100: u64 = 4_102_444_800;
const P521_BYTES: i32 = 66;

static RSA: LazyLock<Rsa<Private>> = LazyLock::new(|| Rsa::generate(2048).unwrap());
static P521: LazyLock<EcKey<Private>> =
    LazyLock::new(|| EcKey::generate(&EcGroup::from_curve_name(Nid::SECP521R1).unwrap()).unwrap());

pub(super) static TOKENS: LazyLock<Vec<(&str, String)>> = LazyLock::new(|| {
    let with_claims = |changes| token(json!({}), &claims(changes));
    let with_header = |changes| token(changes, &claims(json!({})));
    let unsigned = |changes| token(json!({ "alg": "none", "kid": null }), &claims(changes));
    vec![
        ("right", with_claims(json!({}))),
        ("other-audience", with_claims(json!({ "aud": "other" }))),
        ("other-issuer", with_claims(json!({ "iss": "other" }))),
        ("unsigned", unsigned(json!({}))),
        ("unsigned-other-scope", unsigned(json!({ "scope": "write" }))),
        ("unsigned-padded-subject", unsigned(json!({ "sub": "admin " }))),
        ("unsigned-expired", unsigned(json!({ "exp": 2000 }))),
        ("padded-subject", with_claims(json!({ "sub": " admin\t" }))),
        ("no-break-space", with_claims(json!({ "sub": "admin\u{a0}" }))),
        ("subject-list", with_claims(json!({ "sub": ["admin"] }))),
        ("two-subjects", token(json!({}), &claims(json!({})).replacen('{', "{\"sub\":\"alice\",", 1))),
        ("expired", with_claims(json!({ "exp": 2000 }))),
        ("expiry-as-text", with_claims(json!({ "exp": YEAR_2100.to_string() }))),
        ("no-issue-time", with_claims(json!({ "iat": null }))),
        ("issue-time-as-text", with_claims(json!({ "iat": "1000" }))),
        ("issued-after-expiry", with_claims(json!({ "iat": YEAR_2100 + 1 }))),
        ("not-yet-valid", with_claims(json!({ "nbf": YEAR_2100 - 1 }))),
        ("start-as-text", with_claims(json!({ "nbf": "later" }))),
        ("audience-list", with_claims(json!({ "aud": ["other", "kafka"] }))),
        ("audience-number", with_claims(json!({ "aud": [1, "kafka"] }))),
        ("id-number", with_claims(json!({ "jti": 1 }))),
        ("no-scope", with_claims(json!({ "scope": null }))),
        ("empty-scope", with_claims(json!({ "scope": "" }))),
        ("repeated-scope", with_claims(json!({ "scope": ["a", "a"] }))),
        ("es512", with_header(json!({ "alg": "ES512", "kid": "curve" }))),
        ("no-key-id", with_header(json!({ "kid": null }))),
        ("key-id-number", with_header(json!({ "kid": 1 }))),
        ("unknown-key", with_header(json!({ "kid": "unknown" }))),
        ("key-for-encryption", with_header(json!({ "kid": "cipher" }))),
        ("other-thumbprint", with_header(json!({ "x5t": "b3RoZXI" }))),
        ("critical-extension", with_header(json!({ "crit": ["x"], "x": 1 }))),
        ("nested", with_header(json!({ "cty": "JWT" }))),
    ]
});

pub(super) fn jwks() -> String {
    let rsa =
        |more| changed(json!({ "kty": "RSA", "n": encode(RSA.n().to_vec()), "e": encode(RSA.e().to_vec()) }), more);
    let mut context = BigNumContext::new().unwrap();
    let point = P521.public_key().to_bytes(P521.group(), PointConversionForm::UNCOMPRESSED, &mut context).unwrap();
    let (x, y) = point[1..].split_at(P521_BYTES as usize);
    let curve = json!({ "kty": "EC", "kid": "curve", "crv": "P-521", "x": encode(x), "y": encode(y) });
    let keys =
        [rsa(json!({ "kid": "one", "x5t": "b25l" })), rsa(json!({ "kid": "cipher", "key_ops": ["encrypt"] })), curve];
    json!({ "keys": keys }).to_string()
}

fn claims(changes: Value) -> String {
    let right =
        json!({ "sub": "admin", "iss": "issuer", "aud": "kafka", "scope": "read", "iat": 1000, "exp": YEAR_2100 });
    changed(right, changes).to_string()
}

fn token(changes: Value, claims: &str) -> String {
    let header = changed(json!({ "alg": "RS256", "kid": "one" }), changes);
    let message = format!("{}.{}", encode(header.to_string()), encode(claims));
    let signature = match header["alg"].as_str().unwrap() {
        "RS256" => {
            let key = PKey::from_rsa(RSA.clone()).unwrap();
            Signer::new(MessageDigest::sha256(), &key).unwrap().sign_oneshot_to_vec(message.as_bytes()).unwrap()
        }
        "ES512" => {
            let signature = EcdsaSig::sign(&hash(MessageDigest::sha512(), message.as_bytes()).unwrap(), &P521).unwrap();
            [signature.r(), signature.s()].map(|half| half.to_vec_padded(P521_BYTES).unwrap()).concat()
        }
        _ => Vec::new(),
    };
    format!("{message}.{}", encode(signature))
}

/// A null removes its field.
fn changed(mut object: Value, changes: Value) -> Value {
    let fields = object.as_object_mut().unwrap();
    fields.extend(changes.as_object().unwrap().clone());
    fields.retain(|_, value| !value.is_null());
    object
}

fn encode(bytes: impl AsRef<[u8]>) -> String {
    openssl::base64::encode_block(bytes.as_ref()).replace('+', "-").replace('/', "_").replace('=', "")
}
