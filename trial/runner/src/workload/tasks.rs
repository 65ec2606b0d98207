//! The run's own client tasks: creating the topics, probing partitions after the faults, and reading every record.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::{
    Admin, ClientError, Consumer, ConsumerConfig, HangingTransaction, Isolation, Message, Position, Producer,
    ProducerConfig, SendError, TopicInfo, TopicPartition,
};
use evidence::{Action, MicroOperation, Recorder, What};
use futures_util::stream::{FuturesUnordered, StreamExt};
use host::Host;
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, Endpoint, Offset};
use parking_lot::Mutex;
use protocol::ErrorCode;
use scenarios::{Spec, Topic};
use sim::{Node, SimHost, World};
use tokio::sync::watch;

use super::consumer::{has_read, poll};
use super::time_lookups::TimeLookups;
use super::{Identity, WorkloadContext, client_config, key_of};
use crate::nodes::ClientStatus;
use crate::workload::changes::new_topic;

/// The node that creates the topics, and moves leaders in a served cluster.
pub const ADMIN: &str = "admin";
/// The node that probes partitions after the faults.
pub(crate) const PROBE: &str = "probe";
/// The node that reads every record at the end.
pub const AUDITOR: &str = "auditor";
/// The nodes that start after the faults.
pub(crate) const NODES: [&str; 2] = [PROBE, AUDITOR];

/// Backoff between attempts.
pub(super) const PAUSE: Duration = Duration::from_millis(200);

/// Runs `task` on a node of its own. Crashes the node and returns none if it takes longer than `wait_max`.
pub async fn run<T, F, P>(world: &World, name: &str, wait_max: Duration, task: F) -> Option<T>
where
    T: Send + 'static,
    F: Fn(SimHost) -> P + Send + Sync + 'static,
    P: Future<Output = T> + Send + 'static,
{
    let slot: Arc<Mutex<Option<T>>> = Arc::default();
    let (done, mut is_done) = watch::channel(false);
    let result = slot.clone();
    let node = world.node(name);
    node.start(move |host| {
        let (task, result, done) = (task(host), result.clone(), done.clone());
        async move {
            let value = task.await;
            *result.lock() = Some(value);
            done.send_replace(true);
            Ok(())
        }
    });
    tokio::select! {
        biased;
        _ = is_done.wait_for(|done| *done) => {}
        () = world.sleep(wait_max) => node.crash(),
    }
    slot.lock().take()
}

/// Starts `task` on a node of its own.
pub(crate) fn start<F, P>(world: &World, name: &str, task: F) -> Node
where
    F: Fn(SimHost) -> P + Send + Sync + 'static,
    P: Future<Output = ()> + Send + 'static,
{
    let node = world.node(name);
    node.start(move |host| {
        let task = task(host);
        async move {
            task.await;
            Ok(())
        }
    });
    node
}

/// Creates the topics, and waits until each partition has a leader and a full in-sync set.
pub(crate) async fn create_topics(
    host: SimHost,
    bootstrap: Vec<Endpoint>,
    scenario: Arc<Spec>,
) -> BTreeMap<String, TopicInfo> {
    let admin = Admin::new(host.clone(), client_config(bootstrap, host.name()));
    let topics = &scenario.topics;
    // Replicas and leaders are spread only over the brokers that are up, and real ones start seconds apart.
    let expected = scenario.cluster.brokers as usize - scenario.late_brokers().len();
    let has_assignment = (0..topics.len()).any(|place| !scenario.assignment(place).is_empty());
    while (scenario.cluster.is_like_kafka() || has_assignment)
        && !admin.describe_cluster().await.is_ok_and(|cluster| expected <= cluster.brokers.len())
    {
        host.sleep(PAUSE).await;
    }
    for (place, topic) in topics.iter().enumerate() {
        let brokers = |replicas: &Vec<u32>| replicas.iter().map(|id| BrokerId(id.cast_signed())).collect();
        let (new, assignment) = (new_topic(topic), Vec::from_iter(scenario.assignment(place).iter().map(brokers)));
        while let Err(error) = admin.create_topic_on(&new, &assignment).await {
            if matches!(&error, ClientError::Refused { code: ErrorCode::TopicAlreadyExists, .. }) {
                break;
            }
            host.sleep(PAUSE).await;
        }
    }
    loop {
        if let Ok(listed) = admin.topics().await {
            let is_ready = |topic: &Topic| {
                listed.get(topic.name.as_str()).is_some_and(|info| {
                    info.partitions.len() == topic.partitions as usize
                        && info.partitions.iter().all(|partition| {
                            partition.leader.is_some() && partition.in_sync.len() == topic.replicas as usize
                        })
                })
            };
            if topics.iter().all(is_ready) {
                return listed.into_iter().map(|(name, info)| (name.to_string(), info)).collect();
            }
        }
        host.sleep(PAUSE).await;
    }
}

/// Deletes all committed records of a partition. Gives up if it has no leader for long.
pub(crate) async fn delete_records(
    host: &SimHost,
    admin: &Admin<SimHost>,
    recorder: &Recorder,
    partition: &TopicPartition,
) {
    let mut identity = Identity::new(recorder, ClientStatus::default());
    let below = |offset: Offset| Action::Delete([(key_of(partition), offset.0)].into());
    let all = below(Offset(-1));
    identity.invoke(host, all.clone());
    match admin.delete_records(partition, None).await {
        Ok(low_watermark) => identity.ok(host, below(low_watermark)),
        // An earlier attempt may have been heard.
        Err(error) => {
            host.note(What::Note { text: format!("DeleteRecords failed for {partition}: {error}") });
            identity.info(host, all, error.to_string());
        }
    }
}

/// How far a partition was probed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Probed {
    /// It accepted a record.
    Written,
    /// It also served that record.
    Read,
}

/// Writes a record to every partition and reads it back, including partitions that are added meanwhile. Never returns.
pub(crate) async fn probe(
    host: SimHost,
    context: WorkloadContext,
    progress: Arc<Mutex<SortedMap<TopicPartition, Probed>>>,
) {
    let names: Vec<String> = context.topics.keys().cloned().collect();
    let mut config = ProducerConfig::new(context.client(&host));
    config.linger = Duration::ZERO;
    config.delivery_timeout = Duration::from_secs(5);
    config.retries = false;
    let producer = Producer::new(host.clone(), config);
    let probe = async |partition: TopicPartition| {
        let offset = write_one(&host, &context, &producer, &partition).await;
        progress.lock().insert(partition.clone(), Probed::Written);
        read_one(&host, &context, &partition, offset).await;
        progress.lock().insert(partition, Probed::Read);
    };
    let mut known = SortedSet::new();
    let mut probes = FuturesUnordered::new();
    loop {
        let new = context.all_of(&names).into_iter().filter(|partition| known.insert(partition.clone()));
        probes.extend(new.map(&probe));
        tokio::select! {
            biased;
            Some(()) = probes.next() => {}
            () = host.sleep(PAUSE) => {}
        }
    }
}

async fn write_one(
    host: &SimHost,
    context: &WorkloadContext,
    producer: &Producer<SimHost>,
    partition: &TopicPartition,
) -> Offset {
    let mut identity = Identity::new(&context.recorder, ClientStatus::default());
    let key = key_of(partition);
    loop {
        let value = context.next_probe();
        let asked = Action::Send(vec![MicroOperation::send(&key, value)]);
        identity.invoke(host, asked.clone());
        let mut message = Message::new(value.to_string());
        if context.compacted.contains(&*partition.topic) {
            message = message.with_key(format!("probe-{value}"));
        }
        match producer.send(&partition.topic, Some(partition.partition), message).await {
            Ok(sent) => {
                let offset = sent.offset.unwrap_or_default();
                identity.ok(host, Action::Send(vec![MicroOperation::sent(&key, offset.0, value)]));
                return offset;
            }
            Err(SendError::NotWritten(reason)) => identity.fail(host, asked, reason.to_string()),
            Err(SendError::InDoubt(reason)) => identity.info(host, asked, reason.to_string()),
        }
        host.sleep(PAUSE).await;
    }
}

/// Reads up to the record with `read_uncommitted`, because the coordinator of an open transaction may be unreachable.
/// The result is not recorded in the history.
async fn read_one(host: &SimHost, context: &WorkloadContext, partition: &TopicPartition, offset: Offset) {
    let config = ConsumerConfig { isolation: Isolation::ReadUncommitted, ..ConsumerConfig::new(context.client(host)) };
    let mut consumer = Consumer::new(host.clone(), config);
    consumer.assign([(partition.clone(), Position::Offset(offset))]);
    while consumer.position(partition).is_none_or(|position| position <= offset) {
        // It goes on until it is ended.
        let _refused = consumer.poll(Duration::from_secs(1)).await;
    }
}

/// Reads every partition from its start to its end.
pub(crate) async fn read_all(host: SimHost, context: WorkloadContext, keeps_records: bool) -> ReadAll {
    let names: Vec<String> = context.topics.keys().cloned().collect();
    let partitions = context.all_of(&names);
    let ends = end_offsets(host.clone(), context.clone(), names).await;
    let mut consumer = Consumer::new(host.clone(), ConsumerConfig::new(context.client(&host)));
    let identity = Identity::new(&context.recorder, ClientStatus::default());
    let keys = Action::Assign(partitions.iter().map(key_of).collect());
    identity.invoke(&host, keys.clone());
    consumer.assign(partitions.iter().map(|partition| (partition.clone(), Position::Earliest)));
    identity.ok(&host, keys);
    let mut records: FinalRecords = partitions.iter().map(|partition| (partition.clone(), Vec::new())).collect();
    let mut lookups = TimeLookups::default();
    while !has_read(&consumer, &partitions, &ends) {
        let batches = poll(&context, &identity, &host, &mut consumer, Duration::from_secs(1)).await;
        lookups.note(batches.as_deref().unwrap_or_default());
        for batch in batches.into_iter().flatten().filter(|_| keeps_records) {
            records.entry(batch.partition).or_default().extend(batch.records);
        }
    }
    lookups.look_up_in_all(&host, &mut consumer).await;
    ReadAll { process: identity.process(), ends, records }
}

/// A sentence for each open transaction that no coordinator knows.
pub(crate) async fn hanging_transactions(host: SimHost, context: WorkloadContext) -> Vec<String> {
    let found = Admin::new(host.clone(), context.client(&host)).hanging_transactions().await;
    let describe = |HangingTransaction { partition, producer, first, .. }| {
        format!(
            "a transaction of producer {producer} hangs at offset {first} of {partition}: no coordinator will end it"
        )
    };
    found.into_iter().flatten().map(describe).collect()
}

/// Aborts those of these transactions that no coordinator knows. An invariant reports one that stays open.
pub(crate) async fn abort_if_hanging(host: SimHost, context: WorkloadContext, orphans: Vec<(String, Offset)>) {
    let admin = Admin::new(host.clone(), context.client(&host));
    for one in admin.hanging_transactions().await.unwrap_or_default() {
        if orphans.contains(&(one.partition.to_string(), one.first)) {
            let _refused = admin.abort_hanging_transaction(&one).await;
        }
    }
}

/// Requests an unclean election. An invariant reports a partition that stays without a leader.
pub(crate) async fn elect_unclean(host: SimHost, context: WorkloadContext, partitions: Vec<(String, i32)>) {
    let admin = Admin::new(host.clone(), context.client(&host));
    let partitions: Vec<_> = partitions.iter().map(|(topic, index)| TopicPartition::new(topic, *index)).collect();
    let _refused = admin.elect_leaders(client::Election::Unclean, &partitions).await;
}

/// Removes the replication throttle of a topic. It tries until that has succeeded.
pub(crate) async fn lift_throttle(host: SimHost, context: WorkloadContext, topic: String) {
    let (admin, topics) = (Admin::new(host.clone(), context.client(&host)), [Arc::from(topic)].into());
    while admin.lift_throttle(&topics).await.is_err() {
        host.sleep(Duration::from_secs(1)).await;
    }
}

/// The result of [`read_all`].
pub(crate) struct ReadAll {
    /// The history process that read.
    pub(crate) process: u64,
    pub(crate) ends: BTreeMap<TopicPartition, Offset>,
    pub(crate) records: FinalRecords,
}

/// The committed records of each partition at the end of a run.
pub(crate) type FinalRecords = BTreeMap<TopicPartition, Vec<client::StoredRecord>>;

/// The end offset of every partition of these topics, including open transactions. A `read_committed` consumer reaches
/// it only after they have ended.
pub(crate) async fn end_offsets(
    host: SimHost,
    context: WorkloadContext,
    topics: Vec<String>,
) -> BTreeMap<TopicPartition, Offset> {
    let identity = Identity::new(&context.recorder, ClientStatus::default());
    let config = ConsumerConfig { isolation: Isolation::ReadUncommitted, ..ConsumerConfig::new(context.client(&host)) };
    let mut consumer = Consumer::new(host.clone(), config);
    let mut ends = BTreeMap::new();
    for partition in context.all_of(&topics) {
        let key = key_of(&partition);
        loop {
            let asked = Action::End([(key.clone(), (0, 0))].into());
            identity.invoke(&host, asked.clone());
            match consumer.range(&partition).await {
                Ok((start, end)) => {
                    identity.ok(&host, Action::End([(key, (start.0, end.0))].into()));
                    ends.insert(partition, end);
                    break;
                }
                Err(error) => identity.fail(&host, asked, error.to_string()),
            }
            host.sleep(PAUSE).await;
        }
    }
    ends
}
