//! What a finding says about sources, sinks and dependencies.

use model::Time;

use super::Kind;
use super::explanation::few;
use crate::external::Medium;
use crate::traffic::{InjectedFault, Traffic};
use crate::trail::Trail;

/// That of the first output of the record's pipeline that is no topic.
pub(super) fn sink(traffic: &Traffic, trail: &Trail<'_>) -> Option<Medium> {
    trail.pipeline?.outputs.iter().find_map(|name| traffic.external.stream(name)).map(|sink| sink.medium)
}

fn source(traffic: &Traffic, trail: &Trail<'_>) -> Option<Medium> {
    Some(traffic.external.stream(&trail.input?.0.topic)?.medium)
}

/// A sentence each, with its time.
pub(crate) fn facts(traffic: &Traffic, trail: &Trail<'_>) -> Vec<(Time, String)> {
    let mut facts = Vec::new();
    if let Some((offer, (source, _))) = trail.offer.zip(trail.input) {
        facts.push((offer.sent, format!("the feed gave it to {source}")));
        facts.extend(offer.result.iter().map(|(at, result)| (*at, format!("{source} responded: {result}"))));
    }
    for call in few(&trail.calls) {
        let process = if call.process == 0 { "the application".into() } else { format!("process {}", call.process) };
        facts.push((call.sent, format!("{process} called {} with it: {}", call.dependency, call.result())));
    }
    facts.extend(
        trail
            .later_failure
            .map(|call| (call.sent, format!("a later call on that connection failed: {}", call.result()))),
    );
    facts
        .extend(trail.ignored.map(|at| (at, "the sink ignored it: an earlier request had its Idempotency-Key".into())));
    facts.extend(trail.outage(traffic).map(|(name, at)| (at, format!("{name} was unavailable"))));
    facts
}

/// None if the record has only met Kafka.
pub(super) fn advice(traffic: &Traffic, kind: Kind, fault: Option<usize>, trail: &Trail<'_>) -> Option<&'static str> {
    let is_of_dependency = |fault: &InjectedFault| {
        !fault.ends_process && [" call to ", " connections to "].iter().any(|words| fault.words.contains(words))
    };
    let is_after_dependency = fault.is_some_and(|index| is_of_dependency(&traffic.faults[index]));
    let has_failed_call = trail.failed_call().is_some()
        || trail.calls.is_empty() && trail.outage(traffic).is_some()
        || is_after_dependency;
    let was_repeated = trail.calls.iter().any(|call| call.failed_at().is_some())
        && trail.calls.last().is_some_and(|call| call.failed_at().is_none());
    let is_unsent = trail.sends.is_empty() && trail.hops.last().is_none_or(|(send, _)| send.outcome.is_success());
    let is_passed = !trail.commits.is_empty() && fault.is_some() && trail.hops.is_empty();
    Some(match (kind, source(traffic, trail), sink(traffic, trail)) {
        (Kind::DifferentOutput, ..) if traffic.external.calls.all.iter().any(|call| call.failed_at().is_some()) => {
            "repeat a call that has failed, and use no default in its place; write the output, the state and the \
             offsets in one transaction; if a field may differ between runs, add 'ignoring FIELD', and if duplicates \
             are harmless, compare with 'at-least-once'"
        }
        (Kind::Stall, ..) if is_after_dependency => {
            "after an error of a dependency, open a new connection or exit, and give each call a timeout"
        }
        (Kind::MissingOutput, ..) if trail.ignored.is_some() => {
            "give each record an Idempotency-Key of its own, such as its id, or its topic, partition and offset"
        }
        (Kind::MissingOutput, Some(_), _) if trail.sends.iter().any(|send| send.acks != -1) => Kind::LostAfterAck.fix(),
        (Kind::MissingOutput, Some(Medium::Requests), _) => {
            "respond with 2xx only when the record is safe: after its send is acknowledged, or its row is committed. \
             Remove a row from an outbox only after its send is acknowledged"
        }
        (Kind::MissingOutput, Some(Medium::Rows), _) => {
            "delete a row, mark it as sent or store its position only after its own send is acknowledged, and not \
             together with rows that were read earlier"
        }
        (Kind::MissingOutput, None, _) if trail.is_skipped() => {
            "the record was fetched again, and then got no output: do not skip a record because its first step was \
             done, or do all steps in one transaction, with an outbox for a send"
        }
        (Kind::MissingOutput, None, _) if was_repeated && is_unsent => {
            "a call with the record has failed, and a later one has succeeded without a result: do not skip a record \
             because its first step was done, or do all steps in one transaction"
        }
        (Kind::MissingOutput, None, _) if has_failed_call && is_unsent => {
            "a call to a dependency has failed, and the record was dropped: repeat the call until it succeeds, or exit \
             without committing. That includes timeouts, 429 and 503"
        }
        (Kind::MissingOutput, None, Some(_)) if is_passed && is_unsent => {
            "commit an offset only after the sink has confirmed the write, and repeat a write that has failed. With \
             enable.auto.commit, store each offset after its write"
        }
        (Kind::DuplicateOutput, _, Some(Medium::Rows)) => {
            "make the write idempotent, with a unique key and an upsert: after a lost response or a crash, the \
             application cannot know whether it has taken effect"
        }
        (Kind::DuplicateOutput, _, Some(Medium::Requests)) => {
            "send the record's id in an Idempotency-Key header, or expect at-least-once: after a lost response or a \
             crash, the application cannot know whether a request has arrived"
        }
        (Kind::DuplicateOutput, Some(Medium::Rows), None) => {
            "a crash between a send and the update of its row writes the record again: expect at-least-once"
        }
        (Kind::DuplicateOutput, Some(Medium::Requests), None) => {
            "set enable.idempotence=true, and do not send a record again after an error; or expect at-least-once"
        }
        (Kind::ReorderedOutput, _, Some(_)) => {
            "write the records of a key one after another, and nothing more after a write has failed; print the rows \
             of a table in the order in which they were written"
        }
        (Kind::UnexpectedOutput, _, Some(Medium::Rows)) if trail.input.is_none() => {
            "empty the table in --setup, print only its rows, and check how the application gives a row its id"
        }
        _ => return None,
    })
}
