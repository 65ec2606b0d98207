//! Fetch: consumers read committed batches, followers read all batches. Both may wait for more data.

mod partition_response;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use host::{FileRange, Host, buggify, on_disk, timeout};
use model::{BrokerEpoch, BrokerId, Offset, PartitionId, Time};
use protocol::messages::fetch_response::FetchableTopicResponse;
use protocol::messages::{ApiKey, FetchRequest, FetchResponse, topic_id, uuid};
use protocol::{ErrorCode, Listeners, Response};
use roles::controller::Registration;
use roles::replica::{ConsumerFetch, FollowerFetch, Refusal};
use storage::{ReadLimits, StorageError};

pub(crate) use self::partition_response::PartitionAnswer;
use super::fetch_sessions::{Answered, Ask, Asked, Begun, Context, Key, Topic};
use crate::api::older_codes::known_to;
use crate::api::{EagerHandler, Handled, Reply, RequestContext, Services};
use crate::config::{Config, ReplicaSelector};
use crate::counters::Traffic;
use crate::memory::Charge;
use crate::replication::errors::error_code;
use crate::replication::partition::{Changes, Isolation, Partition, PartitionError, Read, Watcher};

/// Upper limit on the record bytes in one response.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// First version in which a consumer sends its rack and can be redirected to a follower there (KIP-392).
const FOLLOWERS_SERVE_SINCE: i16 = 11;

/// The sender of a fetch.
#[derive(Clone, Copy)]
enum Fetcher {
    /// A consumer whose version cannot be redirected to a follower.
    Consumer,
    /// A consumer that may also fetch from followers.
    Roamer,
    Follower {
        replica: BrokerId,
        broker_epoch: BrokerEpoch,
    },
}

impl EagerHandler for FetchRequest {
    fn start<H: Host>(context: RequestContext<H>, request: Self) -> Handled<Self> {
        let (services, version) = (&context.services, context.version);
        if context.session.listener.serves(Listeners::Controller)
            && services.cluster.metadata.is_metadata_fetch(version, &request)
        {
            return Handled::later(async move { context.services.cluster.metadata.fetch(version, &request).await });
        }
        let now = services.host.now();
        let fetcher = fetcher(version, &request);
        if buggify!(services.host, "every fetch session was forgotten", 0.01) {
            services.fetch_sessions.clear();
        }
        let follower = match fetcher {
            Fetcher::Follower { replica, broker_epoch } => Some((replica, broker_epoch)),
            Fetcher::Consumer | Fetcher::Roamer => None,
        };
        let Begun { context: session, asks, changes } =
            match services.fetch_sessions.begin(now, version, &request, follower) {
                Ok(begun) => begun,
                Err(error) => {
                    return Handled::now(FetchResponse::default().with_error_code(error.code()));
                }
            };
        let fetch = Fetch {
            wanted: resolve(services, asks),
            services: services.clone(),
            version,
            fetcher,
            isolation: Isolation::of_wire(request.isolation_level),
            near: near(services, version, &request),
            sent_after: context.previous_response_at,
            context: session,
            bytes_min: usize::try_from(request.min_bytes).unwrap_or(0),
            bytes_max: usize::try_from(request.max_bytes).unwrap_or(0).min(RESPONSE_BYTES_MAX),
            deadline: now + Duration::from_millis(u64::try_from(request.max_wait_ms).unwrap_or(0)),
            changes: (0 < request.max_wait_ms).then_some(changes),
        };
        let mut found = Found {
            answers: Vec::new(),
            bytes: 0,
            memory_bytes: 0,
            charge: context.session.account.charge(0),
            is_urgent: false,
        };
        if fetch.look(&mut found) || fetch.deadline <= now {
            Handled::now(fetch.answer(found))
        } else {
            Handled::later(fetch.until_there_is_enough(found))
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
        _ if version < FOLLOWERS_SERVE_SINCE => Fetcher::Consumer,
        _ => Fetcher::Roamer,
    }
}

/// The unfenced brokers in the consumer's rack. Empty if this node is in that rack, or never redirects consumers.
fn near<H: Host>(services: &Services<H>, version: i16, request: &FetchRequest) -> Vec<BrokerId> {
    let Config { replica_selector, rack, .. } = &*services.config;
    let wanted = request.rack_id.as_str();
    let stays = version < FOLLOWERS_SERVE_SINCE || wanted.is_empty() || rack.as_deref() == Some(wanted);
    if stays || *replica_selector == ReplicaSelector::Leader {
        return Vec::new();
    }
    let image = services.cluster.applied.borrow();
    let is_near = |known: &Registration| known.rack.as_deref() == Some(wanted) && !known.fenced;
    image.brokers.iter().filter(|(_, known)| is_near(known)).map(|(&id, _)| id).collect()
}

/// One fetch, from its request to its response.
struct Fetch<H: Host> {
    services: Arc<Services<H>>,
    version: i16,
    fetcher: Fetcher,
    isolation: Isolation,
    /// The brokers that the consumer may be redirected to.
    near: Vec<BrokerId>,
    sent_after: Option<Time>,
    context: Context,
    wanted: Vec<Wanted<H>>,
    bytes_min: usize,
    bytes_max: usize,
    deadline: Time,
    /// Reports changes to the partitions that had too little data. `None` if the request does not wait.
    changes: Option<Arc<Changes>>,
}

/// One requested partition, and its local replica.
struct Wanted<H: Host> {
    number: usize,
    key: Key,
    asked: Asked,
    found: Result<Arc<Partition<H>>, ErrorCode>,
}

/// A follower's fetch offset is recorded when the request arrives, and not again when the fetch wakes up for new data.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Look {
    First,
    Again,
}

/// What has been read so far.
struct Found {
    /// In the same order as `Fetch::partitions`.
    answers: Vec<PartitionAnswer>,
    /// Record bytes in all responses.
    bytes: usize,
    /// The record bytes that are in memory, plus the lists of aborted transactions.
    memory_bytes: usize,
    charge: Charge,
    /// At least one partition's response must be sent without waiting for records.
    is_urgent: bool,
}

/// Looks up the local replicas.
fn resolve<H: Host>(services: &Services<H>, asks: impl IntoIterator<Item = Ask>) -> Vec<Wanted<H>> {
    let image = services.cluster.applied.borrow();
    let find = |key: &Key| {
        let (topic, unknown) = match &key.topic {
            Topic::Id(id) => (Some(*id).filter(|id| image.topics.contains_key(id)), ErrorCode::UnknownTopicId),
            Topic::Name(name) => (image.topic_ids.get(name.as_str()).copied(), ErrorCode::UnknownTopicOrPartition),
        };
        let topic = topic.ok_or_else(|| services.cluster.unknown(&image, unknown))?;
        let id = PartitionId { topic, index: key.index };
        services.replicas.held_by(&image, id)
    };
    asks.into_iter().map(|Ask { number, key, asked }| Wanted { number, found: find(&key), key, asked }).collect()
}

impl<H: Host> Fetch<H> {
    /// Rereads the partitions that change, until there is enough data or the deadline passes.
    async fn until_there_is_enough(mut self, mut found: Found) -> Reply<FetchResponse> {
        let Some(changes) = self.changes.clone() else { return self.answer(found) };
        let places = (0..).zip(&self.wanted).map(|(place, wanted)| (wanted.number, place));
        let mut places: BTreeMap<usize, usize> = places.collect();
        loop {
            if buggify!(self.services.host, "a fetch was answered before there was enough", 0.05) {
                return self.answer(found);
            }
            let now = self.services.host.now();
            if timeout(&self.services.host, self.deadline.since(now), changes.called()).await.is_err() {
                model::reached!("a fetch waited until its time was up");
                return self.answer(found);
            }
            if self.look_again(&mut found, &mut places, changes.take()) || self.deadline <= self.services.host.now() {
                return self.answer(found);
            }
            model::reached!("a fetch was woken and found too little");
        }
    }

    /// Reads every partition. True if there is enough data.
    fn look(&self, found: &mut Found) -> bool {
        let room_max = self.room_max();
        found.answers.reserve(self.wanted.len());
        for place in 0..self.wanted.len() {
            found.answers.push(PartitionAnswer::default());
            self.look_at(place, Look::First, room_max, found);
        }
        self.is_enough(found)
    }

    /// Reads the partitions whose numbers are in `changed`. True if there is enough data. `positions` maps the number
    /// of each partition that was read before to its index in `self.partitions`.
    fn look_again(&mut self, found: &mut Found, places: &mut BTreeMap<usize, usize>, changed: BTreeSet<usize>) -> bool {
        let room_max = self.room_max();
        let unseen = changed.iter().filter(|number| !places.contains_key(number));
        for wanted in
            resolve(&self.services, unseen.filter_map(|&number| self.context.ask(number)).collect::<Vec<Ask>>())
        {
            model::reached!("a partition changed on which nothing had happened since the fetch before");
            places.insert(wanted.number, self.wanted.len());
            self.wanted.push(wanted);
            found.answers.push(PartitionAnswer::default());
        }
        for place in changed.iter().filter_map(|number| places.get(number)) {
            self.look_at(*place, Look::Again, room_max, found);
        }
        self.is_enough(found)
    }

    fn room_max(&self) -> usize {
        let is_tiny = buggify!(self.services.host, "a fetch was answered with one batch");
        if is_tiny { self.bytes_max.min(1) } else { self.bytes_max }
    }

    fn look_at(&self, place: usize, look: Look, room_max: usize, found: &mut Found) {
        let wanted = &self.wanted[place];
        found.bytes -= found.answers[place].records.len();
        found.memory_bytes -= found.answers[place].memory_bytes();
        let memory_bytes_max = found.charge.fetch_bytes_max().saturating_sub(found.memory_bytes);
        let answer =
            self.one(wanted, look, ReadLimits { bytes_max: room_max.saturating_sub(found.bytes), memory_bytes_max });
        found.bytes += answer.records.len();
        found.memory_bytes += answer.memory_bytes();
        let structure_bytes = self.wanted.len() * (size_of::<Wanted<H>>() + size_of::<PartitionAnswer>());
        found.charge.cover_response(structure_bytes + found.memory_bytes);
        found.is_urgent |= answer.is_urgent() || self.is_awaited(wanted, &answer);
        found.answers[place] = answer;
    }

    fn is_enough(&self, found: &Found) -> bool {
        let asks_for_nothing = self.wanted.is_empty() && !self.context.keeps_partitions();
        self.bytes_min <= found.bytes || found.is_urgent || asks_for_nothing
    }

    /// The bytes that the replication throttle allows this follower now; `None` if it is not throttled.
    fn throttled_room(&self, partition: &Partition<H>, replica: BrokerId) -> Option<usize> {
        let room = self.services.replicas.throttles.leader.room(self.services.host.now())?;
        let is_held_back =
            partition.throttled().as_leader && self.services.replicas.may_hold_back(partition.id, replica);
        if is_held_back && room == 0 {
            model::reached!("a leader held a follower back that was out of sync");
        }
        is_held_back.then_some(room)
    }

    /// Counts the bytes that were sent against the replication throttle.
    fn count_throttled(&self, partition: &Partition<H>, bytes: usize) {
        let Fetcher::Follower { replica, .. } = self.fetcher else { return };
        if 0 < bytes && self.throttled_room(partition, replica).is_some() {
            self.services.replicas.throttles.leader.passed(self.services.host.now(), bytes);
        }
    }

    /// A follower that serves consumers needs a new high watermark as promptly as new records: until it has it, its
    /// consumers cannot read what is committed (KAFKA-9731).
    fn is_awaited(&self, wanted: &Wanted<H>, answer: &PartitionAnswer) -> bool {
        self.is_follower_that_serves() && self.context.is_new_high_watermark(&wanted.key, answer.high_watermark)
    }

    /// True on a follower that has lost contact with its leader. Its log may be stale, so consumers should read
    /// elsewhere.
    fn is_cut_off(&self, partition: &Partition<H>) -> bool {
        let is_cut_off = partition.follows().is_some_and(|leader| !self.services.replicas.has_heard(leader));
        if is_cut_off {
            model::reached!("a follower that did not hear its leader sent a consumer away");
        }
        is_cut_off
    }

    fn is_follower_that_serves(&self) -> bool {
        let serves = self.services.config.replica_selector == ReplicaSelector::RackAware;
        serves && matches!(self.fetcher, Fetcher::Follower { .. })
    }

    fn one(&self, wanted: &Wanted<H>, look: Look, room: ReadLimits) -> PartitionAnswer {
        let partition = match &wanted.found {
            Ok(partition) => partition,
            Err(code) => return failed(code.code()),
        };
        let Asked { offset, leader_epoch, last_epoch, log_start, bytes_max } = wanted.asked;
        let limits = ReadLimits { bytes_max: room.bytes_max.min(usize::try_from(bytes_max).unwrap_or(0)), ..room };
        let consumers = ConsumerFetch { leader_epoch, offset, last_epoch };
        if !self.near.is_empty()
            && let Some((reader, read)) = partition.nearer_reader(consumers, &self.near)
        {
            model::reached!("a consumer was sent to a follower in its rack");
            return PartitionAnswer { nearer: Some(reader), ..found(read) };
        }
        let awaits_commits = self.is_follower_that_serves();
        let (number, bytes_min) = (wanted.number, self.bytes_min);
        let watcher = self.changes.as_ref().map(|changes| Watcher { changes, number, bytes_min, awaits_commits });
        let read = match self.fetcher {
            Fetcher::Consumer => partition.read(consumers, self.isolation, limits, watcher),
            Fetcher::Roamer if self.is_cut_off(partition) => Err(Refusal::NotLeaderOrFollower.into()),
            Fetcher::Roamer => partition.read_near(consumers, self.isolation, limits, watcher),
            Fetcher::Follower { replica, broker_epoch } => {
                let room = self.throttled_room(partition, replica);
                if room == Some(0) && matches!(look, Look::First) {
                    self.services.replicas.held_back(partition.id, replica);
                }
                let limits = ReadLimits { bytes_max: limits.bytes_max.min(room.unwrap_or(usize::MAX)), ..limits };
                let sent_after = self.sent_after;
                let fetch =
                    FollowerFetch { replica, broker_epoch, leader_epoch, offset, last_epoch, log_start, sent_after };
                match look {
                    Look::First => partition.read_for_follower(fetch, limits, watcher),
                    Look::Again => partition.read_again_for_follower(fetch, limits, watcher),
                }
            }
        };
        match read {
            Ok(read) => found(read),
            Err(PartitionError::Refused(Refusal::Diverging { epoch, end })) => PartitionAnswer {
                high_watermark: partition.high_watermark().0,
                stable_end: partition.high_watermark().0,
                log_start: partition.log_start().0,
                parting: Some((epoch, end)),
                ..PartitionAnswer::default()
            },
            Err(error) => self.refuse(partition, &error),
        }
    }

    fn refuse(&self, partition: &Partition<H>, error: &PartitionError) -> PartitionAnswer {
        self.services.replicas.note(partition.id, error);
        let image = self.services.cluster.applied.borrow();
        let leader = image.partition(partition.id).map(|known| (known.leader, known.leader_epoch));
        // A follower needs the log start offset to know where to resume.
        let is_out_of_range = matches!(error, PartitionError::Refused(Refusal::OffsetOutOfRange));
        let log_start = match self.fetcher {
            Fetcher::Follower { .. } if is_out_of_range => partition.log_start(),
            Fetcher::Follower { .. } | Fetcher::Consumer | Fetcher::Roamer => Offset(-1),
        };
        PartitionAnswer { log_start: log_start.0, leader, ..failed(error_code(error)) }
    }

    fn answer(self, Found { answers, charge, .. }: Found) -> Reply<FetchResponse> {
        for (wanted, answer) in self.wanted.iter().zip(&answers) {
            if let Ok(partition) = &wanted.found {
                self.count_throttled(partition, answer.records.len());
            }
        }
        let services = &self.services;
        let answered = self.wanted.into_iter().zip(answers);
        let is_consumer = !matches!(self.fetcher, Fetcher::Follower { .. });
        let answered = answered.inspect(|(wanted, answer)| {
            if let Ok(partition) = &wanted.found {
                let Traffic { bytes_out, replication_bytes_out, .. } = &partition.traffic;
                let count = if is_consumer { bytes_out } else { replication_bytes_out };
                count.add(answer.records.len() as u64);
            }
        });
        let answered = answered.map(|(wanted, mut answer)| {
            answer.error_code = known_to(ApiKey::Fetch, self.version, answer.error_code);
            Answered { key: wanted.key, asked: wanted.asked, answer }
        });
        let mut answered: Vec<Answered> = answered.collect();
        let ended =
            services.fetch_sessions.end(services.host.now(), &self.context, &mut answered, || services.host.entropy());
        let response = FetchResponse::default();
        match ended {
            Ok(id) => {
                let (topics, in_files) = by_topic(answered);
                let response = response.with_session_id(id).with_responses(topics);
                Reply { response, in_files, charge: Some(charge) }
            }
            Err((error, id)) => response.with_session_id(id).with_error_code(error.code()).into(),
        }
    }
}

/// Called when the records of the partition at `position` in a response could not be sent from their file. Reads them
/// again and reports a disk error to the replica manager, or else the client would retry forever.
pub(crate) async fn look_why_unsent<H: Host>(
    services: &Services<H>,
    response: &Response,
    place: usize,
    range: &FileRange,
) {
    let Response::Fetch(response) = response else { return };
    let partitions = response
        .responses
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(move |data| (topic, data.partition_index)));
    let Some((topic, index)) = partitions.into_iter().nth(place) else { return };
    let id = match topic.topic_id.is_nil() {
        false => Some(topic_id(topic.topic_id)),
        true => services.cluster.applied.borrow().topic_by_name(&topic.topic).map(|topic| topic.id),
    };
    let Some(partition) = id.and_then(|topic| services.replicas.partition(PartitionId { topic, index })) else {
        return;
    };
    let (directory, own) = (services.replicas.directories.path(partition.directory), range.clone());
    match on_disk(&services.host, directory, async move { own.read().map(|_| ()) }).await {
        // A range that has been truncated in the meantime is not a disk error.
        Err(error) if error.kind() != std::io::ErrorKind::UnexpectedEof => {
            model::reached!("records could not be read while they were sent");
            let (file, position) = (format!("{directory}/{}", partition.id), range.position());
            let unreadable = StorageError::Unreadable { file, position, reason: error.to_string() };
            services.replicas.note(partition.id, &unreadable.into());
        }
        Ok(()) | Err(_) => {}
    }
}

/// Groups adjacent partitions by topic. Also returns, by partition, the ranges to be sent directly from files.
fn by_topic(answered: Vec<Answered>) -> (Vec<FetchableTopicResponse>, Vec<Option<FileRange>>) {
    let mut in_files = Vec::new();
    let mut topics: Vec<FetchableTopicResponse> = Vec::new();
    let mut last = None;
    for (number, Answered { key, answer, .. }) in answered.into_iter().enumerate() {
        let (partition, in_file) = answer.into_wire(key.index);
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

fn found(Read { records, high_watermark, log_start, stable_end, aborted, is_settled }: Read) -> PartitionAnswer {
    let (high_watermark, stable_end, log_start) = (high_watermark.0, stable_end.0, log_start.0);
    PartitionAnswer {
        high_watermark,
        stable_end,
        log_start,
        records,
        aborted,
        is_settled,
        ..PartitionAnswer::default()
    }
}

fn failed(error_code: i16) -> PartitionAnswer {
    PartitionAnswer { error_code, high_watermark: -1, stable_end: -1, log_start: -1, ..PartitionAnswer::default() }
}
