//! Produce: appends a producer's batches to the partitions that this broker leads.

mod times;
mod validation;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future;
use host::{Elapsed, Host, buggify, timeout};
use model::{BatchHeader, Bug, Event, KeySent, Offset, PartitionId, ProducerStamp, SequenceError, Timestamp, TopicId};
use protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use protocol::messages::{ApiKey, ProduceRequest, ProduceResponse, TopicName, string, topic_name};
use protocol::{ErrorCode, NO_ERROR};
use roles::group::Name;
use roles::replica::{Acks, Refusal};
use roles::transaction::Writer;

use self::validation::{keys_of, pack, validate};
use crate::api::older_codes::code_for_version;
use crate::api::transactions::{ClientSupport, verify_partition};
use crate::api::{EagerHandler, Handled, RequestContext, Services};
use crate::coordinator::is_internal;
use crate::replication::errors::{error_code, refusal_code};
use crate::replication::partition::{Partition, PendingAppend as PendingAcks, Transaction};

/// One partition of the request, appended or refused.
struct PartitionOutcome {
    index: i32,
    accepted: Result<Accepted, Refused>,
}

/// The parameters that all partitions of a request share.
#[derive(Clone)]
struct ProduceParams {
    acks: Acks,
    /// `transactional.id`, if there is one.
    transactional_id: Option<Name>,
    transactions: ClientSupport,
}

type Deferred = Pin<Box<dyn Future<Output = Result<Appended, Refused>> + Send>>;

/// Records that have been appended to the leader's log, or are queued for it.
enum Accepted {
    Now(Appended),
    /// The transaction coordinator must verify the partition first.
    Deferred(Deferred),
}

struct Appended {
    pending_acks: PendingAcks,
    /// Set if the topic uses `LogAppendTime`.
    append_time: Option<Timestamp>,
    /// The log start offset.
    log_start: Offset,
}

struct Refused {
    code: i16,
    message: Option<String>,
}

impl Refused {
    fn new(error: ErrorCode, message: impl Into<String>) -> Refused {
        Refused { code: error.code(), message: Some(message.into()) }
    }
}

impl EagerHandler for ProduceRequest {
    fn start<H: Host>(context: RequestContext<H>, request: Self) -> Handled<Self> {
        let (services, version) = (&context.services, context.version);
        let acks = match request.acks {
            0 => Some(Acks::None),
            1 => Some(Acks::Leader),
            -1 => Some(Acks::All),
            _ => None,
        };
        let params = acks.map(|acks| ProduceParams {
            acks,
            transactional_id: request.transactional_id.as_ref().map(|id| id.as_str().into()),
            transactions: ClientSupport::of_produce(version),
        });
        let outcomes: Vec<(TopicName, Vec<PartitionOutcome>)> =
            request.topic_data.into_iter().map(|topic| append_topic(services, topic, params.as_ref())).collect();
        if acks == Some(Acks::None) {
            let refused =
                outcomes.iter().flat_map(|(_, outcomes)| outcomes).find_map(|outcome| outcome.accepted.as_ref().err());
            if let Some(Refused { code, message }) = refused {
                model::reached!("a producer that wants no answer was refused, and its connection closed");
                tracing::debug!(code, error = message, "Produce with acks=0 failed; closing the connection");
                return Handled::close();
            }
            return Handled::no_response();
        }
        let mut wait_max = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
        if buggify!(services.host, "a produce request was given hardly any time", 0.02) {
            wait_max = wait_max.min(Duration::from_millis(1));
        }
        let host = services.host.clone();
        Handled::later(async move {
            let deadline = host.now() + wait_max;
            let mut topics = Vec::with_capacity(outcomes.len());
            for (name, outcomes) in outcomes {
                let waits = outcomes.into_iter().map(|outcome| {
                    let rest = deadline.since(host.now());
                    wait_for_acks(&host, outcome, rest)
                });
                let mut partitions = future::join_all(waits).await;
                for partition in &mut partitions {
                    partition.error_code = code_for_version(ApiKey::Produce, version, partition.error_code);
                }
                topics.push(TopicProduceResponse::default().with_name(name).with_partition_responses(partitions));
            }
            ProduceResponse::default().with_responses(topics)
        })
    }
}

fn append_topic<H: Host>(
    services: &Arc<Services<H>>,
    topic: TopicProduceData,
    params: Option<&ProduceParams>,
) -> (TopicName, Vec<PartitionOutcome>) {
    let id = services.cluster.applied.borrow().topic_ids.get(topic.name.as_str()).copied();
    let append = |data: PartitionProduceData| {
        let accepted = match (params, id) {
            (None, _) => Err(Refused::new(ErrorCode::InvalidRequiredAcks, "acks must be 0, 1 or -1")),
            (Some(params), id) => append(services, &topic.name, id, data.index, data.records, params),
        };
        PartitionOutcome { index: data.index, accepted }
    };
    let outcomes = topic.partition_data.into_iter().map(append).collect();
    // Copied: the name is a slice of the request, and would keep its records in memory until the response is sent.
    (topic_name(&topic.name), outcomes)
}

fn append<H: Host>(
    services: &Arc<Services<H>>,
    name: &str,
    topic: Option<TopicId>,
    index: i32,
    records: Option<Bytes>,
    params: &ProduceParams,
) -> Result<Accepted, Refused> {
    if is_internal(name) {
        return Err(Refused::new(ErrorCode::InvalidTopicException, format!("Cannot append to internal topic {name}")));
    }
    let id = topic.map(|topic| PartitionId { topic, index });
    let partition =
        services.replicas.local_partition(id).map_err(|code| Refused { code: code.code(), message: None })?;
    if buggify!(services.host, "a leader denied that it leads", 0.02) {
        return Err(Refused { code: ErrorCode::NotLeaderOrFollower.code(), message: None });
    }
    let records = records.unwrap_or_default();
    let mut settings = partition.settings();
    if services.host.planted().has(Bug::CompressionSettingIgnored) {
        settings.recompression = None;
    }
    let stamp = validate(&records, settings.batch_bytes_max)?;
    if let Some(stamp) = &stamp
        && services.memory.producers.refuses_unknown(stamp.first_sequence)
        && !partition.knows_producer(stamp.id)
    {
        // Clients retry after this error, and it tells them that nothing was written.
        let message =
            "the broker has no memory for another producer; raise memory.budget.bytes, or wait until others expire";
        return Err(Refused::new(ErrorCode::NotEnoughReplicas, message));
    }
    let is_transactional = BatchHeader::parse(&records).is_ok_and(|header| header.is_transactional());
    let now = services.host.wall_clock();
    let append_time = settings.stamps_append_time.then_some(now);
    let times = append_time.is_none().then(|| times::Limits::new(&settings, now));
    let records = pack(records, settings, times, |sent, crc| {
        services.host.witness(Event::BatchRecompressed { partition: partition.id, sent, crc });
    })?;
    let keys = if settings.log.cleanup_policy.compacts() { keys_of(&records)? } else { Vec::new() };
    let append = Append { services: services.clone(), partition, records, stamp, acks: params.acks, append_time, keys };
    let (Some(stamp), true) = (stamp, is_transactional) else {
        return append.now(Transaction::None).map(Accepted::Now);
    };
    let id = params.transactional_id.clone().ok_or_else(|| {
        let message = "the request has a transactional batch but no transactional id";
        Refused::new(ErrorCode::TransactionalIdAuthorizationFailed, message)
    })?;
    if params.acks == Acks::None {
        return Err(Refused::new(ErrorCode::InvalidRequiredAcks, "a transactional producer must wait for responses"));
    }
    let key = (append.partition.id, stamp.id);
    let transaction = append.partition.transaction_of(&stamp);
    if !transaction.needs_verification() && services.append_order.is_free(key) {
        return append.now(transaction).map(Accepted::Now);
    }
    let writer = Writer { id, producer: stamp.id, epoch: stamp.epoch };
    let (partition, support, mut permit) =
        ((Name::from(name), index), params.transactions, services.append_order.take(key));
    Ok(Accepted::Deferred(Box::pin(async move {
        permit.ready().await;
        let mut transaction = append.partition.transaction_of(&stamp);
        if !append.services.host.planted().has(Bug::UnverifiedTransaction) {
            let verified = verify_partition(&append.services, &writer, partition, transaction, support).await;
            transaction = verified.map_err(|code| Refused {
                code,
                message: Some("Partition was not added to the transaction.".into()),
            })?;
        }
        append.now(transaction)
    })))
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
        let pending_acks =
            partition.produce(&records, stamp, transaction, acks, append_time, &keys).map_err(|error| {
                services.replicas.handle_error(partition.id, &error);
                Refused { code: error_code(&error), message: Some(error.to_string()) }
            })?;
        Ok(Appended { pending_acks, append_time, log_start: partition.log_start() })
    }
}

async fn wait_for_acks<H: Host>(host: &H, outcome: PartitionOutcome, wait_max: Duration) -> PartitionProduceResponse {
    let mut response = PartitionProduceResponse::default().with_index(outcome.index).with_base_offset(-1);
    let appended = match outcome.accepted {
        Ok(Accepted::Now(appended)) => Ok(appended),
        Ok(Accepted::Deferred(later)) => later.await,
        Err(refused) => Err(refused),
    };
    let refused = match appended {
        Ok(Appended { pending_acks, append_time, log_start }) => match timeout(host, wait_max, pending_acks).await {
            Ok(Ok(Ok(Offset(base)))) => {
                return response
                    .with_base_offset(base)
                    .with_log_append_time_ms(append_time.map_or(-1, |time| time.0))
                    .with_log_start_offset(log_start.0)
                    .with_error_code(NO_ERROR);
            }
            Ok(Ok(Err(refusal))) => {
                if let Refusal::OutOfSequence(SequenceError::UnknownProducer { log_start, .. }) = refusal {
                    // From this the Java client sees that its records were deleted, and continues with a new epoch.
                    response.log_start_offset = log_start.0;
                }
                Refused { code: refusal_code(refusal), message: Some(refusal.to_string()) }
            }
            // The partition dropped the sender: the node is stopping.
            Ok(Err(_)) => Refused { code: refusal_code(Refusal::NotLeaderOrFollower), message: None },
            Err(Elapsed) => {
                model::reached!("a produce request's time was up before its records were committed");
                Refused::new(ErrorCode::RequestTimedOut, "not every in-sync replica has the batch yet")
            }
        },
        Err(refused) => refused,
    };
    response.with_error_code(refused.code).with_error_message(refused.message.as_deref().map(string))
}
