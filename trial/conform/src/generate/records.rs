//! Episodes that write, read and delete records.

use serde_json::{Value, json};

use super::draft::{Draft, TOPICS, named_topic, padded, with};
use crate::wire::FLAWS;

const TIMEOUT_MS: i32 = 30_000;
/// More than any program stores in a partition.
const ALL_BYTES: i32 = 16 << 20;
/// Kafka's default for `max.message.bytes`.
const BATCH_BYTES_MAX: usize = 1_048_588;

/// A valid batch without a producer id.
pub(super) fn batch(draft: &mut Draft) -> Value {
    let records = draft.some(4, |draft| {
        let usual = format!("@time+{}", 100 * draft.below(8));
        // Missing, long ago, two hours ahead, and in microseconds.
        let odd = [json!(-1), json!(0), json!("@time+7800000"), json!(1_700_000_000_000_000i64), json!(-2)];
        let timestamp = if draft.chance(3) { draft.pick(&odd) } else { json!(usual) };
        let (key, value) = (format!("k{}", draft.below(3)), format!("v{}", draft.offsets));
        let mut record = json!({ "timestamp": timestamp, "key": key, "value": value });
        match draft.below(30) {
            0 => record["key"] = Value::Null,
            1 => record["key"] = json!(""),
            2 => record["value"] = Value::Null,
            3 => record["value"] = padded("v", 2_000),
            4 => record["headers"] = json!([["h", "1"], ["h", null], ["", ""]]),
            _ => {}
        }
        record
    });
    draft.offsets += records.len() as i64;
    let mut batch = json!({ "records": records });
    if draft.chance(30) {
        batch["compression"] = json!(draft.pick(&["gzip", "snappy", "lz4", "zstd"]));
    }
    batch
}

/// A Produce request with these batches for one partition.
pub(super) fn produce_request(topic: usize, partition: i32, batches: Value) -> Value {
    let topic = with(named_topic(topic), json!({ "partition_data": [{ "index": partition, "records": batches }] }));
    json!({ "acks": -1, "timeout_ms": TIMEOUT_MS, "topic_data": [topic] })
}

pub(super) fn produce(draft: &mut Draft) {
    let topics =
        draft.topics_with("partition_data", |draft, index| json!({ "index": index, "records": [batch(draft)] }));
    let request = json!({ "acks": draft.pick(&[-1, -1, -1, 1, 0]), "timeout_ms": TIMEOUT_MS, "topic_data": topics });
    draft.request("Produce", request);
}

pub(super) fn produce_flawed(draft: &mut Draft) {
    let valid = batch(draft);
    let batches = match draft.below(14) {
        0 => draft.pick(&[Value::Null, json!([]), json!("not a batch"), json!([{ "records": [] }])]),
        1 => json!([valid, batch(draft)]),
        _ => json!([with(valid, json!({ "flaw": draft.pick(&FLAWS) }))]),
    };
    let topic = draft.topic();
    let request = produce_request(topic, draft.partition(topic), batches);
    let acks = draft.pick(&[-1, -1, -1, 1, 0]);
    draft.request("Produce", with(request, json!({ "acks": acks })));
}

/// Around the limit of a batch, before and after compression.
pub(super) fn produce_large(draft: &mut Draft) {
    let length = draft.pick(&[70_000, BATCH_BYTES_MAX - 72, BATCH_BYTES_MAX - 71, 3 * BATCH_BYTES_MAX]);
    let record = json!({ "timestamp": "@time", "value": padded("v", length) });
    let batch = json!({ "compression": draft.pick(&["none", "none", "lz4", "zstd"]), "records": [record] });
    let topic = draft.topic();
    draft.request("Produce", produce_request(topic, 0, json!([batch])));
}

/// Mostly one within the log.
fn offset(draft: &mut Draft) -> i64 {
    let end = draft.pick(&[1, 3, draft.offsets / 2 + 1, draft.offsets + 2]);
    draft.below(end as usize) as i64
}

fn leader_epoch(draft: &mut Draft) -> i32 {
    draft.weighted(&[(12, -1), (12, 0), (1, 1)])
}

fn fetch_request(draft: &mut Draft) -> Value {
    let topics = draft.topics_with("partitions", |draft, index| {
        json!({
            "partition": index,
            "fetch_offset": offset(draft),
            "partition_max_bytes": draft.mostly(ALL_BYTES, &[json!(0), json!(1)]),
            "current_leader_epoch": leader_epoch(draft),
            "last_fetched_epoch": draft.mostly(-1, &[json!(0), json!(0), json!(1)]),
        })
    });
    json!({
        "topics": topics,
        "isolation_level": draft.below(2),
        "max_wait_ms": draft.pick(&[0, 0, 10]),
        "min_bytes": draft.pick(&[0, 1, 1, ALL_BYTES]),
        "max_bytes": draft.mostly(i32::MAX, &[json!(0), json!(1)]),
        "rack_id": draft.mostly("", &[json!("rack")]),
    })
}

pub(super) fn fetch(draft: &mut Draft) {
    let request = fetch_request(draft);
    draft.request("Fetch", request);
}

/// Opens a fetch session (KIP-227), or continues or closes it.
pub(super) fn fetch_in_session(draft: &mut Draft) {
    // A session names its topics either always by id or never.
    let versions = draft.pick(&[7..=12, 13..=i16::MAX]);
    let version = draft.version_in("Fetch", versions);
    for round in 0..1 + draft.below(4) {
        let mut request = fetch_request(draft);
        request["session_id"] = json!("@session0.id");
        request["session_epoch"] = json!("@session0.epoch");
        if !draft.has_fetch_session || round == 0 && draft.chance(80) {
            request["session_epoch"] = json!(0);
        } else if draft.chance(10) {
            request["session_epoch"] = json!(-1);
        } else if draft.chance(60) {
            request["topics"] = json!([]);
            if draft.chance(25) {
                request["forgotten_topics_data"] = json!(draft.topics_with("partitions", |_, index| json!(index)));
            }
        }
        draft.has_fetch_session = true;
        draft.request_as(Some("session0".into()), "Fetch", version, request);
        if draft.chance(40) {
            produce(draft);
        }
    }
}

/// Every partition, from offset 0.
pub(super) fn read_all(draft: &mut Draft) {
    let all = |topic: usize| {
        let partition = |index| json!({ "partition": index, "partition_max_bytes": ALL_BYTES });
        with(
            named_topic(topic),
            json!({ "partitions": (0..draft.partitions[topic]).map(partition).collect::<Value>() }),
        )
    };
    let topics: Vec<Value> = (0..TOPICS).filter(|topic| draft.partitions[*topic] > 0).map(all).collect();
    let request = json!({ "topics": topics, "isolation_level": draft.below(2) });
    draft.request("Fetch", request);
}

pub(super) fn list_offsets(draft: &mut Draft) {
    let topics = draft.topics_with("partitions", |draft, index| {
        let timestamp = match draft.below(3) {
            0 => json!(format!("@time+{}", 50 * draft.below(17))),
            // Latest, earliest, highest timestamp, then those of tiered storage.
            _ => json!(draft.weighted(&[(6, -1), (4, -2), (4, -3), (1, -4), (1, -5), (1, -6), (1, 0)])),
        };
        json!({ "partition_index": index, "timestamp": timestamp, "current_leader_epoch": leader_epoch(draft) })
    });
    let request =
        json!({ "replica_id": -1, "isolation_level": draft.below(2), "topics": topics, "timeout_ms": TIMEOUT_MS });
    draft.request("ListOffsets", request);
}

pub(super) fn delete_records(draft: &mut Draft) {
    let topics = draft.topics_with("partitions", |draft, index| {
        // -1 is the high watermark.
        json!({ "partition_index": index, "offset": if draft.chance(35) { -1 } else { offset(draft) } })
    });
    draft.request("DeleteRecords", json!({ "topics": topics, "timeout_ms": TIMEOUT_MS }));
}

pub(super) fn offset_for_leader_epoch(draft: &mut Draft) {
    let topics = draft.topics_with("partitions", |draft, index| {
        json!({
            "partition": index,
            "current_leader_epoch": leader_epoch(draft),
            "leader_epoch": draft.pick(&[0, 0, 0, 1, -1]),
        })
    });
    draft.request("OffsetForLeaderEpoch", json!({ "replica_id": -1, "topics": topics }));
}

/// Each request must see what those before it on the connection did.
pub(super) fn pipeline(draft: &mut Draft) {
    draft.pipelined(|draft| {
        for _ in 0..2 + draft.below(3) {
            let episodes: [fn(&mut Draft); 5] = [produce, produce, fetch, list_offsets, delete_records];
            draft.pick(&episodes)(draft);
        }
    });
}
