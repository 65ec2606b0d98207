//! A world: its nodes, its network, its time, and what scenarios do with them.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use crate::confined::Confined;
use evidence::{NodeName, What};
use madsim::runtime::{Handle, NodeHandle};
use model::{PartitionId, Planted, StateFields, Time, Timestamp, coverage};
use tokio::sync::watch;

use crate::buggify::Buggify;
use crate::clock::{Clock, Sleep};
use crate::digest::{Digest, NodeIndex, Recording};
use crate::heap::Heaps;
use crate::hooks::{DurabilityEvent, Hooks, Step, StepResult};
use crate::life::Life;
use crate::network::{Fabric, Network};
use crate::node::{Node, NodeState};
use crate::panics::PanicEnds;
use crate::run::{Keep, Observer, Outcome};
use crate::stalls::Stalls;
use crate::store::{StoreState, StoreTrouble};
use crate::streams::{Stream, Streams};
use crate::tasks::{TaskGroup, Tasks};
use crate::trace::Trace;

/// The world itself, as a node of the trace.
const WORLD: &str = "world";

/// One world, for the scenario that lives in it. Cheap to clone.
#[derive(Clone)]
pub struct World {
    core: Arc<Core>,
    network: Network,
}

/// Settings common to all nodes.
#[derive(Clone, Copy)]
pub(crate) struct Nodes {
    pub(crate) planted: Planted,
    pub(crate) buggify: bool,
    pub(crate) epoch: Timestamp,
    pub(crate) panic_ends: PanicEnds,
}

/// What everything in one world shares.
pub(crate) struct Core {
    seed: u64,
    pub(crate) planted: Planted,
    /// The true time at the start of the run.
    pub(crate) epoch: Confined<Timestamp>,
    pub(crate) buggify: Buggify,
    pub(crate) panic_ends: PanicEnds,
    pub(crate) streams: Streams,
    pub(crate) clock: Clock,
    pub(crate) digest: Digest,
    pub(crate) trace: Arc<Trace>,
    pub(crate) hooks: Hooks,
    pub(crate) audits: watch::Sender<()>,
    pub(crate) fabric: Fabric,
    pub(crate) store: Confined<StoreState>,
    pub(crate) madsim: Handle,
    /// Where tasks of the world itself run.
    keeper: NodeHandle,
    own_tasks: TaskGroup,
    /// In order of creation, without the world's own node.
    nodes: Confined<Vec<Arc<NodeState>>>,
    pub(crate) tasks: Tasks,
    pub(crate) has_guests: Confined<bool>,
}

impl World {
    pub(crate) fn new(core: Arc<Core>) -> World {
        let network = Network::new(core.fabric.clone());
        World { core, network }
    }

    pub fn seed(&self) -> u64 {
        self.core.seed
    }

    /// The node of this name. A missing one is created, powered on and without a process.
    ///
    /// Servers see the name as its address, or the last word if that is an IPv4 address: `client from 10.1.2.3`.
    pub fn node(&self, name: &str) -> Node {
        let nodes = &mut *self.core.nodes.lock();
        if let Some(state) = nodes.iter().find(|state| *state.name.0 == *name) {
            return Node::new(self.core.clone(), state.clone());
        }
        let index = self.core.fabric.add_machine(name);
        let state = Arc::new(NodeState::new(&self.core, index, name));
        nodes.push(state.clone());
        Node::new(self.core.clone(), state)
    }

    /// All nodes, in order of creation.
    pub fn nodes(&self) -> Vec<Node> {
        self.core.nodes.lock().iter().map(|state| Node::new(self.core.clone(), state.clone())).collect()
    }

    pub fn network(&self) -> &Network {
        &self.network
    }

    pub fn begin_store_trouble(&self, trouble: StoreTrouble) {
        self.core.store.lock().begin(trouble);
    }

    pub fn end_store_trouble(&self, trouble: StoreTrouble) {
        self.core.store.lock().end(trouble);
    }

    /// A random stream. The same label gives the same draws.
    pub fn stream(&self, label: &str) -> Stream {
        self.core.streams.stream(label)
    }

    /// World time since the run began.
    pub fn now(&self) -> Time {
        self.core.clock.now()
    }

    pub fn sleep(&self, duration: Duration) -> Sleep {
        self.core.clock.sleep(duration)
    }

    pub fn sleep_until(&self, deadline: Time) -> Sleep {
        self.core.clock.sleep_until(deadline)
    }

    /// Advances the true time to at least `now`, after the simulation was suspended. Each wall clock keeps its error.
    pub fn catch_up_with(&self, now: Timestamp) {
        let right = self.core.epoch.lock().0 + (self.now().0 / 1_000_000) as i64;
        self.set_time(Timestamp(right.max(now.0)));
    }

    /// Sets the true time, forwards or backwards. Each wall clock keeps its error.
    pub fn set_time(&self, now: Timestamp) {
        let epoch = &mut *self.core.epoch.lock();
        epoch.0 = now.0 - (self.now().0 / 1_000_000) as i64;
        self.nodes().iter().for_each(|node| node.set_epoch(*epoch));
    }

    /// Runs `future` beside the scenario, on no node.
    pub fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        self.core.spawn(future);
    }

    /// Writes an entry of the world's own into the trace: a fault that begins, a phase that is over.
    pub fn note(&self, what: What) {
        self.core.trace.write(NodeIndex(0), &NodeName(WORLD.into()), what);
    }

    /// Disables buggify sites and task stalls.
    pub fn stop_buggify(&self) {
        self.core.buggify.stop();
        self.core.tasks.stop_stalls();
    }

    /// From now on `hook` sees each write, sync and message just before it happens. It may inject faults, also into the
    /// node that takes the step.
    pub fn watch_steps(&self, hook: impl FnMut(NodeIndex, Step<'_>) -> StepResult + Send + 'static) {
        self.core.hooks.set_step(Box::new(hook));
    }

    /// From now on `hook` gets what processes pass to [`host::Host::publish_state`].
    pub fn watch_states(&self, hook: impl FnMut(&NodeName, PartitionId, &dyn Fn() -> StateFields) + Send + 'static) {
        self.core.hooks.set_state(Box::new(hook));
    }

    /// From now on `hook` is called when a process has reported a truncation, before it can append again.
    pub fn watch_truncations(&self, hook: impl FnMut(NodeIndex, PartitionId) + Send + 'static) {
        self.core.hooks.set_truncation(Box::new(hook));
    }

    /// From now on `hook` is called when a process has applied a new leader or in-sync set, before it acts on it.
    pub fn watch_partition_changes(&self, hook: impl FnMut(PartitionId) + Send + 'static) {
        self.core.hooks.set_partition(Box::new(hook));
    }

    /// From now on `hook` sees each [`DurabilityEvent`]. What it returns for a sync or a trace event is traced.
    pub fn watch_durability(&self, hook: impl FnMut(NodeIndex, DurabilityEvent<'_>) -> Option<What> + Send + 'static) {
        self.core.hooks.set_durability(Box::new(hook));
    }

    /// Completes [`host::Host::audit_requested`] in every process.
    pub fn request_audit(&self) {
        self.core.audits.send_replace(());
    }

    /// Resets the coverage counters, so that setup does not count.
    pub fn count_points_anew(&self) {
        coverage::begin();
    }

    /// Waits until the observer has asked the run to stop.
    pub async fn stopped(&self) {
        self.core.trace.stopped().await;
    }

    /// The heap use of this world's processes. The handle stays valid after the run.
    pub fn heaps(&self) -> Heaps {
        self.core.tasks.heaps().clone()
    }
}

impl Core {
    pub(crate) fn new(seed: u64, nodes: Nodes, keep: Keep, observer: Observer) -> Arc<Core> {
        let madsim = Handle::current();
        let keeper = madsim.create_node().name(WORLD).build();
        let clock = Clock::new(&keeper);
        let streams = Streams::new(seed);
        let digest = Digest::new(clock.clone(), keep.every_event);
        let trace = Arc::new(Trace::new(clock.clone(), digest.clone(), observer, keep.trace));
        let hooks = Hooks::default();
        let fabric = Fabric::new(clock.clone(), digest.clone(), hooks.clone(), streams.stream("network"));
        let world = fabric.add_machine(WORLD);
        assert_eq!(world, NodeIndex(0));
        let Nodes { planted, buggify, epoch, panic_ends } = nodes;
        let stalls = buggify.then(|| Stalls::new(streams.stream("stalls"))).flatten();
        let buggify = Buggify::new(buggify, streams);
        let tasks = Tasks::new(clock.clone(), streams.stream("tasks"), stalls);
        let own_tasks = tasks.begin(&keeper, WORLD, Life::begin(), None);
        Arc::new(Core {
            seed,
            planted,
            epoch: Confined::new(epoch),
            buggify,
            panic_ends,
            store: StoreState::new(streams.stream("object store")),
            streams,
            clock,
            digest,
            trace,
            hooks,
            audits: watch::Sender::new(()),
            fabric,
            madsim,
            keeper,
            own_tasks,
            nodes: Confined::default(),
            tasks,
            has_guests: Confined::default(),
        })
    }

    pub(crate) fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(self.own_tasks, Box::pin(future));
    }

    /// Collects the outcome of a finished run.
    pub(crate) fn take_outcome(&self) -> Outcome<()> {
        let mut nodes = vec![WORLD.to_owned()];
        nodes.extend(self.nodes.lock().iter().map(|state| state.name.0.to_string()));
        Outcome {
            seed: self.seed,
            value: (),
            digest: self.digest.value(),
            events: self.digest.events(),
            world_time: self.clock.now(),
            tally: self.digest.tally(self.tasks.polls(), &nodes),
            entries: self.trace.take_entries(),
            points: coverage::end(),
            recording: self.digest.take_recording().map(|records| Recording { nodes, records }),
        }
    }

    /// Kills all tasks; madsim drops them a moment later.
    pub(crate) fn end(&self) {
        self.hooks.clear();
        for state in self.nodes.lock().iter() {
            state.end(&self.madsim);
        }
        self.madsim.kill(self.keeper.id());
        self.forget_waits();
    }

    /// Drops all waiters, to break reference cycles between the world and its tasks.
    pub(crate) fn forget_waits(&self) {
        self.fabric.clear();
        self.clock.clear();
        self.tasks.forget_poll();
    }
}
