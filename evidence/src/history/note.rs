//! Notes: data on a history's clients and logs beyond requests and responses. `docs/histories.md` has their format.
//!
//! [`History`] cannot gain a field without breaking released programs, so in memory its first operation carries them,
//! in the `rebalance_log`.

use std::ops::Range;

use model::Time;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::{History, Process};
use crate::{Acks, Excuse};

const NOTES: &str = "@notes";
const OWN_LOG: &str = "@rebalance_log";

/// One line `{"note":…}`. A `key` is a partition, and a `client` a name that [`Note::Process`] gives.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
#[allow(missing_docs, reason = "fields are described with their variant")]
pub enum Note {
    /// The process is one life of this client.
    Process { process: Process, client: String },
    /// The guarantees for this client's records, in place of the claims. Each of its retries has a note.
    Producer { client: String, acks: Acks, idempotent: bool },
    /// The producer sends without waiting, as one process for each record in flight. Its records have the order of
    /// their invocations. A consumer hands out one response in several polls.
    Pipelined { client: String },
    /// The client writes its transactions with this transactional id.
    Transactional { client: String, id: String },
    /// The client keeps each transaction open for up to this long, by its own choice.
    Works { client: String, ns: u64 },
    /// The client reads these topics, alone or in a group.
    Consumer {
        client: String,
        group: Option<String>,
        topics: Vec<String>,
        #[serde(default)]
        resets_to_latest: bool,
        #[serde(default)]
        starts_at_latest: bool,
    },
    /// The client checks the cluster, and is no part of the workload.
    Probe { client: String },
    /// The record is sent again. `in_doubt`: the failed attempt may have written it.
    Retry { key: String, value: Json, error: String, in_doubt: bool },
    /// An external client without idempotence sent one record several times. Each attempt is a send with one of these
    /// values, and all but the last have failed.
    Attempts { key: String, values: Vec<i64> },
    /// The first send of this process after `due` is late. The `unsent` records that were due next, one every
    /// `interval_ns`, are left out.
    Late { process: Process, due: Time, interval_ns: u64, unsent: u64 },
    /// These records were due while their producer was down, or still waiting when its time was up.
    Unsent { client: String, count: u64 },
    /// A member of a share group has got the records at these offsets. `values` has those that are integers, because a
    /// loss lets another record take an offset.
    Delivered {
        client: String,
        key: String,
        offsets: Vec<i64>,
        #[serde(default)]
        values: Vec<Option<i64>>,
    },
    /// The client got these records, and died, aborted, released or rejected them without a result. The fields are
    /// those of [`Note::Delivered`].
    Unprocessed { client: String, key: String, offsets: Vec<i64>, values: Vec<Option<i64>> },
    /// The client's process did not run in these periods.
    Paused { client: String, periods: Vec<Range<Time>> },
    /// The simulator kept this reader from reading while it inspected the cluster. Its figures leave that time out.
    Held { client: String, period: Range<Time> },
    /// No heartbeat of this member succeeded in this period, so its group may have removed it, although it polled.
    CutOff { client: String, period: Range<Time> },
    /// The counts of a topic that is left out of the history because it was deleted.
    DeletedTopic { topic: String, acknowledged: u64, failed: u64, readers: Vec<ReaderCounts> },
    /// This process has read every partition from its start to its end, after the last write.
    FinalRead { process: Process },
    /// These of the workload's records are left out of the history.
    Omitted { excuse: Excuse, acknowledged: u64, consumed: u64 },
    /// The replicas of these partitions were observed. Only the notes below explain an anomaly in them; claims do not.
    Traced { keys: Vec<String> },
    /// Each time that the log start offset has risen.
    LogStarts { key: String, starts: Vec<(Time, i64)>, is_compacted: bool },
    /// The client's connections, or the leaders that it writes to, may have failed in these periods.
    Disturbed { client: String, periods: Vec<Range<Time>> },
    /// Batches this client sent with `acks=0` at these times were never committed, and a disturbance explains that.
    Dropped {
        client: String,
        key: String,
        sent: Vec<Time>,
        /// They were committed after all, and lost in this election.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        lost_in: Option<(Excuse, Time)>,
    },
    /// A fault has left no copy of the records at these offsets.
    Destroyed { key: String, offsets: Vec<Range<i64>>, at: Time },
    /// A replaced leader kept these offsets, which the new leader had deleted, and led until this time.
    Deposed { key: String, offsets: Range<i64>, until: Time },
    /// The committed log has a batch with the same checksum and length at each of these offsets.
    Copies { key: String, bases: Vec<i64>, length: i64 },
    /// A replica has forgotten a producer within this period: it expired, or a reset skipped its first batch.
    ProducerExpired { key: String, idle: Range<Time> },
    /// A later leader lacked acknowledged batches.
    Discarded(Discarded),
    /// Committed offsets may now hold other records.
    Replaced(Replaced),
}

/// What a group, or a consumer without one, got of one topic.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReaderCounts {
    /// The group or the consumer.
    pub name: String,
    /// Deliveries.
    pub consumed: u64,
    /// Acknowledged records that it never got.
    pub skipped: u64,
    /// Records that it got more than once.
    pub read_twice: u64,
}

/// Acknowledged batches that a later leader did not have.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Discarded {
    /// The partition, as `topic/partition`.
    pub key: String,
    /// When each was acknowledged, and its offsets.
    pub batches: Vec<(Time, Range<i64>)>,
    /// The node that acknowledged them.
    pub old_leader: String,
    /// The node that led without them.
    pub new_leader: String,
    /// When the new leader began.
    pub at: Time,
    /// The index of the trace event at `at`.
    pub event: u64,
    /// None if nothing allows the loss.
    pub excuse: Option<Excuse>,
}

/// A leader has begun without committed records, and was allowed to. Or a transaction coordinator has, and one batch
/// of its producer was acknowledged again.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Replaced {
    /// The partition, as `topic/partition`.
    pub key: String,
    /// The offsets that may hold other records before and after.
    pub offsets: Range<i64>,
    /// Deleted offsets that it has brought back.
    pub undeleted: Range<i64>,
    /// When the first of those offsets was committed.
    #[serde(default)]
    pub since: Time,
    /// The transactions below this offset have their markers in its log.
    #[serde(default)]
    pub stable: i64,
    /// When the leader began.
    pub at: Time,
    /// The last time that an earlier leader still committed.
    pub until: Time,
    /// What allows the loss.
    pub excuse: Excuse,
}

impl History {
    #[doc(hidden)]
    pub fn notes(&self) -> Vec<Note> {
        let text = self.operations.iter().find_map(|line| line.rebalance_log.as_ref()?.get(NOTES)?.as_str());
        text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// Removes the notes, so that the operations can be merged into another history without them.
    #[doc(hidden)]
    pub fn take_notes(&mut self) -> Vec<Note> {
        let notes = self.notes();
        for line in &mut self.operations {
            line.rebalance_log = own_log(line.rebalance_log.as_ref()).cloned();
        }
        notes
    }

    /// Call it after the last change to the operations.
    #[doc(hidden)]
    pub fn set_notes(&mut self, notes: &[Note]) {
        if let Some(first) = self.operations.first_mut().filter(|_| !notes.is_empty()) {
            let (notes, own) =
                (serde_json::to_string(notes).unwrap_or_default(), own_log(first.rebalance_log.as_ref()));
            first.rebalance_log = Some(json!({ NOTES: notes, OWN_LOG: own }));
        }
    }
}

/// A rebalance log without the notes that it carries.
pub(super) fn own_log(log: Option<&Json>) -> Option<&Json> {
    match log?.get(OWN_LOG) {
        Some(Json::Null) => None,
        own => own.or(log),
    }
}
