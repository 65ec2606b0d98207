//! The partition directories of an old cluster.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use bytes::{BufMut, Bytes};
use client::{Compression, Record, TopicInfo};
use evidence::What;
use host::Disk;
use model::sorted::{SortedMap, SortedSet};
use model::{LeaderEpoch, Offset, Timestamp, patch_batch};
use protocol::records::{ProducerFields, encode_batch};
use scenarios::Scenario;
use server::{Config, TRANSACTIONS_TOPIC, partition_of_group};
use sim::SimDisk;
use storage::{Log, LogConfig, StorageError};

use super::{EXPIRING_IDS, TRANSACTIONAL_IDS};
use crate::nodes::Nodes;
use crate::workload::old_producer::old_producer;
use crate::workload::pipeline::transactional_id;

/// The logs that a run begins with.
#[derive(Clone, Default)]
pub(crate) struct OldLogs(pub(super) Vec<OldLog>);

#[derive(Clone)]
pub(super) struct OldLog {
    pub(super) topic: String,
    pub(super) index: i32,
    start: Offset,
    end: Offset,
    /// One record each, up to `end`. Those below `start` are deleted, and leave only their producer state.
    pub(super) batches: Vec<Bytes>,
}

impl OldLogs {
    /// Writes the logs to the disks of the brokers, which must not have started yet.
    pub(crate) async fn write(nodes: &Nodes, scenario: &Scenario) -> Result<OldLogs, String> {
        let Some(first) = nodes.servers().next().filter(|_| !scenario.old.is_new()) else {
            return Ok(OldLogs::default());
        };
        let (config, now) = (nodes.config(first), nodes.node(first).wall_clock());
        let logs = [topic_logs(scenario, &config, now), transaction_logs(scenario, &config, now)].concat();
        for log in &logs {
            let OldLog { index, start, end, .. } = *log;
            nodes.world.note(What::LogImported { topic: log.topic.clone(), index, start, end });
            for member in brokers(nodes) {
                let written = log.write(&nodes.node(member).disk().look(), &log.directory(nodes, member).1).await;
                written.map_err(|error| format!("cannot write an old log: {error}"))?;
            }
        }
        Ok(OldLogs(logs))
    }

    /// Removes each log from the brokers that are not among its replicas.
    pub(super) async fn remove_unassigned(
        &self,
        nodes: &Nodes,
        topics: &BTreeMap<String, TopicInfo>,
    ) -> io::Result<()> {
        for log in &self.0 {
            let partition = topics.get(&log.topic).and_then(|topic| topic.partitions.get(log.index as usize));
            let is_replica =
                |member| partition.zip(nodes.broker(member)).is_some_and(|(of, id)| of.replicas.contains(&id));
            for member in brokers(nodes).into_iter().filter(|&member| !is_replica(member)) {
                let (disk, (root, directory)) = (nodes.node(member).disk().look(), log.directory(nodes, member));
                disk.remove_directory(&directory)?;
                disk.sync_directory(&root).await?;
            }
        }
        Ok(())
    }
}

fn brokers(nodes: &Nodes) -> Vec<usize> {
    nodes.servers().filter(|&member| nodes.broker(member).is_some()).collect()
}

impl OldLog {
    /// The log directory that has it on this broker, and its own directory.
    fn directory(&self, nodes: &Nodes, member: usize) -> (String, String) {
        let mut roots = nodes.log_dirs(member);
        let root = roots.swap_remove(self.index as usize % roots.len());
        let directory = format!("{root}/{}-{}", self.topic, self.index);
        (root, directory)
    }

    async fn write(&self, disk: &SimDisk, directory: &str) -> Result<(), StorageError> {
        let (mut log, _) = Log::open(disk, directory, LogConfig::default()).await?;
        delete_below(&mut log, self.end.plus(-(self.batches.len() as i64))).await?;
        for batch in &self.batches {
            let mut batch = batch.to_vec();
            patch_batch(&mut batch, log.end(), LeaderEpoch(0));
            log.append(&batch)?;
        }
        delete_below(&mut log, self.start).await?;
        let synced = log.begin_close().run().await?;
        log.finish_sync(synced);
        Ok(())
    }
}

async fn delete_below(log: &mut Log<SimDisk>, start: Offset) -> Result<(), StorageError> {
    match log.begin_start(start) {
        Some(pending) => log.finish_start(pending.run().await?),
        None => Ok(()),
    }
}

/// When each of the expiring ids was last used: they expire one after the other, all through the run.
fn last_uses(scenario: &Scenario, now: Timestamp, expiration: Duration) -> impl Iterator<Item = (i64, Timestamp)> {
    let (count, length) = (scenario.old.expiring_ids.unwrap_or(0), scenario.length());
    (0..count).map(move |number| {
        let age = expiration.saturating_sub(length * number / count);
        (i64::from(number), Timestamp(now.0 - i64::try_from(age.as_millis()).unwrap_or(0)))
    })
}

/// Empty logs that start at the old offset, and know the old producers.
fn topic_logs(scenario: &Scenario, config: &Config, now: Timestamp) -> Vec<OldLog> {
    let batch =
        |timestamp, fields| encode_batch(&[Record { timestamp, ..Record::default() }], Compression::None, fields);
    let mut logs = Vec::new();
    for topic in &scenario.topics {
        let expiring = last_uses(scenario, now, config.producer_silence_max).map(|(number, last_use)| {
            batch(last_use, ProducerFields { id: EXPIRING_IDS + number, epoch: 0, base_sequence: 0 })
        });
        let plans = scenario.producers.iter().flat_map(|plan| (0..plan.count).map(move |_| plan));
        let own = (1..).zip(plans).filter(|(_, plan)| plan.idempotent && plan.topic == topic.name);
        let lasting = own.filter_map(|(number, _)| old_producer(scenario, number)).map(|old| {
            batch(now, ProducerFields { id: old.id.0, epoch: old.epoch, base_sequence: old.next_sequence - 1 })
        });
        let batches: Vec<Bytes> = expiring.chain(lasting).collect();
        let start = Offset(scenario.old.offset.unwrap_or(0).max(batches.len() as u64) as i64);
        let log = |index| OldLog { topic: topic.name.clone(), index, start, end: start, batches: batches.clone() };
        logs.extend((0..topic.partitions as i32).filter(|_| Offset::ZERO < start).map(log));
    }
    logs
}

/// The partitions of `__transaction_state` that have an old transactional id.
fn transaction_logs(scenario: &Scenario, config: &Config, now: Timestamp) -> Vec<OldLog> {
    let expiring = last_uses(scenario, now, config.transactions.id_expiration);
    let mut ids: Vec<_> = expiring.map(|(number, last_use)| (format!("expiring-{number}"), 0, last_use)).collect();
    if let Some(left) = scenario.old.epochs_left {
        let epoch = i16::MAX - 1 - i16::try_from(left).unwrap_or(i16::MAX - 1);
        ids.extend(pipeline_ids(scenario).into_iter().map(|id| (id, epoch, now)));
    }
    let mut partitions: SortedMap<i32, Vec<Bytes>> = SortedMap::new();
    for (producer, (id, epoch, last_use)) in (TRANSACTIONAL_IDS..).zip(ids) {
        let batch =
            encode_batch(&[state(&id, producer, epoch, last_use)], Compression::None, ProducerFields::default());
        partitions.entry(partition_of_group(&id, config.transactions.partitions).unwrap_or(0)).or_default().push(batch);
    }
    let log = |(index, batches): (i32, Vec<Bytes>)| {
        let (start, end) = (Offset::ZERO, Offset(batches.len() as i64));
        OldLog { topic: TRANSACTIONS_TOPIC.into(), index, start, end, batches }
    };
    partitions.into_iter().map(log).collect()
}

fn pipeline_ids(scenario: &Scenario) -> SortedSet<String> {
    let mut counts: SortedMap<&str, u32> = SortedMap::new();
    for plan in scenario.pipelines.iter().filter(|plan| plan.transactions) {
        *counts.entry(&plan.name).or_default() += if plan.shares_id { 1 } else { plan.count };
    }
    counts.into_iter().flat_map(|(name, count)| (1..=count).map(move |copy| transactional_id(name, copy))).collect()
}

/// The record of an id without a transaction, in version 0 of Kafka's format.
fn state(id: &str, producer: i64, epoch: i16, last_use: Timestamp) -> Record {
    const EMPTY: i8 = 0;
    const TIMEOUT_MS: i32 = 10_000;
    let (mut key, mut value) = (Vec::new(), Vec::new());
    key.put_i16(0);
    key.put_i16(i16::try_from(id.len()).unwrap_or(i16::MAX));
    key.put_slice(id.as_bytes());
    value.put_i16(0);
    value.put_i64(producer);
    value.put_i16(epoch);
    value.put_i32(TIMEOUT_MS);
    value.put_i8(EMPTY);
    // No partitions, and no start time.
    value.put_i32(0);
    value.put_i64(last_use.0);
    value.put_i64(-1);
    Record { timestamp: last_use, key: Some(key.into()), value: Some(value.into()), headers: Vec::new() }
}
