//! The limits on the connections of one listener. Their keys contain its name, so they are not in the table.

use std::collections::BTreeMap;

use crate::Config;
use crate::entries::Entries;
use crate::problem::{Problem, Severity};
use crate::table::INT_MAX;

const PREFIX: &str = "listener.name.";
const CONNECTIONS: &str = "max.connections";
const RATE: &str = "max.connection.creation.rate";

impl Config {
    /// `listener.name.LISTENER.max.connections`
    pub fn listener_connections_max(&self, listener: &str) -> Option<u64> {
        self.listener_limit(listener, CONNECTIONS)
    }

    /// `listener.name.LISTENER.max.connection.creation.rate`
    pub fn listener_connection_rate_max(&self, listener: &str) -> Option<u64> {
        self.listener_limit(listener, RATE)
    }

    fn listener_limit(&self, listener: &str, key: &str) -> Option<u64> {
        self.added().listener_limits.get(&format!("{PREFIX}{}.{key}", listener.to_ascii_lowercase())).copied()
    }
}

/// The smallest value of `name`, if it is one of these keys. Kafka reads a listener's name only in lower case.
fn minimum(name: &str) -> Option<i64> {
    let (listener, key) = name.strip_prefix(PREFIX)?.split_once('.')?;
    let (_, minimum) = [(CONNECTIONS, 0), (RATE, 1)].into_iter().find(|(known, _)| *known == key)?;
    (!listener.contains(char::is_uppercase)).then_some(minimum)
}

/// Moves these keys from `entries` to `limits`. A wrong value is only a warning: earlier releases started with it.
pub(crate) fn extract(entries: &mut Entries, limits: &mut BTreeMap<String, u64>) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (name, entry) in entries.extract_if(.., |name, _| minimum(name).is_some()) {
        let range = minimum(&name).unwrap_or_default()..=INT_MAX;
        match entry.value.integer().filter(|value| range.contains(value)) {
            Some(value) => drop(limits.insert(name, value.unsigned_abs())),
            None => {
                let help = format!("write a whole number from {} to {INT_MAX}", range.start());
                problems.push(entry.problem(Severity::Warning, format!("{name} is ignored"), help));
            }
        }
    }
    problems
}
