//! What the simulator finds on disks and in responses. These types are internal, and may change in any release.

use std::collections::BTreeMap;
use std::fmt;

use model::{BrokerId, Offset, PartitionId, ProducerId, Timestamp};
use serde::{Deserialize, Serialize};

pub use crate::edge::{EdgeKind, EdgeRequest, EdgeResponse, Fetched, Stamp};
use crate::episode::{Call, Episode, Fields};
use crate::{Annotation, What};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Audit {
    /// A power loss now could undo what this node has reported as durable.
    NotDurable { partition: PartitionId, reason: String },
    /// The coordinator of `key`, a group id or a transactional id, has refused a request of this client.
    Refused { key: String, request: String, error: String },
    /// The first success of such a request after a refusal.
    Accepted { key: String, request: String },
    /// A coordinator has refused a request for `key` at its memory limit.
    CoordinatorFull { key: String },
    /// The result of a lookup by time, which `Annotation::OffsetsRequested` has announced.
    TimeLookedUp(TimeLookup),
    /// The logs of a running broker, with its wall clock and its configuration of retention and compaction.
    LogsSampled { clock: Timestamp, config: BTreeMap<String, String>, logs: Vec<LogSample> },
    /// A producer of transaction version 1 begins to end a transaction, or has done so with an EndTxn unanswered.
    EndTxn { producer: ProducerId, is_commit: bool, is_done: bool },
    /// A fault has synced the directories of this node, and ends its process at once.
    DirectoriesSynced,
    /// The edge probe sends this request.
    EdgeRequested(EdgeRequest),
    /// The response to its last one.
    EdgeResponded(EdgeResponse),
    /// The coordinator probe on this node begins an episode, and so ends its last one.
    EpisodeBegan(Episode),
    /// It sends a request. `ticket` pairs that with its response.
    Called { ticket: u32, broker: BrokerId, call: Call },
    /// It has got the response, or has given up.
    Responded { ticket: u32, fields: Fields },
    /// The segments on this node's disk contradict the reason for which it deletes some. `by_size` tells the reason.
    DeletedEarly { partition: PartitionId, by_size: bool, found: String },
    /// This replica has replaced its damaged batches at `start..end` with intact copies.
    BatchesRepaired { partition: PartitionId, start: Offset, end: Offset },
    /// This member has got the response to a JoinGroup or SyncGroup after more than its session timeout.
    WaitedInRebalance { group: String, nanos: u64 },
    /// This idle server still holds something that it no longer needs.
    Leaked(String),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeLookup {
    pub time: Timestamp,
    /// The record in the response, or the error code with which the last attempt was refused.
    pub found: Result<Option<(Offset, Timestamp)>, String>,
    /// The first record at or after `time` among those that the client has read.
    pub first_read: Option<Offset>,
    /// The timestamp that the client has read at the offset in the response.
    pub read_time: Option<Timestamp>,
}

/// The segment files of a log that is not empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogSample {
    pub partition: PartitionId,
    pub bytes: u64,
    pub oldest: Segments,
    /// The bytes below the cleaner's checkpoint.
    pub clean_bytes: u64,
    /// The first one, two, four, … and all of the segments between that checkpoint and the recovery point.
    pub dirty: Vec<Segments>,
}

/// One segment, or several consecutive ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Segments {
    pub end: Offset,
    pub bytes: u64,
    /// The largest timestamp.
    pub latest: Timestamp,
}

impl Audit {
    /// The audit that a note carries. Other notes are not parsed.
    #[inline]
    pub fn of(what: &What) -> Option<Audit> {
        let is_audit = matches!(what, What::Note { text } if text.starts_with(r#"@{"audit":"#));
        match is_audit.then(|| what.annotation())?? {
            Annotation::Audit(audit) => Some(audit),
            _ => None,
        }
    }
}

impl From<Audit> for What {
    fn from(audit: Audit) -> What {
        Annotation::Audit(audit).into()
    }
}

impl fmt::Display for Audit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Audit::NotDurable { reason, .. } => f.write_str(reason),
            Audit::Refused { key, request, error } => write!(f, "{request} for {key} is refused with {error}"),
            Audit::Accepted { key, request } => write!(f, "{request} for {key} succeeds"),
            Audit::BatchesRepaired { partition, start, end } => {
                write!(f, "{partition}: repairs the offsets {start}..{end} from intact copies")
            }
            Audit::WaitedInRebalance { group, nanos } => {
                write!(f, "has waited {:.1} s in a rebalance of group {group}", *nanos as f64 / 1e9)
            }
            Audit::DirectoriesSynced => f.write_str("its file system syncs all directories"),
            Audit::EdgeRequested(request) => write!(f, "sends {request}"),
            Audit::EdgeResponded(response) => write!(f, "gets {response}"),
            Audit::EpisodeBegan(episode) => write!(f, "begins to use the id {}", episode.name),
            Audit::Called { ticket, broker, call } => write!(f, "sends request {ticket} to broker {broker}: {call}"),
            Audit::Responded { ticket, fields } => {
                let fields: Vec<String> = fields.iter().map(|(name, value)| format!("{name} {value}")).collect();
                write!(f, "gets for request {ticket}: {}", fields.join("; "))
            }
            Audit::Leaked(what) | Audit::DeletedEarly { found: what, .. } => f.write_str(what),
            Audit::CoordinatorFull { key } => write!(f, "has no memory for the state of {key}"),
            Audit::EndTxn { producer, is_done: false, .. } => write!(f, "sends EndTxn as producer {producer}"),
            Audit::EndTxn { producer, is_done: true, .. } => {
                write!(f, "has ended a transaction as producer {producer}")
            }
            Audit::TimeLookedUp(TimeLookup { time, found, .. }) => match found {
                Ok(Some((offset, _))) => write!(f, "gets offset {offset} for timestamp {}", time.0),
                Ok(None) => write!(f, "gets no offset for timestamp {}", time.0),
                Err(error) => write!(f, "gets {error} for timestamp {}", time.0),
            },
            Audit::LogsSampled { logs, .. } => {
                write!(f, "has {} bytes in its logs", logs.iter().map(|log| log.bytes).sum::<u64>())
            }
        }
    }
}
