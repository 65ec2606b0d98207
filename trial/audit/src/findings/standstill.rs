//! Where an application that hangs has stopped: at which record, and at which step of a transaction.

use std::time::Duration;

use model::Time;
use model::sorted::SortedSet;
use protocol::wire::Key;

use super::explanation::result;
use crate::traffic::{Exchange, Partition, Read, Traffic};

/// The fault that stops an application may begin just after its last progress.
pub(super) const STOPPING: Duration = Duration::from_secs(1);
/// Longer than any fault of the built-in profiles, and than the usual `fetch.max.wait.ms`.
pub(super) const LONG_WAIT: Duration = Duration::from_secs(10);

/// The first record of a partition that its group has not committed.
pub(super) struct NextRecord {
    pub(super) partition: Partition,
    pub(super) offset: i64,
    /// When the group last committed another offset there.
    pub(super) committed: Time,
}

impl NextRecord {
    /// Since when the application could have processed it.
    pub(super) fn due(&self, traffic: &Traffic) -> Time {
        let sends = traffic.sends.iter().filter(|send| send.partition == self.partition);
        let written = sends.rev().find(|send| send.base_offset.is_some_and(|base| base <= self.offset));
        let fetched = self.reads(traffic).next().map(|read| read.received);
        fetched.or(written.and_then(|send| send.outcome.at())).unwrap_or_default().max(self.committed)
    }

    /// Whether the process that has fetched it went on with other partitions.
    pub(super) fn is_left_behind(&self, traffic: &Traffic) -> bool {
        let result = |read: &Read| traffic.positions.last_results.get(&traffic.clients[read.client].process).copied();
        self.reads(traffic).next().is_some_and(|read| Some(self.due(traffic) + LONG_WAIT) < result(read))
    }

    /// Whether one process after another has fetched it, and has then exited by itself.
    pub(super) fn is_poison(&self, traffic: &Traffic) -> bool {
        let readers = self.reads(traffic).filter(|read| self.committed < read.received).map(|read| read.client);
        let has_exited = |client: &usize| traffic.gone_early(*client).is_some() && traffic.killed_by(*client).is_none();
        readers.collect::<SortedSet<_>>().into_iter().filter(has_exited).nth(1).is_some()
    }

    pub(super) fn describe(&self, traffic: &Traffic) -> String {
        let fetched = self.reads(traffic).last().map_or("was never fetched".into(), |read| {
            format!("was last fetched at {} by {}", traffic.clock(read.received), traffic.clients[read.client])
        });
        let (NextRecord { partition, offset, .. }, committed) = (self, traffic.clock(self.committed));
        format!("{partition} was last committed at {committed}; its next record, offset {offset}, {fetched}")
    }

    fn reads<'a>(&self, traffic: &'a Traffic) -> impl Iterator<Item = &'a Read> {
        traffic.reads.iter().filter(|read| read.partition == self.partition && read.offsets.contains(&self.offset))
    }
}

/// One call of the client library sends both AddOffsetsToTxn and TxnOffsetCommit.
const LIBRARY_HANGS: &str =
    ". The client library hangs here; let another thread end the process if the call does not return";

/// The step of a transaction at which a client has stopped.
pub(super) fn unfinished_transaction(traffic: &Traffic, client: usize) -> Option<String> {
    let (end, name) = (traffic.ended?, &traffic.clients[client]);
    traffic.positions.transactional_ids.get(&name.process)?;
    let own = traffic.exchanges.iter().rev().filter(|one| one.client == client && one.sent <= end);
    let is_end = |one: &Exchange| matches!(one.api, Key::InitProducerId | Key::EndTxn) && one.outcome.is_success();
    let steps: Vec<_> =
        own.take_while(|one| !is_end(one)).filter_map(|one| Some((one, step_after(one.api)?))).collect();
    steps.first().filter(|(last, _)| last.sent + LONG_WAIT <= end)?;
    // The offsets and the records take their steps side by side.
    let lacks = |next: Key| next != Key::EndTxn && steps.iter().all(|(one, _)| one.api != next);
    let (last, next) = steps.iter().find(|(_, next)| lacks(*next)).or(steps.first())?;
    let (at, api, broker) = (traffic.clock(last.sent), last.api, last.broker);
    let next = if last.outcome.is_success() { format!("{next:?}") } else { "retry".into() };
    let result = result(traffic, last.outcome, None);
    let hint = if next == "TxnOffsetCommit" { LIBRARY_HANGS } else { "" };
    Some(format!("at {at}: {name} sent {api:?} to broker {broker}: {result}; no {next} followed{hint}"))
}

fn step_after(api: Key) -> Option<Key> {
    match api {
        Key::AddPartitionsToTxn => Some(Key::Produce),
        Key::AddOffsetsToTxn => Some(Key::TxnOffsetCommit),
        Key::Produce | Key::TxnOffsetCommit | Key::EndTxn => Some(Key::EndTxn),
        _ => None,
    }
}
