//! A run whose servers are real processes.
//!
//! The clients, the network and the faults stay simulated, and the simulation keeps to real time. Each server node runs
//! a [`Relay`] between the simulated network and its process, instead of the broker. There is no trace of the brokers,
//! so `metadata` asks them for leaders and in-sync sets. `limits` says what such a run cannot do or check.

#[doc(hidden)]
mod limits;
mod metadata;

use std::sync::Arc;
use std::time::Duration;

use evidence::{Entry, NodeName};
use futures_util::future::BoxFuture;
use server::Config;
use sim::{Node, SimHost, World};
use tokio::sync::watch;

pub(crate) use self::limits::{adapt, impossible_fault};
pub use self::limits::{check, possible_part};
use self::metadata::Metadata;

/// The port of a node's controller listener on the simulated network.
pub const CONTROLLER_PORT: u16 = 9093;

/// Connects server nodes to real processes. The gateway implements it, because this crate has no sockets or processes.
pub trait Relay: Send + Sync {
    /// Keeps the simulation to real time. Ends only if the run cannot go on, with the reason.
    fn keep_pace(self: Arc<Self>, world: World) -> BoxFuture<'static, String>;

    /// Starts the process of a node, and carries its connections until it exits. It shuts down when `stop` is true.
    fn serve(
        self: Arc<Self>,
        host: SimHost,
        config: Config,
        stop: watch::Receiver<bool>,
    ) -> BoxFuture<'static, Result<(), String>>;

    /// Takes the next trace event, to crash, pause or resume a process with its node.
    fn observe(&self, entry: &Entry);

    /// Fills the disk of a node, or gives it space again.
    fn set_disk_full(&self, _node: &str, _is_full: bool) {}

    /// A sentence for each node whose data a power loss has missed.
    fn missed_power_losses(&self) -> Vec<String> {
        Vec::new()
    }
}

/// What the runner needs to know of a kind of broker.
#[derive(Clone, Debug)]
pub struct Profile {
    /// Such as `Apache Kafka`.
    pub name: String,
    /// The flags that select it, for the command that runs the scenario again.
    pub flags: String,
    /// How long a process may take until it listens.
    pub start_time: Duration,
    /// How much longer than our broker it may take to notice a failure. It is added to each time limit.
    pub failure_detection: Duration,
}

/// The servers of one run.
#[derive(Clone)]
pub struct RealCluster {
    pub(crate) profile: Profile,
    pub(crate) relay: Arc<dyn Relay>,
    metadata: Metadata,
}

impl RealCluster {
    pub fn new(profile: Profile, relay: Arc<dyn Relay>) -> RealCluster {
        RealCluster { profile, relay, metadata: Metadata::default() }
    }

    pub(crate) fn start_server(&self, node: &Node, config: Config, stop: watch::Receiver<bool>) {
        let cluster = self.clone();
        node.start(move |host| {
            let serve = cluster.relay.clone().serve(host.clone(), config.clone(), stop.clone());
            let follow = cluster.metadata.clone().follow(host, config.clone());
            async move {
                tokio::select! {
                    biased;
                    result = serve => result,
                    never = follow => match never {},
                }
            }
        });
    }

    /// Whether the current process of this node has responded to a request.
    pub(crate) fn has_responded(&self, node: &str) -> bool {
        self.metadata.has_responded(node)
    }

    /// Why these nodes have not converged, if they have not.
    pub(crate) fn stall(&self, nodes: &[NodeName]) -> Option<String> {
        self.metadata.stall(nodes)
    }
}
