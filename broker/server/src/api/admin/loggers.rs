//! The log levels of this node, which IncrementalAlterConfigs changes until the node restarts (KIP-412).

use config::LogLevel;
use model::sorted::SortedMap;
use parking_lot::Mutex;
use roles::controller::{ConfigOperation, Refusal};

const ROOT: &str = "root";

/// Module paths, with dots because Kafka's tools refuse colons in a name.
const LOGGERS: [&str; 12] = [
    ROOT,
    "client",
    "host",
    "server",
    "server.api",
    "server.cluster",
    "server.coordinator",
    "server.disks",
    "server.network",
    "server.node",
    "server.replication",
    "storage",
];

const LEVELS: [&str; 6] = ["FATAL", "ERROR", "WARN", "INFO", "DEBUG", "TRACE"];

/// The levels that have been set, by logger.
#[derive(Default)]
pub(crate) struct Loggers(Mutex<SortedMap<&'static str, &'static str>>);

/// A logger with its new level, or with none to inherit its parent's.
pub(super) type Change = (&'static str, Option<&'static str>);

impl Loggers {
    /// Every logger with its effective level.
    pub(super) fn levels(&self, configured: LogLevel) -> Vec<(&'static str, String)> {
        let set = self.0.lock();
        let level = |logger: &str| {
            let parent = logger.split_once('.').map_or(ROOT, |(parent, _)| parent);
            let own = [logger, parent, ROOT].into_iter().find_map(|name| set.get(name).copied());
            own.unwrap_or(configured.name()).to_ascii_uppercase()
        };
        LOGGERS.into_iter().map(|logger| (logger, level(logger))).collect()
    }

    /// Calls `set_filter` with the directives for all levels that are then set.
    pub(super) fn apply(&self, changes: &[Change], set_filter: impl FnOnce(&str)) {
        let mut set = self.0.lock();
        for &(logger, level) in changes {
            match level {
                Some(level) => set.insert(logger, level),
                None => set.remove(logger),
            };
        }
        let directive = |(&logger, &level): (&&str, &&str)| {
            let level = if level == "FATAL" { "off" } else { level };
            if logger == ROOT { level.into() } else { format!("{}={level}", logger.replace('.', "::")) }
        };
        set_filter(&set.iter().map(directive).collect::<Vec<String>>().join(","));
    }
}

pub(super) fn parse(operations: &[(String, ConfigOperation)]) -> Result<Vec<Change>, Refusal> {
    let change = |(name, operation): &(String, ConfigOperation)| {
        let logger = LOGGERS.into_iter().find(|logger| logger == name).ok_or_else(|| {
            Refusal::InvalidConfig(format!("logger \"{name}\" does not exist: use one of {}", LOGGERS.join(", ")))
        });
        match operation {
            ConfigOperation::Set(value) => {
                let level = LEVELS.into_iter().find(|level| level == value).ok_or_else(|| {
                    Refusal::InvalidConfig(format!("invalid log level \"{value}\": use one of {}", LEVELS.join(", ")))
                });
                Ok((logger?, Some(level?)))
            }
            ConfigOperation::Delete if name == ROOT => {
                Err(Refusal::InvalidRequest("the level of the root logger cannot be deleted: set it instead".into()))
            }
            ConfigOperation::Delete => Ok((logger?, None)),
            ConfigOperation::Append(_) | ConfigOperation::Subtract(_) => {
                Err(Refusal::InvalidRequest("a log level can only be set or deleted".into()))
            }
        }
    };
    operations.iter().map(change).collect()
}
