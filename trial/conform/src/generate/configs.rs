//! Episodes that describe and change the settings of topics, groups and the broker.

use serde_json::{Value, json};

use super::draft::{Draft, TOPICS, topic_name, with};
use super::topics;
use crate::program::scope::{BROKER_RESOURCE, GROUP_RESOURCE, TOPIC_RESOURCE};

/// A setting, and some values of it, valid or not.
type Setting = (&'static str, &'static [&'static str]);

const BOOLEANS: &[&str] = &["true", "false", "TRUE", " False ", "yes"];
/// Long enough not to expire during a program.
const DURATIONS: &[&str] = &["86400000", "9223372036854775807", "-1", "-2", " 3600000 ", "1h"];
const REPLICAS: &[&str] = &["*", "0:1", "0:1,1:1", "0", "*,0:1"];

/// Every topic setting of Kafka 4.4.
const TOPIC_SETTINGS: &[Setting] = &[
    ("cleanup.policy", &["compact", "delete", "compact,delete", "delete, compact", "delete,delete", "none"]),
    ("compression.gzip.level", &["1", "9", "-1", "0", "10"]),
    ("compression.lz4.level", &["1", "17", "0", "18"]),
    ("compression.type", &["producer", "uncompressed", "gzip", "zstd", "none", "GZIP"]),
    ("compression.zstd.level", &["1", "22", "-5", "23"]),
    ("delete.retention.ms", DURATIONS),
    ("errors.deadletterqueue.group.enable", &["true", "false", "yes"]),
    ("file.delete.delay.ms", DURATIONS),
    ("flush.messages", &["1", "1000", "0"]),
    ("flush.ms", DURATIONS),
    ("follower.replication.throttled.replicas", REPLICAS),
    ("index.interval.bytes", &["0", "8192", "-1", "2147483648"]),
    ("leader.replication.throttled.replicas", REPLICAS),
    ("local.retention.bytes", &["-2", "-1", "1000000000", "-3"]),
    ("local.retention.ms", DURATIONS),
    ("max.compaction.lag.ms", DURATIONS),
    ("max.decompressed.message.bytes", &["1", "1000", "0", "2147483640"]),
    ("max.message.bytes", &["0", "1000", "10485760", "-1"]),
    ("message.timestamp.after.max.ms", DURATIONS),
    ("message.timestamp.before.max.ms", DURATIONS),
    ("message.timestamp.type", &["CreateTime", "LogAppendTime", "logappendtime"]),
    ("min.cleanable.dirty.ratio", &["0", "0.25", "1", "1e-2", "1.5"]),
    ("min.compaction.lag.ms", DURATIONS),
    ("min.insync.replicas", &["1", "2", "0"]),
    ("preallocate", BOOLEANS),
    ("remote.copy.lag.bytes", &["0", "1000", "-1", "-2"]),
    ("remote.copy.lag.ms", &["0", "1000", "-1", "-2"]),
    ("remote.log.copy.disable", BOOLEANS),
    ("remote.log.delete.on.disable", BOOLEANS),
    ("remote.storage.enable", BOOLEANS),
    ("retention.bytes", &["-1", "1000000000", "-2", "+1000000000"]),
    ("retention.ms", DURATIONS),
    ("segment.bytes", &["1048576", "2097152", "1048575", "2147483648"]),
    ("segment.index.bytes", &["1048576", "3"]),
    ("segment.jitter.ms", &["0", "1000", "-1"]),
    ("segment.ms", DURATIONS),
    ("unclean.leader.election.enable", BOOLEANS),
    ("no.such.setting", &["1"]),
];

/// Those that change what a produce stores or refuses.
const STORAGE_SETTINGS: &[Setting] = &[
    ("cleanup.policy", &["compact", "compact,delete"]),
    ("compression.type", &["uncompressed", "gzip", "snappy", "lz4", "zstd"]),
    ("max.decompressed.message.bytes", &["20", "1000"]),
    ("max.message.bytes", &["1000"]),
    ("message.timestamp.type", &["LogAppendTime"]),
    ("message.timestamp.before.max.ms", &["60000", "3600000"]),
    ("message.timestamp.after.max.ms", &["9223372036854775807"]),
    ("min.insync.replicas", &["2"]),
    ("segment.bytes", &["1048576"]),
];

const GROUP_SETTINGS: &[Setting] = &[
    ("consumer.assignment.interval.ms", &["0", "-1", "15001"]),
    ("share.delivery.count.limit", &["2", "10", "1", "11"]),
    ("share.partition.max.record.locks", &["100", "4000", "99", "4001"]),
    ("share.renew.acknowledge.enable", &["true", "false", "no"]),
    ("streams.assignor.name", &["sticky", "other"]),
    ("consumer.session.timeout.ms", &["50000", "60000", "1000", "60001"]),
    ("consumer.heartbeat.interval.ms", &["6000", "15000", "1000", "15001"]),
    ("no.such.setting", &["1"]),
];

/// None of these affects the programs that run at the same time.
const BROKER_SETTINGS: &[Setting] = &[
    ("log.cleaner.backoff.ms", &["20000", "-1"]),
    ("log.cleaner.io.max.bytes.per.second", &["1e9"]),
    ("max.connections", &["100000", "-1"]),
    ("max.connections.per.ip", &["100000"]),
    ("producer.id.expiration.ms", &["172800000", "0"]),
    ("leader.replication.throttled.rate", &["1000000000", "-1"]),
    ("follower.replication.throttled.rate", &["1000000000"]),
    ("node.id", &["5"]),
];

/// Operations of IncrementalAlterConfigs, by weight: set, delete, append, subtract.
const OPERATIONS: &[(u32, i8)] = &[(14, 0), (3, 1), (2, 2), (2, 3)];

fn setting(draft: &mut Draft, settings: &[Setting]) -> Value {
    let (name, values) = draft.pick(settings);
    json!({ "name": name, "value": draft.pick(values) })
}

pub(super) fn storage_setting(draft: &mut Draft) -> Value {
    setting(draft, STORAGE_SETTINGS)
}

fn topic_resource(draft: &mut Draft) -> Value {
    json!({ "resource_type": TOPIC_RESOURCE, "resource_name": topic_name(draft.topic()) })
}

/// Changes a resource, and often describes the settings that were named.
fn alter(draft: &mut Draft, api: &str, resource: Value, configs: Vec<Value>) {
    let keys: Vec<Value> = configs.iter().map(|config| config["name"].clone()).collect();
    let resources = [with(resource.clone(), json!({ "configs": configs }))];
    let request = json!({ "resources": resources, "validate_only": draft.chance(10) });
    let version = draft.version(api);
    if resource["resource_type"] == BROKER_RESOURCE {
        draft.unmutated(api, version, request);
    } else {
        draft.request_as(None, api, version, request);
    }
    if draft.chance(70) {
        describe_resource(draft, with(resource, json!({ "configuration_keys": keys })));
    }
}

fn describe_resource(draft: &mut Draft, resource: Value) {
    let is_broker = resource["resource_type"] == BROKER_RESOURCE;
    let request = json!({
        "resources": [resource], "include_synonyms": draft.chance(30), "include_documentation": draft.chance(10),
    });
    let version = draft.version("DescribeConfigs");
    if is_broker {
        // A mutation could ask for all settings, which describe the machine.
        draft.unmutated("DescribeConfigs", version, request);
    } else {
        draft.request_as(None, "DescribeConfigs", version, request);
    }
}

fn operations(draft: &mut Draft, settings: &[Setting]) -> Vec<Value> {
    draft.some(3, |draft| {
        let operation = draft.weighted(OPERATIONS);
        let lists: Vec<Setting> = settings
            .iter()
            .copied()
            .filter(|(name, _)| name.ends_with("policy") || name.ends_with("throttled.replicas"))
            .collect();
        let settings = if operation >= 2 && !lists.is_empty() && draft.chance(85) { &lists } else { settings };
        with(setting(draft, settings), json!({ "config_operation": operation }))
    })
}

pub(super) fn alter_incrementally(draft: &mut Draft) {
    let (resource, configs) = (topic_resource(draft), operations(draft, TOPIC_SETTINGS));
    alter(draft, "IncrementalAlterConfigs", resource, configs);
}

pub(super) fn replace(draft: &mut Draft) {
    let (resource, configs) = (topic_resource(draft), draft.some(3, |draft| setting(draft, TOPIC_SETTINGS)));
    alter(draft, "AlterConfigs", resource, configs);
}

pub(super) fn change_how_records_are_stored(draft: &mut Draft) {
    let resource = with(topic_resource(draft), json!({ "configs": [storage_setting(draft)] }));
    draft.request("IncrementalAlterConfigs", json!({ "resources": [resource] }));
}

pub(super) fn create_topic(draft: &mut Draft) {
    let (topic, configs) = (draft.below(TOPICS), draft.some(3, |draft| setting(draft, TOPIC_SETTINGS)));
    let request = json!({ "topics": [with(topics::new_topic(draft, topic), json!({ "configs": configs }))] });
    draft.request("CreateTopics", request);
}

pub(super) fn alter_group(draft: &mut Draft) {
    let resource = json!({ "resource_type": GROUP_RESOURCE, "resource_name": draft.group() });
    let configs = operations(draft, GROUP_SETTINGS);
    alter(draft, "IncrementalAlterConfigs", resource, configs);
}

/// Of this broker, or the default of all brokers.
pub(super) fn alter_broker(draft: &mut Draft) {
    if draft.options.is_disposable {
        let resource = json!({ "resource_type": BROKER_RESOURCE, "resource_name": draft.pick(&["@broker", ""]) });
        let configs = operations(draft, BROKER_SETTINGS);
        alter(draft, "IncrementalAlterConfigs", resource, configs);
    }
}

pub(super) fn describe(draft: &mut Draft) {
    let keys = draft.some(4, |draft| json!(draft.pick(TOPIC_SETTINGS).0));
    let keys = draft.chance(75).then_some(keys);
    let resource = with(topic_resource(draft), json!({ "configuration_keys": keys }));
    describe_resource(draft, resource);
}

pub(super) fn list_resources(draft: &mut Draft) {
    let types = draft.some(2, |draft| json!(draft.pick(&[TOPIC_RESOURCE, BROKER_RESOURCE, GROUP_RESOURCE, 8, 16, 0])));
    draft.request("ListConfigResources", json!({ "resource_types": types }));
}
