//! Step 2: runs the clients, the administrative changes and the faults of a scenario.

use std::sync::Arc;

use evidence::{Order, What};
use model::Time;
use scenarios::Fault;

use super::setup::ReadyCluster;
use super::{Simulation, probes};
use crate::cluster;
use crate::faults::Faults;
use crate::faults::operator::Operator;
use crate::nodes::{Nodes, disk_use, durability, leaks, log_samples};
use crate::results::WORKLOAD_BEGINS;
use crate::view::ClusterView;
use crate::workload::admin_log::{self, AdminLog};
use crate::workload::changes::Changes;
use crate::workload::clients::{Readers, Running, Starter};
use crate::workload::phases::Windows;
use crate::workload::streams::StreamsGroups;
use crate::workload::written::Written;
use crate::workload::{WorkloadContext, log_dir_moves};

/// A cluster under its workload and its faults.
pub struct Workload {
    pub nodes: Nodes,
    pub faults: Faults,
    pub(super) operator: Operator,
    pub(super) changes: Changes,
    /// It numbers the orders of a run, so there is only one.
    pub(super) admin_log: AdminLog,
    pub context: WorkloadContext,
    /// Those that have not finished.
    pub(super) clients: Vec<Running>,
    /// What the servers held before the workload.
    pub(super) levels: leaks::Levels,
    start: Time,
    end: Time,
}

impl Workload {
    /// Starts the clients and the changes, and schedules the faults. This is the scenario's time zero.
    pub fn start(simulation: &mut Simulation, cluster: ReadyCluster) -> Workload {
        let Simulation { world, scenario, recorder, monitor, progress, triggers, code, applications, .. } = simulation;
        let ReadyCluster { mut nodes, bootstrap, topics } = cluster;
        let (start, end) = (world.now(), world.now() + scenario.length());
        world.count_points_anew();
        world.note(What::Note { text: WORKLOAD_BEGINS.into() });
        monitor.watch_truncations(&nodes);
        monitor.watch_in_sync_sets(&nodes);
        durability::watch(&nodes);
        log_samples::start(&nodes, scenario.length());

        let log = AdminLog::new(world, recorder);
        log.completed(log.requested(Order::Configure { settings: cluster::configuration(scenario) }));
        for topic in &scenario.topics {
            log.completed(log.requested(admin_log::create_topic(topic, scenario)));
        }
        // The trace of a real cluster does not show when a replica on a new disk begins to lead.
        let simulated = nodes.real.is_none().then(|| monitor.clone());
        let has_unnoticed_loss =
            Arc::new(move |topic: &str| simulated.iter().any(|monitor| monitor.has_leader_on_replaced_disk(topic)));
        let changes = Changes::start(world, scenario, start, &bootstrap, &log, has_unnoticed_loss);
        log_dir_moves::start(world, scenario, start, &bootstrap, &changes);
        nodes.first_voter_removal = changes.voter_removals.iter().min().copied();
        nodes.reassignments.extend(scenario.changes.iter().filter_map(|change| match &change.kind {
            scenarios::ChangeKind::Reassign(reassign) => Some(reassign.clone()),
            _ => None,
        }));
        let levels = leaks::levels(&nodes);
        let (monitor, surges) = (monitor.clone(), monitor.surges());
        let operator = Operator::new(move || monitor.view(), &log, &bootstrap);
        let windows = Windows::new(scenario, start, world);
        let mut faults = Faults::new(
            &scenario.all_faults(),
            &windows,
            &nodes,
            recorder.clone(),
            operator.clone(),
            triggers.clone(),
            surges.clone(),
        );
        if !scenario.applications.is_empty() {
            faults.aim_at(applications.wire.clone(), scenario);
        }

        let groups = scenario.cluster.node_config().groups;
        let context = WorkloadContext {
            consumer_silence: groups.consumer_session_timeout.saturating_sub(groups.consumer_heartbeat_interval),
            may_groups_expire: scenario.cluster.config.keys().any(|key| key.starts_with("offsets.retention.")),
            bootstrap,
            recorder: recorder.clone(),
            topics: Arc::new(topics),
            grown: changes.grown.clone(),
            probes: Arc::default(),
            written: Written::new(scenario),
            surges,
            streams: StreamsGroups::new(scenario),
            applications: applications.clone(),
            compacted: Arc::new(scenarios::internal::topics_with(scenario, "cleanup.policy", "compact")),
            lasting_topic: scenario.topics.iter().map(|topic| topic.name.clone()).find(|name| {
                scenario.changes.iter().all(|change| !change.loses_topic() || change.topic() != Some(name))
            }),
            session_timeout: cluster::session_timeout(scenario),
        };
        let mut starter = Starter {
            nodes: &mut nodes,
            scenario,
            context: &context,
            windows: &windows,
            code,
            readers: Readers::default(),
            sleepers: Vec::new(),
        };
        let clients = starter.start_all();
        let Starter { readers, sleepers, .. } = starter;
        nodes.connect_racks(scenario);
        if scenario.cluster.is_like_kafka() {
            // Linux keeps writes in memory for 30 s, so a lucky seed would be a wrong prediction.
            nodes.survivors = sim::Survivors::Names;
        }
        if nodes.real.is_none() {
            probes::start(world, scenario, &context, end);
        }
        if scenario.expect.levels_off {
            world.spawn(disk_use::measure(nodes.clone(), scenario.length()));
        }
        sleepers.into_iter().for_each(|sleeper| faults.add_sleeper(sleeper, &nodes));
        (progress.workload, progress.readers) = (Some((start, end)), readers);
        Workload { nodes, faults, operator, changes, context, clients, levels, admin_log: log, start, end }
    }

    /// Injects each fault when it is due, until the scenario's time is up.
    pub(super) async fn run(&mut self, simulation: &Simulation) {
        let forks = &simulation.forks;
        forks.watch_steps(simulation, &self.nodes);
        loop {
            tokio::select! {
                biased;
                () = forks.next_fault() => {}
                () = self.next_fault() => {}
            }
            forks.begin_faults(simulation, self);
            if self.step(simulation).is_none() {
                return forks.end_workload();
            }
        }
    }

    /// Postpones the end of the workload. Clients still stop at their planned times.
    pub(super) fn last_until(&mut self, end: Time) {
        self.end = self.end.max(end);
    }

    /// Waits until a fault is due to begin or end, or the scenario's time is up.
    pub async fn next_fault(&mut self) {
        self.faults.next(self.end, &self.nodes.world).await;
    }

    /// Begins and ends the faults that are due. Returns the view that selected their targets, or none if time is up.
    pub fn step(&mut self, simulation: &Simulation) -> Option<ClusterView> {
        if self.end <= simulation.world.now() {
            return None;
        }
        let view = simulation.monitor.view();
        self.faults.step(&mut self.nodes, &view);
        Some(view)
    }

    /// Begins a fault that is not in the scenario. See [`Faults::begin_now`].
    pub fn inject(&mut self, fault: Fault, view: &ClusterView) -> Result<u32, String> {
        self.faults.begin_now(fault, &mut self.nodes, view)
    }

    /// Ends the workload before the scenario's time is up.
    pub fn end_now(&mut self, simulation: &mut Simulation) {
        self.end = simulation.world.now();
        simulation.progress.workload = Some((self.start, self.end));
    }
}
