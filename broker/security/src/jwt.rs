//! JSON Web Tokens (RFC 7519), with the rules of Kafka's validators.

mod keys;

use std::collections::BTreeSet;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use model::Timestamp;
use serde::de::{Deserializer, Error as _, MapAccess, Visitor};
use serde_json::{Value, json};
use thiserror::Error;

pub use self::keys::{Key, Keys};

/// Why a token is refused. It is logged; the client only learns that the token is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum TokenError {
    #[error("it is not a JWT, lacks its subject, exp, iat or a required scope, or has a claim of the wrong type")]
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

/// What it requires of a token's scopes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScopeRules {
    pub claim: String,
    pub required: Vec<String>,
}

impl Default for ScopeRules {
    fn default() -> ScopeRules {
        ScopeRules { claim: "scope".into(), required: Vec::new() }
    }
}

fn decode(text: &str) -> Option<Vec<u8>> {
    BASE64.decode(text.trim_end_matches('=')).ok()
}

fn decode_object(text: &str) -> Option<Value> {
    let bytes = decode(text)?;
    let mut json = serde_json::Deserializer::from_slice(&bytes);
    json.deserialize_map(DistinctFields).ok().filter(|_| json.end().is_ok())
}

/// Refuses a repeated field, of which the issuer may have meant either value.
struct DistinctFields;

impl<'de> Visitor<'de> for DistinctFields {
    type Value = Value;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let mut object = serde_json::Map::new();
        while let Some((name, value)) = fields.next_entry()? {
            if object.insert(name, value).is_some() {
                return Err(A::Error::custom("a field is repeated"));
            }
        }
        Ok(object.into())
    }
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
    validate_with_scopes(token, keys, (rules, &ScopeRules::default()), now)
}

/// As [`validate`], with other rules for scopes than the default.
///
/// # Errors
/// See [`TokenError`].
pub fn validate_with_scopes(
    token: &str,
    keys: &Keys,
    (rules, scope_rules): (&TokenRules, &ScopeRules),
    now: Timestamp,
) -> Result<(String, Timestamp), TokenError> {
    let parts = || {
        let (message, signature) = token.rsplit_once('.')?;
        let (header, claims) = message.split_once('.')?;
        Some((message, decode_object(header)?, decode_object(claims)?, decode(signature)?))
    };
    let (message, header, claims, signature) = parts().ok_or(TokenError::Malformed)?;
    keys.verify(&header, message, &signature)?;

    let is_signed = *keys != Keys::Unsecured;
    let user = claims[&rules.subject_claim].as_str().filter(|user| !trim(user).is_empty());
    let user = user.map(|user| if is_signed { trim(user) } else { user });
    let (user, expiry) = user.zip(time(&claims, "exp")).ok_or(TokenError::Malformed)?;
    let skew = i64::try_from(rules.clock_skew.as_millis()).unwrap_or(i64::MAX);
    if expiry.0.saturating_add(skew) <= now.0 {
        return Err(TokenError::Expired);
    }
    if time(&claims, "nbf").is_some_and(|start| now.0.saturating_add(skew) < start.0) {
        return Err(TokenError::NotYetValid);
    }
    let scopes = items(&claims[&scope_rules.claim]);
    let has_scope = |required: &String| scopes.iter().any(|scope| scope.as_str().map(trim) == Some(required));
    let is_in_order =
        |name| claims[name].is_null() || time(&claims, name).is_some_and(|at| (0..=expiry.0).contains(&at.0));
    if !(is_in_order("iat") && is_in_order("nbf") && scope_rules.required.iter().all(has_scope))
        || is_signed && !is_well_formed(&claims, &scope_rules.claim)
    {
        return Err(TokenError::Malformed);
    }
    if rules.issuer.as_ref().is_some_and(|issuer| claims["iss"] != **issuer) {
        return Err(TokenError::Issuer);
    }
    // A token for some audience is not for a listener that names none (RFC 7519, section 4.1.3).
    let audiences = items(&claims["aud"]);
    let is_for_anyone = rules.audiences.is_empty() && (claims["aud"].is_null() || !is_signed);
    if !is_for_anyone && !audiences.iter().any(|audience| rules.audiences.iter().any(|own| *audience == **own)) {
        return Err(TokenError::Audience);
    }
    Ok((user.into(), expiry))
}

/// What Kafka requires only of signed tokens.
fn is_well_formed(claims: &Value, scope_claim: &str) -> bool {
    let (scope, mut seen) = (&claims[scope_claim], BTreeSet::new());
    let scopes = if scope.is_string() || scope.is_array() { items(scope) } else { &[] };
    claims["iat"].is_number()
        && ["iss", "sub", "jti"].iter().all(|name| claims[name].is_null() || claims[name].is_string())
        && items(&claims["aud"]).iter().all(Value::is_string)
        && scopes.iter().all(|one| one.as_str().map(trim).is_some_and(|one| !one.is_empty() && seen.insert(one)))
}

/// A claim that has one value or a list of them.
fn items(claim: &Value) -> &[Value] {
    match claim {
        Value::Null => &[],
        Value::Array(items) => items,
        one => std::slice::from_ref(one),
    }
}

/// As in Java. A no-break space is part of a name.
fn trim(text: &str) -> &str {
    text.trim_matches(|letter| letter <= ' ')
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
        let mut claims = json!({ "sub": "alice", "iss": "issuer", "aud": ["other", "kafka"], "iat": 900, "exp": 2000 });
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
        assert_eq!(
            [with(json!({ "exp": 971 })), with(json!({ "nbf": 1030, "aud": "kafka" }))],
            [None; 2],
            "within the clock skew"
        );
        assert_eq!(with(json!({ "exp": 970 })), Some(TokenError::Expired));
        assert_eq!(with(json!({ "nbf": 1031 })), Some(TokenError::NotYetValid));
        assert_eq!(with(json!({ "iss": null })), Some(TokenError::Issuer));
        assert_eq!(with(json!({ "aud": null })), Some(TokenError::Audience));
        assert_eq!([with(json!({ "exp": null })), with(json!({ "sub": " " }))], [Some(TokenError::Malformed); 2]);
    }
}
