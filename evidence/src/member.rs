//! What a member of a consumer group does and is told. Reports derive rebalances from it, also on a real cluster.

use serde::{Deserialize, Serialize};

/// One event of the member on this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[allow(missing_docs, reason = "fields are described with their variant")]
pub enum MemberEvent {
    /// Its consumer starts. If it dies, its session expires after `silence_ms` at the earliest.
    Joins { is_static: bool, silence_ms: u64 },
    /// Its consumer closes. A static member keeps its place.
    Closes,
    /// It has been processing records for `max.poll.interval.ms`.
    ExceedsPollInterval,
    /// It has got `gained` more partitions, and now has `owned`. `generation` is the member epoch in KIP-848.
    Assigned { generation: i32, gained: usize, owned: usize },
    /// It has given up partitions for a rebalance.
    Revoked { generation: i32, partitions: usize },
    /// It has found out that it is no longer a member.
    Lost { generation: i32 },
}

impl MemberEvent {
    pub(crate) fn sentence(&self, group: &str) -> String {
        match self {
            MemberEvent::Joins { is_static: true, .. } => format!("joins group {group} as a static member"),
            MemberEvent::Joins { .. } => format!("joins group {group}"),
            MemberEvent::Closes => format!("closes its consumer of group {group}"),
            MemberEvent::ExceedsPollInterval => format!("exceeds max.poll.interval.ms in group {group}"),
            MemberEvent::Assigned { generation, gained, owned } => {
                format!(
                    "is assigned {owned} of the partitions of group {group} ({gained} new) in generation {generation}"
                )
            }
            MemberEvent::Revoked { partitions, .. } => {
                format!("gives up {partitions} of its partitions for a rebalance of group {group}")
            }
            MemberEvent::Lost { .. } => format!("has lost its partitions in group {group}"),
        }
    }
}
