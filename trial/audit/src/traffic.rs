//! What external clients sent and received, as the gateway saw it.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use model::Time;
use model::sorted::{SortedMap, SortedSet};
use protocol::ErrorCode;
use protocol::records::Record;
use protocol::wire::Key;
use xxhash_rust::xxh3::Xxh3;

use crate::decoding::{Decoding, Schemas};
use crate::external::External;
use crate::logs::Records;
use crate::names::shown;
use crate::positions::Positions;
use crate::progress::Mark;
use crate::shares::Shares;

/// A topic partition, identified by topic name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Partition {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition number, from 0.
    pub index: i32,
}

/// Each list is in the order of its times. Clients, exchanges and transactions are referred to by their index.
#[derive(Debug, Default)]
pub struct Traffic {
    pub(crate) clients: Vec<Client>,
    pub(crate) processes: SortedMap<u32, Process>,
    pub(crate) exchanges: Vec<Exchange>,
    pub(crate) sends: Vec<Send>,
    pub(crate) reads: Vec<Read>,
    /// The committed records that were fetched, by offset, if they are kept.
    pub(crate) fetched_records: Option<SortedMap<Partition, SortedMap<i64, Hashed>>>,
    pub(crate) commits: Vec<Commit>,
    pub(crate) assignments: Vec<Assignment>,
    pub(crate) transactions: Vec<Transaction>,
    pub(crate) shares: Shares,
    pub(crate) last_share_delivery: Option<Time>,
    pub(crate) positions: Positions,
    /// By API key: the first version that a client has sent and that the brokers do not serve.
    pub(crate) unsupported: SortedMap<i16, i16>,
    /// By broker: its roles from each time on. Only a test has them.
    pub(crate) roles: SortedMap<u32, Vec<(Time, Vec<String>)>>,
    /// Topics and groups that a client has deleted. They are not judged.
    pub(crate) deleted_topics: BTreeSet<Arc<str>>,
    pub(crate) deleted_groups: SortedSet<Arc<str>>,
    /// The records whose senders have received an error, by process, topic and [`reported_identity`].
    pub(crate) reported_errors: SortedSet<(u32, Arc<str>, (i64, u64))>,
    /// The processes that have exited because their work was done.
    pub(crate) finished: SortedSet<u32>,
    /// What the application has exchanged with systems other than Kafka.
    pub external: External,
    /// By these its records are decoded.
    pub schemas: Schemas,
    /// The session's faults. Findings refer to them by index.
    pub faults: Vec<InjectedFault>,
    /// By the index of a fault; none while it lasts. A fault without an entry took no time.
    pub(crate) fault_ends: SortedMap<usize, Option<Time>>,
    /// Times are shown relative to this.
    pub began: Time,
    /// Where the partitions ended when the application began to drain. Only a test has this.
    pub drain: Option<Mark>,
    /// The test ended as soon as it had a finding, so the application may not have finished its work.
    pub is_cut_short: bool,
    /// The application exits whenever it has processed what exists.
    pub is_batch: bool,
    /// When the application was told to stop, or the session ended.
    pub ended: Option<Time>,
    /// There was more traffic than is kept, so none of it can be judged.
    pub(crate) is_truncated: bool,
}

/// A fault that took effect during a session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InjectedFault {
    /// As `trial fault` takes it.
    pub words: String,
    /// When it was injected, or armed if it waited for a request.
    pub armed: Time,
    /// When it took effect.
    pub began: Time,
    /// It ends a process of the application.
    pub ends_process: bool,
}

/// The connections of one process that have the same client id.
#[derive(Debug)]
pub(crate) struct Client {
    /// Zero if it is not known.
    pub(crate) process: u32,
    pub(crate) id: Arc<str>,
    /// As reports show it. No two clients have the same.
    pub(crate) name: String,
    /// Set while it is a member of a group.
    pub(crate) session_timeout: Option<Duration>,
    /// It is the test's own producer of input.
    pub(crate) is_feed: bool,
    pub(crate) first_request: Time,
}

#[derive(Debug, Default)]
pub(crate) struct Process {
    /// Those that are open and have had a request.
    pub(crate) connections: usize,
    pub(crate) last_closed: Time,
}

/// One request, and what became of it.
#[derive(Debug)]
pub(crate) struct Exchange {
    pub(crate) client: usize,
    pub(crate) broker: u32,
    pub(crate) api: Key,
    pub(crate) sent: Time,
    pub(crate) outcome: Outcome,
    /// For JoinGroup: the session timeout and the rebalance timeout.
    pub(crate) group_timeouts_ms: Option<(i32, i32)>,
    /// It is an EndTxn that aborts.
    pub(crate) is_abort: bool,
    /// For an InitProducerId that continues an earlier producer: its id and epoch.
    pub(crate) continues: Option<(i64, i16)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Waiting,
    /// `error` is zero for success.
    Responded {
        at: Time,
        error: i16,
    },
    Disconnected {
        at: Time,
    },
    /// With `acks=0`.
    NoResponse,
}

/// One attempt to write a batch.
#[derive(Debug)]
pub(crate) struct Send {
    /// None for the feed.
    pub(crate) exchange: Option<usize>,
    pub(crate) client: usize,
    pub(crate) partition: Partition,
    pub(crate) acks: i16,
    /// The producer id, epoch and sequence number of an idempotent producer.
    pub(crate) sequence: Option<(i64, i16, i32)>,
    pub(crate) transaction: Option<usize>,
    pub(crate) records: Vec<Hashed>,
    pub(crate) sent: Time,
    pub(crate) outcome: Outcome,
    /// If it was acknowledged with one.
    pub(crate) base_offset: Option<i64>,
}

/// A record, and a hash of its key, value and headers.
#[derive(Clone, Debug)]
pub(crate) struct Hashed {
    pub(crate) hash: u64,
    /// With JSON in the place of what has a schema.
    pub(crate) record: Record,
    pub(crate) decoding: Option<Box<Decoding>>,
}

/// What one fetch returned from one partition.
#[derive(Debug)]
pub(crate) struct Read {
    pub(crate) exchange: usize,
    pub(crate) client: usize,
    pub(crate) connection: u32,
    pub(crate) partition: Partition,
    pub(crate) sent: Time,
    pub(crate) received: Time,
    /// The fetch offset, and the end of the last batch. They are equal in the first response if it had no records.
    pub(crate) offsets: std::ops::Range<i64>,
    /// The offset and the hash of each record that is known to be committed.
    pub(crate) records: Vec<(i64, u64)>,
    /// It also had records of transactions whose outcome the response does not tell.
    pub(crate) has_undecided: bool,
    /// The other records, with their offsets.
    pub(crate) hidden: Vec<(i64, Record, Hidden)>,
}

/// Why a fetched record is not known to be committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hidden {
    Marker,
    Aborted,
    Undecided,
}

#[derive(Debug)]
pub(crate) struct Commit {
    pub(crate) exchange: usize,
    pub(crate) client: usize,
    pub(crate) group: Arc<str>,
    pub(crate) offsets: Vec<(Partition, i64)>,
    /// Without the generation or epoch of a member, the coordinator cannot refuse a zombie.
    pub(crate) generation: Option<i32>,
    pub(crate) transaction: Option<usize>,
    pub(crate) sent: Time,
    pub(crate) outcome: Outcome,
}

/// What a group member was told that it owns from now on.
#[derive(Debug)]
pub(crate) struct Assignment {
    pub(crate) client: usize,
    pub(crate) group: Arc<str>,
    pub(crate) member: Arc<str>,
    pub(crate) at: Time,
    pub(crate) partitions: SortedSet<Partition>,
}

#[derive(Debug)]
pub(crate) struct Transaction {
    pub(crate) client: usize,
    pub(crate) id: Arc<str>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) began: Time,
    pub(crate) state: TransactionState,
    /// The broker may have drawn its bounds elsewhere, because its requests overlapped with an EndTxn or contradict
    /// each other. A late EndTxn can end the next transaction (KAFKA-17754).
    pub(crate) is_ambiguous: bool,
    /// An abort was requested, and has not succeeded.
    pub(crate) is_aborting: bool,
    /// The indexes of its sends and commits that have succeeded.
    pub(crate) sends: Vec<usize>,
    pub(crate) commits: Vec<usize>,
    /// The exchanges of its EndTxn requests.
    pub(crate) ends: Vec<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransactionState {
    Open,
    /// A commit was requested, and its outcome is unknown.
    Committing,
    Committed {
        at: Time,
    },
    /// An abort was requested, or the next producer with this transactional id has started.
    Aborted {
        at: Time,
    },
}

impl Traffic {
    /// Whether any external client has sent a request.
    pub fn has_clients(&self) -> bool {
        self.clients.iter().any(|client| !client.is_feed)
    }

    /// Whether there was more traffic than is kept, so that it is empty.
    pub fn is_truncated(&self) -> bool {
        self.is_truncated
    }

    /// The topics that a client has asked to delete.
    pub fn deleted_topics(&self) -> &BTreeSet<Arc<str>> {
        &self.deleted_topics
    }

    /// Whether a client has sent this request.
    pub fn uses(&self, api: Key) -> bool {
        self.exchanges.iter().any(|exchange| exchange.api == api)
    }

    /// The partitions that the application has written to.
    pub fn written(&self) -> BTreeSet<&Partition> {
        self.positions.written.keys().collect()
    }

    /// The partitions that the application has fetched from.
    pub fn fetched(&self) -> BTreeSet<&Partition> {
        self.positions.fetched.keys().collect()
    }

    /// When the application last fetched a record, or had one accepted.
    pub fn last_work(&self) -> Option<Time> {
        self.positions.last_work
    }

    /// Whether every process that has sent a request has closed its connections.
    pub fn is_application_gone(&self) -> bool {
        let is_own = |number: u32| number != 0 || self.processes.len() == 1;
        self.processes.iter().all(|(number, process)| process.connections == 0 || !is_own(*number))
    }

    /// How many processes of the application have sent a request.
    pub fn process_count(&self) -> usize {
        self.processes.len()
    }

    /// The topics that were written or read, and that no client has deleted.
    pub fn topics(&self) -> BTreeSet<Arc<str>> {
        let partitions = self.sends.iter().map(|send| &send.partition).chain(self.fetched());
        let topics = partitions.map(|partition| &partition.topic).filter(|topic| !self.deleted_topics.contains(*topic));
        topics.filter(|topic| !topic.starts_with("__")).cloned().collect()
    }

    /// The groups that clients have committed offsets for, and that none has deleted.
    pub fn groups(&self) -> BTreeSet<Arc<str>> {
        let groups = self.commits.iter().map(|commit| &commit.group);
        groups.filter(|group| !self.deleted_groups.contains(*group)).cloned().collect()
    }

    /// Whether a client has been a member of this group.
    pub fn has_member(&self, group: &str) -> bool {
        self.assignments.iter().any(|assignment| *assignment.group == *group)
    }

    /// The share groups that clients have fetched for.
    pub fn share_groups(&self) -> BTreeSet<Arc<str>> {
        self.shares.keys().map(|(group, _)| group.clone()).collect()
    }

    /// The longest timeout of a transaction that may still be open.
    pub fn open_transaction_timeout(&self) -> Option<Duration> {
        let is_open = |one: &&Transaction| matches!(one.state, TransactionState::Open | TransactionState::Committing);
        self.transactions.iter().filter(is_open).filter_map(|transaction| transaction.timeout).max()
    }

    /// Records what a broker is now, in phrases such as "leads orders/0".
    pub fn note_roles(&mut self, broker: u32, roles: &[&str], now: Time) {
        let known = self.roles.entry(broker).or_default();
        if known.last().is_none_or(|(_, last)| last != roles) {
            known.push((now, roles.iter().map(|role| (*role).to_owned()).collect()));
        }
    }

    /// Records that a process has received an error for a record that it sent. The wire does not show that.
    pub fn note_reported_error(&mut self, process: u32, topic: Arc<str>, record: &Record) {
        self.reported_errors.insert((process, topic, reported_identity(record)));
    }

    /// Records that a process has exited because its work was done, so that it need not commit what it has read.
    pub fn note_finished(&mut self, process: u32) {
        self.finished.insert(process);
    }

    /// Leaves a group unjudged, because it has members whose requests the tap does not see.
    pub fn ignore_group(&mut self, group: &str) {
        self.deleted_groups.insert(group.into());
    }

    /// Whether the application is known to have received an error for this record of the send.
    pub(crate) fn was_reported(&self, send: &Send, record: &Record) -> bool {
        let (process, topic) = (self.clients[send.client].process, send.partition.topic.clone());
        self.reported_errors.contains(&(process, topic, reported_identity(record)))
    }

    /// Whether the tap is inside the processes of `trial::Simulation`, and not in the gateway. It then sees no feed,
    /// and sees a response only when the application reads it.
    pub(crate) fn is_in_process(&self) -> bool {
        self.fetched_records.is_some()
    }

    /// The sends of the application, without those of the feed.
    pub(crate) fn own_sends(&self) -> impl Iterator<Item = &Send> {
        self.sends.iter().filter(|send| !self.clients[send.client].is_feed)
    }

    /// Whether the client was told that these records or offsets count.
    pub(crate) fn is_confirmed(&self, outcome: Outcome, transaction: Option<usize>) -> bool {
        let is_committed = |index: usize| matches!(self.transactions[index].state, TransactionState::Committed { .. });
        outcome.is_success() && transaction.is_none_or(is_committed)
    }

    /// Whether a consumer may get the records of this attempt.
    pub(crate) fn may_be_written(&self, send: &Send) -> bool {
        let is_aborted = |index: usize| matches!(self.transactions[index].state, TransactionState::Aborted { .. });
        let is_refused = matches!(send.outcome, Outcome::Responded { error, .. } if is_before_append(error));
        !is_refused && !send.transaction.is_some_and(is_aborted)
    }

    /// The records of a topic whose producers were told that they count.
    pub(crate) fn confirmed_records(&self, topic: &str) -> Records<'_> {
        if let Some(stream) = self.external.stream(topic) {
            return stream.records();
        }
        let sends = self.sends.iter().filter(|send| *send.partition.topic == *topic);
        let confirmed = sends.filter(|send| self.is_confirmed(send.outcome, send.transaction));
        let placed = confirmed.filter_map(|send| Some((send, send.base_offset?)));
        placed
            .flat_map(|(send, base)| (base..).zip(&send.records).map(|(offset, one)| ((&send.partition, offset), one)))
            .collect()
    }

    /// Since when a process has had no connection. The wire shows no other sign that it has ended.
    pub(crate) fn gone_since(&self, process: u32) -> Option<Time> {
        self.processes.get(&process).filter(|process| process.connections == 0).map(|process| process.last_closed)
    }

    /// When this client's process ended, if it is known and did so before the application was told to stop.
    pub(crate) fn gone_early(&self, client: usize) -> Option<Time> {
        let process = Some(self.clients[client].process).filter(|process| *process != 0)?;
        self.gone_since(process).filter(|gone| self.ended.is_none_or(|ended| *gone < ended))
    }

    /// Such as "12.3 s".
    pub fn clock(&self, time: Time) -> String {
        format!("{:.1} s", time.since(self.began).as_secs_f64())
    }
}

/// The timestamp, and a hash of the key and the value.
fn reported_identity(record: &Record) -> (i64, u64) {
    (record.timestamp.0, Hashed::new(Record { headers: Vec::new(), ..record.clone() }).hash)
}

/// The other errors can come after the leader has appended the batch.
fn is_before_append(error: i16) -> bool {
    let after = [ErrorCode::NotLeaderOrFollower, ErrorCode::RequestTimedOut, ErrorCode::NotEnoughReplicasAfterAppend];
    error != 0 && !after.iter().any(|code| code.code() == error)
}

impl Send {
    pub(crate) fn hashes(&self) -> impl Iterator<Item = u64> {
        self.records.iter().map(|record| record.hash)
    }
}

impl Outcome {
    pub(crate) fn is_success(self) -> bool {
        matches!(self, Outcome::Responded { error: 0, .. })
    }

    /// False for the errors that a healthy cluster sends too.
    pub(crate) fn is_failure(self) -> bool {
        let routine = [0, ErrorCode::ConcurrentTransactions.code(), ErrorCode::MemberIdRequired.code()];
        match self {
            Outcome::Responded { error, .. } => !routine.contains(&error),
            Outcome::Disconnected { .. } => true,
            Outcome::Waiting | Outcome::NoResponse => false,
        }
    }

    pub(crate) fn at(self) -> Option<Time> {
        match self {
            Outcome::Responded { at, .. } | Outcome::Disconnected { at } => Some(at),
            Outcome::Waiting | Outcome::NoResponse => None,
        }
    }
}

impl Hashed {
    pub(crate) fn new(record: Record) -> Hashed {
        let mut hasher = Xxh3::new();
        let headers = record.headers.iter().flat_map(|header| [Some(&header.key), header.value.as_ref()]);
        for part in [record.key.as_ref(), record.value.as_ref()].into_iter().chain(headers) {
            hasher.update(&part.map_or(u64::MAX, |bytes| bytes.len() as u64).to_le_bytes());
            hasher.update(part.map_or(&[][..], |bytes| bytes));
        }
        Hashed { hash: hasher.digest(), record, decoding: None }
    }

    /// How a finding names the record.
    pub(crate) fn label(&self) -> String {
        match (&self.record.key, &self.record.value) {
            (Some(key), _) if !key.is_empty() => format!("key {}", shown(key)),
            (_, value) => format!("value {}", value.as_ref().map_or("null".into(), |value| shown(value))),
        }
    }
}

impl Partition {
    /// Partition `index` of `topic`.
    pub fn new(topic: impl Into<Arc<str>>, index: i32) -> Partition {
        Partition { topic: topic.into(), index }
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&shown(self.topic.as_bytes()))?;
        if self.is_external() { Ok(()) } else { write!(f, "/{}", self.index) }
    }
}

impl fmt::Display for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl fmt::Display for Hidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Hidden::Marker => "is a transaction marker",
            Hidden::Aborted => "is listed as aborted, since the request had read_committed",
            Hidden::Undecided => "is from a transaction, and the request had read_uncommitted",
        })
    }
}
