//! Where transactions begin and end.

use model::sorted::Entry;
use std::sync::Arc;
use std::time::Duration;

use model::Time;
use protocol::messages::{EndTxnRequest, InitProducerIdRequest};
use protocol::wire::Request;

use super::produce::note_written;
use super::{Pending, Received, Tap};
use crate::traffic::{Transaction, TransactionState};

/// A transactional id, a producer id and an epoch.
pub(super) type Producer = (Arc<str>, i64, i16);

impl Tap {
    /// The transaction that a producer's next batch or commit belongs to.
    pub(super) fn open_transaction(&mut self, producer: Producer, client: usize, now: Time) -> Option<usize> {
        let (latest, timeout) =
            (self.transactions.get(&producer).copied(), self.transaction_timeouts.get(&producer.0).copied());
        let is_ambiguous = self.unanswered_ends.contains_key(&producer);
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
            is_ambiguous,
            is_aborting: false,
            sends: Vec::new(),
            commits: Vec::new(),
            ends: Vec::new(),
        });
        self.transactions.insert(producer, index);
        Some(index)
    }

    pub(super) fn end_transaction(&mut self, pending: &Pending) {
        let Request::EndTxn(request) = &pending.request else { return };
        if self.kept().is_some() {
            *self.unanswered_ends.entry(producer_of(request)).or_default() += 1;
        }
        let Some(transaction) = self.ended_by(request) else { return };
        transaction.ends.push(pending.exchange);
        match (transaction.state, request.committed) {
            (TransactionState::Open, true) => transaction.state = TransactionState::Committing,
            (TransactionState::Open, false) => {
                (transaction.state, transaction.is_aborting) = (TransactionState::Aborted { at: pending.sent }, true)
            }
            (_, true) => transaction.is_ambiguous |= transaction.is_aborting,
            (_, false) => {}
        }
    }

    pub(super) fn transaction_ended(&mut self, request: &EndTxnRequest, received: &Received<'_>) -> Option<i16> {
        let error = received.decode::<EndTxnRequest>()?.error_code;
        if let Entry::Occupied(mut unanswered) = self.unanswered_ends.entry(producer_of(request)) {
            *unanswered.get_mut() -= 1;
            if *unanswered.get() == 0 {
                unanswered.remove();
            }
        }
        if let Some(transaction) = self.ended_by(request).filter(|_| error == 0 && !request.committed) {
            transaction.is_aborting = false;
        }
        // An abort can also succeed after a commit has, so it decides nothing here.
        let is_committed = error == 0 && request.committed;
        if let Some(transaction) =
            self.ended_by(request).filter(|one| is_committed && one.state == TransactionState::Committing)
        {
            transaction.state = TransactionState::Committed { at: received.at };
            let (sends, commits, traffic) = (transaction.sends.clone(), transaction.commits.clone(), self.kept()?);
            sends.into_iter().for_each(|send| note_written(traffic, send, received.at));
            commits.into_iter().for_each(|commit| traffic.note_commit(commit, received.at));
        }
        Some(error)
    }

    fn ended_by(&mut self, request: &EndTxnRequest) -> Option<&mut Transaction> {
        let index = *self.transactions.get(&producer_of(request))?;
        self.kept()?.transactions.get_mut(index)
    }

    pub(super) fn initialized(&mut self, request: &InitProducerIdRequest, received: &Received<'_>) -> Option<i16> {
        let response = received.decode::<InitProducerIdRequest>()?;
        let (error, new) = (response.error_code, (response.producer_id.0, response.producer_epoch));
        let Some(id) = request.transactional_id.as_ref().filter(|_| error == 0 && self.kept().is_some()) else {
            return Some(error);
        };
        let id: Arc<str> = id.as_str().into();
        let timeout = Duration::from_millis(request.transaction_timeout_ms.unsigned_abs().into());
        self.transaction_timeouts.insert(id.clone(), timeout);
        let traffic = self.kept()?;
        traffic.positions.transactional_ids.insert(traffic.clients[received.pending.client].process, id.clone());
        let of_id = self.transactions.range((id.clone(), i64::MIN, i16::MIN)..=(id, i64::MAX, i16::MAX));
        let (earlier, traffic): (Vec<_>, _) =
            (of_id.map(|((_, id, epoch), index)| (*id, *epoch, *index)).collect(), self.kept()?);
        for (id, epoch, index) in earlier {
            let transaction = &mut traffic.transactions[index];
            // Each broker has its own block of producer ids, so a later one can be lower.
            let is_fenced = if id == new.0 { epoch < new.1 } else { transaction.began <= received.pending.sent };
            if is_fenced && transaction.state == TransactionState::Open {
                transaction.state = TransactionState::Aborted { at: received.at };
            }
        }
        Some(error)
    }
}

impl Transaction {
    /// One of its sends or commits has succeeded.
    pub(super) fn note_success(&mut self) -> &mut Transaction {
        self.is_ambiguous |= self.state != TransactionState::Open;
        self
    }
}

fn producer_of(request: &EndTxnRequest) -> Producer {
    (request.transactional_id.as_str().into(), request.producer_id.0, request.producer_epoch)
}
