//! Transactions that the application never ended. Each holds back `read_committed` consumers until it times out.

use std::time::Duration;

use super::{Finding, Instance, Kind, finding};
use crate::names::{counted, shown};
use crate::traffic::{Traffic, TransactionState};

/// A transaction that began this shortly before the end may have been about to commit.
const OPEN_MIN: Duration = Duration::from_secs(5);
/// An application whose transactional ids change with each start relies on a short timeout, as Kafka Streams does.
const SHORT_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) fn left_open(traffic: &Traffic) -> Option<Finding> {
    let end = traffic.ended?;
    let mut instances = Vec::new();
    for transaction in traffic.transactions.iter().filter(|one| one.state == TransactionState::Open) {
        let killed = traffic.killed_by(transaction.client).map(|fault| traffic.faults[fault].began);
        if end < transaction.began + OPEN_MIN || killed.is_some() && transaction.timeout <= Some(SHORT_TIMEOUT) {
            continue;
        }
        let (id, client) = (shown(transaction.id.as_bytes()), &traffic.clients[transaction.client]);
        let timeout = transaction
            .timeout
            .map_or(String::new(), |timeout| format!("; transaction.timeout.ms is {}", timeout.as_millis()));
        let text =
            format!("transactional id {id} of {client}: open since {}{timeout}", traffic.clock(transaction.began));
        instances.push(Instance { at: killed.unwrap_or(transaction.began), text });
    }
    finding(traffic, Kind::OpenTransaction, instances, |count| {
        format!(
            "the application left {} open, which holds back read_committed consumers",
            counted(count, "transaction")
        )
    })
}
