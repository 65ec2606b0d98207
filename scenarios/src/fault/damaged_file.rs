//! `damaged_file`: a node goes down, and one of its files is damaged before it starts again. Nothing undoes the damage.

use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Atlas;
use crate::words::Selector;

/// Damage to one file of a stopped node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct DamagedFile {
    /// The nodes that go down.
    pub of: Selector,
    /// A part of the file's path, in which `*` stands for anything: `orders-0/*.log`. The seed picks among the matches.
    pub file: String,
    /// What happens to the file.
    pub damage: FileDamage,
    /// How the node goes down before the damage.
    #[serde(default)]
    pub stop: StopKind,
    /// Whether the fault leaves enough replicas intact for the data to survive.
    #[serde(default, skip_serializing_if = "Atlas::is_on")]
    pub atlas: Atlas,
}

/// What happens to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum FileDamage {
    /// One bit flips.
    Flip,
    /// Up to a sector reads as zeros.
    Zero,
    /// Its end is missing.
    Shorten,
    /// All its bytes are missing.
    Empty,
    /// It is gone.
    Remove,
    /// It is intact, and a foreign file and directory appear beside it.
    Foreign,
}

/// How a node goes down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum StopKind {
    /// A clean shutdown.
    #[default]
    Clean,
    /// The process is killed; unsynced writes survive.
    Crash,
    /// The machine loses power; unsynced writes may be lost.
    PowerLoss,
}

impl DamagedFile {
    /// True if `path` contains the pattern `file`.
    pub fn matches(&self, path: &str) -> bool {
        self.file.split('*').try_fold(path, |rest, part| Some(rest.split_once(part)?.1)).is_some()
    }
}

impl fmt::Display for DamagedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let damage = match self.damage {
            FileDamage::Flip => "a flipped bit in",
            FileDamage::Zero => "zeros in",
            FileDamage::Shorten => "a shortened",
            FileDamage::Empty => "an emptied",
            FileDamage::Remove => "a missing",
            FileDamage::Foreign => "foreign files beside",
        };
        let stop = match self.stop {
            StopKind::Clean => "clean stop",
            StopKind::Crash => "crash",
            StopKind::PowerLoss => "power loss",
        };
        write!(f, "{damage} {} after a {stop} of {}", self.file, self.of)
    }
}
