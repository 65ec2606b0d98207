//! Slips that would silently leave a node more open than its operator meant. Each of them stops the node.

use model::{ClientAuth, Secret};
use security::Protocol;

use super::{Settings, names};
use crate::entries::{Entries, Entry, Origin};
use crate::listeners::{Listener, ListenerKeys};
use crate::problem::{Problem, Severity};
use crate::rules::about;
use crate::{Config, kafka};

const PROTOCOL_MAP: &str = "listener.security.protocol.map";
const LISTENER_PREFIX: &str = "listener.name.";

/// A name that is at most so many edits away from another is a misspelling of it.
const EDITS_MAX: usize = 2;

/// Without one of these keys a node starts all the same, and admits more.
const RESTRICTIONS: [&str; 11] = [
    "authorizer.class.name",
    "connections.max.reauth.ms",
    "controller.listener.names",
    PROTOCOL_MAP,
    "sasl.enabled.mechanisms",
    "sasl.oauthbearer.expected.audience",
    "sasl.oauthbearer.expected.issuer",
    "sasl.oauthbearer.jwks.endpoint.url",
    "ssl.client.auth",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
];

/// Variables from which the scripts of Bitnami's image write users and stores, and the keys that they set.
const OF_BITNAMI: [(&str, &str); 8] = [
    ("KAFKA_CERTIFICATE_PASSWORD", "ssl.keystore.location"),
    ("KAFKA_CLIENT_PASSWORDS", "sasl.enabled.mechanisms"),
    ("KAFKA_CLIENT_USERS", "sasl.enabled.mechanisms"),
    ("KAFKA_CONTROLLER_PASSWORD", "sasl.mechanism.controller.protocol"),
    ("KAFKA_INTER_BROKER_PASSWORD", "sasl.mechanism.inter.broker.protocol"),
    ("KAFKA_TLS_CLIENT_AUTH", "ssl.client.auth"),
    ("KAFKA_TLS_TRUSTSTORE_FILE", "ssl.truststore.location"),
    ("KAFKA_TLS_TYPE", "ssl.keystore.location"),
];

/// The same for the images of Apache and Confluent, whose scripts also copy these variables into the file.
const OF_CONFLUENT: [(&str, &str); 5] = [
    ("ssl.key.credentials", "ssl.key.password"),
    ("ssl.keystore.credentials", "ssl.keystore.password"),
    ("ssl.keystore.filename", "ssl.keystore.location"),
    ("ssl.truststore.credentials", "ssl.truststore.password"),
    ("ssl.truststore.filename", "ssl.truststore.location"),
];

fn is_near(written: &str, meant: &str) -> bool {
    written.len().abs_diff(meant.len()) <= EDITS_MAX && strsim::osa_distance(written, meant) <= EDITS_MAX
}

/// Removes and reports the entries that ask for security in a way that would have no effect.
pub(crate) fn in_keys(entries: &mut Entries) -> Vec<Problem> {
    let find =
        |entry| joined_lines(entry).or_else(|| of_an_image(entry, entries)).or_else(|| misspelled(entry, entries));
    let problems: Vec<Problem> = entries.values().filter_map(find).collect();
    for name in problems.iter().filter_map(|problem| problem.key.as_ref()) {
        entries.remove(name);
    }
    problems
}

/// An error about this value would quote the secret, and the swallowed key is not set.
pub(super) fn joined_lines(entry: &Entry) -> Option<Problem> {
    let (name, text) = (&entry.name, entry.value.text());
    let has_key = |key: &&str| text.split(key).skip(1).any(|after| after.trim_start().starts_with(['=', ':']));
    let swallowed = names().filter(|key| Secret::is_key(key)).chain(RESTRICTIONS).find(has_key)?;
    // The options of a JAAS entry have such names, and so may a variable of other software.
    (!name.ends_with("sasl.jaas.config") && (kafka::is_known(name) || name == "security.protocol")).then(|| {
        let help = "put each key on its own line, with no backslash at the end of the previous one";
        entry.key_problem(Severity::Error, format!("the value of {name} contains the key {swallowed}"), help)
    })
}

fn of_an_image(entry: &Entry, entries: &Entries) -> Option<Problem> {
    let (name, text) = (&entry.name, entry.value.text());
    let refused = |help: String| {
        Some(entry.key_problem(Severity::Error, format!("{name} is read only by the scripts of a Kafka image"), help))
    };
    if text.is_empty() {
        return None;
    }
    if let Some((_, key)) = OF_CONFLUENT.iter().find(|(known, _)| known == name) {
        let unused = entry.key_problem(Severity::NoEffect, format!("{name} has no effect"), "remove it");
        return if entries.contains_key(*key) { Some(unused) } else { refused(format!("set {key}")) };
    }
    let Origin::Variable(variable) = &entry.origin else { return None };
    if let Some(key) = name.strip_prefix("cfg.") {
        let is_default = |item: &str| item.trim().split_once(':').is_some_and(|(name, protocol)| name == protocol);
        let is_secure = |item: &str| ["SSL", "SASL"].iter().any(|word| item.to_ascii_uppercase().contains(word));
        let is_about_security = if key.contains("listeners") || key.contains("security.") {
            text.split(',').any(|item| is_secure(item) && !is_default(item))
        } else {
            Settings::key_of(key).is_some()
                || ["authorizer.", "allow.everyone.", "super.users"].iter().any(|one| key.starts_with(one))
        };
        let is_also_set = entries.get(key).is_some_and(|own| own.value.text() == text);
        return (is_about_security && !is_also_set).then(|| refused("remove CFG_ from the variable's name".into()))?;
    }
    // `KAFKA_TLS_LISTENER_CLIENT_AUTH` is for one listener.
    let is_client_auth = variable.starts_with("KAFKA_TLS_") && variable.ends_with("_CLIENT_AUTH");
    let variable = if is_client_auth { "KAFKA_TLS_CLIENT_AUTH" } else { variable };
    let (_, key) = OF_BITNAMI.iter().find(|(known, _)| *known == variable)?;
    let is_applied = |own: &Entry| own.name.ends_with(key) && (!is_client_auth || own.value.text() == text);
    (text != "none" && !entries.values().any(is_applied))
        .then(|| refused(format!("set {key} as in docs/security.md")))?
}

/// Unknown keys are otherwise ignored, as in Kafka.
fn misspelled(entry: &Entry, entries: &Entries) -> Option<Problem> {
    let name = &entry.name;
    let is_unknown =
        if name.starts_with(LISTENER_PREFIX) { Settings::key_of(name).is_none() } else { !kafka::is_known(name) };
    // `listeners.name.` and `listener.` are misspelled prefixes. Others, such as `zookeeper.`, are for other software.
    let has_prefix = name.split('.').next().is_some_and(|word| is_near(word, "listener"));
    let ends = name.match_indices('.').map(|(dot, _)| &name[dot + 1..]).filter(|_| has_prefix);
    let mut candidates = std::iter::once(name.as_str()).chain(ends).filter(|_| is_unknown);
    let meant = candidates.find_map(|written| RESTRICTIONS.into_iter().find(|key| is_near(written, key)))?;
    let is_also_set = entries.get(meant).is_some_and(|own| own.value.text() == entry.value.text());
    let help = format!("write {meant}, or {LISTENER_PREFIX}LISTENER.{meant} for one listener");
    let help = if Settings::key_of(meant).is_some() { help } else { format!("did you mean \"{meant}\"?") };
    (!is_also_set).then(|| entry.key_problem(Severity::Error, format!("unknown key {name:?}"), help))
}

/// Checks the listeners of a node. `settings` has the entries of TLS and SASL, and `entries` the others.
pub(crate) fn in_listeners(
    config: &Config,
    keys: &ListenerKeys,
    entries: &Entries,
    settings: &Entries,
) -> Vec<Problem> {
    let mut used: Vec<String> = config.listeners().map(|one| one.name).collect();
    used.extend(
        config
            .controller_listener_names
            .iter()
            .filter(|name| config.listeners().all(|own| own.name != **name))
            .cloned(),
    );
    let mut problems: Vec<_> =
        settings.values().filter_map(|entry| stray_setting(entry, config, keys, &used)).collect();
    for name in without_protocol(config, keys, settings, &used) {
        let message = format!("the listener {name} has no security protocol, and this node has security settings");
        let help = format!("check its spelling in {PROTOCOL_MAP}; if it is to be open, add {name}:PLAINTEXT there");
        problems.push(about(entries, PROTOCOL_MAP, Severity::Error, message, help));
    }
    if let Some(name) = open_quorum_listener(config) {
        let message = format!("the voters' listener {name} would also serve clients, without authentication");
        problems.push(about(
            entries,
            "listeners",
            Severity::Error,
            message,
            format!("set controller.listener.names={name}"),
        ));
    }
    problems
}

fn prefix_of(listener: &str) -> String {
    format!("{LISTENER_PREFIX}{}.", listener.to_ascii_lowercase())
}

/// A node without any security may leave its listeners out of the map.
fn without_protocol<'a>(
    config: &Config,
    keys: &ListenerKeys,
    settings: &Entries,
    used: &'a [String],
) -> Vec<&'a String> {
    let (security, map) = (&config.security, &keys.protocols);
    let is_unused = |name: &String| !used.contains(name) && Protocol::named(name).is_none();
    let has_unused_entry = map.iter().any(|(name, protocol)| *protocol != Protocol::Plaintext && is_unused(name));
    let authenticates = |name: &str| ["keystore", "jaas", "mechanisms"].iter().any(|word| name.contains(word));
    let mut set = settings.values().filter(|entry| !entry.value.text().is_empty()).map(|entry| &entry.name);
    let has_logins = has_unused_entry
        || !security.protocols.is_empty()
        || !security.jaas_file.is_empty()
        || set.clone().any(|name| authenticates(name));
    let is_plaintext_meant =
        !has_unused_entry && !set.any(|name| name.starts_with(&prefix_of(Protocol::Plaintext.name())));
    let is_missing = |name: &&String| match Protocol::named(name) {
        _ if map.contains_key(*name) => false,
        Some(Protocol::Plaintext) => !is_plaintext_meant,
        Some(_) => false,
        // Kafka's default for a node that has only PLAINTEXT.
        None if map.is_empty() && security.protocols.is_empty() && config.controller_listener_names.contains(name) => {
            false
        }
        None => has_logins || security.has_authorizer,
    };
    used.iter().filter(is_missing).collect()
}

/// A listener that exists for the quorum, and would be a way around the logins of the others.
fn open_quorum_listener(config: &Config) -> Option<String> {
    let is_open = |name: &str| {
        let needs_certificate =
            config.tls_of(name).ok().flatten().is_some_and(|tls| tls.client_auth == ClientAuth::Required);
        !config.security.protocol(name).has_sasl() && !needs_certificate
    };
    let voter = config.voters.iter().find(|voter| voter.id == config.node_id)?;
    let has_port = |one: &&Listener| voter.endpoint.port != 0 && one.advertised().port == voter.endpoint.port;
    let name = &config.more_listeners.iter().find(has_port)?.name;
    let is_secured = config.listeners().any(|one| !is_open(&one.name));
    (is_secured && is_open(name) && !config.controller_listener_names.contains(name)).then(|| name.clone())
}

/// A file that several nodes share has settings for listeners that this one lacks, so most are only warnings.
fn stray_setting(entry: &Entry, config: &Config, keys: &ListenerKeys, used: &[String]) -> Option<Problem> {
    let (name, key) = (&entry.name, Settings::key_of(&entry.name)?);
    let written = name.strip_prefix(LISTENER_PREFIX)?.strip_suffix(key)?.trim_end_matches('.');
    if used.iter().any(|listener| name.starts_with(&prefix_of(listener))) {
        return None;
    }
    let written = written.trim_end_matches(".oauthbearer").to_ascii_uppercase();
    let lacks_it = |listener: &&String| {
        let (protocol, own) =
            (config.security.protocol(listener), config.security.settings.scope(Some(listener), None).get(key));
        let applies = if key.starts_with("ssl.") { protocol.has_tls() } else { protocol.has_sasl() };
        applies && own.is_none_or(|own| own.key == key && own.value != entry.value.text())
    };
    let meant = used.iter().filter(|listener| is_near(&written, listener)).find(lacks_it);
    let message = format!("{name} has no effect, because this node has no such listener");
    Some(match meant.filter(|_| RESTRICTIONS.contains(&key) && !keys.protocols.contains_key(&written)) {
        Some(meant) => {
            entry.key_problem(Severity::Error, message, format!("write {}{key}, or remove it", prefix_of(meant)))
        }
        None => entry.key_problem(Severity::Warning, message, "check the name of the listener"),
    })
}
