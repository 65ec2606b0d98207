//! Our broker in the simulator, as the subject of a comparison with Apache Kafka.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use conform::{Alteration, Broker, Error, Pace, Program, Reply, Session, Versions};
use host::Host;
use model::Endpoint;
use scenarios::Cluster;
use server::{Config, Protocol};
use sim::SimHost;

use crate::cluster::{self, Plan};
use crate::nodes::Nodes;
use crate::workload::tasks;

/// Far longer than a program in which every request times out.
const RUN_MAX: Duration = Duration::from_secs(3_000);
/// Until the broker listens.
const STARTUP: Duration = Duration::from_millis(500);

/// Runs each program against a new cluster of one node, configured as `checks/clients/apache-kafka` configures Kafka.
#[derive(Clone, Copy, Debug, Default)]
pub struct SimulatedBroker;

impl SimulatedBroker {
    /// # Errors
    /// If the broker does not start.
    pub fn versions(self) -> Result<Versions, Error> {
        simulate(false, |session| async move { Ok(session.versions().clone()) })
    }

    /// Runs a program, with one field changed in the broker's responses.
    ///
    /// # Errors
    /// See [`Broker::run`].
    #[doc(hidden)]
    pub fn run_altered(self, program: &Program, alteration: Option<&Alteration>) -> Result<Vec<Reply>, Error> {
        let (program, alteration) = (program.clone(), alteration.cloned());
        simulate(program.has_users(), move |mut session| {
            let program = program.clone();
            if let Some(alteration) = &alteration {
                session.plant(alteration.clone());
            }
            // Simulated time costs nothing, so the pace is always careful.
            async move { session.run(&program, Pace::Careful).await }
        })
    }
}

impl Broker for SimulatedBroker {
    fn run(&mut self, program: &Program, _: Pace) -> Result<Vec<Reply>, Error> {
        self.run_altered(program, None)
    }
}

fn simulate<T, F>(
    has_users: bool,
    task: impl Fn(Session<SimHost>) -> F + Clone + Send + Sync + 'static,
) -> Result<T, Error>
where
    T: Send + 'static,
    F: Future<Output = Result<T, Error>> + Send + 'static,
{
    let (plan, endpoint) = plan(has_users);
    let address = endpoint.clone();
    let client = move |host: SimHost| {
        let (task, address) = (task.clone(), address.clone());
        async move {
            host.sleep(STARTUP).await;
            task(Session::open(host, address).await?).await
        }
    };
    #[allow(clippy::disallowed_methods, reason = "a panic of the broker shows in the replies, which say where it died")]
    let outcome = sim::run(sim::Options { keep_trace: false, ..sim::Options::new(1) }, async move |world| {
        let mut nodes = Nodes::new(world.clone());
        nodes.start_server(&plan);
        tasks::run(&world, "conform from 127.0.0.1", RUN_MAX, client).await
    });
    let failed = |reason: String| Error::Unreachable { endpoint: endpoint.clone(), reason };
    outcome
        .map_err(|failure| failed(failure.to_string()))?
        .value
        .ok_or_else(|| failed("the program did not end".into()))?
}

/// The node, and its listener for clients.
fn plan(has_users: bool) -> (Plan, Endpoint) {
    let single = Cluster { brokers: 1, ..Cluster::default() };
    let (mut plans, address) = (cluster::plans(&single), SocketAddr::from((Ipv4Addr::LOCALHOST, 19092)));
    let endpoint = cluster::open_outside(&mut plans, &single, &[address], None).remove(0);
    let mut plan = plans.remove(0);
    // Scenarios shorten the timeouts of groups, which clients can see.
    let simulated = std::mem::replace(&mut plan.config.groups, Config::default().groups);
    let groups = &mut plan.config.groups;
    (groups.partitions, groups.replication_factor) = (simulated.partitions, simulated.replication_factor);
    groups.initial_rebalance_delay = Duration::ZERO;
    plan.config.topic_defaults.added.streams = Default::default();
    plan.config.shares = server::ShareConfig { partitions: 2, ..Default::default() };
    if has_users {
        let security = &mut plan.config.security;
        security.protocols.insert(cluster::OUTSIDE.into(), Protocol::SaslPlaintext);
        security.settings.set("sasl.enabled.mechanisms", "OAUTHBEARER");
        security.settings.set("sasl.jaas.config", cluster::security::unsigned_tokens());
        (security.has_authorizer, security.super_users) =
            (true, vec!["User:trial-conform".into(), "User:ANONYMOUS".into()]);
    }
    (plan, endpoint)
}
