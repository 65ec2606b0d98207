//! The requests of the edge probe, a client that asks around the boundaries of a log, and their responses.

use std::fmt;
use std::time::Duration;

use model::{BrokerId, LeaderEpoch, Offset, PartitionId, ProducerId, Timestamp};
use serde::{Deserialize, Serialize};

use crate::StoredBatch;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EdgeRequest {
    pub broker: BrokerId,
    pub partition: PartitionId,
    /// `current_leader_epoch`, which may be none.
    pub epoch: LeaderEpoch,
    pub read_committed: bool,
    pub kind: EdgeKind,
    /// How long a Fetch may wait for records, or a Produce for its commit.
    pub wait: Duration,
    /// The `min_bytes` of a Fetch is more than any log has. Otherwise it is 1.
    pub wants_all: bool,
}

/// A batch of an idempotent producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    pub producer: ProducerId,
    pub epoch: i16,
    pub first_sequence: i32,
    pub last_sequence: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EdgeKind {
    Fetch(Offset),
    Earliest,
    Latest,
    /// ListOffsets for a timestamp.
    AtTime(Timestamp),
    /// OffsetForLeaderEpoch.
    EndOf(LeaderEpoch),
    Metadata,
    Produce(Stamp),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EdgeResponse {
    /// The name of an error code.
    Refused(String),
    /// The probe has given up waiting.
    Missing,
    Produced {
        base: Offset,
        log_start: Offset,
    },
    Fetched(Fetched),
    /// From ListOffsets or OffsetForLeaderEpoch.
    Offset {
        offset: Offset,
        epoch: LeaderEpoch,
    },
    Described {
        leader: Option<BrokerId>,
        epoch: LeaderEpoch,
        in_sync: Vec<BrokerId>,
        replicas: Vec<BrokerId>,
        offline: Vec<BrokerId>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetched {
    pub log_start: Offset,
    pub last_stable: Offset,
    pub high_watermark: Offset,
    /// Each with its first offset.
    pub aborted: Vec<(ProducerId, Offset)>,
    pub batches: Vec<StoredBatch>,
}

impl fmt::Display for EdgeRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind {
            EdgeKind::Fetch(offset) if self.wait.is_zero() => write!(f, "Fetch at offset {offset}")?,
            EdgeKind::Fetch(offset) => write!(f, "Fetch at offset {offset}, which may wait {:?},", self.wait)?,
            EdgeKind::Produce(Stamp { epoch, first_sequence: first, last_sequence: last, .. }) => {
                return write!(f, "Produce of sequences {first} to {last} in epoch {epoch} to broker {}", self.broker);
            }
            EdgeKind::Earliest => f.write_str("ListOffsets for the earliest offset")?,
            EdgeKind::Latest => f.write_str("ListOffsets for the latest offset")?,
            EdgeKind::AtTime(time) => write!(f, "ListOffsets for timestamp {}", time.0)?,
            EdgeKind::EndOf(epoch) => write!(f, "OffsetForLeaderEpoch for epoch {epoch}")?,
            EdgeKind::Metadata => return write!(f, "Metadata to broker {}", self.broker),
        }
        let isolation = if self.read_committed { " with read_committed" } else { "" };
        write!(f, "{isolation} to broker {} in leader epoch {}", self.broker, self.epoch)
    }
}

impl fmt::Display for EdgeResponse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            EdgeResponse::Refused(error) => f.write_str(error),
            EdgeResponse::Missing => f.write_str("no response"),
            EdgeResponse::Produced { base, log_start } => write!(f, "base offset {base} and log start {log_start}"),
            EdgeResponse::Fetched(Fetched { log_start, last_stable, high_watermark, batches, .. }) => write!(
                f,
                "{} batches; log start {log_start}, last stable offset {last_stable}, high watermark {high_watermark}",
                batches.len()
            ),
            EdgeResponse::Offset { offset, epoch } => write!(f, "offset {offset} of epoch {epoch}"),
            EdgeResponse::Described { leader, epoch, in_sync, replicas, .. } => {
                let leader = leader.map_or("none".into(), |leader| leader.to_string());
                let [in_sync, replicas] =
                    [in_sync, replicas].map(|ids| Vec::from_iter(ids.iter().map(ToString::to_string)).join(" "));
                write!(f, "leader {leader} in epoch {epoch}, the replicas {replicas} and the in-sync set {{{in_sync}}}")
            }
        }
    }
}
