//! The `ssl.*` and `sasl.*` keys as they were written, and the order in which a listener looks them up:
//!
//! ```text
//!  listener.name.LISTENER.MECHANISM.key ▷ listener.name.LISTENER.key ▷ key
//! ```

use std::collections::BTreeMap;
use std::fmt::{self, Write};

use model::{ClientAuth, Secret, Store, TlsSettings};
use security::Mechanism;

use crate::entries::{Entries, Entry};
use crate::problem::{Problem, Severity};

pub(super) const INITIAL_USERS: &str = "sasl.scram.initial.credentials";
const LISTENER_PREFIX: &str = "listener.name.";

/// Each key with its default and its meaning.
const KEYS: &[(&str, &str, &str)] = &[
    ("ssl.keystore.location", "", "The file with the certificate chain and its private key: PEM, PKCS12 or JKS."),
    ("ssl.keystore.password", "", "The password of that file."),
    ("ssl.key.password", "", "The password of the key in a JKS or PEM store, if it is another."),
    (
        "ssl.keystore.type",
        "",
        "`PEM`, `PKCS12` or `JKS`. The format is recognized from the content, whichever is named.",
    ),
    ("ssl.keystore.key", "", "The private key as PEM text, in place of a file."),
    ("ssl.keystore.certificate.chain", "", "Its certificates as PEM text."),
    (
        "ssl.truststore.location",
        "",
        "The file with the authorities that sign the certificates of other nodes and of clients. Without it, other \
         nodes are verified with the authorities of the operating system.",
    ),
    ("ssl.truststore.password", "", "The password of that file."),
    ("ssl.truststore.type", "", "As `ssl.keystore.type`."),
    ("ssl.truststore.certificates", "", "The authorities as PEM text, in place of a file."),
    (
        "ssl.client.auth",
        "none",
        "`required`, `requested` or `none`: whether clients must send a certificate. As in Kafka, a SASL_SSL listener \
         takes it only with its own prefix.",
    ),
    (
        "ssl.principal.mapping.rules",
        "DEFAULT",
        "Maps the subject of a client's certificate to a user: `RULE:pattern/replacement/`, optionally with `L` or `U` \
         for the letter case, or `DEFAULT` for the subject itself; separated by commas.",
    ),
    (
        "ssl.endpoint.identification.algorithm",
        "https",
        "If empty, the certificate of another node need not have its host name.",
    ),
    ("ssl.enabled.protocols", "TLSv1.2,TLSv1.3", "Older versions are ignored."),
    ("ssl.cipher.suites", "", "Limits the cipher suites. Those with AES-GCM or ChaCha20 and with ECDHE are supported."),
    ("sasl.enabled.mechanisms", "", "Some of `PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512` and `OAUTHBEARER`."),
    ("sasl.mechanism.inter.broker.protocol", "", "The mechanism with which this node logs in to brokers."),
    ("sasl.mechanism.controller.protocol", "", "The mechanism with which this node logs in to controllers."),
    (
        "sasl.jaas.config",
        "",
        "A JAAS entry. Its options `user_NAME=\"password\"` are the users of PLAIN; `username` and `password` are what \
         this node logs in with.",
    ),
    (
        INITIAL_USERS,
        "",
        "The SCRAM users that a new cluster starts with, as for Kafka's `--add-scram`: \
         `SCRAM-SHA-512=[name=admin,password=PASSWORD]`, separated by commas. Set it on the controllers.",
    ),
    (
        "connections.max.reauth.ms",
        "0",
        "A SASL connection must authenticate again within this time. 0: only when its token expires.",
    ),
    (
        "sasl.oauthbearer.jwks.endpoint.url",
        "",
        "The `https:`, `http:` or `file:` URL of the keys that sign tokens. Without it a listener must \
         [ask for unsigned tokens](security.md#tokens), which anyone can make.",
    ),
    (
        "sasl.oauthbearer.jwks.endpoint.refresh.ms",
        "3600000",
        "How often the keys are read. An unknown key id does so sooner.",
    ),
    ("sasl.oauthbearer.expected.issuer", "", "The required `iss` of a token."),
    ("sasl.oauthbearer.expected.audience", "", "A token's `aud` must have one of these, separated by commas."),
    ("sasl.oauthbearer.sub.claim.name", "sub", "The claim that has the user name."),
    ("sasl.oauthbearer.scope.claim.name", "scope", "The claim that has the scopes. They grant nothing."),
    ("sasl.oauthbearer.clock.skew.seconds", "30", "How far the issuer's clock may differ."),
    (
        "sasl.oauthbearer.token.endpoint.url",
        "",
        "Where this node gets its own token: a `file:` URL, or an OAuth endpoint for the client credentials grant.",
    ),
    ("sasl.oauthbearer.client.credentials.client.id", "", "For that endpoint, in place of the JAAS option `clientId`."),
    ("sasl.oauthbearer.client.credentials.client.secret", "", "In place of the JAAS option `clientSecret`."),
    ("sasl.oauthbearer.scope", "", "In place of the JAAS option `scope`."),
    ("sasl.server.callback.handler.class", "", "Only Kafka's own handlers can be named. They are built in."),
    ("sasl.login.callback.handler.class", "", "The same."),
];

/// Keys and values. `Debug` hides the values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings(BTreeMap<String, Secret>);

/// A setting that is missing or wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingError {
    /// As it was written, with its prefix.
    pub key: String,
    pub message: String,
    pub remedy: String,
}

impl fmt::Display for SettingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.message, self.remedy)
    }
}

impl Settings {
    pub fn set(&mut self, key: impl Into<String>, value: impl Into<String>) {
        self.0.insert(key.into(), Secret::new(value));
    }

    /// Each key with its value, or with `None` if that is a secret.
    pub fn public(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.0.iter().map(|(key, value)| (key.as_str(), (!Secret::is_key(key)).then(|| value.expose().as_str())))
    }

    /// The key of a whole node that `name` sets for some listener, if it is one of these settings.
    pub fn key_of(name: &str) -> Option<&'static str> {
        let is_prefixed = |key: &str| {
            name.starts_with(LISTENER_PREFIX) && name.strip_suffix(key).is_some_and(|rest| rest.ends_with('.'))
        };
        names().find(|key| name == *key || is_prefixed(key))
    }

    pub(super) fn scope(&self, listener: Option<&str>, mechanism: Option<Mechanism>) -> Scope<'_> {
        let listener = listener.map(|name| format!("{LISTENER_PREFIX}{name}.").to_ascii_lowercase());
        let both = listener
            .as_ref()
            .zip(mechanism)
            .map(|(prefix, one)| format!("{prefix}{}.", one.name().to_ascii_lowercase()));
        Scope { settings: self, prefixes: both.into_iter().chain(listener).chain([String::new()]).collect() }
    }
}

pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    KEYS.iter().map(|(name, ..)| *name)
}

/// Moves these settings from `entries` to `settings`. Returns the moved entries, for the places of later errors.
pub(crate) fn extract(entries: &mut Entries, settings: &mut Settings, problems: &mut Vec<Problem>) -> Entries {
    let moved: Entries = entries.extract_if(.., |name, _| Settings::key_of(name).is_some()).collect();
    for entry @ Entry { name, value, .. } in moved.values() {
        if *name != name.to_ascii_lowercase() {
            let help = format!("keys are case-sensitive: write {}", name.to_ascii_lowercase());
            problems.push(entry.key_problem(Severity::Error, format!("unknown key {name:?}"), help));
        }
        settings.set(name, value.text());
    }
    moved
}

/// The settings as one listener, or one of its mechanisms, sees them.
pub(super) struct Scope<'a> {
    settings: &'a Settings,
    /// The most specific first.
    prefixes: Vec<String>,
}

/// A value, and the key that has it.
pub(super) struct Setting<'a> {
    pub(super) key: String,
    pub(super) value: &'a str,
}

impl<'a> Setting<'a> {
    pub(super) fn error(&self, why: impl fmt::Display, remedy: &str) -> SettingError {
        SettingError { key: self.key.clone(), message: format!("{} {why}", self.key), remedy: remedy.into() }
    }

    pub(super) fn items(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.value.split(',').map(str::trim).filter(|item| !item.is_empty())
    }
}

impl<'a> Scope<'a> {
    pub(super) fn written(&self, key: &str) -> Option<Setting<'a>> {
        self.prefixes.iter().map(|prefix| format!("{prefix}{key}")).find_map(|key| {
            let value = self.settings.0.get(&key)?.expose();
            Some(Setting { key, value })
        })
    }

    /// True if the key is set with the most specific prefix.
    pub(super) fn has_own(&self, key: &str) -> bool {
        self.get(key).is_some_and(|setting| setting.key.starts_with(&self.prefixes[0]))
    }

    /// None if it is not set, or empty.
    pub(super) fn get(&self, key: &str) -> Option<Setting<'a>> {
        self.written(key).filter(|setting| !setting.value.is_empty())
    }

    pub(super) fn or_default(&self, key: &str) -> Setting<'a> {
        let default = KEYS.iter().find(|(name, ..)| *name == key).map_or("", |(_, default, _)| default);
        self.get(key).unwrap_or(Setting { key: key.into(), value: default })
    }

    pub(super) fn text(&self, key: &str) -> Option<String> {
        self.get(key).map(|setting| setting.value.into())
    }

    pub(super) fn list(&self, key: &str) -> Vec<String> {
        self.or_default(key).items().map(Into::into).collect()
    }

    pub(super) fn number(&self, key: &str) -> Result<u64, SettingError> {
        let setting = self.or_default(key);
        setting.value.parse().map_err(|_| setting.error("is not a whole number", "write digits only"))
    }

    /// The error for a key that `user` needs.
    pub(super) fn missing(&self, key: &str, user: &str, remedy: &str) -> SettingError {
        let key = format!("{}{key}", self.prefixes[0]);
        SettingError { message: format!("{user} needs {key}"), key, remedy: remedy.into() }
    }

    /// The stores and protocols. Clients are not asked for certificates.
    pub(super) fn tls(&self) -> Result<TlsSettings, SettingError> {
        let is_supported = |kind: &str| ["PEM", "PKCS12", "JKS"].iter().any(|known| known.eq_ignore_ascii_case(kind));
        let mut kinds = ["ssl.keystore.type", "ssl.truststore.type"].into_iter().filter_map(|key| self.get(key));
        if let Some(kind) = kinds.find(|kind| !is_supported(kind.value)) {
            return Err(kind.error(format!("cannot be {:?}", kind.value), "convert the store to PEM, PKCS12 or JKS"));
        }
        let identification = self.written("ssl.endpoint.identification.algorithm");
        Ok(TlsSettings {
            keystore: self.store("ssl.keystore", &["ssl.keystore.key", "ssl.keystore.certificate.chain"]),
            key_password: self.text("ssl.key.password").map(Secret::new),
            truststore: self.store("ssl.truststore", &["ssl.truststore.certificates"]),
            client_auth: ClientAuth::None,
            skips_host_name: identification.is_some_and(|setting| setting.value.is_empty()),
            protocols: self.list("ssl.enabled.protocols"),
            cipher_suites: self.list("ssl.cipher.suites"),
        })
    }

    fn store(&self, name: &str, inline: &[&'static str]) -> Option<Store> {
        let file = self.get(&format!("{name}.location"));
        // A listener's own file overrides the node's text, and the reverse.
        let is_prefixed = |setting: &Setting<'_>| setting.key.starts_with(LISTENER_PREFIX);
        if self.get(inline[0]).is_some_and(|text| is_prefixed(&text) || !file.as_ref().is_some_and(is_prefixed)) {
            let pem = inline.iter().filter_map(|key| self.text(key)).collect::<Vec<_>>().join("\n");
            return Some(Store::Inline { key: inline[0], pem: Secret::new(pem) });
        }
        Some(Store::File {
            path: file?.value.into(),
            password: self.text(&format!("{name}.password")).map(Secret::new),
        })
    }
}

/// The section of docs/configuration.md about these keys.
pub(crate) fn markdown() -> String {
    let mut text = String::from(
        "\n## Keys of TLS and SASL\n\n\
         `listener.name.LISTENER.` in front of a key sets it for one listener, and `listener.name.LISTENER.MECHANISM.` \
         for one of its mechanisms, both in lower case. [Security](security.md) has examples.\n\n\
         | Key | Default | Meaning |\n|---|---|---|\n",
    );
    for (name, default, means) in KEYS {
        let default = if default.is_empty() { "none".into() } else { format!("`{default}`") };
        let _ = writeln!(text, "| `{name}` | {default} | {means} |");
    }
    text
}
