//! The traffic as a [history](evidence::History), so that the invariants about clients apply to external ones.
//!
//! The value of a record is a number that stands for one record of one send. Retries of an idempotent producer are one
//! send; any other retry is a send of its own, so its duplicate is the application's and not the cluster's. A note
//! links those sends, so that the figures count them as one record.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use evidence::internal::Note;
use evidence::{Acks, Action, Claims, History, Key, MicroOperation, Offsets, Operation, Outcome, Process, Value};
use model::Time;
use model::sorted::{SortedMap, SortedSet};
use protocol::records::Record;

use crate::findings::sequences::conflicts;
use crate::logs::Logs;
use crate::names::error_name;
use crate::traffic::{self, Partition, Read, Send, Traffic, Transaction, TransactionState};

/// Above the values of simulated clients.
const FIRST_VALUE: i64 = (1 << 52) + 1;
/// The process that reads the logs at the end.
pub const FINAL_READ: &str = "final read";

/// A record that an external client has sent, and the value that stands for it in the history.
#[derive(Debug)]
pub struct Alias {
    pub key: Key,
    /// None if neither a response nor a read has shown it.
    pub offset: Option<i64>,
    pub record: Record,
    pub value: i64,
}

/// `is_shared` tells the topics that simulated clients write to. Their records are left out of the polls.
pub fn history(traffic: &Traffic, logs: Option<&Logs>, is_shared: &dyn Fn(&str) -> bool) -> History {
    history_with_aliases(traffic, logs, is_shared, |_| None).0
}

/// The same, with what it takes to recognize its records in the polls of simulated clients. `value_of` gives the value
/// of a record that a simulated client has written, if the traffic has its contents.
pub fn history_with_aliases(
    traffic: &Traffic,
    logs: Option<&Logs>,
    is_shared: &dyn Fn(&str) -> bool,
    value_of: fn(&Record) -> Option<Value>,
) -> (History, Vec<Alias>) {
    let (lines, slots, values, retries) = Default::default();
    let mut builder = Builder { traffic, topics: traffic.topics(), lines, slots, values, retries };
    builder.sends();
    builder.values.place_doubtful(traffic, logs);
    builder.commits();
    builder.polls(is_shared, value_of);
    if let Some(logs) = logs {
        builder.final_read(traffic, logs, is_shared);
    }
    let acks = if traffic.sends.iter().any(|send| send.acks == 1) { Acks::Leader } else { Acks::All };
    let mut history = History::new(Claims { acks, ..Claims::default() });
    history.merge(builder.lines);
    history.set_notes(&builder.retries.into_notes());
    (history, builder.values.aliases)
}

struct Builder<'a> {
    traffic: &'a Traffic,
    topics: BTreeSet<Arc<str>>,
    lines: Vec<Operation>,
    /// A client has many requests in flight, and a process only one. By client: its processes, with when each is free.
    slots: SortedMap<usize, Slots>,
    values: Values<'a>,
    retries: Retries<'a>,
}

/// The attempts of producers without idempotence, by client, partition, hash and timestamp, as their values.
#[derive(Default)]
struct Retries<'a> {
    /// The records whose last attempt has failed.
    failed: SortedMap<(usize, &'a Partition, u64, i64), VecDeque<Vec<i64>>>,
    succeeded: Vec<(&'a Partition, Vec<i64>)>,
}

#[derive(Default)]
struct Slots {
    free_from: SortedSet<(Time, usize)>,
    count: usize,
}

#[derive(Default)]
struct Values<'a> {
    /// In the order of their values.
    aliases: Vec<Alias>,
    /// By partition, offset and hash.
    placed: SortedMap<(&'a Partition, i64, u64), i64>,
    /// By partition and hash: records that may have been written at an unknown offset.
    in_doubt: SortedMap<(&'a Partition, u64), VecDeque<i64>>,
}

/// How an operation ended: none if it never did.
type Completion = Option<(Time, Outcome, Option<String>)>;

impl<'a> Builder<'a> {
    fn sends(&mut self) {
        let traffic = self.traffic;
        // The first attempt of each send, and the one that decides its outcome.
        let mut sends: Vec<[&Send; 2]> = Vec::new();
        let mut by_sequence = SortedMap::new();
        let mut attempts: Vec<&Send> =
            traffic.sends.iter().filter(|send| self.topics.contains(&send.partition.topic)).collect();
        attempts.sort_by_key(|send| send.sent);
        for send in attempts {
            let key = send.sequence.map(|sequence| (&send.partition, sequence, send.hashes().collect::<Vec<_>>()));
            match key.map(|key| *by_sequence.entry(key).or_insert(sends.len())).and_then(|index| sends.get_mut(index)) {
                Some([_, decisive]) if !decisive.outcome.is_success() => *decisive = send,
                Some(_) => {}
                None => sends.push([send, send]),
            }
        }
        let mut in_transactions: SortedMap<usize, Vec<MicroOperation>> = SortedMap::new();
        let reused: SortedSet<_> = conflicts(traffic).map(|sends| (&sends[0].partition, sends[0].sequence)).collect();
        for [first, decisive] in sends {
            let is_in_transaction = |index: usize| {
                decisive.outcome.is_success()
                    && decisive.transaction == Some(index)
                    && !traffic.transactions[index].is_ambiguous
            };
            // The acknowledgement of a reused sequence number may be that of another batch.
            let is_certain = !reused.contains(&(&first.partition, first.sequence))
                && first.transaction == decisive.transaction
                && first.transaction.is_none_or(is_in_transaction);
            if decisive.sequence.is_none() && decisive.acks != 0 {
                self.retries.add(decisive, self.values.next());
            }
            let records = self.values.add(decisive, decisive.base_offset.filter(|_| is_certain));
            match first.transaction.filter(|_| is_certain) {
                Some(index) => in_transactions.entry(index).or_default().extend(records),
                None => {
                    let outcome = completion(decisive.outcome).filter(|_| is_certain);
                    self.operation(first.client, first.sent, Action::Send(records), outcome);
                }
            }
        }
        for (index, records) in in_transactions {
            let transaction = &traffic.transactions[index];
            self.operation(transaction.client, transaction.began, Action::Txn(records), decision(transaction));
        }
    }

    fn commits(&mut self) {
        let traffic = self.traffic;
        for commit in traffic.commits.iter().filter(|commit| !traffic.deleted_groups.contains(&commit.group)) {
            let judged = commit.offsets.iter().filter(|(partition, _)| self.topics.contains(&partition.topic));
            let offsets = judged.map(|(partition, offset)| (key(partition), *offset)).collect();
            let completion = match commit.transaction.filter(|_| commit.outcome.is_success()) {
                Some(index) => decision(&traffic.transactions[index]),
                None => completion(commit.outcome),
            };
            self.operation(
                commit.client,
                commit.sent,
                Action::Commit(Offsets { group: commit.group.clone(), offsets }),
                completion,
            );
        }
    }

    fn polls(&mut self, is_shared: &dyn Fn(&str) -> bool, value_of: fn(&Record) -> Option<Value>) {
        let traffic = self.traffic;
        let is_same_fetch = |one: &Read, other: &Read| {
            (one.connection, one.sent, one.received) == (other.connection, other.sent, other.received)
        };
        // By connection: when its last poll ended. By connection and partition: where the next poll continues.
        let (mut free_from, mut positions) = (SortedMap::new(), SortedMap::new());
        for reads in traffic.reads.chunk_by(is_same_fetch) {
            let (mut polled, mut moved) = (BTreeMap::new(), Vec::new());
            for read in reads.iter().filter(|read| self.topics.contains(&read.partition.topic)) {
                let fetched = traffic.fetched_records.as_ref().and_then(|all| all.get(&read.partition));
                let of_others = |offset, hash| value_of(&fetched?.get(&offset).filter(|one| one.hash == hash)?.record);
                let records = self.values.read(&read.partition, read.records.iter().copied(), is_shared, of_others);
                let is_whole = !read.has_undecided && records.len() == read.records.len();
                if records.is_empty() && is_whole {
                    positions.entry((read.connection, &read.partition)).and_modify(|next: &mut Option<i64>| {
                        *next = next.filter(|next| *next == read.offsets.start).map(|_| read.offsets.end);
                    });
                    continue;
                }
                let expected =
                    positions.insert((read.connection, &read.partition), is_whole.then_some(read.offsets.end));
                if !is_whole || expected.is_some_and(|expected| expected != Some(read.offsets.start)) {
                    moved.push(key(&read.partition).to_string());
                }
                polled.insert(key(&read.partition), records);
            }
            polled.retain(|_, records: &mut Vec<_>| !records.is_empty());
            if polled.is_empty() {
                continue;
            }
            let Read { client, connection, sent, received, .. } = reads[0];
            let process = Process::Name(format!("{} on connection {connection}", traffic.clients[client]).into());
            let sent = free_from.insert(connection, received).map_or(sent, |free: Time| free.max(sent));
            self.push(&process, sent, Outcome::Invoke, Action::Poll(vec![MicroOperation::Poll]));
            let line = self.push(&process, received, Outcome::Ok, Action::Poll(vec![MicroOperation::Polled(polled)]));
            // The consumer has sought, or the poll lacks records that the consumer got.
            line.rebalance_log = (!moved.is_empty()).then(|| moved.into());
        }
    }

    fn final_read(&mut self, traffic: &Traffic, logs: &'a Logs, is_shared: &dyn Fn(&str) -> bool) {
        let mut polled = BTreeMap::new();
        for (partition, log) in &logs.partitions {
            let records = log.records.iter().map(|(offset, record)| (*offset, record.hash));
            polled.insert(key(partition), self.values.read(partition, records, is_shared, |_, _| None));
        }
        let shared: Vec<String> = polled.keys().filter(|key| is_shared(key.parts().0)).map(Key::to_string).collect();
        let ends =
            logs.partitions.iter().map(|(partition, log)| (key(partition), (log.offsets.start, log.offsets.end)));
        let share_groups = traffic.share_groups();
        let committed =
            logs.committed.iter().filter(|(group, _)| !share_groups.contains(*group)).map(|(group, offsets)| {
                let offsets = offsets.iter().map(|(partition, offset)| (key(partition), *offset)).collect();
                Action::Committed(Offsets { group: group.clone(), offsets })
            });
        let process = Process::Name(FINAL_READ.into());
        for action in committed.chain([Action::End(ends.collect()), Action::Assign(polled.keys().cloned().collect())]) {
            self.push(&process, logs.at, Outcome::Invoke, action.clone());
            self.push(&process, logs.at, Outcome::Ok, action);
        }
        for polled in [polled, BTreeMap::new()] {
            self.push(&process, logs.at, Outcome::Invoke, Action::Poll(vec![MicroOperation::Poll]));
            let line = self.push(&process, logs.at, Outcome::Ok, Action::Poll(vec![MicroOperation::Polled(polled)]));
            line.rebalance_log = (!shared.is_empty()).then(|| shared.clone().into());
        }
    }

    /// Adds an operation to a process of the client that is free at `began`. `action` is as the completion has it.
    fn operation(&mut self, client: usize, began: Time, action: Action, completion: Completion) {
        let slots = self.slots.entry(client).or_default();
        let free =
            slots.free_from.first().filter(|(from, _)| *from < began).is_some().then(|| slots.free_from.pop_first());
        let slot = free.flatten().map_or(slots.count + 1, |(_, slot)| slot);
        slots.count = slots.count.max(slot);
        if let Some((at, Outcome::Ok | Outcome::Fail, _)) = completion {
            slots.free_from.insert((at.max(began), slot));
        }
        let process = Process::Name(format!("{} #{slot}", self.traffic.clients[client]).into());
        let mut invoked = action.clone();
        if let Action::Send(records) | Action::Txn(records) = &mut invoked {
            for record in records {
                if let MicroOperation::Send { offset, .. } = record {
                    *offset = None;
                }
            }
        }
        self.push(&process, began, Outcome::Invoke, invoked.clone());
        if let Some((at, outcome, error)) = completion {
            self.push(&process, at.max(began), outcome, if outcome == Outcome::Ok { action } else { invoked }).error =
                error;
        }
    }

    fn push(&mut self, process: &Process, time: Time, outcome: Outcome, action: Action) -> &mut Operation {
        let (index, process) = (self.lines.len(), process.clone());
        self.lines.push(Operation {
            index: 0,
            time: Some(time),
            process,
            outcome,
            action,
            error: None,
            rebalance_log: None,
        });
        &mut self.lines[index]
    }
}

impl<'a> Retries<'a> {
    /// The records of `send` have the values from `first_value` on.
    fn add(&mut self, send: &'a Send, first_value: i64) {
        let identity = |one: &traffic::Hashed| (send.client, &send.partition, one.hash, one.record.timestamp.0);
        // Equal records of one batch are no retries of each other, so all look for earlier attempts first.
        let earlier = send.records.iter().map(|record| self.failed.get_mut(&identity(record))?.pop_front());
        let earlier: Vec<Option<Vec<i64>>> = earlier.collect();
        for ((value, record), earlier) in (first_value..).zip(&send.records).zip(earlier) {
            let values = |earlier: Vec<i64>| earlier.into_iter().chain([value]).collect();
            if send.outcome.is_success() {
                self.succeeded.extend(earlier.map(|earlier| (&send.partition, values(earlier))));
            } else {
                self.failed.entry(identity(record)).or_default().push_back(values(earlier.unwrap_or_default()));
            }
        }
    }

    fn into_notes(self) -> Vec<Note> {
        let failed = self.failed.into_iter().flat_map(|((_, partition, ..), all)| {
            all.into_iter().filter(|values| 1 < values.len()).map(move |values| (partition, values))
        });
        let note = |(partition, values)| Note::Attempts { key: key(partition).to_string(), values };
        self.succeeded.into_iter().chain(failed).map(note).collect()
    }
}

impl<'a> Values<'a> {
    fn next(&self) -> i64 {
        FIRST_VALUE + self.aliases.len() as i64
    }

    fn add(&mut self, send: &'a Send, base_offset: Option<i64>) -> Vec<MicroOperation> {
        let key = key(&send.partition);
        let add = |(place, record): (i64, &traffic::Hashed)| {
            let value = self.next();
            let offset = base_offset.map(|base| base.saturating_add(place));
            self.aliases.push(Alias { key: key.clone(), offset, record: record.raw().clone(), value });
            match offset {
                Some(offset) => _ = self.placed.insert((&send.partition, offset, record.hash), value),
                None => self.in_doubt.entry((&send.partition, record.hash)).or_default().push_back(value),
            }
            MicroOperation::Send { key: key.clone(), value: value.into(), offset }
        };
        (0..).zip(&send.records).map(add).collect()
    }

    /// Gives the records that were seen at unknown offsets to the sends in doubt. If several have the same contents,
    /// the earliest send gets the lowest offset, which contradicts no order that the clients can have seen.
    fn place_doubtful(&mut self, traffic: &'a Traffic, logs: Option<&'a Logs>) {
        let read = traffic
            .reads
            .iter()
            .flat_map(|read| read.records.iter().map(|(offset, hash)| (&read.partition, *offset, *hash)));
        let stored = logs.iter().flat_map(|logs| &logs.partitions);
        let stored = stored
            .flat_map(|(partition, log)| log.records.iter().map(move |(offset, one)| (partition, *offset, one.hash)));
        let unknown: SortedSet<_> = read.chain(stored).filter(|place| !self.placed.contains_key(place)).collect();
        for place @ (partition, offset, hash) in unknown {
            if let Some(value) = self.in_doubt.get_mut(&(partition, hash)).and_then(VecDeque::pop_front) {
                self.placed.insert(place, value);
                self.aliases[(value - FIRST_VALUE) as usize].offset = Some(offset);
            }
        }
    }

    fn read(
        &self,
        partition: &'a Partition,
        records: impl Iterator<Item = (i64, u64)>,
        is_shared: &dyn Fn(&str) -> bool,
        of_others: impl Fn(i64, u64) -> Option<Value>,
    ) -> Vec<(i64, Value)> {
        let is_shared = is_shared(&partition.topic);
        let value = |(offset, hash): (i64, u64)| match self.placed.get(&(partition, offset, hash)) {
            Some(value) => Some((offset, (*value).into())),
            None if is_shared => Some((offset, of_others(offset, hash)?)),
            None => Some((offset, Value::Text(format!("a record with hash {hash:016x} at {offset}").into()))),
        };
        records.filter_map(value).collect()
    }
}

/// An error does not prove that nothing was written, so no request counts as failed.
fn completion(outcome: traffic::Outcome) -> Completion {
    match outcome {
        traffic::Outcome::Responded { at, error: 0 } => Some((at, Outcome::Ok, None)),
        traffic::Outcome::Responded { at, error } => Some((at, Outcome::Info, Some(error_name(error)))),
        traffic::Outcome::Disconnected { at } => Some((at, Outcome::Info, Some("the connection was closed".into()))),
        traffic::Outcome::Waiting | traffic::Outcome::NoResponse => None,
    }
}

fn decision(transaction: &Transaction) -> Completion {
    match transaction.state {
        _ if transaction.is_ambiguous || transaction.is_aborting => None,
        TransactionState::Committed { at } => Some((at, Outcome::Ok, None)),
        TransactionState::Aborted { at } => Some((at, Outcome::Fail, Some("the transaction was aborted".into()))),
        TransactionState::Open | TransactionState::Committing => None,
    }
}

fn key(partition: &Partition) -> Key {
    Key::new(&partition.topic, partition.index)
}
