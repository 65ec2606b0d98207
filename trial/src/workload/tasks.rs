//! Errands of the run itself: making the topics, asking for service after the healing, reading everything in the end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use client::{
    Admin, ClientError, Consumer, ConsumerConfig, Isolation, Message, Position, Producer, ProducerConfig, SendError,
    TopicInfo, TopicPartition,
};
use evidence::{Action, MicroOperation, Recorder};
use futures_util::stream::{FuturesUnordered, StreamExt};
use host::Host;
use model::{Endpoint, Offset};
use parking_lot::Mutex;
use protocol::ErrorCode;
use scenarios::Topic;
use sim::{Node, SimHost, World};
use tokio::sync::watch;

use super::consumer::{has_read, poll};
use super::{Identity, WorkloadContext, client_config, key_of};
use crate::nodes::ClientStatus;
use crate::workload::changes::new_topic;

/// Who asks for service after the healing.
pub(crate) const PROBE: &str = "probe";
/// Who reads everything in the end.
pub(crate) const AUDITOR: &str = "auditor";
/// Those that come when the faults are over.
pub(crate) const NODES: [&str; 2] = [PROBE, AUDITOR];

/// Pause between two attempts of an errand.
const PAUSE: Duration = Duration::from_millis(200);

/// Runs `errand` on a node of its own until it is done; none if it takes longer than `wait_max`, and then it is ended.
pub(crate) async fn run<T, F, P>(world: &World, name: &str, wait_max: Duration, task: F) -> Option<T>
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

/// Starts `errand` on a node of its own.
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

/// Makes the topics, and waits until each partition has a leader and all of its replicas in sync.
pub(crate) async fn create_topics(
    host: SimHost,
    bootstrap: Vec<Endpoint>,
    topics: Vec<Topic>,
) -> BTreeMap<String, TopicInfo> {
    let admin = Admin::new(host.clone(), client_config(bootstrap, host.name()));
    for topic in &topics {
        let new = new_topic(topic);
        while let Err(error) = admin.create_topic(&new).await {
            if matches!(&error, ClientError::Refused { code: ErrorCode::TopicAlreadyExists, .. }) {
                break;
            }
            host.sleep(PAUSE).await;
        }
    }
    loop {
        if let Ok(told) = admin.topics().await {
            let is_ready = |topic: &Topic| {
                told.get(topic.name.as_str()).is_some_and(|info| {
                    info.partitions.len() == topic.partitions as usize
                        && info.partitions.iter().all(|partition| {
                            partition.leader.is_some() && partition.in_sync.len() == topic.replicas as usize
                        })
                })
            };
            if topics.iter().all(is_ready) {
                return told.into_iter().map(|(name, info)| (name.to_string(), info)).collect();
            }
        }
        host.sleep(PAUSE).await;
    }
}

/// Deletes all that is committed. Where nobody leads for long, there is nobody to do it.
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
        Err(error) => identity.info(host, all, error.to_string()),
    }
}

/// How far a partition was probed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Probed {
    /// It took a record.
    Written,
    /// And gave it back.
    Read,
}

/// Asks every partition to take a record until it does, and then to give it back; those that are added meanwhile too. Goes on until it
/// is ended.
pub(crate) async fn probe(
    host: SimHost,
    context: WorkloadContext,
    progress: Arc<Mutex<BTreeMap<TopicPartition, Probed>>>,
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
    let mut known = BTreeSet::new();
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

/// Reads up to the record, whatever transactions are open: who coordinates them may be out of reach. What it gets may be undecided, and is not
/// taken down.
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
pub(crate) async fn read_all(host: SimHost, context: WorkloadContext) -> ReadAll {
    let names: Vec<String> = context.topics.keys().cloned().collect();
    let partitions = context.all_of(&names);
    let ends = end_offsets(host.clone(), context.clone(), names).await;
    let mut consumer = Consumer::new(host.clone(), ConsumerConfig::new(context.client(&host)));
    let identity = Identity::new(&context.recorder, ClientStatus::default());
    let keys = Action::Assign(partitions.iter().map(key_of).collect());
    identity.invoke(&host, keys.clone());
    consumer.assign(partitions.iter().map(|partition| (partition.clone(), Position::Earliest)));
    identity.ok(&host, keys);
    while !has_read(&consumer, &partitions, &ends) {
        poll(&identity, &host, &mut consumer, Duration::from_secs(1)).await;
    }
    ReadAll { process: identity.process(), ends }
}

/// The result of [`read_all`].
pub(crate) struct ReadAll {
    /// The history process that read.
    pub(crate) process: u64,
    pub(crate) ends: BTreeMap<TopicPartition, Offset>,
}

/// Where every partition of these topics ends, with what no transaction has decided yet: whoever reads decided records alone comes there
/// only once all transactions are over.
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
