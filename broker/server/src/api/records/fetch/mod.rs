//! Fetch: consumers read committed batches, followers read all batches. Both may wait for more data.

mod beyond_end;
mod failed_send;
mod partition_response;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use config::{Config, ReplicaSelector};
use host::{FileRange, Host, buggify, timeout};
use model::{BrokerEpoch, BrokerId, Bug, LeaderEpoch, Offset, PartitionId, Time};
use protocol::messages::fetch_response::FetchableTopicResponse;
use protocol::messages::{ApiKey, FetchRequest, FetchResponse, uuid};
use protocol::{ErrorCode, Listeners, Resource};
use roles::controller::Registration;
use roles::replica::{ConsumerFetch, FollowerFetch, Refusal};
use storage::{ReadLimits, Records};

pub(crate) use self::failed_send::check_failed_send;
pub(crate) use self::partition_response::PartitionResponse;
use self::partition_response::UNKNOWN;
use super::fetch_sessions::{FetchParams, Key, PartitionRequest, PartitionResult, SessionContext, SessionFetch, Topic};
use super::leader_hints::LeaderHints;
use crate::api::older_codes::code_for_version;
use crate::api::{Access, EagerHandler, Handled, Reply, RequestContext, Services};
use crate::counters::Traffic;
use crate::memory::Charge;
use crate::replication::errors::error_code;
use crate::replication::intact_copies;
use crate::replication::partition::{Backlog, Changes, Isolation, Partition, PartitionError, Read, Watcher};

/// First version in which a consumer sends its rack and can be redirected to a follower there (KIP-392).
const FOLLOWERS_SERVE_SINCE: i16 = 11;

/// First version whose response names the current leader.
const LEADER_HINTS_SINCE: i16 = 16;

/// The sender of a fetch.
#[derive(Clone, Copy)]
enum Fetcher {
    /// A consumer whose version cannot be redirected to a follower.
    LeaderOnlyConsumer,
    /// A consumer that may also fetch from followers.
    Consumer,
    Follower {
        replica: BrokerId,
        broker_epoch: BrokerEpoch,
    },
}

/// What a fetch may read. It is decided again for each request of a session.
enum Permission {
    Everything,
    ByTopic(Access),
    Nothing,
}

impl Permission {
    fn check(&self, topic: &str) -> Result<(), ErrorCode> {
        match self {
            Permission::Everything => Ok(()),
            Permission::ByTopic(access) if access.denial(Resource::Topic, topic).is_none() => Ok(()),
            Permission::ByTopic(_) | Permission::Nothing => Err(ErrorCode::TopicAuthorizationFailed),
        }
    }
}

impl EagerHandler for FetchRequest {
    fn start<H: Host>(context: RequestContext<H>, request: Self) -> Handled<Self> {
        let (services, version) = (&context.services, context.version);
        if context.session.listener.serves(Listeners::Controller)
            && services.cluster.metadata.is_metadata_fetch(version, &request)
        {
            if let Some(code) = context.access.cluster_denial() {
                return Handled::now(FetchResponse::default().with_error_code(code));
            }
            return Handled::later(async move { context.services.cluster.metadata.fetch(version, &request).await });
        }
        if !context.session.listener.serves(Listeners::Broker) {
            return Handled::now(FetchResponse::default().with_error_code(ErrorCode::InvalidRequest.code()));
        }
        if let Some((id, wanted)) = intact_copies::wanted(&request) {
            if let Some(code) = context.access.cluster_denial() {
                return Handled::now(FetchResponse::default().with_error_code(code));
            }
            if let Some(asked) = intact_copies::verification(&request) {
                let (replicas, from) = (context.services.replicas.clone(), wanted.from);
                return Handled::later(async move { replicas.serve_verification(id, from, asked).await });
            }
            let bytes_max = context.session.account.charge(0).fetch_bytes_max();
            return Handled::later(async move { context.services.replicas.serve_copy(id, wanted, bytes_max).await });
        }
        let now = services.host.now();
        let fetcher = fetcher(version, &request);
        if buggify!(services.host, "every fetch session was forgotten", 0.01) {
            services.fetch_sessions.clear();
        }
        let (follower, permission) = match fetcher {
            Fetcher::Follower { .. } if context.access.cluster_denial().is_some() => (None, Permission::Nothing),
            Fetcher::Follower { replica, broker_epoch } => (Some((replica, broker_epoch)), Permission::Everything),
            _ if 0 < request.session_epoch && services.host.planted().has(Bug::SessionKeepsAccess) => {
                (None, Permission::Everything)
            }
            Fetcher::LeaderOnlyConsumer | Fetcher::Consumer => (None, Permission::ByTopic(context.access.clone())),
        };
        let SessionFetch { context: session, requests, changes } =
            match services.fetch_sessions.begin(now, version, &request, follower) {
                Ok(begun) => begun,
                Err(error) => {
                    return Handled::now(FetchResponse::default().with_error_code(error.code()));
                }
            };
        let bytes_max = usize::try_from(request.max_bytes).unwrap_or(0).min(services.config.added().fetch_bytes_max);
        let (bytes_max, is_throttled) =
            (bytes_max.min(context.fetch_bytes_max.unwrap_or(usize::MAX)), context.fetch_bytes_max == Some(0));
        let (mut partitions, isolation) =
            (resolve(services, &permission, requests), Isolation::of_wire(request.isolation_level));
        if isolation.is_none() {
            partitions.iter_mut().for_each(|requested| requested.replica = Err(ErrorCode::InvalidRequest));
        }
        let fetch = Fetch {
            partitions,
            services: services.clone(),
            listener: context.session.listener.name.clone(),
            version,
            fetcher,
            permission,
            is_throttled,
            isolation: isolation.unwrap_or(Isolation::ReadUncommitted),
            rack_replicas: rack_replicas(services, version, &request),
            sent_after: context.previous_response_at,
            is_follower_active: follower.is_some_and(|(id, _)| services.cluster.metadata.image().is_active(id)),
            context: session,
            bytes_min: usize::try_from(request.min_bytes).unwrap_or(0).min(bytes_max),
            bytes_max,
            deadline: now + Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0)),
            changes: (0 < request.max_wait_ms).then_some(changes),
        };
        let mut reads = Reads {
            responses: Vec::new(),
            bytes: 0,
            memory_bytes: 0,
            charge: context.session.account.charge(0),
            is_urgent: false,
        };
        let is_ready = fetch.read_all(&mut reads) || fetch.deadline <= now;
        let beyond_end = fetch.beyond_end(&reads);
        if !beyond_end.is_empty() {
            Handled::later(fetch.respond_unless_deposed(reads, beyond_end))
        } else if is_ready {
            Handled::now(fetch.respond(reads))
        } else {
            Handled::later(fetch.wait_for_data(reads))
        }
    }
}

fn fetcher(version: i16, request: &FetchRequest) -> Fetcher {
    let (replica, epoch) = if version < 15 {
        (request.replica_id.0, -1)
    } else {
        (request.replica_state.replica_id.0, request.replica_state.replica_epoch)
    };
    match replica {
        0.. => Fetcher::Follower { replica: BrokerId(replica), broker_epoch: BrokerEpoch(epoch) },
        _ if version < FOLLOWERS_SERVE_SINCE => Fetcher::LeaderOnlyConsumer,
        _ => Fetcher::Consumer,
    }
}

/// The unfenced brokers in the consumer's rack. Empty if this node is in that rack, or never redirects consumers.
fn rack_replicas<H: Host>(services: &Services<H>, version: i16, request: &FetchRequest) -> Vec<BrokerId> {
    let Config { replica_selector, rack, .. } = &*services.config;
    let client_rack = request.rack_id.as_str();
    let stays = version < FOLLOWERS_SERVE_SINCE || client_rack.is_empty() || rack.as_deref() == Some(client_rack);
    if stays || *replica_selector == ReplicaSelector::Leader {
        return Vec::new();
    }
    let image = services.cluster.applied.borrow();
    let is_near = |known: &Registration| known.rack.as_deref() == Some(client_rack) && !known.fenced;
    image.brokers.iter().filter(|(_, known)| is_near(known)).map(|(&id, _)| id).collect()
}

/// One fetch, from its request to its response.
struct Fetch<H: Host> {
    services: Arc<Services<H>>,
    /// The listener whose addresses the response contains.
    listener: Arc<str>,
    version: i16,
    fetcher: Fetcher,
    permission: Permission,
    /// The consumer has exceeded its quota, and gets no records.
    is_throttled: bool,
    isolation: Isolation,
    /// The brokers that the consumer may be redirected to.
    rack_replicas: Vec<BrokerId>,
    sent_after: Option<Time>,
    /// The follower's broker is neither fenced nor shutting down.
    is_follower_active: bool,
    context: SessionContext,
    partitions: Vec<PartitionFetch<H>>,
    bytes_min: usize,
    bytes_max: usize,
    deadline: Time,
    /// Reports changes to the partitions that had too little data. `None` if the request does not wait.
    changes: Option<Arc<Changes>>,
}

/// One requested partition, and its local replica.
struct PartitionFetch<H: Host> {
    number: usize,
    key: Key,
    params: FetchParams,
    replica: Result<Arc<Partition<H>>, ErrorCode>,
}

/// A follower's fetch offset is recorded when the request arrives, and not again when the fetch wakes up for new data.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pass {
    First,
    Again,
}

/// What has been read so far.
struct Reads {
    /// In the same order as `Fetch::partitions`.
    responses: Vec<PartitionResponse>,
    /// The counted bytes of all responses.
    bytes: usize,
    /// The record bytes that are in memory, plus the lists of aborted transactions.
    memory_bytes: usize,
    charge: Charge,
    /// At least one partition's response must be sent without waiting for records.
    is_urgent: bool,
}

/// Looks up the local replicas.
fn resolve<H: Host>(
    services: &Services<H>,
    permission: &Permission,
    requests: impl IntoIterator<Item = PartitionRequest>,
) -> Vec<PartitionFetch<H>> {
    let image = services.cluster.applied.borrow();
    let find = |key: &Key| {
        let (topic, unknown) = match &key.topic {
            Topic::Id(id) => {
                let known = image.topics.get(id).map(|topic| permission.check(&topic.name).map(|()| *id));
                (known.transpose()?, ErrorCode::UnknownTopicId)
            }
            Topic::Name(name) => {
                permission.check(name)?;
                (image.topic_ids.get(name.as_str()).copied(), ErrorCode::UnknownTopicOrPartition)
            }
        };
        let topic = topic.ok_or_else(|| services.cluster.unknown(&image, unknown))?;
        let id = PartitionId { topic, index: key.index };
        services.replicas.local_partition_in(&image, id)
    };
    requests
        .into_iter()
        .map(|PartitionRequest { number, key, params }| PartitionFetch { number, replica: find(&key), key, params })
        .collect()
}

impl<H: Host> Fetch<H> {
    /// Rereads the partitions that change, until there is enough data or the deadline passes.
    async fn wait_for_data(mut self, mut reads: Reads) -> Reply<FetchResponse> {
        let Some(changes) = self.changes.clone() else { return self.respond(reads) };
        let mut positions = BTreeMap::new();
        loop {
            if buggify!(self.services.host, "a fetch was answered before there was enough", 0.05) {
                return self.respond(reads);
            }
            let now = self.services.host.now();
            if timeout(&self.services.host, self.deadline.since(now), changes.woken()).await.is_err() {
                model::reached!("a fetch waited until its time was up");
                return self.respond(reads);
            }
            if self.read_changed(&mut reads, &mut positions, changes.take())
                || self.deadline <= self.services.host.now()
            {
                return self.respond(reads);
            }
            model::reached!("a fetch was woken and found too little");
        }
    }

    /// Reads every partition. True if there is enough data.
    fn read_all(&self, reads: &mut Reads) -> bool {
        let read_bytes_max = self.read_bytes_max();
        reads.responses.reserve(self.partitions.len());
        for position in 0..self.partitions.len() {
            reads.responses.push(PartitionResponse::default());
            self.read_at(position, Pass::First, read_bytes_max, reads);
        }
        self.is_enough(reads)
    }

    /// Reads the partitions whose numbers are in `changed`. True if there is enough data. `positions` maps the number
    /// of each partition that was read before to its index in `self.partitions`.
    fn read_changed(
        &mut self,
        reads: &mut Reads,
        positions: &mut BTreeMap<usize, usize>,
        changed: BTreeSet<usize>,
    ) -> bool {
        // Filled only here, because an idle fetch never needs it.
        let unlisted = self.partitions.iter().enumerate().skip(positions.len());
        positions.extend(unlisted.map(|(position, requested)| (requested.number, position)));
        let read_bytes_max = self.read_bytes_max();
        let unseen = changed.iter().filter(|number| !positions.contains_key(number));
        let unseen: Vec<_> = unseen.filter_map(|&number| self.context.request_for(number)).collect();
        for requested in resolve(&self.services, &self.permission, unseen) {
            model::reached!("a partition changed on which nothing had happened since the fetch before");
            positions.insert(requested.number, self.partitions.len());
            self.partitions.push(requested);
            reads.responses.push(PartitionResponse::default());
        }
        for position in changed.iter().filter_map(|number| positions.get(number)) {
            self.read_at(*position, Pass::Again, read_bytes_max, reads);
        }
        self.is_enough(reads)
    }

    fn read_bytes_max(&self) -> usize {
        let is_tiny = buggify!(self.services.host, "a fetch was answered with one batch");
        if is_tiny { self.bytes_max.min(1) } else { self.bytes_max }
    }

    fn read_at(&self, position: usize, pass: Pass, read_bytes_max: usize, reads: &mut Reads) {
        let requested = &self.partitions[position];
        let previous = &reads.responses[position];
        reads.bytes -= previous.counted_bytes;
        reads.memory_bytes -= previous.memory_bytes();
        let is_first = !self.is_throttled && (reads.bytes == 0 || !previous.records.is_empty());
        let partition_bytes_max = usize::try_from(requested.params.bytes_max).unwrap_or(0);
        let bytes_max = read_bytes_max.saturating_sub(reads.bytes).min(partition_bytes_max);
        let memory_bytes_max = reads.charge.fetch_bytes_max().saturating_sub(reads.memory_bytes);
        // The first batch of a response is sent whatever the limits are, so that the fetcher makes progress (KIP-74).
        let limits = ReadLimits { bytes_max: bytes_max.max(usize::from(is_first)), memory_bytes_max };
        let mut response = self.read_partition(requested, pass, limits);
        let is_consumer = self.is_consumer();
        if is_consumer && !is_first && bytes_max < response.records.len() {
            (response.records, response.aborted, response.backlog) = (Records::default(), None, Backlog::None);
            reads.is_urgent = true;
        }
        // Kafka fills the limit with a partial batch. Whole batches alone might never add up to the minimum.
        let filled = if response.backlog == Backlog::BeyondLimit { bytes_max } else { 0 };
        response.counted_bytes = response.records.len().max(filled);
        reads.bytes += response.counted_bytes;
        reads.memory_bytes += response.memory_bytes();
        let structure_bytes = self.partitions.len() * (size_of::<PartitionFetch<H>>() + size_of::<PartitionResponse>());
        reads.charge.cover_response(structure_bytes + reads.memory_bytes);
        // A consumer with one deleted topic among its partitions would otherwise fetch in a busy loop.
        reads.is_urgent |= response.is_urgent() && !(is_consumer && response.is_unknown());
        reads.is_urgent |= response.backlog == Backlog::InNextSegment || response.awaits_next_fetch;
        reads.is_urgent |= self.has_awaited_high_watermark(requested, &response);
        reads.responses[position] = response;
    }

    fn is_enough(&self, reads: &Reads) -> bool {
        let has_nothing_to_wait_for = match self.fetcher {
            Fetcher::Follower { .. } => self.partitions.is_empty() && !self.context.keeps_partitions(),
            Fetcher::LeaderOnlyConsumer | Fetcher::Consumer => {
                reads.responses.iter().all(PartitionResponse::is_unknown)
            }
        };
        self.bytes_min <= reads.bytes || reads.is_urgent || has_nothing_to_wait_for
    }

    /// The bytes that the replication throttle allows this follower now; `None` if it is not throttled.
    fn throttle_allowance(&self, partition: &Partition<H>, replica: BrokerId) -> Option<usize> {
        let allowance = self.services.replicas.throttles.leader.available_bytes(self.services.host.now())?;
        let is_held_back =
            partition.throttled().as_leader && self.services.replicas.may_throttle(partition.id, replica);
        if is_held_back && allowance == 0 {
            model::reached!("a leader held a follower back that was out of sync");
        }
        is_held_back.then_some(allowance)
    }

    /// Counts the bytes that were sent against the replication throttle.
    fn count_throttled(&self, partition: &Partition<H>, bytes: usize) {
        let Fetcher::Follower { replica, .. } = self.fetcher else { return };
        if 0 < bytes && self.throttle_allowance(partition, replica).is_some() {
            self.services.replicas.throttles.leader.record(self.services.host.now(), bytes);
        }
    }

    /// A follower that serves consumers needs a new high watermark as promptly as new records: until it has it, its
    /// consumers cannot read what is committed (KAFKA-9731).
    fn has_awaited_high_watermark(&self, requested: &PartitionFetch<H>, response: &PartitionResponse) -> bool {
        self.is_serving_follower() && self.context.is_new_high_watermark(&requested.key, response.high_watermark)
    }

    /// True on a follower that has lost contact with its leader. Its log may be stale, so consumers should read
    /// elsewhere.
    fn has_lost_leader(&self, partition: &Partition<H>) -> bool {
        let has_lost_leader =
            partition.follows().is_some_and(|leader| !self.services.replicas.has_recent_response_from(leader));
        if has_lost_leader {
            model::reached!("a follower that did not hear its leader sent a consumer away");
        }
        has_lost_leader
    }

    fn is_consumer(&self) -> bool {
        !matches!(self.fetcher, Fetcher::Follower { .. })
    }

    fn is_serving_follower(&self) -> bool {
        let serves = self.services.config.replica_selector == ReplicaSelector::RackAware;
        serves && matches!(self.fetcher, Fetcher::Follower { .. })
    }

    fn read_partition(&self, requested: &PartitionFetch<H>, pass: Pass, limits: ReadLimits) -> PartitionResponse {
        let partition = match &requested.replica {
            Ok(partition) if self.services.replicas.is_responsive(partition) => partition,
            Ok(_) => return failed(ErrorCode::KafkaStorageError.code()),
            Err(code) => return failed(code.code()),
        };
        let FetchParams { offset, leader_epoch, last_epoch, log_start, .. } = requested.params;
        let consumer_fetch = ConsumerFetch { leader_epoch, offset, last_epoch };
        if !self.rack_replicas.is_empty()
            && let Some((reader, read)) = partition.preferred_read_replica(consumer_fetch, &self.rack_replicas)
        {
            model::reached!("a consumer was sent to a follower in its rack");
            return PartitionResponse { preferred_replica: Some(reader), ..from_read(read) };
        }
        let awaits_commits = self.is_serving_follower();
        let (number, bytes_min) = (requested.number, self.bytes_min);
        let watcher = self.changes.as_ref().map(|changes| Watcher { changes, number, bytes_min, awaits_commits });
        let read = match self.fetcher {
            Fetcher::LeaderOnlyConsumer => partition.read(consumer_fetch, self.isolation, limits, watcher),
            Fetcher::Consumer if self.has_lost_leader(partition) => Err(Refusal::NotLeaderOrFollower.into()),
            Fetcher::Consumer => partition.read_from_any_replica(consumer_fetch, self.isolation, limits, watcher),
            Fetcher::Follower { replica, broker_epoch } => {
                let allowance = self.throttle_allowance(partition, replica);
                if allowance == Some(0) && matches!(pass, Pass::First) {
                    self.services.replicas.witness_throttled(partition.id, replica);
                }
                let limits = ReadLimits { bytes_max: limits.bytes_max.min(allowance.unwrap_or(usize::MAX)), ..limits };
                let sent_after = self.sent_after;
                let fetch =
                    FollowerFetch { replica, broker_epoch, leader_epoch, offset, last_epoch, log_start, sent_after };
                match pass {
                    Pass::First => partition.read_for_follower(fetch, self.is_follower_active, limits, watcher),
                    Pass::Again => partition.read_again_for_follower(fetch, limits, watcher),
                }
            }
        };
        match read {
            Ok(mut read) => {
                let lists_aborted = self.is_consumer() && self.isolation == Isolation::ReadCommitted;
                PartitionResponse {
                    aborted: lists_aborted.then_some(std::mem::take(&mut read.aborted)),
                    ..from_read(read)
                }
            }
            Err(PartitionError::Refused(Refusal::Diverging { epoch, end })) => {
                let log_start = if self.is_consumer() { partition.log_start() } else { partition.local_start() };
                let offsets = Read { log_start, ..partition.offsets() };
                PartitionResponse { diverging_epoch: Some((epoch, end)), ..from_read(offsets) }
            }
            // The follower has seen a reassignment that this leader has not.
            Err(PartitionError::Refused(Refusal::UnknownReplica)) if leader_epoch != LeaderEpoch::NONE => {
                failed(ErrorCode::UnknownLeaderEpoch.code())
            }
            Err(error) => self.refuse(partition, &error),
        }
    }

    fn refuse(&self, partition: &Partition<H>, error: &PartitionError) -> PartitionResponse {
        self.services.replicas.handle_error(partition.id, error);
        // A follower needs the log start offset to know where to resume.
        let is_out_of_range = matches!(error, PartitionError::Refused(Refusal::OffsetOutOfRange));
        let log_start = match self.fetcher {
            Fetcher::Follower { .. } if is_out_of_range => partition.local_start(),
            Fetcher::Follower { .. } | Fetcher::LeaderOnlyConsumer | Fetcher::Consumer => Offset(-1),
        };
        PartitionResponse { log_start: log_start.0, ..failed(error_code(error)) }
    }

    /// Names the current leader in each response whose error says that the fetcher's is out of date.
    fn add_leader_hints(&self, responses: &mut [PartitionResponse]) -> LeaderHints {
        let mut hints = LeaderHints::default();
        let codes = [ErrorCode::NotLeaderOrFollower.code(), ErrorCode::FencedLeaderEpoch.code()];
        for (PartitionFetch { key, .. }, response) in self.partitions.iter().zip(responses) {
            if LEADER_HINTS_SINCE <= self.version
                && codes.contains(&response.error_code)
                && let Topic::Id(topic) = key.topic
            {
                let id = PartitionId { topic, index: key.index };
                response.leader = hints.leader_of(&self.services.cluster.image(), &self.listener, id);
            }
        }
        hints
    }

    fn respond(self, Reads { mut responses, charge, .. }: Reads) -> Reply<FetchResponse> {
        let hints = self.add_leader_hints(&mut responses);
        for (requested, response) in self.partitions.iter().zip(&responses) {
            if let Ok(partition) = &requested.replica {
                self.count_throttled(partition, response.records.len());
            }
        }
        let services = &self.services;
        let is_consumer = self.is_consumer();
        let results = self.partitions.into_iter().zip(responses);
        let results = results.inspect(|(requested, response)| {
            if let Ok(partition) = &requested.replica {
                let Traffic { bytes_out, replication_bytes_out, .. } = &partition.traffic;
                let count = if is_consumer { bytes_out } else { replication_bytes_out };
                count.add(response.records.len() as u64);
            }
        });
        let results = results.map(|(requested, mut response)| {
            response.error_code = code_for_version(ApiKey::Fetch, self.version, response.error_code);
            PartitionResult { key: requested.key, params: requested.params, response }
        });
        let mut results: Vec<PartitionResult> = results.collect();
        // As in Kafka, unknown topic ids and then unknown partitions come last.
        results.sort_by_key(|result| UNKNOWN.iter().position(|error| error.code() == result.response.error_code));
        let ended =
            services.fetch_sessions.end(services.host.now(), &self.context, &mut results, || services.host.entropy());
        let response = FetchResponse::default();
        match ended {
            Ok(id) => {
                let (topics, in_files) = by_topic(results);
                // A follower has the addresses in its own metadata.
                let endpoints = if is_consumer { hints.for_fetch() } else { Vec::new() };
                let response = response.with_session_id(id).with_responses(topics).with_node_endpoints(endpoints);
                Reply { response, in_files, charge: Some(charge) }
            }
            Err((error, id)) => response.with_session_id(id).with_error_code(error.code()).into(),
        }
    }
}

/// Groups adjacent partitions by topic. Also returns, by partition, the ranges to be sent directly from files.
fn by_topic(results: Vec<PartitionResult>) -> (Vec<FetchableTopicResponse>, Vec<Option<FileRange>>) {
    let mut in_files = Vec::new();
    let mut topics: Vec<FetchableTopicResponse> = Vec::new();
    let mut last = None;
    for (number, PartitionResult { key, response, .. }) in results.into_iter().enumerate() {
        let (partition, in_file) = response.into_wire(key.index);
        if in_file.is_some() {
            in_files.resize(number, None);
            in_files.push(in_file);
        }
        match topics.last_mut().filter(|_| last.as_ref() == Some(&key.topic)) {
            Some(topic) => topic.partitions.push(partition),
            None => {
                let mut topic = FetchableTopicResponse::default();
                topic.partitions = vec![partition];
                match &key.topic {
                    Topic::Id(id) => topic.topic_id = uuid(*id),
                    Topic::Name(name) => topic.topic = name.clone(),
                }
                topics.push(topic);
                last = Some(key.topic);
            }
        }
    }
    (topics, in_files)
}

fn from_read(read: Read) -> PartitionResponse {
    let Read { records, high_watermark, log_start, stable_end, is_settled, awaits_next_fetch, backlog, .. } = read;
    let (high_watermark, stable_end, log_start) = (high_watermark.0, stable_end.0, log_start.0);
    PartitionResponse {
        high_watermark,
        stable_end,
        log_start,
        records,
        is_settled,
        awaits_next_fetch,
        backlog,
        producers: read.producers,
        ..PartitionResponse::default()
    }
}

fn failed(error_code: i16) -> PartitionResponse {
    PartitionResponse { error_code, high_watermark: -1, stable_end: -1, log_start: -1, ..PartitionResponse::default() }
}
