//! What a thread owes for its work. All times are in nanoseconds.
//!
//! Its CPU time and its waits for a disk are added up. It pays by staying stopped while that much simulated time
//! passes. The fixed costs of its calls and its reads of the clock count as payments too.

use super::costs::Cost;
use crate::page::DEFAULT_SLACK;

/// Less is carried over, since each payment is an entry in the journal.
const PAYMENT_MIN: i64 = 250_000;
/// Two reads of the clock then differ even in microseconds.
const READ_COST: i64 = 1_000;
/// Less than a real read takes. It applies from this much overpayment until the thread owes something again.
const FAST_READ_COST: i64 = 10;
const OVERPAYMENT_MAX: i64 = 1_000_000;
/// How long a thread may work without a step. It gets shorter for a thread that keeps others waiting.
const SLICE_MAX: i64 = 50_000_000;
const SLICE_MIN: i64 = 2_000_000;
/// After so many calls that found nothing, without a wait, the thread counts as polling.
const IDLE_CALLS_MAX: u32 = 8;
/// What each further one costs. Tracing it takes about as long.
const IDLE_CALL_COST: i64 = 20_000;
/// A thread that reads the clock so often, without a wait of `REST_MIN`, counts as spinning.
const BUSY_READS_MAX: i64 = 1_000;
const REST_MIN: i64 = 1_000_000;
/// So many further reads cost what the timer slack has been raised by.
const READS_PER_SLACK: i64 = 100;

pub(super) struct Account {
    pub(super) debt: i64,
    pub(super) read_cost: i64,
    slice: i64,
    idle_calls: u32,
    busy_reads: i64,
}

/// Where a thread is when it is asked to pay.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    ClockRead,
    Step,
    /// The step that ends the thread or its program.
    LastStep,
    /// Between two steps, after so many other calls.
    Call(u32),
    /// Between two calls. Another run cannot find that place again.
    Between(u32),
}

impl Place {
    pub(super) fn is_step(self) -> bool {
        !matches!(self, Place::Call(_) | Place::Between(_))
    }
}

impl Default for Account {
    fn default() -> Account {
        Account { debt: 0, read_cost: READ_COST, slice: SLICE_MAX, idle_calls: 0, busy_reads: 0 }
    }
}

impl Account {
    /// A negative amount is a payment.
    pub(super) fn add(&mut self, amount: i64) {
        self.debt = (self.debt + amount).max(-4 * OVERPAYMENT_MAX);
    }

    /// By measurement.
    pub(super) fn due(&self, place: Place) -> Option<Cost> {
        let microseconds = u32::try_from(self.debt.max(0) / 1_000).unwrap_or(u32::MAX);
        match place {
            Place::Call(calls) => (self.slice / 5 <= self.debt).then_some(Cost::WorkAtCall(microseconds, calls)),
            Place::Between(calls) => (self.slice <= self.debt).then_some(Cost::Preempted(microseconds, calls)),
            Place::ClockRead if self.debt < -OVERPAYMENT_MAX && self.read_cost == READ_COST => Some(Cost::FastReads),
            Place::ClockRead | Place::Step => (PAYMENT_MIN <= self.debt).then_some(Cost::Work(microseconds)),
            Place::LastStep => (0 < microseconds).then_some(Cost::Work(microseconds)),
        }
    }

    /// Whether a cost that an earlier run has recorded for the current time belongs here.
    pub(super) fn has_reached(&self, cost: Cost, place: Place) -> bool {
        match (cost, place) {
            (Cost::Data(_) | Cost::LastData(_), _) => false,
            _ if place.is_step() => true,
            (Cost::WorkAtCall(_, recorded), Place::Call(calls)) => recorded <= calls,
            (Cost::Preempted(microseconds, recorded), Place::Between(calls)) => {
                recorded <= calls && i64::from(microseconds) * 1_000 <= self.debt
            }
            (Cost::Preempted(_, recorded), Place::Call(calls)) => recorded <= calls,
            _ => false,
        }
    }

    /// Returns for how long the thread has to stay stopped.
    pub(super) fn pay(&mut self, cost: Cost) -> i64 {
        let (Cost::Work(microseconds) | Cost::WorkAtCall(microseconds, _) | Cost::Preempted(microseconds, _)) = cost
        else {
            self.read_cost = FAST_READ_COST;
            return 0;
        };
        let paid = i64::from(microseconds) * 1_000;
        // A repeated run may preempt the thread later. The rest is still owed if that run then takes another course.
        let rest = if let Cost::Preempted(..) = cost { (self.debt - paid).max(0) } else { 0 };
        (self.debt, self.read_cost) = (rest, READ_COST);
        paid
    }

    pub(super) fn kept_others_waiting(&mut self) {
        self.slice = (self.slice / 4).max(SLICE_MIN);
    }

    /// Returns for how long the thread has to stay stopped, if it is polling. With a raised timer slack, that doubles
    /// from call to call.
    pub(super) fn called_in_vain(&mut self, slack: i64) -> Option<i64> {
        self.idle_calls = self.idle_calls.saturating_add(1);
        let factor = 2_i64.saturating_pow(self.idle_calls.checked_sub(IDLE_CALLS_MAX + 1)?);
        let cost = IDLE_CALL_COST.saturating_mul(factor).min(IDLE_CALL_COST + slack - DEFAULT_SLACK);
        self.add(-cost);
        Some(cost)
    }

    /// Its reads of the clock have moved the time by `paid`.
    pub(super) fn read_clock(&mut self, paid: i64, slack: i64) {
        let reads = paid / self.read_cost;
        self.busy_reads += reads;
        self.add((self.busy_reads - BUSY_READS_MAX).min(reads).max(0) * ((slack - DEFAULT_SLACK) / READS_PER_SLACK));
    }

    pub(super) fn waited(&mut self, time: i64) {
        if REST_MIN <= time {
            self.busy_reads = 0;
        }
    }

    /// An overpayment ends here, so that it makes no later work free.
    pub(super) fn blocked(&mut self) {
        *self = Account {
            debt: self.debt.max(0),
            slice: (self.slice + self.slice / 4).min(SLICE_MAX),
            busy_reads: self.busy_reads,
            ..Account::default()
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_beyond_a_recorded_preemption_is_still_owed() {
        let mut account = Account::default();
        account.add(200_000_000);
        assert_eq!(account.pay(Cost::Preempted(50_000, 0)), 50_000_000);
        assert_eq!(account.due(Place::Step), Some(Cost::Work(150_000)));
    }
}
