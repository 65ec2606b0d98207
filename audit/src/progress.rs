//! Whether the application has finished its work, as far as the traffic shows.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::Time;

use crate::expectation::Expectation;
use crate::findings::sends::unresolved;
use crate::shares::SharedRecord;
use crate::traffic::{Exchange, Outcome, Partition, Send, Traffic};

/// How long a pipeline must write nothing before it counts as idle. It may still be about to write a duplicate.
const IDLE: Duration = Duration::from_secs(2);

/// Longer than the default backoffs of the common clients.
const STUCK: Duration = Duration::from_secs(15);

/// When the application last had records acknowledged, or fetched any.
pub fn last_progress(traffic: &Traffic) -> Option<Time> {
    let mut own = traffic.sends.iter().rev().filter(|send| !traffic.clients[send.client].is_feed);
    let written = own.find(|send| send.outcome.is_success() || send.acks == 0).map(|send| send.sent);
    // A pipeline that only fetches ahead is not working yet.
    written.or_else(|| {
        let read = traffic.reads.iter().rfind(|read| !read.offsets.is_empty());
        read.map(|read| read.received).max(traffic.last_share_delivery)
    })
}

/// True if the application has made no progress for long after `since`, and waits for no response or acquisition lock.
pub fn is_idle(traffic: &Traffic, since: Time, now: Time) -> bool {
    let is_held = |exchange: &Exchange| exchange.outcome == Outcome::Waiting && exchange.sent + IDLE < now;
    let is_locked = |record: &SharedRecord| {
        !record.is_settled() && record.deliveries.last().is_some_and(|last| now < last.locked + last.lock + IDLE)
    };
    last_progress(traffic).map_or(since, |last| last.max(since)) + STUCK <= now
        && !traffic.exchanges.iter().any(is_held)
        && !traffic.shares.values().flat_map(BTreeMap::values).any(is_locked)
}

/// True if no send awaits its retry, all input has been fetched, and each pipeline has processed its input.
pub fn is_drained(traffic: &Traffic, expectations: &[Expectation], now: Time) -> bool {
    unresolved(traffic).is_empty()
        && unfetched(traffic).is_empty()
        && expectations.iter().all(|expectation| is_processed(traffic, expectation, now))
}

/// The partitions of which the application has not fetched the feed's last record, and how many offsets it lacks.
pub(crate) fn unfetched(traffic: &Traffic) -> BTreeMap<&Partition, i64> {
    let mut lacking = ends(traffic.sends.iter().filter(|send| traffic.clients[send.client].is_feed));
    let mut fetched = BTreeMap::new();
    for read in &traffic.reads {
        let end: &mut i64 = fetched.entry(&read.partition).or_default();
        *end = read.offsets.end.max(*end);
    }
    for ((_, partition), records) in &traffic.shares {
        let end: &mut i64 = fetched.entry(partition).or_default();
        *end = records.last_key_value().map_or(0, |(last, _)| last + 1).max(*end);
    }
    lacking.iter_mut().for_each(|(partition, end)| *end -= fetched.get(partition).unwrap_or(&0));
    lacking.retain(|_, lacking| *lacking > 0);
    lacking
}

fn is_processed(traffic: &Traffic, expectation: &Expectation, now: Time) -> bool {
    let sends_to =
        |topic: &str| traffic.sends.iter().filter(|send| *send.partition.topic == *topic).collect::<Vec<_>>();
    let [mut inputs, mut outputs] = [&expectation.input, &expectation.output].map(|topic| sends_to(topic));
    if outputs.last().is_some_and(|last| now < last.sent + IDLE) {
        return false;
    }
    for sends in [&mut inputs, &mut outputs] {
        sends.retain(|send| traffic.is_confirmed(send.outcome, send.transaction));
    }
    let mut committed: BTreeMap<&Partition, i64> = BTreeMap::new();
    let commits = traffic.commits.iter().filter(|commit| traffic.is_confirmed(commit.outcome, commit.transaction));
    let mut last_change = Time::ZERO;
    for commit in commits {
        for (partition, offset) in &commit.offsets {
            if committed.insert(partition, *offset) != Some(*offset) {
                last_change = commit.sent;
            }
        }
    }
    for ((_, partition), records) in &traffic.shares {
        let Some(&first) = records.keys().next() else { continue };
        let settled =
            (first..).zip(records).take_while(|(next, (offset, record))| next == *offset && record.is_settled());
        committed.insert(partition, first + settled.count() as i64);
        last_change = records.values().filter_map(|record| Some(record.ending()?.1)).fold(last_change, Time::max);
    }
    let ids = |sends: &[&Send]| -> BTreeSet<_> {
        sends.iter().flat_map(|send| &send.records).filter_map(|one| expectation.matching.id(&one.record)).collect()
    };
    let is_committed =
        ends(inputs.iter().copied()).iter().all(|(partition, end)| committed.get(partition) >= Some(end));
    is_committed && last_change + IDLE <= now || ids(&inputs).is_subset(&ids(&outputs))
}

/// The offset after the last acknowledged record, by partition.
fn ends<'a>(sends: impl Iterator<Item = &'a Send>) -> BTreeMap<&'a Partition, i64> {
    let mut ends = BTreeMap::new();
    for send in sends {
        let Some(base) = send.base_offset else { continue };
        let end: &mut i64 = ends.entry(&send.partition).or_default();
        *end = base.saturating_add(send.records.len() as i64).max(*end);
    }
    ends
}
