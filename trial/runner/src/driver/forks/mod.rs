//! Applies the forks of a run, and collects what its [`Branch`] asks for.
//!
//! Nothing here sets a timer, wakes a task or draws a number before a fork is due, so the run is identical until then.

mod states;
mod steps;

use std::mem::discriminant;
use std::ops::ControlFlow;
use std::sync::Arc;

use evidence::{Entry, What};
use model::Event;
use model::sorted::{SortedMap, SortedSet};
use sim::digest::fingerprint;
use sim::{Confined, Randomness, World};
use tokio::sync::Notify;

use self::states::StateLog;
use self::steps::Hit;
use super::Simulation;
use super::drive::Workload;
use crate::faults::words;
use crate::fork::{Branch, Fork};
use crate::results::WORKLOAD_BEGINS;
use crate::results::branch::BranchResults;

/// A handle to the forks of one run.
#[derive(Clone)]
pub(super) struct Forks(Arc<Shared>);

struct Shared {
    state: Confined<State>,
    /// Wakes the workload's driver when it has a fault to begin.
    due: Notify,
}

#[derive(Default)]
struct State {
    /// Its forks are removed when they are due.
    branch: Branch,
    results: BranchResults,
    is_workload_running: bool,
    has_no_more_faults: bool,
    /// Left for the driver: a fork and its fault's words, and step faults that have hit.
    faults: Vec<(Fork, String)>,
    hits: Vec<Hit>,
    /// Messages since the last event that changed a node's state, as fingerprints.
    messages: SortedSet<u64>,
    /// What followed the last step fault, as fingerprints. Empty before the first.
    recovery: SortedSet<u64>,
    /// How often each application has taken each kind of step, by fingerprint.
    occurrences: SortedMap<u64, u32>,
    planted_checks: u64,
    states: StateLog,
}

impl Forks {
    pub(super) fn new(branch: &Branch) -> Forks {
        let state = Confined::new(State { branch: branch.clone(), ..State::default() });
        Forks(Arc::new(Shared { state, due: Notify::new() }))
    }

    /// Call it before the servers start.
    pub(super) fn watch_states(&self, world: &World) {
        let Branch { inspect_at, list_changes, list_messages, .. } = self.0.state.lock().branch;
        if list_messages {
            world.network().capture();
        }
        if inspect_at.is_some() || list_changes {
            let (forks, clock) = (self.clone(), world.clone());
            world.watch_states(move |node, partition, fields| {
                let State { branch, results, states, .. } = &mut *forks.0.state.lock();
                if branch.inspect_at.is_some() {
                    results.states.insert((node.clone(), partition), fields());
                }
                if list_changes {
                    states.publish(clock.now(), node, partition, fields());
                }
            });
        }
    }

    /// Takes the next trace event. Breaks if it ends the run.
    pub(super) fn observe(&self, entry: &Entry) -> ControlFlow<()> {
        let state = &mut *self.0.state.lock();
        if state.branch.until.is_some_and(|until| until < entry.time) {
            state.results.was_cut_short = true;
            return ControlFlow::Break(());
        }
        state.note(entry);
        let is_due = |fork: &mut Fork| match *fork {
            Fork::Reseed { event, .. } | Fork::NoMoreFaults { event } | Fork::Fault { event, .. } => {
                event == entry.index
            }
            Fork::Step { .. } => false,
        };
        if !state.branch.forks.is_empty() {
            let due: Vec<Fork> = state.branch.forks.extract_if(.., is_due).collect();
            due.into_iter().for_each(|fork| self.apply(state, fork));
        }
        ControlFlow::Continue(())
    }

    fn apply(&self, state: &mut State, fork: Fork) {
        match &fork {
            Fork::Reseed { seed, only, .. } => {
                let kinds = Randomness::ALL.into_iter().filter(|kind| only.is_none_or(|only| only == *kind));
                kinds.for_each(|kind| sim::reseed(kind, *seed));
            }
            Fork::NoMoreFaults { .. } => {
                state.has_no_more_faults = true;
                state.branch.forks.retain(|fork| !matches!(fork, Fork::Fault { .. } | Fork::Step { .. }));
            }
            Fork::Fault { words, .. } if state.is_workload_running => {
                state.faults.push((fork.clone(), words.clone()));
                self.0.due.notify_one();
            }
            Fork::Fault { .. } | Fork::Step { .. } => {
                state.fail(&fork, "a fault can be added only between the start and the end of the workload");
            }
        }
    }

    /// Waits until [`Forks::begin_faults`] has work.
    pub(super) async fn next_fault(&self) {
        self.0.due.notified().await;
    }

    /// Begins the faults of the forks that were due, and drops those of the scenario if a fork says so.
    pub(super) fn begin_faults(&self, simulation: &Simulation, workload: &mut Workload) {
        let (faults, hits) = {
            let state = &mut *self.0.state.lock();
            if state.has_no_more_faults {
                workload.faults.begin_no_more(simulation.world.now());
            }
            (std::mem::take(&mut state.faults), std::mem::take(&mut state.hits))
        };
        hits.into_iter().for_each(|hit| hit.follow_up(simulation, workload));
        for (fork, words) in faults {
            let (view, (words, lasts)) = (simulation.view(), words::without_length(&words));
            let fault = words::parse(&words, lasts, &simulation.scenario, &view, "");
            if let Err(error) = fault.and_then(|fault| workload.inject(fault, &view)) {
                self.0.state.lock().fail(&fork, &error);
            }
        }
    }

    pub(super) fn end_workload(&self) {
        self.0.state.lock().is_workload_running = false;
    }

    pub(super) fn finish(&self) -> BranchResults {
        let mut state = std::mem::take(&mut *self.0.state.lock());
        for fork in std::mem::take(&mut state.branch.forks) {
            let what = if matches!(fork, Fork::Step { .. }) {
                "the workload has no such step"
            } else {
                "the run has no such event"
            };
            state.fail(&fork, what);
        }
        state.results.unchecked_bugs = state.branch.plant.into_iter().filter(|&bug| !model::was_checked(bug)).collect();
        BranchResults { recovery: fingerprint(&state.recovery), changes: state.states.changes, ..state.results }
    }
}

impl State {
    fn note(&mut self, entry: &Entry) {
        let checks = model::planted_checks();
        if std::mem::replace(&mut self.planted_checks, checks) != checks {
            self.results.planted_checks.push(entry.index);
        }
        self.states.observe(entry);
        if let (Some(_), What::Witnessed(Event::BecameLeader { partition, .. })) = (self.branch.inspect_at, &entry.what)
        {
            self.results.states.remove(&(entry.node.clone(), *partition));
        }
        self.branch.inspect_at.take_if(|at| *at == entry.index);
        match &entry.what {
            What::Note { text } if text == WORKLOAD_BEGINS => self.is_workload_running = true,
            // These are measurements, which an idle node reports too.
            What::Witnessed(Event::Burden { .. } | Event::MemoryUsed { .. } | Event::StateMeasured { .. }) => return,
            _ => {}
        }
        self.messages.clear();
        if self.is_workload_running && !self.recovery.is_empty() {
            self.recovery.insert(match &entry.what {
                What::Witnessed(event) => fingerprint(&(&entry.node, discriminant(event))),
                what => fingerprint(&(&entry.node, discriminant(what))),
            });
        }
    }

    fn fail(&mut self, fork: &Fork, why: &str) {
        self.results.errors.push(format!("cannot fork at '{fork}': {why}"));
    }
}
