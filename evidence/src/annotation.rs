//! Trace events beyond those of [`What`], which cannot grow without breaking released programs.
//!
//! An annotation travels as a [`What::Note`] whose text is `@` and JSON, so that every release can read the trace.

use std::fmt;

use model::Offset;
use model::remote::RemoteEvent;
use serde::{Deserialize, Serialize};

use crate::{Excuse, NodeName, What};

const PREFIX: char = '@';

/// A typed event in a note.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[allow(missing_docs, reason = "fields are described with their variant")]
pub enum Annotation {
    /// What the fault that has just begun does. A fault without this annotation counts as [`Effect::Unknown`].
    Fault { id: u32, effects: Vec<(Effect, NodeName)> },
    /// The simulator has weakened or repaired a fault of this node.
    Avoided { excuse: Excuse, node: NodeName },
    /// A client is about to request the earliest and the latest offset of a partition.
    OffsetsRequested { topic: String, index: i32 },
    /// The responses to its last request.
    OffsetsListed { start: Offset, end: Offset },
    /// An event of the user's application. `kind` is the path of its Rust type.
    Emitted { kind: String, json: String },
    /// The servers are real processes of this broker. These parts of the scenario are not applied or not checked.
    RealCluster { broker: String, left_out: Vec<String> },
    /// The real process of this node has responded for the first time.
    Responds,
    /// What the simulator has found on a disk or in a response.
    #[doc(hidden)]
    Audit(crate::audit::Audit),
    /// How many acknowledged records each partition of a real cluster lacks at the end of the run.
    Missing { records: Vec<(String, u64)> },
    /// A streams group member sends a heartbeat while it runs these tasks. It joins with epoch 0, and leaves with -1.
    StreamsHeartbeat { group: String, process: String, epoch: i32, active: Vec<String>, standby: Vec<String> },
    /// Its last heartbeat has succeeded.
    StreamsHeartbeatAccepted,
    /// An event of tiered storage.
    Remote(RemoteEvent),
    /// The operator has begun a controlled shutdown of this node.
    ShutdownRequested,
    /// An event of a member of this consumer group.
    #[doc(hidden)]
    Member { group: String, event: crate::member::MemberEvent },
    /// The administrator has stopped moving the replicas of this topic to another log directory.
    LogDirMoveEnded { topic: String },
}

/// What a fault does to one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Effect {
    /// Its process is stopped or paused. The trace has those events.
    Process,
    /// It is cut off from all servers that the fault does not name, in both directions.
    Isolation,
    /// Its disk is slow, full or partly lost, and it must keep running.
    Disk,
    /// Its disk fails, and it may stop with an error.
    DiskFailure,
    /// Its wall clock is wrong.
    Clock,
    /// Any server may be held up, as by a partial partition or an operator's procedure.
    Unknown,
    /// The disk of its metadata log may be frozen, which blocks its part in the quorum.
    FrozenMetadata,
    /// No sync of its disk ends. It has the effect `Disk` too.
    HungSyncs,
}

impl From<Annotation> for What {
    fn from(annotation: Annotation) -> What {
        What::Note { text: format!("{PREFIX}{}", serde_json::json!(annotation)) }
    }
}

impl What {
    /// The annotation that this note carries. None also for one of another release, which reports show as text.
    pub fn annotation(&self) -> Option<Annotation> {
        self.decode_annotation()?.ok()
    }

    /// The same for a verdict, which must not overlook an annotation.
    #[doc(hidden)]
    #[inline]
    pub fn decode_annotation(&self) -> Option<Result<Annotation, serde_json::Error>> {
        let What::Note { text } = self else { return None };
        text.strip_prefix(PREFIX).filter(|json| json.starts_with(['{', '"'])).map(serde_json::from_str)
    }

    /// The event of tiered storage that this note carries. Other notes are not parsed.
    pub fn remote_event(&self) -> Option<RemoteEvent> {
        let is_remote = matches!(self, What::Note { text } if text.starts_with(r#"@{"remote":"#));
        match is_remote.then(|| self.annotation())?? {
            Annotation::Remote(event) => Some(event),
            _ => None,
        }
    }
}

impl fmt::Display for Annotation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Annotation::Fault { id, effects } => {
                write!(f, "effects of fault {id}:")?;
                effects.iter().try_for_each(|(effect, node)| write!(f, " {node} ({effect:?})"))
            }
            Annotation::Emitted { kind, json } => {
                write!(f, "emits {} {json}", kind.rsplit("::").next().unwrap_or(kind))
            }
            Annotation::RealCluster { broker, .. } => write!(f, "the servers are real processes of {broker}"),
            Annotation::Missing { records } => {
                f.write_str("acknowledged records are missing:")?;
                records.iter().try_for_each(|(partition, count)| write!(f, " {count} of {partition}"))
            }
            Annotation::StreamsHeartbeat { group, epoch, active, standby, .. } => {
                let [active, standby] = [active, standby].map(|tasks| tasks.join(" "));
                write!(f, "heartbeat in streams group {group}: epoch {epoch}, active [{active}], standby [{standby}]")
            }
            Annotation::StreamsHeartbeatAccepted => f.write_str("its heartbeat is accepted"),
            Annotation::Remote(event) => event.fmt(f),
            Annotation::Audit(audit) => audit.fmt(f),
            Annotation::ShutdownRequested => f.write_str("the operator stops it"),
            Annotation::Member { group, event } => f.write_str(&event.sentence(group)),
            Annotation::LogDirMoveEnded { topic } => write!(f, "the move of {topic} to another log directory ends"),
            Annotation::Responds => f.write_str("responds to requests"),
            Annotation::Avoided { excuse, node } => write!(f, "{excuse}: {node}"),
            Annotation::OffsetsRequested { topic, index } => write!(f, "lists the offsets of {topic}/{index}"),
            Annotation::OffsetsListed { start, end } => write!(f, "gets the offsets {start}..{end}"),
        }
    }
}
