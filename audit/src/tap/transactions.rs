//! Where transactions begin and end.

use std::sync::Arc;
use std::time::Duration;

use model::Time;
use protocol::Request;
use protocol::messages::{EndTxnRequest, InitProducerIdRequest};

use super::{Pending, Received, Tap};
use crate::traffic::{Transaction, TransactionState};

/// A transactional id, a producer id and an epoch.
pub(super) type Producer = (Arc<str>, i64, i16);

impl Tap {
    /// The transaction that a producer's next batch or commit belongs to.
    pub(super) fn open_transaction(&mut self, producer: Producer, client: usize, now: Time) -> Option<usize> {
        let (latest, timeout) =
            (self.transactions.get(&producer).copied(), self.transaction_timeouts.get(&producer.0).copied());
        let transactions = &mut self.kept()?.transactions;
        if let Some(open) = latest.filter(|index| transactions[*index].state == TransactionState::Open) {
            return Some(open);
        }
        let index = transactions.len();
        transactions.push(Transaction {
            client,
            id: producer.0.clone(),
            timeout,
            began: now,
            state: TransactionState::Open,
        });
        self.transactions.insert(producer, index);
        Some(index)
    }

    pub(super) fn end_transaction(&mut self, pending: &Pending) {
        let Request::EndTxn(request) = &pending.request else { return };
        if let Some(transaction) = self.ended_by(request).filter(|one| one.state == TransactionState::Open) {
            let aborted = TransactionState::Aborted { at: pending.sent };
            transaction.state = if request.committed { TransactionState::Committing } else { aborted };
        }
    }

    pub(super) fn transaction_ended(&mut self, request: &EndTxnRequest, received: &Received<'_>) -> Option<i16> {
        let error = received.decode::<EndTxnRequest>()?.error_code;
        let at = received.at;
        if let Some(transaction) =
            self.ended_by(request).filter(|one| error == 0 && one.state == TransactionState::Committing)
        {
            // An abort can also succeed after a commit has, so it decides nothing here.
            if request.committed {
                transaction.state = TransactionState::Committed { at };
            }
        }
        Some(error)
    }

    fn ended_by(&mut self, request: &EndTxnRequest) -> Option<&mut Transaction> {
        let producer = (request.transactional_id.as_str().into(), request.producer_id.0, request.producer_epoch);
        let index = *self.transactions.get(&producer)?;
        self.kept()?.transactions.get_mut(index)
    }

    pub(super) fn initialized(&mut self, request: &InitProducerIdRequest, received: &Received<'_>) -> Option<i16> {
        let error = received.decode::<InitProducerIdRequest>()?.error_code;
        let Some(id) = request.transactional_id.as_ref().filter(|_| error == 0 && self.kept().is_some()) else {
            return Some(error);
        };
        let id: Arc<str> = id.as_str().into();
        let timeout = Duration::from_millis(request.transaction_timeout_ms.unsigned_abs().into());
        self.transaction_timeouts.insert(id.clone(), timeout);
        let of_id = self.transactions.range((id.clone(), i64::MIN, i16::MIN)..=(id, i64::MAX, i16::MAX));
        let (fenced, traffic): (Vec<usize>, _) = (of_id.map(|(_, index)| *index).collect(), self.kept()?);
        for index in fenced {
            let transaction = &mut traffic.transactions[index];
            if transaction.state == TransactionState::Open {
                transaction.state = TransactionState::Aborted { at: received.at };
            }
        }
        Some(error)
    }
}
