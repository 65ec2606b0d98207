//! Produce: appends a producer's batches to the partitions that this broker leads.

mod framing;
mod record_checks;
mod response;
mod transactional;
mod validation;

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use host::{Host, buggify};
use model::{BatchHeader, Bug, Event, KeySent, Offset, PartitionId, ProducerId, ProducerStamp, Timestamp, TopicId};
use protocol::ErrorCode;
use protocol::messages::produce_request::PartitionProduceData;
use protocol::messages::produce_response::BatchIndexAndErrorMessage;
use protocol::messages::{ProduceRequest, TopicName, Uuid, topic_id, topic_name};
use roles::group::Name;
use roles::replica::Acks;
use roles::transaction::Writer;

use self::validation::{Validated, validate};
use super::repeats::merge_repeats;
use crate::api::{EagerHandler, Handled, RequestContext, Services, Session};
use crate::coordinator::is_internal;
use crate::replication::errors::error_code;
use crate::replication::leadership::Leadership;
use crate::replication::partition::{Partition, PartitionError, PendingAppend as PendingAcks, Transaction};

/// First version that identifies topics by id.
pub(in crate::api) const TOPIC_IDS_SINCE: i16 = 13;

/// One topic of the request. Depending on the version, it has either a name or an id.
struct TopicOutcome {
    name: TopicName,
    wire_id: Uuid,
    /// `None` if the topic is unknown.
    id: Option<TopicId>,
    partitions: Vec<PartitionOutcome>,
}

/// One partition of the request, appended or refused.
struct PartitionOutcome {
    index: i32,
    accepted: Result<Accepted, Refused>,
}

/// The parameters that all partitions of a request share.
struct ProduceParams {
    version: i16,
    /// `None` if the value is invalid.
    acks: Option<Acks>,
    /// `transactional.id`, if there is one.
    transactional_id: Option<Name>,
    /// An error of the whole request.
    refused: Option<Refused>,
}

type Deferred = Pin<Box<dyn Future<Output = Result<Appended, Refused>> + Send>>;

/// Records that have been appended to the leader's log, or are queued for it.
enum Accepted {
    Now(Appended),
    /// The transaction coordinator must verify the partition first.
    Deferred(Deferred),
}

struct Appended {
    id: PartitionId,
    acks: Acks,
    pending_acks: PendingAcks,
    /// Set if the topic uses `LogAppendTime`, or the batch is a duplicate.
    append_time: Option<Timestamp>,
    /// The log start offset.
    log_start: Offset,
}

#[derive(Clone)]
struct Refused {
    code: i16,
    message: Option<String>,
    /// The records that made the batch fail.
    record_errors: Vec<BatchIndexAndErrorMessage>,
    log_start: Option<Offset>,
    /// Set if the error may be sent only after this leadership is confirmed.
    decided_in: Option<Box<Leadership>>,
}

impl Refused {
    fn new(error: ErrorCode, message: impl Into<String>) -> Refused {
        Refused::with_code(error.code(), message)
    }

    fn with_code(code: i16, message: impl Into<String>) -> Refused {
        Refused { code, message: Some(message.into()), record_errors: Vec::new(), log_start: None, decided_in: None }
    }

    /// Adds the log start offset to the errors that have it in Kafka. From it the Java client sees whether its records
    /// were deleted.
    fn in_log(self, log_start: Offset) -> Refused {
        use ErrorCode::{CorruptMessage, KafkaStorageError, MessageTooLarge, NotLeaderOrFollower, RecordListTooLarge};
        let without = [CorruptMessage, KafkaStorageError, MessageTooLarge, NotLeaderOrFollower, RecordListTooLarge];
        Refused { log_start: without.iter().all(|error| error.code() != self.code).then_some(log_start), ..self }
    }

    /// Marks the errors that clients do not retry and that depend on the log or the topic's settings. A deposed leader
    /// may lack a marker or a new setting. With `acks=1` a producer takes the word of such a leader in any case.
    fn by_leader<H: Host>(self, partition: &Partition<H>, acks: Acks) -> Refused {
        use ErrorCode::{InvalidRecord, InvalidTimestamp, InvalidTxnState, MessageTooLarge, RecordListTooLarge};
        let may_be_stale = [InvalidRecord, InvalidTimestamp, InvalidTxnState, MessageTooLarge, RecordListTooLarge];
        if acks != Acks::All || may_be_stale.iter().all(|error| error.code() != self.code) {
            return self;
        }
        match partition.leads() {
            Some(epoch) => Refused { decided_in: Some(Box::new((partition.id, epoch))), ..self },
            None => ErrorCode::NotLeaderOrFollower.into(),
        }
    }
}

impl From<ErrorCode> for Refused {
    fn from(error: ErrorCode) -> Refused {
        Refused { code: error.code(), message: None, record_errors: Vec::new(), log_start: None, decided_in: None }
    }
}

impl From<PartitionError> for Refused {
    fn from(error: PartitionError) -> Refused {
        Refused::with_code(error_code(&error), error.to_string())
    }
}

impl EagerHandler for ProduceRequest {
    fn start<H: Host>(context: RequestContext<H>, request: Self) -> Handled<Self> {
        let RequestContext { services, session, version, .. } = context;
        let params = ProduceParams {
            version,
            acks: match request.acks {
                0 => Some(Acks::None),
                1 => Some(Acks::Leader),
                -1 => Some(Acks::All),
                _ => None,
            },
            transactional_id: request.transactional_id.as_ref().map(|id| id.as_str().into()),
            refused: framing::check_request(&request).err(),
        };
        let topics = request.topic_data.into_iter().map(|topic| ((topic.name, topic.topic_id), topic.partition_data));
        let topics = merge_repeats(topics, |data| data.index, std::mem::swap).into_iter();
        let topics: Vec<TopicOutcome> = topics
            .map(|((name, id), partitions)| append_topic(&services, &session, &name, id, partitions, &params))
            .collect();
        if params.acks != Some(Acks::None) {
            return Handled::later(response::respond(services, session, version, request.timeout_ms, topics));
        }
        match topics.iter().flat_map(|topic| &topic.partitions).find_map(|outcome| outcome.accepted.as_ref().err()) {
            Some(Refused { code, message, .. }) => {
                model::reached!("a producer that wants no answer was refused, and its connection closed");
                tracing::debug!(code, error = message, "Produce with acks=0 failed; closing the connection");
                Handled::close()
            }
            None => Handled::no_response(),
        }
    }
}

fn append_topic<H: Host>(
    services: &Arc<Services<H>>,
    session: &Session,
    name: &str,
    wire_id: Uuid,
    partitions: Vec<PartitionProduceData>,
    params: &ProduceParams,
) -> TopicOutcome {
    let image = services.cluster.image();
    let (topic, unknown) = if params.version < TOPIC_IDS_SINCE {
        (image.topic_by_name(name), ErrorCode::UnknownTopicOrPartition)
    } else {
        (image.topics.get(&topic_id(wire_id)), ErrorCode::UnknownTopicId)
    };
    let accept = |index: i32, records: Bytes| {
        if let Some(refused) = &params.refused {
            return Err(refused.clone());
        }
        let name = topic.map_or(name, |topic| &topic.name);
        if is_internal(name) {
            framing::only_batch(records, params.version)?;
            let message = format!("Cannot append to internal topic {name}");
            return Err(Refused::new(ErrorCode::InvalidTopicException, message));
        }
        let topic = topic.ok_or_else(|| services.cluster.unknown(&image, unknown))?;
        let partition = services.replicas.local_partition_in(&image, PartitionId { topic: topic.id, index })?;
        if !services.replicas.is_responsive(&partition) {
            return Err(ErrorCode::KafkaStorageError.into());
        }
        if partition.is_too_far_ahead() {
            model::reached!("a producer waited for the followers to catch up");
            *session.awaited_partition.lock() = Some(partition.id);
        }
        append(services, name, partition, framing::only_batch(records, params.version)?, params)
    };
    let outcome = |data: PartitionProduceData| PartitionOutcome {
        index: data.index,
        accepted: accept(data.index, data.records.unwrap_or_default()),
    };
    let partitions = partitions.into_iter().map(outcome).collect();
    // The name is copied: as a slice of the request it would keep the records in memory until the response is sent.
    TopicOutcome { name: topic_name(name), wire_id, id: topic.map(|topic| topic.id), partitions }
}

fn append<H: Host>(
    services: &Arc<Services<H>>,
    name: &str,
    partition: Arc<Partition<H>>,
    batch: Bytes,
    params: &ProduceParams,
) -> Result<Accepted, Refused> {
    if buggify!(services.host, "a leader denied that it leads", 0.02) {
        return Err(ErrorCode::NotLeaderOrFollower.into());
    }
    let header = BatchHeader::parse(&batch).ok();
    if let Some(stamp) = header.and_then(|header| header.stamp())
        && services.memory.producers.refuses_unknown(stamp.first_sequence)
        && !partition.knows_producer(stamp.id)
    {
        // Clients retry after this error, and it tells them that nothing was written.
        let message = "no memory for another producer; raise memory.state.budget.bytes, or wait until others expire";
        return Err(Refused::new(ErrorCode::NotEnoughReplicas, message));
    }
    let acks = params.acks;
    let append = acks
        .ok_or_else(|| Refused::new(ErrorCode::InvalidRequiredAcks, "acks must be 0, 1 or -1"))
        .and_then(|acks| prepare(services, &partition, batch, acks));
    // A transactional batch without a transactional id has failed the whole request.
    match (header.filter(|header| header.is_transactional() && 0 <= header.producer_id), &params.transactional_id) {
        (Some(header), Some(id)) => {
            let writer =
                Writer { id: id.clone(), producer: ProducerId(header.producer_id), epoch: header.producer_epoch };
            let sequence = header.base_sequence;
            let batch = transactional::Batch { writer, sequence, topic: name.into(), partition, acks, append };
            batch.append(services, params.version)
        }
        _ => append?.now(Transaction::None).map(Accepted::Now),
    }
}

fn prepare<H: Host>(
    services: &Arc<Services<H>>,
    partition: &Arc<Partition<H>>,
    batch: Bytes,
    acks: Acks,
) -> Result<Append<H>, Refused> {
    let mut settings = partition.settings();
    if services.host.planted().has(Bug::CompressionSettingIgnored) {
        settings.recompression = None;
    }
    let now = services.host.wall_clock();
    let Validated { sent, batch: mut records, keys, mut rewritten_crc } =
        validate(batch, &settings, now).map_err(|refused| {
            // Only the leader's settings and clock may fail a batch for good.
            let refused =
                partition.admit(acks).map_or_else(|refusal| PartitionError::from(refusal).into(), |()| refused);
            refused.in_log(partition.log_start()).by_leader(partition, acks)
        })?;
    if rewritten_crc.is_some() && services.host.planted().has(Bug::RecompressionStampsTime) {
        let mut stamped = records.to_vec();
        model::patch_append_time(&mut stamped, now);
        (rewritten_crc, records) = (Some(model::batch_checksum(&stamped)), stamped.into());
    }
    if let Some(crc) = rewritten_crc {
        services.host.witness(Event::BatchRecompressed { partition: partition.id, sent: sent.crc, crc });
    }
    let (stamp, append_time) = (sent.stamp(), settings.stamps_append_time.then_some(now));
    Ok(Append { services: services.clone(), partition: partition.clone(), records, stamp, acks, append_time, keys })
}

/// A validated batch that is ready to be appended.
struct Append<H: Host> {
    services: Arc<Services<H>>,
    partition: Arc<Partition<H>>,
    records: Bytes,
    stamp: Option<ProducerStamp>,
    acks: Acks,
    append_time: Option<Timestamp>,
    keys: Vec<KeySent>,
}

impl<H: Host> Append<H> {
    fn now(self, transaction: Transaction) -> Result<Appended, Refused> {
        let Append { services, partition, records, stamp, acks, append_time, keys } = self;
        let produced = partition.produce(&records, stamp, transaction, acks, append_time, &keys);
        let log_start = partition.log_start();
        let (pending_acks, append_time) = produced.map_err(|error| {
            services.replicas.handle_error(partition.id, &error);
            Refused::from(error).in_log(log_start).by_leader(&partition, acks)
        })?;
        Ok(Appended { id: partition.id, acks, pending_acks, append_time, log_start })
    }
}
