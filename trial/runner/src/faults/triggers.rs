//! Watches a run for the conditions that faults wait for.
//!
//! A condition is noticed inside the task that meets it. The fault begins when the driver is next scheduled, so that
//! task runs on at least to its next `await`.

use std::sync::Arc;

use evidence::Entry;
use model::coverage;
use model::sorted::SortedMap;
use scenarios::{Condition, Goal, Reach, Spec};
use sim::{Confined, ProcessId};
use tokio::sync::Notify;

use crate::view::{ClusterView, Transition};

/// A handle to the waiting faults of one run, which are known by their index in the scenario.
#[derive(Clone)]
pub(crate) struct Triggers(Arc<Shared>);

struct Shared {
    /// Most scenarios have no trigger, and need not pay for watching.
    is_used: bool,
    state: Confined<State>,
    met: Notify,
}

#[derive(Default)]
struct State {
    view: ClusterView,
    armed: SortedMap<usize, Condition>,
    /// The faults whose condition was met, and by which process.
    met: Vec<(usize, Option<ProcessId>)>,
}

impl Triggers {
    pub(crate) fn new(scenario: &Spec) -> Triggers {
        let is_used = scenario.all_faults().iter().any(|fault| fault.trigger.is_some());
        Triggers(Arc::new(Shared { is_used, state: Confined::new(State::default()), met: Notify::new() }))
    }

    /// Call it on the thread of the simulation.
    pub(super) fn watch_points(&self) {
        if self.0.is_used {
            let triggers = self.clone();
            coverage::watch(move |point| {
                triggers.check(|goal| match goal {
                    Goal::Point(name) => name == point,
                    Goal::Seen(event) => *event == Reach::ProducerRetried && point == coverage::PRODUCER_RETRIED,
                });
            });
        }
    }

    /// Takes the next trace event. `events` says what it amounts to, given its changes to the view.
    pub(crate) fn observe(&self, entry: &Entry, events: impl FnOnce(&[Transition]) -> Vec<Reach>) {
        if self.0.is_used {
            let events = events(&self.0.state.lock().view.observe(entry));
            self.check(|goal| matches!(goal, Goal::Seen(event) if events.contains(event)));
        }
    }

    pub(super) fn arm(&self, fault: usize, condition: Condition) {
        self.0.state.lock().armed.insert(fault, condition);
        // A state may hold already.
        self.check(|_| false);
    }

    pub(super) fn disarm(&self, is_meant: impl Fn(usize) -> bool) {
        let State { armed, met, .. } = &mut *self.0.state.lock();
        armed.retain(|fault, _| !is_meant(*fault));
        met.retain(|(fault, _)| !is_meant(*fault));
    }

    /// Waits until [`Triggers::take_met`] may have something.
    pub(super) async fn next(&self) {
        self.0.met.notified().await;
    }

    /// The fault stays armed.
    pub(super) fn take_met(&self) -> Option<(usize, Option<ProcessId>)> {
        let met = &mut self.0.state.lock().met;
        (!met.is_empty()).then(|| met.remove(0))
    }

    fn check(&self, is_reached: impl Fn(&Goal) -> bool) {
        let State { view, armed, met } = &mut *self.0.state.lock();
        for (fault, condition) in armed {
            let is_met = match condition {
                Condition::Reached(goal) => is_reached(goal),
                Condition::NoLeader(name) => view.partition(name).is_some_and(|state| state.leader.is_none()),
                Condition::InSync(name, count) => {
                    view.partition(name).is_some_and(|state| state.leader.is_some() && state.in_sync.len() == *count)
                }
                other => unreachable!("the simulator cannot wait for {other}"),
            };
            if is_met {
                met.push((*fault, ProcessId::current()));
                self.0.met.notify_one();
            }
        }
    }
}
