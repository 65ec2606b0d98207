//! The workload: clients on nodes of their own, whose requests and results are recorded in the history.
//!
//! As in Jepsen, a client continues as a new *process* of the history after an operation with an unknown outcome.

pub(crate) mod admin_log;
pub mod application;
mod automatic_commits;
pub mod changes;
pub(crate) mod clients;
pub mod consumer;
pub(crate) mod coordinator_probe;
pub(crate) mod edge_probe;
pub(crate) mod extremes;
pub mod final_logs;
pub(crate) mod job;
pub(crate) mod like_java;
pub(crate) mod log_dir_moves;
mod member;
pub(crate) mod old_producer;
pub(crate) mod phases;
pub(crate) mod pipeline;
pub(crate) mod producer;
pub(crate) mod security;
pub(crate) mod streams;
pub(crate) mod surges;
pub mod tasks;
mod time_lookups;
pub(crate) mod worker;
pub(crate) mod written;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::Duration;

use client::{ClientConfig, Polled, Record, TopicInfo, TopicPartition};
use evidence::internal::Note;
use evidence::{Action, Key, MicroOperation, Process, Recorder, Value, What};
use host::Host;
use model::sorted::SortedMap;
use model::{Endpoint, Time};
use parking_lot::Mutex;

use crate::nodes::ClientStatus;

/// Every kind of workload, in the order in which they start, and in which those of one stage finish.
const KINDS: &[clients::Start] = &[
    clients::start::<producer::Producers>,
    clients::start::<consumer::Consumers>,
    clients::start::<pipeline::Pipelines>,
    clients::start::<worker::Workers>,
    clients::start::<job::Jobs>,
    clients::start::<security::Guests>,
    clients::start::<application::Applications>,
];

const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// What a client needs from its machine besides [`Host`], to record what it does.
pub trait ClientHost: Host {
    fn name(&self) -> &str;
    /// The time on a clock that all clients of the run share.
    fn world_time(&self) -> Time;
    /// Adds an event to the trace.
    fn note(&self, what: What);
}

impl ClientHost for sim::SimHost {
    fn name(&self) -> &str {
        self.name()
    }

    fn world_time(&self) -> Time {
        self.world_time()
    }

    fn note(&self, what: What) {
        self.note(what);
    }
}

/// What the clients of a run share.
#[derive(Clone)]
pub struct WorkloadContext {
    pub(crate) bootstrap: Vec<Endpoint>,
    pub(crate) recorder: Recorder,
    pub(crate) topics: Arc<BTreeMap<String, TopicInfo>>,
    /// The partition counts of topics that have been given more partitions.
    pub(crate) grown: Arc<Mutex<SortedMap<String, i32>>>,
    /// The number of probe records so far. Their values are below those of the scenario's producers.
    pub(crate) probes: Arc<AtomicI64>,
    /// Topics that take only records with keys, sooner or later.
    pub(crate) compacted: Arc<BTreeSet<String>>,
    /// A topic that is never deleted.
    pub(crate) lasting_topic: Option<String>,
    /// Of the members of classic groups.
    pub(crate) session_timeout: Duration,
    /// In other groups: the session timeout less one heartbeat interval.
    pub(crate) consumer_silence: Duration,
    /// The scenario sets the retention of offsets, or the interval at which coordinators check it.
    pub(crate) may_groups_expire: bool,
    pub(crate) written: written::Written,
    pub(crate) surges: surges::Surges,
    pub(crate) streams: streams::StreamsGroups,
    pub(crate) applications: application::Shared,
}

impl WorkloadContext {
    /// A value that no record had.
    pub(crate) fn next_probe(&self) -> i64 {
        1 + self.probes.fetch_add(1, Ordering::Relaxed)
    }

    pub fn client(&self, host: &impl ClientHost) -> ClientConfig {
        client_config(self.bootstrap.clone(), host.name())
    }

    pub fn partitions(&self, topic: &str) -> i32 {
        let made = self.topics.get(topic).map_or(0, |topic| i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX));
        self.grown.lock().get(topic).map_or(made, |grown| made.max(*grown))
    }

    /// The same without topics that are gone.
    pub fn without(&self, gone: &BTreeSet<&str>) -> WorkloadContext {
        let kept = self.topics.iter().filter(|(name, _)| !gone.contains(name.as_str()));
        let topics = kept.map(|(name, info)| (name.clone(), info.clone())).collect();
        WorkloadContext { topics: Arc::new(topics), ..self.clone() }
    }

    /// Every partition of these topics.
    pub(crate) fn all_of(&self, topics: &[String]) -> Vec<TopicPartition> {
        let of = |topic: &String| {
            let topic = topic.clone();
            (0..self.partitions(&topic)).map(move |partition| TopicPartition::new(&topic, partition))
        };
        topics.iter().flat_map(of).collect()
    }
}

/// Has timeouts short enough that clients notice faults which last seconds.
pub(crate) fn client_config(bootstrap: Vec<Endpoint>, name: &str) -> ClientConfig {
    let mut config = ClientConfig::new(bootstrap);
    config.client_id = name.replace(' ', "-");
    config.request_timeout = REQUEST_TIMEOUT;
    config.operation_timeout = Duration::from_secs(10);
    config.metadata_age_max = Duration::from_secs(5);
    config
}

/// A process of the history that a client is at the moment.
pub(crate) struct Identity {
    recorder: Recorder,
    status: ClientStatus,
    process: u64,
    /// The history has a note of which client the process is.
    is_named: AtomicBool,
}

impl Identity {
    pub(crate) fn new(recorder: &Recorder, status: ClientStatus) -> Identity {
        let process = recorder.process();
        status.is(process);
        Identity { recorder: recorder.clone(), status, process, is_named: AtomicBool::new(false) }
    }

    pub(crate) fn process(&self) -> u64 {
        self.process
    }

    pub(crate) fn invoke(&self, host: &impl ClientHost, action: Action) {
        if !self.is_named.swap(true, Ordering::Relaxed) {
            self.recorder.note(Note::Process { process: Process::Number(self.process), client: host.name().into() });
        }
        self.recorder.invoke(host.world_time(), self.process, action);
    }

    pub(crate) fn ok(&self, host: &impl ClientHost, action: Action) {
        self.recorder.ok(host.world_time(), self.process, action);
    }

    pub(crate) fn fail(&self, host: &impl ClientHost, action: Action, error: impl Into<String>) {
        self.recorder.fail(host.world_time(), self.process, action, error);
    }

    /// The outcome is unknown, so the client continues as a new process.
    pub(crate) fn info(&mut self, host: &impl ClientHost, action: Action, error: impl Into<String>) {
        self.recorder.info(host.world_time(), self.process, action, error);
        (self.process, self.is_named) = (self.recorder.process(), AtomicBool::new(false));
        self.status.is(self.process);
    }

    /// An attempt of `action` timed out before another one succeeded. It may still take effect, at any time.
    pub(crate) fn abandoned(&self, host: &impl ClientHost, action: Action) {
        let process = self.recorder.process();
        self.recorder.invoke(host.world_time(), process, action.clone());
        self.recorder.info(host.world_time(), process, action, "an attempt timed out");
    }

    /// Notes what this client still waits for, for the message if it does not finish.
    pub(crate) fn set_waiting_for(&self, what: String) {
        self.status.set_waiting_for(what);
    }
}

impl Drop for Identity {
    fn drop(&mut self) {
        self.status.ended(self.process);
    }
}

pub(crate) fn key_of(partition: &TopicPartition) -> Key {
    Key::new(&partition.topic, partition.partition)
}

/// What a poll brought, as the history has it. A value that no client of ours wrote stays as it is, in words.
pub(crate) fn polled(batches: &[Polled]) -> MicroOperation {
    let mut records: BTreeMap<Key, Vec<(i64, Value)>> = BTreeMap::new();
    for batch in batches {
        let list = batch.records.iter().map(|stored| (stored.offset.0, value_of(&stored.record)));
        records.entry(key_of(&batch.partition)).or_default().extend(list);
    }
    MicroOperation::Polled(records)
}

pub(crate) fn value_of(record: &Record) -> Value {
    let number = || record.headers.iter().find(|header| header.key == producer::NUMBER)?.value.as_ref();
    let bytes = record.value.as_ref().or_else(number);
    let text = String::from_utf8_lossy(bytes.map_or(&[], |bytes| &bytes[..]));
    match text.parse::<i64>() {
        Ok(number) => Value::Integer(number),
        // The result of a pipeline.
        Err(_) if text.starts_with('{') => Value::Json((&*text).into()),
        Err(_) => Value::from(&*text),
    }
}

/// Waits until this moment of world time.
pub(crate) async fn sleep_until(host: &impl ClientHost, moment: Time) {
    host.sleep(moment.since(host.world_time())).await;
}

impl WorkloadContext {
    /// The client has got these records, and will not process them.
    fn note_unprocessed<'a>(
        &self,
        host: &impl ClientHost,
        partition: &TopicPartition,
        records: impl Iterator<Item = &'a client::StoredRecord>,
    ) {
        let (client, key) = (host.name().into(), key_of(partition).to_string());
        let (offsets, values) = offsets_and_values(records);
        self.recorder.note(evidence::internal::Note::Unprocessed { client, key, offsets, values });
    }
}

/// How a note names records.
fn offsets_and_values<'a>(records: impl Iterator<Item = &'a client::StoredRecord>) -> (Vec<i64>, Vec<Option<i64>>) {
    let integer = |value| if let evidence::Value::Integer(number) = value { Some(number) } else { None };
    records.map(|one| (one.offset.0, integer(value_of(&one.record)))).unzip()
}
