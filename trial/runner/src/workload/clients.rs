//! Starts and finishes the workloads of a scenario, of whatever kind. Each instance runs on a node of its own.

use std::sync::Arc;
use std::time::Duration;

use evidence::internal::Note;
use futures_util::future::LocalBoxFuture;
use invariants::Clue;
use model::Time;
use model::sorted::SortedSet;
use parking_lot::Mutex;
use scenarios::{ReadFrom, Sleep, Spec};
use sim::{SimHost, Stream};

use super::WorkloadContext;
use super::application::UserCode;
use super::consumer::EndOffsets;
use super::phases::{Windows, draw};
use crate::nodes::{ClientStatus, Nodes, Role};

/// How long a producer's last records, or an administrative change, may take after the faults are healed.
pub(crate) const IN_FLIGHT_MAX: Duration = Duration::from_secs(30);

/// How long a client may take to read every record.
pub(crate) const READING_MAX: Duration = Duration::from_secs(120);

/// The running clients of one kind.
pub(super) trait Kind: Sized + 'static {
    const FINISHES: Stage;

    fn start(starter: &mut Starter<'_>) -> Self;

    /// Lets the clients complete their work, and stops them.
    async fn finish(self, run: &Finishing<'_>) -> Result<(), Unfinished>;
}

/// The stages of the recovery after the faults.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The faults are healed, though some nodes may be left broken.
    Healed,
    /// The whole cluster has converged.
    Converged,
    /// Nothing is written any more, and the end offsets are known.
    Read,
}

/// A sentence about work that was not completed, and where `trial why` should look.
pub(crate) struct Unfinished(pub(crate) String, pub(crate) Option<Clue>);

/// A [`Kind`] without its type.
pub(crate) struct Running {
    pub(crate) stage: Stage,
    pub(crate) finish: Box<Finish>,
}

type Finish = dyn for<'a> FnOnce(&'a Finishing<'a>) -> LocalBoxFuture<'a, Result<(), Unfinished>>;
pub(super) type Start = fn(&mut Starter<'_>) -> Running;

pub(super) fn start<K: Kind>(starter: &mut Starter<'_>) -> Running {
    let clients = K::start(starter);
    Running { stage: K::FINISHES, finish: Box::new(move |run| Box::pin(clients.finish(run))) }
}

/// Every process of the history that a consumer was, or a group of them.
pub(crate) type Processes = Arc<Mutex<SortedSet<u64>>>;

/// The history processes of the consumers.
#[derive(Default)]
pub(crate) struct Readers {
    /// Of each consumer, or group of them, that is to read everything.
    pub(crate) of_all: Vec<Processes>,
    /// Of every consumer, or group of them.
    pub(crate) any: Vec<Processes>,
}

/// A consumer that the scenario pauses.
pub(crate) struct SleepingConsumer {
    pub(crate) member: usize,
    pub(crate) sleep: Sleep,
    /// When it starts to consume.
    pub(crate) from: Time,
}

/// What a kind needs to start, and what it reports to the run.
pub(crate) struct Starter<'a> {
    pub(crate) nodes: &'a mut Nodes,
    pub(crate) scenario: &'a Spec,
    pub(crate) context: &'a WorkloadContext,
    pub(crate) windows: &'a Windows,
    pub(crate) code: &'a UserCode,
    pub(crate) readers: Readers,
    pub(crate) sleepers: Vec<SleepingConsumer>,
}

/// One client of a table.
pub(super) struct Instance {
    /// The index of the table among those of its kind.
    pub(super) table: usize,
    pub(super) name: String,
    role: Role,
    pub(super) rack: Option<String>,
    /// Only a `scale` fault starts it.
    is_spare: bool,
    pub(super) from: Time,
    /// The end of its `for`, or else of its phase.
    pub(super) to: Option<Time>,
    pub(super) stream: Stream,
    pub(super) status: ClientStatus,
}

impl Starter<'_> {
    pub(crate) fn start_all(&mut self) -> Vec<Running> {
        super::KINDS.iter().map(|start| start(self)).collect()
    }

    /// The instances of all tables of a kind, in the order of the file.
    pub(super) fn instances(&self, kind: &str) -> Vec<Instance> {
        let mut instances = Vec::new();
        for (table, workload) in self.scenario.workloads().filter(|workload| workload.kind == kind).enumerate() {
            let (window, role) = (self.windows.of(workload.during.as_deref()), Role::client(&workload.name));
            let count = self.scenario.instances_max(&workload);
            for copy in 1..=count {
                let name = if count == 1 { workload.name.clone() } else { format!("{}.{copy}", workload.name) };
                let mut stream = self.nodes.world.stream(&format!("workload/{name}"));
                let from = window.begin + workload.starts.map_or(Duration::ZERO, |starts| draw(starts, &mut stream));
                let to = workload.lasts.map(|lasts| from + draw(lasts, &mut stream));
                let to = to.or(workload.during.is_some().then_some(window.end));
                let (rack, is_spare) =
                    (self.scenario.client_rack(kind, table, copy).map(String::from), workload.count < copy);
                instances.push(Instance {
                    table,
                    name,
                    role,
                    rack,
                    is_spare,
                    from,
                    to,
                    stream,
                    status: ClientStatus::default(),
                });
            }
        }
        instances
    }

    /// Runs `program` each time the instance's node starts. Returns the node's index.
    pub(super) fn launch<F, P>(&mut self, instance: Instance, program: F) -> usize
    where
        F: Fn(SimHost) -> P + Send + Sync + 'static,
        P: Future<Output = Result<(), String>> + Send + 'static,
    {
        let (Instance { role, name, status, rack, is_spare, .. }, member) = (instance, self.nodes.roles().len());
        if is_spare {
            self.nodes.add_spare_client(role, &name, status, program);
        } else {
            self.nodes.start_client(role, &name, status, program);
        }
        self.nodes.set_rack(member, rack.as_deref());
        member
    }

    /// Tells the ledger what an instance is to read.
    pub(super) fn declare_reader(
        &self,
        instance: &Instance,
        group: Option<&String>,
        topics: &[String],
        from: ReadFrom,
    ) {
        // A consumer without a group always resets to the earliest offset.
        let resets_to_latest = group.is_some() && from == ReadFrom::Latest;
        self.context.recorder.note(Note::Consumer {
            client: instance.name.clone(),
            group: group.cloned(),
            topics: topics.to_vec(),
            resets_to_latest,
            starts_at_latest: from == ReadFrom::Latest,
        });
    }

    /// Tells the ledger how much of a transaction's length is no wait for the cluster.
    pub(super) fn declare_work(&self, instance: &Instance, works: Option<scenarios::Range>) {
        if let Some(works) = works {
            self.context.recorder.note(Note::Works { client: instance.name.clone(), ns: works.to.as_nanos() as u64 });
        }
    }

    pub(super) fn workload_ends(&self) -> Time {
        self.windows.whole().end
    }
}

/// What a kind needs to finish.
pub(crate) struct Finishing<'a> {
    pub(crate) nodes: &'a Nodes,
    pub(crate) scenario: &'a Spec,
    pub(crate) context: &'a WorkloadContext,
    /// Known in [`Stage::Read`].
    pub(crate) ends: EndOffsets,
}

impl Finishing<'_> {
    /// What holds up those of these clients that still run, in parentheses.
    pub(super) fn waiting_for(&self, members: &[usize]) -> String {
        let running = members.iter().filter(|&&member| self.nodes.is_running(member));
        let details: Vec<String> = running.filter_map(|&member| self.nodes.waiting_for(member)).collect();
        if details.is_empty() { String::new() } else { format!(" ({})", details.join("; ")) }
    }

    /// Waits until these clients have exited. False if some have not in time.
    pub(super) async fn wait_for(&self, members: &[usize], wait_max: Duration) -> bool {
        self.wait_until(|| !members.iter().any(|&member| self.nodes.is_running(member)), wait_max).await
    }

    pub(super) async fn wait_until(&self, is_done: impl Fn() -> bool, wait_max: Duration) -> bool {
        let world = &self.nodes.world;
        let deadline = world.now() + wait_max;
        while !is_done() && world.now() < deadline {
            world.sleep(Duration::from_millis(100)).await;
        }
        is_done()
    }

    pub(super) fn kill(&self, members: &[usize]) {
        for &member in members.iter().filter(|&&member| self.nodes.is_running(member)) {
            self.nodes.crash(member, &self.context.recorder);
        }
    }

    /// For clients that faults cannot select, which are not among the run's [`Nodes`].
    pub(super) async fn end_tasks(&self, tasks: &[sim::Node]) {
        self.wait_until(|| !tasks.iter().any(sim::Node::is_running), IN_FLIGHT_MAX).await;
        tasks.iter().for_each(sim::Node::crash);
    }
}
