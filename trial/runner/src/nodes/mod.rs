//! The simulated machines of a run, and what faults can do to them. [`Nodes::heal`] undoes it.
//!
//! A node is addressed by its index in [`Nodes`], called `member`.

mod client_status;
pub(crate) mod disk_use;
pub(crate) mod durability;
pub(crate) mod leaks;
mod log_files;
pub(crate) mod log_samples;
mod scaling;
pub(crate) mod stored_logs;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use evidence::{Action, Recorder};
use host::Disk as _;
use model::sorted::SortedMap;
use model::{BrokerId, Time};
use parking_lot::Mutex;
use scenarios::{ConfigValue, LogDir, PartitionName, Range, Spec};
use server::Config;
use sim::{LinkSettings, Links, Node, NodeIndex, Operation, SimHost, World};
use tokio::sync::watch;

pub use self::client_status::ClientStatus;
pub(crate) use self::client_status::Life;
use self::scaling::Scaling;
use crate::cluster::{self, Plan};
use crate::real::RealCluster;
use crate::view::ClusterView;

/// Well above the time for which a leader takes a silent voter for a live one.
const SILENT_VOTER_MAX: Duration = Duration::from_secs(5);

/// A voter that has caught up needs this long to store that it votes again.
const VOTER_SYNC_MAX: Duration = Duration::from_secs(1);

/// How long an application may take to stop before it is killed, as in `trial test`.
pub(crate) const GRACE_PERIOD: Duration = Duration::from_secs(10);

/// The capacity of a disk that no fault has filled.
const DISK_CAPACITY: u64 = 1 << 40;

/// All nodes of a run: brokers, controllers, then clients. A clone acts on the same nodes, but must not change links.
#[derive(Clone)]
pub struct Nodes {
    pub world: World,
    members: Vec<Member>,
    roles: Vec<Role>,
    /// By member.
    racks: Vec<Option<String>>,
    /// Of the links between racks, while no fault raises it.
    latencies: Arc<SortedMap<(NodeIndex, NodeIndex), Range>>,
    /// What a power loss leaves of the writes that a server has not synced.
    pub(crate) survivors: sim::Survivors,
    scalings: Vec<Scaling>,
    /// Changes to links, in the order in which they came.
    overlays: Vec<(u32, Overlay)>,
    next_overlay: u32,
    /// When the disk of a log was last replaced.
    reset_logs: Arc<Mutex<SortedMap<(usize, PartitionName), Time>>>,
    /// When `damaged_file` last changed a segment of each log.
    damaged_segments: Arc<Mutex<SortedMap<(usize, PartitionName), Time>>>,
    /// The one voter that may lose its quorum state, and when a fault was last allowed to take it.
    voter_without_state: Option<(usize, Time)>,
    /// When an administrator first asks to remove a voter.
    pub(crate) first_voter_removal: Option<Time>,
    /// The reassignments of the scenario, whether or not they have begun.
    pub(crate) reassignments: Vec<scenarios::Reassign>,
    /// None if the servers are simulated.
    pub(crate) real: Option<RealCluster>,
}

#[derive(Clone)]
struct Member {
    node: Node,
    /// Requests a controlled shutdown. Only servers listen.
    stop: watch::Sender<bool>,
    /// Unused for servers.
    status: ClientStatus,
    /// What a server starts with.
    config: Option<Arc<Mutex<Config>>>,
    /// The damage limits apply to its disk.
    is_protected: bool,
    /// The operator keeps it down: nothing else starts it.
    is_held: Arc<AtomicBool>,
    /// The same for an instance beyond the current scale of its workload.
    is_unwanted: Arc<AtomicBool>,
    /// A fault that has not ended keeps it down.
    is_kept_down: Arc<AtomicBool>,
    /// Starts an instance that exists only for a `scale` fault.
    spare: Option<Start>,
}

type Start = Arc<dyn Fn(&Node) + Send + Sync>;

/// A node's role in the scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    Broker(BrokerId),
    Controller(BrokerId),
    /// See [`Role::client`].
    Client(u64),
    /// The node through which external clients connect.
    Gateway,
}

impl Role {
    /// Of each instance of the workload with this name, such as `producer 2`.
    pub(crate) fn client(workload: &str) -> Role {
        Role::Client(sim::digest::fingerprint(workload))
    }

    pub(crate) fn is_client(self) -> bool {
        matches!(self, Role::Client(_) | Role::Gateway)
    }

    pub(crate) fn is_broker(self) -> bool {
        matches!(self, Role::Broker(_))
    }

    pub(crate) fn is_node(self, id: BrokerId) -> bool {
        matches!(self, Role::Broker(own) | Role::Controller(own) if own == id)
    }
}

/// A change to some links.
#[derive(Clone)]
pub(crate) struct Overlay {
    pub(crate) links: Vec<(NodeIndex, NodeIndex)>,
    /// Whole network cards, for a bandwidth.
    pub(crate) cards: Vec<NodeIndex>,
    pub(crate) change: LinkChange,
}

#[derive(Clone, Copy)]
pub(crate) enum LinkChange {
    Latency {
        min: Duration,
        max: Duration,
    },
    Loss(f64),
    /// Bytes a second.
    Bandwidth(u64),
}

impl Nodes {
    pub fn new(world: World) -> Nodes {
        Nodes {
            world,
            members: Vec::new(),
            roles: Vec::new(),
            racks: Vec::new(),
            latencies: Arc::default(),
            survivors: sim::Survivors::Random,
            scalings: Vec::new(),
            overlays: Vec::new(),
            next_overlay: 0,
            reset_logs: Arc::default(),
            damaged_segments: Arc::default(),
            voter_without_state: None,
            first_voter_removal: None,
            reassignments: Vec::new(),
            real: None,
        }
    }

    /// Starts a broker or a controller.
    pub fn start_server(&mut self, plan: &Plan) {
        let member = self.add_server(plan);
        self.start_if_down(member);
    }

    /// Adds a broker or a controller that is not started yet.
    pub(crate) fn add_server(&mut self, plan: &Plan) -> usize {
        let node = self.world.node(&plan.name);
        let role = if plan.config.is_broker { Role::Broker(plan.id) } else { Role::Controller(plan.id) };
        let stop = watch::Sender::new(false);
        let config = Arc::new(Mutex::new(plan.config.clone()));
        self.add(role, node, stop, ClientStatus::default());
        if let Some(member) = self.members.last_mut() {
            member.config = Some(config);
        }
        self.members.len() - 1
    }

    /// Starts a client that runs `program` from the beginning each time its node starts.
    pub fn start_client<F, P>(&mut self, role: Role, name: &str, status: ClientStatus, program: F)
    where
        F: Fn(SimHost) -> P + Send + Sync + 'static,
        P: Future<Output = Result<(), String>> + Send + 'static,
    {
        let node = self.world.node(name);
        node.start(program);
        self.add(role, node, watch::Sender::new(false), status);
    }

    /// Adds a client that only a `scale` fault starts.
    pub(crate) fn add_spare_client<F, P>(&mut self, role: Role, name: &str, status: ClientStatus, program: F)
    where
        F: Fn(SimHost) -> P + Send + Sync + 'static,
        P: Future<Output = Result<(), String>> + Send + 'static,
    {
        self.add(role, self.world.node(name), watch::Sender::new(false), status);
        let (Some(member), program) = (self.members.last_mut(), Arc::new(program)) else { return };
        member.is_unwanted.store(true, Ordering::Relaxed);
        member.spare = Some(Arc::new(move |node| {
            let program = program.clone();
            node.start(move |host| program(host));
        }));
    }

    fn add(&mut self, role: Role, node: Node, stop: watch::Sender<bool>, status: ClientStatus) {
        let (config, is_held, is_unwanted, is_kept_down, spare) = Default::default();
        self.members.push(Member {
            node,
            stop,
            status,
            config,
            is_protected: true,
            is_held,
            is_unwanted,
            is_kept_down,
            spare,
        });
        self.roles.push(role);
        self.racks.push(None);
    }

    /// By member. Servers come first.
    pub(crate) fn racks(&self) -> &[Option<String>] {
        &self.racks
    }

    pub(crate) fn racks_of_servers(&self) -> &[Option<String>] {
        &self.racks[..self.servers().count()]
    }

    pub(crate) fn set_rack(&mut self, member: usize, rack: Option<&str>) {
        self.racks[member] = rack.map(String::from);
    }

    /// Sets the latency between racks, once all nodes are there.
    pub(crate) fn connect_racks(&mut self, scenario: &Spec) {
        let placed =
            || self.members.iter().zip(&self.racks).filter_map(|(one, rack)| Some((one.node.index(), rack.as_ref()?)));
        let latencies = placed().flat_map(|(from, here)| {
            placed().filter_map(move |(to, there)| Some(((from, to), scenario.rack_latency(here, there)?)))
        });
        self.latencies = Arc::new(latencies.collect());
        self.latencies.keys().for_each(|link| self.set_link(link));
    }

    pub(crate) fn life(&self, member: usize) -> Life {
        self.members[member].status.life()
    }

    pub fn roles(&self) -> &[Role] {
        &self.roles
    }

    /// What a client last reported to be waiting for.
    pub(crate) fn waiting_for(&self, member: usize) -> Option<String> {
        let Member { node, status, .. } = &self.members[member];
        Some(format!("{}: {}", node.name(), status.0.lock().waiting_for.clone()?))
    }

    /// The broker id of a node; none for other roles.
    pub(crate) fn broker(&self, member: usize) -> Option<BrokerId> {
        match self.roles[member] {
            Role::Broker(id) => Some(id),
            Role::Controller(_) | Role::Client(_) | Role::Gateway => None,
        }
    }

    /// The index of this broker.
    pub(crate) fn member_of(&self, broker: BrokerId) -> Option<usize> {
        self.roles.iter().position(|role| *role == Role::Broker(broker))
    }

    /// Where a server keeps the log of a partition.
    pub(crate) fn log_directory(&self, member: usize, partition: &PartitionName) -> String {
        let roots = self.log_dirs(member);
        let places = || roots.iter().map(|root| format!("{root}/{}-{}", partition.topic, partition.index));
        let disk = self.node(member).disk();
        // The copy that a move has made is the log only once the other one is gone.
        let is_copy = |place: &String| disk.look().open(&format!("{place}/partition.future")).is_ok();
        let found = places().rev().filter(|place| disk.has_directory(place)).min_by_key(is_copy);
        found.or_else(|| places().next()).unwrap_or_default()
    }

    /// The log directories of a server.
    pub(crate) fn log_dirs(&self, member: usize) -> Vec<String> {
        self.members[member].config.as_ref().map_or_else(Vec::new, |config| config.lock().log_directories.clone())
    }

    /// The log directory that a fault means.
    pub(crate) fn log_dir(&self, member: usize, named: &LogDir) -> String {
        match named {
            LogDir::Number(number) => {
                let place = usize::try_from(*number).unwrap_or(usize::MAX).saturating_sub(1);
                self.log_dirs(member).get(place).cloned().unwrap_or_default()
            }
            LogDir::Of(partition) => {
                let log = self.log_directory(member, partition);
                log.rsplit_once('/').map_or_else(String::new, |(root, _)| root.to_owned())
            }
        }
    }

    /// Whether this node may lose its metadata log and its vote. A quorum of three or more can tolerate that for one
    /// voter at a time. Damage may go unnoticed, so another voter has its turn only after this one was wiped and has
    /// caught up. After the voters have changed, no voter may, nor just before three voters become two.
    pub(crate) fn may_lose_quorum_state(&mut self, member: usize, view: &ClusterView) -> bool {
        let Some(config) = &self.members[member].config else { return true };
        let config = config.lock();
        if config.is_controller() {
            let is_removal_near = self.first_voter_removal.is_some_and(|at| at < self.world.now() + SILENT_VOTER_MAX);
            let are_enough = 3 + usize::from(is_removal_near) <= config.voters.len() && !view.have_voters_changed();
            let now = self.world.now();
            let has_recovered = |voter: usize, since: Time| {
                let refetched = view.refetched_metadata_at(self.node(voter).name());
                self.node(voter).is_running() && refetched.is_some_and(|at| since < at && at + VOTER_SYNC_MAX < now)
            };
            let may = are_enough
                && self.voter_without_state.is_none_or(|(voter, since)| voter == member || has_recovered(voter, since));
            if may {
                self.voter_without_state = Some((member, now));
            }
            may
        } else {
            !config.may_join_quorum
        }
    }

    /// Brokers and controllers.
    pub(crate) fn servers(&self) -> impl Iterator<Item = usize> + Send + use<'_> {
        (0..self.roles.len()).filter(|&member| !self.roles[member].is_client())
    }

    /// The configuration that a server will start with.
    ///
    /// # Panics
    /// If the member is a client.
    pub(crate) fn config(&self, member: usize) -> Config {
        let Member { node, config, .. } = &self.members[member];
        config.as_ref().map_or_else(|| panic!("{} is no server", node.name()), |config| config.lock().clone())
    }

    /// Changes the configuration that a server will start with.
    pub(crate) fn edit(&self, member: usize, change: impl FnOnce(&mut Config)) {
        if let Some(config) = &self.members[member].config {
            change(&mut config.lock());
        }
    }

    /// Sets keys of the configuration that it will start with.
    pub(crate) fn configure(&self, member: usize, with: &BTreeMap<String, ConfigValue>) {
        if let Some(config) = &self.members[member].config {
            with.iter().for_each(|(key, value)| cluster::set(&mut config.lock(), key, value));
        }
    }

    /// Whether the damage limits apply to its disk.
    pub(crate) fn is_protected(&self, member: usize) -> bool {
        self.members[member].is_protected
    }

    /// This log is no copy until it has caught up with a leader, even if the metadata lists its broker as in sync.
    pub(crate) fn mark_log_reset(&self, member: usize, partition: PartitionName) {
        self.reset_logs.lock().insert((member, partition), self.world.now());
    }

    pub(crate) fn log_reset_at(&self, member: usize, partition: &PartitionName) -> Option<Time> {
        self.reset_logs.lock().get(&(member, partition.clone())).copied()
    }

    pub(crate) fn mark_segment_damaged(&self, member: usize, partition: PartitionName) {
        self.damaged_segments.lock().insert((member, partition), self.world.now());
    }

    pub(crate) fn segment_damaged_at(&self, member: usize, partition: &PartitionName) -> Option<Time> {
        self.damaged_segments.lock().get(&(member, partition.clone())).copied()
    }

    /// For faults with `atlas = "off"`, which may destroy the last copy.
    pub(crate) fn unprotect(&mut self, member: usize) {
        self.members[member].is_protected = false;
    }

    pub(crate) fn node(&self, member: usize) -> &Node {
        &self.members[member].node
    }

    pub(crate) fn indexes(&self, members: &[usize]) -> Vec<NodeIndex> {
        members.iter().map(|&member| self.node(member).index()).collect()
    }

    /// Whether a process runs there and is not paused.
    pub fn is_up(&self, member: usize) -> bool {
        self.node(member).is_running() && !self.node(member).is_paused()
    }

    /// Whether a process runs there, paused or not.
    pub fn is_running(&self, member: usize) -> bool {
        self.node(member).is_running()
    }

    pub(crate) fn is_application(&self, member: usize) -> bool {
        evidence::NodeName::is_of_application(self.node(member).name())
    }

    pub fn crash(&self, member: usize, recorder: &Recorder) {
        self.record_client_crash(member, recorder);
        self.members[member].node.crash();
    }

    pub(crate) fn power_loss(&self, member: usize, recorder: &Recorder) {
        self.record_client_crash(member, recorder);
        let survivors = if self.roles[member].is_client() { sim::Survivors::Random } else { self.survivors };
        self.members[member].node.power_loss_with(survivors);
    }

    pub(crate) fn request_record(&self, producer: usize) {
        self.members[producer].status.request_record();
    }

    /// Requests a controlled shutdown. A client that has none crashes.
    pub(crate) fn stop(&self, member: usize, recorder: &Recorder) {
        if !self.roles[member].is_client() {
            self.members[member].stop.send_replace(true);
        } else if self.life(member) == Life::Killable {
            self.crash(member, recorder);
        } else {
            self.members[member].status.reach(Life::Stopping);
            if self.is_application(member) {
                self.kill_after(GRACE_PERIOD, member);
            }
        }
    }

    fn kill_after(&self, time: Duration, member: usize) {
        let (node, waiting) = (self.node(member).clone(), self.world.sleep(time));
        let process = node.process();
        self.world.spawn(async move {
            waiting.await;
            if node.process() == process {
                node.crash();
            }
        });
    }

    /// Starts a node that is down, unless the operator holds it or another fault keeps it down.
    pub(crate) fn start_if_down(&self, member: usize) {
        let Member { node, stop, config, status, spare, .. } = &self.members[member];
        if node.is_running() || self.is_held(member) || self.is_kept_down(member) {
            return;
        }
        stop.send_replace(false);
        status.restart();
        if let Some(start) = spare {
            return start(node);
        }
        // The last program on a server may have been an offline command.
        let Some(config) = config else { return node.restart() };
        let config = config.lock().clone();
        match &self.real {
            Some(real) => real.start_server(node, config, stop.subscribe()),
            None => sim_server::start_server(node, config, stop.subscribe()),
        }
    }

    /// From now on [`Nodes::start_if_down`] leaves this member down.
    pub(crate) fn hold(&self, member: usize) {
        self.members[member].is_held.store(true, Ordering::Relaxed);
    }

    pub(crate) fn release(&self, member: usize) {
        self.members[member].is_held.store(false, Ordering::Relaxed);
    }

    /// Names all the members that faults keep down from now on.
    pub(crate) fn keep_down(&self, members: &[usize]) {
        for (member, Member { is_kept_down, .. }) in self.members.iter().enumerate() {
            is_kept_down.store(members.contains(&member), Ordering::Relaxed);
        }
    }

    pub(crate) fn is_kept_down(&self, member: usize) -> bool {
        self.members[member].is_kept_down.load(Ordering::Relaxed)
    }

    pub(crate) fn is_held(&self, member: usize) -> bool {
        let Member { is_held, is_unwanted, .. } = &self.members[member];
        is_held.load(Ordering::Relaxed) || is_unwanted.load(Ordering::Relaxed)
    }

    /// Records a client's crash in the history. Call it before the crash, which drops the client's process number.
    fn record_client_crash(&self, member: usize, recorder: &Recorder) {
        if let Some(process) = self.members[member].status.0.lock().process.take() {
            recorder.notice(self.world.now(), process, Action::Crash);
        }
    }

    /// Changes links until [`Nodes::remove`].
    pub(crate) fn overlay(&mut self, overlay: Overlay) -> u32 {
        let id = self.next_overlay;
        self.next_overlay += 1;
        self.overlays.push((id, overlay.clone()));
        self.set_links(&overlay);
        id
    }

    pub(crate) fn remove(&mut self, id: u32) {
        if let Some(place) = self.overlays.iter().position(|(known, _)| *known == id) {
            let (_, overlay) = self.overlays.remove(place);
            self.set_links(&overlay);
        }
    }

    /// Each link and card of a change as the changes in force make it. The worst of each kind counts.
    fn set_links(&self, changed: &Overlay) {
        for card in &changed.cards {
            let in_force = self.overlays.iter().filter(|(_, overlay)| overlay.cards.contains(card));
            let limits = in_force.filter_map(|(_, overlay)| match overlay.change {
                LinkChange::Bandwidth(rate) => Some(rate),
                LinkChange::Latency { .. } | LinkChange::Loss(_) => None,
            });
            self.world.network().set_card(*card, limits.min());
        }
        changed.links.iter().for_each(|link| self.set_link(link));
    }

    fn set_link(&self, link: &(NodeIndex, NodeIndex)) {
        let (mut settings, mut latency) = (LinkSettings::LOCAL, (Duration::ZERO, Duration::ZERO));
        let of_racks = self.latencies.get(link).map(|range| LinkChange::Latency { min: range.from, max: range.to });
        let in_force = self.overlays.iter().filter(|(_, overlay)| overlay.links.contains(link));
        for change in in_force.map(|(_, overlay)| overlay.change).chain(of_racks) {
            match change {
                LinkChange::Latency { min, max } => {
                    latency = latency.max((min, (max - min) / 2));
                    (settings.latency_min, settings.latency_mean_extra) = latency;
                    settings.tail_chance = 0.0;
                }
                LinkChange::Loss(loss) => settings.loss = settings.loss.max(loss),
                LinkChange::Bandwidth(rate) => settings.bandwidth = Some(settings.bandwidth.unwrap_or(rate).min(rate)),
            }
        }
        self.world.network().set_links(&Links::one_way(&[link.0], &[link.1]), settings);
    }

    /// Not a byte more can be written to the disk of a node.
    pub(crate) fn fill_disk(&self, member: usize) {
        self.node(member).disk().fill();
        self.real.iter().for_each(|real| real.relay.set_disk_full(self.node(member).name(), true));
    }

    /// Whether it has reserved space for a full disk. Without it, it could not even append metadata.
    pub(crate) fn has_reserve(&self, member: usize) -> bool {
        let disk = self.node(member).disk().look();
        self.log_dirs(member).iter().all(|directory| disk.open(&format!("{directory}/.reserve")).is_ok())
    }

    pub(crate) fn free_disk(&self, member: usize) {
        self.node(member).disk().set_capacity(DISK_CAPACITY);
        self.node(member).disk().lift_limits();
        self.real.iter().for_each(|real| real.relay.set_disk_full(self.node(member).name(), false));
    }

    pub(crate) fn reset_clock(&self, member: usize) {
        self.node(member).set_clock_drift(0);
        self.node(member).set_clock_offset(0);
    }

    /// Ends all disk faults, and undoes the corruption on protected disks.
    pub(crate) fn repair_disks(&self) {
        let servers = self.roles.iter().enumerate().filter(|(_, role)| !role.is_client());
        for (member, _) in servers {
            let disk = self.node(member).disk();
            [Operation::Read, Operation::Write, Operation::Sync]
                .iter()
                .for_each(|&operation| disk.fail_no_more(operation));
            disk.come_back();
            disk.go_on();
            disk.set_slowness(1);
            disk.tell_the_truth();
            if self.is_protected(member) {
                disk.undo_damage();
            }
        }
    }

    /// Reattaches the disks of failed log directories.
    pub(crate) fn restore_disks(&self) {
        let servers = self.roles.iter().enumerate().filter(|(_, role)| !role.is_client());
        servers.for_each(|(member, _)| self.node(member).disk().come_back());
    }

    /// A broker uses a failed log directory again only after a restart.
    pub(crate) fn crash_brokers_with_failed_directory(&self, view: &ClusterView) {
        for member in &self.members {
            if view.has_lost_directory(member.node.name()) && member.node.is_running() {
                member.node.crash();
            }
        }
    }

    /// Ends all network, clock and disk-space faults, resumes paused nodes, and starts the servers that are down.
    pub(crate) fn heal(&mut self) {
        self.world.network().lift_all();
        self.keep_down(&[]);
        while let Some((id, _)) = self.overlays.first() {
            self.remove(*id);
        }
        for (member, role) in self.roles.iter().enumerate() {
            let node = self.node(member);
            self.reset_clock(member);
            node.resume();
            if !role.is_client() {
                self.free_disk(member);
                self.start_if_down(member);
            }
        }
    }
}
