//! Groups of consumers: how their members read and commit.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Settings shared by all members of a group. A group without a table has the defaults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Group {
    /// The name that its consumers give as `group`.
    pub name: String,
    /// How partitions are assigned and rebalanced.
    #[serde(default)]
    pub protocol: GroupProtocol,
    /// When a member commits its offsets.
    #[serde(default)]
    pub commits: Commits,
    /// Each member has a `group.instance.id`: its next process takes its place without a rebalance (KIP-345).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub static_members: bool,
}

/// How partitions are assigned and rebalanced.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum GroupProtocol {
    /// Eager rebalancing: one member assigns the partitions while all members stop reading.
    #[default]
    Classic,
    /// Cooperative rebalancing: one member assigns, and each keeps reading the partitions that it retains (KIP-429).
    Cooperative,
    /// The coordinator assigns the partitions (KIP-848).
    Consumer,
}

/// When a member commits its offsets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Commits {
    /// After processing: records in progress when the member crashes are processed twice.
    #[default]
    After,
    /// Before processing: records in progress when the member crashes are never processed.
    Before,
    /// Auto-commit: periodically, during a poll.
    ByItself,
}
