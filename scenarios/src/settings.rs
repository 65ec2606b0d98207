//! Which settings apply where. As in Kafka, a topic's own setting comes before that of its broker.

use std::collections::{BTreeMap, BTreeSet};

use config::keys::{Shape, keys};
use config::{Config, Severity};
use toml::de::DeTable;

use crate::change::{AlterTopic, Change, ChangeKind};
use crate::check::{Checked, wrong};
use crate::cluster::{ConfigValue, configure};
use crate::error::Mistake;
use crate::fault::{FaultKind, NodeFault, OperatorFault, Reconfigure, Roll};
use crate::like::check_flush;
use crate::nested::TopicKeys;
use crate::parse::is_stated;
use crate::scenario::Scenario;
use crate::spec::Spec;
use crate::words::{Range, nearest};

pub(crate) const IN_SYNC_MIN: &str = "min.insync.replicas";

/// The keys of a broker that are the defaults for those of `[[topics]]`.
const TOPIC_DEFAULTS: [&str; 3] = ["num.partitions", "default.replication.factor", IN_SYNC_MIN];

/// Completes the topics of `file` from their `config` and `assignment`, and from `[cluster.config]`. Another check
/// reports invalid values there.
pub(crate) fn inherit(scenario: &mut Spec, file: &DeTable<'_>) -> Checked {
    let Spec { base: Scenario { cluster, topics, changes, .. }, nested, .. } = scenario;
    for (name, value) in &cluster.config {
        check_flush(cluster, name, value).map_err(|mistake| (path!["cluster", "config", name.as_str()], mistake))?;
    }
    for (place, topic) in topics.iter_mut().enumerate() {
        let is_own = |key| is_stated(file, "topics", place, key);
        let [mut partitions, mut replicas, mut in_sync] = TOPIC_DEFAULTS
            .map(|key| cluster.config.get(key)?.to_string().trim().parse().ok().filter(|value: &u32| 0 < *value));
        if let Some(TopicKeys { config, assignment }) = nested.topics.get_mut(&place) {
            if let Some(first) = assignment.first() {
                (partitions, replicas) = (Some(assignment.len() as u32), Some(first.len() as u32));
            }
            let here = |name: &str| path!["topics", place, "config", name];
            let mut settings = BTreeMap::new();
            for (name, value) in std::mem::take(config) {
                check_topic_setting(&name, &value).map_err(|mistake| (here(&name), mistake))?;
                check_flush(cluster, &name, &value).map_err(|mistake| (here(&name), mistake))?;
                settings.insert(name, value.to_string().trim().to_owned());
            }
            if let Some(value) = settings.remove(IN_SYNC_MIN) {
                if is_own("min_insync_replicas") {
                    return wrong(here(IN_SYNC_MIN), "the topic also has `min_insync_replicas`", "set only that key");
                }
                in_sync = value.parse().ok();
            }
            // As a change, the settings are known to everything that judges a run.
            if !settings.is_empty() {
                let kind = ChangeKind::AlterTopic(AlterTopic { topic: topic.name.clone(), settings });
                changes.push(Change { at: Range::default(), kind });
            }
        }
        let (replicas, in_sync) =
            (replicas.filter(|_| !is_own("replicas")), in_sync.or(cluster.is_like_kafka().then_some(1)));
        topic.partitions = partitions.filter(|_| !is_own("partitions")).unwrap_or(topic.partitions);
        topic.replicas = replicas.unwrap_or(topic.replicas);
        if in_sync.or(replicas).is_some() && !is_own("min_insync_replicas") {
            // Kafka never waits for more replicas than a partition has.
            topic.min_insync_replicas = in_sync.unwrap_or(topic.min_insync_replicas).min(topic.replicas);
        }
    }
    nested.topics.retain(|_, keys| !keys.assignment.is_empty());
    Ok(())
}

/// The topic settings that have a default in the broker, each with that key.
pub(crate) fn topic_settings() -> impl Iterator<Item = (&'static str, &'static str)> {
    keys().filter_map(|key| if let Shape::Topics(setting) = key.shape { Some((setting.name, key.name)) } else { None })
}

pub(crate) fn check_topic_setting(name: &str, value: &ConfigValue) -> Result<(), Mistake> {
    let Some((_, key)) = topic_settings().find(|(setting, _)| *setting == name) else {
        let help = match nearest(name, topic_settings().map(|(setting, _)| setting)) {
            Some(meant) => format!("did you mean \"{meant}\"?"),
            None => {
                "see docs/configuration.md; for tiered storage and throttles, use `alter_topic` in [[changes]]".into()
            }
        };
        return Err(Mistake::new(format!("\"{name}\" cannot be set in the `config` of a topic"), help));
    };
    let problems = configure(&mut Config::default(), [(&key.to_owned(), value)]);
    let error = problems.into_iter().find(|problem| problem.severity == Severity::Error);
    error.map_or(Ok(()), |error| Err(Mistake::new(error.message.replace(key, name), error.help.replace(key, name))))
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
