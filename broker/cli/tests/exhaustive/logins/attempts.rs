//! The right and wrong logins that are tried on each listener.

use std::collections::BTreeSet;
use std::time::Duration;

use openssl::ssl::{SslContext, SslVersion};
use protocol::messages::{ApiVersionsRequest, MetadataRequest};

use super::tokens::{self, TOKENS};
use crate::support::link::{CERTIFICATES, Link, tls};

/// What succeeded, as `LISTENER/TRANSPORT/LOGIN`, and again with `/super` for a super user.
pub(super) type Admitted = BTreeSet<String>;

const LISTENERS: [&str; 3] = ["controller", "broker", "client"];
const USUAL_CERTIFICATES: usize = 3;

pub(super) struct Attempts {
    transports: Vec<(String, Option<SslContext>)>,
    tokens: &'static [(&'static str, String)],
}

impl Attempts {
    pub(super) fn usual() -> Attempts {
        let names = CERTIFICATES[..USUAL_CERTIFICATES].iter().map(|(name, _)| *name).chain(["nobody"]);
        let secured = names.map(|name| (format!("tls:{name}"), Some(tls(name, SslVersion::TLS1_3))));
        Attempts { transports: secured.chain([("tcp".into(), None)]).collect(), tokens: &TOKENS[..tokens::USUAL] }
    }

    pub(super) fn with_all_tokens() -> Attempts {
        Attempts { tokens: &TOKENS, ..Attempts::usual() }
    }

    pub(super) fn all() -> Attempts {
        let mut transports = Attempts::usual().transports;
        for (name, _) in &CERTIFICATES[USUAL_CERTIFICATES..] {
            transports.push((format!("tls:{name}"), Some(tls(name, SslVersion::TLS1_3))));
        }
        for name in ["admin", "stranger", "p-521", "rsa-1024", "rsa-768"] {
            transports.push((format!("tls1.2:{name}"), Some(tls(name, SslVersion::TLS1_2))));
        }
        Attempts { transports, tokens: &TOKENS }
    }

    /// `placeholders` are tried as passwords.
    pub(super) fn make(&self, first_port: u16, placeholders: &[&str], patience: Duration) -> Admitted {
        let mut admitted = Admitted::new();
        for (port, listener) in (first_port..).zip(LISTENERS) {
            for (transport, context) in &self.transports {
                let open = || Link::open(port, context.as_ref(), patience);
                let Some(link) = open().and_then(|mut link| link.call(0, &ApiVersionsRequest::default()).map(|_| link))
                else {
                    continue;
                };
                let mut note = |login: &str, link: Option<Link>| {
                    let (mut link, name) = (link?, format!("{listener}/{transport}/{login}"));
                    admitted.extend(link.is_super_user()?.then(|| format!("{name}/super")));
                    let lists_topics = listener == "controller" && link.call(1, &MetadataRequest::default()).is_some();
                    admitted.extend(lists_topics.then(|| format!("{name}/topics")));
                    Some(admitted.insert(name))
                };
                if note("none", Some(link)).is_some() {
                    continue;
                }
                for (user, password) in
                    [("admin", "admin-word"), ("admin", "old-word"), ("alice", "alice-word"), ("alice", "old-word")]
                {
                    note(&format!("plain:{user}:{password}"), open().and_then(|link| link.plain(user, password)));
                }
                for placeholder in placeholders {
                    note("plain:admin:placeholder", open().and_then(|link| link.plain("admin", placeholder)));
                }
                for password in ["admin-word", "old-word"] {
                    note(&format!("scram:admin:{password}"), open().and_then(|link| link.scram("admin", password)));
                }
                for (name, token) in self.tokens {
                    note(&format!("token:{name}"), open().and_then(|link| link.token(token)));
                }
            }
        }
        admitted
    }
}
