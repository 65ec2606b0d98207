//! What a node reads to authenticate: SASL messages, tokens, JAAS entries, mapping rules, key stores, HTTP responses.

use std::time::Duration;

use model::{Planted, ScramMechanism, Secret, Timestamp};
use security::jwt::{self, Keys, TokenRules};
use security::{Accounts, Exchange, Mechanism, PrincipalRules, Step, jaas, scram};

/// The input is the client's messages, one on each line. None of them may log in as the SCRAM user, whose keys belong
/// to no password.
pub(crate) fn logins(data: &[u8]) {
    let rules =
        TokenRules { issuer: None, audiences: Vec::new(), subject_claim: "sub".into(), clock_skew: Duration::ZERO };
    let accounts = Accounts {
        password: &|_| Some(Secret::new("word")),
        credential: &|mechanism, _| Some(scram::credential(mechanism, b"unknown", b"salt", 4096)),
        token: &|token| jwt::validate(token, &Keys::Unsecured, &rules, Timestamp(0)),
        random: 1,
        planted: Planted::NONE,
    };
    for mechanism in Mechanism::ALL {
        let mut exchange = Exchange::new(mechanism);
        for message in data.split(|byte| *byte == b'\n') {
            match exchange.step(message, &accounts) {
                Ok(Step::Continue(next, _)) => exchange = next,
                Ok(Step::Done(..)) => return assert!(!matches!(mechanism, Mechanism::Scram(_))),
                Err(_) => break,
            }
        }
    }
    let _refused = scram::Client::new(ScramMechanism::Sha256, "user", "abc".into()).prove(data, |_, _| vec![0; 32]);
}

pub(crate) fn security_settings(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let _refused = (jaas::entry(&text), jaas::file(&text), Keys::parse(data), client::http::body(data));
    let _user = PrincipalRules::parse(&text).map(|rules| rules.user("CN=a,OU=b"));
    let _refused = config::security::client_security("client.properties", data).map_err(|error| error.report(false));
}

/// Without a password, so that a JKS store is read past its checksum, and no input can ask for a slow key derivation.
pub(crate) fn stores(data: &[u8]) {
    if data.first() != Some(&0x30) {
        let _refused = tls::parse_store(data, None, data.starts_with(&[0xfe]).then_some("changeit"));
    }
}
