//! The requests that have fetched, written and committed the record of a finding, also on its way through other topics,
//! and the calls to dependencies that had it.

use std::time::Duration;

use bytes::Bytes;
use model::Time;
use model::sorted::{SortedMap, SortedSet};

use crate::causes::Cause;
use crate::expectation::Pipeline;
use crate::external::{Call, Offer, mentions};
use crate::traffic::{Commit, Hashed, Hidden, Partition, Read, Send, Traffic};

/// Of a commit that a process repeats without success.
const COMMIT_ATTEMPTS_MAX: usize = 3;
/// The latest ones are kept. A record may circle through a retry topic for ever.
const HOPS_MAX: usize = 4;
/// A shorter id is found by chance in values and calls.
const MENTIONED_BYTES_MIN: usize = 4;
/// How long the application may work on a record, unless a commit shows the end.
const PROCESSING_MAX: Duration = Duration::from_secs(60);

/// A record, as far as a finding knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Subject {
    /// Where the application was to read it.
    input: Option<(Partition, i64)>,
    /// The exchange and the partition of each attempt to write it, or its output.
    sends: SortedSet<(Option<usize>, Partition)>,
    /// Its pipeline, and its id in that.
    id: Option<(Pipeline, Bytes)>,
}

#[derive(Default)]
pub(crate) struct Trail<'a> {
    pub(crate) input: Option<(&'a Partition, i64)>,
    pub(crate) reads: Vec<&'a Read>,
    pub(crate) sends: Vec<&'a Send>,
    /// How each process that has fetched the input first committed past it.
    pub(crate) commits: Vec<&'a Commit>,
    /// How the feed gave the input to a source.
    pub(crate) offer: Option<&'a Offer>,
    /// Each attempt to write it to a topic that is no output, such as a retry topic, and what became of it there.
    pub(crate) hops: Vec<(&'a Send, Trail<'a>)>,
    /// Its last send to a topic that is no output, that nothing has fetched, and that gets only some of the records.
    pub(crate) dead_end: Option<&'a Send>,
    /// Those that have its id.
    pub(crate) calls: Vec<&'a Call>,
    /// The first that failed on the connection of one of those before the input was committed, such as a COMMIT.
    pub(crate) later_failure: Option<&'a Call>,
    /// When an HTTP sink first took its output for a repeat.
    pub(crate) ignored: Option<Time>,
    pub(crate) pipeline: Option<&'a Pipeline>,
}

impl Subject {
    pub(crate) fn written_by(sends: &[&Send]) -> Subject {
        let sends = sends.iter().map(|send| (send.exchange, send.partition.clone())).collect();
        Subject { sends, ..Subject::default() }
    }

    pub(crate) fn known_as(self, pipeline: &Pipeline, id: &Bytes) -> Subject {
        Subject { id: Some((pipeline.clone(), id.clone())), ..self }
    }

    pub(crate) fn read_at(self, partition: &Partition, offset: i64) -> Subject {
        Subject { input: Some((partition.clone(), offset)), ..self }
    }
}

impl<'a> Trail<'a> {
    pub(crate) fn of(traffic: &'a Traffic, subject: &'a Subject) -> Trail<'a> {
        let sends = traffic.own_sends().filter(|send| subject.sends.contains(&(send.exchange, send.partition.clone())));
        let place = subject.input.as_ref().map(|(partition, offset)| (partition, *offset));
        let mut trail = Trail { sends: sends.collect(), ..Trail::at(traffic, place) };
        trail.pipeline = subject.id.as_ref().map(|(pipeline, _)| pipeline);
        if let Some(((pipeline, id), since)) = subject.id.as_ref().zip(trail.received()) {
            trail.follow(traffic, pipeline, id, since);
        }
        trail
    }

    fn at(traffic: &'a Traffic, input: Option<(&'a Partition, i64)>) -> Trail<'a> {
        let mut trail = Trail { input, ..Trail::default() };
        let Some((partition, ref offset)) = input else { return trail };
        trail.offer = traffic.external.offer(partition, *offset);
        trail
            .reads
            .extend(traffic.reads.iter().filter(|one| one.partition == *partition && one.offsets.contains(offset)));
        let process = |client: usize| traffic.clients[client].process;
        let mut left: SortedMap<_, _> =
            trail.reads.iter().map(|one| (process(one.client), COMMIT_ATTEMPTS_MAX)).collect();
        for commit in &traffic.commits {
            if commit.offsets.iter().any(|(own, next)| own == partition && offset < next)
                && let Some(left @ 1..) = left.get_mut(&process(commit.client))
            {
                *left = if traffic.is_confirmed(commit.outcome, commit.transaction) { 0 } else { *left - 1 };
                trail.commits.push(commit);
            }
        }
        trail
    }

    /// Finds the id in the other topics and in the calls, from the time at which the application received the record.
    fn follow(&mut self, traffic: &'a Traffic, pipeline: &Pipeline, id: &Bytes, since: Time) {
        let is_in = |bytes: &[u8]| MENTIONED_BYTES_MIN <= id.len() && mentions(bytes, id);
        let has_id = |Hashed { record, .. }: &Hashed| {
            [&pipeline.input_id, &pipeline.output_id].iter().any(|part| part.of(record).as_ref() == Some(id))
                || record.value.as_deref().is_some_and(is_in)
        };
        let others = traffic.own_sends().filter(|send| since <= send.sent && !pipeline.writes(&send.partition.topic));
        let with_id = others.filter_map(|send| Some((send, send.records.iter().position(has_id)?)));
        // A topic that nobody reads cannot lead to the output.
        let is_read = |send: &Send| traffic.positions.fetched.keys().any(|one| one.topic == send.partition.topic);
        let (hops, unread): (Vec<_>, Vec<_>) = with_id.partition(|(send, _)| is_read(send));
        let count = |topic: &str| traffic.confirmed_records(topic).len();
        self.dead_end = unread
            .last()
            .map(|(send, _)| *send)
            .filter(|send| send.outcome.is_success() && 2 * count(&send.partition.topic) < count(&pipeline.input));
        self.hops.extend(hops[hops.len().saturating_sub(HOPS_MAX)..].iter().map(|(send, index)| {
            (*send, Trail::at(traffic, send.base_offset.map(|base| (&send.partition, base + *index as i64))))
        }));
        self.calls.extend(traffic.external.calls.all.iter().filter(|call| since <= call.sent && is_in(&call.request)));
        let mut ignored =
            pipeline.outputs.iter().flat_map(|name| traffic.external.stream(name)).flat_map(|sink| &sink.ignored);
        self.ignored =
            ignored.find(|(_, record)| pipeline.output_id.of(record).as_ref() == Some(id)).map(|(at, _)| *at);
        let end = self.commits.last().map_or(since + PROCESSING_MAX, |commit| commit.sent);
        let follows =
            |call: &Call| self.calls.iter().any(|own| own.connection == call.connection && own.sent < call.sent);
        let mut failed =
            traffic.external.calls.all.iter().filter(|call| call.sent <= end && call.failed_at().is_some());
        self.later_failure = failed.find(|call| follows(call) && !is_in(&call.request));
    }

    /// When the application first got the input.
    pub(crate) fn received(&self) -> Option<Time> {
        self.reads.first().map(|read| read.received).or(self.offer.map(|offer| offer.sent))
    }

    /// The first dependency that was down while the application had the record for the last time, and since when.
    pub(crate) fn outage(&self, traffic: &'a Traffic) -> Option<(&'a str, Time)> {
        let last = self.hops.last().map_or(self, |(_, hop)| hop);
        let from = last.reads.last().map(|read| read.received).or(last.received())?;
        let to =
            last.commits.last().map(|commit| commit.sent).or(last.offer.and_then(|one| Some(one.result.as_ref()?.0)));
        let to = to.unwrap_or(from + PROCESSING_MAX);
        let (name, time) =
            traffic.external.calls.outages.iter().find(|(_, time)| time.start <= to && from < time.end)?;
        Some((name, time.start.max(from)))
    }

    /// What a record without an output met after it had left its input. None if it met nothing there.
    pub(crate) fn cause_of_loss(&self, traffic: &'a Traffic) -> Option<Cause> {
        let last_read = self.hops.last().and_then(|(_, hop)| hop.reads.last());
        let call = self.calls.last().filter(|call| last_read.is_none_or(|read| read.received <= call.sent));
        match (self.failed_call().filter(|_| call.is_some()).and_then(Call::failed_at), self.hops.last(), last_read) {
            _ if !self.sends.is_empty() => None,
            _ if self.ignored.is_some() => Some(Cause::None),
            (_, Some((send, _)), None) if !send.outcome.is_success() => send.outcome.at().map(Cause::At),
            (Some(at), ..) => Some(Cause::At(at)),
            _ if let Some((_, at)) = self.outage(traffic).filter(|_| call.is_none()) => Some(Cause::At(at)),
            (.., Some(read)) => Some(Cause::After(read.received)),
            (None, _, None) => self.calls.first().filter(|_| self.is_skipped()).map(|first| Cause::After(first.sent)),
        }
    }

    /// Whether it was fetched again after it had reached a dependency, and nothing failed or was sent that time.
    pub(crate) fn is_skipped(&self) -> bool {
        self.reads.last().is_some_and(|again| {
            let is_before = |sent: Time| sent < again.received;
            self.sends.iter().all(|send| is_before(send.sent))
                && self.calls.first().is_some_and(|call| is_before(call.sent))
                && self.calls.last().is_some_and(|call| !is_before(call.sent))
                && self.failed_call().is_none()
        })
    }

    /// The failure that has ended its last call, or the transaction of that call.
    pub(crate) fn failed_call(&self) -> Option<&'a Call> {
        let last = *self.calls.last()?;
        last.failed_at().map(|_| last).or(self.later_failure.filter(|later| later.connection == last.connection))
    }

    /// What came after the first call that may have written a duplicate.
    pub(crate) fn cause_of_duplicate(&self) -> Option<Cause> {
        let [first, .., _] = self.calls[..] else { return None };
        self.sends.is_empty().then_some(Cause::After(first.sent))
    }

    /// Why its input is not committed, if the first fetch has shown that.
    pub(crate) fn hidden(&self) -> Option<Hidden> {
        let (_, input) = self.input?;
        self.reads.first()?.hidden.iter().find(|(offset, ..)| *offset == input).map(|(.., why)| *why)
    }

    /// Those of its requests, and of the ends of their transactions.
    pub(crate) fn exchanges(&self, traffic: &Traffic) -> SortedSet<usize> {
        let sends = self.sends.iter().map(|send| (send.exchange, send.transaction));
        let mut exchanges: SortedSet<usize> = self.reads.iter().map(|read| read.exchange).collect();
        for (exchange, transaction) in sends.chain(self.commits.iter().map(|one| (Some(one.exchange), one.transaction)))
        {
            exchanges.extend(exchange);
            exchanges.extend(transaction.iter().flat_map(|index| &traffic.transactions[*index].ends));
        }
        exchanges
            .extend(self.hops.iter().flat_map(|(send, hop)| hop.exchanges(traffic).into_iter().chain(send.exchange)));
        exchanges
    }
}
