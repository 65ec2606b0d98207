//! Reads a properties file. Its keys show whether it is that of a server, a producer or a consumer.

use config::keys::Key;
use config::{Config, Severity, canonical_name};
use model::sorted::{SortedMap, SortedSet};

use super::{ImportError, Input, Line, some_of, spring};
use crate::cluster::{ConfigValue, configure};
use crate::nested::ConfigTable;
use crate::properties::{Client, Form};

pub(super) const EXPECTED: &str = "give server.properties, a client's properties or the output of kafka-topics \
    --describe; docs/own-cluster.md lists the other files";

/// The keys of a server that decide what a failure costs. Sizes and limits do not, at a scenario's low rates.
const SERVER_KEYS: &str = "auto.leader.rebalance.enable broker.heartbeat.interval.ms broker.session.timeout.ms \
    controller.quorum.election.timeout.ms controller.quorum.fetch.timeout.ms default.replication.factor \
    group.consumer.heartbeat.interval.ms group.consumer.session.timeout.ms group.consumer.min.heartbeat.interval.ms \
    group.consumer.max.heartbeat.interval.ms group.consumer.min.session.timeout.ms \
    group.consumer.max.session.timeout.ms group.initial.rebalance.delay.ms group.max.session.timeout.ms \
    group.min.session.timeout.ms leader.imbalance.check.interval.seconds log.cleanup.policy \
    log.flush.interval.messages log.flush.interval.ms log.retention.bytes log.retention.check.interval.ms \
    log.retention.ms log.roll.ms min.insync.replicas num.partitions offsets.retention.minutes \
    offsets.topic.replication.factor producer.id.expiration.ms replica.fetch.wait.max.ms replica.lag.time.max.ms \
    replica.selector.class request.timeout.ms transaction.state.log.min.isr \
    transaction.state.log.replication.factor unclean.leader.election.enable";

/// Only a server has these, besides the keys above.
const IDENTITY: &str = "node.id process.roles broker.rack listeners log.dirs zookeeper.connect \
    controller.quorum.voters controller.quorum.bootstrap.servers";

/// The names that librdkafka has for Java's.
const ALIASES: [(&str, &str); 7] = [
    ("request.required.acks", "acks"),
    ("message.timeout.ms", "delivery.timeout.ms"),
    ("queue.buffering.max.ms", "linger.ms"),
    ("message.send.max.retries", "retries"),
    ("max.in.flight", "max.in.flight.requests.per.connection"),
    ("compression.codec", "compression.type"),
    ("fetch.wait.max.ms", "fetch.max.wait.ms"),
];

/// A channel of Quarkus that writes to Kafka. Its name follows.
const OUTGOING: &str = "mp.messaging.outgoing.";

const NAMED_MAX: usize = 25;

pub(super) type Entries<'a> = SortedMap<String, (Line<'a>, String)>;

pub(super) struct ServerFile<'a> {
    pub(super) name: &'a str,
    pub(super) id: Option<u32>,
    pub(super) is_broker: bool,
    pub(super) is_controller: bool,
    pub(super) rack: Option<String>,
    pub(super) voters: SortedSet<u32>,
    /// The number of `controller.quorum.bootstrap.servers`, which have no ids.
    pub(super) quorum_size: usize,
    pub(super) has_zookeeper: bool,
    pub(super) config: ConfigTable,
    /// A running broker has reported all of its settings.
    is_whole: bool,
}

pub(super) struct ClientFile<'a> {
    pub(super) name: &'a str,
    pub(super) client: Client,
    pub(super) config: ConfigTable,
    pub(super) lines: SortedMap<&'static str, Line<'a>>,
}

/// Whether the text is YAML or JSON, and no list of properties.
pub(super) fn is_structured(text: &str) -> bool {
    config::properties(text).into_iter().any(|(position, name, value)| {
        // A property may be written with a colon too, but its name has dots.
        let opens_mapping = value.is_empty() || value.starts_with('{') && !name.contains('.');
        name.starts_with(['{', '[']) || opens_mapping && text[position..].starts_with(&format!("{name}:"))
    })
}

pub(super) fn read<'a>(file: &'a str, text: &str, input: &mut Input<'a>) -> Result<(), ImportError> {
    match read_entries(file, entries(Line(file, 1), text)?, input)? {
        true => Ok(()),
        false => Err(Line(file, 1).error("the file has no key of a Kafka server or client", EXPECTED)),
    }
}

fn is_of(client: Client, name: &str) -> bool {
    client_name(client, name).is_some_and(|name| client.property(&name).is_some())
}

pub(super) fn is_of_server(entries: &Entries<'_>) -> bool {
    entries.keys().any(|name| (is_in(SERVER_KEYS, name) || is_in(IDENTITY, name)) && !is_of(Client::Producer, name))
}

pub(super) fn read_server<'a>(
    file: &'a str,
    mut entries: Entries<'a>,
    input: &mut Input<'a>,
) -> Result<(), ImportError> {
    input.servers.push(server(file, &mut entries, &mut input.notes)?);
    note_unused(file, &entries, &mut input.notes);
    Ok(())
}

/// The settings that a running broker has reported: all of them, or only the dynamic ones.
pub(super) fn read_live_server<'a>(
    file: &'a str,
    mut entries: Entries<'a>,
    is_whole: bool,
    input: &mut Input<'a>,
) -> Result<(), ImportError> {
    let server = ServerFile { is_whole, ..server(file, &mut entries, &mut input.notes)? };
    input.dynamic.push(server);
    Ok(())
}

/// What a running broker has reported replaces its file.
pub(super) fn apply_dynamic(input: &mut Input<'_>) {
    let (whole, dynamic): (Vec<_>, Vec<_>) = input.dynamic.drain(..).partition(|server| server.is_whole);
    for live in whole {
        match input.servers.iter_mut().find(|server| server.id == live.id) {
            Some(server) => server.config.extend(live.config),
            None => input.servers.insert(0, live),
        }
    }
    for live in dynamic {
        input.servers.iter_mut().for_each(|server| server.config.extend(live.config.clone()));
        if input.servers.is_empty() {
            input.servers.push(live);
        }
    }
}

/// False if they are not about Kafka.
pub(super) fn read_entries<'a>(
    file: &'a str,
    mut entries: Entries<'a>,
    input: &mut Input<'a>,
) -> Result<bool, ImportError> {
    if is_of_server(&entries) {
        return read_server(file, entries, input).map(|()| true);
    }
    let has_own = |client, other, marker| {
        entries.keys().any(|name| {
            is_of(client, name) && !is_of(other, name)
                || name.replace('-', ".").ends_with(marker)
                || client == Client::Producer && name.starts_with(OUTGOING)
        })
    };
    let kinds = [
        (Client::Producer, has_own(Client::Producer, Client::Consumer, ".serializer")),
        (Client::Consumer, has_own(Client::Consumer, Client::Producer, ".deserializer")),
    ];
    let is_shared = kinds.iter().all(|(_, is_it)| !is_it);
    let is_common = |name: &String| {
        is_of(Client::Producer, name)
            || ["bootstrap", "sasl.", "ssl.", "security.protocol", "transactional.id", "processing.guarantee"]
                .iter()
                .any(|part| name.contains(part))
    };
    if is_shared && !entries.keys().any(is_common) {
        return Ok(false);
    }
    for (client, _) in kinds.into_iter().filter(|(_, is_it)| *is_it || is_shared) {
        let read = client_file(file, client, &entries, &mut input.notes)?;
        input.clients.extend(Some(read).filter(|read| !is_shared || !read.config.is_empty()));
    }
    entries.retain(|name, _| !Client::ALL.iter().any(|client| is_of(*client, name)));
    let is_transactional = |(name, (_, value)): (&String, &(Line<'_>, String))| {
        let name = name.replace('-', ".");
        name.ends_with("transactional.id")
            || name.ends_with("transaction.id.prefix")
            || name.ends_with("processing.guarantee") && value.starts_with("exactly_once")
    };
    if entries.iter().any(is_transactional) {
        input.notes.push(format!(
            "CHECK: {file} uses transactions, but its clients are simulated without them. Add a [[pipelines]] that \
             reads its input topic and writes its output topic."
        ));
    }
    note_unused(file, &entries, &mut input.notes);
    Ok(true)
}

fn note_unused(file: &str, entries: &Entries<'_>, notes: &mut Vec<String>) {
    // A password on a line of its own looks like a key.
    let is_plain =
        |name: &str| name.contains('.') && name.bytes().all(|byte| byte.is_ascii_lowercase() || b".-_".contains(&byte));
    let mut unused = Vec::from_iter(entries.iter().filter(|(name, _)| !is_in(IDENTITY, name) || *name == "log.dirs"));
    unused.sort_by_key(|(_, (Line(_, line), _))| *line);
    let unused =
        unused.into_iter().map(
            |(name, (Line(_, line), value))| {
                if is_plain(name) && !value.is_empty() { name.clone() } else { format!("line {line}") }
            },
        );
    let unused = some_of(unused, NAMED_MAX);
    // The files of a cluster's brokers have the same keys.
    if !unused.is_empty() && !notes.iter().any(|note| note.ends_with(&format!(": {unused}."))) {
        notes.push(format!("Not used from {file}: {unused}."));
    }
}

fn is_in(list: &str, name: &str) -> bool {
    let name = canonical_name(name);
    list.split(' ').any(|known| known == name)
}

/// The property that an environment variable of Kafka's container images, or of Spring Boot, stands for.
pub(super) fn variable_name(variable: &str) -> Option<String> {
    let own = variable.strip_prefix("KAFKA_CFG_").or(variable.strip_prefix(config::ENVIRONMENT_PREFIX));
    Some(own.or(variable.starts_with("SPRING_KAFKA_").then_some(variable))?.to_lowercase().replace('_', "."))
}

/// The last entry of each key. `line` is where the text begins.
pub(super) fn entries<'a>(mut line: Line<'a>, text: &str) -> Result<Entries<'a>, ImportError> {
    let (mut entries, mut seen) = (Entries::new(), 0);
    for (position, name, value) in config::properties(text) {
        line.1 += text[seen..position].matches('\n').count();
        seen = position;
        if name.starts_with(['<', '"']) {
            return Err(line.error("this looks like XML or TOML", "write one key=value on each line, as Kafka does"));
        }
        // The variables of Kafka's container images.
        let (name, value) = match value.split_once('=').filter(|_| ["export", "-"].contains(&name.as_str())) {
            Some((name, value)) => (name.to_owned(), value.to_owned()),
            None => (name, value),
        };
        let (name, value) = match variable_name(&name) {
            Some(name) => (name, value.trim_matches(['"', '\'']).to_owned()),
            None => (name, value),
        };
        if canonical_name(&name) == "node.id" && entries.get(&name).is_some_and(|(_, earlier)| *earlier != value) {
            return Err(
                line.error(format!("{name} is set again"), "give each node's properties as a file of their own")
            );
        }
        entries.insert(name, (line, value));
    }
    Ok(entries)
}

/// None for a placeholder of a config provider or a template, unless it has a default, as `${N:2}` of Spring and
/// `${N:-2}` of Compose have.
fn resolved<'v>(name: &str, Line(file, line): Line<'_>, value: &'v str, notes: &mut Vec<String>) -> Option<&'v str> {
    if !(value.starts_with('$') || value.contains("${") || value.contains("{{")) {
        return Some(value);
    }
    let inner = value.strip_prefix("${").and_then(|rest| rest.strip_suffix('}')?.split_once(':'));
    // Spring's default for `acks` may be -1 itself.
    let default = inner.map(|(_, text)| text.strip_prefix('-').filter(|_| name != "acks").unwrap_or(text));
    let default = default.filter(|text| text.parse::<u64>().is_ok() || ["true", "false", "all"].contains(text));
    let outcome = if default.is_some() { "its default is used" } else { "is left out" };
    notes.push(format!("CHECK: {name} is a placeholder at {file}:{line}, and {outcome}."));
    default
}

fn not_simulated(name: &str, Line(file, line): Line<'_>) -> String {
    format!("CHECK: the value of {name} at {file}:{line} is not simulated, so the default is used.")
}

/// Removes the entries that it copies.
fn server<'a>(
    file: &'a str,
    entries: &mut Entries<'a>,
    notes: &mut Vec<String>,
) -> Result<ServerFile<'a>, ImportError> {
    let is_read = |name: &str| is_in(SERVER_KEYS, name) || is_in("node.id process.roles broker.rack", name);
    entries.retain(|name, (line, value)| {
        if is_read(name) {
            *value = resolved(name, *line, value, notes).unwrap_or_default().into();
        }
        !is_read(name) || !value.is_empty()
    });
    let invalid = |line: &Line<'_>, name: &str| {
        let help = "write it without quotes, a unit or a comment after it; docs/configuration.md has its values";
        line.error(format!("this value of {name} is not supported"), help)
    };
    let mut config = ConfigTable::new();
    for (name, (line, text)) in entries.extract_if(.., |name, _| is_in(SERVER_KEYS, name)) {
        let value = ConfigValue::of_text(&text);
        if configure(&mut Config::default(), [(&name, &value)])
            .iter()
            .any(|problem| problem.severity == Severity::Error)
        {
            if name == "replica.selector.class" {
                notes.push(not_simulated(&name, line));
                continue;
            }
            return Err(invalid(&line, &name));
        }
        config.insert(name, value);
    }
    // Of several names for one key, Kafka uses the finest unit.
    let mut node = Config::default();
    configure(&mut node, &config);
    let keys = config.keys().filter_map(|name| Key::named(canonical_name(name)));
    let config = keys.filter_map(|key| Some((key.name.to_owned(), ConfigValue::of_text(&key.value(&node)?)))).collect();

    let value = |name: &str| entries.get(name).map(|(_, value)| value.as_str());
    let id = match entries.get("node.id").or(entries.get("broker.id")).filter(|(_, id)| id != "-1") {
        Some((line, id)) => Some(id.parse().map_err(|_| invalid(line, "node.id"))?),
        None => None,
    };
    let mut voters = SortedSet::new();
    if let Some((line, list)) = entries.get("controller.quorum.voters").filter(|(_, list)| list.contains('@')) {
        let ids = list.split(',').map(|voter| voter.split_once('@')?.0.trim().parse().ok());
        voters = ids.collect::<Option<_>>().ok_or_else(|| invalid(line, "controller.quorum.voters"))?;
    }
    if let Some((line, _)) = entries.get("broker.rack").filter(|(_, rack)| !is_name(rack)) {
        return Err(invalid(line, "broker.rack"));
    }
    let roles = value("process.roles").unwrap_or("broker").to_lowercase();
    Ok(ServerFile {
        name: file,
        id,
        is_broker: roles.contains("broker"),
        is_controller: roles.contains("controller"),
        rack: value("broker.rack").map(String::from),
        voters,
        quorum_size: value("controller.quorum.bootstrap.servers").map_or(0, |list| list.split(',').count()),
        has_zookeeper: value("zookeeper.connect").is_some() && value("process.roles").is_none(),
        config,
        is_whole: false,
    })
}

/// A name is copied, so it must not have swallowed the next line or a comment.
pub(super) fn is_name(text: &str) -> bool {
    text.len() < 250 && !text.contains(['=', '#', '"']) && !text.contains(char::is_control) && !text.contains(" and ")
}

/// Java's name, without the prefixes of Kafka Connect, Kafka Streams, Spring Boot and Quarkus. None if it is for the
/// other kind.
fn client_name(client: Client, name: &str) -> Option<String> {
    let of_channel = |direction, kind| Some(format!("{kind}.{}", name.strip_prefix(direction)?.split_once('.')?.1));
    let own =
        spring::name(name).or(of_channel(OUTGOING, "producer")).or(of_channel("mp.messaging.incoming.", "consumer"));
    let name = match own.as_deref().unwrap_or(name.strip_prefix("kafka.").unwrap_or(name)) {
        name if let Some(rest) = name.strip_prefix("producer.") => (client == Client::Producer).then_some(rest)?,
        name if let Some(rest) = name.strip_prefix("consumer.") => (client == Client::Consumer).then_some(rest)?,
        name => name,
    };
    Some(ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name, |(_, java)| java).to_owned())
}

fn client_file<'a>(
    file: &'a str,
    client: Client,
    entries: &Entries<'a>,
    notes: &mut Vec<String>,
) -> Result<ClientFile<'a>, ImportError> {
    let mut read = ClientFile { name: file, client, config: ConfigTable::new(), lines: SortedMap::new() };
    // A key with a prefix overrides one without.
    let mut entries: Vec<_> = entries.iter().filter(|(_, (_, text))| !["", "null"].contains(&text.as_str())).collect();
    entries.sort_by_key(|(name, _)| name.len());
    // Spring's listeners commit after they have processed the records of a poll.
    if client == Client::Consumer && entries.iter().any(|(name, _)| name.starts_with(spring::PREFIX)) {
        read.config.insert("enable.auto.commit".into(), ConfigValue::of_text("false"));
    }
    if client == Client::Producer && entries.iter().any(|(name, _)| name.starts_with(OUTGOING)) {
        read.config.insert("acks".into(), ConfigValue::Number(1));
        if !entries.iter().any(|(name, _)| name.ends_with(".acks")) {
            notes.push(format!("CHECK: {file} does not set acks, and the channels of Quarkus default to acks=1."));
        }
    }
    let is_librdkafka = entries.iter().any(|(name, _)| ALIASES.iter().any(|(alias, _)| name == alias));
    for (name, (line, text)) in entries {
        let number = spring::number(text).filter(|_| name.starts_with(spring::PREFIX));
        let Some(name) = client_name(client, name) else { continue };
        let Some(&(name, default, form)) = client.property(&name) else {
            let typo = |meant| format!("CHECK: Kafka ignores {file}:{}. Did you mean {meant}?", line.1);
            notes.extend(client.meant(&name).map(typo));
            continue;
        };
        // Each instance has its own, so only its presence counts.
        let text = if name == "group.instance.id" { "static" } else { text };
        let Some(text) = resolved(name, *line, text, notes) else { continue };
        if matches!(form, Form::Name) && !is_name(text) {
            return Err(line.error(format!("{name} is not a plain name"), "remove quotes, or a comment after it"));
        }
        let text = number.as_deref().filter(|_| matches!(form, Form::Number(..))).unwrap_or(text);
        let value = match form.read(name, text) {
            // Kafka has more policies, and takes any class.
            Err(_) if name == "auto.offset.reset" || matches!(form, Form::Assignors) => {
                notes.push(not_simulated(name, *line));
                continue;
            }
            value => value.map_err(|mistake| line.mistake(mistake))?,
        };
        read.lines.insert(name, *line);
        read.config.remove(name);
        read.config.extend((value != default).then(|| (name.into(), ConfigValue::of_text(&value))));
    }
    if is_librdkafka {
        notes
            .push(format!("CHECK: {file} is for librdkafka, but it gets the defaults and behaviour of a Java client."));
        fit_request_timeout(&mut read.config);
    }
    Ok(read)
}

/// librdkafka shortens a request's timeout to that of its records. Java refuses to start.
fn fit_request_timeout(config: &mut ConfigTable) {
    let number = |name| {
        let default = Client::Producer.property(name).map(|(_, default, _)| (*default).to_owned());
        config.get(name).map(ToString::to_string).or(default).and_then(|text| text.parse::<i64>().ok()).unwrap_or(0)
    };
    let room = number("delivery.timeout.ms") - number("linger.ms");
    if config.contains_key("delivery.timeout.ms") && (1..number("request.timeout.ms")).contains(&room) {
        config.insert("request.timeout.ms".into(), ConfigValue::Number(room));
    }
}
