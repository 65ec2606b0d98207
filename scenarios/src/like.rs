//! `like = "kafka"`: the defaults of Apache Kafka 4, and its way to detect failures.
//!
//! Every function that configures a node has only a [`Cluster`], so the choice is held as a key of its `config`.

use std::time::Duration;

use config::Config;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use toml::de::DeTable;
use toml::{Table, Value};

use crate::change::{Change, ChangeKind};
use crate::cluster::{Cluster, ConfigValue, FlushPolicy};
use crate::error::Mistake;
use crate::fault::{Atlas, DiskFault, FaultKind, When, Wiped};
use crate::nested::ConfigTable;
use crate::spec::Spec;
use crate::words::Range;

/// How long a broker that starts needs to register.
const REGISTRATION: Duration = Duration::from_secs(1);

const LIKE: &str = "like";
const KAFKA: &str = "kafka";

/// Whose defaults and failure detection a cluster has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Like {
    /// Those of Apache Kafka 4 and its Java clients.
    Kafka,
    /// Those of Trial's broker, with short timeouts for groups and clients. This is the default.
    Trial,
}

impl Cluster {
    /// Whether its file has `like = "kafka"`.
    pub fn is_like_kafka(&self) -> bool {
        self.config.get(LIKE).is_some_and(|value| is_marker(LIKE, value))
    }

    /// The keys that its file has in `[cluster.config]`.
    #[doc(hidden)]
    pub fn stated_config(&self) -> ConfigTable {
        self.config.clone().into_iter().filter(|(name, value)| !is_marker(name, value)).collect()
    }
}

pub(crate) fn is_marker(name: &str, value: &ConfigValue) -> bool {
    name == LIKE && matches!(value, ConfigValue::Text(text) if text == KAFKA)
}

pub(crate) fn read(scenario: &mut Spec, file: &DeTable<'_>) {
    if scenario.nested.cluster.like.take() != Some(Like::Kafka) {
        return;
    }
    let cluster = &mut scenario.base.cluster;
    cluster.config.insert(LIKE.into(), ConfigValue::Text(KAFKA.into()));
    // With this, Kafka syncs each append before it responds.
    let syncs = cluster.config.get("log.flush.interval.messages").is_some_and(|value| value.to_string() == "1");
    if !syncs && file.get("cluster").and_then(|table| table.get_ref().get("flush_policy")).is_none() {
        cluster.flush_policy = FlushPolicy::Os;
    }
}

pub(crate) fn write(cluster: &Cluster, file: &mut Table) {
    let Some(Value::Table(table)) = file.get_mut("cluster").filter(|_| cluster.is_like_kafka()) else { return };
    table.insert(LIKE.into(), KAFKA.into());
    table.entry("flush_policy").or_insert("commit".into());
    let config = Table::try_from(cluster.stated_config()).unwrap_or_default();
    table.remove("config");
    table.extend((!config.is_empty()).then(|| ("config".into(), config.into())));
}

/// Replaces the simulator's timeouts. Internal topics keep their few partitions, which only saves time.
pub(crate) fn set_defaults(config: &mut Config, brokers: u32) {
    let (usual, small) = (Config::default(), config.groups.clone());
    config.groups = config::groups::GroupConfig {
        partitions: small.partitions,
        replication_factor: small.replication_factor,
        segment_bytes: small.segment_bytes,
        ..usual.groups
    };
    config.replica_lag_time_max = Duration::from_secs(30);
    config.request_timeout = Duration::from_secs(30);
    config.replica_selector = config::ReplicaSelector::Leader;
    config.transactions.in_sync_min = Some(if brokers < 3 { 1 } else { 2 });
    config.shares.in_sync_min = config.transactions.in_sync_min;
    config.shares.session_timeout = usual.shares.session_timeout;
    config.shares.heartbeat_interval = usual.shares.heartbeat_interval;
    config.topic_defaults.added.streams = usual.topic_defaults.added.streams;
    config.topic_defaults.added.has_fast_failure_detection = false;
    config.topic_defaults.added.has_unclean_handover = false;
    // A broker of Kafka keeps leading while its disk hangs.
    config.topic_defaults.added.stall_timeout = Duration::from_millis(i32::MAX as u64);
}

/// Kafka elects the only replica of a partition even if it returns with an empty disk. Trial's broker waits for an
/// operator, so the scenario gets the operator's request.
pub(crate) fn elect_wiped_replicas(scenario: &mut Spec) {
    if !scenario.cluster.is_like_kafka() || scenario.claims.unclean_election == Some(false) {
        return;
    }
    let returns = scenario.faults.iter().filter_map(|fault| match (&fault.kind, fault.when, fault.lasts) {
        (FaultKind::Disk(DiskFault::Wiped(Wiped { atlas: Atlas::Off, .. })), When::At(at), Some(lasts)) => {
            Some(at.to + lasts.to + REGISTRATION).filter(|at| fault.during.is_none() && *at < scenario.length())
        }
        _ => None,
    });
    let is_deleted = |name| scenario.changes.iter().any(|one| one.loses_topic() && one.topic() == Some(name));
    let own = scenario.topics.iter().filter(|topic| topic.replicas == 1 && !is_deleted(&topic.name));
    let has_groups = !scenario.pipelines.is_empty() || scenario.consumers.iter().any(|one| one.group.is_some());
    let has_transactions = !scenario.jobs.is_empty() || scenario.pipelines.iter().any(|one| one.transactions);
    let internal = [
        ("__consumer_offsets", "offsets.topic.replication.factor", has_groups),
        ("__transaction_state", "transaction.state.log.replication.factor", has_transactions),
        ("__share_group_state", "share.coordinator.state.topic.replication.factor", !scenario.workers.is_empty()),
    ];
    let is_one = |key| scenario.cluster.config.get(key).is_some_and(|value| value.to_string() == "1");
    let internal =
        internal.into_iter().filter(|(_, key, exists)| *exists && (scenario.cluster.brokers == 1 || is_one(*key)));
    let topics = Vec::from_iter(own.map(|topic| topic.name.as_str()).chain(internal.map(|(name, ..)| name)));
    let mut elections = Vec::new();
    for at in returns {
        for topic in &topics {
            let kind = ChangeKind::ElectUnclean((*topic).into());
            elections.push(Change { at: Range { from: at, to: at }, kind });
        }
    }
    // A scenario that was written out has them already.
    elections.retain(|election| !scenario.changes.contains(election));
    scenario.changes.extend(elections);
}

/// Refuses the flush settings that mean something else to Trial's broker than to Kafka.
pub(crate) fn check_flush(cluster: &Cluster, name: &str, value: &ConfigValue) -> Result<(), Mistake> {
    let applies = cluster.is_like_kafka() && cluster.flush_policy == FlushPolicy::Os;
    match unpredictable_flush(name, &value.to_string()).filter(|_| applies) {
        Some(why) => Err(Mistake::new(format!("like = \"kafka\" cannot predict {name}"), format!("remove it: {why}"))),
        None => Ok(()),
    }
}

/// What to know about such a setting.
pub(crate) fn unpredictable_flush(name: &str, value: &str) -> Option<&'static str> {
    match name {
        "flush.ms" | "log.flush.interval.ms" if value != i64::MAX.to_string() => {
            Some("Kafka applies it only with log.flush.scheduler.interval.ms, and a power loss takes the last interval")
        }
        "flush.messages" if value == "1" => {
            Some("responses wait for syncs only with log.flush.interval.messages = 1 for the whole cluster")
        }
        _ => None,
    }
}
