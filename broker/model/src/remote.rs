//! Tiered storage (KIP-405): what the metadata says of a partition's remote log, and the names of its objects.
//!
//! `docs/internals/tiered-storage.md` explains why the two are enough, without a list of segments.

mod settings;

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

pub use self::settings::{StoreSettings, without_credentials};
use crate::{EpochStart, Epochs, LeaderEpoch, LogStartReason, Offset, PartitionId, ProducerId, Timestamp, TopicId};

/// Older epochs are dropped, since every commit repeats them all. Consumers that last read one of those are not told
/// of a divergence.
pub const REMOTE_EPOCHS_MAX: usize = 256;

/// Identifies one attempt to upload, so that no name is written twice. Only one process leads in an epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UploadId {
    /// Epoch of the uploading leader.
    pub leader_epoch: LeaderEpoch,
    /// Distinguishes the uploads of one epoch.
    pub number: u64,
}

/// The committed state of one partition's remote log. Only its leader changes it, through the controller.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
#[non_exhaustive]
pub struct RemoteLog {
    /// Of the leader that committed this state.
    pub leader_epoch: LeaderEpoch,
    /// Rises by one with each commit; 0 before the first.
    pub version: u64,
    /// Whether tiering is on for the partition.
    pub is_enabled: bool,
    /// The store has the offsets `start..end`.
    pub start: Offset,
    /// The offset after the last record.
    pub end: Offset,
    /// No record in it is later.
    pub max_timestamp: Timestamp,
    /// Earlier uploads were discarded when tiering was disabled.
    pub first_upload: UploadId,
    /// Leader epochs of the remote records.
    pub epochs: Epochs,
}

/// What the name of a segment's object says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RemoteSegment {
    /// Offset of the first record.
    pub base: Offset,
    /// The offset after the last record.
    pub end: Offset,
    /// Of its last record. With `end`, it identifies all records up to there.
    pub last_epoch: LeaderEpoch,
    /// The attempt that wrote the object.
    pub upload: UploadId,
    /// The largest record timestamp.
    pub max_timestamp: Timestamp,
    /// From when retention counts its age.
    pub written: Timestamp,
    /// Size of the record batches alone.
    pub record_bytes: u64,
    /// Size of the whole object.
    pub object_bytes: u64,
}

/// An object in the directory of a partition. Names sort by end offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RemoteObject {
    Segment(RemoteSegment),
    /// Says that the segments below this offset were deleted on purpose.
    Start(Offset),
}

/// A trace event of tiered storage.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RemoteEvent {
    /// A replica has learned of this state.
    Applied { partition: PartitionId, log: RemoteLog },
    /// The leader is about to commit `to` as the start. `local_bytes` are after it and not uploaded.
    Expiring { partition: PartitionId, to: Offset, reason: LogStartReason, local_bytes: u64 },
    /// The replica began to delete the records below `to` before it learned that the partition is tiered.
    DeletionUnderWay { partition: PartitionId, to: Offset },
    /// An elected replica discards a log that lacks the end of the remote log, and continues there.
    ContinuesAfterRemoteLog { partition: PartitionId, to: Offset },
    /// A follower with an empty log begins to store its leader's state of these producers.
    AdoptsProducers { partition: PartitionId, producers: Vec<ProducerId> },
    /// From the simulated store.
    Stored { name: String },
    /// An object was removed from the store.
    Deleted { name: String },
    /// From the simulator: brokers have had time to finish their uploads and deletions.
    Settled,
    /// From the simulated store: the last segment of a listing that a node has received.
    Listed { name: String },
    /// From the simulated store: a node that has seen a running clone asks to delete this segment.
    DeletesBesideClone { name: String },
}

impl RemoteLog {
    /// True if it covers no offsets.
    pub fn is_empty(&self) -> bool {
        self.end <= self.start
    }

    /// The log start offset that clients see at a replica whose own log starts at `local_start`.
    pub fn log_start(&self, local_start: Offset) -> Offset {
        match (self.is_enabled, self.is_empty()) {
            (false, _) => local_start,
            (true, true) => self.start.max(local_start),
            (true, false) => self.start,
        }
    }

    /// Whether the records of `segment` are records of this log, whoever has uploaded them.
    pub fn has(&self, segment: &RemoteSegment) -> bool {
        self.first_upload <= segment.upload
            && self.start < segment.end
            && segment.end <= self.end
            && self.epochs.epoch_at(segment.end.plus(-1)).is_none_or(|epoch| epoch == segment.last_epoch)
    }

    /// This log without the records below `start`, which may be beyond its end.
    #[must_use]
    pub fn starting_at(&self, start: Offset) -> RemoteLog {
        let mut log = RemoteLog { start, end: self.end.max(start), ..self.clone() };
        log.epochs.start_at(start);
        log.epochs.truncate_to(log.end);
        log
    }

    /// This log, continued to the end of `segment`, which has `epochs`.
    #[must_use]
    pub fn extended_by(&self, segment: &RemoteSegment, epochs: &Epochs) -> RemoteLog {
        let all = Epochs::from_entries(self.epochs.entries().iter().chain(epochs.entries()).copied());
        let dropped = all.entries().len().saturating_sub(REMOTE_EPOCHS_MAX);
        let epochs = Epochs::from_entries(all.entries()[dropped..].iter().copied());
        let max_timestamp = segment.max_timestamp.max(if self.is_empty() { Timestamp(-1) } else { self.max_timestamp });
        RemoteLog { end: segment.end, max_timestamp, epochs, ..self.clone() }
    }
}

impl fmt::Display for RemoteLog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RemoteLog { leader_epoch, version, is_enabled, start, end, max_timestamp, first_upload, epochs } = self;
        let UploadId { leader_epoch: first_epoch, number } = first_upload;
        write!(f, "{leader_epoch} {version} {is_enabled} {start} {end} {} {first_epoch} {number}", max_timestamp.0)?;
        epochs.entries().iter().try_for_each(|EpochStart { epoch, start }| write!(f, " {epoch}@{start}"))
    }
}

impl From<RemoteLog> for String {
    fn from(log: RemoteLog) -> String {
        log.to_string()
    }
}

impl TryFrom<String> for RemoteLog {
    type Error = String;

    fn try_from(text: String) -> Result<RemoteLog, String> {
        RemoteLog::parse(&text).ok_or_else(|| format!("{text:?} is not the state of a remote log"))
    }
}

impl RemoteLog {
    /// Reads the text form; `None` if it is malformed.
    pub fn parse(text: &str) -> Option<RemoteLog> {
        let words = &mut text.split(' ');
        let epoch_start = |word: &str| {
            let parts = &mut word.splitn(2, '@');
            Some(EpochStart { epoch: LeaderEpoch(next(parts)?), start: Offset(next(parts)?) })
        };
        let log = RemoteLog {
            leader_epoch: LeaderEpoch(next(words)?),
            version: next(words)?,
            is_enabled: next(words)?,
            start: Offset(next(words)?),
            end: Offset(next(words)?),
            max_timestamp: Timestamp(next(words)?),
            first_upload: UploadId { leader_epoch: LeaderEpoch(next(words)?), number: next(words)? },
            epochs: Epochs::from_entries(words.map(epoch_start).collect::<Option<Vec<_>>>()?),
        };
        (Offset::ZERO <= log.start && log.start <= log.end).then_some(log)
    }
}

fn next<'a, T: FromStr>(words: &mut impl Iterator<Item = &'a str>) -> Option<T> {
    words.next()?.parse().ok()
}

impl PartitionId {
    /// Its directory in the store below that of the cluster, and its key in the metadata.
    pub fn remote_name(&self) -> String {
        format!("{:032x}/{}", self.topic.0, self.index)
    }

    /// Parses `<topic id in hex>/<partition>`, as in the names of remote objects.
    pub fn of_remote_name(name: &str) -> Option<PartitionId> {
        let (topic, index) = name.split_once('/')?;
        Some(PartitionId { topic: TopicId(u128::from_str_radix(topic, 16).ok()?), index: index.parse().ok()? })
    }
}

impl RemoteObject {
    /// None for a name that no release of the broker up to this one writes.
    pub fn parse(name: &str) -> Option<RemoteObject> {
        let object = match name.rsplit_once('.')? {
            (start, "start") => RemoteObject::Start(Offset(start.parse().ok()?)),
            (fields, "segment") => {
                let words = &mut fields.split('_');
                let segment = RemoteSegment {
                    end: Offset(next(words)?),
                    base: Offset(next(words)?),
                    last_epoch: LeaderEpoch(next(words)?),
                    upload: UploadId { leader_epoch: LeaderEpoch(next(words)?), number: next(words)? },
                    max_timestamp: Timestamp(next(words)?),
                    written: Timestamp(next(words)?),
                    record_bytes: next(words)?,
                    object_bytes: next(words)?,
                };
                (Offset::ZERO <= segment.base && segment.base < segment.end)
                    .then_some(RemoteObject::Segment(segment))?
            }
            _ => return None,
        };
        (object.to_string() == name).then_some(object)
    }

    /// Sorts before the names of all objects that end after `offset`, and after those of the segments that do not.
    pub fn name_before(offset: Offset) -> String {
        format!("{:020}", offset.0.saturating_add(1))
    }
}

impl fmt::Display for RemoteObject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RemoteObject::Start(start) => write!(f, "{:020}.start", start.0),
            RemoteObject::Segment(segment) => segment.fmt(f),
        }
    }
}

impl fmt::Display for RemoteSegment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RemoteSegment { base, end, last_epoch, upload, max_timestamp, written, record_bytes, object_bytes } = self;
        write!(f, "{:020}_{base}_{last_epoch}_{}_{}_", end.0, upload.leader_epoch, upload.number)?;
        write!(f, "{}_{}_{record_bytes}_{object_bytes}.segment", max_timestamp.0, written.0)
    }
}

impl fmt::Display for RemoteEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RemoteEvent::Applied { partition, log } if log.is_enabled => {
                write!(f, "{partition}: the remote log has the offsets {}..{}", log.start, log.end)
            }
            RemoteEvent::Applied { partition, .. } => write!(f, "{partition}: tiered storage is disabled"),
            RemoteEvent::Expiring { partition, to, .. } => write!(f, "{partition}: retention is to delete below {to}"),
            RemoteEvent::DeletionUnderWay { partition, to } => {
                write!(f, "{partition}: is already deleting the records below {to}")
            }
            RemoteEvent::ContinuesAfterRemoteLog { partition, to } => {
                write!(f, "{partition}: discards its log to lead from the end of the remote log at {to}")
            }
            RemoteEvent::AdoptsProducers { partition, producers } => {
                write!(f, "{partition}: adopts the leader's state of {} producers", producers.len())
            }
            RemoteEvent::Stored { name } => write!(f, "stores the object {name}"),
            RemoteEvent::Deleted { name } => write!(f, "deletes the object {name}"),
            RemoteEvent::Listed { name } => write!(f, "lists the objects up to {name}"),
            RemoteEvent::DeletesBesideClone { name } => write!(f, "asks to delete {name} while a clone runs"),
            RemoteEvent::Settled => f.write_str("tiered storage has had time to settle"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAME: &str = "00000000000000000120_100_3_4_17_-1_1700000000000_2048_2150.segment";

    fn segment() -> RemoteSegment {
        let Some(RemoteObject::Segment(segment)) = RemoteObject::parse(NAME) else { panic!("{NAME} is a segment") };
        segment
    }

    #[test]
    fn stored_names_and_states_keep_their_form() {
        assert_eq!((segment().base, segment().end, segment().object_bytes), (Offset(100), Offset(120), 2150));
        assert_eq!(RemoteObject::parse("00000000000000000007.start"), Some(RemoteObject::Start(Offset(7))));
        let text = "4 9 true 50 120 1700000000000 2 5 1@50 3@90";
        assert_eq!(RemoteLog::parse(text).unwrap().to_string(), text);
    }

    #[test]
    fn foreign_object_names_are_not_recognized() {
        for name in ["7.start", "notes.txt", &NAME[1..], &NAME.replace("_100_", "_120_"), &format!("{NAME}#1")] {
            assert_eq!(RemoteObject::parse(name), None, "{name}");
        }
    }

    #[test]
    fn a_log_has_only_the_segments_of_its_own_epochs_and_offsets() {
        let has = |text| RemoteLog::parse(text).unwrap().has(&segment());
        assert!(has("4 9 true 110 120 0 0 0 3@110"));
        assert!(!has("4 9 true 110 120 0 0 0 2@110"), "another leader wrote other records there");
        assert!(!has("4 9 true 0 119 0 0 0 3@0"), "it is not committed");
        assert!(!has("4 9 true 120 200 0 0 0 3@120"), "it is deleted");
        assert!(!has("4 9 true 0 120 0 4 18 3@0"), "tiering was disabled after its upload");
    }
}
