//! Groups of consumers: how their members read and commit.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What all members of a group have in common. A group that has no table of its own is as one that says nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Group {
    /// As its consumers say it.
    pub name: String,
    #[serde(default)]
    pub protocol: GroupProtocol,
    #[serde(default)]
    pub commits: Commits,
    /// Each member has a `group.instance.id`: its next process takes its place without a rebalance (KIP-345).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub static_members: bool,
}

/// How partitions are shared out, and change hands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum GroupProtocol {
    /// By one of the members, while all stand still.
    #[default]
    Classic,
    /// By one of the members, while each reads on what it keeps (KIP-429).
    Cooperative,
    /// By the coordinator (KIP-848).
    Consumer,
}

/// When a member commits what it has read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Commits {
    /// Once it is processed: what was under way when the member died is processed twice.
    #[default]
    After,
    /// Before it is processed: what was under way is lost to the group.
    Before,
    /// Now and then, with the next poll.
    ByItself,
}
