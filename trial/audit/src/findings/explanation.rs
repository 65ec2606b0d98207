//! What the wire shows about the first record of a finding, and advice that fits what the application does already.

use std::time::Duration;

use model::Time;
use model::sorted::SortedSet;

use super::{Kind, external};
use crate::labels::request;
use crate::names::error_name;
use crate::traffic::{Exchange, Hidden, Outcome, Send, Traffic, TransactionState};
use crate::trail::Trail;

/// Of each kind of request: the first ones and the last.
const FACTS_MAX: usize = 3;
/// A later response is shown with its own time.
const PROMPT_MAX: Duration = Duration::from_secs(2);

/// A sentence each, in the order of their times.
pub(super) fn facts(traffic: &Traffic, trail: &Trail<'_>) -> Vec<String> {
    let mut facts = Vec::new();
    let late = |sent: Time, outcome: Outcome| {
        let at = outcome.at().filter(|at| sent + PROMPT_MAX < *at);
        at.map_or(String::new(), |at| format!(" at {}", traffic.clock(at)))
    };
    for (index, read) in few(&trail.reads).enumerate() {
        let text = match (index, trail.hidden()) {
            (0, Some(why)) => format!("fetched its input, which {why}"),
            (0, None) => "fetched it".into(),
            _ => "fetched it again".into(),
        };
        facts.push((read.received, read.client, text));
    }
    for send in few(&trail.sends) {
        let what = if trail.input.is_some() { "its output" } else { "it" };
        let (how, result) = (settings(traffic, send), result(traffic, send.outcome, send.transaction));
        facts.push((send.sent, send.client, format!("sent {what} {how}: {result}{}", late(send.sent, send.outcome))));
    }
    for commit in few(&trail.commits) {
        let how = match (commit.transaction, commit.generation.is_some()) {
            (Some(_), true) => " in a transaction",
            (Some(_), false) => " in a transaction, without its group's generation",
            (None, _) if uses_transactions(traffic, commit.client) => " outside its transactions",
            (None, _) => "",
        };
        let result = result(traffic, commit.outcome, commit.transaction);
        facts.push((
            commit.sent,
            commit.client,
            format!("committed past it{how}: {result}{}", late(commit.sent, commit.outcome)),
        ));
    }
    for (send, hop) in &trail.hops {
        let (topic, written) = (&send.partition, result(traffic, send.outcome, send.transaction));
        facts.push((send.sent, send.client, format!("sent it on to {topic}: {written}")));
        facts.extend(hop.reads.last().map(|read| (read.received, read.client, format!("fetched it from {topic}"))));
        facts.extend(hop.commits.last().map(|commit| {
            let committed = result(traffic, commit.outcome, commit.transaction);
            (commit.sent, commit.client, format!("committed past it in {topic}: {committed}"))
        }));
    }
    let unread =
        |send: &Send| (send.sent, send.client, format!("sent it to {}, which nothing fetched", send.partition));
    facts.extend(trail.dead_end.map(unread));
    let of_clients = facts.into_iter().map(|(at, client, text)| (at, format!("{} {text}", traffic.clients[client])));
    let mut facts: Vec<_> = external::facts(traffic, trail).into_iter().chain(of_clients).collect();
    facts.sort_by_key(|(at, _)| *at);
    let nothing = match external::sink(traffic, trail) {
        _ if trail.received().is_none() || !trail.sends.is_empty() => None,
        None => Some("no request had an output for it".into()),
        Some(_) => trail.calls.is_empty().then(|| "no call had its id as text".into()),
    };
    facts.into_iter().map(|(at, text)| format!("at {}: {text}", traffic.clock(at))).chain(nothing).collect()
}

pub(super) fn few<T>(all: &[T]) -> impl Iterator<Item = &T> {
    all.iter().take(FACTS_MAX - 1).chain(all.iter().skip(FACTS_MAX - 1).next_back())
}

/// Such as "with acks=1, without idempotence".
pub(crate) fn settings(traffic: &Traffic, send: &Send) -> String {
    let acks = if send.acks == -1 { "all".into() } else { send.acks.to_string() };
    match (send.transaction, send.sequence) {
        (Some(_), _) => "in a transaction".into(),
        _ if uses_transactions(traffic, send.client) => format!("with acks={acks}, outside its transactions"),
        (None, Some(_)) => format!("with acks={acks} and idempotence"),
        (None, None) => format!("with acks={acks}, without idempotence"),
    }
}

pub(super) fn result(traffic: &Traffic, outcome: Outcome, transaction: Option<usize>) -> String {
    match (outcome, transaction.map(|index| traffic.transactions[index].state)) {
        (Outcome::Responded { error: 0, .. }, None) => "acknowledged",
        (Outcome::Responded { error: 0, .. }, Some(TransactionState::Committed { .. })) => "committed",
        (Outcome::Responded { error: 0, .. }, Some(TransactionState::Aborted { .. })) => "aborted",
        (Outcome::Responded { error: 0, .. }, Some(TransactionState::Committing)) => "its commit was not acknowledged",
        (Outcome::Responded { error: 0, .. }, Some(TransactionState::Open)) => "left open",
        (Outcome::Responded { error, .. }, _) => return error_name(error),
        (Outcome::Disconnected { .. }, _) => "the connection closed",
        (Outcome::Waiting | Outcome::NoResponse, _) => "no response",
    }
    .into()
}

fn uses_transactions(traffic: &Traffic, client: usize) -> bool {
    traffic.positions.transactional_ids.contains_key(&traffic.clients[client].process)
}

/// None if the usual advice fits.
pub(super) fn advice(
    traffic: &Traffic,
    kind: Kind,
    fault: Option<usize>,
    trail @ Trail { reads, sends, commits, .. }: &Trail<'_>,
) -> Option<&'static str> {
    if kind == Kind::MissingOutput && sends.is_empty() && trail.dead_end.is_some() {
        return Some(
            "the record is in a topic that no consumer has read. If that is a retry topic, subscribe to it; if it is a \
             result, name it after '|' in --expect",
        );
    }
    let has_own_offsets = traffic.positions.committing.is_empty() && traffic.shares.is_empty();
    if kind == Kind::MissingOutput && sends.is_empty() && has_own_offsets && !reads.is_empty() && fault.is_some() {
        return Some(
            "the application keeps its offsets itself: store each in one step with its result, and after a restart or \
             a rebalance seek to the first record without one",
        );
    }
    if let Some(advice) = external::advice(traffic, kind, fault, trail) {
        return Some(advice);
    }
    if let Some((send, hop)) = trail.hops.last().filter(|_| kind == Kind::MissingOutput && sends.is_empty()) {
        return Some(match send.outcome.is_success() {
            true if hop.reads.is_empty() => {
                "the consumer of the last topic on its way began after it: set auto.offset.reset=earliest there, and \
                 commit no more than the last processed offset plus one"
            }
            true => {
                "the consumer of the last topic on its way has dropped it: commit there only after the output is \
                     acknowledged, also when the record has to wait"
            }
            false => "check the result of the send that moves a record to another topic, and commit only after that",
        });
    }
    if kind == Kind::MissingOutput && sends.is_empty() && !reads.is_empty() && fault.is_none() {
        return Some(
            "the output was never sent, and no fault explains that: look for a branch or an error handler that drops \
             the record, or declare a filter with 'times 0..1'",
        );
    }
    if kind == Kind::MissingOutput && commits.is_empty() && sends.iter().all(|send| send.transaction.is_none()) {
        return Some(
            "a process that never fetched the record committed past it: set auto.offset.reset=earliest, keep the \
             group.id, and commit no more than the last processed offset plus one",
        );
    }
    let (first, last) = (sends.first()?, sends.last()?);
    let is_transactional = sends.iter().all(|send| send.transaction.is_some());
    let has_plain_commit = commits.is_empty() || commits.iter().any(|commit| commit.transaction.is_none());
    let knew_of_failure = last.outcome.is_failure() && commits.iter().all(|one| last.outcome.at() <= Some(one.sent));
    Some(match kind {
        Kind::MissingOutput | Kind::UnprocessedJob if last.acks != -1 && !last.outcome.is_failure() => {
            Kind::LostAfterAck.fix()
        }
        Kind::MissingOutput | Kind::DuplicateOutput if is_transactional && has_plain_commit => {
            "send the offsets to the transaction that has the output, and turn off enable.auto.commit"
        }
        Kind::MissingOutput if is_transactional => {
            "abort a transaction in which a send has failed, and after an abort seek back to the committed offsets"
        }
        Kind::MissingOutput if knew_of_failure => {
            "the send had failed before the commit: check its result, and retry it or stop without committing. With \
             enable.auto.commit, closing the consumer commits too; in librdkafka, set enable.auto.offset.store=false \
             and store each offset after its write"
        }
        Kind::DuplicateOutput if is_transactional && 1 < reads.len() && first.client == last.client => {
            "one process has fetched the record twice: after a rebalance or a seek, go on from the offsets of the last \
             transaction; without either, the client library has delivered it twice"
        }
        Kind::DuplicateOutput if is_transactional && commits.iter().any(|commit| commit.generation.is_none()) => {
            "give each transaction the consumer's current group metadata, so that the coordinator refuses a process \
             that has lost its partitions"
        }
        Kind::DuplicateOutput if is_transactional => {
            "output and offsets share a transaction already: abort it when partitions are revoked, read the offsets \
             with isolation.level=read_committed, and repeat a commit whose result is unknown instead of its work"
        }
        Kind::MissingOutput | Kind::DuplicateOutput if uses_transactions(traffic, first.client) => {
            "write the output with the transactional producer, in the transaction that has its offsets"
        }
        Kind::RetryDuplicate if first.sequence.is_some() => {
            "idempotence covers only the producer's own retries: raise delivery.timeout.ms, and do not send again"
        }
        Kind::DuplicateOutput if reads.len() == 1 && first.outcome.is_failure() && first.sequence.is_none() => {
            "set enable.idempotence=true; to survive a crash too, write the output and the offsets in one transaction"
        }
        Kind::UnexpectedOutput if matches!(trail.hidden(), Some(Hidden::Aborted | Hidden::Marker)) => {
            "the client library must not deliver such a record: upgrade it, or use another for transactional input"
        }
        Kind::UnexpectedOutput
            if traffic.reads.iter().all(|read| read.offsets.end - read.offsets.start == read.records.len() as i64) =>
        {
            "no input was aborted, so check how the application gives an output its id, or name another id with 'by'"
        }
        Kind::LostSend if last.acks == -1 => {
            "leave retries on, check the result of every send, and flush the producer before exiting"
        }
        _ => return None,
    })
}

/// A check command does not say which record it has missed.
pub(super) fn advice_for_check(traffic: &Traffic) -> &'static str {
    match (traffic.external.sources().next(), traffic.positions.fetched.is_empty()) {
        (Some(_), _) => "accept a record, or remove it from an outbox, only after its send is acknowledged",
        (None, true) => {
            "set acks=all and enable.idempotence=true, and count a record as sent only after its acknowledgement"
        }
        (None, false) => Kind::FailedCheck.fix(),
    }
}

impl Traffic {
    /// The last request that was refused, and that its client did not repeat with success. It may be why that stopped.
    pub fn last_refusal(&self, since: Time) -> Option<String> {
        let mut answered = SortedSet::new();
        let is_refused = |one: &Exchange| {
            let is_last =
                matches!(one.outcome, Outcome::Responded { .. }) && answered.insert((one.client, one.api as i16));
            is_last && one.outcome.is_failure() && Some(since) <= one.outcome.at()
        };
        let index = self.exchanges.iter().rposition(is_refused)?;
        let Exchange { client, sent, outcome, .. } = self.exchanges[index];
        let (client, error, request) = (&self.clients[client], result(self, outcome, None), request(self, index));
        Some(format!("the last error was {error} at {}, when {client} sent {request}", self.clock(sent)))
    }

    /// A sentence for each API of which a client has sent a version that the brokers do not serve.
    pub fn unsupported_versions(&self) -> impl Iterator<Item = String> {
        self.unsupported.iter().filter_map(|(key, version)| {
            let api = protocol::wire::api(*key)?;
            Some(format!(
                "a client sent version {version} of {:?}, and the brokers serve {} to {}; upgrade it, or let it \
                 negotiate its versions",
                api.key, api.min, api.max
            ))
        })
    }
}
