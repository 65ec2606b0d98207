//! Adds each partition to the transaction before its first batch (AddPartitionsToTxn), for transaction version 1.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use host::{Host, Task};
use protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use protocol::messages::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, WireProducerId, topic_name, transactional_id,
};
use protocol::{ErrorCode, NO_ERROR};
use tokio::sync::mpsc;

use super::InTransactions;
use super::sequences::Identity;
use super::transactions::{Fatal, Requester, TransactionError};
use crate::group::Coordinator;
use crate::{Cluster, TopicPartition};

pub(super) struct Announced<H: Host> {
    cluster: Cluster<H>,
    id: Arc<str>,
    fatal: Fatal,
    /// The partitions already added to the open transaction.
    known: BTreeSet<TopicPartition>,
    wanted: BTreeSet<TopicPartition>,
    /// `None` while a request is in flight.
    coordinator: Option<Coordinator<H>>,
    asking: Option<Task>,
    answers: (mpsc::UnboundedSender<Answer<H>>, mpsc::UnboundedReceiver<Answer<H>>),
}

type Answer<H> = (Coordinator<H>, BTreeSet<TopicPartition>, Result<(), TransactionError>);

impl<H: Host> Announced<H> {
    pub(super) fn new(cluster: Cluster<H>, transactions: &InTransactions) -> Announced<H> {
        let (id, fatal) = (transactions.id.clone(), transactions.fatal.clone());
        let coordinator = Some(Coordinator::of_transactions(cluster.clone(), &id, transactions.discovered.clone()));
        let (known, wanted) = (BTreeSet::new(), BTreeSet::new());
        Announced { cluster, id, fatal, known, wanted, coordinator, asking: None, answers: mpsc::unbounded_channel() }
    }

    /// True if the partition is in the transaction. Otherwise queues it to be added.
    pub(super) fn has(&mut self, partition: &TopicPartition) -> bool {
        let has = self.known.contains(partition);
        if !has {
            self.wanted.insert(partition.clone());
        }
        has
    }

    pub(super) fn is_asking(&self) -> bool {
        self.asking.is_some()
    }

    /// Resets for the next transaction.
    pub(super) fn begin_again(&mut self) {
        self.known.clear();
        self.wanted.clear();
    }

    /// Sends the queued partitions to the coordinator, unless a request is in flight.
    pub(super) fn ask(&mut self, writer: Identity) {
        if self.wanted.is_empty() {
            return;
        }
        let Some(mut coordinator) = self.coordinator.take() else { return };
        let partitions = std::mem::take(&mut self.wanted);
        let request = request(&self.id, writer, &partitions);
        let requester = Requester { cluster: self.cluster.clone(), fatal: self.fatal.clone(), fenced: writer.fenced() };
        let answers = self.answers.0.clone();
        self.asking = Some(host::spawn(self.cluster.host(), async move {
            let result = requester.ask(&mut coordinator, &request, code).await.map(|_| ());
            // The producer may have been dropped.
            let _ = answers.send((coordinator, partitions, result));
        }));
    }

    /// Waits for the result of the request in flight.
    pub(super) async fn hear(&mut self) -> Result<(), TransactionError> {
        let Some((coordinator, partitions, result)) = self.answers.1.recv().await else {
            return std::future::pending().await;
        };
        (self.coordinator, self.asking) = (Some(coordinator), None);
        if result.is_ok() {
            self.known.extend(partitions);
        }
        result
    }
}

fn request(id: &str, writer: Identity, partitions: &BTreeSet<TopicPartition>) -> AddPartitionsToTxnRequest {
    let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    partitions.iter().for_each(|one| topics.entry(&one.topic).or_default().push(one.partition));
    let topic = |(name, partitions): (&str, Vec<i32>)| {
        AddPartitionsToTxnTopic::default().with_name(topic_name(name)).with_partitions(partitions)
    };
    AddPartitionsToTxnRequest::default()
        .with_v3_and_below_transactional_id(transactional_id(id))
        .with_v3_and_below_producer_id(WireProducerId(writer.id.0))
        .with_v3_and_below_producer_epoch(writer.epoch)
        .with_v3_and_below_topics(topics.into_iter().map(topic).collect())
}

/// The first error, preferring the cause over the OPERATION_NOT_ATTEMPTED of the other partitions.
fn code(answer: &AddPartitionsToTxnResponse) -> i16 {
    let topics = answer.results_by_topic_v3_and_below.iter();
    let codes = topics.flat_map(|topic| &topic.results_by_partition).map(|one| one.partition_error_code);
    let refused = codes.filter(|code| *code != NO_ERROR);
    let left_out = ErrorCode::OperationNotAttempted.code();
    refused.min_by_key(|code| *code == left_out).unwrap_or(NO_ERROR)
}
