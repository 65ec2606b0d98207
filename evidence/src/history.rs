//! The history: what clients asked and were told, in the order in which a bystander saw it.
//!
//! One line an event: `invoke` when a client asks, then `ok` (it happened), `fail` (it certainly did not) or `info`
//! (nobody knows, and it may still happen). A process never acts again after its `info`. The text form is JSON lines.
//!
//! Absent from here: what any of it means. Keys, values and offsets are taken as they are told.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use model::Time;

use crate::Claims;

mod draft;
mod line;
mod micro;
mod names;
pub(crate) mod note;
mod operation;
mod read;
mod recorder;
mod rollback;
mod table;
mod write;

pub use draft::Kind;
pub use micro::MicroOperation;
pub use names::{NONE, Names, Records};
pub use read::{HistoryError, LINE_BYTES_MAX};
pub use recorder::Recorder;
pub use table::{Detail, List, Moment, Read, Row, Sent, Table};

/// The version of the text form that is written and read.
pub const VERSION: u64 = 1;

/// One partition, `topic/partition`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key(pub Arc<str>);

/// What a record carries; unique in its key. Clones share the text.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Value {
    /// A JSON integer.
    Integer(i64),
    /// A JSON string.
    Text(Arc<str>),
    /// Any other JSON, in its canonical form.
    Json(Arc<str>),
}

/// Who acts: one client, from its start to its end.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
#[serde(untagged)]
pub enum Process {
    /// A client identified by a JSON number.
    Number(u64),
    /// A client identified by a JSON string.
    Name(Arc<str>),
}

/// What became of an operation, or that it begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The operation begins. A later line of the same process has its result.
    Invoke,
    /// It happened.
    Ok,
    /// It certainly did not happen.
    Fail,
    /// It may have happened, and may still.
    Info,
}

/// A group member's view of an assignment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Membership {
    /// `group.id`
    pub group: Arc<str>,
    /// The group's generation, or the member's epoch.
    pub generation: i64,
    /// The partitions that were assigned, revoked or lost.
    pub keys: Vec<Key>,
}

/// Offsets of a group: asked to be committed, or answered as committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offsets {
    /// `group.id`
    pub group: Arc<str>,
    /// The next offset to read, per partition.
    pub offsets: BTreeMap<Key, i64>,
}

/// What is asked or told: `f` and `value` of a line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Writes records.
    Send(Vec<MicroOperation>),
    /// Reads records.
    Poll(Vec<MicroOperation>),
    /// Sends and polls in one transaction.
    Txn(Vec<MicroOperation>),
    /// The consumer assigns partitions to itself, without a group.
    Assign(Vec<Key>),
    /// The consumer subscribes, and its group assigns the partitions.
    Subscribe(Vec<Key>),
    /// The group has given partitions to the member.
    Assigned(Membership),
    /// The member has given up partitions in a rebalance.
    Revoked(Membership),
    /// The member has lost partitions, which others may already own.
    Lost(Membership),
    /// Commits a group's offsets.
    Commit(Offsets),
    /// Fetches a group's committed offsets.
    Committed(Offsets),
    /// Start and end (exclusive) of partitions, as an offset look-up answers.
    End(BTreeMap<Key, (i64, i64)>),
    /// Records at the start of partitions are to go: below which offset, -1 for all that is committed. As an answer the
    /// low watermark, below which no replica in sync has anything.
    Delete(BTreeMap<Key, i64>),
    /// The client died.
    Crash,
}

/// One line of a history.
#[derive(Clone, Debug, PartialEq)]
pub struct Operation {
    /// Rises from line to line; says which of two events a bystander saw first.
    pub index: u64,
    /// World time; absent where it is not known, and then only invariants without time are judged.
    pub time: Option<Time>,
    /// The client that performs the operation.
    pub process: Process,
    /// Whether the line begins the operation, or how it ends it.
    pub outcome: Outcome,
    /// The request, or its result.
    pub action: Action,
    /// The client's error message, for `fail` and `info`.
    pub error: Option<String>,
    /// What the client's group went through meanwhile, in words or data of the client's own.
    pub rebalance_log: Option<serde_json::Value>,
}

/// A whole history.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct History {
    /// The guarantees that the history is checked against.
    pub claims: Claims,
    /// The lines, in index order.
    pub operations: Vec<Operation>,
    /// Stretches of offsets, ends exclusive, that are known to hold no record for consumers.
    pub holes: BTreeMap<Key, Vec<(i64, i64)>>,
}

impl History {
    /// An empty history, to be checked against `claims`.
    pub fn new(claims: Claims) -> History {
        History { claims, operations: Vec::new(), holes: BTreeMap::new() }
    }

    /// Adds the operations of other processes in the order of their times, and numbers all again.
    pub fn merge(&mut self, operations: Vec<Operation>) {
        self.operations.extend(operations);
        self.operations.sort_by_key(|operation| operation.time);
        (0..).zip(&mut self.operations).for_each(|(index, operation)| operation.index = index);
    }

    /// Removes each topic with a record that no client of this history sent: an unrecorded producer also writes to it.
    pub fn forget_topics_of_others(&mut self) {
        self.topics_of_others().iter().for_each(|topic| self.forget_topic(topic));
    }

    /// The topics with a record that no process of this history has sent.
    pub fn topics_of_others(&self) -> BTreeSet<String> {
        let of_all = || self.operations.iter().flat_map(|operation| operation.action.micro_operations());
        let mut sent: BTreeSet<(&Key, &Value)> = BTreeSet::new();
        for micro in of_all() {
            if let MicroOperation::Send { key, value, .. } = micro {
                sent.insert((key, value));
            }
        }
        let mut others: BTreeSet<String> = BTreeSet::new();
        for micro in of_all() {
            let MicroOperation::Polled(records) = micro else { continue };
            let is_foreign = |(key, records): &(&Key, &Vec<(i64, Value)>)| {
                records.iter().any(|(_, value)| !sent.contains(&(*key, value)))
            };
            let topic = |(key, _): (&Key, _)| key.0.rsplit_once('/').map(|(topic, _)| topic.to_owned());
            others.extend(records.iter().filter(is_foreign).filter_map(topic));
        }
        others
    }

    /// Takes out whatever speaks of a topic: sends, what polls brought, ends.
    pub fn forget_topic(&mut self, topic: &str) {
        let is_other = |key: &Key| key.0.rsplit_once('/').is_none_or(|(name, _)| name != topic);
        self.operations.retain_mut(|operation| match &mut operation.action {
            Action::Send(micro) | Action::Poll(micro) | Action::Txn(micro) => {
                let had_any = !micro.is_empty();
                micro.retain_mut(|one| match one {
                    MicroOperation::Send { key, .. } => is_other(key),
                    MicroOperation::Poll => true,
                    MicroOperation::Polled(records) => {
                        records.retain(|key, _| is_other(key));
                        true
                    }
                });
                !had_any || !micro.is_empty()
            }
            Action::Assign(keys) | Action::Subscribe(keys) => {
                keys.retain(is_other);
                true
            }
            Action::End(ends) => {
                let had_any = !ends.is_empty();
                ends.retain(|key, _| is_other(key));
                !had_any || !ends.is_empty()
            }
            Action::Delete(offsets) => {
                let had_any = !offsets.is_empty();
                offsets.retain(|key, _| is_other(key));
                !had_any || !offsets.is_empty()
            }
            Action::Commit(offsets) | Action::Committed(offsets) => {
                offsets.offsets.retain(|key, _| is_other(key));
                true
            }
            Action::Assigned(_) | Action::Revoked(_) | Action::Lost(_) | Action::Crash => true,
        });
        self.holes.retain(|key, _| is_other(key));
    }
}

impl Key {
    /// The key `topic/partition`.
    pub fn new(topic: &str, partition: i32) -> Key {
        Key(format!("{topic}/{partition}").into())
    }

    /// The topic, and the partition if the key ends in one.
    pub fn parts(&self) -> (&str, Option<i32>) {
        match self.0.rsplit_once('/') {
            Some((topic, partition)) => match partition.parse() {
                Ok(number) => (topic, Some(number)),
                Err(_) => (&self.0, None),
            },
            None => (&self.0, None),
        }
    }
}

impl Action {
    /// The micro-operations of a send, a poll or a transaction; none for all else.
    pub fn micro_operations(&self) -> &[MicroOperation] {
        match self {
            Action::Send(list) | Action::Poll(list) | Action::Txn(list) => list,
            Action::Assign(_)
            | Action::Subscribe(_)
            | Action::Assigned(_)
            | Action::Revoked(_)
            | Action::Lost(_)
            | Action::Commit(_)
            | Action::Committed(_)
            | Action::End(_)
            | Action::Delete(_)
            | Action::Crash => &[],
        }
    }

    /// `f` of its line.
    pub fn kind(&self) -> Kind {
        match self {
            Action::Send(_) => Kind::Send,
            Action::Poll(_) => Kind::Poll,
            Action::Txn(_) => Kind::Txn,
            Action::Assign(_) => Kind::Assign,
            Action::Subscribe(_) => Kind::Subscribe,
            Action::Assigned(_) => Kind::Assigned,
            Action::Revoked(_) => Kind::Revoked,
            Action::Lost(_) => Kind::Lost,
            Action::Commit(_) => Kind::Commit,
            Action::Committed(_) => Kind::Committed,
            Action::End(_) => Kind::End,
            Action::Delete(_) => Kind::Delete,
            Action::Crash => Kind::Crash,
        }
    }

    /// The word for it in the text form.
    pub fn name(&self) -> &'static str {
        self.kind().name()
    }

    /// A thing that befalls a client rather than one that it asks for: its line needs no `invoke` before it.
    pub fn is_notice(&self) -> bool {
        self.kind().is_notice()
    }
}

impl Outcome {
    /// Its name in the text form, such as `invoke`.
    pub fn name(self) -> &'static str {
        match self {
            Outcome::Invoke => "invoke",
            Outcome::Ok => "ok",
            Outcome::Fail => "fail",
            Outcome::Info => "info",
        }
    }
}

impl From<&str> for Key {
    fn from(text: &str) -> Key {
        Key(text.into())
    }
}

impl From<i64> for Value {
    fn from(number: i64) -> Value {
        Value::Integer(number)
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Value {
        Value::Text(text.into())
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::Integer(number) => number.fmt(f),
            Value::Text(text) => write!(f, "{text:?}"),
            Value::Json(text) => f.pad(text),
        }
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Process::Number(number) => number.fmt(f),
            Process::Name(name) => f.pad(name),
        }
    }
}
