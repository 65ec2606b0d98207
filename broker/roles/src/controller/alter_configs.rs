//! Changes the settings of topics, brokers and groups while the cluster runs (KIP-226, KIP-339).

use std::collections::BTreeMap;

use model::BrokerId;

use super::named_settings::{CLIENT_METRICS_SETTINGS, GROUP_SETTINGS, NamedSettings};
use super::record::{BrokerConfig, TopicConfig};
use super::repeated::repeated;
use super::setting_values::{Kind, items};
use super::topic_settings::{self, TopicSetting};
use super::{
    AlterConfigs, ConfigChanges, ConfigOperation, ConfigResource, Controller, Decision, Image, Record, Refusal, Reply,
    broker_settings, check_topic_name, dynamic_kind, is_tls_setting, remote_logs, tiering_rules,
};

/// Settings by name.
type Values = BTreeMap<String, String>;

impl Controller {
    pub(super) fn alter_configs(&self, request: &AlterConfigs) -> Decision {
        let mut draft = self.draft();
        let mut results = Vec::new();
        let twice = repeated(request.resources.iter().map(|(resource, _)| resource));
        for (resource, changes) in &request.resources {
            let records = if twice.contains(resource) {
                Err(Refusal::InvalidRequest("duplicate resource in the request".into()))
            } else {
                self.records(&draft.image, resource, changes)
            };
            results.push(records.map(|records| records.into_iter().for_each(|record| draft.push(record))));
        }
        let records = if request.validate_only { Vec::new() } else { draft.records };
        Decision { records, reply: Reply::ConfigsAltered(results) }
    }

    fn records(
        &self,
        image: &Image,
        resource: &ConfigResource,
        changes: &ConfigChanges,
    ) -> Result<Vec<Record>, Refusal> {
        if let Some(name) = repeated(changes.names()).first() {
            return Err(Refusal::InvalidRequest(format!("duplicate config key \"{name}\"")));
        }
        match resource {
            ConfigResource::Topic(name) => self.alter_topic(image, name, changes),
            ConfigResource::Broker(remote_logs::OWNER) => remote_logs::commit(image, changes),
            ConfigResource::Broker(broker) => self.alter_broker(image, *broker, changes),
            ConfigResource::Group(name) => alter_named(&GROUP_SETTINGS, image, name, changes, |own| {
                self.settings.consumer_timers.check(own)?;
                self.settings.share_timers.check(own)?;
                self.settings.topic_defaults.added.streams.check(own)
            }),
            ConfigResource::ClientMetrics(name) => {
                alter_named(&CLIENT_METRICS_SETTINGS, image, name, changes, |_| Ok(())).map_err(as_invalid_request)
            }
        }
    }

    fn alter_topic(&self, image: &Image, name: &str, changes: &ConfigChanges) -> Result<Vec<Record>, Refusal> {
        let (topic, defaults) = (image.topic_by_name(name), &self.settings.topic_defaults);
        // The controller's own entries for an internal topic are not settings, and stay.
        let mut before = topic.map(|topic| topic.configs.clone()).unwrap_or_default();
        before.retain(|name, _| TopicSetting::of_topic(name).is_some());
        let inherited = |name: &str| {
            let setting = TopicSetting::of_topic(name)?;
            Some((setting.kind, setting.sources(image, None, defaults).first()?.1))
        };
        let requested = changed(&before, changes, inherited)?;
        if name.is_empty() {
            let message = "the topic name is empty: set defaults for all topics on the default broker resource";
            return Err(Refusal::InvalidRequest(message.into()));
        }
        check_topic_name(name)?;
        let after = parsed(&before, requested, |name, value| topic_settings::known(name)?.kind.parse(name, value))?;
        topic_settings::check_together(&after, image, defaults)?;
        tiering_rules::check_change(&before, &after)?;
        // Kafka reports an invalid value first.
        let topic = topic.ok_or(Refusal::UnknownTopicOrPartition)?;
        let record = |(name, value)| Record::TopicConfig(TopicConfig { topic: topic.id, name, value });
        let mut records: Vec<Record> = differences(&before, &after).map(record).collect();
        if !tiering_rules::is_enabled(&before) && tiering_rules::is_enabled(&after) {
            records.extend(remote_logs::discard_remaining(image, topic));
        }
        Ok(records)
    }

    fn alter_broker(
        &self,
        image: &Image,
        broker: Option<BrokerId>,
        changes: &ConfigChanges,
    ) -> Result<Vec<Record>, Refusal> {
        let before: Values = image.broker_configs_of(broker).map(|(name, value)| (name.into(), value.into())).collect();
        let inherited = |key: &str| {
            let default = TopicSetting::of_broker(key).map_or("", |setting| self.settings.topic_defaults.get(setting));
            Some((dynamic_kind(key)?, broker.and_then(|_| image.broker_config(None, key)).unwrap_or(default)))
        };
        let requested = changed(&before, changes, inherited)?;
        let after = parsed(&before, requested, broker_settings::parse).map_err(as_invalid_request)?;
        if let Some(key) = after.keys().find(|key| is_tls_setting(key)) {
            if broker.is_none() {
                return Err(Refusal::InvalidRequest(format!("{key} can only be set for a single broker")));
            }
            if !image.metadata_version().has_security() {
                let message = format!("{key} needs a newer metadata.version: run `broker features upgrade`");
                return Err(Refusal::InvalidRequest(message));
            }
        }
        if broker.is_some() && after.contains_key("min.insync.replicas") {
            return Err(Refusal::InvalidConfig(
                "min.insync.replicas can only be set cluster-wide, because the replicas of a topic must agree: set it \
                 on the default broker resource (empty name)"
                    .into(),
            ));
        }
        let record = |(name, value)| Record::BrokerConfig(BrokerConfig { broker, name, value });
        let records: Vec<Record> = differences(&before, &after).map(record).collect();
        let mut next = image.clone();
        records.iter().for_each(|record| next.apply(record));
        broker_settings::check_together(&next, broker)?;
        Ok(records)
    }
}

fn alter_named(
    table: &NamedSettings,
    image: &Image,
    name: &str,
    changes: &ConfigChanges,
    check_together: impl Fn(&Values) -> Result<(), Refusal>,
) -> Result<Vec<Record>, Refusal> {
    if name.is_empty() {
        return Err(Refusal::InvalidRequest(format!("the name of the {} is empty", table.resource)));
    }
    let before = table.own(image, name);
    let inherited = |setting: &str| table.known(setting).ok().map(|known| (known.kind, known.default));
    let requested = changed(&before, changes, inherited)?;
    let after = parsed(&before, requested, |setting, value| table.known(setting)?.kind.parse(setting, value))?;
    check_together(&after)?;
    if before.len() < after.len() {
        table.check_space(image)?;
    }
    Ok(differences(&before, &after).map(|(setting, value)| table.record(name, &setting, value)).collect())
}

/// Kafka's error for an invalid setting depends on the type of resource.
fn as_invalid_request(refusal: Refusal) -> Refusal {
    match refusal {
        Refusal::InvalidConfig(message) => Refusal::InvalidRequest(message),
        other => other,
    }
}

/// A resource's own settings after `changes`, unchecked. `inherited` gives a setting's kind, and its value if unset.
fn changed<'a>(
    before: &Values,
    changes: &ConfigChanges,
    inherited: impl Fn(&str) -> Option<(Kind, &'a str)>,
) -> Result<Values, Refusal> {
    let operations = match changes {
        ConfigChanges::Single(operations) => operations,
        ConfigChanges::Whole(settings) => {
            return Ok(settings.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))).collect());
        }
    };
    let list = |name: &str| match inherited(name) {
        Some((kind, inherited)) if kind.is_list() => Ok(before.get(name).map_or(inherited, String::as_str)),
        _ => Err(Refusal::InvalidConfig(format!(
            "cannot append to or subtract from \"{name}\" because it is not a list: set or delete it instead"
        ))),
    };
    let mut after = before.clone();
    for (name, operation) in operations {
        let value = match operation {
            ConfigOperation::Set(value) => value.clone(),
            // Any name can be deleted, as in Kafka: tools delete settings without checking that they exist.
            ConfigOperation::Delete => {
                after.remove(name);
                continue;
            }
            ConfigOperation::Append(more) => {
                let list = list(name)?;
                // An empty item stays, so that a list of fixed words refuses it, as in Kafka.
                let more = more.split(',').map(str::trim).filter(|item| items(list).all(|known| known != *item));
                items(list).chain(more).collect::<Vec<_>>().join(",")
            }
            ConfigOperation::Subtract(less) => {
                let rest = items(list(name)?).filter(|item| items(less).all(|gone| gone != *item));
                rest.collect::<Vec<_>>().join(",")
            }
        };
        after.insert(name.clone(), value);
    }
    Ok(after)
}

/// Checks the values that differ from `before`, and gives them their canonical form.
fn parsed(
    before: &Values,
    mut requested: Values,
    parse: impl Fn(&str, &str) -> Result<String, Refusal>,
) -> Result<Values, Refusal> {
    for (name, value) in &mut requested {
        if before.get(name) != Some(value) {
            *value = parse(name, value)?;
        }
    }
    Ok(requested)
}

/// The settings that differ, each with its value in `after`.
fn differences<'a>(before: &'a Values, after: &'a Values) -> impl Iterator<Item = (String, Option<String>)> + 'a {
    let set = after.iter().filter(|(name, value)| before.get(*name) != Some(value));
    let deleted = before.keys().filter(|name| !after.contains_key(*name));
    set.map(|(name, value)| (name.clone(), Some(value.clone()))).chain(deleted.map(|name| (name.clone(), None)))
}

impl ConfigChanges {
    fn names(&self) -> Vec<&str> {
        match self {
            ConfigChanges::Single(operations) => operations.iter().map(|(name, _)| name.as_str()).collect(),
            ConfigChanges::Whole(settings) => settings.iter().map(|(name, _)| name.as_str()).collect(),
        }
    }
}
