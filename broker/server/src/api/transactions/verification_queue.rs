//! Verifications that wait for the same transaction coordinator share one AddPartitionsToTxn request.
//!
//! There is a queue for each partition of `__transaction_state`, so that one that cannot commit delays no other.

use std::sync::Arc;

use futures_util::future::join_all;
use host::{Host, buggify};
use model::sorted::{SortedMap, SortedSet};
use model::{PartitionId, ProducerId};
use parking_lot::Mutex;
use protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use protocol::messages::add_partitions_to_txn_response::AddPartitionsToTxnResult;
use protocol::messages::{AddPartitionsToTxnRequest, WireProducerId, topic_name, transactional_id};
use protocol::{ErrorCode, NO_ERROR};
use roles::group::Name;
use roles::transaction::Writer;
use tokio::sync::oneshot;

use super::add_partitions::{BATCHED_SINCE, add_partitions};
use crate::api::Services;
use crate::coordinator::{TRANSACTIONS_TOPIC, partition_of};

/// Requests in flight for one queue. More than one, because a coordinator holds a request while the markers of its
/// producer's previous transaction are written.
const SENDERS_MAX: usize = 4;
/// Verifications in one request, which keeps it well within the limits of the decoder.
const BATCH_MAX: usize = 1_000;
const UNAVAILABLE: i16 = ErrorCode::CoordinatorNotAvailable.code();

#[derive(Default)]
pub(crate) struct Verifications(Mutex<SortedMap<PartitionId, Queue>>);

#[derive(Default)]
struct Queue {
    waiting: Vec<Verification>,
    /// The tasks that send requests. Each ends when it finds the queue empty.
    senders: usize,
}

struct Verification {
    transaction: TransactionKey,
    partition: (Name, i32),
    reply: oneshot::Sender<i16>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct TransactionKey {
    id: Name,
    producer: ProducerId,
    epoch: i16,
    adds: bool,
}

/// Asks the coordinator once whether the transaction has this partition, or with `adds` to add it. Returns its error
/// code.
pub(super) async fn send<H: Host>(
    services: &Arc<Services<H>>,
    writer: &Writer,
    partition: &(Name, i32),
    adds: bool,
) -> i16 {
    let Some(coordinator) = partition_of(&services.cluster.image(), TRANSACTIONS_TOPIC, &writer.id) else {
        return UNAVAILABLE;
    };
    let transaction = TransactionKey { id: writer.id.clone(), producer: writer.producer, epoch: writer.epoch, adds };
    let (reply, code) = oneshot::channel();
    if services.verifications.push(coordinator, Verification { transaction, partition: partition.clone(), reply }) {
        let shared = services.clone();
        services.host.spawn_detached(async move {
            while let Some(batch) = shared.verifications.take(coordinator) {
                send_batch(&shared, coordinator, batch).await;
            }
        });
    }
    code.await.unwrap_or(UNAVAILABLE)
}

impl Verifications {
    /// Returns true if the caller must start another sender.
    fn push(&self, coordinator: PartitionId, verification: Verification) -> bool {
        let mut queues = self.0.lock();
        let queue = queues.entry(coordinator).or_default();
        // If others wait, a sender is about to start, or all are busy.
        let needs_sender = queue.waiting.is_empty() && queue.senders < SENDERS_MAX;
        queue.senders += usize::from(needs_sender);
        queue.waiting.push(verification);
        needs_sender
    }

    /// A sender's next batch. After `None` it must end.
    fn take(&self, coordinator: PartitionId) -> Option<Vec<Verification>> {
        let mut queues = self.0.lock();
        let queue = queues.get_mut(&coordinator)?;
        queue.waiting.retain(|verification| !verification.reply.is_closed());
        if !queue.waiting.is_empty() {
            return Some(queue.waiting.drain(..BATCH_MAX.min(queue.waiting.len())).collect());
        }
        queue.senders -= 1;
        if queue.senders == 0 {
            queues.remove(&coordinator);
        }
        None
    }
}

/// A verification without a result is dropped, which its caller takes for an unavailable coordinator.
async fn send_batch<H: Host>(services: &Arc<Services<H>>, coordinator: PartitionId, batch: Vec<Verification>) {
    let mut by_transaction: SortedMap<TransactionKey, Vec<Verification>> = SortedMap::new();
    batch.into_iter().for_each(|one| by_transaction.entry(one.transaction.clone()).or_default().push(one));
    let transactions = by_transaction.iter().map(|(key, verifications)| to_wire(key, verifications)).collect();
    let results = call_coordinator(services, coordinator, transactions).await.unwrap_or_default();
    for (verifications, result) in by_transaction.into_values().zip(results) {
        let mut codes = SortedMap::new();
        for topic in &result.topic_results {
            let partitions = topic.results_by_partition.iter();
            codes.extend(partitions.map(|one| ((topic.name.as_str(), one.partition_index), one.partition_error_code)));
        }
        for Verification { partition: (topic, index), reply, .. } in verifications {
            let _request_gone = reply.send(codes.get(&(&*topic, index)).copied().unwrap_or(UNAVAILABLE));
        }
    }
}

fn to_wire(key: &TransactionKey, verifications: &[Verification]) -> AddPartitionsToTxnTransaction {
    let mut topics: SortedMap<&Name, SortedSet<i32>> = SortedMap::new();
    for Verification { partition: (topic, index), .. } in verifications {
        topics.entry(topic).or_default().insert(*index);
    }
    let topic = |(name, indexes): (&Name, SortedSet<i32>)| {
        AddPartitionsToTxnTopic::default().with_name(topic_name(name)).with_partitions(indexes.into_iter().collect())
    };
    AddPartitionsToTxnTransaction::default()
        .with_transactional_id(transactional_id(&key.id))
        .with_producer_id(WireProducerId(key.producer.0))
        .with_producer_epoch(key.epoch)
        .with_verify_only(!key.adds)
        .with_topics(topics.into_iter().map(topic).collect())
}

/// The results, in the order of `transactions`.
async fn call_coordinator<H: Host>(
    services: &Arc<Services<H>>,
    coordinator: PartitionId,
    transactions: Vec<AddPartitionsToTxnTransaction>,
) -> Option<Vec<AddPartitionsToTxnResult>> {
    let leader = services.cluster.image().partition(coordinator)?.leader?;
    if leader == services.config.node_id {
        let results: Vec<_> =
            transactions.into_iter().map(|one| add_partitions(services, BATCHED_SINCE, one)).collect();
        return Some(join_all(results).await);
    }
    let request = AddPartitionsToTxnRequest::default().with_transactions(transactions);
    if buggify!(services.host, "a verification arrived after its retry", 0.1) {
        services.cluster.send_late(leader, BATCHED_SINCE, &request);
        return None;
    }
    let response = services.cluster.call_broker(leader, BATCHED_SINCE, &request).await.ok()?;
    (response.error_code == NO_ERROR).then_some(response.results_by_transaction)
}
