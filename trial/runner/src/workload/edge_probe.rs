//! A client that asks around the boundaries of each log: its start, its last stable offset, its high watermark, its end
//! and its leader epochs. It traces each request and each response, which `responses agree with the log` judges.
//!
//! It aims by what the last responses have said, and sends one request at a time, to leaders and to other brokers. It
//! also writes, and repeats old batches. A second node sends the fetches that wait.

mod writer;

use std::time::Duration;

use client::{CallError, Channel, ClientConfig, Cluster, TopicPartition};
use evidence::StoredBatch;
use evidence::audit::{Audit, EdgeKind, EdgeRequest, EdgeResponse, Fetched};
use host::Host;
use model::sorted::SortedMap;
use model::{BatchHeader, BrokerId, LeaderEpoch, Offset, PartitionId, ProducerId, Time, Timestamp};
use protocol::ErrorCode;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use protocol::messages::{FetchRequest, ListOffsetsRequest, MetadataRequest, OffsetForLeaderEpochRequest, topic_name};
use sim::SimHost;

use self::writer::{Sequences, Writer};
use super::WorkloadContext;

pub(crate) const NAME: &str = "edge probe";
pub(crate) const WAITING_NAME: &str = "waiting edge probe";
/// The `max_wait_ms` of its fetches.
const WAITS: [Duration; 3] = [Duration::from_millis(400), Duration::from_secs(2), Duration::from_secs(4)];
/// It is short, so that a broker that does not respond keeps the probe from the others only briefly.
const TIMEOUT: Duration = Duration::from_millis(500);

/// Which requests a node of the probe sends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Part {
    Reads,
    ReadsAndWrites,
    WaitingFetches,
}

struct Probe {
    host: SimHost,
    part: Part,
    writer: Writer,
    /// Only for the addresses of the brokers.
    cluster: Cluster<SimHost>,
    channels: SortedMap<BrokerId, Channel<SimHost>>,
}

/// What the last responses have said about a partition.
#[derive(Default)]
struct Known {
    leader: Option<BrokerId>,
    epoch: i32,
    /// The start of the log, its last stable offset, its high watermark, and where an epoch ends.
    edges: [i64; 4],
    /// The largest timestamp of a batch that was fetched.
    time: Timestamp,
    sequences: Sequences,
}

pub(crate) async fn run(host: SimHost, context: WorkloadContext, part: Part, interval: Duration, end: Time) {
    let partitions = context.all_of(&Vec::from_iter(context.topics.keys().cloned()));
    let mut known: Vec<Known> = partitions.iter().map(|_| Known::default()).collect();
    let cluster = Cluster::new(host.clone(), context.client(&host));
    let mut probe = Probe { host, part, writer: Writer::new(&context), cluster, channels: SortedMap::new() };
    while probe.host.world_time() + interval + 3 * TIMEOUT < end && !partitions.is_empty() {
        probe.host.sleep(interval).await;
        let index = probe.below(partitions.len() as i64) as usize;
        let (partition, known) = (&partitions[index], &mut known[index]);
        let id = PartitionId { topic: context.topics[&*partition.topic].id, index: partition.partition };
        let mut request = probe.aim(id, known);
        request.wait = request.wait.min(end.since(probe.host.world_time() + TIMEOUT) / 2);
        request.wait = Duration::from_millis(request.wait.as_millis() as u64);
        match probe.exchange(partition, &request, &mut known.time).await {
            Ok(Some(response)) => {
                known.learn(request.kind, &response);
                probe.host.note(Audit::EdgeResponded(response).into());
            }
            failed => {
                if failed == Err(CallError::Timeout) {
                    probe.host.note(Audit::EdgeResponded(EdgeResponse::Missing).into());
                }
                probe.channels.remove(&request.broker);
                known.leader = None;
                let _unreachable = host::timeout(&probe.host, TIMEOUT, probe.cluster.refresh(Some(&[]))).await;
            }
        }
    }
}

impl Known {
    fn learn(&mut self, kind: EdgeKind, response: &EdgeResponse) {
        match (response, kind) {
            (EdgeResponse::Described { leader, epoch, .. }, _) => (self.leader, self.epoch) = (*leader, epoch.0),
            (EdgeResponse::Fetched(Fetched { log_start, last_stable, high_watermark, .. }), _) => {
                self.edges = [log_start.0, last_stable.0, high_watermark.0, self.edges[3]];
            }
            (EdgeResponse::Offset { offset, .. }, EdgeKind::Earliest) => self.edges[0] = offset.0,
            (EdgeResponse::Offset { offset, .. }, EdgeKind::Latest) => self.edges[2] = offset.0,
            (EdgeResponse::Offset { offset, .. }, _) => self.edges[3] = offset.0.max(0),
            (EdgeResponse::Produced { .. }, EdgeKind::Produce(stamp)) => self.sequences.note_accepted(stamp),
            (EdgeResponse::Refused(error), _)
                if matches!(&**error, "OffsetOutOfRange" | "OutOfOrderSequenceNumber" | "InvalidProducerEpoch") => {}
            _ => self.leader = None,
        }
    }
}

impl Probe {
    fn below(&self, limit: i64) -> i64 {
        (self.host.entropy() % limit.max(1).cast_unsigned()).cast_signed()
    }

    fn aim(&self, partition: PartitionId, known: &Known) -> EdgeRequest {
        let brokers = self.cluster.brokers();
        let any = brokers.keys().nth(self.below(brokers.len() as i64) as usize);
        let broker = known.leader.filter(|_| 0 < self.below(5)).or(any.copied()).unwrap_or(BrokerId(1));
        let [start, _, high_watermark, _] = known.edges;
        let plain = EdgeRequest {
            broker,
            partition,
            epoch: LeaderEpoch(known.epoch),
            read_committed: self.below(2) == 0,
            kind: EdgeKind::Metadata,
            wait: Duration::ZERO,
            wants_all: false,
        };
        if known.leader.is_none() {
            return plain;
        } else if self.part == Part::WaitingFetches {
            let (kind, wait) = (EdgeKind::Fetch(Offset(high_watermark)), WAITS[self.below(3) as usize]);
            return EdgeRequest { kind, wait, wants_all: self.below(3) == 0 && 0 < high_watermark, ..plain };
        } else if let Some(producer) = self.writer.producer.filter(|_| self.below(5) == 0) {
            let kind = EdgeKind::Produce(known.sequences.aim(producer, |limit| self.below(limit)));
            return EdgeRequest { kind, epoch: LeaderEpoch::NONE, wait: TIMEOUT * 4 / 5, ..plain };
        }
        let kind = match self.below(14) {
            13 => EdgeKind::AtTime(Timestamp(0)),
            12 => EdgeKind::AtTime(Timestamp(known.time.0.saturating_add(self.below(3) - 1).max(0))),
            0 => EdgeKind::Metadata,
            1 => EdgeKind::Earliest,
            2 | 3 => EdgeKind::Latest,
            4 | 5 => EdgeKind::EndOf(LeaderEpoch((known.epoch + 1 - self.below(4) as i32).max(0))),
            6 | 7 => EdgeKind::Fetch(Offset(start.saturating_add(self.below(high_watermark.saturating_sub(start))))),
            _ => EdgeKind::Fetch(Offset(known.edges[self.below(4) as usize].saturating_add(self.below(3) - 1).max(0))),
        };
        let epoch = match self.below(12) {
            0 => known.epoch - 1,
            1 => known.epoch + 1,
            2..6 => -1,
            _ => known.epoch,
        };
        EdgeRequest { epoch: LeaderEpoch(epoch.max(-1)), kind, ..plain }
    }

    /// None if the response does not have the partition.
    async fn exchange(
        &mut self,
        partition: &TopicPartition,
        request: &EdgeRequest,
        time: &mut Timestamp,
    ) -> Result<Option<EdgeResponse>, CallError> {
        if !self.channels.contains_key(&request.broker) {
            let Some(endpoint) = self.cluster.brokers().remove(&request.broker) else { return Ok(None) };
            let config = ClientConfig { request_timeout: TIMEOUT, ..self.cluster.config().clone() };
            self.channels.insert(request.broker, Channel::open(&self.host, &endpoint, &config).await?);
        }
        let bytes_max = [1, 300, 3_000][self.below(3) as usize];
        let Some(channel) = self.channels.get_mut(&request.broker) else { return Ok(None) };
        if self.part == Part::ReadsAndWrites && request.kind == EdgeKind::Earliest {
            self.writer.get_producer_id(channel).await.map_err(|_| CallError::Closed)?;
        }
        let (name, index) = (topic_name(&partition.topic), partition.partition);
        let (epoch, isolation) = (request.epoch.0, i8::from(request.read_committed));
        self.host.note(Audit::EdgeRequested(request.clone()).into());
        let offset = |offset, epoch| EdgeResponse::Offset { offset: Offset(offset), epoch: LeaderEpoch(epoch) };
        let response = match request.kind {
            EdgeKind::Fetch(at) => {
                let one = FetchPartition::default()
                    .with_partition(index)
                    .with_current_leader_epoch(epoch)
                    .with_fetch_offset(at.0)
                    .with_partition_max_bytes(if request.wants_all { 1 << 20 } else { bytes_max });
                let topics = vec![FetchTopic::default().with_topic(name).with_partitions(vec![one])];
                let fetch = FetchRequest::default().with_isolation_level(isolation).with_topics(topics);
                let fetch = fetch
                    .with_max_wait_ms(request.wait.as_millis() as i32)
                    .with_min_bytes(if request.wants_all { 1 << 20 } else { 1 });
                let topic = channel.call(12, &fetch, TIMEOUT + 2 * request.wait).await?.responses.pop();
                // A leader that sends the consumer to a follower returns no records.
                let own = topic.and_then(|mut topic| topic.partitions.pop());
                own.filter(|one| one.preferred_read_replica.0 < 0).map(|one| {
                    let first = one.records.as_deref().and_then(|bytes| BatchHeader::parse(bytes).ok());
                    *time = first.map_or(*time, |header| header.max_timestamp);
                    let aborted = one.aborted_transactions.iter().flatten();
                    let fetched = Fetched {
                        log_start: Offset(one.log_start_offset),
                        last_stable: Offset(one.last_stable_offset),
                        high_watermark: Offset(one.high_watermark),
                        aborted: aborted.map(|one| (ProducerId(one.producer_id.0), Offset(one.first_offset))).collect(),
                        batches: whole_batches(one.records.as_deref().unwrap_or_default()),
                    };
                    (one.error_code, EdgeResponse::Fetched(fetched))
                })
            }
            EdgeKind::Produce(stamp) => self.writer.produce(&self.host, channel, partition, request, stamp).await?,
            EdgeKind::Earliest | EdgeKind::Latest | EdgeKind::AtTime(_) => {
                let one = ListOffsetsPartition::default()
                    .with_partition_index(index)
                    .with_current_leader_epoch(epoch)
                    .with_timestamp(match request.kind {
                        EdgeKind::AtTime(time) => time.0,
                        EdgeKind::Latest => -1,
                        _ => -2,
                    });
                let topics = vec![ListOffsetsTopic::default().with_name(name).with_partitions(vec![one])];
                let list = ListOffsetsRequest::default().with_replica_id((-1).into()).with_isolation_level(isolation);
                let topic = channel.call(7, &list.with_topics(topics), TIMEOUT).await?.topics.pop();
                let own = topic.and_then(|mut topic| topic.partitions.pop());
                own.map(|one| (one.error_code, offset(one.offset, one.leader_epoch)))
            }
            EdgeKind::EndOf(asked) => {
                let one = OffsetForLeaderPartition::default()
                    .with_partition(index)
                    .with_current_leader_epoch(epoch)
                    .with_leader_epoch(asked.0);
                let topics = vec![OffsetForLeaderTopic::default().with_topic(name).with_partitions(vec![one])];
                let ask = OffsetForLeaderEpochRequest::default().with_replica_id((-1).into()).with_topics(topics);
                let topic = channel.call(4, &ask, TIMEOUT).await?.topics.pop();
                let own = topic.and_then(|mut topic| topic.partitions.pop());
                own.map(|one| (one.error_code, offset(one.end_offset, one.leader_epoch)))
            }
            EdgeKind::Metadata => {
                let topics = Some(vec![MetadataRequestTopic::default().with_name(Some(name))]);
                let describe = MetadataRequest::default().with_topics(topics).with_allow_auto_topic_creation(false);
                let mut response = channel.call(12, &describe, TIMEOUT).await?;
                let partitions = response.topics.pop().map(|topic| topic.partitions).unwrap_or_default();
                partitions.into_iter().find(|one| one.partition_index == index).map(|one| {
                    let leader = Some(BrokerId(one.leader_id.0)).filter(|leader| 0 <= leader.0);
                    let [in_sync, replicas, offline] = [one.isr_nodes, one.replica_nodes, one.offline_replicas]
                        .map(|ids| ids.iter().map(|id| BrokerId(id.0)).collect());
                    let epoch = LeaderEpoch(one.leader_epoch);
                    (0, EdgeResponse::Described { leader, epoch, in_sync, replicas, offline })
                })
            }
        };
        Ok(response.map(|(error, response)| match ErrorCode::try_from_code(error) {
            Some(error) => EdgeResponse::Refused(format!("{error:?}")),
            None => response,
        }))
    }
}

/// A response may end with a part of a batch.
fn whole_batches(mut bytes: &[u8]) -> Vec<StoredBatch> {
    let mut batches = Vec::new();
    while let Some(header) = BatchHeader::parse(bytes).ok().filter(|header| header.size <= bytes.len()) {
        let crc = if header.record_count == 0 { 0 } else { header.crc };
        let (base, end, epoch) = (header.base_offset, header.end_offset(), header.leader_epoch);
        batches.push(StoredBatch { base, end, epoch, crc, codec: None });
        bytes = &bytes[header.size..];
    }
    batches
}
