//! Runs a scenario on real broker processes (`--on`). `docs/internals/real-clusters.md` has the design.
//!
//! ```text
//!  simulated client ─▶ simulated network ─▶ relay of node 2 ─TCP─▶ process 2
//!                             ▲                                        │ connect(), redirected by the tracer
//!                             └──────────── relay of node 2 ◀─TCP─ route
//! ```
//! | module | contains |
//! |---|---|
//! | `broker`, `template` | the file that describes a broker; the configuration and the commands of a node |
//! | `addresses`, `sockets` | the ports; real sockets for simulated tasks |
//! | `machine` | the process and the disk of a node |
//! | `cluster` | the relays, and the ticks that keep the simulation to real time |
#![allow(clippy::disallowed_methods, reason = "the servers are real processes with real files")]

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod addresses;
mod broker;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod cluster;
#[cfg(not(all(target_os = "linux", target_arch = "x86_64")))]
#[path = "unsupported.rs"]
mod cluster;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod machine;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod sockets;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod template;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};

use miette::miette;
use parking_lot::Mutex;
use runner::files::write_file;
use runner::real::RealCluster;
use runner::{Finished, Options, Runner};
use scenarios::Spec;

pub use runner::real::Profile;

#[doc(hidden)]
pub use self::broker::Description;
pub use self::broker::{Broker, On, Property};
use self::cluster::Cluster;

/// The clusters of this process. None after [`interrupt`].
static CLUSTERS: Mutex<Option<Vec<Weak<Cluster>>>> = Mutex::new(Some(Vec::new()));

/// The output and the configuration of each server, by their paths in a report.
#[derive(Debug, Default)]
pub struct Logs(Vec<(PathBuf, Vec<u8>)>);

/// The first reason why a run cannot go on. It is a problem of the setup, and no verdict on the broker.
#[derive(Clone, Default)]
struct Failure(Arc<OnceLock<String>>);

/// The servers of one run. Dropping it kills them.
pub(crate) struct OpenCluster {
    cluster: Arc<Cluster>,
    pub(crate) servers: RealCluster,
}

/// Runs a scenario on processes of `broker`, in real time.
///
/// # Errors
/// If the scenario is impossible there, or a process cannot be started.
pub fn run(broker: &Broker, scenario: &Spec, seed: u64, options: &Options) -> miette::Result<(Finished, Logs)> {
    runner::real::check(scenario, &options.source)?;
    let cluster = OpenCluster::new(broker, scenario, &[])?;
    let finished = Runner::new(scenario).options(options).on(cluster.servers.clone()).run(seed);
    Ok((finished, cluster.close()?))
}

/// Kills the servers of all runs and removes their files. Those runs, and all later ones, end with an error.
pub fn interrupt() {
    // The lock is kept, so that a second caller returns no earlier than the first.
    let mut clusters = CLUSTERS.lock();
    clusters.take().iter().flatten().filter_map(Weak::upgrade).for_each(|cluster| drop(cluster.close()));
}

impl OpenCluster {
    /// The brokers advertise the addresses of `gateway`, if it has any.
    pub(crate) fn new(broker: &Broker, scenario: &Spec, gateway: &[SocketAddr]) -> miette::Result<OpenCluster> {
        let mut clusters = CLUSTERS.lock();
        let clusters = clusters.as_mut().ok_or_else(|| miette!("the run was interrupted"))?;
        let cluster = Cluster::open(broker, scenario, gateway);
        let cluster = Arc::new(cluster.map_err(|error| miette!("cannot set up a real cluster: {error}"))?);
        clusters.retain(|known| 0 < known.strong_count());
        clusters.push(Arc::downgrade(&cluster));
        Ok(OpenCluster { servers: RealCluster::new(broker.profile(), cluster.clone()), cluster })
    }

    pub(crate) fn close(self) -> miette::Result<Logs> {
        self.cluster.close().map_err(|reason| miette!("{reason}"))
    }
}

impl Drop for OpenCluster {
    fn drop(&mut self) {
        let _it_was_closed_before = self.cluster.close();
    }
}

impl Logs {
    /// Writes a folder for each server into `folder`.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn write(&self, folder: &Path) -> miette::Result<()> {
        self.0.iter().try_for_each(|(path, content)| write_file(&folder.join(path), content))
    }
}

impl Failure {
    fn set(&self, reason: String) {
        self.0.get_or_init(|| reason);
    }

    fn get(&self) -> Option<String> {
        self.0.get().cloned()
    }
}
