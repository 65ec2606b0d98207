//! The requests of the coordinator probe, and their responses.
//!
//! The probe works in *episodes*. Each has a group id and a transactional id of its own, which no other client uses, so
//! the episode's requests determine all of their state.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// The fields of a response by their names in the protocol. A member id stands as its [`Sender::name`]. A response with
/// an error has only [`ERROR_CODE`].
pub type Fields = BTreeMap<String, String>;

pub const ERROR_CODE: &str = "error_code";
pub const NO_ERROR: &str = "None";
/// Stands for the error code if no response has come in time.
pub const NO_RESPONSE: &str = "no response";
/// The same if the connection has failed.
pub const DISCONNECTED: &str = "disconnected";
/// The protocols of a member of a classic group.
pub const PROTOCOLS: [&str; 2] = ["first", "second"];
pub const PROTOCOL_TYPE: &str = "probe";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Subject {
    ClassicGroup,
    ConsumerGroup,
    /// With `bumps_epoch` the producer has transaction version 2 (KIP-890).
    Transaction {
        bumps_epoch: bool,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Episode {
    pub subject: Subject,
    /// The group id, and the transactional id.
    pub name: String,
    /// The session timeout of classic members.
    pub session: Duration,
    /// Their rebalance timeout, and the timeout of transactions.
    pub timeout: Duration,
}

/// A process of a member. A static member keeps its instance when it gets a new process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sender {
    pub process: u32,
    pub instance: Option<u32>,
}

/// A request to a coordinator. An offset is committed with the leader epoch and the metadata of [`offset_fields`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Call {
    /// Each protocol has the metadata `PROCESS.VERSION`. An odd version prefers the second protocol.
    JoinGroup {
        from: Sender,
        has_id: bool,
        version: u32,
    },
    /// Each of the `assigned` processes gets the assignment `TICKET.PROCESS`.
    SyncGroup {
        from: Sender,
        generation: i32,
        assigned: Vec<u32>,
    },
    Heartbeat {
        from: Sender,
        generation: i32,
    },
    LeaveGroup {
        from: Sender,
    },
    DescribeGroups,
    /// All members subscribe to a topic that does not exist.
    ConsumerGroupHeartbeat {
        from: Sender,
        epoch: i32,
    },
    ConsumerGroupDescribe,
    OffsetCommit {
        from: Option<Sender>,
        generation: i32,
        offset: i64,
    },
    OffsetFetch {
        require_stable: bool,
    },
    OffsetDelete,
    InitProducerId {
        epoch: Option<i16>,
    },
    /// The producer adds the episode's group, or another one.
    AddOffsetsToTxn {
        epoch: i16,
        group: String,
    },
    TxnOffsetCommit {
        epoch: i16,
        offset: i64,
    },
    EndTxn {
        epoch: i16,
        is_commit: bool,
    },
    DescribeTransactions,
}

/// The fields of an OffsetFetch response for what the probe has committed.
pub fn offset_fields(offset: Option<i64>) -> (i64, i32, String) {
    offset.map_or((-1, -1, String::new()), |offset| (offset, (offset % 5) as i32, format!("at {offset}")))
}

/// The fields of a response without an error.
pub fn success<const N: usize>(fields: [(&str, &dyn ToString); N]) -> Fields {
    let mut all = failure(NO_ERROR);
    all.extend(fields.map(|(name, value)| (name.to_owned(), value.to_string())));
    all
}

pub fn failure(error: &str) -> Fields {
    Fields::from([(ERROR_CODE.to_owned(), error.to_owned())])
}

/// The value of a field that is a list in any order.
pub fn list(items: impl IntoIterator<Item = String>) -> String {
    let mut items = Vec::from_iter(items);
    items.sort();
    format!("[{}]", items.join(", "))
}

impl Sender {
    pub fn name(self) -> String {
        self.instance.map_or(format!("member{}", self.process), |instance| format!("static{instance}"))
    }
}

impl Call {
    pub fn is_read(&self) -> bool {
        use Call::*;
        matches!(self, DescribeGroups | ConsumerGroupDescribe | OffsetFetch { .. } | DescribeTransactions)
    }

    /// The others go to the group's coordinator.
    pub fn is_for_transaction_coordinator(&self) -> bool {
        use Call::*;
        matches!(self, InitProducerId { .. } | AddOffsetsToTxn { .. } | EndTxn { .. } | DescribeTransactions)
    }
}

impl fmt::Display for Sender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name())?;
        self.instance.map_or(Ok(()), |_| write!(f, "/{}", self.process))
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Call::JoinGroup { from, has_id: false, .. } => write!(f, "JoinGroup of {from} without a member id"),
            Call::JoinGroup { from, version, .. } => write!(f, "JoinGroup of {from} with metadata {version}"),
            Call::SyncGroup { from, generation, .. } => write!(f, "SyncGroup of {from} in generation {generation}"),
            Call::Heartbeat { from, generation } => write!(f, "Heartbeat of {from} in generation {generation}"),
            Call::LeaveGroup { from } => write!(f, "LeaveGroup of {from}"),
            Call::ConsumerGroupHeartbeat { from, epoch } => {
                write!(f, "ConsumerGroupHeartbeat of {from} in epoch {epoch}")
            }
            Call::OffsetCommit { from: Some(from), generation, offset } => {
                write!(f, "OffsetCommit of {from} in generation {generation} for offset {offset}")
            }
            Call::OffsetCommit { offset, .. } => write!(f, "OffsetCommit without a member for offset {offset}"),
            Call::OffsetFetch { require_stable: true } => f.write_str("OffsetFetch with require_stable"),
            Call::OffsetFetch { .. } => f.write_str("OffsetFetch"),
            Call::InitProducerId { epoch: Some(epoch) } => write!(f, "InitProducerId in epoch {epoch}"),
            Call::InitProducerId { .. } => f.write_str("InitProducerId"),
            Call::AddOffsetsToTxn { epoch, group } => write!(f, "AddOffsetsToTxn in epoch {epoch} for {group}"),
            Call::TxnOffsetCommit { epoch, offset } => {
                write!(f, "TxnOffsetCommit in epoch {epoch} for offset {offset}")
            }
            Call::EndTxn { epoch, is_commit } => {
                write!(f, "EndTxn in epoch {epoch} to {}", if *is_commit { "commit" } else { "abort" })
            }
            Call::DescribeGroups | Call::ConsumerGroupDescribe | Call::OffsetDelete | Call::DescribeTransactions => {
                write!(f, "{self:?}")
            }
        }
    }
}
