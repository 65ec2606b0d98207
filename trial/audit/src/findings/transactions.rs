//! Transactions that the application never ended. Each holds back `read_committed` consumers until it times out.

use std::time::Duration;

use model::Time;
use model::text::counted;

use super::standstill::{STOPPING, unfinished_transaction};
use super::{Finding, Instance, Kind, finding};
use crate::causes::Cause;
use crate::names::shown;
use crate::traffic::{Traffic, Transaction, TransactionState};

/// A transaction that began this shortly before the end may have been about to commit.
const OPEN_MIN: Duration = Duration::from_secs(5);
/// A transaction that was older when its process died had been neglected before. No common commit interval is as long.
const OPEN_MAX_AT_DEATH: Duration = Duration::from_secs(45);

/// A process that has died cannot end its transaction. Unless its successor has the same transactional id, only the
/// timeout does, as with Kafka Streams. That delays consumers and loses nothing, so it gets a note.
pub(super) fn left_open(traffic: &Traffic, notes: &mut Vec<String>) -> Option<Finding> {
    let end = traffic.ended?;
    let (mut instances, mut first) = (Vec::new(), None);
    for transaction in traffic.transactions.iter().filter(|one| one.state == TransactionState::Open) {
        let is_empty = transaction.sends.is_empty() && transaction.commits.is_empty();
        if is_empty || end < transaction.began + OPEN_MIN {
            continue;
        }
        let (id, client) = (shown(transaction.id.as_bytes()), &traffic.clients[transaction.client]);
        let timeout = transaction
            .timeout
            .map_or(String::new(), |timeout| format!("; transaction.timeout.ms is {}", timeout.as_millis()));
        let text =
            format!("transactional id {id} of {client}: open since {}{timeout}", traffic.clock(transaction.began));
        let began = transaction.began;
        let was_held_up =
            transaction.timeout.is_some_and(|timeout| timeout < 2 * traffic.longest_fault(began, began + timeout));
        let is_early = |gone: &_| *gone < began + OPEN_MAX_AT_DEATH + traffic.longest_fault(began, *gone);
        match traffic.gone_early(transaction.client).filter(is_early) {
            Some(_) => notes.push(format!("a process that ended left a transaction to its timeout: {text}")),
            None if was_held_up => notes.push(format!("a fault has made a transaction time out: {text}")),
            None => {
                first.get_or_insert(transaction.client);
                instances.push(Instance::new(began, text, Cause::At(last_step(traffic, transaction))));
            }
        }
    }
    let mut found = finding(traffic, Kind::OpenTransaction, instances, |count| {
        format!(
            "the application left {} open, which holds back read_committed consumers",
            counted(count, "transaction")
        )
    })?;
    found.wire.extend(unfinished_transaction(traffic, first?));
    Some(found)
}

/// Says so if members of a group commit in transactions that its coordinator cannot refuse.
pub(super) fn without_generation(traffic: &Traffic) -> Option<String> {
    let commit = traffic.commits.iter().find(|one| one.transaction.is_some() && one.generation.is_none())?;
    traffic.has_member(&commit.group).then(|| {
        format!(
            "the transactions of group {} carry no generation; with several copies, only a transactional id for each \
             input partition fences a zombie",
            shown(commit.group.as_bytes())
        )
    })
}

/// When its next step was due.
fn last_step(traffic: &Traffic, transaction: &Transaction) -> Time {
    let sends = transaction.sends.iter().map(|index| traffic.sends[*index].sent);
    let commits = transaction.commits.iter().map(|index| traffic.commits[*index].sent);
    sends.chain(commits).max().unwrap_or(transaction.began) + STOPPING
}
