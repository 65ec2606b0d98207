//! A producer whose records and committed offsets count together, or not at all (KIP-98, KIP-890).
//!
//! ```text
//! begin ─▶ send, send_offsets … ─▶ commit or abort ─▶ send …      each transaction begins with the first record after the one before
//! ```
//! Each transaction has an epoch of its own, so that nothing late falls into the next one. [`TransactionVersion::One`] is how it was before.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use host::Host;
use model::ProducerId;
use protocol::ErrorCode;
use protocol::messages::txn_offset_commit_request::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic};
use protocol::messages::{
    AddOffsetsToTxnRequest, EndTxnRequest, InitProducerIdRequest, RequestMessage, TxnOffsetCommitRequest,
    WireProducerId, group_id, string, topic_name, transactional_id,
};
use thiserror::Error;

use super::sequences::Identity;
use super::{InTransactions, Message, Producer, ProducerConfig, SendError, Sent};
use crate::group::{Coordinator, by_topic};
use crate::{ClientError, Cluster, GroupOffset, TopicPartition};

/// Why a transaction did not end as it was to.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum TransactionError {
    /// Nothing else can be done with it.
    #[error("a record of the transaction was not written: abort the transaction")]
    MustAbort,
    #[error("the producer is fenced: a newer producer has the same transactional id")]
    Fenced,
    /// Nobody knows yet what becomes of it: ask again, or begin anew.
    #[error(transparent)]
    Client(#[from] ClientError),
}

/// How producer and coordinator keep transactions apart: Kafka's `transaction.version`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TransactionVersion {
    /// All have one epoch, and the coordinator is told first which partitions each has. So do clients before Kafka 4.
    One,
    /// Each has its own epoch, and leaders tell the coordinator (KIP-890).
    #[default]
    Two,
}

/// Writes in transactions.
pub struct TransactionalProducer<H: Host> {
    producer: Producer<H>,
    cluster: Cluster<H>,
    coordinator: Coordinator<H>,
    id: String,
    timeout: Duration,
    version: TransactionVersion,
    identity: Identity,
    /// Something that belongs to the transaction that is open was not written.
    has_failed: Arc<AtomicBool>,
    is_open: bool,
}

impl<H: Host> TransactionalProducer<H> {
    /// Begins under a transactional id. What was left open under it is aborted, and whoever wrote in that is fenced. The cluster aborts a
    /// transaction that is open for longer than `timeout`.
    ///
    /// # Errors
    /// The last one, once the operation's time is over or asking again cannot help.
    pub async fn begin(
        host: H,
        config: ProducerConfig,
        id: &str,
        timeout: Duration,
    ) -> Result<TransactionalProducer<H>, TransactionError> {
        TransactionalProducer::begin_with(host, config, id, timeout, TransactionVersion::default()).await
    }

    /// The same, for transactions of this version.
    ///
    /// # Errors
    /// As [`begin`](TransactionalProducer::begin).
    pub async fn begin_with(
        host: H,
        config: ProducerConfig,
        id: &str,
        timeout: Duration,
        version: TransactionVersion,
    ) -> Result<TransactionalProducer<H>, TransactionError> {
        let cluster = Cluster::with_transactions(host.clone(), config.client.clone(), version);
        let coordinator = Coordinator::of_transactions(cluster.clone(), id);
        let has_failed = Arc::new(AtomicBool::new(false));
        let transactions = InTransactions { id: id.into(), version, has_failed: has_failed.clone() };
        let producer = Producer::in_transactions(host, config, transactions);
        let (id, identity) = (id.to_owned(), Identity { id: ProducerId(-1), epoch: -1 });
        let mut begun = TransactionalProducer {
            producer,
            cluster,
            coordinator,
            id,
            timeout,
            version,
            identity,
            has_failed,
            is_open: false,
        };
        begun.introduce().await?;
        Ok(begun)
    }

    /// Gets an epoch that nobody has written in.
    async fn introduce(&mut self) -> Result<(), TransactionError> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(transactional_id(&self.id)))
            .with_transaction_timeout_ms(i32::try_from(self.timeout.as_millis()).unwrap_or(i32::MAX))
            .with_producer_id(WireProducerId(self.identity.id.0))
            .with_producer_epoch(self.identity.epoch);
        let answer = ask(&self.cluster, &mut self.coordinator, &request, |answer| answer.error_code).await?;
        self.go_on_as(Identity { id: ProducerId(answer.producer_id.0), epoch: answer.producer_epoch });
        Ok(())
    }

    fn go_on_as(&mut self, identity: Identity) {
        self.identity = identity;
        self.has_failed.store(false, Ordering::Relaxed);
        self.producer.go_on_as(identity);
    }

    /// As [`Producer::send`]. The record counts once the transaction is committed.
    pub fn send(
        &mut self,
        topic: &Arc<str>,
        partition: Option<i32>,
        message: Message,
    ) -> impl Future<Output = Result<Sent, SendError>> + Send + 'static + use<H> {
        self.is_open = true;
        self.producer.send(topic, partition, message)
    }

    /// Commits how far a group has read, with the transaction: `member` and `generation` are those of the consumer that read.
    ///
    /// # Errors
    /// `Fenced`; others leave the transaction to be aborted.
    pub async fn send_offsets(
        &mut self,
        group: &str,
        member: &str,
        generation: i32,
        offsets: &BTreeMap<TopicPartition, GroupOffset>,
    ) -> Result<(), TransactionError> {
        self.is_open = true;
        let topics = by_topic(offsets, |partition, offset| {
            TxnOffsetCommitRequestPartition::default()
                .with_partition_index(partition)
                .with_committed_offset(offset.offset.0)
                .with_committed_leader_epoch(offset.leader_epoch.0)
                .with_committed_metadata(Some(string(&offset.metadata)))
        });
        let topic = |(name, partitions): (&str, Vec<_>)| {
            TxnOffsetCommitRequestTopic::default().with_name(topic_name(name)).with_partitions(partitions)
        };
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(transactional_id(&self.id))
            .with_group_id(group_id(group))
            .with_producer_id(WireProducerId(self.identity.id.0))
            .with_producer_epoch(self.identity.epoch)
            .with_generation_id(generation)
            .with_member_id(string(member))
            .with_topics(topics.into_iter().map(topic).collect());
        if self.version == TransactionVersion::One
            && let Err(error) = self.announce(group).await
        {
            self.has_failed.store(true, Ordering::Relaxed);
            return Err(error);
        }
        let mut coordinator = Coordinator::new(self.cluster.clone(), group);
        let staged = ask(&self.cluster, &mut coordinator, &request, |answer| {
            let codes = answer.topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code);
            codes.into_iter().find(|code| *code != 0).unwrap_or(0)
        });
        if let Err(error) = staged.await {
            self.has_failed.store(true, Ordering::Relaxed);
            return Err(error);
        }
        Ok(())
    }

    /// Tells the coordinator that the transaction has offsets of this group.
    async fn announce(&mut self, group: &str) -> Result<(), TransactionError> {
        let request = AddOffsetsToTxnRequest::default()
            .with_transactional_id(transactional_id(&self.id))
            .with_producer_id(WireProducerId(self.identity.id.0))
            .with_producer_epoch(self.identity.epoch)
            .with_group_id(group_id(group));
        ask(&self.cluster, &mut self.coordinator, &request, |answer| answer.error_code).await.map(|_| ())
    }

    /// Has all that was sent since the last transaction count.
    ///
    /// # Errors
    /// `MustAbort` if something of it was not written: it never counts. After others but `Fenced` nobody knows: call it again.
    pub async fn commit(&mut self) -> Result<(), TransactionError> {
        self.producer.flush().await;
        if self.has_failed.load(Ordering::Relaxed) {
            return Err(TransactionError::MustAbort);
        }
        self.end(true).await
    }

    /// Has nothing of it count.
    ///
    /// # Errors
    /// As [`commit`](TransactionalProducer::commit).
    pub async fn abort(&mut self) -> Result<(), TransactionError> {
        // What is still on its way comes under an epoch that has passed.
        self.producer.flush().await;
        self.end(false).await
    }

    async fn end(&mut self, is_commit: bool) -> Result<(), TransactionError> {
        if !self.is_open {
            return Ok(());
        }
        let request = EndTxnRequest::default()
            .with_transactional_id(transactional_id(&self.id))
            .with_producer_id(WireProducerId(self.identity.id.0))
            .with_producer_epoch(self.identity.epoch)
            .with_committed(is_commit);
        let answer = ask(&self.cluster, &mut self.coordinator, &request, |answer| answer.error_code).await;
        match (self.version, answer) {
            (TransactionVersion::Two, answer) => {
                let answer = answer?;
                self.go_on_as(Identity { id: ProducerId(answer.producer_id.0), epoch: answer.producer_epoch });
            }
            (TransactionVersion::One, answer) => {
                // Nothing of it may have reached the coordinator.
                answer
                    .map(|_| ())
                    .or_else(|error| if is_not_open(&error) && !is_commit { Ok(()) } else { Err(error) })?;
                if self.has_failed.load(Ordering::Relaxed) {
                    // What is still on its way could fall into the next one.
                    self.introduce().await?;
                } else {
                    self.producer.go_on();
                }
            }
        }
        self.is_open = false;
        Ok(())
    }

    /// `transaction.timeout.ms`
    pub fn timeout(&self) -> Duration {
        self.timeout
    }
}

fn is_not_open(error: &TransactionError) -> bool {
    matches!(error, TransactionError::Client(ClientError::Refused { code: ErrorCode::InvalidTxnState, .. }))
}

/// Asks until there is an answer, for as long as an operation may take.
pub(super) async fn ask<H: Host, R: RequestMessage + Clone + Sync>(
    cluster: &Cluster<H>,
    coordinator: &mut Coordinator<H>,
    request: &R,
    code: impl Fn(&R::Response) -> i16,
) -> Result<R::Response, TransactionError> {
    let (deadline, wait_max) = (coordinator.deadline(), cluster.config().request_timeout);
    loop {
        let answer = coordinator.ask(|_version| request.clone(), wait_max).await;
        let error = match answer {
            Ok(answer) => match coordinator.check(code(&answer)) {
                Ok(()) => {
                    coordinator.succeeded();
                    return Ok(answer);
                }
                Err(error) => error,
            },
            Err(error) => error,
        };
        let fenced = [ErrorCode::ProducerFenced, ErrorCode::InvalidProducerEpoch];
        if matches!(&error, ClientError::Refused { code, .. } if fenced.contains(code)) {
            return Err(TransactionError::Fenced);
        }
        coordinator.pause(error, deadline).await?;
    }
}
