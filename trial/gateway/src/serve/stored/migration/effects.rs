//! What each recorded request did to the cluster, given the verdict on its response.

use bytes::Bytes;
use model::{BatchHeader, Timestamp, batches};
use protocol::consumer_protocol::Subscription;
use protocol::messages::{ProduceRequest, StrBytes};
use protocol::wire::Request;
use protocol::{ErrorCode, Header};
use scenarios::Scenario;

use super::log::{Entry, Evidence};
use super::offsets::{Commit, Offsets, TopicKey};
use super::produce::{BatchRequest, BatchResponse, Produce};
use super::responses::Verdict;
use super::topics::{self, Place, Topics};
use super::transactions::{Scope, Transactions};
use super::{Batch, Contents, Partition, Topic};

/// Ticks that a batch without a response may take to be appended.
const APPEND_DELAY_MAX: u64 = 100;
/// Since this version of Produce, a partition joins a transaction with its first batch.
const ADDS_PARTITIONS: i16 = 12;

/// A request that waits for its response.
#[allow(clippy::large_enum_variant, reason = "few wait at a time")]
pub(super) enum Pending {
    Produce(Produce),
    Change {
        header: Header,
        request: Request,
        arrival: Arrival,
    },
    /// It changes nothing that is migrated.
    Ignored,
}

/// How things stood when a request arrived.
pub(super) struct Arrival {
    request: u64,
    tick: u64,
    /// The transaction that it is about, and its decision until then.
    transaction: Option<(usize, Option<bool>)>,
}

/// The recorded cluster, as far as the recording has been read.
pub(super) struct Model {
    pub(super) topics: Topics,
    /// The brokers' time at tick zero. A tick is a millisecond.
    pub(super) clock: i64,
    transactions: Transactions,
    offsets: Offsets,
    tick: u64,
    requests: u64,
    producer_id_max: i64,
    warnings: Vec<String>,
}

impl Model {
    pub(super) fn new(scenario: &Scenario, epoch: Timestamp) -> Model {
        let (transactions, offsets, warnings) = Default::default();
        let topics = Topics::new(scenario);
        Model { topics, clock: epoch.0, transactions, offsets, tick: 0, requests: 0, producer_id_max: -1, warnings }
    }

    pub(super) fn advance_to(&mut self, tick: u64) {
        if self.tick < tick {
            self.tick = tick;
            let (transactions, mut scope) = self.split();
            transactions.expire(&mut scope);
        }
    }

    /// A later session began at this time.
    pub(super) fn catch_up_with(&mut self, now: Timestamp) {
        self.clock = self.clock.max(now.0.saturating_sub_unsigned(self.tick));
    }

    /// None if the request gets no response.
    pub(super) fn arrive(&mut self, header: Header, request: Request) -> Option<Pending> {
        self.requests += 1;
        let (transactions, mut scope) = self.split();
        let transaction = match &request {
            Request::Produce(request) => return self.produce(&header, request).map(Pending::Produce),
            Request::InitProducerId(request) => request.transactional_id.as_ref().and_then(|id| {
                transactions.timeouts.insert(id.to_string(), u64::try_from(request.transaction_timeout_ms).ok()?);
                transactions.open(id)
            }),
            Request::AddPartitionsToTxn(request) if header.version < 4 => {
                let producer = (request.v3_and_below_producer_id.0, request.v3_and_below_producer_epoch);
                Some(transactions.join(&request.v3_and_below_transactional_id, producer, &mut scope))
            }
            Request::TxnOffsetCommit(request) => Some(transactions.join(
                &request.transactional_id,
                (request.producer_id.0, request.producer_epoch),
                &mut scope,
            )),
            Request::EndTxn(request) => {
                transactions.of(&request.transactional_id, (request.producer_id.0, request.producer_epoch))
            }
            Request::CreateTopics(_)
            | Request::DeleteTopics(_)
            | Request::CreatePartitions(_)
            | Request::AlterConfigs(_)
            | Request::IncrementalAlterConfigs(_)
            | Request::AlterPartitionReassignments(_)
            | Request::DeleteRecords(_)
            | Request::OffsetCommit(_)
            | Request::OffsetDelete(_)
            | Request::DeleteGroups(_) => None,
            other => {
                self.observe(header.version, other);
                return Some(Pending::Ignored);
            }
        };
        let transaction = transaction.map(|index| (index, transactions.all[index].decision));
        if let (Request::EndTxn(end), Some((index, _))) = (&request, transaction) {
            // It counts unless it is refused: without a response, it may well have been carried out.
            transactions.all[index].decision = Some(end.committed);
        }
        Some(Pending::Change {
            header,
            request,
            arrival: Arrival { request: self.requests, tick: self.tick, transaction },
        })
    }

    /// The response to `produce` was guessed: `reply` has what it says about each batch.
    pub(super) fn produced(&mut self, produce: &Produce, reply: &mut impl Iterator<Item = BatchResponse>) {
        for (requested, reply) in produce.batches.iter().zip(reply) {
            let log = &mut self.topics[requested.place];
            if reply.refusal.is_some() {
                log.refuse(requested.entry, self.tick);
                continue;
            }
            log.confirm(requested.entry, reply.base, self.tick);
            log.start = log.start.max(reply.log_start).min(reply.base.max(reply.log_start));
            if let Some(time) = reply.append_time {
                log.entries[requested.entry].append_time = Some(time);
                self.clock = time.saturating_sub_unsigned(requested.tick);
            }
            self.topics.prove(requested.place);
        }
    }

    pub(super) fn settle(&mut self, pending: Pending, verdict: Verdict) {
        match pending {
            Pending::Produce(produce) => {
                for BatchRequest { place, entry, .. } in produce.batches {
                    self.topics[place].entries[entry].is_answered |= verdict == Verdict::Answered;
                    match verdict {
                        Verdict::Refused(_) => self.topics[place].refuse(entry, self.tick),
                        Verdict::Unanswered => {
                            self.topics[place].close(entry, self.tick.saturating_add(APPEND_DELAY_MAX))
                        }
                        Verdict::Succeeded | Verdict::Answered => self.topics[place].close(entry, self.tick),
                    }
                }
            }
            Pending::Change { request, arrival, .. } => match (&request, verdict, arrival.transaction) {
                (Request::CreateTopics(request), _, _) if !request.validate_only => {
                    request.topics.iter().for_each(|topic| self.topics.create(topic, verdict, arrival.tick));
                }
                (Request::EndTxn(end), Verdict::Refused(code), Some((index, before))) => {
                    // An earlier, unanswered request still counts, unless this refusal shows that it did not commit.
                    let was_aborted = end.committed && code == Some(ErrorCode::InvalidTxnState.code());
                    self.transactions.all[index].decision = before.filter(|_| !was_aborted);
                }
                (_, Verdict::Refused(_) | Verdict::Unanswered, _) => {}
                (_, Verdict::Succeeded | Verdict::Answered, Some((index, _))) => {
                    self.change_transaction(&request, index, &arrival)
                }
                (_, Verdict::Succeeded | Verdict::Answered, None) => self.change(&request, &arrival),
            },
            Pending::Ignored => {}
        }
    }

    pub(super) fn finish(mut self) -> Contents {
        let (transactions, mut scope) = self.split();
        let aborted = transactions.finish(&mut scope);
        let Model { topics, transactions, offsets, producer_id_max, mut warnings, .. } = self;
        warnings.extend(aborted.iter().map(|id| format!("the transaction of {id} was still open, and is aborted")));
        let mut committed = offsets.finish(&topics, &mut warnings);
        let mut contents =
            Contents { settings: topics.settings.clone(), producer_id_max, warnings, ..Contents::default() };
        for (index, topic) in topics.existing() {
            let mut unconfirmed = 0;
            let partition = |partition: i32| {
                let committed = committed.remove(&Place { topic: index, partition }).unwrap_or_default();
                let Some(log) = topic.logs.get(&partition) else {
                    return Partition { committed, ..Partition::default() };
                };
                let batch = |entry: &Entry| {
                    unconfirmed += if entry.evidence == Evidence::Confirmed { 0 } else { entry.count };
                    let is_aborted =
                        entry.transaction.is_some_and(|index| transactions.all[index].decision != Some(true));
                    Batch { base: entry.base, bytes: entry.bytes.clone(), is_aborted, append_time: entry.append_time }
                };
                let batches = log.present().filter(|entry| !entry.bytes.is_empty()).map(batch).collect();
                Partition { batches, start: log.start, end: log.end, committed }
            };
            let partitions = (0..topic.partitions).map(partition).collect();
            let (name, settings) = (topic.name.clone(), topic.settings.clone());
            if 0 < unconfirmed {
                contents.warnings.push(format!(
                    "{name}: the recording confirms no offset for {unconfirmed} records (acks=0, or no readable \
                     response); they are kept in order of arrival"
                ));
            }
            contents.topics.push(Topic { name, replicas: topic.replicas, settings, partitions });
        }
        contents
    }

    fn split(&mut self) -> (&mut Transactions, Scope<'_>) {
        (&mut self.transactions, Scope { topics: &mut self.topics, offsets: &mut self.offsets, tick: self.tick })
    }

    /// A request whose response does not matter.
    fn observe(&mut self, version: i16, request: &Request) {
        match request {
            Request::Metadata(request) if version < 4 || request.allow_auto_topic_creation => {
                let names = request.topics.iter().flatten().filter_map(|topic| topic.name.as_ref());
                names.for_each(|name| self.topics.create_by_default(name));
            }
            Request::Fetch(request) => {
                for (topic, requested) in
                    request.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |one| (topic, one)))
                {
                    self.offsets.observe(topic.topic_id, requested.partition, requested.fetch_offset, &self.topics);
                }
            }
            Request::JoinGroup(request) => {
                let subscriptions =
                    request.protocols.iter().filter_map(|protocol| Subscription::decode(&protocol.metadata));
                let names = subscriptions.flat_map(|subscription| subscription.topics);
                self.offsets.subscriptions.entry(request.group_id.to_string()).or_default().extend(names);
            }
            Request::ConsumerGroupHeartbeat(request) => {
                let names = request.subscribed_topic_names.iter().flatten().map(|name| name.to_string());
                self.offsets.subscriptions.entry(request.group_id.to_string()).or_default().extend(names);
            }
            _ => {}
        }
    }

    fn produce(&mut self, header: &Header, request: &ProduceRequest) -> Option<Produce> {
        let (version, correlation_id) = (header.version, header.correlation_id);
        let mut produce = Produce { version, correlation_id, topics: Vec::new(), batches: Vec::new() };
        for topic in &request.topic_data {
            produce.topics.push((topic.name.clone(), topic.partition_data.len()));
            for data in &topic.partition_data {
                let place = self.topics.place(&topic.name, data.index);
                let entry = self.append(place, data.records.clone().unwrap_or_default(), request, version);
                produce.batches.push(BatchRequest { place, entry, tick: self.tick });
            }
        }
        if request.acks != 0 {
            return Some(produce);
        }
        self.settle(Pending::Produce(produce), Verdict::Unanswered);
        None
    }

    /// Returns the index of the entry, which is an earlier one for a retry.
    fn append(&mut self, place: Place, bytes: Bytes, request: &ProduceRequest, version: i16) -> usize {
        let headers: Result<Vec<BatchHeader>, _> = batches(&bytes).map(|batch| BatchHeader::verify(batch?.1)).collect();
        let headers = headers.unwrap_or_default();
        let count: i64 = headers.iter().map(|header| i64::from(header.record_count.max(0))).sum();
        let stamped = headers.first().filter(|header| 0 <= header.producer_id);
        let sequence = stamped.map(|header| (header.producer_id, header.producer_epoch, header.base_sequence, count));
        if let Some(entry) = sequence.and_then(|sequence| self.topics[place].sequences.get(&sequence).copied())
            && self.topics[place].entries[entry].bytes.get(model::BATCH_HEADER_LENGTH..)
                == bytes.get(model::BATCH_HEADER_LENGTH..)
        {
            self.topics[place].retry(entry, self.requests);
            return entry;
        }
        self.producer_id_max = self.producer_id_max.max(stamped.map_or(-1, |header| header.producer_id));
        let is_possible = 0 < count && self.topics.exists(place);
        let transaction = stamped.filter(|header| header.is_transactional()).map(|header| {
            let (transactions, mut scope) = self.split();
            let id = request.transactional_id.as_ref().map_or("", |id| id.as_str());
            let index = transactions.join(id, (header.producer_id, header.producer_epoch), &mut scope);
            transactions.all[index].has_records = true;
            transactions.all[index].unmarked.extend((is_possible && ADDS_PARTITIONS <= version).then_some(place));
            index
        });
        let append_time = self.topics.stamps_append_time(place).then(|| self.clock.saturating_add_unsigned(self.tick));
        let log = &mut self.topics[place];
        let entry = log.append(Entry {
            bytes: if count == 0 { Bytes::new() } else { bytes },
            count,
            base: 0,
            evidence: if is_possible { Evidence::Likely } else { Evidence::Unlikely },
            request: self.requests,
            earliest: self.tick,
            latest: u64::MAX,
            is_answered: false,
            transaction,
            append_time,
        });
        log.sequences.extend(sequence.map(|sequence| (sequence, entry)));
        entry
    }

    fn change_transaction(&mut self, request: &Request, index: usize, arrival: &Arrival) {
        let (transactions, mut scope) = self.split();
        match request {
            Request::AddPartitionsToTxn(request) => {
                for topic in &request.v3_and_below_topics {
                    let places = topic.partitions.iter().map(|partition| scope.topics.place(&topic.name, *partition));
                    transactions.all[index].unmarked.extend(places);
                }
            }
            Request::TxnOffsetCommit(request) => {
                for topic in &request.topics {
                    let Some(known) = scope.topics.find(&topic.name) else { continue };
                    transactions.all[index].offsets.extend(topic.partitions.iter().map(|requested| Commit {
                        group: request.group_id.to_string(),
                        topic: TopicKey::Index(known),
                        partition: requested.partition_index,
                        request: arrival.request,
                        value: Some(offset(requested.committed_offset, requested.committed_metadata.as_ref())),
                    }));
                }
            }
            // EndTxn, or InitProducerId, which aborts.
            _ => transactions.end(index, &mut scope),
        }
    }

    fn change(&mut self, request: &Request, arrival: &Arrival) {
        let Model { topics, offsets, warnings, .. } = self;
        let commit = |group: &str, topic, partition, value| Commit {
            group: group.into(),
            topic,
            partition,
            request: arrival.request,
            value,
        };
        match request {
            Request::DeleteTopics(request) => {
                request.topic_names.iter().for_each(|name| topics.delete(name));
                for topic in &request.topics {
                    match &topic.name {
                        Some(name) => topics.delete(name),
                        None => warnings.push(format!(
                            "a client asked to delete the topic with id {}; its name is unknown, so it is kept",
                            topic.topic_id
                        )),
                    }
                }
            }
            Request::CreatePartitions(request) if !request.validate_only => {
                request.topics.iter().for_each(|topic| topics.grow(&topic.name, topic.count));
            }
            Request::AlterConfigs(request) if !request.validate_only => {
                for resource in &request.resources {
                    let Some(settings) = topics.settings_of(resource.resource_type, &resource.resource_name) else {
                        continue;
                    };
                    *settings = resource
                        .configs
                        .iter()
                        .filter_map(|one| Some((one.name.to_string(), one.value.as_ref()?.to_string())))
                        .collect();
                }
            }
            Request::IncrementalAlterConfigs(request) if !request.validate_only => {
                for resource in &request.resources {
                    let Some(settings) = topics.settings_of(resource.resource_type, &resource.resource_name) else {
                        continue;
                    };
                    resource.configs.iter().for_each(|change| topics::alter(settings, change));
                }
            }
            Request::AlterPartitionReassignments(request) => {
                for topic in &request.topics {
                    let targets = topic.partitions.iter().filter_map(|partition| partition.replicas.as_ref());
                    targets.for_each(|replicas| topics.reassign(&topic.name, replicas.len()));
                }
            }
            Request::DeleteRecords(request) => {
                for (topic, requested) in
                    request.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |one| (topic, one)))
                {
                    let place = topics.place(&topic.name, requested.partition_index);
                    let log = &mut topics[place];
                    // -1 stands for the high watermark: the end of what was acknowledged by then.
                    let committed =
                        || log.present().rfind(|entry| entry.earliest < arrival.tick && entry.latest != u64::MAX);
                    let below = if requested.offset == -1 {
                        committed().map_or(0, |entry| entry.base + entry.count)
                    } else {
                        requested.offset
                    };
                    if below <= log.end {
                        log.start = log.start.max(below);
                    }
                }
            }
            Request::OffsetCommit(request) => {
                for (topic, requested) in
                    request.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |one| (topic, one)))
                {
                    offsets.observe(topic.topic_id, requested.partition_index, requested.committed_offset, topics);
                    let by_id = (!topic.topic_id.is_nil()).then_some(TopicKey::Id(topic.topic_id));
                    let Some(key) = by_id.or_else(|| topics.find(&topic.name).map(TopicKey::Index)) else { continue };
                    let value = offset(requested.committed_offset, requested.committed_metadata.as_ref());
                    offsets.commit(commit(&request.group_id, key, requested.partition_index, Some(value)));
                }
            }
            Request::OffsetDelete(request) => {
                for (topic, requested) in
                    request.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |one| (topic, one)))
                {
                    let Some(known) = topics.find(&topic.name) else { continue };
                    offsets.commit(commit(&request.group_id, TopicKey::Index(known), requested.partition_index, None));
                }
            }
            Request::DeleteGroups(request) => request.groups_names.iter().for_each(|group| offsets.delete_group(group)),
            _ => {}
        }
    }
}

fn offset(offset: i64, metadata: Option<&StrBytes>) -> (i64, String) {
    (offset, metadata.map(ToString::to_string).unwrap_or_default())
}
