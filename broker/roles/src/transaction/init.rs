//! InitProducerId: a producer starts, or asks for a new epoch after an error (KIP-360).

use std::time::Duration;

use model::{Bug, FenceReason, ProducerId};

use super::{
    Answer, EPOCH_MAX, Moment, Output, Refusal, State, Status, Transaction, Transactions, append, witness_fence,
};
use crate::group::Name;

impl Transactions {
    /// `known` is the id and epoch that the producer has, if it continues. Without one it fences its predecessor.
    pub(super) fn init_producer(
        &mut self,
        moment: Moment,
        id: &Name,
        timeout: Duration,
        known: Option<(ProducerId, i16)>,
        spare: Option<ProducerId>,
        out: &mut Vec<Output>,
    ) -> Result<Answer, Refusal> {
        if timeout.is_zero() || self.settings.timeout_max < timeout {
            return Err(Refusal::InvalidTimeout { most: self.settings.timeout_max });
        }
        let Some(transaction) = self.by_id.get_mut(id) else {
            let state = State::new(spare.ok_or(Refusal::NeedsProducerId)?, timeout, moment.clock);
            append(id, &state, out);
            let answer = Answer::Producer(state.producer, state.epoch);
            self.by_id.insert(id.clone(), Transaction::new(state));
            return Ok(answer);
        };
        let (state, planted) = (&mut transaction.state, self.settings.planted);
        if state.status.is_completing() {
            return Err(Refusal::Concurrent);
        }
        if known.is_some_and(|known| !state.may_go_on(known)) {
            return Err(Refusal::Fenced);
        }
        let is_current = known == Some((state.producer, state.epoch));
        if state.status == Status::Ongoing {
            if planted.has(Bug::OpenTransactionInherited) {
                return Ok(Answer::Producer(state.producer, state.epoch));
            }
            model::reached!("a producer came back while its transaction was open");
            if !is_current {
                witness_fence(state, FenceReason::Successor, out);
            }
            transaction.abort(id, moment.clock, out);
            return Err(Refusal::Concurrent);
        }
        // The producer has not learned the current epoch: a response was lost, or its transaction timed out.
        let is_behind = known.is_some() && !is_current;
        let known_epoch = known.map(|(_, epoch)| epoch);
        if is_behind && known_epoch != state.last_epoch {
            return Err(Refusal::Fenced);
        }
        if !planted.has(Bug::ProducerNotFenced) {
            let epoch = if is_behind { state.epoch } else { state.epoch.saturating_add(1) };
            let next = (EPOCH_MAX < epoch).then(|| spare.ok_or(Refusal::NeedsProducerId)).transpose()?;
            if known.is_none() {
                witness_fence(state, FenceReason::Successor, out);
            }
            (state.epoch, state.last_epoch) = (epoch, known_epoch);
            if let Some(next) = next {
                state.rotate(next);
            }
        }
        (state.status, state.timeout, state.updated, state.began) = (Status::Empty, timeout, moment.clock, None);
        append(id, state, out);
        Ok(Answer::Producer(state.producer, state.epoch))
    }
}
