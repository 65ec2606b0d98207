//! The `Host` of a simulated process.

use std::fmt::Debug;
use std::future::Future;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::confined::Confined;
use evidence::audit::Audit;
use evidence::{Annotation, NodeName, What};
use host::{ObjectStore, OnSendError, SentRecord};
use model::remote::{RemoteEvent, StoreSettings};
use model::sorted::SortedSet;
use model::{Endpoint, Event, PartitionId, Planted, ProducerId, StateFields, Time, Timestamp};

use crate::digest::{Kind, NodeIndex};
use crate::disk::SimDisk;
use crate::guest::Environment;
use crate::hooks::DurabilityEvent;
use crate::life::Life;
use crate::network::{SimConnection, SimListener};
use crate::store::SimStore;
use crate::streams::Stream;
use crate::tasks::{Body, TaskGroup};
use crate::wall_clock::WallClock;
use crate::world::Core;

/// A simulated node as one of its processes sees it. Cheap to clone.
#[derive(Clone)]
pub struct SimHost(pub(crate) Arc<Process>);

/// One process, from its start to its end.
pub(crate) struct Process {
    pub(crate) core: Arc<Core>,
    pub(crate) node: NodeIndex,
    pub(crate) name: NodeName,
    pub(crate) disk: SimDisk,
    pub(crate) life: Life,
    pub(crate) crew: TaskGroup,
    pub(crate) origin: Duration,
    pub(crate) wall_clock: Arc<Confined<WallClock>>,
    pub(crate) entropy: Confined<Stream>,
    /// The keys and requests whose last response from a coordinator was an error.
    pub(crate) refused: Confined<SortedSet<(String, &'static str)>>,
    /// Set if the process runs the user's code.
    pub(crate) guest: OnceLock<Arc<Environment>>,
}

impl SimHost {
    pub(crate) fn new(process: Process) -> SimHost {
        process.core.hooks.durability(process.node, DurabilityEvent::Started);
        SimHost(Arc::new(process))
    }

    /// The name of the node.
    pub fn name(&self) -> &str {
        &self.0.name.0
    }

    /// World time, for recording client histories. A real node could not know it.
    pub fn world_time(&self) -> Time {
        self.0.core.clock.now()
    }

    fn spawn_boxed(&self, mut body: Body) {
        if self.0.life.is_on() {
            if let Some(guest) = self.0.guest.get() {
                body = Box::pin(guest.task(body));
            }
            self.0.core.digest.event(Kind::Spawned, self.0.node, 0, 0);
            self.0.core.tasks.spawn(self.0.crew, body);
        }
    }

    /// Writes an entry of this node into the trace.
    pub fn note(&self, what: What) {
        if self.0.life.is_on() {
            self.0.core.trace.write(self.0.node, &self.0.name, what);
        }
    }
}

impl host::Host for SimHost {
    type Disk = SimDisk;
    type Listener = SimListener;
    type Connection = SimConnection;

    fn disk(&self) -> &SimDisk {
        &self.0.disk
    }

    async fn listen(&self, endpoint: &Endpoint) -> io::Result<SimListener> {
        if !self.0.life.is_on() {
            return Err(io::ErrorKind::NotConnected.into());
        }
        self.0.core.fabric.listen(self.0.node, endpoint)
    }

    async fn connect(&self, endpoint: &Endpoint) -> io::Result<SimConnection> {
        let mut connection = self.0.core.fabric.connect(self.0.node, endpoint).await?;
        connection.set_tap(self.0.guest.get().and_then(|guest| guest.tap(endpoint)));
        connection.set_interceptor(self.0.guest.get().and_then(|guest| guest.clients()?.intercept(endpoint)));
        Ok(connection)
    }

    /// A world has one store, whatever the settings say.
    fn open_store(&self, _settings: &StoreSettings) -> Result<Arc<dyn ObjectStore>, String> {
        let Process { core, node, name, .. } = &*self.0;
        Ok(Arc::new(SimStore { core: core.clone(), node: *node, name: name.clone() }))
    }

    fn now(&self) -> Time {
        self.0.core.clock.now() + self.0.origin
    }

    fn wall_clock(&self) -> Timestamp {
        self.0.wall_clock.lock().read(self.0.core.clock.now())
    }

    fn sleep_until(&self, deadline: Time) -> impl Future<Output = ()> + Send {
        let deadline = Time(deadline.0.saturating_sub(self.0.origin.as_nanos() as u64));
        self.0.core.digest.event(Kind::Waited, self.0.node, deadline.0, 0);
        self.0.core.clock.wait_until(deadline)
    }

    fn spawn_detached(&self, future: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(Box::pin(future));
    }

    /// A simulated disk never blocks a thread, so this is an ordinary task.
    fn spawn_on_disk(&self, _path: &str, future: impl Future<Output = ()> + Send + 'static) {
        self.spawn_detached(future);
    }

    fn entropy(&self) -> u64 {
        let bits = self.0.entropy.lock().bits();
        self.0.core.digest.event(Kind::Entropy, self.0.node, bits, 0);
        bits
    }

    fn witness(&self, event: Event) {
        if !self.0.life.is_on() {
            return;
        }
        let truncated = match event {
            Event::Truncated { partition, from, to } if to < from => Some(partition),
            Event::Recovered { partition, cut_bytes: 1.., .. } => Some(partition),
            _ => None,
        };
        let changed = if let Event::PartitionChanged { partition, .. } = event { Some(partition) } else { None };
        let finding = self.0.core.hooks.durability(self.0.node, DurabilityEvent::Witnessed(&event));
        self.note(What::Witnessed(event));
        if let Some(finding) = finding {
            self.note(finding);
        }
        if let Some(partition) = truncated.filter(|_| self.0.life.is_on()) {
            self.0.core.hooks.truncation(self.0.node, partition);
        }
        if let Some(partition) = changed {
            self.0.core.hooks.partition_changed(partition);
        }
    }

    fn witness_remote(&self, event: RemoteEvent) {
        self.note(Annotation::Remote(event).into());
    }

    fn witness_repair(&self, partition: model::PartitionId, offsets: std::ops::Range<model::Offset>) {
        self.note(Audit::BatchesRepaired { partition, start: offsets.start, end: offsets.end }.into());
    }

    fn witness_response(&self, key: &str, request: &'static str, error: Option<&dyn Debug>) {
        let (key, request) = (key.to_owned(), request.trim_end_matches("Request"));
        let refused = &mut *self.0.refused.lock();
        if let Some(error) = error {
            refused.insert((key.clone(), request));
            self.note(Audit::Refused { key, request: request.into(), error: format!("{error:?}") }.into());
        } else if let Some((key, _)) = refused.take(&(key, request)) {
            self.note(Audit::Accepted { key, request: request.into() }.into());
        }
    }

    fn witness_rebalance_wait(&self, group: &str, waited: Duration) {
        self.note(Audit::WaitedInRebalance { group: group.into(), nanos: waited.as_nanos() as u64 }.into());
    }

    fn witness_coordinator_full(&self, key: &str) {
        self.note(Audit::CoordinatorFull { key: key.into() }.into());
    }

    fn witness_end_txn(&self, producer: ProducerId, is_commit: bool, is_done: bool) {
        self.note(Audit::EndTxn { producer, is_commit, is_done }.into());
    }

    fn witness_send(&self, record: SentRecord<'_>) -> Option<OnSendError> {
        Some(self.0.guest.get()?.clients()?.witness_send(record))
    }

    fn audit_requested(&self) -> impl Future<Output = ()> + Send {
        let mut audits = self.0.core.audits.subscribe();
        async move {
            let _the_world_outlives_its_processes = audits.changed().await;
        }
    }

    fn buggify(&self, site: &'static str, chance: f64) -> bool {
        self.0.life.is_on() && self.0.core.buggify.fires(site, chance)
    }

    fn publish_state(&self, partition: PartitionId, state: &dyn Fn() -> StateFields) {
        if self.0.life.is_on() {
            self.0.core.hooks.state(&self.0.name, partition, state);
        }
    }

    fn planted(&self) -> Planted {
        self.0.core.planted
    }
}
