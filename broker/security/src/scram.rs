//! SCRAM (RFC 5802, RFC 7677), without channel binding. As in Kafka, names and passwords are not normalized.
//!
//! ```text
//!  client ── n,,n=user,r=nonce ───────────────▶ server
//!         ◀─ r=nonce+own,s=salt,i=iterations ──
//!         ── c=biws,r=nonce+own,p=proof ──────▶
//!         ◀─ v=signature ──────────────────────
//! ```

use std::num::NonZeroU32;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use model::{Bug, Planted, ScramCredential, ScramMechanism, Secret};
use ring::{digest, hmac, pbkdf2};

use crate::{LoginError, is_same_secret};

/// A server that asks for more would keep a client busy for seconds.
const ITERATIONS_MAX: i32 = 1_000_000;

fn algorithms(mechanism: ScramMechanism) -> (hmac::Algorithm, pbkdf2::Algorithm) {
    match mechanism {
        ScramMechanism::Sha256 => (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
        ScramMechanism::Sha512 => (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
    }
}

fn sign(mechanism: ScramMechanism, key: &[u8], message: &str) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(algorithms(mechanism).0, key), message.as_bytes()).as_ref().to_vec()
}

fn hash(mechanism: ScramMechanism, bytes: &[u8]) -> Vec<u8> {
    digest::digest(algorithms(mechanism).0.digest_algorithm(), bytes).as_ref().to_vec()
}

fn xor(left: &[u8], right: &[u8]) -> Vec<u8> {
    left.iter().zip(right).map(|(left, right)| left ^ right).collect()
}

/// What AlterUserScramCredentials sends in place of the password. This is the slow step.
pub fn salted_password(mechanism: ScramMechanism, password: &str, salt: &[u8], iterations: i32) -> Vec<u8> {
    let (signing, deriving) = algorithms(mechanism);
    let iterations = u32::try_from(iterations).ok().and_then(NonZeroU32::new).unwrap_or(NonZeroU32::MIN);
    let mut salted = vec![0; signing.digest_algorithm().output_len()];
    pbkdf2::derive(deriving, iterations, salt, password.as_bytes(), &mut salted);
    salted
}

pub fn credential(mechanism: ScramMechanism, salted_password: &[u8], salt: &[u8], iterations: i32) -> ScramCredential {
    ScramCredential {
        iterations,
        salt: Secret::new(salt.to_vec()),
        stored_key: Secret::new(hash(mechanism, &sign(mechanism, salted_password, "Client Key"))),
        server_key: Secret::new(sign(mechanism, salted_password, "Server Key")),
    }
}

fn attribute<'a>(message: &'a str, name: &str) -> Option<&'a str> {
    message.split(',').find_map(|part| part.strip_prefix(name)?.strip_prefix('='))
}

fn unescape(name: &str) -> Option<String> {
    let is_valid = name.split('=').skip(1).all(|after| after.starts_with("2C") || after.starts_with("3D"));
    (is_valid && !name.is_empty()).then(|| name.replace("=2C", ",").replace("=3D", "="))
}

/// The user in the client's first message.
pub(crate) fn user(message: &str) -> Option<String> {
    attribute(message.splitn(3, ',').nth(2)?, "n").and_then(unescape)
}

/// The server between its two messages.
pub(crate) struct Challenge {
    mechanism: ScramMechanism,
    pub(crate) user: String,
    credential: ScramCredential,
    /// The beginning of the client's first message, which its second repeats.
    header: String,
    nonce: String,
    /// The first two messages, which the proof signs.
    transcript: String,
}

impl Challenge {
    /// Reads the client's first message, and returns the server's.
    pub(crate) fn new(
        mechanism: ScramMechanism,
        message: &str,
        random: u128,
        look_up: impl FnOnce(&str) -> Option<ScramCredential>,
    ) -> Result<(Challenge, String), LoginError> {
        let mut parts = message.splitn(3, ',');
        let (Some("n" | "y"), Some(acting_as), Some(bare)) = (parts.next(), parts.next(), parts.next()) else {
            return Err(LoginError::Malformed);
        };
        if attribute(bare, "tokenauth").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return Err(LoginError::DelegationToken);
        }
        let user = user(message).ok_or(LoginError::Malformed)?;
        let client_nonce = attribute(bare, "r").filter(|nonce| !nonce.is_empty()).ok_or(LoginError::Malformed)?;
        if !acting_as.is_empty() && acting_as.strip_prefix("a=").and_then(unescape).as_ref() != Some(&user) {
            return Err(LoginError::ActingAsAnother);
        }
        let credential = look_up(&user).ok_or_else(|| LoginError::WrongCredentials { user: user.clone() })?;
        let nonce = format!("{client_nonce}{random:032x}");
        let first = format!("r={nonce},s={},i={}", BASE64.encode(&**credential.salt.expose()), credential.iterations);
        let (header, transcript) = (message[..message.len() - bare.len()].to_owned(), format!("{bare},{first}"));
        Ok((Challenge { mechanism, user, credential, header, nonce, transcript }, first))
    }

    /// Checks the client's proof, and returns the server's last message.
    pub(crate) fn verify(&self, message: &str, planted: Planted) -> Result<String, LoginError> {
        let Challenge { mechanism, credential, .. } = self;
        let (signed, proof) = message.rsplit_once(",p=").ok_or(LoginError::Malformed)?;
        let proof = BASE64.decode(proof).map_err(|_| LoginError::Malformed)?;
        let transcript = format!("{},{signed}", self.transcript);
        let signature = sign(*mechanism, credential.stored_key.expose(), &transcript);
        let is_proven = proof.len() == signature.len()
            && is_same_secret(&hash(*mechanism, &xor(&proof, &signature)), credential.stored_key.expose());
        // librdkafka before 2.6.1 repeats its own part in front of the nonce.
        let has_nonce = attribute(signed, "r").is_some_and(|nonce| nonce.ends_with(&self.nonce));
        let has_header = attribute(signed, "c") == Some(&BASE64.encode(&self.header));
        if !(has_nonce && has_header && (is_proven || planted.has(Bug::ScramProofUnchecked))) {
            return Err(LoginError::WrongCredentials { user: self.user.clone() });
        }
        Ok(format!("v={}", BASE64.encode(sign(*mechanism, credential.server_key.expose(), &transcript))))
    }
}

/// The client's side of one exchange.
pub struct Client {
    mechanism: ScramMechanism,
    nonce: String,
    bare: String,
}

/// The client's second message, and the response by which the server proves that it has the credential.
pub struct Proof {
    pub message: String,
    expected: String,
}

impl Client {
    pub fn new(mechanism: ScramMechanism, user: &str, nonce: String) -> Client {
        let bare = format!("n={},r={nonce}", user.replace('=', "=3D").replace(',', "=2C"));
        Client { mechanism, nonce, bare }
    }

    pub fn first_message(&self) -> String {
        format!("n,,{}", self.bare)
    }

    /// `salted` gives the [`salted_password`] for a salt and a number of iterations. `None` if the server's first
    /// message is malformed, or asks for a number of iterations that is unsafe.
    pub fn prove(&self, challenge: &[u8], salted: impl FnOnce(&[u8], i32) -> Vec<u8>) -> Option<Proof> {
        let (challenge, mechanism) = (str::from_utf8(challenge).ok()?, self.mechanism);
        let nonce = attribute(challenge, "r").filter(|nonce| nonce.starts_with(&self.nonce))?;
        let salt = BASE64.decode(attribute(challenge, "s")?).ok()?;
        let iterations = attribute(challenge, "i")?.parse().ok();
        let iterations =
            iterations.filter(|count| (*ScramCredential::ITERATIONS.start()..=ITERATIONS_MAX).contains(count))?;
        let salted = salted(&salt, iterations);
        let credential = credential(mechanism, &salted, &salt, iterations);
        let signed = format!("c=biws,r={nonce}");
        let transcript = format!("{},{challenge},{signed}", self.bare);
        let signature = sign(mechanism, credential.stored_key.expose(), &transcript);
        let proof = BASE64.encode(xor(&sign(mechanism, &salted, "Client Key"), &signature));
        let expected = format!("v={}", BASE64.encode(sign(mechanism, credential.server_key.expose(), &transcript)));
        Some(Proof { message: format!("{signed},p={proof}"), expected })
    }
}

impl Proof {
    pub fn is_confirmed_by(&self, response: &[u8]) -> bool {
        is_same_secret(response, self.expected.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHA256: ScramMechanism = ScramMechanism::Sha256;

    /// The example in section 3 of RFC 7677.
    #[test]
    fn the_client_computes_the_proof_of_the_standard() {
        let client = Client::new(SHA256, "user", "rOprNGfwEbeRWgbNEkqO".into());
        let challenge = b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        let proof = client.prove(challenge, |salt, count| salted_password(SHA256, "pencil", salt, count)).unwrap();
        assert!(proof.message.ends_with(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="));
        assert!(proof.is_confirmed_by(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="));
    }

    #[test]
    fn a_proof_counts_only_for_its_password_and_its_exchange() {
        let stored = credential(SHA256, &salted_password(SHA256, "right", b"salt", 4096), b"salt", 4096);
        let client = Client::new(SHA256, "a,b=c", "abc".into());
        let challenge = |random| {
            let look_up = |user: &str| (user == "a,b=c").then(|| stored.clone());
            Challenge::new(SHA256, &client.first_message(), random, look_up).unwrap()
        };
        let (server, first) = challenge(1);
        let proof = |word| client.prove(first.as_bytes(), |salt, n| salted_password(SHA256, word, salt, n)).unwrap();
        let last = server.verify(&proof("right").message, Planted::NONE).unwrap();
        assert!(proof("right").is_confirmed_by(last.as_bytes()));
        assert!(server.verify(&proof("wrong").message, Planted::NONE).is_err());
        assert!(challenge(2).0.verify(&proof("right").message, Planted::NONE).is_err(), "a replay");
    }

    #[test]
    fn a_delegation_token_is_refused_by_name() {
        let refused = Challenge::new(SHA256, "n,,n=id,r=abc,tokenauth=true", 1, |_| None).err();
        assert_eq!(refused, Some(LoginError::DelegationToken));
    }
}
