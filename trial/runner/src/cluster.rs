//! The cluster of a scenario: which nodes there are, and the configuration of each.
//!
//! Brokers are the nodes `broker 1`, `broker 2`, …; controllers on nodes of their own are numbered on from them:
//! `controller 4`, …. A node's name is its host name too, and each listens on port 9092.

pub(crate) mod claims;
pub mod security;
mod settings;

use std::net::SocketAddr;
use std::time::Duration;

use model::{BrokerId, ClusterId, Endpoint};
use scenarios::{Cluster, ConfigValue, Fault, FaultKind, NodeFault, OperatorFault, Reconfigure, Roll, Scenario};

use server::{Config, Listener, Voter};

pub(crate) use self::settings::{
    HEARTBEAT, POLL_INTERVAL_MAX, UNCLEAN_ELECTION, allowed_session_timeout, client_timeouts, configuration,
    convergence_max, session_timeout, timeouts_of, topic_settings,
};

/// The port of every node of a simulated cluster.
const PORT: u16 = 9092;

/// The id of every simulated cluster.
const CLUSTER_ID: &str = "trial-AAAAAAAAAAAAAAAA";

/// The port on which brokers listen for external clients.
const OUTSIDE_PORT: u16 = 9_192;

/// How long a cluster may take to converge, unless the scenario sets `quiet.within`.
pub(crate) const CONVERGENCE_DEFAULT: Duration = Duration::from_secs(60);

/// One node, before it starts.
#[derive(Clone, Debug)]
pub struct Plan {
    pub name: String,
    pub(crate) id: BrokerId,
    pub config: Config,
}

/// The nodes with which a scenario starts.
///
/// Releases 2 and 4 were each the newest for a time, so a file may set one on a node without setting a
/// release for the cluster. That cluster must start at a `metadata.version` that the node supports.
pub fn plans_of(scenario: &Scenario) -> Vec<Plan> {
    const RELEASE: &str = "release";
    let sets = |fault: &Fault, release: &ConfigValue| match &fault.kind {
        FaultKind::Node(NodeFault::Reconfigure(Reconfigure { with, .. }))
        | FaultKind::Operator(OperatorFault::Roll(Roll { with, .. })) => with.get(RELEASE) == Some(release),
        _ => false,
    };
    let mut cluster = scenario.cluster.clone();
    for release in [2, 4].map(ConfigValue::Number) {
        if scenario.faults.iter().any(|fault| sets(fault, &release)) {
            cluster.config.entry(RELEASE.into()).or_insert(release);
        }
    }
    let mut plans = plans(&cluster);
    if let Some(security) = &scenario.security {
        plans.iter_mut().for_each(|plan| security::secure(&mut plan.config, security));
    }
    plans
}

/// The nodes of a cluster, brokers first.
pub fn plans(cluster: &Cluster) -> Vec<Plan> {
    let brokers = i32::try_from(cluster.brokers).unwrap_or(i32::MAX);
    let controllers = i32::try_from(cluster.controllers).unwrap_or(0);
    let nodes: Vec<BrokerId> = (1..=brokers + controllers).map(BrokerId).collect();
    let may_vote = |id: BrokerId| controllers == 0 || id.0 > brokers;
    let voters = usize::try_from(cluster.voters.unwrap_or(u32::MAX)).unwrap_or(usize::MAX);
    let name = |id: BrokerId| if id.0 <= brokers { format!("broker {id}") } else { format!("controller {id}") };
    let endpoint = |id: BrokerId| Endpoint::new(name(id), PORT);
    let voters: Vec<Voter> =
        nodes.iter().filter(|id| may_vote(**id)).take(voters).map(|&id| Voter { id, endpoint: endpoint(id) }).collect();
    let shared = cluster.node_config();
    let plan = |id: BrokerId| {
        let mut config = Config { listener: endpoint(id), ..shared.clone() };
        config.node_id = id;
        config.cluster_id = Some(ClusterId(CLUSTER_ID.into()));
        config.is_broker = id.0 <= brokers;
        if !config.is_broker {
            // It has no partitions, so operators leave the default.
            config.flush_policy = server::FlushPolicy::Commit;
        }
        config.voters = voters.clone();
        config.may_join_quorum = may_vote(id) && !config.is_controller();
        config.log_directories = (1..=cluster.log_dirs).map(log_directory).collect();
        config.rack = config.rack.or(cluster.rack_of(id.0.unsigned_abs()).map(String::from));
        Plan { name: name(id), id, config }
    };
    nodes.into_iter().map(plan).collect()
}

/// `data`, `data2`, `data3`, …
pub(crate) fn log_directory(number: u32) -> String {
    if number == 1 { "data".into() } else { format!("data{number}") }
}

/// Where a node listens after a change of address. A second change takes it back.
pub(crate) fn other_address(endpoint: &Endpoint) -> Endpoint {
    Endpoint { port: if endpoint.port == PORT { PORT + 1 } else { PORT }, ..endpoint.clone() }
}

/// The listener for external clients.
pub const OUTSIDE: &str = "OUTSIDE";

/// Gives each broker a listener for external clients. It advertises its address in `found`, or that port on `host`.
pub fn open_outside(plans: &mut [Plan], cluster: &Cluster, found: &[SocketAddr], host: Option<&str>) -> Vec<Endpoint> {
    let brokers = plans.iter_mut().filter(|plan| plan.config.is_broker).zip(found);
    let open = brokers.map(|(plan, found)| {
        let endpoint = Endpoint::new(plan.name.clone(), OUTSIDE_PORT);
        let advertised = Some(Endpoint::new(host.map_or(found.ip().to_string(), str::to_owned), found.port()));
        plan.config.more_listeners.push(Listener { name: OUTSIDE.into(), endpoint: endpoint.clone(), advertised });
        // Kafka's default, which real clients are used to.
        plan.config.auto_create_topics |= !cluster.config.contains_key("auto.create.topics.enable");
        endpoint
    });
    open.collect()
}

/// Where a client begins to ask.
pub fn bootstrap(plans: &[Plan]) -> Vec<Endpoint> {
    let address = |Plan { config, .. }: &Plan| {
        let open = config.more_listeners.iter().find(|listener| listener.name == security::OPEN);
        open.map_or(&config.listener, |listener| &listener.endpoint).clone()
    };
    plans.iter().filter(|plan| plan.config.is_broker).map(address).collect()
}

/// Sets a key by Kafka's name.
pub(crate) fn set(config: &mut Config, key: &str, value: &ConfigValue) {
    value.set(key, config);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn separate_controllers_are_numbered_after_the_brokers_and_are_the_only_voters() {
        let plans = plans(&Cluster { brokers: 2, controllers: 1, ..Cluster::default() });
        let names: Vec<_> = plans.iter().map(|plan| plan.name.as_str()).collect();
        assert_eq!(names, ["broker 1", "broker 2", "controller 3"]);
        let voters: Vec<_> = plans[0].config.voters.iter().map(|voter| voter.endpoint.to_string()).collect();
        assert_eq!(voters, ["controller 3:9092"]);
        assert_eq!(plans.iter().map(|plan| plan.config.is_broker).collect::<Vec<_>>(), [true, true, false]);
        assert_eq!(bootstrap(&plans).len(), 2);
    }

    #[test]
    fn controllers_that_do_not_vote_from_the_beginning_may_join_later() {
        let plans = plans(&Cluster { brokers: 4, voters: Some(3), ..Cluster::default() });
        assert_eq!(plans.iter().map(|plan| plan.config.is_controller()).collect::<Vec<_>>(), [true, true, true, false]);
        assert!(plans[3].config.may_join_quorum && !plans[2].config.may_join_quorum);
    }
}
