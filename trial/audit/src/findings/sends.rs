//! Records that a producer outside transactions lost, duplicated or reordered.

use std::time::Duration;

use bytes::Bytes;
use model::Time;
use model::sorted::{SortedMap, SortedSet};
use model::text::counted;
use protocol::ErrorCode;

use super::{Finding, Instance, Kind, finding};
use crate::causes::Cause;
use crate::checks::Checks;
use crate::expectation::Guarantee;
use crate::logs::Logs;
use crate::names::{error_name, shown};
use crate::traffic::{Hashed, Outcome, Partition, Send, Traffic};
use crate::trail::Subject;

const IN_FLIGHT_MAX: Duration = Duration::from_secs(1);

/// One record of one send.
#[derive(Clone, Copy)]
struct Attempt<'a> {
    /// Its place among all attempts.
    order: usize,
    send: &'a Send,
    record: &'a Hashed,
    offset: Option<i64>,
}

/// The topic and the hash of a record, and its timestamp if the hash alone does not tell records apart.
type Identity<'a> = (&'a str, u64, Option<i64>);

/// The attempts to write each record. Equal contents are one record, unless one process had them acknowledged twice,
/// as with a heartbeat. Then a retry is recognized by its timestamp.
fn attempts(traffic: &Traffic) -> SortedMap<Identity<'_>, Vec<Attempt<'_>>> {
    let sends = traffic.own_sends().filter(|send| send.transaction.is_none());
    let records = sends.flat_map(|send| (0..).zip(&send.records).map(move |(place, record)| (send, place, record)));
    let mut by_content: SortedMap<_, Vec<Attempt<'_>>> = SortedMap::new();
    for (order, (send, place, record)) in records.enumerate() {
        let attempt = Attempt { order, send, record, offset: send.base_offset.map(|base| base.saturating_add(place)) };
        by_content.entry((&*send.partition.topic, record.hash)).or_default().push(attempt);
    }
    let mut by_identity: SortedMap<_, Vec<_>> = SortedMap::new();
    for ((topic, hash), attempts) in by_content {
        let mut clients = SortedSet::new();
        let mut done = attempts.iter().filter(|one| one.send.outcome.is_success() || one.send.acks == 0);
        let is_repeated = done.any(|one| !clients.insert(one.send.client));
        for attempt in attempts {
            let timestamp = is_repeated.then_some(attempt.record.record.timestamp.0);
            by_identity.entry((topic, hash, timestamp)).or_default().push(attempt);
        }
    }
    by_identity
}

/// The sends that failed or have no response, and that a living client may still retry: it has had nothing later
/// acknowledged in their partition.
pub(crate) fn unresolved(traffic: &Traffic) -> Vec<&Send> {
    let mut last = SortedMap::new();
    for send in traffic.own_sends().filter(|send| send.transaction.is_none() && send.acks != 0) {
        last.insert((send.client, &send.partition), send);
    }
    last.into_values().filter(|send| !send.outcome.is_success() && traffic.gone_early(send.client).is_none()).collect()
}

/// With `checks`, the user has said which results matter. A duplicate, or another order of different keys, is then a
/// finding only where it violates them.
pub(super) fn judge(traffic: &Traffic, logs: &Logs, checks: &Checks, notes: &mut Vec<String>) -> Vec<Finding> {
    let mut places: SortedMap<(&str, u64), Vec<Place<'_>>> = SortedMap::new();
    for (partition, log) in &logs.partitions {
        for (offset, record) in &log.records {
            let place = Place { partition, offset: *offset, timestamp: record.record.timestamp.0 };
            places.entry((&partition.topic, record.hash)).or_default().push(place);
        }
    }
    let mut last_acknowledged = SortedMap::new();
    for send in traffic.own_sends().filter(|send| send.outcome.is_success() || send.acks == 0) {
        last_acknowledged.insert((send.client, &send.partition), send.sent);
    }
    let replacements = Replacements::new(traffic, logs, checks);
    let mut is_exactly_once: SortedMap<&str, bool> = SortedMap::new();
    for pipeline in &checks.pipelines {
        for output in &pipeline.outputs {
            *is_exactly_once.entry(output.as_str()).or_default() |= pipeline.guarantee == Guarantee::ExactlyOnce;
        }
    }
    let mut harmless = SortedMap::new();

    let (mut lost, mut lost_after_ack, mut duplicates, mut stored) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for ((topic, hash, timestamp), attempts) in attempts(traffic) {
        let (first, last) = (attempts[0], attempts[attempts.len() - 1]);
        let Some(log) = logs.partitions.get(&last.send.partition) else { continue };
        let copies = places.get(&(topic, hash)).map_or(&[][..], Vec::as_slice);
        let by_time = || copies.iter().filter(|place| timestamp.is_none_or(|timestamp| timestamp == place.timestamp));
        // With LogAppendTime the timestamps in the log are not the producer's, so any copy may be this record.
        if copies.is_empty() && !replacements.has(last) {
            let is_overwritten = |offset: i64| log.offsets.end <= offset || log.records.contains_key(&offset);
            if last.send.acks == 1 && last.offset.is_some_and(|offset| log.is_complete() || is_overwritten(offset)) {
                lost_after_ack.push(describe(
                    traffic,
                    last,
                    &format!("acknowledged at offset {}", last.offset.unwrap_or(-1)),
                ));
            }
            // A process that was killed had no time to retry, unless it had gone on to later records.
            let has_gone_on =
                last_acknowledged.get(&(last.send.client, &last.send.partition)).is_some_and(|at| last.send.sent < *at);
            let is_unnoticed = !last.send.outcome.is_success() && !traffic.was_reported(last.send, &last.record.record);
            if is_unnoticed && log.is_complete() && (has_gone_on || had_time(traffic, last.send)) {
                lost.push(describe(traffic, last, &failure(last.send)));
            }
        }
        let retried = attempts.windows(2).find(|pair| is_retry(pair[0], pair[1])).map(|pair| pair[0]);
        let acknowledged = attempts.iter().filter(|attempt| attempt.send.outcome.is_success()).count();
        if let Some(failed) = retried.filter(|_| acknowledged.max(1) < by_time().count()) {
            let offsets: Vec<String> = by_time().map(|place| place.offset.to_string()).collect();
            let fate = format!("{}, then sent again; at offsets {}", failure(failed.send), offsets.join(" and "));
            match is_exactly_once.get(topic) {
                Some(false) => {}
                None if !checks.is_empty() => *harmless.entry(topic).or_insert(0) += 1,
                Some(true) | None => {
                    let subject = Subject::written_by(&attempts.iter().map(|one| one.send).collect::<Vec<_>>());
                    duplicates.push(Instance { subject, ..describe(traffic, failed, &fate) });
                }
            }
        }
        let place = by_time().find(|place| *place.partition == first.send.partition);
        // Of a repeated content, only a single copy can be placed.
        if let Some(place) = place.filter(|_| timestamp.is_none() || by_time().count() == 1) {
            stored.push((first, place.offset, retried.is_some()));
        }
    }
    notes.extend(harmless.into_iter().map(|(topic, count)| {
        format!("{} written twice to {} by a retry without idempotence", were(count), shown(topic.as_bytes()))
    }));
    [
        finding(traffic, Kind::LostSend, lost, |count| {
            format!("{} never reached the log, and no retry followed", counted(count, "record"))
        }),
        finding(traffic, Kind::LostAfterAck, lost_after_ack, |count| {
            format!("{} acknowledged with acks=1, and lost when another broker became the leader", were(count))
        }),
        finding(traffic, Kind::RetryDuplicate, duplicates, |count| {
            format!("{} written twice by a retry without idempotence", were(count))
        }),
        finding(traffic, Kind::RetryReordering, reordered(traffic, stored, checks), |count| {
            format!("{} overtaken by later records during a retry without idempotence", were(count))
        }),
    ]
    .into_iter()
    .flatten()
    .collect()
}

/// Whether the sender lived on after this attempt: it was neither killed nor stopped with the request in flight. A
/// consumer may also exit on an error, since its successor reads the input again.
fn had_time(traffic: &Traffic, send: &Send) -> bool {
    let process = traffic.clients[send.client].process;
    let is_consumer = traffic.positions.fetched.values().any(|by_process| by_process.contains_key(&process));
    traffic.killed_by(send.client).is_none()
        && !(is_consumer && traffic.gone_early(send.client).is_some())
        && (traffic.ended.is_none_or(|end| send.sent + IN_FLIGHT_MAX < end) || !is_consumer && is_given_up(send))
}

/// Whether it got an error that no client retries, not even in smaller batches or with another producer epoch.
fn is_given_up(send: &Send) -> bool {
    use ErrorCode::{InvalidProducerEpoch, MessageTooLarge, OutOfOrderSequenceNumber, UnknownProducerId};
    let Outcome::Responded { error, .. } = send.outcome else { return false };
    ErrorCode::try_from_code(error).is_some_and(|error| {
        !error.is_retriable()
            && !matches!(error, InvalidProducerEpoch | MessageTooLarge | OutOfOrderSequenceNumber | UnknownProducerId)
    })
}

/// What can stand for a record that is not in its log. An application may process an input again and write other
/// contents, or move it to a dead-letter topic.
struct Replacements<'a> {
    traffic: &'a Traffic,
    checks: &'a Checks,
    /// The ids of each pipeline's outputs, and of the inputs that a source has not accepted.
    outputs: Vec<SortedSet<Bytes>>,
    keys: SortedSet<(&'a str, &'a Bytes)>,
}

impl<'a> Replacements<'a> {
    fn new(traffic: &'a Traffic, logs: &'a Logs, checks: &'a Checks) -> Replacements<'a> {
        let outputs = checks.pipelines.iter().map(|pipeline| {
            let records = pipeline.outputs.iter().flat_map(|topic| logs.records(topic));
            let declined = traffic.external.declined().filter_map(|(_, record)| pipeline.input_id.of(record));
            records.filter_map(|(_, _, record)| pipeline.output_id.of(record)).chain(declined).collect()
        });
        let keys = logs.partitions.iter().filter(|_| !checks.is_empty()).flat_map(|(partition, log)| {
            log.records.values().filter_map(|one| Some((&*partition.topic, one.record.key.as_ref()?)))
        });
        Replacements { traffic, checks, outputs: outputs.collect(), keys: keys.collect() }
    }

    fn has(&self, Attempt { send, record: Hashed { record, .. }, .. }: Attempt<'_>) -> bool {
        let topic = &*send.partition.topic;
        let mut into = self.checks.pipelines.iter().zip(&self.outputs).filter(|(one, _)| one.writes(topic)).peekable();
        if into.peek().is_some() {
            return into.any(|(pipeline, ids)| pipeline.output_id.of(record).is_some_and(|id| ids.contains(&id)));
        }
        // The application was told of this error, and the checks judge what it did about it.
        let is_final = |code| ErrorCode::try_from_code(code).is_some_and(|error| !error.is_retriable());
        let was_reported = matches!(send.outcome, Outcome::Responded { error, .. } if is_final(error));
        let mut declined = self.traffic.external.declined().map(|(offer, _)| offer);
        was_reported && !self.checks.is_empty()
            || declined.any(|one| one.sent <= send.sent && one.result.as_ref().is_none_or(|(at, _)| send.sent <= *at))
            || record.key.as_ref().is_some_and(|key| self.keys.contains(&(topic, key)))
    }
}

struct Place<'a> {
    partition: &'a Partition,
    offset: i64,
    timestamp: i64,
}

/// Whether `next` repeats an attempt without success in a way that the broker cannot recognize.
fn is_retry(earlier: Attempt<'_>, next: Attempt<'_>) -> bool {
    let (earlier, next) = (earlier.send, next.send);
    let is_recognized =
        earlier.sequence.zip(next.sequence).is_some_and(|(one, other)| (one.0, one.1) == (other.0, other.1));
    earlier.client == next.client && !earlier.outcome.is_success() && earlier.acks != 0 && !is_recognized
}

/// `stored` has each record's first attempt, its first offset, and whether it was retried.
fn reordered(traffic: &Traffic, mut stored: Vec<(Attempt<'_>, i64, bool)>, checks: &Checks) -> Vec<Instance> {
    stored.sort_by_key(|(attempt, ..)| std::cmp::Reverse(attempt.order));
    // By client and partition: the lowest offset of the records that were sent later.
    let mut lowest: SortedMap<_, (i64, Attempt<'_>)> = SortedMap::new();
    let mut instances = Vec::new();
    for (attempt, offset, was_retried) in stored {
        let key = match &attempt.record.record.key {
            _ if checks.is_empty() => None,
            Some(key) => Some(key),
            None => continue,
        };
        let (later_offset, later) =
            lowest.entry((attempt.send.client, &attempt.send.partition, key)).or_insert((offset, attempt));
        if offset <= *later_offset {
            (*later_offset, *later) = (offset, attempt);
        } else if was_retried && attempt.send.sequence.is_none() {
            let order = format!("at offset {offset}, behind {} at {later_offset}", later.record.label());
            instances.push(describe(traffic, attempt, &format!("{}, then sent again; {order}", failure(attempt.send))));
        }
    }
    instances
}

fn describe(traffic: &Traffic, Attempt { send, record, .. }: Attempt<'_>, fate: &str) -> Instance {
    let at: Time = send.outcome.at().unwrap_or(send.sent);
    let (label, client) = (record.label(), &traffic.clients[send.client]);
    Instance {
        at,
        subject: Subject::written_by(&[send]),
        text: format!("{label} to {} from {client} at {}: {fate}", send.partition, traffic.clock(send.sent)),
        // The leader that loses an acknowledged record was cut off when it wrote it, or crashed just after.
        cause: if send.outcome.is_success() {
            Cause::Interrupted { client: send.client, from: at, to: at + IN_FLIGHT_MAX }
        } else {
            Cause::At(at)
        },
    }
}

fn failure(send: &Send) -> String {
    match send.outcome {
        Outcome::Responded { error, .. } => format!("failed with {}", error_name(error)),
        Outcome::Disconnected { .. } => "the connection closed before the response".into(),
        Outcome::Waiting => "no response".into(),
        Outcome::NoResponse => "sent with acks=0".into(),
    }
}

fn were(count: usize) -> String {
    format!("{} {}", counted(count, "record"), if count == 1 { "was" } else { "were" })
}
