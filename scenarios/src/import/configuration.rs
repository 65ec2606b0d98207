//! The one configuration that all nodes of an imported cluster get.

use config::keys::Key;
use model::sorted::{SortedMap, SortedSet};

use super::Input;
use super::properties::ServerFile;
use super::reduce::INTERNAL;
use super::topology::Topology;
use crate::cluster::{Cluster, ConfigValue};
use crate::like::unpredictable_flush;
use crate::nested::ConfigTable;
use crate::settings::{IN_SYNC_MIN, topic_settings};

const OFFSETS_FACTOR: &str = "offsets.topic.replication.factor";

/// The keys that differ from the defaults. Topics keep only the settings that differ from these.
pub(super) fn shared(input: &mut Input<'_>) -> ConfigTable {
    let mut defaults = Cluster::default().default_config();
    crate::like::set_defaults(&mut defaults, Cluster::default().brokers);
    let default = |name: &str| Key::named(name)?.value(&defaults).map(|text| ConfigValue::of_text(&text));
    let mut config = ConfigTable::new();
    for name in input.servers.iter().flat_map(|server| server.config.keys()).collect::<SortedSet<_>>() {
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
        let lacks_it = |server: &&ServerFile<'_>| server.is_controller && !server.config.contains_key(name);
        if let Some(other) = input.servers.iter().find(lacks_it).filter(|_| name.starts_with("unclean.")) {
            input
                .notes
                .push(format!("CHECK: {} lacks {name}, and on Kafka the controller's value counts.", other.name));
        }
        let of = |server: &ServerFile<'_>| server.config.get(name).cloned().or_else(|| default(name));
        if let Some(other) = servers.iter().find(|server| of(server) != of(first)) {
            // The output of a tool has several brokers.
            let [one, another] = [first, other].map(|server| match server.id.filter(|_| other.name == first.name) {
                Some(id) => format!("broker {id} of {}", server.name),
                None => server.name.into(),
            });
            input.notes.push(format!("CHECK: {name} differs in {another}. All nodes get that of {one}."));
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
    let inherited: SortedMap<&str, ConfigValue> = inherited.collect();
    for topic in input.topics.values_mut() {
        topic.settings.retain(|name, value| inherited.get(name.as_str()) != Some(value));
    }
    for table in input.topics.values_mut().map(|topic| &mut topic.settings).chain([&mut config]) {
        table.retain(|name, value| {
            let why = unpredictable_flush(name, &value.to_string());
            input.notes.extend(why.map(|why| format!("CHECK: {name} is left out: {why}.")));
            why.is_none()
        });
    }
    config
}

/// A scenario cannot place or configure internal topics, so their weaknesses get a note.
pub(super) fn check_internal_topics(input: &mut Input<'_>, topology: &Topology, config: &ConfigTable) {
    for (name, topic) in input.topics.iter().filter(|(name, _)| INTERNAL.contains(&name.as_str())) {
        let least = topic.settings.get(IN_SYNC_MIN).or(config.get(IN_SYNC_MIN));
        let least: usize = least.and_then(|least| least.to_string().parse().ok()).unwrap_or(1);
        let mut causes = SortedSet::new();
        for replicas in topic.partitions.values() {
            let racks = || replicas.iter().filter_map(|broker| topology.rack(*broker));
            let is_needed = |rack: &&str| racks().filter(|other| other != rack).count() < least;
            match replicas.len() <= least {
                true => causes.extend(["any of its brokers".to_owned()]),
                false => causes.extend(racks().filter(is_needed).map(|rack| format!("rack {rack}"))),
            }
        }
        input.notes.extend(causes.iter().map(|cause| {
            format!(
                "CHECK: {name} has too few in-sync replicas without {cause}, so commits then fail on your cluster. A \
                 simulation may miss that: it does not copy this topic's placement and settings."
            )
        }));
    }
}
