//! ShareFetch: a member acknowledges records, and acquires more.
//!
//! Records are acquired after the acknowledgements are stored, so they are not locked while the response waits.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use host::{Host, timeout};
use model::sorted::SortedMap;
use model::{PartitionId, Time};
use protocol::ErrorCode;
use protocol::messages::share_fetch_response::{AcquiredRecords, PartitionData, ShareFetchableTopicResponse};
use protocol::messages::{ShareFetchRequest, ShareFetchResponse, topic_id, uuid};
use protocol::share::{ACQUIRE_MODE, CLOSING_EPOCH, IS_RENEWAL, OPENING_EPOCH};
use roles::share::Acquired;

use super::session_request::{Failure, SessionRequest, batches_of, by_topic, invalid};
use crate::api::records::leader_hints::LeaderHints;
use crate::api::{EagerHandler, Handled, Reply, RequestContext};
use crate::memory::Charge;
use crate::replication::partition::{Changes, Isolation, Watcher};
use crate::share::{Delivery, Lease, SessionPartition, SessionView, ShareRead};

const BATCH_OPTIMIZED: i64 = 0;
const RECORD_LIMIT: i64 = 1;

impl EagerHandler for ShareFetchRequest {
    fn start<H: Host>(context: RequestContext<H>, request: Self) -> Handled<Self> {
        Handled::later(async move {
            share_fetch(&context, &request).await.unwrap_or_else(|Failure { code, message }| {
                ShareFetchResponse::default().with_error_code(code.code()).with_error_message(message).into()
            })
        })
    }
}

async fn share_fetch<H: Host>(
    context: &RequestContext<H>,
    request: &ShareFetchRequest,
) -> Result<Reply<ShareFetchResponse>, Failure> {
    let session = SessionRequest::new(context, request.group_id.as_ref(), request.member_id.as_ref())?;
    let (host, shares, batches) = (&context.services.host, &context.services.shares, batches_of!(request));
    let deadline = host.now() + Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0));
    let (is_renewal, acknowledges) =
        (IS_RENEWAL.get(&request.unknown_tagged_fields) != 0, batches.values().any(|all| !all.is_empty()));
    if is_renewal && [request.max_bytes, request.min_bytes, request.max_records, request.max_wait_ms] != [0; 4] {
        return Err(invalid("with IsRenewAck, MaxBytes, MinBytes, MaxRecords and MaxWaitMs must be 0"));
    }
    if acknowledges && request.share_session_epoch == OPENING_EPOCH {
        return Err(invalid("a request that opens a share session must not acknowledge records"));
    }
    let view = advance_session(&session, request, &Vec::from_iter(batches.keys().copied()));
    if let Err(ErrorCode::ShareSessionLimitReached) = view {
        // Clients retry without a pause.
        host.sleep_until(deadline).await;
    }
    let mut fetch = ShareFetch::new(&session, request, view?, deadline);
    // Kafka checks the session first.
    if !is_renewal && ![BATCH_OPTIMIZED, RECORD_LIMIT].contains(&ACQUIRE_MODE.get(&request.unknown_tagged_fields)) {
        return Err(invalid("unknown ShareAcquireMode"));
    }
    let acknowledged = if acknowledges { session.acknowledge(batches, is_renewal).await } else { SortedMap::new() };
    if request.share_session_epoch == CLOSING_EPOCH {
        shares.close_session(&session.member);
    } else if !is_renewal {
        fetch.run().await;
    }
    Ok(fetch.respond(acknowledged, request.share_session_epoch == OPENING_EPOCH))
}

fn advance_session<H: Host>(
    session: &SessionRequest<'_, H>,
    request: &ShareFetchRequest,
    added: &[PartitionId],
) -> Result<SessionView<H>, ErrorCode> {
    let (context, epoch, mut forgotten) = (session.context, request.share_session_epoch, Vec::new());
    let sessions = &context.services.shares.sessions;
    if epoch == OPENING_EPOCH {
        sessions
            .open(&session.member, *context.session.share_connection.get_or_init(|| sessions.new_connection_id()))?;
    } else {
        for one in &request.forgotten_topics_data {
            forgotten.extend(one.partitions.iter().map(|&index| PartitionId { topic: topic_id(one.topic_id), index }));
        }
    }
    let mut view = sessions.advance(&session.member, epoch, added, &forgotten)?;
    // Otherwise a backlog in the first partition would starve the others. The epoch will not do for this: it can
    // advance by the number of partitions between two fetches.
    let first = context.services.host.entropy() as usize % view.partitions.len().max(1);
    view.partitions.rotate_left(first);
    Ok(view)
}

struct ShareFetch<'a, H: Host> {
    session: &'a SessionRequest<'a, H>,
    view: SessionView<H>,
    takes_whole_batches: bool,
    isolation: Isolation,
    deadline: Time,
    bytes_min: usize,
    bytes_max: usize,
    records_left: i64,
    bytes: usize,
    charge: Charge,
    changes: Arc<Changes>,
    /// By position in the view.
    results: SortedMap<usize, Result<Delivery, ErrorCode>>,
}

impl<'a, H: Host> ShareFetch<'a, H> {
    fn new(
        session: &'a SessionRequest<'a, H>,
        request: &ShareFetchRequest,
        view: SessionView<H>,
        deadline: Time,
    ) -> Self {
        let (context, bytes) = (session.context, |limit| usize::try_from(limit).unwrap_or(0));
        let bytes_max = bytes(request.max_bytes)
            .min(context.fetch_bytes_max.unwrap_or(usize::MAX))
            .min(context.services.config.added().fetch_bytes_max);
        ShareFetch {
            session,
            view,
            takes_whole_batches: ACQUIRE_MODE.get(&request.unknown_tagged_fields) == BATCH_OPTIMIZED,
            isolation: context.services.shares.isolation(&session.member.group),
            deadline,
            bytes_min: bytes(request.min_bytes).min(bytes_max).max(1),
            bytes_max,
            records_left: request.max_records.into(),
            bytes: 0,
            charge: context.session.account.charge(0),
            changes: Arc::default(),
            results: SortedMap::new(),
        }
    }

    /// Returns when it has records, every partition has failed, or the time is up.
    async fn run(&mut self) {
        let (host, mut waiting) = (&self.session.context.services.host, BTreeSet::new());
        for (number, partition) in self.view.partitions.iter().enumerate() {
            match self.session.key(partition.id) {
                Err(error) => _ = self.results.insert(number, Err(error)),
                Ok(_) if self.is_full() => {}
                Ok(_) => _ = waiting.insert(number),
            }
        }
        // A share-partition that was closed before this request is loaded again.
        for &number in &waiting {
            self.view.partitions[number].lease.lock().take_if(|lease| lease.leader.check_open().is_err());
        }
        let mut changed = waiting.clone();
        while !waiting.is_empty() && self.view.is_open() {
            let is_late = self.deadline <= host.now();
            if is_late || self.has_enough_bytes(&waiting) {
                for number in std::mem::take(&mut changed) {
                    if !self.is_full() && !self.acquire(number).await {
                        waiting.remove(&number);
                    }
                }
            }
            if is_late || 0 < self.bytes || waiting.is_empty() {
                return;
            }
            let _or_the_time_is_up = timeout(host, self.deadline.since(host.now()), self.changes.woken()).await;
            changed.extend(self.changes.take().intersection(&waiting));
        }
    }

    fn is_full(&self) -> bool {
        self.records_left <= 0 || self.bytes_max <= self.bytes
    }

    fn has_enough_bytes(&self, waiting: &BTreeSet<usize>) -> bool {
        let available = |&number: &usize| {
            let lease = self.lease(&self.view.partitions[number])?;
            self.session.context.services.shares.available_bytes(&lease, &self.read(number))
        };
        let total = || waiting.iter().map(available).sum::<Result<usize, _>>().unwrap_or(usize::MAX);
        self.bytes_min == 1 || self.bytes_min <= total()
    }

    /// False if the partition has failed.
    async fn acquire(&mut self, number: usize) -> bool {
        let mut result = match self.lease(&self.view.partitions[number]) {
            Ok(lease) => self.session.context.services.shares.acquire(&lease, &self.read(number)).await,
            Err(error) => Err(error),
        };
        if let Ok(Delivery { acquired, records, charge }) = &mut result {
            match charge.take() {
                // An oversized batch stays outside the budget.
                Some(charge) if self.bytes == 0 => self.charge = charge,
                Some(charge) => self.charge.merge(charge),
                None => {}
            }
            self.records_left -= acquired.iter().map(|one| one.offsets.end.0 - one.offsets.start.0).sum::<i64>();
            self.bytes += records.len();
            self.charge.cover_response(self.bytes);
        }
        let is_ok = result.is_ok();
        self.results.insert(number, result);
        is_ok
    }

    fn lease(&self, partition: &SessionPartition<H>) -> Result<Lease<H>, ErrorCode> {
        let mut lease = partition.lease.lock();
        // The offsets were reset, which is no error for a member that has joined since.
        lease.take_if(|lease| lease.leader.was_reset.load(Ordering::Acquire));
        match &*lease {
            Some(lease) => Ok(lease.clone()),
            None => {
                Ok(lease.insert(self.session.context.services.shares.lease(self.session.key(partition.id)?)?).clone())
            }
        }
    }

    fn read(&self, number: usize) -> ShareRead<'_> {
        ShareRead {
            member: &self.session.member.id,
            records_max: self.records_left,
            takes_whole_batches: self.takes_whole_batches,
            lock_duration: self.session.lock_duration,
            isolation: self.isolation,
            bytes_max: self.bytes_max - self.bytes,
            response_bytes: self.bytes,
            response_charge: &self.charge,
            deadline: self.deadline,
            watcher: Watcher { changes: &self.changes, number, bytes_min: self.bytes_min, awaits_commits: false },
        }
    }

    fn respond(
        self,
        acknowledged: SortedMap<PartitionId, Option<Failure>>,
        is_opening: bool,
    ) -> Reply<ShareFetchResponse> {
        let empty =
            |id: PartitionId| PartitionData::default().with_partition_index(id.index).with_records(Some(Bytes::new()));
        let (mut partitions, mut hints) = (SortedMap::new(), LeaderHints::default());
        for (number, result) in self.results {
            let SessionPartition { id, ref must_respond, .. } = *self.view.partitions[number];
            let must_respond = must_respond.swap(result.is_err() && !is_opening, Ordering::Relaxed) || is_opening;
            let mut data = match result {
                Ok(delivery) if delivery.acquired.is_empty() && !must_respond => continue,
                Ok(Delivery { acquired, records, .. }) => empty(id)
                    .with_records(Some(records))
                    .with_acquired_records(acquired.iter().map(wire_range).collect()),
                Err(error) => empty(id).with_error_code(error.code()),
            };
            let leader = &mut data.current_leader;
            (leader.leader_id, leader.leader_epoch) = self.session.leader_hint(&mut hints, id, data.error_code);
            partitions.insert(id, data);
        }
        for (id, failure) in acknowledged {
            let data = partitions.entry(id).or_insert_with(|| empty(id));
            if let Some(Failure { code, message }) = failure {
                (data.acknowledge_error_code, data.acknowledge_error_message) = (code.code(), message);
            }
        }
        let topic = |(id, all)| ShareFetchableTopicResponse::default().with_topic_id(uuid(id)).with_partitions(all);
        let response = ShareFetchResponse::default()
            .with_acquisition_lock_timeout_ms(self.session.lock_duration_ms())
            .with_responses(by_topic(partitions).into_iter().map(topic).collect())
            .with_node_endpoints(hints.for_share_fetch());
        Reply { response, in_files: Vec::new(), charge: Some(self.charge) }
    }
}

fn wire_range(Acquired { offsets, delivery_count }: &Acquired) -> AcquiredRecords {
    let range = AcquiredRecords::default().with_first_offset(offsets.start.0).with_last_offset(offsets.end.0 - 1);
    range.with_delivery_count(*delivery_count)
}
