//! EndTxn: the decision to commit or to abort.
//!
//! Without an open transaction the result depends on the last one. "Retry" is the epoch before the current one:
//!
//! ```text
//!                      version 1        version 2, current epoch    version 2, retry
//!   Empty              invalid          only abort: a new epoch     fenced
//!   CompleteCommit     only commit      only abort: a new epoch     only commit
//!   CompleteAbort      only abort       only abort: a new epoch     only abort
//! ```

use model::{Bug, ProducerId, Timestamp};

use super::{Answer, EPOCH_MAX, Moment, Output, Refusal, Status, Transaction, Transactions, Writer, append};
use crate::group::Name;

impl Transactions {
    pub(super) fn end(
        &mut self,
        moment: Moment,
        writer: &Writer,
        is_commit: bool,
        bumps_epoch: bool,
        spare: Option<ProducerId>,
        out: &mut Vec<Output>,
    ) -> Result<Answer, Refusal> {
        let planted = self.settings.planted;
        let transaction = self.by_id.get_mut(&writer.id).ok_or(Refusal::UnknownProducer)?;
        let state = &mut transaction.state;
        // Checked first, because the producer may already use its next producer id.
        if bumps_epoch && state.status.is_completing() {
            return Err(Refusal::Concurrent);
        }
        let is_retry = bumps_epoch && state.was_ended_by(writer);
        if !is_retry && state.producer != writer.producer {
            return Err(Refusal::UnknownProducer);
        }
        if EPOCH_MAX < writer.epoch || !is_retry && state.epoch != writer.epoch && !planted.has(Bug::LateEndAccepted) {
            return Err(Refusal::Fenced);
        }
        match (state.status, is_commit) {
            // The current epoch is in use, perhaps by another producer.
            (Status::Ongoing | Status::Empty, _) if is_retry && !planted.has(Bug::LateEndAccepted) => {
                return Err(Refusal::Fenced);
            }
            (Status::Ongoing, _) => {}
            (Status::PrepareCommit | Status::PrepareAbort, _) => return Err(Refusal::Concurrent),
            (Status::CompleteCommit, true) | (Status::CompleteAbort, false) if is_retry || !bumps_epoch => {
                // A timeout took the last epoch, and no producer id was at hand then.
                if EPOCH_MAX < state.epoch {
                    state.rotate(spare.ok_or(Refusal::NeedsProducerId)?);
                    append(&writer.id, state, out);
                }
                return Ok(if bumps_epoch { Answer::Producer(state.producer, state.epoch) } else { Answer::Done });
            }
            // A client that does not know whether anything was written aborts to be sure.
            (Status::Empty | Status::CompleteCommit | Status::CompleteAbort, false) if bumps_epoch && !is_retry => {}
            // The Java producer looks for unsent batches before it takes the lock of its request queue, so a commit can
            // overtake all records of its transaction. After a retriable error it sends those first.
            (Status::Empty | Status::CompleteCommit | Status::CompleteAbort, true)
                if bumps_epoch
                    && !is_retry
                    && transaction.early_commit != Some(state.epoch)
                    && !model::planted!(planted, "early-commit-is-fatal",
                        missing: "A commit that has overtaken all records of its transaction is told to retry.",
                        had: "Trial's broker", breaks: "a healthy Java producer dies of INVALID_TXN_STATE") =>
            {
                model::reached!("a commit overtook the records of its transaction");
                transaction.early_commit = Some(state.epoch);
                return Err(Refusal::Concurrent);
            }
            _ => return Err(Refusal::InvalidState),
        }
        if bumps_epoch && EPOCH_MAX <= state.epoch {
            state.next = Some(spare.ok_or(Refusal::NeedsProducerId)?);
        }
        if state.status != Status::Ongoing {
            model::reached!("a transaction was aborted in which nothing had been written");
            state.began = Some(moment.clock);
        }
        state.bumps_epoch = bumps_epoch;
        if bumps_epoch && !planted.has(Bug::EpochStays) {
            state.bump();
        }
        let (producer, epoch) = state.next.map_or((state.producer, state.epoch), |next| (next, 0));
        transaction.decide(&writer.id, is_commit, moment.clock, out);
        Ok(Answer::Producer(producer, epoch))
    }
}

impl Transaction {
    /// The coordinator aborts on its own, under a new epoch whatever the client's transaction version is.
    pub(super) fn abort(&mut self, id: &Name, clock: Timestamp, out: &mut Vec<Output>) {
        self.state.bump();
        self.decide(id, false, clock, out);
    }

    fn decide(&mut self, id: &Name, is_commit: bool, clock: Timestamp, out: &mut Vec<Output>) {
        self.ends_at = None;
        self.state.decide(is_commit, clock);
        model::reached!("a transaction was decided");
        append(id, &self.state, out);
        out.extend(self.state.markers(id).map(Output::Mark));
    }
}
