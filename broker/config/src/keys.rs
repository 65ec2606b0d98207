//! All keys as data: name, type, range and description. The parser, `broker config describe`, docs/configuration.md,
//! DescribeConfigs and scenarios all use this list. Defaults are read from [`Config`] itself.

use std::sync::LazyLock;

pub use roles::controller::{Kind, Unit};
use roles::controller::{TOPIC_SETTINGS, TopicSetting};

use crate::listeners::ListenerKeys;
use crate::{Config, added, groups, node, security, shares, tiering, transactions};

/// A configuration whose keys are being read, before the rules between them are applied.
pub struct Draft {
    pub config: Config,
    /// `process.roles`, if it was given.
    pub roles: Option<Roles>,
    /// True once `controller.quorum.voters` was given.
    pub has_voters: bool,
    /// To be [settled](ListenerKeys::settle) when all keys are read.
    pub listeners: ListenerKeys,
}

#[derive(Clone, Copy)]
pub struct Roles {
    pub broker: bool,
    pub controller: bool,
}

impl Draft {
    pub fn new(config: Config) -> Draft {
        Draft { config, roles: None, has_voters: false, listeners: ListenerKeys::default() }
    }
}

/// One key.
#[derive(Clone, Copy)]
pub struct Key {
    pub name: &'static str,
    pub shape: Shape,
    /// The default in words, where it is not one plain value.
    pub absent: Option<&'static str>,
    pub means: &'static str,
}

#[derive(Clone, Copy)]
pub enum Shape {
    /// Both bounds are inclusive.
    Integer {
        unit: Unit,
        from: i64,
        to: i64,
        get: fn(&Config) -> i64,
        set: fn(&mut Config, i64),
    },
    Boolean {
        get: fn(&Config) -> bool,
        set: fn(&mut Config, bool),
    },
    Text {
        form: &'static str,
        get: fn(&Config) -> Option<String>,
        set: fn(&mut Draft, &str) -> Result<(), String>,
    },
    /// The node's default for a topic setting.
    Topics(&'static TopicSetting),
}

/// Every key: first the node's own, then its defaults for topics.
pub fn keys() -> impl Iterator<Item = Key> {
    static ALL: LazyLock<Vec<Key>> = LazyLock::new(|| (0..).map_while(nth).collect());
    ALL.iter().copied()
}

/// The key at this position of [`keys`], for use in constants.
pub const fn nth(mut index: usize) -> Option<Key> {
    let mut tables: &[&[Key]] = &[
        node::KEYS,
        added::KEYS,
        groups::KEYS,
        shares::KEYS,
        added::STREAMS,
        transactions::KEYS,
        tiering::KEYS,
        security::KEYS,
    ];
    while let [table, rest @ ..] = tables {
        if index < table.len() {
            return Some(table[index]);
        }
        (index, tables) = (index - table.len(), rest);
    }
    let mut settings = TOPIC_SETTINGS;
    while let [setting, rest @ ..] = settings {
        if let Some(name) = setting.broker_key {
            if index == 0 {
                return Some(Key { name, shape: Shape::Topics(setting), absent: None, means: setting.means });
            }
            index -= 1;
        }
        settings = rest;
    }
    None
}

impl Key {
    pub fn named(name: &str) -> Option<Key> {
        keys().find(|key| key.name == name)
    }

    /// Its value in `config`; none if it has none.
    pub fn value(&self, config: &Config) -> Option<String> {
        match self.shape {
            Shape::Integer { get, .. } => Some(get(config).to_string()),
            Shape::Boolean { get, .. } => Some(get(config).to_string()),
            Shape::Text { get, .. } => get(config),
            Shape::Topics(setting) => Some(config.topic_defaults.get(setting).into()),
        }
    }
}
