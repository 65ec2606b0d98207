//! Fetch requests: one in flight per broker, with responses handled as they arrive.
//!
//! The consumer fetches from the leader or its preferred read replica (KIP-392). After any error it returns to the
//! leader.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::FutureExt;
use futures_util::stream::{FuturesUnordered, StreamExt};
use host::Host;
use model::sorted::SortedSet;
use model::{BatchError, BatchHeader, BrokerId, Endpoint, Event, LeaderEpoch, Marker, Offset, PartitionId, Time};
use protocol::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use protocol::messages::fetch_response::{EpochEndOffset, PartitionData};
use protocol::messages::{BrokerId as WireId, FetchRequest, string, topic_name};
use protocol::records::{DecodeError, StoredRecord, batch_records_within};
use protocol::{ErrorCode, decode_response};

use super::background::BackgroundResult;
use super::positions::is_stale;
use super::{Assigned, ConsumeError, Consumer, ConsumerConfig, OutOfRange, Polled, Position};
use crate::cluster::Leader;
use crate::node::Node;
use crate::{Ask, CallError, ClientError, FetchSession, TopicPartition};

/// First version that fences by leader epoch (KIP-320).
const LEADER_EPOCH_SINCE: i16 = 9;
/// First version with the last fetched epoch and the diverging epoch (KIP-595).
const LAST_EPOCH_SINCE: i16 = 12;
/// First version in which a consumer sends its rack, and may be redirected to a follower (KIP-392).
const RACK_SINCE: i16 = 11;
/// First version that has sessions (KIP-227).
const SESSIONS_SINCE: i16 = 7;
/// Session epoch of a sessionless request.
const NO_SESSION_EPOCH: i32 = -1;

/// A shorter pause between polls costs no connection.
const PAUSE_MIN: Duration = Duration::from_millis(200);
/// A poll spends at most one part in this many of the pause before it on catching up.
const PAUSE_SHARE: u32 = 10;

/// The fetch session with one broker.
pub(super) type Session = FetchSession<TopicPartition, Wanted>;

/// A connection to one broker, and its fetch in flight.
pub(super) struct Link<H: Host> {
    node: Node<H>,
    fetch: Option<UnderWay>,
}

impl<H: Host> Link<H> {
    pub(super) fn new(node: Node<H>) -> Link<H> {
        Link { node, fetch: None }
    }

    fn awaits_response(&self) -> bool {
        self.fetch.as_ref().is_some_and(|fetch| fetch.response.is_none())
    }

    /// Whether the broker had to respond by `now`, so that at most the rest of a large response is missing.
    fn owes_response(&self, now: Time) -> bool {
        self.fetch.as_ref().is_some_and(|fetch| fetch.response.is_none() && fetch.due <= now)
    }
}

struct UnderWay {
    version: i16,
    /// When the broker responds even without records.
    due: Time,
    deadline: Time,
    /// The requested positions, to detect a response that a seek has made stale.
    asked: BTreeMap<TopicPartition, Wanted>,
    /// Has arrived, and waits for those of other brokers.
    response: Option<Result<Bytes, CallError>>,
}

/// A finished background task or a fetch response.
enum News<H: Host> {
    BackgroundResult(BackgroundResult<H>),
    Answer(Endpoint, Result<Bytes, CallError>),
}

/// The fetch parameters of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Wanted {
    offset: Offset,
    epoch: i32,
    last_epoch: LeaderEpoch,
}

impl<H: Host> Consumer<H> {
    /// Sends pending requests and waits for a result, at most until `deadline`.
    pub(super) async fn advance(&mut self, deadline: Time) {
        let began = self.host.now();
        self.start_refresh();
        self.start_look_ups();
        self.send_fetches().await;
        let wake = self.wake_at(began).map_or(deadline, |wake| wake.min(deadline));
        let host = self.host.clone();
        let mut next = tokio::select! {
            biased;
            news = self.news() => Some(news),
            () = host.sleep_until(wake) => None,
        };
        // Takes every response that has arrived. Otherwise the first brokers' next responses would always come first.
        while let Some(news) = next {
            match news {
                News::BackgroundResult(completed) => self.finish(completed),
                News::Answer(endpoint, answer) => self.take(&endpoint, answer),
            }
            next = self.news().now_or_never();
        }
        self.drop_overdue();
        self.advanced_at = Some(self.host.now());
    }

    /// After a long pause between polls, waits a little for new connections, their first responses, and the rest of
    /// responses that are larger than a socket's buffer.
    ///
    /// Otherwise brokers that respond at once would end each poll before the others are done, and the next pause would
    /// cost those their connections again.
    pub(super) async fn recover_from_pause(&mut self, deadline: Time) {
        let now = self.host.now();
        let pause = self.advanced_at.map_or(Duration::ZERO, |advanced_at| now.since(advanced_at));
        if PAUSE_MIN <= pause && self.found.is_empty() {
            self.catch_up(deadline.min(now + pause / PAUSE_SHARE)).await;
            self.advanced_at = Some(self.host.now());
        }
        let arrived = self.links.iter_mut().filter_map(|(endpoint, link)| {
            link.fetch.as_mut()?.response.take().map(|response| (endpoint.clone(), response))
        });
        for (endpoint, response) in arrived.collect::<Vec<_>>() {
            self.take(&endpoint, response);
        }
    }

    /// Only keeps the responses, so that no position moves in a poll that is cancelled meanwhile.
    async fn catch_up(&mut self, until: Time) {
        // A partition whose offset was found during the pause belongs in the next fetch.
        while let Some(Some(completed)) = self.background.next().now_or_never() {
            self.finish(completed);
        }
        let began = self.host.now();
        self.drop_closed();
        let mut lost = self.wanted();
        lost.retain(|endpoint, _| !self.links.contains_key(endpoint));
        if lost.is_empty() && !self.refresh_needed && !self.is_owed_response(began) {
            return;
        }
        self.start_refresh();
        let host = self.host.clone();
        loop {
            self.send_fetches().await;
            let is_awaited = |endpoint| self.links.get(endpoint).is_some_and(Link::awaits_response);
            if lost.keys().any(is_awaited) {
                model::reached!("a slow consumer waited for a broker after it had reconnected");
            } else if self.background.is_empty() && !self.is_owed_response(began) {
                return;
            }
            let news = tokio::select! {
                biased;
                news = self.news() => news,
                () = host.sleep_until(until) => return,
            };
            match news {
                News::BackgroundResult(completed) => self.finish(completed),
                News::Answer(endpoint, response) => {
                    if let Some(fetch) = self.links.get_mut(&endpoint).and_then(|link| link.fetch.as_mut()) {
                        fetch.response = Some(response);
                    }
                }
            }
        }
    }

    fn is_owed_response(&self, now: Time) -> bool {
        self.links.values().any(|link| link.owes_response(now))
    }

    /// The next timer deadline. A retry that fell due after this round `began` may not have been sent, so it counts.
    fn wake_at(&self, began: Time) -> Option<Time> {
        let retries = self.assigned.values().map(|assigned| assigned.retry_at).filter(|at| began < *at);
        let fetches = self.links.values().filter_map(|link| link.fetch.as_ref().map(|fetch| fetch.deadline));
        let refresh = (self.refresh_needed && !self.background.is_refreshing()).then_some(self.refresh_at);
        retries.chain(fetches).chain(refresh).min()
    }

    /// Sends a fetch to each broker that has none in flight, or starts connecting to it.
    async fn send_fetches(&mut self) {
        self.drop_closed();
        for (endpoint, wanted) in self.wanted() {
            // Taken out, so that a poll which is cancelled half way leaves no broken connection.
            let Some(mut link) = self.links.remove(&endpoint) else {
                self.start_connection(endpoint);
                continue;
            };
            let rack = self.rack(wanted.keys());
            let session = self.sessions.entry(endpoint.clone()).or_default();
            let sent = send_fetch(&self.host, &self.config, &mut link.node, session, &wanted, rack.as_deref());
            match sent.await {
                Ok((version, deadline)) => {
                    let due = self.host.now() + self.config.fetch_wait_max;
                    link.fetch = Some(UnderWay { version, due, deadline, asked: wanted, response: None });
                    self.links.insert(endpoint, link);
                }
                Err(_broken) => wanted.keys().for_each(|partition| self.hold_off(partition)),
            }
        }
    }

    /// The broker to fetch from: the preferred read replica until it expires, or else the leader.
    pub(super) fn source(&self, partition: &TopicPartition, assigned: &Assigned) -> Option<Leader> {
        let leader = self.cluster.leader(partition)?;
        let now = self.host.now();
        let reader = assigned.reader.filter(|(_, until)| now < *until);
        match reader.and_then(|(broker, _)| Some((broker, self.cluster.endpoint(broker)?))) {
            Some((broker, endpoint)) => Some(Leader { broker, endpoint, ..leader }),
            None => Some(leader),
        }
    }

    /// The rack to send. `None` while any of these partitions must be read from its leader.
    fn rack<'a>(&self, mut partitions: impl Iterator<Item = &'a TopicPartition>) -> Option<String> {
        let now = self.host.now();
        let may_move = |partition| self.assigned.get(partition).is_none_or(|assigned| assigned.by_leader_until <= now);
        self.config.client.rack.clone().filter(|_| partitions.all(may_move))
    }

    /// The partitions that can be fetched now, by broker.
    fn wanted(&mut self) -> BTreeMap<Endpoint, BTreeMap<TopicPartition, Wanted>> {
        let now = self.host.now();
        let mut wanted = BTreeMap::<Endpoint, BTreeMap<TopicPartition, Wanted>>::new();
        let mut leaderless = Vec::new();
        for (partition, assigned) in &self.assigned {
            let Assigned { position: Position::Offset(offset), last_epoch, retry_at, is_paused, .. } = *assigned else {
                continue;
            };
            if is_paused || now < retry_at {
                continue;
            }
            let Some(source) = self.source(partition, assigned) else {
                leaderless.push(partition.clone());
                continue;
            };
            if self.links.get(&source.endpoint).is_none_or(|link| link.fetch.is_none()) {
                let from_there = wanted.entry(source.endpoint).or_default();
                from_there.insert(partition.clone(), Wanted { offset, epoch: source.epoch.0, last_epoch });
            }
        }
        leaderless.iter().for_each(|partition| self.hold_off(partition));
        wanted
    }

    /// Waits for a background request to end or a fetch response to arrive.
    async fn news(&mut self) -> News<H> {
        let answers = self.links.iter_mut().filter(|(_, link)| link.awaits_response()).map(|(endpoint, link)| {
            let answer = link.node.channel.receive();
            async move { News::Answer(endpoint.clone(), answer.await.map(|(_, frame)| frame)) }.boxed()
        });
        // `receive` is cancel safe, so the unfinished futures can be dropped.
        let mut answers: FuturesUnordered<_> = answers.collect();
        tokio::select! {
            biased;
            Some(completed) = self.background.next() => News::BackgroundResult(completed),
            Some(answer) = answers.next() => answer,
            else => std::future::pending().await,
        }
    }

    fn take(&mut self, endpoint: &Endpoint, answer: Result<Bytes, CallError>) {
        let Some(link) = self.links.get_mut(endpoint) else { return };
        let Some(UnderWay { version, asked, .. }) = link.fetch.take() else { return };
        let answer = answer.ok().and_then(|frame| decode_response::<FetchRequest>(version, frame).ok());
        if let (Some(answer), Some(session)) = (&answer, self.sessions.get_mut(endpoint))
            && !session.answered(ErrorCode::try_from_code(answer.error_code), answer.session_id)
        {
            return;
        }
        let Some(answer) = answer.filter(|answer| answer.error_code == 0) else {
            self.links.remove(endpoint);
            asked.keys().for_each(|partition| self.hold_off(partition));
            return;
        };
        // Omitted partitions have no error and no new records.
        if answer.responses.iter().map(|topic| topic.partitions.len()).sum::<usize>() < asked.len() {
            self.backoff.reset();
        }
        for topic in answer.responses {
            for data in topic.partitions {
                let partition = TopicPartition::new(&topic.topic, data.partition_index);
                let Some(&Wanted { offset, .. }) = asked.get(&partition) else { continue };
                // The partition may have been repositioned, paused or unassigned while the fetch was in flight.
                let is_paused = self.assigned.get(&partition).is_some_and(|assigned| assigned.is_paused);
                if self.position(&partition) == Some(offset) && !is_paused {
                    self.take_partition(partition, offset, data);
                } else {
                    model::reached!("a consumer sought elsewhere while an answer was on its way");
                }
            }
        }
    }

    fn take_partition(&mut self, partition: TopicPartition, position: Offset, data: PartitionData) {
        match ErrorCode::try_from_code(data.error_code) {
            None if 0 <= data.preferred_read_replica.0 => self.read_elsewhere(&partition, data.preferred_read_replica),
            None if 0 <= data.diverging_epoch.end_offset => {
                let EpochEndOffset { epoch, end_offset, .. } = data.diverging_epoch;
                self.go_back(partition, position, LeaderEpoch(epoch), Offset(end_offset));
            }
            None => self.take_records(partition, position, data),
            // Only the leader's log range is authoritative.
            Some(ErrorCode::OffsetOutOfRange) if self.is_read_from_follower(&partition) => self.hold_off(&partition),
            Some(ErrorCode::OffsetOutOfRange) => {
                model::reached!("a consumer's position was out of range");
                let word = match self.config.out_of_range {
                    OutOfRange::Earliest => Position::Earliest,
                    OutOfRange::Latest => Position::Latest,
                    OutOfRange::Fail => {
                        self.hold_off(&partition);
                        return self.found.push(Err(ConsumeError::OutOfRange { partition, position }));
                    }
                };
                if let Some(assigned) = self.assigned.get_mut(&partition) {
                    (assigned.position, assigned.lost) = (word, Some(position));
                }
            }
            Some(code) => {
                self.hold_off(&partition);
                if !is_stale(code) && !code.is_retriable() {
                    let error = ClientError::Refused { code, message: None };
                    self.found.push(Err(ConsumeError::Partition { partition, error }));
                }
            }
        }
    }

    /// Handles divergence: the log matches the consumed records only up to `end`, where `epoch` ends.
    fn go_back(&mut self, partition: TopicPartition, position: Offset, epoch: LeaderEpoch, end: Offset) {
        let agreed = end.min(position);
        if let Some(assigned) = self.assigned.get_mut(&partition) {
            (assigned.position, assigned.last_epoch) = (Position::Offset(agreed), epoch);
        }
        // Otherwise no loss is proven: compaction may have removed all records of an epoch.
        if agreed < position {
            model::reached!("a consumer heard that what it had read was given up");
            self.found.push(Err(ConsumeError::Truncated { partition, position, agreed }));
        }
    }

    fn is_read_from_follower(&self, partition: &TopicPartition) -> bool {
        self.assigned.get(partition).is_some_and(|assigned| assigned.reader.is_some())
    }

    /// Switches to the preferred read replica that the leader named.
    fn read_elsewhere(&mut self, partition: &TopicPartition, reader: WireId) {
        let reader = BrokerId(reader.0);
        if self.cluster.endpoint(reader).is_none() {
            return self.hold_off(partition);
        }
        let until = self.host.now() + self.config.client.metadata_age_max;
        if let Some(assigned) = self.assigned.get_mut(partition) {
            assigned.reader = Some((reader, until));
        }
    }

    fn take_records(&mut self, partition: TopicPartition, position: Offset, data: PartitionData) {
        let mut records = Vec::new();
        let aborted = data.aborted_transactions.unwrap_or_default();
        let aborted = aborted.into_iter().map(|one| (Offset(one.first_offset), one.producer_id.0)).collect();
        let walked = walk(data.records.unwrap_or_default(), position, Aborted::new(aborted), &mut records);
        self.backoff.reset();
        let Walked { next, first_epoch, last_epoch, record_count, has_holes } = match walked {
            Ok(walked) => walked,
            Err(error) => {
                self.hold_off(&partition);
                return self.found.push(Err(ConsumeError::Corrupt { partition, position, error }));
            }
        };
        if let Some(leader) = self.cluster.leader(&partition).filter(|_| has_holes) {
            self.host.witness(Event::CompactedRead {
                partition: PartitionId { topic: leader.topic, index: partition.partition },
                from: position,
                to: next,
                records: record_count,
                high_watermark: Offset(data.high_watermark),
            });
        }
        if let Some(assigned) = self.assigned.get_mut(&partition) {
            let last = assigned.last_epoch;
            if let Some(epoch) = first_epoch.filter(|epoch| LeaderEpoch(0) <= last && last < *epoch)
                && let Some(leader) = self.cluster.leader(&partition)
            {
                let partition = PartitionId { topic: leader.topic, index: partition.partition };
                self.host.witness(Event::ConsumerCrossedEpochs { partition, position, last_epoch: last, epoch });
            }
            assigned.position = Position::Offset(next);
            assigned.last_epoch = last_epoch.unwrap_or(assigned.last_epoch);
        }
        if !records.is_empty() {
            self.found.push(Ok(Polled { partition, records, high_watermark: Offset(data.high_watermark) }));
        }
    }

    /// Drops the connections that a broker has closed as idle. A fetch on one would fail, and send its partitions back
    /// to their leaders, so a slow consumer might never read from its preferred replica.
    fn drop_closed(&mut self) {
        self.links.retain(|_, link| link.fetch.is_some() || link.node.channel.is_open());
    }

    /// Closes connections whose fetch has timed out.
    fn drop_overdue(&mut self) {
        let now = self.host.now();
        let is_overdue = |link: &Link<H>| link.fetch.as_ref().is_some_and(|fetch| fetch.deadline <= now);
        let overdue: Vec<_> =
            self.links.iter().filter(|(_, link)| is_overdue(link)).map(|(endpoint, _)| endpoint.clone()).collect();
        for endpoint in overdue {
            model::reached!("a consumer gave up a connection whose answer did not come");
            let fetch = self.links.remove(&endpoint).and_then(|link| link.fetch);
            fetch.iter().flat_map(|fetch| fetch.asked.keys()).for_each(|partition| self.hold_off(partition));
        }
    }
}

/// Sends a fetch. Returns its version and the deadline for the response.
async fn send_fetch<H: Host>(
    host: &H,
    config: &ConsumerConfig,
    node: &mut Node<H>,
    session: &mut Session,
    wanted: &BTreeMap<TopicPartition, Wanted>,
    rack: Option<&str>,
) -> Result<(i16, Time), ClientError> {
    let version = node.versions.of::<FetchRequest>()?;
    let mut request = request(config, version, session, wanted);
    if let Some(rack) = rack.filter(|_| RACK_SINCE <= version) {
        request.rack_id = string(rack);
    }
    let wait_max = config.client.request_timeout;
    let sent = host::timeout(host, wait_max, node.channel.send(version, &request)).await;
    sent.unwrap_or(Err(CallError::Timeout))?;
    Ok((version, host.now() + config.fetch_wait_max + wait_max))
}

fn request(
    config: &ConsumerConfig,
    version: i16,
    session: &mut Session,
    wanted: &BTreeMap<TopicPartition, Wanted>,
) -> FetchRequest {
    let Ask { id, epoch: session_epoch, named, forgotten } = session.ask(wanted);
    let mut topics = Vec::<FetchTopic>::new();
    for (partition, Wanted { offset, epoch, last_epoch }) in named {
        let asked = FetchPartition::default()
            .with_partition(partition.partition)
            .with_current_leader_epoch(if version >= LEADER_EPOCH_SINCE { epoch } else { -1 })
            .with_fetch_offset(offset.0)
            .with_last_fetched_epoch(if version >= LAST_EPOCH_SINCE { last_epoch.0 } else { -1 })
            .with_partition_max_bytes(config.partition_bytes_max);
        match topics.last_mut().filter(|topic| *topic.topic.0 == *partition.topic) {
            Some(topic) => topic.partitions.push(asked),
            None => {
                let name = topic_name(&partition.topic);
                topics.push(FetchTopic::default().with_topic(name).with_partitions(vec![asked]));
            }
        }
    }
    let forgotten = forgotten.into_iter().map(|TopicPartition { topic, partition }| {
        ForgottenTopic::default().with_topic(topic_name(&topic)).with_partitions(vec![partition])
    });
    let request = FetchRequest::default()
        .with_replica_id(WireId(-1))
        .with_max_wait_ms(config.fetch_wait_max.as_millis() as i32)
        .with_min_bytes(config.fetch_bytes_min)
        .with_max_bytes(config.fetch_bytes_max)
        .with_isolation_level(config.isolation.number())
        .with_topics(topics);
    if version < SESSIONS_SINCE {
        return request.with_session_epoch(NO_SESSION_EPOCH);
    }
    request.with_session_id(id).with_session_epoch(session_epoch).with_forgotten_topics_data(forgotten.collect())
}

/// A summary of the batches in a response.
struct Walked {
    /// The next offset to fetch.
    next: Offset,
    first_epoch: Option<LeaderEpoch>,
    /// Of the last batch.
    last_epoch: Option<LeaderEpoch>,
    /// Includes records below the position.
    record_count: u64,
    /// Compaction has removed some records.
    has_holes: bool,
}

/// The aborted transactions that overlap a response's records.
struct Aborted {
    /// First offset and producer id of those not reached yet, in descending order.
    to_come: Vec<(Offset, i64)>,
    /// Producers whose current transaction is aborted.
    current: SortedSet<i64>,
}

impl Aborted {
    fn new(mut all: Vec<(Offset, i64)>) -> Aborted {
        all.sort_unstable_by(|one, other| other.cmp(one));
        Aborted { to_come: all, current: SortedSet::new() }
    }

    /// True if the next batch belongs to an aborted transaction. A marker ends the transaction.
    fn has(&mut self, header: &BatchHeader, batch: &[u8]) -> bool {
        while let Some((_, producer)) = self.to_come.pop_if(|(first, _)| *first <= header.last_offset()) {
            self.current.insert(producer);
        }
        if Marker::of(header, batch).is_some() {
            self.current.remove(&header.producer_id);
        }
        header.is_transactional() && self.current.contains(&header.producer_id)
    }
}

/// Decodes the records from `position` on, skipping aborted transactions. The first batch may begin below the position
/// (KIP-74), and the last may be incomplete.
fn walk(
    mut bytes: Bytes,
    position: Offset,
    mut aborted: Aborted,
    records: &mut Vec<StoredRecord>,
) -> Result<Walked, DecodeError> {
    let mut walked = Walked { next: position, first_epoch: None, last_epoch: None, record_count: 0, has_holes: false };
    let mut first = true;
    while !bytes.is_empty() {
        let header = match BatchHeader::verify(&bytes) {
            Err(BatchError::Truncated { .. }) if !first => break,
            // The next fetch begins at the damage, and reports it.
            Err(_) if position < walked.next => break,
            header => header?,
        };
        first = false;
        let batch = bytes.split_to(header.size);
        let next = walked.next;
        if header.end_offset() <= next {
            continue;
        }
        walked.record_count += u64::from(header.record_count.unsigned_abs());
        walked.has_holes |= next < header.base_offset || !header.has_all_records();
        let is_aborted = aborted.has(&header, &batch);
        if is_aborted && !header.is_control() {
            model::reached!("a reader passed over an aborted record");
        } else if !header.is_control() {
            let start = records.len();
            batch_records_within(&header, batch, crate::channel::ANSWER_BYTES_MAX, records)?;
            let below = records[start..].iter().take_while(|record| record.offset < next).count();
            records.drain(start..start + below);
        }
        walked.first_epoch.get_or_insert(header.leader_epoch);
        (walked.next, walked.last_epoch) = (header.end_offset(), Some(header.leader_epoch));
    }
    Ok(walked)
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use model::{ProducerId, Timestamp, mark_transactional, patch_batch};
    use protocol::records::{Compression, ProducerFields, Record, encode_batch};

    use super::*;

    fn batch(base: i64, count: usize) -> Bytes {
        let records = vec![Record::default(); count];
        let mut batch = BytesMut::from(&encode_batch(&records, Compression::None, ProducerFields::default())[..]);
        patch_batch(&mut batch, Offset(base), LeaderEpoch(1));
        batch.freeze()
    }

    fn offsets(bytes: Vec<u8>, position: i64) -> (Vec<i64>, i64) {
        let mut records = Vec::new();
        let Walked { next, .. } = walk(bytes.into(), Offset(position), Aborted::new(Vec::new()), &mut records).unwrap();
        (records.iter().map(|record| record.offset.0).collect(), next.0)
    }

    #[test]
    fn the_records_before_a_damaged_batch_are_delivered() {
        let mut bytes = [batch(10, 2), batch(12, 2)].concat();
        *bytes.last_mut().unwrap() ^= 1;
        assert_eq!(offsets(bytes.clone(), 10), (vec![10, 11], 12));
        assert!(walk(bytes.into(), Offset(12), Aborted::new(Vec::new()), &mut Vec::new()).is_err());
    }

    #[test]
    fn a_fetch_can_start_in_the_middle_of_a_batch() {
        assert_eq!(offsets([batch(10, 3), batch(13, 2)].concat(), 11), (vec![11, 12, 13, 14], 15));
    }

    #[test]
    fn a_last_batch_that_is_cut_short_is_read_next_time() {
        let bytes = [&batch(10, 3)[..], &batch(13, 2)[..40]].concat();
        assert_eq!(offsets(bytes, 10), (vec![10, 11, 12], 13));
    }

    #[test]
    fn aborted_transactions_are_skipped_up_to_their_markers() {
        let of = |producer: i64, base: i64| {
            let fields = ProducerFields { id: producer, epoch: 0, base_sequence: 0 };
            let mut batch = BytesMut::from(&encode_batch(&[Record::default()], Compression::None, fields)[..]);
            mark_transactional(&mut batch);
            patch_batch(&mut batch, Offset(base), LeaderEpoch(1));
            batch.to_vec()
        };
        let end = |producer: i64, base: i64| {
            let marker = Marker { producer: ProducerId(producer), epoch: 0, is_commit: false, coordinator_epoch: 0 };
            let mut batch = marker.encode(Timestamp(0));
            patch_batch(&mut batch, Offset(base), LeaderEpoch(1));
            batch
        };
        let log = [of(1, 0), of(2, 1), of(1, 2), end(1, 3), of(1, 4)].concat();
        let mut records = Vec::new();
        walk(log.into(), Offset(0), Aborted::new(vec![(Offset(0), 1)]), &mut records).unwrap();
        assert_eq!(records.iter().map(|record| record.offset.0).collect::<Vec<_>>(), [1, 4]);
    }

    #[test]
    fn gaps_and_batches_below_the_position_are_skipped() {
        assert_eq!(offsets([batch(0, 3), batch(20, 1)].concat(), 3), (vec![20], 21));
        assert_eq!(offsets(Vec::new(), 3), (vec![], 3));
    }

    #[test]
    fn a_truncated_first_batch_is_an_error_instead_of_an_endless_loop() {
        let mut records = Vec::new();
        let bytes = batch(10, 3).slice(..50);
        assert!(walk(bytes, Offset(10), Aborted::new(Vec::new()), &mut records).is_err());
    }
}
