//! The cluster of a scenario: which nodes there are, and the configuration of each.
//!
//! Brokers are the nodes `broker 1`, `broker 2`, …; controllers on nodes of their own are numbered on from them:
//! `controller 4`, …. A node's name is its host name too, and each listens on port 9092.

pub mod security;

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use model::{BrokerId, ClusterId, Endpoint};
use scenarios::{Cluster, ConfigValue, Fault, FaultKind, NodeFault, OperatorFault, Reconfigure, Roll, Scenario};
use server::keys::TopicSetting;
use server::{Config, Listener, Voter};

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
        config.voters = voters.clone();
        config.may_join_quorum = may_vote(id) && !config.is_controller();
        config.log_directories = (1..=cluster.log_dirs).map(log_directory).collect();
        if config.rack.is_none() && !cluster.racks.is_empty() {
            let place = usize::try_from(id.0 - 1).unwrap_or(0) % cluster.racks.len();
            config.rack = Some(cluster.racks[place].clone());
        }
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

/// What holds for a topic that says nothing itself, of what the trial asks about.
pub(crate) fn topic_settings(cluster: &Cluster) -> BTreeMap<String, String> {
    let Some(plan) = plans(cluster).into_iter().next() else { return BTreeMap::new() };
    let of =
        |name: &str| TopicSetting::of_topic(name).map(|setting| plan.config.topic_defaults.get(setting).to_owned());
    let asked = [
        "cleanup.policy",
        "file.delete.delay.ms",
        "min.compaction.lag.ms",
        "retention.bytes",
        "retention.ms",
        "segment.bytes",
        "segment.index.bytes",
        "segment.ms",
    ];
    // A rare path gives a log another segment size.
    let is_known = |name: &&str| !cluster.buggify || *name != "segment.bytes";
    asked.into_iter().filter(is_known).filter_map(|name| Some((name.to_owned(), of(name)?))).collect()
}

/// What every broker goes by, of what the trial asks about.
pub(crate) fn configuration(cluster: &Cluster) -> BTreeMap<String, String> {
    let Some(Plan { config, .. }) = plans(cluster).into_iter().next() else { return BTreeMap::new() };
    let mut asked = vec![
        ("log.retention.check.interval.ms", config.retention_check_interval.as_millis()),
        ("log.cleaner.backoff.ms", config.cleaner_backoff.as_millis()),
        ("transactional.id.expiration.ms", config.transactions.id_expiration.as_millis()),
    ];
    let members_max = config.groups.size_max.min(config.groups.consumer_size_max);
    if members_max < Config::default().groups.size_max {
        asked.push(("group.max.size", members_max as u128));
    }
    if config.groups.offsets_retention != Config::default().groups.offsets_retention {
        asked.push(("offsets.retention.minutes", (config.groups.offsets_retention.as_secs() / 60).into()));
    }
    if config.groups.replication_factor.is_none() {
        asked.push(("offsets.topic.replication.factor", 0));
    }
    if config.cleaner_bytes_per_second_max != Config::default().cleaner_bytes_per_second_max {
        asked.push(("log.cleaner.io.max.bytes.per.second", config.cleaner_bytes_per_second_max.into()));
    }
    let timeouts = |config: &Config| {
        [
            ("broker.session.timeout.ms", config.broker_session_timeout),
            ("controller.quorum.election.timeout.ms", config.quorum_election_timeout),
            ("controller.quorum.fetch.timeout.ms", config.quorum_fetch_timeout),
            ("replica.fetch.wait.max.ms", config.replica_fetch_wait_max),
            ("replica.lag.time.max.ms", config.replica_lag_time_max),
            ("request.timeout.ms", config.request_timeout),
        ]
    };
    let changed = timeouts(&config).into_iter().filter(|timeout| !timeouts(&Config::default()).contains(timeout));
    asked.extend(changed.map(|(key, timeout)| (key, timeout.as_millis())));
    if config.auto_leader_rebalance {
        let every = u128::from(config.leader_imbalance_check_interval.as_secs());
        asked.push(("leader.imbalance.check.interval.seconds", every));
    }
    asked.into_iter().map(|(key, value)| (key.to_owned(), value.to_string())).collect()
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
    fn separate_controllers_are_numbered_on_from_the_brokers_and_vote_alone() {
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
