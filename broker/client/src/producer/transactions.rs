//! A producer that commits records and consumer offsets atomically (KIP-98, KIP-890).
//!
//! ```text
//! begin ─▶ send, send_offsets … ─▶ commit or abort ─▶ send …      the next record begins the next transaction
//! ```
//! Each transaction has its own epoch, so that a delayed request cannot join the next one. [`TransactionVersion::One`]
//! is the older protocol.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use host::Host;
use model::{FatalError, ProducerId};
use protocol::messages::txn_offset_commit_request::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic};
use protocol::messages::{
    AddOffsetsToTxnRequest, AnyRequest, ApiKey, EndTxnRequest, EndTxnResponse, InitProducerIdRequest,
    TxnOffsetCommitRequest, WireProducerId, group_id, string, topic_name, transactional_id,
};
use protocol::{ErrorCode, NO_ERROR};
use thiserror::Error;

use super::sequences::Identity;
use super::{InTransactions, Message, Producer, ProducerConfig, SendError, Sent};
use crate::group::{Coordinator, Discovered, by_topic};
use crate::{ClientError, Cluster, GroupOffset, TopicPartition, fatal};

/// Why a transactional operation failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum TransactionError {
    /// The transaction can only be aborted.
    #[error("a record of the transaction was not written: abort the transaction")]
    MustAbort,
    /// Every later call fails in the same way. Create a new producer.
    #[error("the producer is fenced: a newer producer has the same transactional id, or its transaction timed out")]
    Fenced,
    /// The outcome is unknown. Try again if the error is retriable, and otherwise create a new producer.
    #[error(transparent)]
    Client(#[from] ClientError),
}

/// How producer and coordinator keep transactions apart: Kafka's `transaction.version`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TransactionVersion {
    /// Transactions share an epoch, and the producer adds partitions explicitly, as clients before Kafka 4 do.
    One,
    /// Each transaction has its own epoch, and leaders add partitions implicitly (KIP-890).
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
    is_open: bool,
    fatal: Fatal,
}

impl<H: Host> TransactionalProducer<H> {
    /// Initializes a transactional id, which aborts its open transaction and fences its previous producer. The cluster
    /// aborts a transaction that is open for longer than `timeout`.
    ///
    /// # Errors
    /// The last error, if it is not retriable or the operation has timed out.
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
        let (fatal, discovered) = (Fatal::default(), Discovered::default());
        let coordinator = Coordinator::of_transactions(cluster.clone(), id, discovered.clone());
        let transactions = InTransactions { id: id.into(), version, fatal: fatal.clone(), discovered };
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
            is_open: false,
            fatal,
        };
        begun.introduce().await?;
        Ok(begun)
    }

    /// Gets a fresh epoch with InitProducerId.
    async fn introduce(&mut self) -> Result<(), TransactionError> {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(transactional_id(&self.id)))
            .with_transaction_timeout_ms(i32::try_from(self.timeout.as_millis()).unwrap_or(i32::MAX))
            .with_producer_id(WireProducerId(self.identity.id.0))
            .with_producer_epoch(self.identity.epoch);
        let answer = self.recovering().ask(&mut self.coordinator, &request, |answer| answer.error_code).await?;
        self.go_on_as(Identity { id: ProducerId(answer.producer_id.0), epoch: answer.producer_epoch });
        Ok(())
    }

    fn requester(&self) -> Requester<H> {
        let Identity { id: producer, epoch } = self.identity;
        let has_lost_requests = self.version == TransactionVersion::One && self.coordinator.has_lost_requests();
        let fenced = FatalError::Fenced { producer, epoch, is_recovering: false, has_lost_requests };
        Requester { cluster: self.cluster.clone(), fatal: self.fatal.clone(), fenced }
    }

    /// For the requests that succeed even if the transaction has timed out.
    fn recovering(&self) -> Requester<H> {
        let mut requester = self.requester();
        if let FatalError::Fenced { is_recovering, .. } = &mut requester.fenced {
            *is_recovering = true;
        }
        requester
    }

    fn go_on_as(&mut self, identity: Identity) {
        self.identity = identity;
        self.producer.buffer.clear_failure();
        self.producer.go_on_as(identity);
    }

    /// As [`Producer::send`]. The record takes effect when the transaction commits, even if the future is dropped.
    pub fn send(
        &mut self,
        topic: &Arc<str>,
        partition: Option<i32>,
        message: Message,
    ) -> impl Future<Output = Result<Sent, SendError>> + Send + 'static + use<H> {
        self.is_open = true;
        self.producer.send(topic, partition, message)
    }

    /// Adds a group's offsets to the transaction. `member` and `generation` identify the consumer that read the
    /// records.
    ///
    /// # Errors
    /// `Fenced`; after other errors the transaction must be aborted.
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
            self.producer.buffer.note_failure();
            return Err(error);
        }
        let mut coordinator = Coordinator::new(self.cluster.clone(), group);
        let requester = self.requester();
        let staged = requester.ask(&mut coordinator, &request, |answer| {
            let codes = answer.topics.iter().flat_map(|topic| &topic.partitions).map(|one| one.error_code);
            codes.into_iter().find(|code| *code != 0).unwrap_or(0)
        });
        if let Err(error) = staged.await {
            self.producer.buffer.note_failure();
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
        self.requester().ask(&mut self.coordinator, &request, |answer| answer.error_code).await.map(|_| ())
    }

    /// Flushes and commits the current transaction.
    ///
    /// # Errors
    /// `MustAbort` if any part of the transaction failed. After a retriable error the outcome is unknown: call it
    /// again.
    ///
    /// # Cancel safety
    /// If the future is dropped, the outcome is unknown too. Call it again before you send or abort.
    pub async fn commit(&mut self) -> Result<(), TransactionError> {
        self.producer.flush().await;
        if self.producer.buffer.has_failed() {
            return Err(TransactionError::MustAbort);
        }
        let was_open = self.is_open;
        self.end(true).await?;
        if was_open
            && self.version != TransactionVersion::One
            && host::buggify!(*self.cluster.host(), "a commit was sent before its records", 0.2)
        {
            Box::pin(self.commit_early()).await;
        }
        Ok(())
    }

    /// Only in simulated runs: sends the next commit before any of its records, as a race in the Java producer does.
    async fn commit_early(&mut self) {
        let (request, wait_max) = (self.end_request(true), self.cluster.config().request_timeout);
        let Ok(response) = self.coordinator.ask(|_version| request.clone(), wait_max).await else {
            // It may still arrive, so no record may have this epoch.
            self.is_open = true;
            while self.end(false).await.is_err() && self.fatal.check().is_ok() {}
            return;
        };
        if response.error_code == ErrorCode::InvalidTxnState.code() {
            self.fatal.note(self.cluster.host(), ApiKey::EndTxn, ErrorCode::InvalidTxnState, self.identity.fenced());
        }
    }

    /// Flushes and aborts the current transaction.
    ///
    /// # Errors
    /// As [`commit`](TransactionalProducer::commit).
    pub async fn abort(&mut self) -> Result<(), TransactionError> {
        // Batches still in flight would otherwise arrive with a stale epoch.
        self.producer.flush().await;
        self.end(false).await
    }

    /// Aborts without first waiting for the records that are in flight.
    ///
    /// # Errors
    /// As [`commit`](TransactionalProducer::commit).
    pub async fn abort_at_once(&mut self) -> Result<(), TransactionError> {
        if self.is_open {
            self.producer.buffer.note_failure();
        }
        self.end(false).await
    }

    fn end_request(&self, is_commit: bool) -> EndTxnRequest {
        EndTxnRequest::default()
            .with_transactional_id(transactional_id(&self.id))
            .with_producer_id(WireProducerId(self.identity.id.0))
            .with_producer_epoch(self.identity.epoch)
            .with_committed(is_commit)
    }

    async fn end(&mut self, is_commit: bool) -> Result<(), TransactionError> {
        if !self.is_open {
            return Ok(());
        }
        let request = self.end_request(is_commit);
        let keeps_epoch = self.version == TransactionVersion::One;
        let requester = if is_commit || keeps_epoch { self.requester() } else { self.recovering() };
        let code = |answer: &EndTxnResponse| {
            // The coordinator may never have heard of this transaction.
            let was_not_open = keeps_epoch && !is_commit && answer.error_code == ErrorCode::InvalidTxnState.code();
            if was_not_open { NO_ERROR } else { answer.error_code }
        };
        if keeps_epoch {
            self.cluster.host().witness_end_txn(self.identity.id, is_commit, false);
        }
        let answer = requester.ask(&mut self.coordinator, &request, code).await?;
        if keeps_epoch && self.coordinator.has_lost_requests() {
            self.fatal.has_lost_requests.store(true, Ordering::Relaxed);
        }
        if keeps_epoch && self.coordinator.has_lost_end_txn() {
            self.cluster.host().witness_end_txn(self.identity.id, is_commit, true);
        }
        if self.producer.buffer.has_failed() {
            // No record of this transaction may get the next epoch.
            self.producer.flush().await;
        }
        if !keeps_epoch {
            self.go_on_as(Identity { id: ProducerId(answer.producer_id.0), epoch: answer.producer_epoch });
        } else if self.producer.buffer.has_failed() {
            // Bump the epoch, or a delayed batch could join the next transaction.
            self.introduce().await?;
        } else {
            self.producer.go_on();
        }
        self.is_open = false;
        Ok(())
    }

    /// `transaction.timeout.ms`
    pub fn timeout(&self) -> Duration {
        self.timeout
    }
}

/// The error that has ended a transactional producer, shared with its tasks.
#[derive(Clone, Default)]
pub(super) struct Fatal {
    error: Arc<OnceLock<TransactionError>>,
    /// An EndTxn of transaction version 1 got no response, and may yet end a later transaction.
    has_lost_requests: Arc<AtomicBool>,
}

impl Fatal {
    fn check(&self) -> Result<(), TransactionError> {
        self.error.get().cloned().map_or(Ok(()), Err)
    }

    /// Reports INVALID_TXN_STATE for a batch. This producer can abort and continue, but Kafka Streams shuts down.
    pub(super) fn report_invalid_state<H: Host>(&self, host: &H, Identity { id: producer, epoch }: Identity) {
        let has_lost_requests = self.has_lost_requests.load(Ordering::Relaxed);
        let kind = FatalError::Fenced { producer, epoch, is_recovering: false, has_lost_requests };
        fatal::report(host, ApiKey::Produce, ErrorCode::InvalidTxnState, kind);
    }

    /// Ends the producer if the error is a fatal one. `fenced` describes the producer.
    pub(super) fn note<H: Host>(&self, host: &H, api: ApiKey, code: ErrorCode, fenced: FatalError) {
        let Some(kind) = fatal::of_transactional(api, code, fenced) else { return };
        let error = match code {
            ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch => TransactionError::Fenced,
            // The response to a commit after the coordinator has aborted.
            ErrorCode::InvalidTxnState if api == ApiKey::EndTxn => TransactionError::Fenced,
            code => ClientError::Refused { code, message: None }.into(),
        };
        if self.error.set(error).is_ok() {
            fatal::report(host, api, code, kind);
        }
    }
}

impl Identity {
    /// What a fatal error says about this producer in the middle of a transaction.
    pub(super) fn fenced(self) -> FatalError {
        FatalError::Fenced { producer: self.id, epoch: self.epoch, is_recovering: false, has_lost_requests: false }
    }
}

/// Sends requests for one transactional producer.
pub(super) struct Requester<H: Host> {
    pub(super) cluster: Cluster<H>,
    pub(super) fatal: Fatal,
    /// Describes the producer if an error is fatal.
    pub(super) fenced: FatalError,
}

impl<H: Host> Requester<H> {
    /// Sends a request, retrying until the operation timeout.
    pub(super) async fn ask<R: AnyRequest + Clone + Sync>(
        &self,
        coordinator: &mut Coordinator<H>,
        request: &R,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, TransactionError> {
        self.fatal.check()?;
        let (deadline, wait_max) = (coordinator.deadline(), self.cluster.config().request_timeout);
        loop {
            let error = match coordinator.ask(|_version| request.clone(), wait_max).await {
                Ok(answer) => {
                    let Err(error) = coordinator.check(code(&answer)) else {
                        coordinator.succeeded();
                        return Ok(answer);
                    };
                    if let (Ok(api), ClientError::Refused { code, .. }) = (ApiKey::try_from(R::KEY), &error) {
                        self.fatal.note(self.cluster.host(), api, *code, self.fenced);
                    }
                    error
                }
                Err(error) => error,
            };
            self.fatal.check()?;
            coordinator.pause(error, deadline).await?;
        }
    }
}
