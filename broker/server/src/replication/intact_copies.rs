//! How brokers get copies of single batches from each other, for `batch_repair`.
//!
//! The request is a Fetch for one partition, with the tagged field [`COPY_TAG`]: the offset below which batches are
//! wanted. Any broker responds at once: from its log, from what it has set aside, or from the log of a removed replica.
//! If it lacks the first wanted batch, it begins with the next one that it has. A broker of an earlier release takes
//! the request for that of a consumer, and its response is just as good.
//!
//! With [`VERIFY_TAG`] too, the request has a replica verify a part of its log instead, for `removed_logs`.

use std::ops::Range;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use client::Channel;
use host::{Host, on_disk};
use model::sorted::SortedMap;
use model::{BatchHeader, BrokerId, LeaderEpoch, Offset, PartitionId};
use protocol::ErrorCode;
use protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use protocol::messages::{FetchRequest, FetchResponse, topic_id, uuid};
use storage::holes::{Hole, Wanted};

use super::ReplicaManager;
use crate::cluster::dialer::Purpose;
use crate::disks::{partition_directories, set_aside};

/// Its value is the offset below which batches are wanted (8 bytes), and the leader epoch of the first one (4).
const COPY_TAG: i32 = 10_000;
/// Its value is a [`Verification`] in the request, and a [`Verified`] in the partition's response. A broker of an
/// earlier release responds without it.
const VERIFY_TAG: i32 = 10_001;
const FETCH_VERSION: i16 = 15;
const RESPONSE_BYTES_MAX: usize = 4 << 20;
/// The most that one repair keeps in memory. A replica with more damage fetches the whole log again.
pub(super) const REPAIR_BYTES_MAX: u64 = 64 << 20;

/// What a former replica asks the leader.
#[derive(Clone, Copy)]
pub(crate) struct Verification {
    pub(super) sender: BrokerId,
    /// The sender knows the records below this offset to be committed, the last of them in this epoch.
    pub(super) committed: (Offset, LeaderEpoch),
}

/// What the leader has found in its log, from the requested offset on.
pub(super) struct Verified {
    pub(super) log: Range<Offset>,
    /// The first offset that it has not read.
    pub(super) next: Offset,
    /// Offsets whose records it lacks, although they were committed. May be empty.
    pub(super) lost: Range<Offset>,
}

pub(super) enum Unverified {
    /// It has not responded, or its log is damaged or not open.
    NotNow,
    /// It runs an earlier release.
    Unsupported,
}

/// The brokers that may have batches of one partition, during one attempt to repair it.
pub(super) struct Sources<'a, H: Host> {
    replicas: &'a Arc<ReplicaManager<H>>,
    id: PartitionId,
    /// None for a broker that has not responded. It is not asked again.
    channels: SortedMap<BrokerId, Option<Channel<H>>>,
}

impl<'a, H: Host> Sources<'a, H> {
    pub(super) fn new(replicas: &'a Arc<ReplicaManager<H>>, id: PartitionId) -> Sources<'a, H> {
        Sources { replicas, id, channels: SortedMap::new() }
    }

    /// Gets a copy of each batch of the hole that any replica has.
    pub(super) async fn fetch(&mut self, mut hole: Hole, directory: &str) -> Hole {
        let image = self.replicas.cluster.image();
        let mut brokers = image.partition(self.id).map(|state| state.replicas.clone()).unwrap_or_default();
        // Former replicas are asked last. The metadata does not say which brokers those are.
        let is_other = |broker: &BrokerId| image.is_active(*broker) && !brokers.contains(broker);
        brokers.extend(Vec::from_iter(image.brokers.keys().copied().filter(is_other)));
        let (mut reached, end) = (hole.offsets().start, hole.offsets().end);
        while hole.wanted().is_some() && hole.bytes() <= REPAIR_BYTES_MAX {
            // The first batch after the wanted one that some replica has.
            let mut later = end;
            for &broker in &brokers {
                while let Some(wanted) = hole.wanted().filter(|_| hole.bytes() <= REPAIR_BYTES_MAX) {
                    let copy = self.copy(broker, wanted).await.unwrap_or_default();
                    if !hole.offer(&copy) {
                        later = later.min(first_offset(&copy).filter(|first| wanted.from < *first).unwrap_or(end));
                        break;
                    }
                }
            }
            // A hole goes back if it finds that a copy does not fit.
            match hole.wanted().map(|wanted| wanted.from) {
                Some(next) if reached < next => reached = next,
                Some(_) => {
                    reached = if reached < later { later } else { end };
                    hole.skip_to(reached);
                }
                None => {}
            }
        }
        if hole.is_complete() || REPAIR_BYTES_MAX < hole.bytes() {
            return hole;
        }
        let disk = self.replicas.host.disk().clone();
        on_disk(&self.replicas.host, directory, async move {
            hole.place(&disk);
            hole
        })
        .await
    }

    async fn copy(&mut self, broker: BrokerId, wanted: Wanted) -> Option<Bytes> {
        if broker == self.replicas.config.node_id {
            return Some(self.replicas.copy_from_files(self.id, wanted, Files::SetAside, RESPONSE_BYTES_MAX).await);
        }
        self.ask(broker, &request(self.id, wanted)).await?.records
    }

    /// True if this broker responds, and has an open log.
    pub(super) async fn has_open_log(&mut self, broker: BrokerId) -> bool {
        let response = self.ask(broker, &request(self.id, nothing_from(Offset::ZERO))).await;
        response.is_some_and(|one| 0 <= one.high_watermark || one.error_code == ErrorCode::OffsetOutOfRange.code())
    }

    /// Has this broker verify the next part of its log.
    pub(super) async fn verify(
        &mut self,
        broker: BrokerId,
        from: Offset,
        Verification { sender, committed: (end, epoch) }: Verification,
    ) -> Result<Verified, Unverified> {
        let mut request = request(self.id, nothing_from(from));
        let value = [&sender.0.to_be_bytes()[..], &end.0.to_be_bytes(), &epoch.0.to_be_bytes()].concat();
        request.unknown_tagged_fields.insert(VERIFY_TAG, value.into());
        let is_answer = |response: &PartitionData| response.error_code != ErrorCode::KafkaStorageError.code();
        let response = self.ask(broker, &request).await.filter(is_answer).ok_or(Unverified::NotNow)?;
        let value = response.unknown_tagged_fields.get(&VERIFY_TAG).ok_or(Unverified::Unsupported)?;
        let offsets: &[[u8; 8]; 5] = value.as_chunks().0.first_chunk().ok_or(Unverified::NotNow)?;
        let [start, end, next, first_lost, lost_end] = offsets.map(|bytes| Offset(i64::from_be_bytes(bytes)));
        Ok(Verified { log: start..end, next, lost: first_lost..lost_end })
    }

    async fn ask(&mut self, broker: BrokerId, request: &FetchRequest) -> Option<PartitionData> {
        let (cluster, timeout) = (&self.replicas.cluster, self.replicas.config.request_timeout);
        let mut channel = match self.channels.insert(broker, None) {
            Some(known) => known?,
            None => cluster.dialer.connect(Purpose::Broker, &cluster.endpoint(broker)?, timeout).await.ok()?,
        };
        let response = channel.call(FETCH_VERSION, request, timeout).await.ok()?;
        self.channels.insert(broker, Some(channel));
        response.responses.into_iter().next()?.partitions.into_iter().next()
    }
}

fn first_offset(batches: &[u8]) -> Option<Offset> {
    BatchHeader::parse(batches).ok().map(|first| first.base_offset)
}

fn nothing_from(offset: Offset) -> Wanted {
    Wanted::new(offset, offset, LeaderEpoch::NONE)
}

fn response(id: PartitionId, data: PartitionData) -> FetchResponse {
    let partitions = vec![data.with_partition_index(id.index)];
    let topic = FetchableTopicResponse::default().with_topic_id(uuid(id.topic)).with_partitions(partitions);
    FetchResponse::default().with_responses(vec![topic])
}

fn request(id: PartitionId, wanted: Wanted) -> FetchRequest {
    let bytes_max = RESPONSE_BYTES_MAX as i32;
    let partition = FetchPartition::default().with_partition(id.index).with_fetch_offset(wanted.from.0);
    let topic = FetchTopic::default().with_topic_id(uuid(id.topic));
    let mut request = FetchRequest::default().with_max_bytes(bytes_max);
    request.topics = vec![topic.with_partitions(vec![partition.with_partition_max_bytes(bytes_max)])];
    let tag = [&wanted.below.0.to_be_bytes()[..], &wanted.epoch.0.to_be_bytes()].concat();
    request.unknown_tagged_fields.insert(COPY_TAG, tag.into());
    request
}

/// What this Fetch wants, if it is a request for a copy.
pub(crate) fn wanted(request: &FetchRequest) -> Option<(PartitionId, Wanted)> {
    let (below, epoch) = request.unknown_tagged_fields.get(&COPY_TAG)?.split_first_chunk()?;
    let (below, epoch) = (i64::from_be_bytes(*below), i32::from_be_bytes(epoch.try_into().ok()?));
    let (topic, partition) = request.topics.first().and_then(|topic| Some((topic, topic.partitions.first()?)))?;
    let id = PartitionId { topic: topic_id(topic.topic_id), index: partition.partition };
    Some((id, Wanted::new(Offset(partition.fetch_offset), Offset(below), LeaderEpoch(epoch))))
}

/// None unless a request for a copy asks for a verification instead.
pub(crate) fn verification(request: &FetchRequest) -> Option<Verification> {
    let mut value = request.unknown_tagged_fields.get(&VERIFY_TAG)?.clone();
    let sender = BrokerId(value.try_get_i32().ok()?);
    Some(Verification {
        sender,
        committed: (Offset(value.try_get_i64().ok()?), LeaderEpoch(value.try_get_i32().ok()?)),
    })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Files {
    SetAside,
    /// Also those of the log itself, which is not open or cannot be read there.
    All,
}

impl<H: Host> ReplicaManager<H> {
    /// The first batch is sent even if it exceeds `bytes_max`.
    pub(crate) async fn serve_copy(&self, id: PartitionId, wanted: Wanted, bytes_max: usize) -> FetchResponse {
        let bytes_max = bytes_max.min(RESPONSE_BYTES_MAX);
        let open = self.partition(id).filter(|partition| self.is_responsive(partition));
        let read = open.as_ref().map(|partition| partition.read_copy(wanted, bytes_max));
        if let Some(Err(error)) = &read {
            self.handle_storage_error_of(id, error);
        }
        let files = if matches!(read, Some(Ok(_))) { Files::SetAside } else { Files::All };
        let records = match read.and_then(Result::ok).filter(|batches| wanted.is_first_of(batches)) {
            Some(batches) => batches,
            None if wanted.below <= wanted.from => Bytes::new(),
            None => self.copy_from_files(id, wanted, files, bytes_max).await,
        };
        let high_watermark = open.map_or(-1, |partition| partition.log_status().high_watermark.0);
        response(id, PartitionData::default().with_records(Some(records)).with_high_watermark(high_watermark))
    }

    pub(crate) async fn serve_verification(&self, id: PartitionId, from: Offset, asked: Verification) -> FetchResponse {
        let mut data = PartitionData::default();
        match self.verify_from(id, from, asked).await {
            Some(Verified { log, next, lost }) => {
                let value = [log.start, log.end, next, lost.start, lost.end].map(|one| one.0.to_be_bytes()).concat();
                data.unknown_tagged_fields.insert(VERIFY_TAG, value.into());
            }
            None => data.error_code = ErrorCode::KafkaStorageError.code(),
        }
        response(id, data)
    }

    /// None if the log is damaged or not open.
    async fn verify_from(&self, id: PartitionId, from: Offset, asked: Verification) -> Option<Verified> {
        let partition = self.partition(id).filter(|open| self.is_responsive(open) && !self.failed.is_damaged(id))?;
        let (status, (committed, epoch)) = (partition.log_status(), asked.committed);
        let (log, from) = (status.start..status.end, from.max(status.start));
        // A repair would not ask a fenced sender for copies. A removed segment can be read only until a restart.
        if !self.cluster.image().is_active(asked.sender) || from == log.start && partition.removed_segment().is_some() {
            return None;
        }
        if partition.lacks(committed, epoch) {
            return Some(Verified { next: from, lost: log.start..committed, log });
        }
        if log.end <= from {
            return Some(Verified { next: log.end, lost: from..from, log });
        }
        let step = self.scan(&partition, from).await?;
        if let Some((_, error)) = step.damage {
            model::reached!("a verification for a removed replica found damage");
            self.handle_error(id, &error.into());
            return None;
        }
        let lost = partition.first_placeholder(from..step.next).unwrap_or(step.next..step.next);
        Some(Verified { log, next: lost.end, lost })
    }

    fn handle_storage_error_of(&self, id: PartitionId, error: &storage::StorageError) {
        if error.is_damage() {
            self.handle_error(id, &error.clone().into());
        }
    }

    /// The copy in these files that begins with the first wanted batch, or else soonest after it. May be empty.
    async fn copy_from_files(&self, id: PartitionId, wanted: Wanted, files: Files, bytes_max: usize) -> Bytes {
        let Some(topic) = self.cluster.image().topics.get(&id.topic).cloned() else { return Bytes::new() };
        let mut best = Bytes::new();
        for directory in self.directories.online().into_iter().filter(|&directory| !self.is_stalled(directory)) {
            let (disk, parent) = (self.host.disk().clone(), self.directories.path(directory).to_owned());
            let name = format!("{}-{}", topic.name, id.index);
            let search = async move {
                let entries = set_aside::paths(&disk, &parent).unwrap_or_default();
                let removed = partition_directories::path_for_deletion(&parent, &name, id.topic);
                let parents = (files == Files::All).then_some(parent).into_iter().chain(entries.into_iter().rev());
                let copies = parents.map(|parent| format!("{parent}/{name}")).chain([removed]).filter_map(|log| {
                    partition_directories::owner(&disk, &log).ok()?.filter(|owner| *owner == id.topic)?;
                    storage::repair::read_copy(&disk, &log, wanted, bytes_max).ok()
                });
                let is_useful = |copy: &Bytes| wanted.is_first_of(copy) || Some(wanted.from) < first_offset(copy);
                copies.chain([best]).filter(is_useful).min_by_key(|copy| first_offset(copy)).unwrap_or_default()
            };
            best = on_disk(&self.host, self.directories.path(directory), search).await;
            if wanted.is_first_of(&best) {
                model::reached!("a log that is not open had the copy of a damaged batch");
                break;
            }
        }
        best
    }
}
