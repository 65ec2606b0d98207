//! The cluster of a scenario: which nodes there are, and the configuration of each.
//!
//! Brokers are the nodes `broker 1`, `broker 2`, …; controllers on nodes of their own are numbered on from them:
//! `controller 4`, …. A node's name is its host name too, and each listens on port 9092.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use model::{BrokerId, ClusterId, Endpoint, MetadataVersion};
use scenarios::{Cluster, ConfigValue, FlushPolicy};
use server::keys::TopicSetting;
use server::{Config, GroupConfig, Listener, ReplicaSelector, TransactionConfig, Voter};

/// The port of every node of a simulated cluster.
const PORT: u16 = 9092;

/// The id of every simulated cluster.
const CLUSTER_ID: &str = "trial-AAAAAAAAAAAAAAAA";

/// Where brokers listen for whoever comes from outside.
const OUTSIDE_PORT: u16 = 9_192;

/// What a node keeps free for when its disk is full: enough for the metadata of a run.
const RESERVE_BYTES: u64 = 64 << 10;

/// One node, before it starts.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    pub(crate) name: String,
    pub(crate) id: BrokerId,
    pub(crate) config: Config,
}

/// The nodes of a cluster, brokers first.
pub(crate) fn plans(cluster: &Cluster) -> Vec<Plan> {
    let brokers = i32::try_from(cluster.brokers).unwrap_or(i32::MAX);
    let controllers = i32::try_from(cluster.controllers).unwrap_or(0);
    let nodes: Vec<BrokerId> = (1..=brokers + controllers).map(BrokerId).collect();
    let may_vote = |id: BrokerId| controllers == 0 || id.0 > brokers;
    let voters = usize::try_from(cluster.voters.unwrap_or(u32::MAX)).unwrap_or(usize::MAX);
    let name = |id: BrokerId| if id.0 <= brokers { format!("broker {id}") } else { format!("controller {id}") };
    let endpoint = |id: BrokerId| Endpoint::new(name(id), PORT);
    let voters: Vec<Voter> =
        nodes.iter().filter(|id| may_vote(**id)).take(voters).map(|&id| Voter { id, endpoint: endpoint(id) }).collect();
    let plan = |id: BrokerId| {
        let mut config = Config::single(endpoint(id));
        config.node_id = id;
        config.cluster_id = Some(ClusterId(CLUSTER_ID.into()));
        config.is_broker = id.0 <= brokers;
        config.voters = voters.clone();
        config.may_join_quorum = may_vote(id) && !config.is_controller();
        // What a scenario does not declare is not there: a topic made by a look-up would hide a mistake.
        config.auto_create_topics = false;
        config.flush_policy = match cluster.flush_policy {
            FlushPolicy::Commit => server::FlushPolicy::Commit,
            FlushPolicy::Os => server::FlushPolicy::Os,
        };
        config.log_directories = (1..=cluster.log_dirs).map(log_directory).collect();
        config.groups = groups(brokers);
        config.transactions = transactions(brokers);
        // The disks of a trial are in memory.
        config.reserve_bytes_max = RESERVE_BYTES;
        if !cluster.racks.is_empty() {
            let place = usize::try_from(id.0 - 1).unwrap_or(0) % cluster.racks.len();
            config.rack = Some(cluster.racks[place].clone());
            config.replica_selector = ReplicaSelector::RackAware;
        }
        for (key, value) in &cluster.config {
            set(&mut config, key, value);
        }
        Plan { name: name(id), id, config }
    };
    nodes.into_iter().map(plan).collect()
}

/// Patience that fits faults of seconds, and few logs.
fn groups(brokers: i32) -> GroupConfig {
    GroupConfig {
        partitions: 2,
        replication_factor: Some(brokers.min(3) as i16),
        segment_bytes: 1 << 20,
        session_timeout_min: Duration::from_secs(1),
        initial_rebalance_delay: Duration::from_millis(300),
        consumer_session_timeout: Duration::from_secs(3),
        consumer_heartbeat_interval: Duration::from_millis(500),
        ..GroupConfig::default()
    }
}

/// Few logs, as for groups.
fn transactions(brokers: i32) -> TransactionConfig {
    TransactionConfig {
        partitions: 2,
        replication_factor: Some(brokers.min(3) as i16),
        // A quiet phase keeps enough brokers for the scenario's own topics only.
        in_sync_min: Some(1),
        segment_bytes: 1 << 20,
        ..TransactionConfig::default()
    }
}

/// Zero leaves a key of the internal topics to the controller.
fn unless_automatic(number: i64) -> Option<i16> {
    i16::try_from(number).ok().filter(|number| 0 < *number)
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
    let asked = ["cleanup.policy", "file.delete.delay.ms", "min.compaction.lag.ms", "retention.bytes", "retention.ms"];
    asked.into_iter().filter_map(|name| Some((name.to_owned(), of(name)?))).collect()
}

/// What every broker goes by, of what the trial asks about.
pub(crate) fn configuration(cluster: &Cluster) -> BTreeMap<String, String> {
    let Some(Plan { config, .. }) = plans(cluster).into_iter().next() else { return BTreeMap::new() };
    let mut asked = vec![
        ("log.retention.check.interval.ms", config.retention_check_interval.as_millis()),
        ("log.cleaner.backoff.ms", config.cleaner_backoff.as_millis()),
    ];
    if config.groups.replication_factor.is_none() {
        asked.push(("offsets.topic.replication.factor", 0));
    }
    if config.auto_leader_rebalance {
        let every = u128::from(config.leader_imbalance_check_interval.as_secs());
        asked.push(("leader.imbalance.check.interval.seconds", every));
    }
    asked.into_iter().map(|(key, value)| (key.to_owned(), value.to_string())).collect()
}

/// Gives each broker a listener for whoever comes from outside, and has it tell them where they find it.
pub(crate) fn open_outside(plans: &mut [Plan], found: &[SocketAddr]) -> Vec<Endpoint> {
    let brokers = plans.iter_mut().filter(|plan| plan.config.is_broker).zip(found);
    let open = brokers.map(|(plan, found)| {
        let endpoint = Endpoint::new(plan.name.clone(), OUTSIDE_PORT);
        let advertised = Some(Endpoint::new(found.ip().to_string(), found.port()));
        plan.config.more_listeners.push(Listener { name: "OUTSIDE".into(), endpoint: endpoint.clone(), advertised });
        // As real clients are used to.
        plan.config.auto_create_topics = true;
        endpoint
    });
    open.collect()
}

/// Where a client begins to ask.
pub(crate) fn bootstrap(plans: &[Plan]) -> Vec<Endpoint> {
    plans.iter().filter(|plan| plan.config.is_broker).map(|plan| plan.config.listener.clone()).collect()
}

/// Sets a key by Kafka's name.
///
/// # Panics
/// If the key or its value is none that [`scenarios::SERVER_KEYS`] allows: a scenario that was read has no other.
pub(crate) fn set(config: &mut Config, key: &str, value: &ConfigValue) {
    let number = || match value {
        ConfigValue::Number(number) => *number,
        ConfigValue::Bool(_) | ConfigValue::Text(_) => panic!("{key} = {value} is no number"),
    };
    let int = || i32::try_from(number()).unwrap_or(i32::MAX);
    let size = || usize::try_from(number()).unwrap_or(0);
    let millis = || Duration::from_millis(u64::try_from(number()).unwrap_or(0));
    match key {
        "log.retention.check.interval.ms" => config.retention_check_interval = millis(),
        "log.cleaner.backoff.ms" => config.cleaner_backoff = millis(),
        "log.cleaner.dedupe.buffer.size" => {
            config.cleaner_key_bytes_max = number().try_into().unwrap_or(0);
        }
        "num.partitions" => config.default_partitions = int(),
        "default.replication.factor" => config.default_replication_factor = i16::try_from(number()).unwrap_or(i16::MAX),
        "auto.create.topics.enable" => config.auto_create_topics = *value == ConfigValue::Bool(true),
        "replica.lag.time.max.ms" => config.replica_lag_time_max = millis(),
        "replica.fetch.wait.max.ms" => config.replica_fetch_wait_max = millis(),
        "replica.fetch.max.bytes" => config.replica_fetch_max_bytes = int(),
        "broker.heartbeat.interval.ms" => config.broker_heartbeat_interval = millis(),
        "broker.session.timeout.ms" => config.broker_session_timeout = millis(),
        "controller.quorum.election.timeout.ms" => config.quorum_election_timeout = millis(),
        "controller.quorum.fetch.timeout.ms" => config.quorum_fetch_timeout = millis(),
        "metadata.log.segment.bytes" => config.metadata_segment_bytes = size() as u64,
        "metadata.log.max.record.bytes.between.snapshots" => config.metadata_snapshot_bytes = size() as u64,
        "metadata.log.max.snapshot.interval.ms" => config.metadata_snapshot_interval = millis(),
        "metadata.max.retention.bytes" => config.metadata_retention_bytes = number(),
        "metadata.max.retention.ms" => {
            config.metadata_retention = u64::try_from(number()).map_or(Duration::MAX, Duration::from_millis);
        }
        "request.timeout.ms" => config.request_timeout = millis(),
        "socket.request.max.bytes" => config.request_bytes_max = size(),
        "memory.budget.bytes" => config.memory_bytes_max = size(),
        "max.connections" => config.connections_max = size(),
        "connections.max.idle.ms" => config.connection_idle_max = millis(),
        "leader.imbalance.check.interval.seconds" => {
            config.leader_imbalance_check_interval = Duration::from_secs(size() as u64);
        }
        "max.incremental.fetch.session.cache.slots" => config.fetch_session_slots_max = size(),
        "controlled.shutdown.max.wait.ms" => config.controlled_shutdown_wait_max = millis(),
        "release" => config.metadata_version_max = MetadataVersion(u16::try_from(number()).unwrap_or(u16::MAX)),
        "producer.id.expiration.ms" => config.producer_silence_max = millis(),
        "offsets.topic.num.partitions" => config.groups.partitions = int(),
        "offsets.topic.replication.factor" => config.groups.replication_factor = unless_automatic(number()),
        "offsets.topic.segment.bytes" => config.groups.segment_bytes = int(),
        "offsets.retention.minutes" => config.groups.offsets_retention = Duration::from_secs(size() as u64 * 60),
        "offsets.retention.check.interval.ms" => config.groups.offsets_check_interval = millis(),
        "group.initial.rebalance.delay.ms" => config.groups.initial_rebalance_delay = millis(),
        "group.min.session.timeout.ms" => config.groups.session_timeout_min = millis(),
        "group.consumer.session.timeout.ms" => config.groups.consumer_session_timeout = millis(),
        "group.consumer.heartbeat.interval.ms" => config.groups.consumer_heartbeat_interval = millis(),
        "transaction.state.log.num.partitions" => config.transactions.partitions = int(),
        "transaction.state.log.replication.factor" => {
            config.transactions.replication_factor = unless_automatic(number())
        }
        "transaction.state.log.min.isr" => config.transactions.in_sync_min = unless_automatic(number()),
        "transaction.state.log.segment.bytes" => config.transactions.segment_bytes = int(),
        "transaction.max.timeout.ms" => config.transactions.timeout_max = millis(),
        "transactional.id.expiration.ms" => config.transactions.id_expiration = millis(),
        of_topics => {
            if let Err(refused) = config.topic_defaults.set(of_topics, &value.to_string()) {
                panic!("{refused}");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use scenarios::SERVER_KEYS;

    use super::*;

    #[test]
    fn every_key_that_a_scenario_may_set_changes_the_configuration() {
        for key in SERVER_KEYS {
            let values = match key.number_min {
                Some(min) => [ConfigValue::Number(min + 4321), ConfigValue::Number(min + 1234)],
                None => [ConfigValue::Bool(true), ConfigValue::Bool(false)],
            };
            let [one, other] = values.map(|value| {
                let config = [(key.name.to_owned(), value)].into();
                plans(&Cluster { config, ..Cluster::default() }).remove(0).config
            });
            assert_ne!(one, other, "{} changes nothing", key.name);
        }
    }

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
