//! Episodes of idempotent and transactional producers, in both versions of the transaction protocol (KIP-890).

use serde_json::{Value, json};

use super::draft::{Draft, LONG_TIMEOUT_MS, PRODUCERS, named_topic, with};
use super::{offsets, records};
use crate::program::symbols::UNKNOWN_PRODUCER_ID;

fn actor(producer: usize) -> Option<String> {
    Some(format!("producer{producer}"))
}

/// Mostly the first.
fn any_producer(draft: &mut Draft) -> usize {
    if draft.chance(60) { 0 } else { draft.below(PRODUCERS) }
}

fn id_and_epoch(producer: usize) -> Value {
    json!({ "producer_id": format!("@producer{producer}.id"), "producer_epoch": format!("@producer{producer}.epoch") })
}

fn transactional_id(draft: &Draft, producer: usize) -> Value {
    json!(format!("$transactional{}", draft.producers[producer].transactional_id))
}

fn credentials(draft: &Draft, producer: usize) -> Value {
    with(id_and_epoch(producer), json!({ "transactional_id": transactional_id(draft, producer) }))
}

/// The next batch of a producer.
fn batch(draft: &mut Draft, producer: usize) -> Value {
    with(with(records::batch(draft), id_and_epoch(producer)), json!({ "base_sequence": "@sequence" }))
}

/// A sequence number or an epoch that is stale, too new or extreme.
fn mistake(draft: &mut Draft, producer: usize) -> Value {
    let epoch = |offset: &str| format!("@producer{producer}.epoch{offset}");
    draft.weighted(&[
        (6, json!({ "base_sequence": "@last_sequence" })),
        (3, json!({ "base_sequence": "@sequence+1" })),
        (2, json!({ "base_sequence": "@sequence-1" })),
        (3, json!({ "base_sequence": 0 })),
        (1, json!({ "base_sequence": -1 })),
        (2, json!({ "base_sequence": i32::MAX - 1 })),
        (3, json!({ "producer_epoch": epoch("+1") })),
        (1, json!({ "producer_epoch": epoch("+1"), "base_sequence": 3 })),
        (3, json!({ "producer_epoch": epoch("-1") })),
        (1, json!({ "producer_epoch": i16::MAX })),
        (1, json!({ "producer_id": format!("@producer{producer}.old_id") })),
        (1, json!({ "producer_id": UNKNOWN_PRODUCER_ID })),
    ])
}

pub(super) fn init_idempotent(draft: &mut Draft) {
    let producer = any_producer(draft);
    init(draft, producer, Value::Null);
}

pub(super) fn init_transactional(draft: &mut Draft) {
    let producer = any_producer(draft);
    init(draft, producer, transactional_id(draft, producer));
    // The first attempt may only have aborted a transaction.
    if draft.chance(50) {
        init(draft, producer, transactional_id(draft, producer));
    }
}

fn init(draft: &mut Draft, producer: usize, transactional_id: Value) {
    let has_id = std::mem::replace(&mut draft.producers[producer].has_id, true);
    let timeout_ms = if has_id {
        draft.mostly(LONG_TIMEOUT_MS, &[json!(0), json!(900_000), json!(900_001)])
    } else {
        json!(LONG_TIMEOUT_MS)
    };
    let mut request = json!({ "transactional_id": transactional_id, "transaction_timeout_ms": timeout_ms });
    // KIP-360: a producer that recovers from an error names its id, and may have missed the previous response.
    if has_id && draft.chance(55) {
        request = with(request, id_and_epoch(producer));
        if draft.chance(30) {
            request["producer_epoch"] = json!(format!("@producer{producer}.epoch-1"));
        }
    }
    let version = draft.version("InitProducerId");
    draft.request_as(actor(producer), "InitProducerId", version, request);
}

fn idempotent_producer(draft: &mut Draft) -> usize {
    let producer = any_producer(draft);
    if !draft.producers[producer].has_id {
        init(draft, producer, Value::Null);
    }
    producer
}

fn transactional_producer(draft: &mut Draft) -> usize {
    let producer = any_producer(draft);
    if !draft.producers[producer].has_id {
        init(draft, producer, transactional_id(draft, producer));
    }
    producer
}

fn send_batch(draft: &mut Draft, batch: Value) {
    let topic = draft.topic();
    let request = records::produce_request(topic, draft.partition(topic), json!([batch]));
    draft.request("Produce", request);
}

pub(super) fn send(draft: &mut Draft) {
    let producer = idempotent_producer(draft);
    let batch = batch(draft, producer);
    // More than the five batches whose duplicates a broker recognizes.
    for _ in 0..draft.pick(&[1, 1, 1, 2, 6]) {
        send_batch(draft, batch.clone());
    }
    if draft.chance(25) {
        send_batch(draft, with(batch, json!({ "base_sequence": "@last_sequence" })));
    }
}

pub(super) fn send_out_of_sequence(draft: &mut Draft) {
    let producer = idempotent_producer(draft);
    let batch = with(batch(draft, producer), mistake(draft, producer));
    for _ in 0..draft.pick(&[1, 1, 2]) {
        send_batch(draft, batch.clone());
    }
}

/// Several batches in flight, sometimes with a duplicate or a gap.
pub(super) fn pipeline(draft: &mut Draft) {
    let producer = idempotent_producer(draft);
    let (topic, batch) = (draft.topic(), batch(draft, producer));
    let count = batch["records"].as_array().map_or(0, Vec::len);
    draft.pipelined(|draft| {
        for place in draft.pick(&[[0, 1, 2], [0, 1, 2], [0, 0, 1], [0, 2, 1], [0, 1, 0]]) {
            let batch = with(batch.clone(), json!({ "base_sequence": format!("@sequence+{}", place * count) }));
            draft.request("Produce", records::produce_request(topic, 0, json!([batch])));
        }
    });
}

/// A version of the producer's transaction protocol. `first_of_version_2` is where the API changes over.
fn version(draft: &mut Draft, producer: usize, api: &str, first_of_version_2: i16) -> i16 {
    let uses_version_2 = draft.producers[producer].uses_version_2 != draft.chance(3);
    draft.version_in(api, if uses_version_2 { first_of_version_2..=i16::MAX } else { 0..=first_of_version_2 - 1 })
}

fn add_partition(draft: &mut Draft, producer: usize, topic: usize, partition: i32) {
    let mut topics = vec![with(named_topic(topic), json!({ "partitions": [partition] }))];
    if draft.chance(15) {
        topics.extend(draft.topics_with("partitions", |_, index| json!(index)));
    }
    let credentials = credentials(draft, producer);
    let request = json!({
        "v3_and_below_transactional_id": credentials["transactional_id"],
        "v3_and_below_producer_id": credentials["producer_id"],
        "v3_and_below_producer_epoch": credentials["producer_epoch"],
        "v3_and_below_topics": topics,
    });
    let version = draft.version_in("AddPartitionsToTxn", 0..=3);
    draft.request_as(None, "AddPartitionsToTxn", version, request);
}

/// The versions that brokers send to each other.
pub(super) fn add_partitions_as_broker(draft: &mut Draft) {
    let producer = transactional_producer(draft);
    let topics = draft.topics_with("partitions", |_, index| json!(index));
    let transaction = with(credentials(draft, producer), json!({ "verify_only": draft.chance(60), "topics": topics }));
    let version = draft.version_in("AddPartitionsToTxn", 4..=i16::MAX);
    draft.request_as(None, "AddPartitionsToTxn", version, json!({ "transactions": [transaction] }));
}

pub(super) fn write_in_transaction(draft: &mut Draft) {
    let producer = transactional_producer(draft);
    write(draft, producer, json!({}));
}

pub(super) fn write_with_mistake(draft: &mut Draft) {
    let producer = transactional_producer(draft);
    let change = if draft.chance(25) { json!({ "transactional": false }) } else { mistake(draft, producer) };
    write(draft, producer, change);
}

/// `change` has fields that replace those of the batch.
fn write(draft: &mut Draft, producer: usize, change: Value) {
    let topic = draft.topic();
    let partition = draft.partition(topic);
    if !draft.producers[producer].uses_version_2 && draft.chance(90) {
        add_partition(draft, producer, topic, partition);
    }
    let batch = with(with(batch(draft, producer), json!({ "transactional": true })), change);
    let request = records::produce_request(topic, partition, json!([batch]));
    let request = with(request, json!({ "transactional_id": transactional_id(draft, producer) }));
    let version = version(draft, producer, "Produce", 12);
    draft.request_as(None, "Produce", version, request);
}

pub(super) fn commit_offsets(draft: &mut Draft) {
    let producer = transactional_producer(draft);
    let request = with(credentials(draft, producer), json!({ "group_id": draft.group() }));
    if !draft.producers[producer].uses_version_2 && draft.chance(90) {
        draft.request("AddOffsetsToTxn", request.clone());
    }
    let mut request = with(request, json!({ "topics": offsets::offsets(draft) }));
    if let Some(member) = offsets::committing_member(draft) {
        request = with(with(request, member.identity), json!({ "generation_id": member.epoch }));
    }
    let version = version(draft, producer, "TxnOffsetCommit", 5);
    draft.request_as(None, "TxnOffsetCommit", version, request);
}

pub(super) fn end_transaction(draft: &mut Draft) {
    let producer = transactional_producer(draft);
    draft.producers[producer].has_committed_last = draft.chance(55);
    let committed = draft.producers[producer].has_committed_last;
    end(draft, producer, json!({ "committed": committed }));
}

/// Repeats the last EndTxn as a producer that has missed its response, or asks for the opposite.
pub(super) fn end_again(draft: &mut Draft) {
    let producer = transactional_producer(draft);
    let mut change = json!({ "committed": draft.producers[producer].has_committed_last != draft.chance(35) });
    if draft.producers[producer].uses_version_2 && draft.chance(70) {
        change["producer_epoch"] = json!(format!("@producer{producer}.epoch-1"));
    }
    end(draft, producer, change);
}

fn end(draft: &mut Draft, producer: usize, fields: Value) {
    draft.offsets += 1;
    let version = version(draft, producer, "EndTxn", 5);
    draft.request_as(actor(producer), "EndTxn", version, with(credentials(draft, producer), fields));
}

/// As an operator who aborts a hanging transaction, or a coordinator whose marker comes late.
pub(super) fn write_markers(draft: &mut Draft) {
    let producer = transactional_producer(draft);
    let marker = json!({
        // After a marker from the future, Kafka never completes the producer's next transaction.
        "producer_epoch": format!("@producer{producer}.epoch{}", draft.pick(&["", "", "-1"])),
        "transaction_result": draft.chance(30),
        "topics": draft.topics_with("partition_indexes", |_, index| json!(index)),
        // A higher epoch would fence the real coordinator, whose epoch depends on the broker's past.
        "coordinator_epoch": 0,
        "transaction_version": if draft.producers[producer].uses_version_2 { 2 } else { 1 },
    });
    let version = draft.version("WriteTxnMarkers");
    let request = json!({ "markers": [with(id_and_epoch(producer), marker)] });
    draft.unmutated("WriteTxnMarkers", version, request);
}

pub(super) fn describe_producers(draft: &mut Draft) {
    let request = json!({ "topics": draft.topics_with("partition_indexes", |_, index| json!(index)) });
    draft.request("DescribeProducers", request);
}

pub(super) fn describe_transactions(draft: &mut Draft) {
    draft.request("DescribeTransactions", json!({ "transactional_ids": ["$transactional0", "$transactional1"] }));
}

pub(super) fn list_transactions(draft: &mut Draft) {
    let states =
        [json!([]), json!(["Ongoing"]), json!(["Empty", "CompleteAbort"]), json!(["CompleteCommit", "ongoing"])];
    let request = json!({
        "state_filters": draft.pick(&states),
        // Mostly, because an unfiltered list has the ids of all programs.
        "producer_id_filters": draft.mostly(json!(["@producer0.id", "@producer1.id"]), &[json!([])]),
        "duration_filter": draft.mostly(-1, &[json!(3_600_000)]),
        "transactional_id_pattern": draft.pick(&[Value::Null, json!("$.*0"), json!("$trans"), json!("("), json!("")]),
    });
    draft.request("ListTransactions", request);
}
