//! The one configuration that all nodes of an imported cluster get.

use std::collections::{BTreeMap, BTreeSet};

use config::keys::Key;

use super::Input;
use super::properties::ServerFile;
use crate::cluster::{Cluster, ConfigValue};
use crate::nested::ConfigTable;
use crate::settings::topic_settings;

const OFFSETS_FACTOR: &str = "offsets.topic.replication.factor";

/// The keys that differ from the defaults. Topics keep only the settings that differ from these.
pub(super) fn shared(input: &mut Input<'_>) -> ConfigTable {
    let mut defaults = Cluster::default().default_config();
    crate::like::set_defaults(&mut defaults, Cluster::default().brokers);
    let default = |name: &str| Key::named(name)?.value(&defaults).map(|text| ConfigValue::of_text(&text));
    let mut config = ConfigTable::new();
    for name in input.servers.iter().flat_map(|server| server.config.keys()).collect::<BTreeSet<_>>() {
        let is_of_controllers = ["broker.session.", "controller.", "auto.leader.", "leader.imbalance."]
            .iter()
            .any(|start| name.starts_with(start));
        let decides =
            |server: &&ServerFile<'_>| if is_of_controllers { server.is_controller } else { server.is_broker };
        let mut servers: Vec<&ServerFile<'_>> = input.servers.iter().filter(decides).collect();
        if servers.is_empty() || !is_of_controllers && servers.iter().all(|server| !server.config.contains_key(name)) {
            servers = input.servers.iter().collect();
        }
        let Some(first) = servers.iter().find(|server| server.config.contains_key(name)) else {
            input.notes.push(format!("CHECK: {name} is left out, because only controllers use it and theirs lack it."));
            continue;
        };
        let of = |server: &ServerFile<'_>| server.config.get(name).cloned().or_else(|| default(name));
        if let Some(other) = servers.iter().find(|server| of(server) != of(first)) {
            input.notes.push(format!("CHECK: {name} differs in {}. All nodes get that of {}.", other.name, first.name));
        }
        config.insert(name.clone(), first.config[name].clone());
    }
    // The topic may be older than the setting.
    if let Some(factor) =
        input.topics.get("__consumer_offsets").and_then(|topic| topic.partitions.values().map(Vec::len).min())
    {
        config.insert(OFFSETS_FACTOR.into(), ConfigValue::Number(factor as i64));
    }
    config.retain(|name, value| match name.as_str() {
        "num.partitions" | "default.replication.factor" => input.topics.keys().all(|name| name.starts_with("__")),
        _ => default(name).as_ref() != Some(value),
    });
    // kafka-topics also prints inherited settings, which would then override a change to the cluster.
    let inherited = topic_settings()
        .filter_map(|(setting, key)| Some((setting, config.get(key).cloned().or_else(|| default(key))?)));
    let inherited: BTreeMap<&str, ConfigValue> = inherited.collect();
    for topic in input.topics.values_mut() {
        topic.settings.retain(|name, value| inherited.get(name.as_str()) != Some(value));
    }
    config
}
