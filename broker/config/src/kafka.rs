//! Kafka's keys that are not in our table: alternative names, keys without effect, and keys that are refused.
//!
//! A key that only tunes Kafka is accepted with a warning. A key that asks for a protection which this broker lacks is
//! refused, because the operator would rely on it.

use std::fmt::Write;

use roles::controller::CLEANER_RATE;

use crate::entries::{Entries, Entry, Origin, Value};
use crate::keys::{Key, keys};
use crate::problem::{Problem, Severity};
use crate::{Config, VOID, added, groups, node, security, transactions};

/// How one of Kafka's keys is treated.
#[derive(Clone, Copy)]
enum Meaning {
    /// Another name for this key, in a unit that is so many times larger.
    Alias(&'static str, i64),
    /// Another name for this key, from this number on. Any other value, such as -1 for no limit, has no effect.
    AliasFrom(&'static str, i64),
    NoEffect,
    /// No effect, and what to do instead.
    Replaced(&'static str),
    /// Any value but this one is refused, with this remedy.
    Only(&'static str, &'static str),
    /// Any value is refused, with this remedy.
    Refused(&'static str),
}

use Meaning::{Alias, AliasFrom, NoEffect, Only, Refused, Replaced};

const MINUTE: i64 = 60 * 1000;
const HOUR: i64 = 60 * MINUTE;

const UNKNOWN_PROTECTION: &str = "check its spelling in the keys of TLS and SASL, or remove it";
const NO_TOKENS: &str = "delegation tokens are not supported: remove the key, and use SCRAM or OAUTHBEARER";
const NO_PLUGINS: &str = "Java classes cannot be loaded: remove the key";
const ALWAYS_ON: &str = "this cannot be turned off: remove the key";
const USE_LISTENERS: &str = "set the host and port in `listeners`";
const USE_ADVERTISED: &str = "set the host and port in `advertised.listeners`";
const SET_DYNAMICALLY: &str = "set it on the running cluster, for example with `kafka-configs`";
const USE_THROTTLE: &str = "set it on the running cluster, for example with `broker reassign start --throttle`";

/// A name that ends with a dot is a prefix. Among aliases of one key, the first has priority, as in Kafka.
const KEYS: &[(&str, Meaning)] = &[
    ("log.retention.minutes", Alias("log.retention.ms", MINUTE)),
    ("log.retention.hours", Alias("log.retention.ms", HOUR)),
    ("log.roll.hours", Alias("log.roll.ms", HOUR)),
    ("log.roll.jitter.hours", Alias("log.roll.jitter.ms", HOUR)),
    ("log.dir", Alias("log.dirs", 1)),
    ("broker.id", Alias("node.id", 1)),
    ("queued.max.request.bytes", AliasFrom("memory.budget.bytes", 64 << 10)),
    ("metric.reporters", Replaced("`metrics.listener` serves metrics to Prometheus")),
    ("log.message.format.version", Replaced("the only record format is that of Kafka 0.11 and later")),
    ("inter.broker.protocol.version", Replaced("`broker features` shows and raises metadata.version")),
    ("host.name", Replaced(USE_LISTENERS)),
    ("port", Replaced(USE_LISTENERS)),
    ("advertised.host.name", Replaced(USE_ADVERTISED)),
    ("advertised.port", Replaced(USE_ADVERTISED)),
    ("leader.replication.throttled.rate", Replaced(USE_THROTTLE)),
    ("follower.replication.throttled.rate", Replaced(USE_THROTTLE)),
    ("replica.alter.log.dirs.io.max.bytes.per.second", Replaced(SET_DYNAMICALLY)),
    ("ssl.", Refused(UNKNOWN_PROTECTION)),
    ("sasl.", Refused(UNKNOWN_PROTECTION)),
    ("delegation.token.secret.key", Refused(NO_TOKENS)),
    (
        "principal.builder.class",
        Only("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder", NO_PLUGINS),
    ),
    ("cordoned.log.dirs", Only("", "log directories cannot be cordoned: remove the key, and see `broker reassign`")),
    ("group.streams.topology.description.plugin.class", Refused(NO_PLUGINS)),
    ("security.providers", Refused(NO_PLUGINS)),
    ("alter.config.policy.class.name", Refused(NO_PLUGINS)),
    ("create.topic.policy.class.name", Refused(NO_PLUGINS)),
    ("client.quota.callback.class", Refused(NO_PLUGINS)),
    ("controlled.shutdown.enable", Only("true", ALWAYS_ON)),
    ("log.cleaner.enable", Only("true", ALWAYS_ON)),
    (
        "zookeeper.connect",
        Refused("there is no ZooKeeper: remove the key, and name the controllers in `controller.quorum.voters`"),
    ),
];

/// Keys of the table that are only checked, and reported by DescribeConfigs.
const STORED_ONLY: [&str; 3] = ["log.cleaner.threads", "log.preallocate", "log.roll.jitter.ms"];

fn without_effect() -> impl Iterator<Item = &'static str> {
    [node::NO_EFFECT, groups::NO_EFFECT, transactions::NO_EFFECT].into_iter().flatten().copied()
}

fn meaning(name: &str) -> Option<Meaning> {
    // `listener.name.internal.ssl.keystore.location` and `listener.name.internal.plain.sasl.jaas.config`.
    if name.starts_with("listener.name.") {
        let mut suffixes = name.match_indices('.').skip(2).map(|(dot, _)| &name[dot + 1..]);
        let refused = suffixes.find_map(|suffix| listed(suffix).filter(|one| matches!(one, Refused(_) | Only(..))));
        return refused.or(Some(NoEffect));
    }
    listed(name)
}

fn listed(name: &str) -> Option<Meaning> {
    let matches = |known: &str| known == name || known.ends_with('.') && name.starts_with(known);
    let special = KEYS.iter().find(|(known, _)| matches(known)).map(|(_, meaning)| *meaning);
    // Some keys of TLS and SASL are known to be harmless.
    let special =
        special.filter(|meaning| !(matches!(meaning, Refused(UNKNOWN_PROTECTION)) && without_effect().any(matches)));
    special.or_else(|| without_effect().any(matches).then_some(NoEffect))
}

/// The key of the table that `name` sets: `log.retention.ms` for `log.retention.hours`. Any other name is unchanged.
pub fn canonical_name(name: &str) -> &str {
    match listed(name) {
        Some(Alias(ours, _) | AliasFrom(ours, _)) => ours,
        _ => name,
    }
}

/// Kafka's keys that are not in the table but have a value on a node with `config`: alternative names, in their own
/// unit if the value is a whole number of it, and keys with a fixed value.
pub fn derived_keys(config: &Config) -> impl Iterator<Item = (&'static str, Option<String>)> {
    let value = |key| Key::named(key)?.value(config);
    let scaled = move |key, unit: i64| {
        let number: i64 = value(key)?.parse().ok()?;
        (number < 0 || number % unit == 0).then(|| if number < 0 { number } else { number / unit }.to_string())
    };
    KEYS.iter().filter_map(move |(name, meaning)| match *meaning {
        Alias(ours, 1) | AliasFrom(ours, _) => Some((*name, value(ours))),
        Alias(ours, unit) => Some((*name, scaled(ours, unit))),
        Only(allowed, _) => Some((*name, Some(allowed.into()))),
        NoEffect | Replaced(_) | Refused(_) => None,
    })
}

/// True for the keys of the table and for all of Kafka's that are listed here.
pub(crate) fn is_known(name: &str) -> bool {
    Key::named(name).is_some()
        || security::Settings::key_of(name).is_some()
        || meaning(name).is_some()
        || name.starts_with(crate::sources::providers::ALIASES)
}

/// Leaves only keys of the table in `entries`: aliases are renamed, and all other keys are removed and reported.
pub(crate) fn translate(entries: &mut Entries) -> Vec<Problem> {
    let mut others: Vec<Entry> =
        entries.extract_if(.., |name, _| Key::named(name).is_none()).map(|one| one.1).collect();
    others.sort_by_key(|entry| KEYS.iter().position(|(name, _)| *name == entry.name));
    let mut problems: Vec<Problem> = others.iter().filter_map(|entry| translate_one(entry, entries)).collect();
    for (key, entry) in STORED_ONLY.into_iter().filter_map(|name| Some((Key::named(name)?, entries.get(name)?))) {
        if key.value(&VOID).as_deref() != Some(entry.value.text()) {
            problems.push(entry.key_problem(Severity::NoEffect, format!("{} has no effect", entry.name), "remove it"));
        }
    }
    problems.extend(added::check(entries));
    if let Some(Entry { value: value @ (Value::Untyped(_) | Value::Fraction(_)), .. }) = entries.get_mut(CLEANER_RATE)
        && let (None, Ok(number)) = (value.integer(), value.text().parse::<f64>())
    {
        *value = Value::Integer((number as i64).to_string());
    }
    problems
}

fn translate_one(entry: &Entry, entries: &mut Entries) -> Option<Problem> {
    let (name, text) = (&entry.name, entry.value.text());
    let Some(meaning) = meaning(name) else { return Some(unknown(entry)) };
    let no_effect = |severity, help: &str| Some(entry.key_problem(severity, format!("{name} has no effect"), help));
    match meaning {
        Alias(ours, unit) => rename(entry, ours, unit, entries),
        AliasFrom(ours, min) if entry.value.integer().is_some_and(|value| min <= value) => {
            rename(entry, ours, 1, entries)
        }
        Replaced(help) => no_effect(Severity::Warning, help),
        Only(allowed, _) if text.eq_ignore_ascii_case(allowed) => None,
        Only(allowed, help) if !text.is_empty() => {
            Some(entry.problem(Severity::Error, format!("{name} can only be {allowed}"), help))
        }
        Refused(help) if !text.is_empty() => {
            Some(entry.key_problem(Severity::Error, format!("{name} is not supported"), help))
        }
        NoEffect | AliasFrom(..) | Only(..) | Refused(_) => no_effect(Severity::NoEffect, "remove it"),
    }
}

fn rename(entry: &Entry, ours: &str, unit: i64, entries: &mut Entries) -> Option<Problem> {
    let name = &entry.name;
    if let Some(winner) = entries.get(ours) {
        let message = format!("{name} has no effect, because {} is also set", winner.name);
        return Some(entry.key_problem(Severity::Warning, message, "remove one of the two"));
    }
    // A negative time means "no limit" in every unit.
    let scaled = entry.value.integer().and_then(|count| if count < 0 { Some(-1) } else { count.checked_mul(unit) });
    let value = match scaled {
        _ if unit == 1 => entry.value.clone(),
        Some(milliseconds) => Value::Integer(milliseconds.to_string()),
        None => {
            let message = format!("{name} takes a whole number, not {:?}", entry.value.text());
            return Some(entry.problem(Severity::Error, message, format!("write digits only, or use {ours}")));
        }
    };
    entries.insert(ours.into(), Entry { value, ..entry.clone() });
    None
}

fn unknown(entry: &Entry) -> Problem {
    let name = &entry.name;
    let lowercase = name.to_lowercase();
    if is_known(&lowercase) {
        let help = format!("keys are case-sensitive: write {lowercase}");
        return entry.key_problem(Severity::Error, format!("unknown key {name:?}"), help);
    }
    let known = keys().map(|key| key.name).chain(KEYS.iter().map(|(name, _)| *name)).chain(without_effect());
    let known = known.chain(security::names());
    let distance_max = |known: &str| 2 + known.len() / 4;
    let nearest = known
        .filter(|known| !known.ends_with('.') && known.len().abs_diff(name.len()) <= distance_max(known))
        .map(|known| (strsim::osa_distance(&lowercase, known), known))
        .filter(|(distance, known)| *distance <= distance_max(known))
        .min();
    let help = match (nearest, &entry.origin) {
        (_, Origin::Variable(_)) if name.starts_with("cfg.") => "remove CFG_ from the variable's name".into(),
        (Some((_, nearest)), _) => format!("did you mean \"{nearest}\"? `broker config describe` lists every key"),
        (None, _) => "remove it; `broker config describe` lists every key".into(),
    };
    if entry.may_be_unknown() {
        entry.key_problem(Severity::Warning, format!("unknown key {name:?} is ignored"), help)
    } else {
        entry.key_problem(Severity::Error, format!("unknown key {name:?}"), help)
    }
}

/// The sections of docs/configuration.md about these keys.
pub(crate) fn markdown() -> String {
    let code = |name: &str| format!("`{name}{}`", if name.ends_with('.') { "*" } else { "" });
    let (mut aliases, mut replaced, mut refused) = (String::new(), String::new(), String::new());
    for (name, meaning) in KEYS {
        let name = code(name);
        let _ = match meaning {
            Alias(ours, _) => writeln!(aliases, "| {name} | `{ours}` |"),
            AliasFrom(ours, min) => writeln!(aliases, "| {name} | `{ours}`; no effect below {min} |"),
            NoEffect => writeln!(replaced, "| {name} | |"),
            Replaced(help) => writeln!(replaced, "| {name} | {help} |"),
            Only(allowed, help) => writeln!(refused, "| {name}, unless it is `{allowed}` | {help} |"),
            Refused(help) => writeln!(refused, "| {name} | {help} |"),
        };
    }
    let without_effect = STORED_ONLY.into_iter().chain(without_effect()).map(code).collect::<Vec<_>>().join(", ");
    format!(
        "\n## Limits of one listener\n\n\
         `listener.name.NAME.max.connections` and `listener.name.NAME.max.connection.creation.rate`, with the name in \
         lower case, apply in addition to the node's limits. As in Kafka, further connections wait, also those of \
         other nodes, so give clients a listener of their own. The keys cannot be changed on a running node.\n\
         \n## Alternative names\n\n\
         As in Kafka, the key in the second column has priority, whichever source sets it, and minutes have priority \
         over hours.\n\n\
         | Kafka's key | Sets |\n|---|---|\n{aliases}\
         \n## Keys without effect\n\n\
         A node starts with these keys of Kafka, and logs a warning that names them.\n\n\
         {without_effect}.\n\n\
         | Key without effect | Instead |\n|---|---|\n{replaced}\
         \n## Keys that are refused\n\n\
         These ask for a protection or a behaviour that this broker lacks, so a node does not start with them, unless \
         their value is empty. The same holds with the prefix `listener.name.NAME.`. Of `ssl.*` and `sasl.*`, only \
         keys that this page does not list are refused.\n\n\
         | Key | Reason |\n|---|---|\n{refused}"
    )
}
