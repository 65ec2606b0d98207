//! `traffic.between_faults`: producers send at their full rate only in surges, around faults and cluster changes.

use std::sync::Arc;
use std::time::Duration;

use evidence::{Entry, What};
use model::Time;
use scenarios::Traffic;
use sim::Confined;
use tokio::sync::Notify;

use super::{ClientHost, sleep_until};
use crate::view::Transition;

/// A surge begins this long before a planned fault, so that the fault meets requests at every stage.
const LEAD: Duration = Duration::from_millis(15);
const LENGTH: Duration = Duration::from_millis(30);

/// Surges take at most one part in this many of a run, however many faults it has.
const SHARE: u32 = 16;
/// How far they may be ahead of that share: enough for a fault, an election and a change of the ISR.
const ALLOWANCE: Duration = Duration::from_millis(150);

/// A handle to the surges of one run. Without `between_faults` the whole run is one.
#[derive(Clone)]
pub(crate) struct Surges(Option<Arc<Shared>>);

struct Shared {
    /// The time from one record to the next between surges.
    interval: Duration,
    state: Confined<State>,
    begun: Notify,
}

struct State {
    /// The end of the last surge.
    end: Time,
    /// When the surges so far are within their share again.
    balanced_at: Time,
}

impl Surges {
    pub(crate) fn new(traffic: &Traffic) -> Surges {
        let state = Confined::new(State { end: Time::ZERO, balanced_at: Time::ZERO });
        let shared = |interval| Arc::new(Shared { interval, state, begun: Notify::new() });
        Surges(traffic.between_faults.map(|rate| shared(rate.interval())))
    }

    /// When the surge for something that is planned for `time` begins, if the run has surges.
    pub(crate) fn begin_before(&self, time: Time) -> Option<Time> {
        self.0.as_ref().map(|_| Time::ZERO + time.since(Time::ZERO + LEAD))
    }

    /// The time from one record to the next between surges, if the run has any.
    pub(crate) fn interval(&self) -> Option<Duration> {
        self.0.as_ref().map(|shared| shared.interval)
    }

    /// Begins a surge, or prolongs the current one.
    pub(crate) fn begin(&self, now: Time) {
        let Some(shared) = &self.0 else { return };
        let mut state = shared.state.lock();
        if ALLOWANCE * SHARE < state.balanced_at.since(now) {
            return;
        }
        let added = (now + LENGTH).since(state.end.max(now));
        *state = State { end: now + LENGTH, balanced_at: state.balanced_at.max(now) + added * SHARE };
        drop(state);
        shared.begun.notify_waiters();
    }

    /// Takes the next trace event, with its changes to the cluster view.
    pub(crate) fn observe(&self, entry: &Entry, transitions: &[Transition]) {
        let is_change = matches!(
            entry.what,
            What::FaultBegan { .. } | What::FaultEnded { .. } | What::Ordered { .. } | What::Operator(_)
        );
        if is_change || !transitions.is_empty() {
            self.begin(entry.time);
        }
    }

    /// The time until which a producer pauses unless a surge begins, if it sent `count` records at `sent` and would
    /// send the next one at `due`.
    pub(crate) fn pause_until(&self, sent: Time, count: u32, due: Time) -> Option<Time> {
        let shared = self.0.as_ref().filter(|shared| shared.state.lock().end < due)?;
        Some(sent + shared.interval * count).filter(|until| due < *until)
    }

    /// Waits for the next surge. False if it is `until` first.
    pub(crate) async fn next_before(&self, host: &impl ClientHost, until: Time) -> bool {
        let Some(shared) = &self.0 else { return true };
        tokio::select! {
            biased;
            () = shared.begun.notified() => true,
            () = sleep_until(host, until) => false,
        }
    }
}
