//! Observes every trace event of a run: updates the cluster view, checks the invariants and notes reach points.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use evidence::{Entry, NodeName, OperatorStep, What};
use invariants::{Violation, Watch};
use model::remote::RemoteEvent;
use model::{Time, TopicId};
use scenarios::{ChangeKind, Spec};
use sim::Confined;

use super::{Clients, Options};
use crate::cluster;
use crate::cluster::claims;
use crate::faults::{restore_only_copies, spare_last_copies};
use crate::nodes::{Nodes, stored_logs};
use crate::real::RealCluster;
use crate::results::WORKLOAD_BEGINS;
use crate::results::reach::Reached;
use crate::view::ClusterView;
use crate::workload::surges::Surges;

/// A handle to the observer of one run. The simulator feeds it, and the steps of the run query it.
#[derive(Clone)]
pub(super) struct Monitor(Arc<Confined<State>>);

struct State {
    view: ClusterView,
    surges: Surges,
    /// Invariants that the scenario expects or allows to be violated: they do not end the run.
    tolerated: Vec<String>,
    /// No violation ends the run.
    to_the_end: bool,
    last_backup: Time,
    last_upload: Time,
    /// A fault or an administrative change may make an application fail.
    is_disturbed: bool,
    /// None once the run has ended.
    observations: Option<Observations>,
}

/// What the monitor found in the trace.
pub(super) struct Observations {
    pub(super) invariants: Watch,
    pub(super) reached: Reached,
    /// The violation that ended the run.
    pub(super) violation: Option<Violation>,
    /// Processes that stopped with an error which no fault explains, a sentence each.
    pub(super) unexpected_stops: Vec<String>,
    /// The event of the first of them.
    pub(super) first_stop: Option<u64>,
    /// For each restored backup: when it was taken, and when it was restored.
    pub(super) restores: Vec<(Time, Time)>,
}

impl Monitor {
    pub(super) fn new(scenario: &Spec, options: &Options, clients: Clients, real: Option<&RealCluster>) -> Monitor {
        let mut expectations =
            if real.is_some() { claims::expectations(scenario) } else { claims::traced_expectations(scenario) };
        if let Clients::Simulated(..) = clients {
            // The scenario's own consumers all have this level.
            expectations.claims.isolation = evidence::Isolation::ReadCommitted;
        }
        let mut invariants = match clients {
            _ if real.is_some() => Watch::of_real_cluster(expectations),
            Clients::Simulated(..) if scenario.applications.is_empty() => Watch::new(expectations),
            Clients::Simulated(..) | Clients::External { .. } => Watch::with_external_clients(expectations),
        };
        if scenario.changes.iter().any(|change| matches!(change.kind, ChangeKind::RunProgram(_))) {
            invariants.expect_programs();
        }
        if let Some(replicas) = scenario.claims.min_insync_replicas {
            invariants.require_in_sync(replicas as usize);
        }
        if scenario.quorum_may_roll_back() {
            invariants.allow_quorum_rollback();
        }
        if scenario.end_txn_may_be_late() {
            invariants.allow_late_end_txn();
        }
        // Requests of other clients can change the settings, and the real machine can hold them up.
        if matches!(clients, Clients::Simulated(..)) && scenario.applications.is_empty() {
            invariants.expect_timeouts(cluster::timeouts_of(scenario));
        }
        if scenario.cluster.buggify {
            invariants.expect_rare_paths();
        }
        if matches!(clients, Clients::Simulated(..)) && scenario.operator_faults().next().is_none() {
            let plans = cluster::plans_of(scenario);
            invariants.expect_voters(plans.iter().flat_map(|plan| &plan.config.voters).map(|voter| voter.id).collect());
        }
        let observations = Observations {
            invariants,
            reached: Reached::default(),
            violation: None,
            unexpected_stops: Vec::new(),
            first_stop: None,
            restores: Vec::new(),
        };
        Monitor(Arc::new(Confined::new(State {
            view: ClusterView::default(),
            surges: Surges::new(&scenario.traffic),
            tolerated: scenario.expect.tolerated().cloned().collect(),
            to_the_end: options.to_the_end,
            last_backup: Time::ZERO,
            last_upload: Time::ZERO,
            is_disturbed: scenario.cluster.buggify || !scenario.changes.is_empty(),
            observations: Some(observations),
        })))
    }

    /// Takes the next trace event. Breaks if it ends the run.
    pub(super) fn observe(&self, entry: &Entry) -> ControlFlow<()> {
        let State { view, surges, tolerated, to_the_end, last_backup, last_upload, is_disturbed, observations } =
            &mut *self.0.lock();
        let transitions = view.observe(entry);
        surges.observe(entry, &transitions);
        let Some(observations) = observations else { return ControlFlow::Continue(()) };
        observations.reached.observe(entry, &transitions);
        match &entry.what {
            What::Note { text } if text == WORKLOAD_BEGINS => observations.reached.begin(),
            What::Note { .. } if matches!(entry.what.remote_event(), Some(RemoteEvent::Stored { .. })) => {
                *last_upload = entry.time
            }
            What::Operator(OperatorStep::BackupTaken) => *last_backup = entry.time,
            What::Operator(OperatorStep::BackupRestored) => observations.restores.push((*last_backup, entry.time)),
            What::FaultBegan { .. } => *is_disturbed = true,
            What::NodeStopped { error: Some(error) } => {
                // No fault excuses a panic.
                let is_excused = !error.starts_with(sim::PANICKED)
                    && !error.starts_with(sim::UNSUPPORTED)
                    && (*is_disturbed && NodeName::is_of_application(&entry.node.0)
                        || observations.invariants.excuses_stop(&entry.node));
                let stop = format!("{} stopped unexpectedly: {error}", entry.node);
                // A node that is restarted may fail in the same way each time.
                if !is_excused && !observations.unexpected_stops.contains(&stop) {
                    observations.unexpected_stops.push(stop);
                    observations.first_stop.get_or_insert(entry.index);
                }
            }
            _ => {}
        }
        match observations.invariants.observe(entry) {
            Some(violation) if !*to_the_end && !tolerated.iter().any(|name| name == violation.promise) => {
                observations.violation = Some(violation);
                ControlFlow::Break(())
            }
            _ if observations.invariants.must_end() => ControlFlow::Break(()),
            Some(_) | None => ControlFlow::Continue(()),
        }
    }

    /// From now on, the files of a partition are checked after each truncation.
    pub(super) fn watch_truncations(&self, nodes: &Nodes) {
        let (monitor, servers) = (self.clone(), nodes.clone());
        nodes.world.watch_truncations(move |node, partition| {
            // The lock is released first: what is recorded comes back to the monitor.
            let name = monitor.0.lock().view.name(partition);
            if let Some(name) = name {
                stored_logs::record_truncated(&servers, node, &name);
            }
        });
    }

    /// From now on, a fault that damages writes follows the in-sync sets.
    pub(super) fn watch_in_sync_sets(&self, nodes: &Nodes) {
        let (monitor, servers) = (self.clone(), nodes.clone());
        nodes.world.watch_partition_changes(move |partition| {
            let is_any_lying = servers.servers().any(|member| servers.node(member).disk().is_lying());
            if !is_any_lying && !monitor.0.lock().view.has_seen_bad_write() {
                return;
            }
            let view = monitor.view();
            if let Some(name) = view.name(partition)
                && let Some(state) = view.partition(&name)
            {
                spare_last_copies(&name, state, &servers);
                restore_only_copies(&name, state, &servers, &view);
            }
        });
    }

    /// A copy of the cluster view, since acting on it produces trace events that update the original.
    pub(super) fn view(&self) -> ClusterView {
        self.0.lock().view.clone()
    }

    /// When the object store has last got an object.
    pub(super) fn last_upload(&self) -> Time {
        self.0.lock().last_upload
    }

    pub(super) fn surges(&self) -> Surges {
        self.0.lock().surges.clone()
    }

    pub(super) fn name_topic(&self, name: &str, id: TopicId) {
        let state = &mut *self.0.lock();
        state.view.name_topic(name, id);
        if let Some(observations) = &mut state.observations {
            observations.invariants.name_topic(name, id);
        }
    }

    /// Announces a fault whose effects may come before its trace event.
    pub(super) fn expect_fault(&self) {
        self.0.lock().is_disturbed = true;
    }

    /// Announces a disk error that may stop the node before the trace has the fault.
    pub(super) fn expect_disk_error(&self, node: &str) {
        if let Some(observations) = &mut self.0.lock().observations {
            observations.invariants.expect_disk_failure(&NodeName(node.into()));
        }
    }

    /// Whether the nodes that must recover have converged.
    pub(super) fn has_converged(&self) -> bool {
        self.0.lock().observations.as_ref().is_none_or(|observations| observations.invariants.stalls().is_empty())
    }

    /// Whether everything has converged but the partitions of this topic.
    pub(super) fn has_converged_except(&self, topic: &str) -> bool {
        self.0.lock().observations.iter().flat_map(|all| all.invariants.stalls()).all(|stall| stall.contains(topic))
    }

    pub(super) fn orphaned_transactions(&self) -> Vec<(String, model::Offset)> {
        self.0
            .lock()
            .observations
            .as_ref()
            .map_or(Vec::new(), |observations| observations.invariants.orphaned_transactions())
    }

    pub(super) fn partitions_awaiting_election(&self) -> Vec<(String, i32)> {
        let state = self.0.lock();
        state.observations.iter().flat_map(|all| all.invariants.partitions_awaiting_election()).collect()
    }

    pub(super) fn has_leader_on_replaced_disk(&self, topic: &str) -> bool {
        self.0.lock().observations.iter().any(|all| all.invariants.has_leader_on_replaced_disk(topic))
    }

    /// The current id of each topic.
    pub(super) fn topics(&self) -> BTreeMap<String, TopicId> {
        let state = self.0.lock();
        state.observations.as_ref().map(|observations| observations.invariants.topics_by_name()).unwrap_or_default()
    }

    /// Ends the checks and returns their results.
    ///
    /// # Panics
    /// If it is called twice for one run.
    pub(super) fn finish(self) -> Observations {
        let observations = self.0.lock().observations.take();
        observations.unwrap_or_else(|| panic!("the monitor of a run was finished twice"))
    }
}
