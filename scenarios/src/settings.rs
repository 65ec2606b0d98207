//! Which settings apply where. As in Kafka, a topic's own setting comes before that of its broker.

use std::collections::BTreeSet;

use config::Config;
use config::keys::{Shape, keys};
use toml::de::DeTable;

use crate::change::ChangeKind;
use crate::cluster::configure;
use crate::fault::{FaultKind, NodeFault, OperatorFault, Reconfigure, Roll};
use crate::scenario::Scenario;

/// The keys of a broker that are the defaults for those of `[[topics]]`.
const TOPIC_DEFAULTS: [(&str, &str); 3] = [
    ("num.partitions", "partitions"),
    ("default.replication.factor", "replicas"),
    ("min.insync.replicas", "min_insync_replicas"),
];

/// Takes what the topics of `file` leave out from `[cluster.config]`. Another check reports invalid values there.
pub(crate) fn inherit(scenario: &mut Scenario, file: &DeTable<'_>) {
    let tables = file.get("topics").and_then(|topics| topics.get_ref().as_array());
    for (topic, table) in scenario.topics.iter_mut().zip(tables.into_iter().flatten()) {
        let is_own = |key| table.get_ref().get(key).is_some();
        let [partitions, replicas, in_sync] = TOPIC_DEFAULTS.map(|(broker_key, key)| {
            let value: u32 = scenario.cluster.config.get(broker_key)?.to_string().trim().parse().ok()?;
            Some(value).filter(|value| 0 < *value && !is_own(key))
        });
        topic.partitions = partitions.unwrap_or(topic.partitions);
        topic.replicas = replicas.unwrap_or(topic.replicas);
        if in_sync.or(replicas).is_some() && !is_own("min_insync_replicas") {
            // Kafka never waits for more replicas than a partition has.
            topic.min_insync_replicas = in_sync.unwrap_or(topic.min_insync_replicas).min(topic.replicas);
        }
    }
}

/// The configuration that all nodes start with, and then that after each fault which reconfigures some.
pub fn node_configs(scenario: &Scenario) -> Vec<Config> {
    let mut configs = vec![scenario.cluster.node_config()];
    for fault in &scenario.faults {
        if let FaultKind::Node(NodeFault::Reconfigure(Reconfigure { with, .. }))
        | FaultKind::Operator(OperatorFault::Roll(Roll { with, .. })) = &fault.kind
        {
            let mut config = configs[0].clone();
            configure(&mut config, with);
            configs.push(config);
        }
    }
    configs
}

/// Every value that some node has as the default of a topic setting.
pub fn default_values(configs: &[Config], setting: &str) -> BTreeSet<String> {
    let key = keys().find_map(|key| match key.shape {
        Shape::Topics(known) if known.name == setting => Some(known),
        _ => None,
    });
    configs.iter().filter_map(|config| Some(config.topic_defaults.get(key?).to_owned())).collect()
}

/// The topics in which a setting contains `word`, on some node at some time.
pub fn topics_with(scenario: &Scenario, setting: &str, word: &str) -> BTreeSet<String> {
    let has_word = |value: &String| value.to_lowercase().contains(&word.to_lowercase());
    if default_values(&node_configs(scenario), setting).iter().any(has_word) {
        return scenario.topics.iter().map(|topic| topic.name.clone()).collect();
    }
    let altered = scenario.changes.iter().filter_map(|change| match &change.kind {
        ChangeKind::AlterTopic(alter) if alter.settings.get(setting).is_some_and(has_word) => Some(alter.topic.clone()),
        _ => None,
    });
    altered.collect()
}
