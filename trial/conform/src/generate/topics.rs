//! Episodes that create, describe, change and delete topics.

use serde_json::{Value, json};

use super::ProgramTheme::{self, Base};
use super::draft::{Draft, TOPICS, named_topic, padded, topic_name, with};
use super::{Theme, configs};

/// For requests that the controller handles.
const TIMEOUT_MS: i32 = 30_000;

/// Creates the first topics of a program. Only later requests are mutated.
pub(super) fn prepare(draft: &mut Draft, theme: ProgramTheme) {
    let count = if theme == Base(Theme::Cluster) { 1 } else { draft.pick(&[1, 1, 2]) };
    let stores_records = matches!(theme, Base(Theme::Records | Theme::Idempotence | Theme::Transactions));
    let topics: Vec<Value> = (0..count)
        .map(|topic| {
            let has_config = stores_records && draft.chance(if theme == Base(Theme::Records) { 50 } else { 15 });
            let configs: Vec<Value> = has_config.then(|| configs::storage_setting(draft)).into_iter().collect();
            with(new_topic(draft, topic), json!({ "configs": configs }))
        })
        .collect();
    if draft.options.versions.of("CreateTopics").is_some() {
        draft.request("CreateTopics", json!({ "topics": topics }));
    } else {
        let names: Vec<Value> = (0..count).map(|topic| json!({ "name": topic_name(topic) })).collect();
        draft.request("Metadata", json!({ "topics": names, "allow_auto_topic_creation": true }));
    }
    draft.mutation_percent = draft.pick(&[0, 5, 10, 20, 30]);
}

pub(super) fn new_topic(draft: &mut Draft, topic: usize) -> Value {
    let partitions = draft.pick(&[1, 1, 2, 2, 3]);
    if draft.partitions[topic] == 0 {
        draft.partitions[topic] = partitions;
    }
    json!({ "name": topic_name(topic), "num_partitions": partitions, "replication_factor": 1 })
}

pub(super) fn create_variously(draft: &mut Draft) {
    let topics = draft.some(3, |draft| {
        let topic = draft.below(TOPICS);
        let assigned = |index: i32, brokers: Value| json!({ "partition_index": index, "broker_ids": brokers });
        let here = |index: i32| assigned(index, json!(["@broker"]));
        let manual = |list: Value| json!({ "num_partitions": -1, "replication_factor": -1, "assignments": list });
        let variants = [
            json!({ "num_partitions": -1 }),
            json!({ "replication_factor": -1 }),
            json!({ "num_partitions": draft.pick(&[0, -2]) }),
            json!({ "replication_factor": draft.pick(&[0, -2, 2, 3]) }),
            manual(json!([here(0), here(1)])),
            manual(json!([here(1), here(0)])),
            manual(json!([here(1)])),
            manual(json!([here(0), here(0)])),
            manual(json!([assigned(0, json!([]))])),
            manual(json!([assigned(0, json!(["@broker", "@broker"]))])),
            manual(json!([here(0), assigned(1, json!([1_000_000]))])),
            json!({ "assignments": [here(0)] }),
            json!({ "name": draft.pick(&["$a.b", "$a_b", "$a/b", "$A-b", ""]) }),
            json!({ "name": padded("$long", draft.pick(&[249, 250])) }),
        ];
        let variant = if draft.chance(65) { draft.pick(&variants) } else { json!({}) };
        with(new_topic(draft, topic), variant)
    });
    let request = json!({ "topics": topics, "validate_only": draft.chance(15) });
    draft.request("CreateTopics", request);
}

pub(super) fn delete(draft: &mut Draft) {
    let topic = draft.topic();
    delete_one(draft, topic);
}

fn delete_one(draft: &mut Draft, topic: usize) {
    let (by_name, by_id) =
        (json!({ "name": topic_name(topic) }), json!({ "topic_id": named_topic(topic)["topic_id"] }));
    let topics = draft.weighted(&[
        (10, json!([by_name])),
        (10, json!([by_id])),
        (1, json!([by_name, by_id])),
        (1, json!([named_topic(topic)])),
    ]);
    draft.partitions[topic] = 0;
    draft.request(
        "DeleteTopics",
        json!({ "topics": topics, "topic_names": [topic_name(topic)], "timeout_ms": TIMEOUT_MS }),
    );
}

pub(super) fn recreate(draft: &mut Draft) {
    let topic = draft.topic();
    delete_one(draft, topic);
    let request = json!({ "topics": [new_topic(draft, topic)] });
    draft.request("CreateTopics", request);
}

pub(super) fn grow(draft: &mut Draft) {
    let topic = draft.topic();
    let more = draft.pick(&[1, 1, 1, 2, 0, -1]);
    let brokers = draft.mostly(json!(["@broker"]), &[json!([]), json!([1_000_000]), json!(["@broker", "@broker"])]);
    let assignments = draft.chance(30).then(|| vec![json!({ "broker_ids": brokers })]);
    let topics =
        json!([{ "name": topic_name(topic), "count": draft.partitions[topic] + more, "assignments": assignments }]);
    let validate_only = draft.chance(10);
    if draft.partitions[topic] > 0 && assignments.is_none() && !validate_only {
        draft.partitions[topic] += more.max(0);
    }
    draft.request(
        "CreatePartitions",
        json!({ "topics": topics, "timeout_ms": TIMEOUT_MS, "validate_only": validate_only }),
    );
}

pub(super) fn metadata(draft: &mut Draft) {
    let version = draft.version("Metadata");
    let by_id = version >= 10 && draft.chance(35);
    let topics = draft.some(3, |draft| {
        let topic = if draft.chance(75) { draft.topic() } else { draft.below(TOPICS) };
        // The Java client sends an empty name beside an id.
        let name = draft.pick(&[Value::Null, json!(""), json!(""), topic_name(topic)]);
        if by_id { with(named_topic(topic), json!({ "name": name })) } else { json!({ "name": topic_name(topic) }) }
    });
    let all = if version == 0 { json!([]) } else { Value::Null };
    let request = json!({
        "topics": draft.mostly(topics, &[all, json!([])]),
        "allow_auto_topic_creation": draft.chance(25),
        "include_cluster_authorized_operations": draft.chance(25),
        "include_topic_authorized_operations": draft.chance(25),
    });
    draft.request_as(None, "Metadata", version, request);
}

pub(super) fn describe_partitions(draft: &mut Draft) {
    let topics = draft.some(3, |draft| named_topic(draft.topic()));
    let topic = draft.topic();
    let cursor = json!({ "topic_name": topic_name(topic), "partition_index": draft.partition(topic) });
    let request = json!({
        "topics": topics,
        "response_partition_limit": draft.pick(&[2_000, 2_000, 1, 2, 3, 0]),
        "cursor": draft.chance(30).then_some(cursor),
    });
    draft.request("DescribeTopicPartitions", request);
}

pub(super) fn elect_leaders(draft: &mut Draft) {
    let partitions = draft.topics_with("partitions", |_, index| json!(index));
    let request =
        json!({ "election_type": draft.below(2), "topic_partitions": draft.mostly(partitions, &[Value::Null]) });
    draft.request("ElectLeaders", request);
}

pub(super) fn reassign(draft: &mut Draft) {
    let topics = draft.topics_with("partitions", |draft, index| {
        let replicas = [json!(["@broker"]), Value::Null, json!([]), json!(["@broker", "@broker"]), json!([1_000_000])];
        json!({ "partition_index": index, "replicas": draft.pick(&replicas) })
    });
    let request = json!({ "topics": topics, "allow_replication_factor_change": draft.chance(70) });
    draft.request("AlterPartitionReassignments", request);
}

pub(super) fn list_reassignments(draft: &mut Draft) {
    let topics = draft.topics_with("partition_indexes", |_, index| json!(index));
    let request = json!({ "topics": draft.mostly(topics, &[Value::Null]) });
    draft.request("ListPartitionReassignments", request);
}

pub(super) fn describe_log_dirs(draft: &mut Draft) {
    let topics = draft.topics_with("partitions", |_, index| json!(index));
    let request = json!({ "topics": draft.mostly(topics, &[Value::Null]) });
    draft.request("DescribeLogDirs", request);
}

pub(super) fn alter_log_dirs(draft: &mut Draft) {
    describe_log_dirs(draft);
    let directory = |draft: &mut Draft| {
        let path = draft.mostly("@log_dir", &[json!("/no/such/directory"), json!("relative"), json!("")]);
        json!({ "path": path, "topics": draft.topics_with("partitions", |_, index| json!(index)) })
    };
    let request = json!({ "dirs": [directory(draft)] });
    draft.request("AlterReplicaLogDirs", request);
}
