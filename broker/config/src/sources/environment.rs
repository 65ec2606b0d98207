//! `KAFKA_*` environment variables, by the convention of the `apache/kafka` image.

use crate::entries::{Entries, Entry, Origin, Value};
use crate::keys::Key;
use crate::problem::{Problem, Severity};

/// Variables that begin with this set keys.
pub const ENVIRONMENT_PREFIX: &str = "KAFKA_";

/// Variables of the JVM, of log4j and of Kafka's scripts, without the prefix. So is every name that ends in `_OPTS`.
const NOT_KEYS: [&str; 9] = [
    "OPTS",
    "VERSION",
    "HOME",
    "DEBUG",
    "JMX_HOSTNAME",
    "JMX_PORT",
    "LOG4J_LOGGERS",
    "LOG4J_ROOT_LOGLEVEL",
    "TOOLS_LOG4J_LOGLEVEL",
];

/// Overrides `entries`, which are those of the file, with the keys that `variables` set.
pub(super) fn read(variables: &[(String, String)], entries: &mut Entries, problems: &mut Vec<Problem>) {
    let entry = |variable: &str, name: &str, value: &str| Entry {
        name: name.into(),
        value: Value::Untyped(value.into()),
        origin: Origin::Variable(variable.into()),
    };
    for (variable, value) in variables {
        let Some(rest) = variable.strip_prefix(ENVIRONMENT_PREFIX) else { continue };
        if is_service_link(variable, value) {
            continue;
        }
        let name = key_name(rest);
        let entry = entry(variable, &name, value);
        if rest.ends_with("OPTS") && value.contains(super::jaas_file::PROPERTY) {
            continue;
        }
        if NOT_KEYS.contains(&rest) || rest.ends_with("_OPTS") {
            problems.push(entry.key_problem(Severity::NoEffect, format!("{variable} has no effect"), "remove it"));
        } else {
            entries.insert(name, entry);
        }
    }

    // Other software uses the name CLUSTER_ID too, so it counts only where the node is configured in Kafka's way.
    let is_kafkas = |entry: &Entry| matches!(entry.value, Value::Untyped(_)) && Key::named(&entry.name).is_some();
    if let Some((variable, id)) = variables.iter().find(|(variable, _)| variable == "CLUSTER_ID")
        && entries.values().any(is_kafkas)
    {
        entries.entry("cluster.id".into()).or_insert_with(|| entry(variable, "cluster.id", id));
    }
    // Without `listeners`, the image listens on the advertised ports of every interface.
    if let Some(Entry { origin: Origin::Variable(variable), value, .. }) = entries.get("advertised.listeners")
        && !value.text().is_empty()
    {
        let listeners: Vec<String> = value.text().split(',').map(on_every_interface).collect();
        let derived = entry(variable, "listeners", &listeners.join(","));
        entries.entry("listeners".into()).or_insert(derived);
    }
}

/// One underscore is a dot, two are an underscore, and three are a dash.
fn key_name(variable: &str) -> String {
    variable.to_lowercase().replace('_', ".").replace("...", "-").replace("..", "_")
}

/// Kubernetes gives every pod variables for each service in its namespace. For a service named `kafka` they include
/// `KAFKA_SERVICE_HOST`, `KAFKA_SERVICE_PORT_CLIENT`, `KAFKA_PORT=tcp://10.0.0.1:9092` and `KAFKA_PORT_9092_TCP_ADDR`.
fn is_service_link(variable: &str, value: &str) -> bool {
    let is_protocol = |word: &str| ["tcp", "udp", "sctp"].iter().any(|protocol| protocol.eq_ignore_ascii_case(word));
    let words: Vec<&str> = variable.split('_').collect();
    words.windows(2).any(|pair| matches!(pair, ["SERVICE", "HOST" | "PORT"]))
        || words.windows(3).any(|three| three[0] == "PORT" && three[1].parse::<u16>().is_ok() && is_protocol(three[2]))
        || variable.ends_with("_PORT") && value.split_once("://").is_some_and(|(scheme, _)| is_protocol(scheme))
}

fn on_every_interface(listener: &str) -> String {
    let name = listener.find("://").map_or("", |end| &listener[..end + "://".len()]);
    match listener[name.len()..].rsplit_once(':') {
        Some((_, port)) => format!("{name}0.0.0.0:{port}"),
        None => listener.into(),
    }
}
