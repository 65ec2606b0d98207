//! A producer: records in, batches out, one result for each record.
//!
//! ```text
//! send ─> Sender (one task) ─ a batch for each partition, by leader ─> Connection (a task for each broker) ─> broker
//!   ^                                                                        │
//!   └───────────── Sent, or why not ────── Sender <── outcome of each batch ─┘
//! ```
//! An idempotent producer assigns sequence numbers, so brokers write each batch once and in order. Otherwise a retry
//! after an unknown outcome may write a duplicate.

mod announced;
mod batch;
mod buffer;
mod connection;
mod queues;
mod sender;
mod sequences;
mod transactions;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use host::{Host, OnSendError, SentRecord, Task};
use model::{Offset, Time, Timestamp};
use protocol::ErrorCode;
use protocol::records::{Compression, Record, RecordHeader, record_size};
use thiserror::Error;
use tokio::sync::{mpsc, oneshot};

use crate::{CallError, ClientConfig, ClientError, Cluster, TopicPartition};
pub use batch::EncodedBatch;
use batch::{Batch, OnRetry, Reply};
use buffer::Buffer;
use sender::{Command, Sender, Submitted};
use sequences::Identity;
pub use transactions::{TransactionError, TransactionVersion, TransactionalProducer};

/// When a record counts as written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acks {
    /// `acks=0`: as soon as it is sent. There is no response, and so no offset.
    None,
    /// `acks=1`: once the leader has it.
    Leader,
    /// `acks=all`: once every in-sync replica has it.
    All,
}

/// How a producer batches and retries. Names are those of Kafka's producer configuration.
#[derive(Clone, Debug)]
pub struct ProducerConfig {
    /// Bootstrap servers, timeouts and security.
    pub client: ClientConfig,
    /// `acks`
    pub acks: Acks,
    /// `linger.ms`: how long a batch waits for more records.
    pub linger: Duration,
    /// `batch.size`: a batch of this size stops lingering.
    pub batch_bytes: usize,
    /// `max.request.size`: a larger record is rejected, and batches share a request only up to this size.
    pub request_bytes_max: usize,
    /// `buffer.memory`: the limit for bytes of unacknowledged records.
    pub buffer_bytes_max: usize,
    /// `compression.type`
    pub compression: Compression,
    /// `delivery.timeout.ms`: a record that was not written by then fails.
    pub delivery_timeout: Duration,
    /// `retries`: whether a batch is sent again after an attempt that failed. Waiting for a leader is no attempt.
    pub retries: bool,
    /// `enable.idempotence`: batches are written once and in order. Needs `acks=all` and retries, and is off without
    /// them.
    pub idempotent: bool,
    /// `max.in.flight.requests.per.connection`
    pub in_flight_max: usize,
    /// Maximum batches in flight per partition, without idempotence. One preserves order across retries; more help on
    /// high-latency links, but retries can reorder them. An idempotent producer uses as many as brokers can
    /// deduplicate, and preserves order.
    pub in_flight_per_partition_max: usize,
}

impl ProducerConfig {
    /// Defaults: idempotent, `acks=all`, no compression, 5 ms linger, and a delivery timeout of 2 minutes.
    pub fn new(client: ClientConfig) -> ProducerConfig {
        ProducerConfig {
            client,
            acks: Acks::All,
            linger: Duration::from_millis(5),
            batch_bytes: 16 << 10,
            request_bytes_max: 1 << 20,
            buffer_bytes_max: 32 << 20,
            compression: Compression::None,
            delivery_timeout: Duration::from_secs(120),
            retries: true,
            idempotent: true,
            in_flight_max: 5,
            in_flight_per_partition_max: 1,
        }
    }

    fn is_idempotent(&self) -> bool {
        self.idempotent && self.acks == Acks::All && self.retries
    }

    fn in_flight_per_partition(&self) -> usize {
        if self.is_idempotent() { model::PRODUCER_BATCHES_KEPT } else { self.in_flight_per_partition_max }
    }
}

/// What to write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// Selects the partition unless one is given. Compaction keeps the last record of each key.
    pub key: Option<Bytes>,
    /// `None` is a tombstone, which deletes the key from a compacted topic.
    pub value: Option<Bytes>,
    /// Kept in order; names may repeat.
    pub headers: Vec<RecordHeader>,
    /// None takes the wall clock.
    pub timestamp: Option<Timestamp>,
}

impl Message {
    /// A message with this value, and no key or headers.
    pub fn new(value: impl Into<Bytes>) -> Message {
        Message { value: Some(value.into()), ..Message::default() }
    }

    /// Sets the key.
    pub fn with_key(self, key: impl Into<Bytes>) -> Message {
        Message { key: Some(key.into()), ..self }
    }
}

/// Where a record was written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sent {
    /// The partition that was given, or that the producer chose.
    pub partition: i32,
    /// None with [`Acks::None`].
    pub offset: Option<Offset>,
}

/// Why a send failed, and whether the record may still be in the log.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SendError {
    /// It certainly was not written and never will be.
    #[error("not written: {0}")]
    NotWritten(Reason),
    /// It may have been written, or may still be.
    #[error("possibly written: {0}")]
    InDoubt(Reason),
}

/// The cause of a [`SendError`].
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Reason {
    /// The broker responded with this error code.
    #[error("the broker rejected the batch: {0}")]
    Refused(ErrorCode),
    /// A request got no valid response.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The Produce response had no result for the partition.
    #[error("the Produce response has no result for the batch")]
    Missing,
    /// No leader was reachable within the delivery timeout. Check that the topic exists.
    #[error("timed out waiting for a reachable partition leader")]
    NoLeader,
    /// The topic has no partition with this number.
    #[error("the topic has no partition {0}")]
    NoPartition(i32),
    /// InitProducerId failed, which an idempotent producer needs before its first batch.
    #[error("cannot get a producer id for idempotent writes: {0}")]
    NoProducerId(ClientError),
    /// This size in bytes exceeds [`ProducerConfig::request_bytes_max`].
    #[error("the record has {0} bytes, which exceeds the maximum request size")]
    TooLarge(usize),
    /// [`ProducerConfig::buffer_bytes_max`] is reached. Wait for earlier sends, then send again.
    #[error("the producer's buffer is full")]
    BufferFull,
    /// The producer was dropped, or can send no more.
    #[error("the producer is closed")]
    Closed,
}

/// The transactional context of a producer.
#[derive(Clone)]
struct InTransactions {
    discovered: crate::group::Discovered,
    id: Arc<str>,
    version: TransactionVersion,
    fatal: transactions::Fatal,
}

/// Writes records. Its tasks end when it is dropped, and what was not written by then is in doubt.
pub struct Producer<H: Host> {
    host: H,
    commands: mpsc::UnboundedSender<Command>,
    buffer: Arc<Buffer>,
    buffer_bytes_max: usize,
    request_bytes_max: usize,
    delivery_timeout: Duration,
    _sender: Task,
}

impl<H: Host> Producer<H> {
    /// Does not contact the cluster before the first record.
    pub fn new(host: H, config: ProducerConfig) -> Producer<H> {
        Producer::begin(host, config, None, None)
    }

    /// For the simulator: it behaves as Kafka's Java producer does with this value of `retries`.
    #[doc(hidden)]
    pub fn like_java(host: H, config: ProducerConfig, retries: u32) -> Producer<H> {
        Producer::begin(host, ProducerConfig { retries: true, ..config }, None, Some(retries))
    }

    /// A transactional producer. It sends nothing until it has an id and epoch, and nothing more with them after a
    /// failed write.
    fn in_transactions(host: H, config: ProducerConfig, transactions: InTransactions) -> Producer<H> {
        let config = ProducerConfig { acks: Acks::All, retries: true, idempotent: true, ..config };
        Producer::begin(host, config, Some(transactions), None)
    }

    fn begin(
        host: H,
        config: ProducerConfig,
        transactions: Option<InTransactions>,
        java_retries: Option<u32>,
    ) -> Producer<H> {
        let (commands, received) = mpsc::unbounded_channel();
        let buffer = Arc::new(Buffer::default());
        let version = transactions.as_ref().map(|transactions| transactions.version).unwrap_or_default();
        let cluster = Cluster::with_transactions(host.clone(), config.client.clone(), version);
        let (buffer_bytes_max, request_bytes_max) = (config.buffer_bytes_max, config.request_bytes_max);
        let delivery_timeout = config.delivery_timeout;
        let mut sender = Sender::new(cluster, config, transactions, Arc::clone(&buffer));
        if let Some(retries) = java_retries {
            sender.imitate_java(retries);
        }
        let task = host::spawn(&host, sender.run(received));
        Producer { host, commands, buffer, buffer_bytes_max, request_bytes_max, delivery_timeout, _sender: task }
    }

    /// Queues a record at once, in call order, and returns a future of its result. Without a partition, the key selects
    /// one, as in Java; without a key, successive batches go to successive partitions (KIP-480).
    ///
    /// # Cancel safety
    /// Dropping the future discards only the result. The record is still sent, so sending it again writes a duplicate.
    pub fn send(
        &self,
        topic: &Arc<str>,
        partition: Option<i32>,
        message: Message,
    ) -> impl Future<Output = Result<Sent, SendError>> + Send + 'static + use<H> {
        self.send_observed(topic, partition, message, None)
    }

    /// The same for the simulator, which records every retry.
    #[doc(hidden)]
    pub fn send_observed(
        &self,
        topic: &Arc<str>,
        partition: Option<i32>,
        message: Message,
        on_retry: Option<OnRetry>,
    ) -> impl Future<Output = Result<Sent, SendError>> + Send + 'static + use<H> {
        let Message { key, value, headers, timestamp } = message;
        let record = Record { timestamp: timestamp.unwrap_or_else(|| self.host.wall_clock()), key, value, headers };
        let (timestamp, key, value) = (record.timestamp, record.key.as_ref(), record.value.as_ref());
        let on_error = self.host.witness_send(SentRecord { topic, timestamp, key, value });
        let (topic, size) = (Arc::clone(topic), record_size(&record));
        self.submit(size, on_error, move |deadline, reply| {
            Command::Submit(Submitted { topic, partition, record, size, deadline, reply: Reply { on_retry, ..reply } })
        })
    }

    /// Queues a whole batch, which costs much less than its records do, and returns a future of its first record's
    /// result. Batches keep their order, but may overtake records of [`Producer::send`].
    pub fn send_batch(
        &self,
        partition: TopicPartition,
        batch: EncodedBatch,
    ) -> impl Future<Output = Result<Sent, SendError>> + Send + 'static + use<H> {
        self.submit(batch.size(), None, move |deadline, reply| {
            Command::SubmitBatch(Box::new(Batch::new(partition, batch, vec![reply], deadline)))
        })
    }

    /// Continues an idempotent producer that has written before, with the next sequence number of each of its
    /// partitions. Call it before the first record.
    pub fn resume(&self, id: model::ProducerId, epoch: i16, next_sequences: Vec<(TopicPartition, i32)>) {
        let _ = self.commands.send(Command::Resume(Identity { id, epoch }, next_sequences));
    }

    /// Switches to this producer id and epoch, and restarts sequences at zero.
    fn go_on_as(&self, identity: Identity) {
        // An error means that the sender task has ended, so nothing more is written.
        let _ = self.commands.send(Command::GoOnAs(identity));
    }

    /// The next transaction begins, under the same identity.
    fn go_on(&self) {
        let _ = self.commands.send(Command::GoOn);
    }

    /// Queues `size` bytes. `command` gets their delivery deadline, and the sender for their result.
    fn submit<C: FnOnce(Time, Reply) -> Command>(
        &self,
        size: usize,
        on_error: Option<OnSendError>,
        command: C,
    ) -> impl Future<Output = Result<Sent, SendError>> + Send + 'static + use<H, C> {
        let (reply, answer) = oneshot::channel();
        let queued = self.reserve(size).and_then(|()| {
            let deadline = self.host.now() + self.delivery_timeout;
            self.commands.send(command(deadline, reply.into())).map_err(|_| Reason::Closed)
        });
        let refused = queued.inspect_err(|_| self.buffer.note_failure()).err();
        async move {
            let result = match refused {
                Some(reason) => Err(SendError::NotWritten(reason)),
                None => answer.await.unwrap_or(Err(SendError::InDoubt(Reason::Closed))),
            };
            if let (Err(_), Some(on_error)) = (&result, on_error) {
                on_error();
            }
            result
        }
    }

    fn reserve(&self, size: usize) -> Result<(), Reason> {
        if size > self.request_bytes_max {
            return Err(Reason::TooLarge(size));
        }
        if self.buffer.bytes() + size > self.buffer_bytes_max {
            return Err(Reason::BufferFull);
        }
        self.buffer.add(size);
        Ok(())
    }

    /// Sends lingering batches at once, and waits until every queued record has a result.
    pub async fn flush(&self) {
        let (reply, done) = oneshot::channel();
        if self.commands.send(Command::Flush(reply)).is_ok() {
            // An error means that the sender task has ended, so no record is pending.
            let _ = done.await;
        }
    }
}
