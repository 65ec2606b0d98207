//! A share session with one leader. It lasts as long as its connection, and so do the member's locks there.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use host::Host;
use model::sorted::SortedMap;
use model::{AcknowledgeType, BrokerId, Offset, PartitionId, Time, TopicId};
use protocol::ErrorCode;
use protocol::messages::share_acknowledge_request::{self, AcknowledgePartition, AcknowledgeTopic};
use protocol::messages::share_fetch_request::{self, FetchPartition, FetchTopic, ForgottenTopic};
use protocol::messages::share_fetch_response::PartitionData;
use protocol::messages::{
    AnyRequest, ShareAcknowledgeRequest, ShareFetchRequest, ShareFetchResponse, StrBytes, group_id, string, topic_id,
    uuid,
};
use protocol::records::decode_batches;
use protocol::share::{ACQUIRE_MODE, CLOSING_EPOCH, IS_RENEWAL, OPENING_EPOCH, next_session_epoch};

use super::{Assigned, Delivery, Member};
use crate::backoff::Backoff;
use crate::node::Node;
use crate::{CallError, ClientError, ConsumeError, TopicPartition};

pub(super) struct Session<H: Host> {
    member: Arc<Member<H>>,
    leader: BrokerId,
    /// Taken out during a request, so that a cancelled one closes the connection.
    open: Option<Open<H>>,
    /// Kept until their response has arrived.
    pending: SortedMap<PartitionId, Pending>,
    /// Partitions with a failed acknowledgement that the application has not been told of.
    pub(super) failures: SortedMap<TopicPartition, ClientError>,
    pub(super) retry_at: Time,
    backoff: Backoff,
}

struct Open<H: Host> {
    node: Node<H>,
    epoch: i32,
    partitions: BTreeSet<PartitionId>,
}

struct Pending {
    partition: TopicPartition,
    /// By first offset: the last offset and the type.
    ranges: SortedMap<i64, (i64, AcknowledgeType)>,
}

#[derive(Default)]
pub(super) struct Fetched {
    pub(super) deliveries: Vec<Delivery>,
    /// The leader of a partition may have changed.
    pub(super) has_failures: bool,
}

/// The pending acknowledgements of a partition, as the batches of either request.
macro_rules! batches {
    ($module:ident, $pending:expr) => {{
        let mut batches: Vec<$module::AcknowledgementBatch> = Vec::new();
        for (&first, &(last, kind)) in $pending.into_iter().flat_map(|pending| &pending.ranges) {
            match batches.last_mut() {
                Some(batch) if batch.last_offset + 1 == first && batch.acknowledge_types == [kind as i8] => {
                    batch.last_offset = last;
                }
                _ => {
                    let batch = $module::AcknowledgementBatch::default().with_acknowledge_types(vec![kind as i8]);
                    batches.push(batch.with_first_offset(first).with_last_offset(last));
                }
            }
        }
        batches
    }};
}

impl<H: Host> Session<H> {
    pub(super) fn new(member: Arc<Member<H>>, leader: BrokerId) -> Session<H> {
        let (pending, failures, backoff) = (SortedMap::new(), SortedMap::new(), member.cluster.backoff());
        Session { member, leader, open: None, pending, failures, retry_at: Time::ZERO, backoff }
    }

    pub(super) fn note(&mut self, delivery: &Delivery, kind: AcknowledgeType) {
        let offset = delivery.record.offset.0;
        self.pending_of(delivery.id, &delivery.partition).ranges.insert(offset, (offset, kind));
    }

    fn pending_of(&mut self, id: PartitionId, partition: &TopicPartition) -> &mut Pending {
        self.pending.entry(id).or_insert_with(|| Pending { partition: partition.clone(), ranges: SortedMap::new() })
    }

    pub(super) fn has_renewals(&self) -> bool {
        self.pending.values().flat_map(|one| one.ranges.values()).any(|(_, kind)| *kind == AcknowledgeType::Renew)
    }

    pub(super) async fn fetch(
        &mut self,
        assigned: &Assigned,
        records_max: i32,
        wait: Duration,
    ) -> Result<Fetched, ConsumeError> {
        let fetched = match self.send_fetch(assigned, records_max, wait).await {
            Ok(response) => self.on_fetched(assigned, response),
            Err(error) => {
                self.fail_pending(&error);
                if error.is_retriable() {
                    Ok(Fetched { deliveries: Vec::new(), has_failures: true })
                } else {
                    Err(error.into())
                }
            }
        };
        let host = self.member.cluster.host();
        match &fetched {
            Ok(fetched) if !fetched.has_failures || !fetched.deliveries.is_empty() => self.backoff.reset(),
            Ok(_) => self.retry_at = host.now() + self.backoff.next(host.entropy()),
            // The application will not see the records of this response, so they must be released.
            Err(_) => self.open = None,
        }
        fetched
    }

    async fn send_fetch(
        &mut self,
        assigned: &Assigned,
        records_max: i32,
        wait: Duration,
    ) -> Result<ShareFetchResponse, ClientError> {
        let Member { cluster, config, id, .. } = &*self.member.clone();
        let mut open = match self.open.take() {
            Some(open) => open,
            None => {
                self.fail_pending(&CallError::Closed.into());
                let node = cluster.connect(&cluster.endpoint(self.leader).ok_or(CallError::Closed)?).await?;
                Open { node, epoch: OPENING_EPOCH, partitions: BTreeSet::new() }
            }
        };
        let named: BTreeSet<_> =
            assigned.keys().filter(|id| !open.partitions.contains(id)).chain(self.pending.keys()).copied().collect();
        let topics = by_topic(&named, |id| {
            let batches = batches!(share_fetch_request, self.pending.get(id));
            FetchPartition::default().with_partition_index(id.index).with_acknowledgement_batches(batches)
        });
        let forgotten = by_topic(open.partitions.union(&named).filter(|id| !assigned.contains_key(id)), |id| id.index);
        let topic = |(id, all)| FetchTopic::default().with_topic_id(uuid(id)).with_partitions(all);
        let forgotten_topic = |(id, all)| ForgottenTopic::default().with_topic_id(uuid(id)).with_partitions(all);
        let mut request = ShareFetchRequest::default()
            .with_group_id(Some(group_id(&config.group)))
            .with_member_id(Some(string(id)))
            .with_share_session_epoch(open.epoch)
            .with_max_wait_ms(i32::try_from(wait.as_micros().div_ceil(1_000)).unwrap_or(i32::MAX))
            .with_min_bytes(1)
            .with_max_bytes(config.fetch_bytes_max)
            .with_max_records(records_max)
            .with_batch_size(records_max)
            .with_topics(topics.into_iter().map(topic).collect())
            .with_forgotten_topics_data(forgotten.into_iter().map(forgotten_topic).collect());
        ACQUIRE_MODE.set(&mut request.unknown_tagged_fields, (!config.takes_whole_batches).into());
        open.partitions = assigned.keys().copied().collect();
        self.call(open, request, wait, |response| error_of(response.error_code, &response.error_message)).await
    }

    fn on_fetched(&mut self, assigned: &Assigned, response: ShareFetchResponse) -> Result<Fetched, ConsumeError> {
        let lock_duration = Duration::from_millis(response.acquisition_lock_timeout_ms.max(0) as u64);
        let mut partitions = Vec::new();
        for topic in response.responses {
            for data in topic.partitions {
                let id = PartitionId { topic: topic_id(topic.topic_id), index: data.partition_index };
                self.on_acknowledged(id, error_of(data.acknowledge_error_code, &data.acknowledge_error_message));
                partitions.extend(assigned.get(&id).map(|partition| (id, partition, data)));
            }
        }
        self.fail_pending(&ClientError::Missing);
        let mut fetched = Fetched::default();
        for (id, partition, data) in partitions {
            match error_of(data.error_code, &data.error_message) {
                None => fetched.deliveries.extend(self.deliveries(id, partition, data, lock_duration)?),
                // The partition's state is being created or deleted.
                Some(ClientError::Refused { code: ErrorCode::UnknownServerError, .. }) => fetched.has_failures = true,
                Some(error) if error.is_retriable() => fetched.has_failures = true,
                Some(error) => return Err(ConsumeError::Partition { partition: partition.clone(), error }),
            }
        }
        Ok(fetched)
    }

    /// The acquired records; a batch may have others too. Acquired offsets without a record are reported as gaps.
    fn deliveries(
        &mut self,
        id: PartitionId,
        partition: &TopicPartition,
        data: PartitionData,
        lock_duration: Duration,
    ) -> Result<Vec<Delivery>, ConsumeError> {
        let position = Offset(data.acquired_records.first().map_or(0, |range| range.first_offset));
        let corrupt = |error| ConsumeError::Corrupt { partition: partition.clone(), position, error };
        let mut records = decode_batches(data.records.unwrap_or_default()).map_err(corrupt)?.into_iter().peekable();
        let (mut deliveries, mut gaps, leader) = (Vec::new(), Vec::new(), self.leader);
        for range in data.acquired_records {
            let (mut next, delivery_count) = (range.first_offset, range.delivery_count);
            while let Some(record) = records.next_if(|record| record.offset.0 <= range.last_offset) {
                if next <= record.offset.0 {
                    gaps.extend((next < record.offset.0).then_some((next, record.offset.0 - 1)));
                    next = record.offset.0 + 1;
                    deliveries.push(Delivery {
                        partition: partition.clone(),
                        record,
                        delivery_count,
                        lock_duration,
                        id,
                        leader,
                    });
                }
            }
            gaps.extend((next <= range.last_offset).then_some((next, range.last_offset)));
        }
        for (first, last) in gaps {
            self.pending_of(id, partition).ranges.insert(first, (last, AcknowledgeType::Gap));
        }
        Ok(deliveries)
    }

    /// Sends the pending acknowledgements, if there are any.
    pub(super) async fn acknowledge(&mut self) {
        if !self.pending.is_empty() {
            self.send_acknowledgements().await;
        }
    }

    pub(super) async fn close(&mut self) {
        if let Some(open) = &mut self.open {
            open.epoch = CLOSING_EPOCH;
        }
        self.send_acknowledgements().await;
        self.open = None;
    }

    async fn send_acknowledgements(&mut self) {
        let Some(open) = self.open.take() else { return self.fail_pending(&CallError::Closed.into()) };
        let topics = by_topic(self.pending.keys(), |id| {
            let batches = batches!(share_acknowledge_request, self.pending.get(id));
            AcknowledgePartition::default().with_partition_index(id.index).with_acknowledgement_batches(batches)
        });
        let topic = |(id, all)| AcknowledgeTopic::default().with_topic_id(uuid(id)).with_partitions(all);
        let mut request = ShareAcknowledgeRequest::default()
            .with_group_id(Some(group_id(&self.member.config.group)))
            .with_member_id(Some(string(&self.member.id)))
            .with_share_session_epoch(open.epoch)
            .with_topics(topics.into_iter().map(topic).collect());
        IS_RENEWAL.set(&mut request.unknown_tagged_fields, self.has_renewals().into());
        let response =
            self.call(open, request, Duration::ZERO, |all| error_of(all.error_code, &all.error_message)).await;
        for topic in response.iter().flat_map(|response| &response.responses) {
            for data in &topic.partitions {
                let id = PartitionId { topic: topic_id(topic.topic_id), index: data.partition_index };
                self.on_acknowledged(id, error_of(data.error_code, &data.error_message));
            }
        }
        self.fail_pending(&response.err().unwrap_or(ClientError::Missing));
    }

    /// The session stays open unless the request fails as a whole.
    async fn call<R: AnyRequest>(
        &mut self,
        mut open: Open<H>,
        request: R,
        wait: Duration,
        error_in: fn(&R::Response) -> Option<ClientError>,
    ) -> Result<R::Response, ClientError> {
        let response =
            open.node.ask(|_version| request.clone(), wait + self.member.config.client.request_timeout).await?;
        error_in(&response).map_or(Ok(()), Err)?;
        self.open = Some(Open { epoch: next_session_epoch(open.epoch), ..open });
        Ok(response)
    }

    fn on_acknowledged(&mut self, id: PartitionId, error: Option<ClientError>) {
        self.failures.extend(self.pending.remove(&id).map(|pending| pending.partition).zip(error));
    }

    fn fail_pending(&mut self, error: &ClientError) {
        self.failures.extend(std::mem::take(&mut self.pending).into_values().map(|one| (one.partition, error.clone())));
    }
}

fn error_of(code: i16, message: &Option<StrBytes>) -> Option<ClientError> {
    ClientError::from_code(code, message.as_deref())
}

fn by_topic<'a, T>(
    ids: impl IntoIterator<Item = &'a PartitionId>,
    shape: impl Fn(&PartitionId) -> T,
) -> SortedMap<TopicId, Vec<T>> {
    let mut topics: SortedMap<TopicId, Vec<T>> = SortedMap::new();
    ids.into_iter().for_each(|id| topics.entry(id.topic).or_default().push(shape(id)));
    topics
}
