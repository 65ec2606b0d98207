//! Writes migrated contents to a new simulated cluster, as a client would, and exports its disks.
//!
//! Records keep their offsets. Committed transactions become plain batches, aborted ones are written in a transaction
//! that is aborted again, and each offset that a marker took is taken by an abort marker. A longer gap is closed, and
//! committed offsets move with their records.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use client::{Admin, Channel, ClientError, GroupOffset, NewTopic, Resource, TopicPartition};
use host::Host;
use model::{
    BatchHeader, Endpoint, LeaderEpoch, Offset, ProducerId, Timestamp, batches, mark_transactional, stamp_batch,
};
use protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use protocol::messages::*;
use protocol::records::{Compression, ProducerFields, decode_batches, encode_batch};
use protocol::{ErrorCode, NO_ERROR};
use scenarios::Scenario;
use sim::SimHost;

use super::{Batch, Contents, Partition, Settings, Topic};
use crate::serve::now;
use crate::serve::stored::disks::{self, Cluster, Images};
use runner::cluster::{bootstrap, open_outside, plans};
use runner::nodes::Nodes;
use runner::workload::tasks;

const TRANSACTIONAL_ID: &str = "trial-migration";

/// Simulated time for the whole migration, and for one request with its retries.
const TIME_MAX: Duration = Duration::from_secs(30 * 24 * 3_600);
const REQUEST_TIME_MAX: Duration = Duration::from_secs(120);
const PAUSE: Duration = Duration::from_millis(2);
/// Time for all brokers to learn of a change.
const SETTLING: Duration = Duration::from_secs(1);

/// A longer gap is not one of markers: the scenario's own producers wrote there.
const MARKERS_IN_A_ROW_MAX: i64 = 256;
/// Producer ids that are used up at most, so that none of the recorded cluster's is given out again.
const PRODUCER_IDS_MAX: i64 = 100_000;

/// While records are written, these settings let a topic take and keep any batch.
const PERMISSIVE: [(&str, &str); 8] = [
    ("cleanup.policy", "delete"),
    ("max.message.bytes", "2147483647"),
    ("message.timestamp.after.max.ms", "9223372036854775807"),
    ("message.timestamp.before.max.ms", "9223372036854775807"),
    ("message.timestamp.type", "CreateTime"),
    ("min.insync.replicas", "1"),
    ("retention.bytes", "-1"),
    ("retention.ms", "-1"),
];

/// The request had no effect, and may succeed later or at another broker.
const TRY_AGAIN: [ErrorCode; 9] = [
    ErrorCode::UnknownTopicOrPartition,
    ErrorCode::LeaderNotAvailable,
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::NotEnoughReplicas,
    ErrorCode::OffsetNotAvailable,
    ErrorCode::CoordinatorLoadInProgress,
    ErrorCode::CoordinatorNotAvailable,
    ErrorCode::NotCoordinator,
    ErrorCode::ConcurrentTransactions,
];

/// The broker refuses the batch itself.
const INVALID_BATCH: [ErrorCode; 5] = [
    ErrorCode::CorruptMessage,
    ErrorCode::InvalidRecord,
    ErrorCode::InvalidTimestamp,
    ErrorCode::MessageTooLarge,
    ErrorCode::UnsupportedCompressionType,
];

#[derive(Default)]
pub(super) struct Done {
    pub(super) records: i64,
    pub(super) offsets: usize,
    pub(super) warnings: Vec<String>,
}

/// Returns the file of disks.
pub(super) fn rebuild(contents: Contents, scenario: &Scenario, cluster: Cluster) -> Result<(Vec<u8>, Done), String> {
    let mut plans = plans(&scenario.cluster);
    open_outside(&mut plans, &scenario.cluster, &cluster.brokers, None);
    let mut options = sim::Options::new(cluster.seed);
    (options.time_limit, options.epoch, options.keep_trace) = (2 * TIME_MAX, now(), false);
    let outcome = sim::run_strict(options, move |world| async move {
        let servers: Vec<_> = plans.iter().map(|plan| world.node(&plan.name)).collect();
        let mut exports = disks::restore(&mut Images::new(), &servers);
        let mut nodes = Nodes::new(world.clone());
        plans.iter().for_each(|plan| nodes.start_server(plan));
        let (contents, brokers) = (Arc::new(contents), bootstrap(&plans));
        let timeout = plans.iter().map(|plan| plan.config.transactions.timeout_max).min().unwrap_or_default();
        let write = move |host| Writer::new(host, brokers.clone(), timeout).write(contents.clone());
        let done =
            tasks::run(&world, "migration", TIME_MAX, write).await.ok_or("writing the new cluster timed out")??;
        exports.iter_mut().for_each(|(_, export)| export.changes(&mut |_| {}));
        let mut file = Vec::new();
        disks::write_whole(&mut file, &cluster, &exports).map_err(|error| error.to_string())?;
        Ok::<_, String>((file, done))
    });
    outcome.map_err(|failure| format!("the new cluster {}", failure.reason))?.value
}

/// Sends each request to one broker after the other, until one is responsible for it.
struct Caller {
    host: SimHost,
    brokers: Vec<Endpoint>,
    channels: BTreeMap<usize, Channel<SimHost>>,
    current: usize,
}

impl Caller {
    /// Returns a response whose `code` is no reason to try again.
    async fn call<R: AnyRequest + Sync>(
        &mut self,
        version: i16,
        request: &R,
        code: impl Fn(&R::Response) -> Option<i16>,
    ) -> Result<(i16, R::Response), String> {
        let deadline = self.host.now() + REQUEST_TIME_MAX;
        while self.host.now() < deadline {
            let channel = match self.channels.remove(&self.current).and_then(|mut open| open.is_open().then_some(open))
            {
                Some(open) => Ok(open),
                None => {
                    Channel::connect(&self.host, &self.brokers[self.current], TRANSACTIONAL_ID, REQUEST_TIME_MAX).await
                }
            };
            if let Ok(mut channel) = channel {
                let response =
                    channel.call(version, request, REQUEST_TIME_MAX).await.map_err(|error| error.to_string())?;
                self.channels.insert(self.current, channel);
                let code = code(&response).ok_or("a broker sent an empty response")?;
                if TRY_AGAIN.iter().all(|error| error.code() != code) {
                    return Ok((code, response));
                }
            }
            self.current = (self.current + 1) % self.brokers.len();
            self.host.sleep(PAUSE).await;
        }
        Err(format!("no broker accepted a request with API key {}", R::KEY))
    }

    /// The same for a request that must succeed.
    async fn demand<R: AnyRequest + Sync>(
        &mut self,
        version: i16,
        request: &R,
        code: impl Fn(&R::Response) -> Option<i16>,
    ) -> Result<R::Response, String> {
        match self.call(version, request, code).await? {
            (NO_ERROR, response) => Ok(response),
            (code, _) => Err(format!("a request with API key {} was refused with error {code}", R::KEY)),
        }
    }
}

struct Writer {
    host: SimHost,
    admin: Admin<SimHost>,
    leader: Caller,
    coordinator: Caller,
    transaction_timeout: Duration,
    /// Id and epoch of the transactional producer, once it is needed.
    producer: Option<(i64, i16)>,
    done: Done,
}

/// A partition that is being written.
struct Cursor {
    partition: TopicPartition,
    end: i64,
    /// By how much offsets have moved, from each recorded offset on.
    shifts: BTreeMap<i64, i64>,
    sequence: i32,
    is_in_transaction: bool,
}

impl Cursor {
    /// The new offset of the first record at or after a recorded offset.
    fn translate(&self, offset: i64) -> i64 {
        let moved = offset.saturating_add(self.shifts.range(..=offset).next_back().map_or(0, |(_, shift)| *shift));
        self.shifts.range(offset..).next().map_or(moved, |(next, shift)| moved.min(next + shift))
    }
}

impl Writer {
    fn new(host: SimHost, brokers: Vec<Endpoint>, transaction_timeout: Duration) -> Writer {
        let caller = || Caller { host: host.clone(), brokers: brokers.clone(), channels: BTreeMap::new(), current: 0 };
        let (leader, coordinator) = (caller(), caller());
        let config = client::ClientConfig { operation_timeout: REQUEST_TIME_MAX, ..client::ClientConfig::new(brokers) };
        let admin = Admin::new(host.clone(), config);
        Writer { host, admin, leader, coordinator, transaction_timeout, producer: None, done: Done::default() }
    }

    async fn write(mut self, contents: Arc<Contents>) -> Result<Done, String> {
        crate::serve::stored::resume::wait_for_recovery(&self.host, &self.leader.brokers).await;
        let mut groups: BTreeMap<&str, BTreeMap<TopicPartition, GroupOffset>> = BTreeMap::new();
        for topic in &contents.topics {
            if !self.create(topic).await? {
                continue;
            }
            for (index, partition) in (0..).zip(&topic.partitions) {
                let name = TopicPartition::new(&topic.name, index);
                let cursor = self
                    .fill(name.clone(), partition)
                    .await
                    .map_err(|error| format!("{}-{index}: {error}", topic.name))?;
                for (group, (offset, metadata)) in &partition.committed {
                    // The recorded leader epochs mean nothing here; a consumer would take them for a truncation.
                    let (offset, leader_epoch) = (Offset(cursor.translate(*offset)), LeaderEpoch::NONE);
                    groups
                        .entry(group)
                        .or_default()
                        .insert(name.clone(), GroupOffset { offset, leader_epoch, metadata: metadata.clone() });
                }
            }
        }
        for (group, offsets) in groups {
            let committed = self.admin.set_group_offsets(group, &offsets).await;
            self.done.offsets +=
                if self.tolerate(committed, &format!("the offsets of group {group:?}"))? { offsets.len() } else { 0 };
        }
        self.use_up_producer_ids(contents.producer_id_max).await?;
        self.configure(&Resource::Cluster, &contents.settings, &[]).await?;
        for topic in &contents.topics {
            self.configure(&Resource::Topic(topic.name.clone()), &topic.settings, &PERMISSIVE).await?;
        }
        self.host.sleep(SETTLING).await;
        Ok(self.done)
    }

    /// False if this release refuses an empty topic, which the recorded cluster may have refused too.
    async fn create(&mut self, topic: &Topic) -> Result<bool, String> {
        let (name, partitions) = (topic.name.clone(), topic.partitions.len() as i32);
        let settings: Settings = PERMISSIVE.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        let plain = NewTopic { name, partitions, replication_factor: topic.replicas, settings };
        // Settings such as segment.bytes shape the log, so they apply from the start if they are valid.
        let mut full = plain.clone();
        full.settings = topic.settings.clone().into_iter().chain(full.settings).collect();
        let mut created = self.admin.create_topic(&full).await;
        if matches!(created, Err(ClientError::Refused { .. })) {
            created = self.admin.create_topic(&plain).await;
        }
        if topic.partitions.iter().all(|partition| partition.batches.is_empty()) {
            return self.tolerate(created, &format!("the empty topic {}", topic.name));
        }
        created.map(|()| true).map_err(|error| format!("cannot create {}: {error}", topic.name))
    }

    /// Sets `settings`, and removes the `temporary` ones that are not among them.
    async fn configure(
        &mut self,
        resource: &Resource,
        settings: &Settings,
        temporary: &[(&str, &str)],
    ) -> Result<(), String> {
        let mut changes: BTreeMap<String, Option<String>> =
            temporary.iter().map(|(key, _)| ((*key).into(), None)).collect();
        changes.extend(settings.iter().map(|(key, value)| (key.clone(), Some(value.clone()))));
        if changes.is_empty() {
            return Ok(());
        }
        match self.admin.alter_settings(resource, &changes).await {
            Err(ClientError::Refused { code, .. }) if code != ErrorCode::UnknownTopicOrPartition => {}
            Ok(()) | Err(ClientError::Refused { .. }) => return Ok(()),
            Err(error) => return Err(error.to_string()),
        }
        let owner = if let Resource::Topic(name) = resource { name.as_str() } else { "the cluster" };
        for (key, value) in changes {
            let altered = self.admin.alter_settings(resource, &[(key.clone(), value)].into()).await;
            if !self.tolerate(altered, &format!("the setting {key} of {owner}"))? {
                let _unknown_key = self.admin.alter_settings(resource, &[(key, None)].into()).await;
            }
        }
        Ok(())
    }

    /// Turns a final refusal into a warning, and returns false then.
    fn tolerate(&mut self, result: Result<(), ClientError>, what: &str) -> Result<bool, String> {
        match result {
            Ok(()) => Ok(true),
            Err(error @ ClientError::Refused { .. }) if !error.is_retriable() => {
                self.done.warnings.push(format!("not carried over: {what}: {error}"));
                Ok(false)
            }
            Err(error) => Err(format!("{what}: {error}")),
        }
    }

    async fn fill(&mut self, name: TopicPartition, partition: &Partition) -> Result<Cursor, String> {
        let mut cursor =
            Cursor { partition: name, end: 0, shifts: BTreeMap::new(), sequence: 0, is_in_transaction: false };
        for batch in &partition.batches {
            self.advance(&mut cursor, batch.base).await?;
            let (mut base, parts): (_, Vec<_>) = (batch.base, batches(&batch.bytes).flatten().collect());
            for (header, bytes) in parts {
                let end = base + i64::from(header.record_count);
                match self.append(&mut cursor, &header, bytes, batch).await? {
                    Ok(()) => self.done.records += (end - base.max(partition.start)).max(0),
                    Err(reason) => {
                        let TopicPartition { topic, partition } = &cursor.partition;
                        self.done
                            .warnings
                            .push(format!("not carried over: offsets {base}..{end} of {topic}-{partition}: {reason}"));
                    }
                }
                base = end;
            }
        }
        self.advance(&mut cursor, partition.end).await?;
        if cursor.is_in_transaction {
            self.mark(&mut cursor).await?;
        }
        if cursor.shifts.values().any(|shift| *shift != 0) {
            let TopicPartition { topic, partition } = &cursor.partition;
            self.done.warnings.push(format!(
                "{topic}-{partition}: offsets have changed; committed offsets have moved with their records"
            ));
        }
        if 0 < partition.start {
            let start = Offset(cursor.translate(partition.start).min(cursor.end));
            self.admin.delete_records(&cursor.partition, Some(start)).await.map_err(|error| error.to_string())?;
        }
        Ok(cursor)
    }

    /// Brings the end of the log to what was `offset` in the recorded one.
    async fn advance(&mut self, cursor: &mut Cursor, offset: i64) -> Result<(), String> {
        let gap = cursor.translate(offset) - cursor.end;
        if (0..=MARKERS_IN_A_ROW_MAX).contains(&gap) {
            for _ in 0..gap {
                self.mark(cursor).await?;
            }
        } else {
            cursor.shifts.insert(offset, cursor.end - offset);
        }
        Ok(())
    }

    /// The inner error says why the broker refused the batch.
    async fn append(
        &mut self,
        cursor: &mut Cursor,
        header: &BatchHeader,
        bytes: &[u8],
        batch: &Batch,
    ) -> Result<Result<(), String>, String> {
        let mut bytes =
            batch.append_time.and_then(|time| with_time(header, bytes, time)).unwrap_or_else(|| bytes.to_vec());
        // The recorded release accepted any base offset.
        model::patch_batch(&mut bytes, Offset::ZERO, LeaderEpoch::NONE);
        // Bit 4 of the attributes says that the batch is transactional. Stamping computes the checksum again.
        bytes[22] &= !0x10;
        let mut request = ProduceRequest::default().with_acks(-1).with_timeout_ms(60_000);
        if batch.is_aborted {
            let (id, epoch) = self.begin(cursor).await?;
            mark_transactional(&mut bytes);
            stamp_batch(&mut bytes, ProducerId(id), epoch, cursor.sequence);
            request.transactional_id = Some(transactional_id(TRANSACTIONAL_ID));
        } else {
            stamp_batch(&mut bytes, ProducerId(-1), -1, -1);
        }
        let data =
            PartitionProduceData::default().with_index(cursor.partition.partition).with_records(Some(bytes.into()));
        let topic =
            TopicProduceData::default().with_name(topic_name(&cursor.partition.topic)).with_partition_data(vec![data]);
        let first = |response: &ProduceResponse| response.responses.first()?.partition_responses.first().cloned();
        let (code, response) = self
            .leader
            .call(9, &request.with_topic_data(vec![topic]), |response| Some(first(response)?.error_code))
            .await?;
        let result = first(&response).unwrap_or_default();
        let reason = || format!("error {code}: {}", result.error_message.as_deref().unwrap_or_default());
        if INVALID_BATCH.iter().any(|error| error.code() == code) {
            return Ok(Err(reason()));
        }
        if result.base_offset != cursor.end {
            return Err(format!(
                "the batch for offset {} got offset {} and {}",
                cursor.end,
                result.base_offset,
                reason()
            ));
        }
        cursor.end += i64::from(header.record_count);
        if batch.is_aborted {
            cursor.sequence = cursor.sequence.wrapping_add(header.record_count) & i32::MAX;
        }
        Ok(Ok(()))
    }

    /// Adds the partition to a transaction, unless it is in one.
    async fn begin(&mut self, cursor: &mut Cursor) -> Result<(i64, i16), String> {
        let (id, epoch) = match self.producer {
            Some(producer) => producer,
            None => self.init_transactions().await?,
        };
        if !std::mem::replace(&mut cursor.is_in_transaction, true) {
            let topic = AddPartitionsToTxnTopic::default().with_name(topic_name(&cursor.partition.topic));
            let request = AddPartitionsToTxnRequest::default()
                .with_v3_and_below_transactional_id(transactional_id(TRANSACTIONAL_ID))
                .with_v3_and_below_producer_id(WireProducerId(id))
                .with_v3_and_below_producer_epoch(epoch)
                .with_v3_and_below_topics(vec![topic.with_partitions(vec![cursor.partition.partition])]);
            let code = |response: &AddPartitionsToTxnResponse| {
                Some(response.results_by_topic_v3_and_below.first()?.results_by_partition.first()?.partition_error_code)
            };
            self.coordinator.demand(3, &request, code).await?;
        }
        Ok((id, epoch))
    }

    async fn init_transactions(&mut self) -> Result<(i64, i16), String> {
        // This creates the coordinator's topic.
        let find = FindCoordinatorRequest::default().with_key(string(TRANSACTIONAL_ID)).with_key_type(1);
        self.coordinator.demand(3, &find, |response| Some(response.error_code)).await?;
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(transactional_id(TRANSACTIONAL_ID)))
            .with_transaction_timeout_ms(i32::try_from(self.transaction_timeout.as_millis()).unwrap_or(i32::MAX));
        let response = self.coordinator.demand(4, &request, |response| Some(response.error_code)).await?;
        Ok(*self.producer.insert((response.producer_id.0, response.producer_epoch)))
    }

    /// Appends one abort marker.
    async fn mark(&mut self, cursor: &mut Cursor) -> Result<(), String> {
        let (id, epoch) = self.begin(cursor).await?;
        let request = EndTxnRequest::default()
            .with_transactional_id(transactional_id(TRANSACTIONAL_ID))
            .with_producer_id(WireProducerId(id))
            .with_producer_epoch(epoch);
        self.coordinator.demand(3, &request, |response| Some(response.error_code)).await?;
        (cursor.end, cursor.is_in_transaction) = (cursor.end + 1, false);
        // The coordinator responds before it has written the marker.
        let latest =
            ListOffsetsPartition::default().with_partition_index(cursor.partition.partition).with_timestamp(-1);
        let topic =
            ListOffsetsTopic::default().with_name(topic_name(&cursor.partition.topic)).with_partitions(vec![latest]);
        let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]);
        let end = cursor.end;
        let code = move |response: &ListOffsetsResponse| {
            let result = response.topics.first()?.partitions.first()?;
            let is_early = result.error_code == NO_ERROR && result.offset < end;
            Some(if is_early { ErrorCode::OffsetNotAvailable.code() } else { result.error_code })
        };
        self.leader.demand(6, &request, code).await.map(drop)
    }

    /// A producer that kept running must not share its id with a new one, whose batches would be taken for retries.
    async fn use_up_producer_ids(&mut self, id_max: i64) -> Result<(), String> {
        let (request, mut id) = (InitProducerIdRequest::default().with_transactional_id(None), -1);
        while id < id_max.min(PRODUCER_IDS_MAX) {
            id = self.leader.demand(4, &request, |response| Some(response.error_code)).await?.producer_id.0;
        }
        Ok(())
    }
}

/// The batch with `time` as the timestamp of each record.
fn with_time(header: &BatchHeader, batch: &[u8], time: i64) -> Option<Vec<u8>> {
    let mut records: Vec<_> =
        decode_batches(Bytes::copy_from_slice(batch)).ok()?.into_iter().map(|one| one.record).collect();
    records.iter_mut().for_each(|record| record.timestamp = Timestamp(time));
    let compression = Compression::from_number(header.compression())?;
    (!records.is_empty()).then(|| encode_batch(&records, compression, ProducerFields::default()).to_vec())
}
