//! The transaction coordinator: the producer and transaction state of each transactional id (KIP-98, KIP-890). One for
//! each partition of `__transaction_state`.
//!
//! ```text
//!            partitions, offsets          commit or abort               all markers are written
//!   Empty ───────────────────▶ Ongoing ───────────────────▶ Prepare… ───────────────────▶ Complete… ─▶ Ongoing ─▶ …
//!     ▲ a producer begins         └── InitProducerId or timeout: aborted under a later epoch
//! ```
//! A commit or abort is logged before any response or marker is sent, so the next coordinator can complete it.
//!
//! With transaction version 2, each transaction bumps the producer epoch, so that a delayed request cannot become part
//! of the next one. With version 1 the epoch stays the same.
//!
//! A request for the next transaction is held while markers are being written, which saves the client a retry backoff.
//!
//! This module uses no wire formats, logs, clocks or randomness. Nor does it allocate producer ids: a request that
//! needs one is repeated with it.

mod ask;
mod end;
mod fields;
mod footprint;
mod gaps;
mod init;
mod record;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::time::Duration;

use model::sorted::{SortedMap, SortedSet};
use model::{Bug, Event, FenceReason, Planted, ProducerId, Time, Timestamp};

pub use self::ask::{Answer, Ask, Described, Listed, Refusal, Writer};
pub use self::record::{Record, State, Status};
use crate::group::Name;
use crate::limits::FIRST_EXPIRY_CHECK;
use crate::replica::Ticket;

/// The last epoch that a client is given; the next one is left for an abort.
const EPOCH_MAX: i16 = i16::MAX - 1;
/// The longest that a request waits for the previous transaction's markers.
const HOLD_MAX: Duration = Duration::from_secs(1);
/// How often to check for expired transactional ids, unless the expiration time is shorter.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(3600);

#[derive(Clone, Debug)]
pub struct Settings {
    /// `transaction.max.timeout.ms`
    pub timeout_max: Duration,
    /// `transactional.id.expiration.ms`
    pub expiration: Duration,
    pub planted: Planted,
}

/// When a step happens.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    pub now: Time,
    pub clock: Timestamp,
}

#[derive(Clone, Debug)]
pub enum Input {
    /// A request. Every ticket gets one reply, unless this coordinator stops.
    Asked { ticket: Ticket, ask: Box<Ask> },
    /// All markers of a decision are committed.
    Marked(Markers),
    /// Time passes: due at [`Transactions::deadline`].
    Tick,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Output {
    Append(Record),
    /// Write these markers once the id's records are committed, then report [`Input::Marked`].
    Mark(Markers),
    Reply {
        ticket: Ticket,
        answer: Result<Answer, Refusal>,
        /// The transactional id whose records must be committed before the response is sent, if any.
        of: Option<Name>,
    },
    Witness(Event),
}

/// A commit or abort, and the partitions that need its marker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Markers {
    pub id: Name,
    pub producer: ProducerId,
    pub epoch: i16,
    /// `epoch` is higher than that of the transaction's records.
    pub bumps_epoch: bool,
    pub is_commit: bool,
    pub partitions: BTreeSet<(Name, i32)>,
}

/// All transactional ids of one coordinator.
#[derive(Debug)]
pub struct Transactions {
    settings: Settings,
    by_id: SortedMap<Name, Transaction>,
    /// Each id's next deadline.
    due: SortedSet<(Time, Name)>,
    expire_at: Time,
    /// While the log is replayed: ids whose last record lies before a gap.
    in_doubt: SortedSet<Name>,
}

#[derive(Debug)]
struct Transaction {
    state: State,
    /// When the open transaction times out.
    ends_at: Option<Time>,
    /// Requests that wait for the markers, with their deadlines.
    held: Vec<(Time, Ticket, Ask)>,
    due: Option<Time>,
    /// The epoch in which a commit without a transaction was told to retry.
    early_commit: Option<i16>,
}

impl Transaction {
    fn new(state: State) -> Transaction {
        Transaction { state, ends_at: None, held: Vec::new(), due: None, early_commit: None }
    }
}

impl Transactions {
    pub fn new(settings: Settings, now: Time) -> Transactions {
        Transactions {
            settings,
            by_id: SortedMap::new(),
            due: SortedSet::new(),
            expire_at: now + FIRST_EXPIRY_CHECK,
            in_doubt: SortedSet::new(),
        }
    }

    /// Replays a record. Call it in log order, before the first step.
    pub fn replay(&mut self, record: Record) {
        self.in_doubt.remove(&record.id);
        match record.state {
            Some(state) => drop(self.by_id.insert(record.id, Transaction::new(state))),
            None => drop(self.by_id.remove(&record.id)),
        }
    }

    /// Ends the replay: resumes prepared transactions, and gives open ones their full timeout again.
    pub fn begin(&mut self, now: Time, out: &mut Vec<Output>) {
        self.take_over(Moment { now, clock: Timestamp(i64::MIN) }, out);
    }

    /// The same, but a timeout counts from the start of its transaction, as in Kafka. Otherwise an abandoned
    /// transaction would block its readers for as long as coordinators keep changing.
    pub fn take_over(&mut self, Moment { now, clock }: Moment, out: &mut Vec<Output>) {
        /// For the producer to find this coordinator, and against a clock that is ahead.
        const GRACE: Duration = Duration::from_secs(3);
        self.fence_in_doubt(out);
        for (id, transaction) in &mut self.by_id {
            if transaction.state.status == Status::Ongoing {
                let State { timeout, began, .. } = transaction.state;
                let age_ms = began.map_or(0, |began| clock.0.saturating_sub(began.0).max(0).unsigned_abs());
                let left = timeout.saturating_sub(Duration::from_millis(age_ms));
                transaction.ends_at = Some(now + left.max(GRACE.min(timeout)));
            }
            if !self.settings.planted.has(Bug::DecisionNotFinished) {
                out.extend(transaction.state.markers(id).map(Output::Mark));
            }
            transaction.due = transaction.ends_at;
            self.due.extend(transaction.due.map(|at| (at, id.clone())));
        }
    }

    /// True if the state matches `replayed`, which was rebuilt from the log.
    pub fn is_as_told(&self, replayed: &Transactions) -> bool {
        fn states(of: &Transactions) -> impl Iterator<Item = (&Name, &State)> {
            of.by_id.iter().map(|(id, transaction)| (id, &transaction.state))
        }
        states(self).eq(states(replayed))
    }

    /// When a `Tick` is due.
    pub fn deadline(&self) -> Time {
        self.due.first().map_or(self.expire_at, |(at, _)| (*at).min(self.expire_at))
    }

    pub fn step(&mut self, moment: Moment, input: Input, out: &mut Vec<Output>) {
        match input {
            Input::Asked { ticket, ask } => self.asked(moment, ticket, *ask, out),
            Input::Marked(markers) => self.marked(moment, &markers, out),
            Input::Tick => self.tick(moment, out),
        }
    }

    fn asked(&mut self, moment: Moment, ticket: Ticket, ask: Ask, out: &mut Vec<Output>) {
        let of = ask.id().cloned();
        let was_completing = of.as_ref().is_some_and(|id| self.is_completing(id));
        let answer = match &ask {
            _ if of.as_ref().is_some_and(|id| id.is_empty()) => Err(Refusal::EmptyId),
            Ask::Begin { id, timeout, known, spare } => self.init_producer(moment, id, *timeout, *known, *spare, out),
            Ask::Add { writer, partitions } => self.add(moment, writer, partitions, out),
            Ask::Verify { writer, partitions } => self.verify(writer, partitions),
            Ask::End { writer, is_commit, bumps_epoch, spare } => {
                self.end(moment, writer, *is_commit, *bumps_epoch, *spare, out)
            }
            Ask::Describe { id } => self.describe(id),
            Ask::List => Ok(Answer::Listed(self.list(moment))),
        };
        // As in Kafka, the InitProducerId that causes an abort has to be retried.
        let may_wait = ask.may_wait() && was_completing;
        if let (Err(Refusal::Concurrent), Some(id), true) = (&answer, &of, may_wait)
            && let Some(transaction) = self.by_id.get_mut(id)
        {
            model::reached!("somebody waited for the markers of the transaction before");
            transaction.held.push((moment.now + HOLD_MAX, ticket, ask));
            return self.reschedule(&id.clone());
        }
        if let Some(id) = &of {
            self.reschedule(id);
        }
        out.push(Output::Reply { ticket, answer, of });
    }

    fn is_completing(&self, id: &Name) -> bool {
        self.by_id.get(id).is_some_and(|transaction| transaction.state.status.is_completing())
    }

    /// The producer's transaction, if its id and epoch are current.
    fn written_by(&mut self, writer: &Writer) -> Result<&mut Transaction, Refusal> {
        let transaction = self.by_id.get_mut(&writer.id).ok_or(Refusal::UnknownProducer)?;
        if transaction.state.producer != writer.producer {
            return Err(Refusal::UnknownProducer);
        }
        if transaction.state.epoch != writer.epoch || EPOCH_MAX < writer.epoch {
            return Err(Refusal::Fenced);
        }
        Ok(transaction)
    }

    fn add(
        &mut self,
        moment: Moment,
        writer: &Writer,
        partitions: &[(Name, i32)],
        out: &mut Vec<Output>,
    ) -> Result<Answer, Refusal> {
        // Checked first, because the producer may already use its next producer id.
        if self.is_completing(&writer.id) {
            return Err(Refusal::Concurrent);
        }
        let transaction = self.written_by(writer)?;
        let state = &mut transaction.state;
        let (begins, before) = (state.status != Status::Ongoing, state.partitions.len());
        if begins {
            (state.status, state.began) = (Status::Ongoing, Some(moment.clock));
            transaction.ends_at = Some(moment.now + state.timeout);
        }
        state.partitions.extend(partitions.iter().cloned());
        if begins || before < state.partitions.len() {
            state.updated = moment.clock;
            append(&writer.id, state, out);
        }
        Ok(Answer::Done)
    }

    /// Which of these partitions are in the transaction. Leaders check this before the first append (KIP-890).
    fn verify(&mut self, writer: &Writer, partitions: &[(Name, i32)]) -> Result<Answer, Refusal> {
        let state = &self.written_by(writer)?.state;
        if state.status.is_completing() {
            return Err(Refusal::Concurrent);
        }
        let is_open = state.status == Status::Ongoing;
        let has = |partition: &(Name, i32)| is_open && state.partitions.contains(partition);
        Ok(Answer::Verified(partitions.iter().map(has).collect()))
    }

    /// Completes a transaction whose markers are all committed.
    fn marked(&mut self, moment: Moment, markers: &Markers, out: &mut Vec<Output>) {
        let Some(transaction) = self.by_id.get_mut(&markers.id) else { return };
        if transaction.state.markers(&markers.id).as_ref() != Some(markers) {
            return;
        }
        transaction.state.complete(moment.clock);
        append(&markers.id, &transaction.state, out);
        for (_, ticket, ask) in std::mem::take(&mut transaction.held) {
            self.asked(moment, ticket, ask, out);
        }
        self.reschedule(&markers.id);
    }

    fn tick(&mut self, moment: Moment, out: &mut Vec<Output>) {
        while let Some((_, id)) = self.due.first().filter(|(at, _)| *at <= moment.now).cloned() {
            let Some(transaction) = self.by_id.get_mut(&id) else { break };
            for (_, ticket, _) in transaction.held.extract_if(.., |(until, ..)| *until <= moment.now) {
                out.push(Output::Reply { ticket, answer: Err(Refusal::Concurrent), of: None });
            }
            if transaction.ends_at.is_some_and(|at| at <= moment.now)
                && self.settings.planted.has(Bug::TransactionNeverTimesOut)
            {
                transaction.ends_at = None;
            } else if transaction.ends_at.is_some_and(|at| at <= moment.now) {
                model::reached!("a transaction was aborted since its time was up");
                witness_fence(&transaction.state, FenceReason::Timeout, out);
                transaction.abort(&id, moment.clock, out);
            }
            self.reschedule(&id);
        }
        if self.expire_at <= moment.now {
            self.expire_at = moment.now + self.settings.expiration.clamp(FIRST_EXPIRY_CHECK, EXPIRY_INTERVAL);
            self.expire(moment, out);
        }
    }

    /// Deletes ids that have been idle for `transactional.id.expiration.ms`.
    fn expire(&mut self, moment: Moment, out: &mut Vec<Output>) {
        let most = i64::try_from(self.settings.expiration.as_millis()).unwrap_or(i64::MAX);
        let is_over = |_: &Name, transaction: &mut Transaction| {
            let State { status, updated, .. } = transaction.state;
            let is_at_rest = matches!(status, Status::Empty | Status::CompleteCommit | Status::CompleteAbort);
            is_at_rest && most <= moment.clock.0.saturating_sub(updated.0)
        };
        for (id, transaction) in self.by_id.extract_if(.., is_over) {
            witness_fence(&transaction.state, FenceReason::Expiry, out);
            out.push(Output::Append(Record { id, state: None }));
        }
    }

    /// Reschedules the id's timer.
    fn reschedule(&mut self, id: &Name) {
        let Some(transaction) = self.by_id.get_mut(id) else { return };
        let due = transaction.held.iter().map(|(until, ..)| *until).chain(transaction.ends_at).min();
        if due != transaction.due {
            if let Some(before) = std::mem::replace(&mut transaction.due, due) {
                self.due.remove(&(before, id.clone()));
            }
            self.due.extend(due.map(|at| (at, id.clone())));
        }
    }

    fn describe(&self, id: &Name) -> Result<Answer, Refusal> {
        let state = &self.by_id.get(id).ok_or(Refusal::NotFound)?.state;
        Ok(Answer::Described(Described(state.clone())))
    }

    fn list(&self, moment: Moment) -> Vec<Listed> {
        let listed = |(id, transaction): (&Name, &Transaction)| {
            let State { producer, status, began, .. } = transaction.state;
            let runs_for = began.map(|began| moment.clock.0.saturating_sub(began.0));
            Listed { id: id.clone(), producer, status, runs_for }
        };
        self.by_id.iter().map(listed).collect()
    }
}

fn append(id: &Name, state: &State, out: &mut Vec<Output>) {
    out.push(Output::Append(Record { id: id.clone(), state: Some(state.clone()) }));
}

fn witness_fence(state: &State, reason: FenceReason, out: &mut Vec<Output>) {
    let (producer, producer_epoch) = (state.producer, state.epoch);
    out.push(Output::Witness(Event::ProducerFenced { producer, producer_epoch, reason }));
}
