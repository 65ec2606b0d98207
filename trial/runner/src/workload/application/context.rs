//! What an application can use of its simulated machine.

use std::cell::RefCell;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use client::{ClientConfig, Producer, ProducerConfig};
use evidence::{Annotation, NodeName};
use host::Host;
use model::{Endpoint, Time};
use parking_lot::Mutex;
use serde::Serialize;
use sim::{ProcessId, SimDisk, SimHost};

use super::observed::kind_of;
use super::{TcpListener, TcpStream};
use crate::nodes::{ClientStatus, Life};

/// The machine of an application: its disk, clock and network, and the way to the cluster. Cheap to clone.
#[derive(Clone)]
pub struct Context {
    client: ClientConfig,
    host: SimHost,
    workload_ends: Arc<Mutex<Time>>,
    status: ClientStatus,
}

thread_local! {
    /// The running applications of the run on this thread.
    static RUNNING: RefCell<Vec<(Option<ProcessId>, Context)>> = const { RefCell::new(Vec::new()) };
}

/// Ends [`Context::make_current`].
pub(super) struct Current(Option<ProcessId>);

impl Drop for Current {
    fn drop(&mut self) {
        RUNNING.with_borrow_mut(|running| running.retain(|(process, _)| *process != self.0));
    }
}

impl Context {
    pub(super) fn new(
        client: ClientConfig,
        host: SimHost,
        workload_ends: Arc<Mutex<Time>>,
        status: ClientStatus,
    ) -> Context {
        Context { client, host, workload_ends, status }
    }

    pub(super) fn make_current(&self) -> Current {
        RUNNING.with_borrow_mut(|running| running.push((ProcessId::current(), self.clone())));
        Current(ProcessId::current())
    }

    /// The context of the calling task, for code that is not given one. None outside a simulated application.
    pub fn current() -> Option<Context> {
        let process = ProcessId::current();
        RUNNING.with_borrow(|running| running.iter().find(|(own, _)| *own == process).map(|(_, own)| own.clone()))
    }

    /// `billing`, or `billing.2` for the second of several instances.
    pub fn name(&self) -> &str {
        self.host.name().trim_start_matches(NodeName::APPLICATION)
    }

    /// The whole machine, for clocks and for the constructors of the client.
    pub fn host(&self) -> &SimHost {
        &self.host
    }

    /// It outlives the process. A power loss keeps what was synced, and any part of the rest.
    pub fn disk(&self) -> &SimDisk {
        self.host.disk()
    }

    /// The cluster's addresses alone, for the client settings that the application ships with.
    pub fn bootstrap(&self) -> Vec<Endpoint> {
        self.client.bootstrap.clone()
    }

    /// The cluster's addresses, with timeouts of a few seconds. For your own, use [`bootstrap`](Self::bootstrap).
    pub fn client_config(&self) -> ClientConfig {
        self.client.clone()
    }

    /// A producer with the default settings, on top of [`client_config`](Self::client_config).
    pub fn producer(&self) -> Producer<SimHost> {
        Producer::new(self.host.clone(), ProducerConfig::new(self.client_config()))
    }

    /// Whether the scenario's time is up. Code that generates load should then stop, so that the rest can drain.
    pub fn is_workload_over(&self) -> bool {
        *self.workload_ends.lock() <= self.host.world_time()
    }

    /// Completes when the process is asked to stop, as by SIGTERM: by a `restart` fault, and at the end of the run. The
    /// process then has ten seconds to return before it is killed. After a fault it restarts, whatever it returns.
    ///
    /// The first call stands for installing a signal handler. Until then, a request to stop kills the process at once.
    pub fn stop_requested(&self) -> impl Future<Output = ()> + Send + 'static + use<> {
        self.status.reach(Life::Ready);
        let status = self.status.clone();
        async move { status.stopping().await }
    }

    /// The same as a flag. This call also stands for installing a signal handler.
    pub fn is_stop_requested(&self) -> bool {
        self.status.reach(Life::Ready);
        self.status.life() == Life::Stopping
    }

    /// As `tokio::time::sleep`, but exact to the microsecond.
    pub async fn sleep(&self, duration: Duration) {
        self.host.sleep(duration).await;
    }

    /// As `tokio::time::timeout`.
    ///
    /// # Errors
    /// `TimedOut` if `future` takes longer than `limit`.
    pub async fn timeout<T>(&self, limit: Duration, future: impl Future<Output = T> + Send) -> io::Result<T> {
        host::timeout(&self.host, limit, future).await.map_err(|_| io::ErrorKind::TimedOut.into())
    }

    /// Runs a task until it ends or the process does.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.host.spawn_detached(task);
    }

    /// 64 bits that depend on the seed.
    pub fn random(&self) -> u64 {
        self.host.entropy()
    }

    /// Accepts connections from other applications.
    ///
    /// # Errors
    /// `AddrInUse` if the port is taken.
    pub async fn listen(&self, port: u16) -> io::Result<TcpListener> {
        self.host.listen(&Endpoint::new(self.host.name(), port)).await.map(TcpListener)
    }

    /// Connects to the application with this [name](Self::name).
    ///
    /// # Errors
    /// `NotFound` for an unknown name, `ConnectionRefused` if nothing listens, and `TimedOut` after two minutes.
    pub async fn connect(&self, application: &str, port: u16) -> io::Result<TcpStream> {
        let endpoint = Endpoint::new(format!("{}{application}", NodeName::APPLICATION), port);
        self.host.connect(&endpoint).await.map(TcpStream::new)
    }

    /// Adds an event to the trace. Invariants get it from [`Observed::events`](super::Observed::events), by its type.
    ///
    /// # Panics
    /// If the event has no JSON form.
    pub fn emit<T: Serialize + 'static>(&self, event: T) {
        let kind = kind_of::<T>().to_owned();
        let json = serde_json::to_string(&event).unwrap_or_else(|error| panic!("cannot emit {kind}: {error}"));
        self.host.note(Annotation::Emitted { kind, json }.into());
    }
}
