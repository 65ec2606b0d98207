//! The key sets that verify tokens (RFC 7517).

use p521::ecdsa::signature::Verifier;
use ring::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey};
use serde_json::Value;

use super::{TokenError, decode};

/// The header fields that name the certificate of a key.
const THUMBPRINTS: [&str; 2] = ["x5t", "x5t#S256"];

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
    thumbprints: [Option<String>; 2],
    /// If the JWKS names one, the key verifies no other.
    algorithm: Option<String>,
    material: Material,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Material {
    Rsa { modulus: Vec<u8>, exponent: Vec<u8> },
    Curve { name: String, point: Vec<u8> },
}

impl Keys {
    /// Parses a JWKS. Keys for encryption and of unknown types are skipped. An issuer may have withdrawn all keys.
    ///
    /// # Errors
    /// What is wrong, to follow the URL.
    pub fn parse(jwks: &[u8]) -> Result<Keys, String> {
        let jwks: Value = serde_json::from_slice(jwks).map_err(|error| format!("is not JSON: {error}"))?;
        Ok(Keys::Set(jwks["keys"].as_array().ok_or("has no list of keys")?.iter().filter_map(Key::parse).collect()))
    }

    pub(super) fn verify(&self, header: &Value, message: &str, signature: &[u8]) -> Result<(), TokenError> {
        let algorithm = header["alg"].as_str().ok_or(TokenError::Malformed)?;
        let is_valid = match self {
            Keys::Unsecured => algorithm == "none" && signature.is_empty(),
            Keys::Set(keys) => {
                let mut named = keys.iter().filter(|key| key.is_named_by(header)).peekable();
                named.peek().ok_or(TokenError::UnknownKey)?;
                named.any(|key| key.verifies(algorithm, message.as_bytes(), signature))
            }
        };
        // Extensions, unencoded claims (RFC 7797) and nested tokens are not understood.
        let is_nested = header["cty"].as_str().is_some_and(|kind| kind.to_ascii_lowercase().ends_with("jwt"));
        let is_plain = header["crit"].is_null() && header["b64"] != false && !is_nested;
        if is_valid && is_plain { Ok(()) } else { Err(TokenError::Signature) }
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
        let (usage, operations) = (&key["use"], &key["key_ops"]);
        let may_verify = (usage.is_null() || usage == "sig")
            && (operations.is_null() || operations.as_array()?.iter().any(|operation| operation == "verify"));
        may_verify.then(|| Key {
            id: text("kid"),
            thumbprints: THUMBPRINTS.map(text),
            algorithm: text("alg"),
            material,
        })
    }

    fn is_named_by(&self, header: &Value) -> bool {
        let fits = |(name, own): (&&str, &Option<String>)| {
            header[name].is_null() || own.as_ref().is_none_or(|own| header[name] == **own)
        };
        (header["kid"].is_null() || self.id.as_ref().is_some_and(|id| header["kid"] == **id))
            && THUMBPRINTS.iter().zip(&self.thumbprints).all(fits)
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
                    ("ES512", "P-521") => return verify_p521(point, message, signed).is_ok(),
                    ("EdDSA", "Ed25519") => &signature::ED25519,
                    _ => return false,
                };
                UnparsedPublicKey::new(verifier, point).verify(message, signed).is_ok()
            }
        }
    }
}

/// ring lacks this curve.
fn verify_p521(point: &[u8], message: &[u8], signed: &[u8]) -> Result<(), p521::ecdsa::Error> {
    p521::ecdsa::VerifyingKey::from_sec1_bytes(point)?.verify(message, &p521::ecdsa::Signature::from_slice(signed)?)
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
