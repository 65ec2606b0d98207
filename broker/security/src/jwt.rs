//! JSON Web Tokens (RFC 7519), and the key sets that verify them (RFC 7517).

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use model::Timestamp;
use ring::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey};
use serde_json::{Value, json};
use thiserror::Error;

/// Why a token is refused. It is logged; the client only learns that the token is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum TokenError {
    #[error("it is not a JWT with a subject and an expiry time")]
    Malformed,
    #[error("its key id is not in the JWKS")]
    UnknownKey,
    #[error("its signature is wrong, or of an unsupported algorithm")]
    Signature,
    #[error("it has expired")]
    Expired,
    #[error("it is not valid yet")]
    NotYetValid,
    #[error("its issuer is not sasl.oauthbearer.expected.issuer")]
    Issuer,
    #[error("its audience is not in sasl.oauthbearer.expected.audience")]
    Audience,
}

/// What a listener requires of a token's claims.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenRules {
    pub issuer: Option<String>,
    pub audiences: Vec<String>,
    /// The claim that has the user name.
    pub subject_claim: String,
    pub clock_skew: Duration,
}

/// The keys that may sign tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Keys {
    /// Only tokens without a signature are accepted, so anyone can log in as any user.
    Unsecured,
    Set(Vec<Key>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Key {
    id: Option<String>,
    /// If the JWKS names one, the key verifies no other.
    algorithm: Option<String>,
    material: Material,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Material {
    Rsa { modulus: Vec<u8>, exponent: Vec<u8> },
    Curve { name: String, point: Vec<u8> },
}

fn decode(text: &str) -> Option<Vec<u8>> {
    BASE64.decode(text.trim_end_matches('=')).ok()
}

fn decode_object(text: &str) -> Option<Value> {
    serde_json::from_slice(&decode(text)?).ok().filter(Value::is_object)
}

impl Keys {
    /// Parses a JWKS. Keys for encryption and of unknown types are skipped.
    ///
    /// # Errors
    /// What is wrong, to follow the URL.
    pub fn parse(jwks: &[u8]) -> Result<Keys, String> {
        let jwks: Value = serde_json::from_slice(jwks).map_err(|error| format!("is not JSON: {error}"))?;
        let keys: Vec<Key> = jwks["keys"].as_array().into_iter().flatten().filter_map(Key::parse).collect();
        if keys.is_empty() { Err("has no RSA, EC or Ed25519 key for signatures".into()) } else { Ok(Keys::Set(keys)) }
    }

    fn verify(&self, header: &Value, message: &str, signature: &[u8]) -> Result<(), TokenError> {
        let algorithm = header["alg"].as_str().ok_or(TokenError::Malformed)?;
        let is_valid = match self {
            Keys::Unsecured => algorithm == "none" && signature.is_empty(),
            Keys::Set(keys) => {
                let id = header["kid"].as_str();
                let mut named = keys.iter().filter(|key| id.is_none() || key.id.as_deref() == id).peekable();
                named.peek().ok_or(TokenError::UnknownKey)?;
                named.any(|key| key.verifies(algorithm, message.as_bytes(), signature))
            }
        };
        // No extension is understood, so none may be critical.
        if is_valid && header["crit"].is_null() { Ok(()) } else { Err(TokenError::Signature) }
    }
}

impl Key {
    fn parse(key: &Value) -> Option<Key> {
        let text = |name: &str| key[name].as_str().map(str::to_owned);
        let bytes = |name: &str| decode(key[name].as_str()?);
        // Some issuers write a sign byte.
        let number = |name| Some(bytes(name)?.into_iter().skip_while(|byte| *byte == 0).collect());
        let material = match key["kty"].as_str()? {
            "RSA" => Material::Rsa { modulus: number("n")?, exponent: number("e")? },
            "EC" => Material::Curve { name: text("crv")?, point: [vec![4], bytes("x")?, bytes("y")?].concat() },
            "OKP" => Material::Curve { name: text("crv")?, point: bytes("x")? },
            _ => return None,
        };
        text("use").is_none_or(|usage| usage == "sig").then(|| Key {
            id: text("kid"),
            algorithm: text("alg"),
            material,
        })
    }

    fn verifies(&self, algorithm: &str, message: &[u8], signed: &[u8]) -> bool {
        if self.algorithm.as_ref().is_some_and(|own| own != algorithm) {
            return false;
        }
        match &self.material {
            Material::Rsa { modulus, exponent } => rsa(algorithm).is_some_and(|parameters| {
                RsaPublicKeyComponents { n: modulus, e: exponent }.verify(parameters, message, signed).is_ok()
            }),
            Material::Curve { name, point } => {
                let verifier: &dyn signature::VerificationAlgorithm = match (algorithm, name.as_str()) {
                    ("ES256", "P-256") => &signature::ECDSA_P256_SHA256_FIXED,
                    ("ES384", "P-384") => &signature::ECDSA_P384_SHA384_FIXED,
                    ("EdDSA", "Ed25519") => &signature::ED25519,
                    _ => return false,
                };
                UnparsedPublicKey::new(verifier, point).verify(message, signed).is_ok()
            }
        }
    }
}

fn rsa(algorithm: &str) -> Option<&'static RsaParameters> {
    Some(match algorithm {
        "RS256" => &signature::RSA_PKCS1_2048_8192_SHA256,
        "RS384" => &signature::RSA_PKCS1_2048_8192_SHA384,
        "RS512" => &signature::RSA_PKCS1_2048_8192_SHA512,
        "PS256" => &signature::RSA_PSS_2048_8192_SHA256,
        "PS384" => &signature::RSA_PSS_2048_8192_SHA384,
        "PS512" => &signature::RSA_PSS_2048_8192_SHA512,
        _ => return None,
    })
}

/// The user and the expiry time of a valid token.
///
/// # Errors
/// See [`TokenError`].
pub fn validate(
    token: &str,
    keys: &Keys,
    rules: &TokenRules,
    now: Timestamp,
) -> Result<(String, Timestamp), TokenError> {
    let parts = || {
        let (message, signature) = token.rsplit_once('.')?;
        let (header, claims) = message.split_once('.')?;
        Some((message, decode_object(header)?, decode_object(claims)?, decode(signature)?))
    };
    let (message, header, claims, signature) = parts().ok_or(TokenError::Malformed)?;
    keys.verify(&header, message, &signature)?;

    let user = claims[&rules.subject_claim].as_str().map(str::trim).filter(|user| !user.is_empty());
    let (user, expiry) = user.zip(time(&claims, "exp")).ok_or(TokenError::Malformed)?;
    let skew = i64::try_from(rules.clock_skew.as_millis()).unwrap_or(i64::MAX);
    if expiry.0.saturating_add(skew) <= now.0 {
        return Err(TokenError::Expired);
    }
    if time(&claims, "nbf").is_some_and(|start| now.0.saturating_add(skew) < start.0) {
        return Err(TokenError::NotYetValid);
    }
    if rules.issuer.as_ref().is_some_and(|issuer| claims["iss"] != **issuer) {
        return Err(TokenError::Issuer);
    }
    // A token for some audience is not for a listener that names none (RFC 7519, section 4.1.3).
    let audiences = claims["aud"].as_array().map_or(std::slice::from_ref(&claims["aud"]), Vec::as_slice);
    let is_for_anyone = rules.audiences.is_empty() && (claims["aud"].is_null() || *keys == Keys::Unsecured);
    if !is_for_anyone && !audiences.iter().any(|audience| rules.audiences.iter().any(|own| *audience == **own)) {
        return Err(TokenError::Audience);
    }
    Ok((user.into(), expiry))
}

fn time(claims: &Value, name: &str) -> Option<Timestamp> {
    claims[name].as_f64().map(|seconds| Timestamp((seconds * 1000.0) as i64))
}

/// When a token says that it expires. Nothing is verified.
pub fn expiry(token: &str) -> Option<Timestamp> {
    time(&decode_object(token.split('.').nth(1)?)?, "exp")
}

/// A token without a signature, like those of Kafka's login module for development.
pub fn unsecured(subject: &str, now: Timestamp, lifetime_seconds: i64) -> String {
    let issued = now.0 as f64 / 1000.0;
    let claims = json!({ "sub": subject, "iat": issued, "exp": issued + lifetime_seconds as f64 });
    format!("{}.{}.", BASE64.encode(r#"{"alg":"none"}"#), BASE64.encode(claims.to_string()))
}

#[cfg(test)]
mod tests {
    use ring::signature::{Ed25519KeyPair, KeyPair};

    use super::*;

    const NOW: Timestamp = Timestamp(1_000_000);

    fn pair(seed: u8) -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
    }

    fn token(seed: u8, id: &str, changes: Value) -> String {
        let mut claims = json!({ "sub": "alice", "iss": "issuer", "aud": ["other", "kafka"], "exp": 2000 });
        changes.as_object().unwrap().iter().for_each(|(name, value)| claims[name] = value.clone());
        let parts = [json!({ "alg": "EdDSA", "kid": id }), claims].map(|part| BASE64.encode(part.to_string()));
        let message = parts.join(".");
        format!("{message}.{}", BASE64.encode(pair(seed).sign(message.as_bytes())))
    }

    fn check(token: &str) -> Result<(String, Timestamp), TokenError> {
        let key = json!({ "kty": "OKP", "crv": "Ed25519", "kid": "one", "x": BASE64.encode(pair(1).public_key()) });
        let keys = Keys::parse(json!({ "keys": [key] }).to_string().as_bytes()).unwrap();
        let rules = TokenRules {
            issuer: Some("issuer".into()),
            audiences: vec!["kafka".into()],
            subject_claim: "sub".into(),
            clock_skew: Duration::from_secs(30),
        };
        validate(token, &keys, &rules, NOW)
    }

    #[test]
    fn a_token_needs_a_signature_of_the_key_set() {
        assert_eq!(check(&token(1, "one", json!({}))), Ok(("alice".into(), Timestamp(2_000_000))));
        assert_eq!(check(&token(2, "one", json!({}))), Err(TokenError::Signature));
        assert_eq!(check(&token(1, "two", json!({}))), Err(TokenError::UnknownKey));
        assert_eq!(check(&unsecured("alice", NOW, 60)), Err(TokenError::Signature));
    }

    #[test]
    fn each_claim_is_checked() {
        let with = |changes| check(&token(1, "one", changes)).err();
        assert_eq!(with(json!({ "exp": 971, "nbf": 1030, "aud": "kafka" })), None, "within the clock skew");
        assert_eq!(with(json!({ "exp": 970 })), Some(TokenError::Expired));
        assert_eq!(with(json!({ "nbf": 1031 })), Some(TokenError::NotYetValid));
        assert_eq!(with(json!({ "iss": null })), Some(TokenError::Issuer));
        assert_eq!(with(json!({ "aud": null })), Some(TokenError::Audience));
        assert_eq!([with(json!({ "exp": null })), with(json!({ "sub": " " }))], [Some(TokenError::Malformed); 2]);
    }
}
