//! Whatever a client does, it is never the cluster that fails: generated clients that break the protocol's rules.

use std::ops::Range;

use serde_json::{Value, json};
use sim::{Stream, Streams};
use trial::serve::{FaultProfile, Plan, TestPlan};

use super::directed::test_plan;
use super::scripted::{Client, EPOCH, session};

const STEPS: u64 = 150;
const TOPICS: [&str; 2] = ["orders", "created"];
const SETTINGS: [(&str, &str); 9] = [
    ("retention.ms", "1"),
    ("retention.bytes", "1"),
    ("segment.ms", "1"),
    ("cleanup.policy", "compact"),
    ("min.insync.replicas", "5"),
    ("max.message.bytes", "1"),
    ("message.timestamp.type", "LogAppendTime"),
    ("unclean.leader.election.enable", "true"),
    ("compression.type", "zstd"),
];

#[derive(Clone, Default)]
struct Producer {
    transactional_id: Option<&'static str>,
    id: i64,
    epoch: i64,
    sequence: i64,
}

struct Misbehaving {
    client: Client,
    stream: Stream,
    brokers: u32,
    /// Two of them share a transactional id.
    producers: [Producer; 3],
    /// The chance of each mistake.
    sloppiness: f64,
    uses_version_2: bool,
    is_administrator: bool,
}

impl Misbehaving {
    fn slips(&mut self) -> bool {
        self.stream.chance(self.sloppiness)
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        *self.stream.pick(items).unwrap()
    }

    fn number(&mut self, range: Range<i64>) -> i64 {
        range.start + self.stream.below(range.start.abs_diff(range.end)) as i64
    }

    /// Sends it to every broker in turn, since one of them is the right one, and returns the first success. Now and
    /// then it waits for no response, or abandons the request.
    async fn call(&mut self, api: &str, version: i16, request: Value) -> Option<Value> {
        let (is_impatient, closes) = (self.slips() && self.slips(), self.stream.chance(0.5));
        for broker in 1..=self.brokers {
            let connection = self.client.connect(broker);
            if is_impatient || request["acks"] == 0 {
                self.client.send(connection, api, version, request.clone());
                self.client.sleep(1).await;
                closes.then(|| self.client.close(connection));
                continue;
            }
            let response = self.client.call(connection, api, version, request.clone()).await;
            self.client.close(connection);
            if let Some(response) = response.filter(|response| !has_error(response)) {
                return Some(response);
            }
        }
        None
    }

    async fn run(mut self, steps: u64) {
        for key_type in [0, 1] {
            self.call("FindCoordinator", 3, json!({ "key": "billing", "key_type": key_type })).await;
        }
        self.client.sleep(1_000).await;
        for index in 0..self.producers.len() {
            self.initialize(index).await;
        }
        for _ in 0..steps {
            let (index, topic) = (self.stream.below(3) as usize, self.pick(&[TOPICS[0], TOPICS[0], TOPICS[1]]));
            match self.stream.below(20) {
                0..=7 => self.produce(index, topic).await,
                8..=10 => self.end_transaction(index).await,
                11 | 12 => self.commit(index, topic).await,
                13 | 14 => self.fetch(topic).await,
                15 => self.initialize(index).await,
                16 => self.join().await,
                17 if self.is_administrator => self.administer(topic).await,
                18 if self.slips() => self.fault(),
                _ if self.slips() => {
                    let mut garbage = vec![0; self.stream.below(30) as usize];
                    self.stream.fill(&mut garbage);
                    self.client.write(self.client.connect(1), [&[0, 0, 0, 20], &garbage[..]].concat().into());
                }
                _ => self.client.sleep(self.stream.below(300)).await,
            }
        }
    }

    async fn initialize(&mut self, index: usize) {
        let (id, timeout) = (self.producers[index].transactional_id, self.pick(&[100, 10_000, 60_000]));
        let request = json!({ "transactional_id": id, "transaction_timeout_ms": timeout });
        if let Some(response) = self.call("InitProducerId", 4, request).await {
            self.producers[index] = identity(id, &response);
        }
    }

    async fn produce(&mut self, index: usize, topic: &str) {
        let Producer { transactional_id, id, mut epoch, mut sequence } = self.producers[index].clone();
        if transactional_id.is_some() && !self.uses_version_2 && !self.slips() {
            let request = json!({
                "v3_and_below_transactional_id": transactional_id, "v3_and_below_producer_id": id,
                "v3_and_below_producer_epoch": epoch, "v3_and_below_topics": [{ "name": topic, "partitions": [0] }],
            });
            self.call("AddPartitionsToTxn", 3, request).await;
        }
        if self.slips() {
            (epoch, sequence) = (epoch + self.pick(&[0, 0, 0, 1, -1]), (sequence + self.number(-2..2)).max(0));
        }
        let (count, timestamp) = (self.number(1..3), if self.slips() { self.pick(&[0, -1, EPOCH * 2]) } else { EPOCH });
        let mut record = |_| {
            json!({
                "timestamp": timestamp, "key": self.number(0..4).to_string(), "value": self.number(0..6).to_string(),
            })
        };
        let mut batch = json!({ "records": (0..count).map(&mut record).collect::<Value>() });
        let is_plain = topic != TOPICS[0] && transactional_id.is_none() || self.slips();
        if !is_plain {
            (batch["producer_id"], batch["producer_epoch"], batch["base_sequence"]) =
                (id.into(), epoch.into(), sequence.into());
            batch["transactional"] = (transactional_id.is_some() != (self.slips() && self.slips())).into();
        }
        if self.slips() && self.slips() {
            batch["flaw"] = self
                .pick(&["offset deltas repeat", "control flag", "max timestamp too low", "base offset not 0"])
                .into();
        }
        let acks = if self.slips() { self.pick(&[0, 1]) } else { -1 };
        let mut data = vec![json!({ "records": [batch] })];
        if self.slips() && self.slips() {
            data.push(
                json!({ "records": [{ "records": [{ "timestamp": EPOCH, "key": "the same partition again" }] }] }),
            );
        }
        let request = json!({
            "transactional_id": transactional_id, "acks": acks, "timeout_ms": self.pick(&[0, 5_000, 5_000]),
            "topic_data": [{ "name": topic, "partition_data": data }],
        });
        let is_written = self.call("Produce", if self.uses_version_2 { 12 } else { 9 }, request).await.is_some();
        self.producers[index].sequence += if is_written && !is_plain && topic == TOPICS[0] { count } else { 0 };
    }

    async fn end_transaction(&mut self, index: usize) {
        let Producer { transactional_id: Some(name), id, epoch, .. } = self.producers[index].clone() else { return };
        let (commits, epoch) = (self.stream.chance(0.7), epoch - i64::from(self.slips() && self.slips()));
        let request =
            json!({ "transactional_id": name, "producer_id": id, "producer_epoch": epoch, "committed": commits });
        let version = if self.uses_version_2 != (self.slips() && self.slips()) { 5 } else { 3 };
        if let Some(response) = self.call("EndTxn", version, request).await.filter(|_| version == 5 && !self.slips()) {
            self.producers[index] = identity(Some(name), &response);
        }
        self.client.sleep(self.stream.below(20)).await;
    }

    async fn commit(&mut self, index: usize, topic: &str) {
        let Producer { transactional_id, id, epoch, .. } = self.producers[index].clone();
        let mut partition =
            |_| json!({ "partition_index": i32::from(self.slips()), "committed_offset": self.number(-2..40) });
        let topics =
            json!([{ "name": topic, "partitions": (0..1 + index % 2).map(&mut partition).collect::<Value>() }]);
        let mut request = json!({ "group_id": "billing" });
        if transactional_id.is_some() {
            (request["transactional_id"], request["producer_id"], request["producer_epoch"]) =
                (json!(transactional_id), id.into(), epoch.into());
            if !self.uses_version_2 && !self.slips() {
                self.call("AddOffsetsToTxn", 3, request.clone()).await;
            }
        }
        request["topics"] = topics;
        match transactional_id {
            Some(_) => self.call("TxnOffsetCommit", if self.uses_version_2 { 5 } else { 3 }, request).await,
            None => self.call("OffsetCommit", 8, request).await,
        };
    }

    async fn fetch(&mut self, topic: &str) {
        let wanted = json!({ "fetch_offset": self.number(-1..15), "partition_max_bytes": self.pick(&[1, 1 << 20]) });
        let replica = if self.slips() && self.slips() { self.pick(&[-2, 99]) } else { -1 };
        let request = json!({
            "replica_id": replica,
            "isolation_level": self.number(0..2),
            "topics": [{ "topic": topic, "partitions": [wanted] }],
        });
        self.call("Fetch", 11, request).await;
    }

    async fn join(&mut self) {
        let protocols = json!([{ "name": "range", "metadata": "no subscription" }]);
        let request = json!({
            "group_id": self.pick(&["billing", "other", "other"]),
            "session_timeout_ms": 6_000, "rebalance_timeout_ms": 100,
            "protocol_type": "consumer", "protocols": protocols,
        });
        let Some(joined) = self.call("JoinGroup", 3, request.clone()).await else { return };
        let assignments = json!([{ "member_id": joined["member_id"], "assignment": "no assignment" }]);
        let (group, generation) = (&request["group_id"], &joined["generation_id"]);
        let request = json!({
            "group_id": group,
            "generation_id": generation,
            "member_id": joined["member_id"],
            "assignments": assignments,
        });
        self.call("SyncGroup", 3, request).await;
    }

    async fn administer(&mut self, topic: &str) {
        let ((name, value), offset, replicas) = (self.pick(&SETTINGS), self.number(-1..10), self.pick(&[1, -1]));
        let setting =
            json!([{ "resource_type": 2, "resource_name": topic, "configs": [{ "name": name, "value": value }] }]);
        let (api, version, request) = match self.stream.below(10) {
            0 => ("DeleteTopics", 5, json!({ "topic_names": [topic] })),
            1 | 2 => (
                "CreateTopics",
                5,
                json!({ "topics": [{ "name": topic, "num_partitions": 1, "replication_factor": replicas }] }),
            ),
            3 => ("CreatePartitions", 2, json!({ "topics": [{ "name": topic, "count": 2, "assignments": null }] })),
            4 => (
                "DeleteRecords",
                2,
                json!({ "topics": [{ "name": topic, "partitions": [{ "offset": offset }] }], "timeout_ms": 500 }),
            ),
            5 => ("DeleteGroups", 2, json!({ "groups_names": ["billing"] })),
            6 => {
                ("OffsetDelete", 0, json!({ "group_id": "billing", "topics": [{ "name": topic, "partitions": [{}] }] }))
            }
            _ => ("IncrementalAlterConfigs", 1, json!({ "resources": setting })),
        };
        self.call(api, version, request).await;
    }

    fn fault(&mut self) {
        let request = self.pick(&["Produce", "EndTxn", "commit", "InitProducerId"]);
        self.client.fault(match self.stream.below(4) {
            0 => format!("drop the response to the next {request}"),
            1 => format!("deliver the next {request} {}ms late", self.stream.between(1..500)),
            2 => format!("crash broker {} for 500ms", self.stream.between(1..1 + u64::from(self.brokers))),
            _ => format!("delay the next {request} for 200ms"),
        });
    }
}

fn identity(transactional_id: Option<&'static str>, response: &Value) -> Producer {
    let [id, epoch] = ["producer_id", "producer_epoch"].map(|name| response[name].as_i64().unwrap());
    Producer { transactional_id, id, epoch, sequence: 0 }
}

fn has_error(response: &Value) -> bool {
    match response {
        Value::Object(fields) => {
            fields.iter().any(|(name, value)| name.ends_with("error_code") && value != "NONE" || has_error(value))
        }
        Value::Array(items) => items.iter().any(has_error),
        _ => false,
    }
}

/// Set `MISBEHAVING_SEEDS=1000..2000` to look further.
#[test]
fn no_behaviour_of_a_client_is_blamed_on_the_cluster() {
    let range = std::env::var("MISBEHAVING_SEEDS").unwrap_or("0..50".into());
    let (first, end) = range.split_once("..").unwrap();
    let (mut blamed, mut kinds) = (Vec::new(), std::collections::BTreeSet::new());
    for seed in first.parse::<u64>().unwrap()..end.parse().unwrap() {
        let brokers = if seed % 3 == 0 { 3 } else { 1 };
        let cluster = format!(
            "[cluster]\nbrokers = {brokers}\n[[topics]]\nname = 'orders'\nreplicas = {brokers}\nmin_insync_replicas = 1"
        );
        // The client exits in the middle of a test, while the feed writes and faults are active.
        let (mut plan, exits_early) = (Plan::default(), seed % 5 == 4);
        let test = TestPlan { lasts: "1h".parse().unwrap(), ..test_plan(FaultProfile::Brokers, &[]) };
        plan.test = exits_early.then_some(test);
        let judged = session(&cluster, seed, &plan, move |client| {
            let mut stream = Streams::new(seed).stream("client");
            let producers = [None, Some("one"), Some("one")]
                .map(|transactional_id| Producer { transactional_id, ..Producer::default() });
            let (sloppiness, uses_version_2, is_administrator) =
                (stream.fraction() * 0.4, stream.chance(0.5), stream.chance(0.5));
            let steps = if exits_early { stream.below(STEPS) } else { STEPS };
            Misbehaving { client, stream, brokers, producers, sloppiness, uses_version_2, is_administrator }.run(steps)
        });
        kinds.extend(judged.audit.iter().flat_map(|audit| &audit.findings).map(|finding| finding.kind.name()));
        if let Some((_, reasons)) = judged.failures().split_once("the simulated cluster failed") {
            blamed.push(format!("seed {seed}{reasons}"));
        }
    }
    assert!(blamed.is_empty(), "{}", blamed.concat());
    assert!(kinds.contains("reused-sequence") && kinds.contains("lost-send"), "the clients only caused {kinds:?}");
}
