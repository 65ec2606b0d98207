//! Hanging transactions: open in a log but unknown to every coordinator, so they never end (KIP-664).

use host::Host;
use model::sorted::{SortedMap, SortedSet};
use model::{Endpoint, Offset, ProducerId};
use protocol::messages::describe_producers_request::TopicRequest;
use protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use protocol::messages::{DescribeProducersRequest, WireProducerId, WriteTxnMarkersRequest, topic_name};

use crate::{Admin, ClientError, TopicPartition};

/// A transaction that blocks `read_committed` consumers indefinitely.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HangingTransaction {
    /// The partition in which the transaction is open.
    pub partition: TopicPartition,
    /// The producer that began it.
    pub producer: ProducerId,
    /// The producer epoch.
    pub epoch: i16,
    /// The offset of its first record.
    pub first: Offset,
    coordinator_epoch: i32,
}

impl<H: Host> Admin<H> {
    /// All hanging transactions, sorted by partition.
    ///
    /// # Errors
    /// If a broker does not respond or is still loading, since its transactions would wrongly appear to hang.
    pub async fn hanging_transactions(&self) -> Result<Vec<HangingTransaction>, ClientError> {
        let before = self.open_transactions().await?;
        if before.is_empty() {
            return Ok(Vec::new());
        }
        let mut known = SortedSet::new();
        for listed in self.transactions().await? {
            let found = self.transaction(&listed.id).await?;
            known.extend(
                found.into_iter().flat_map(|found| found.partitions).map(|partition| (listed.producer, partition)),
            );
        }
        // Exclude transactions that ended while the coordinators were queried.
        let after: SortedSet<HangingTransaction> = self.open_transactions().await?.into_iter().collect();
        let is_hanging =
            |one: &HangingTransaction| after.contains(one) && !known.contains(&(one.producer, one.partition.clone()));
        Ok(before.into_iter().filter(is_hanging).collect())
    }

    /// Aborts a hanging transaction, so that `read_committed` consumers skip its records.
    ///
    /// # Errors
    /// The refusal of the partition's leader; others after the operation timeout.
    pub async fn abort_hanging_transaction(&self, one: &HangingTransaction) -> Result<(), ClientError> {
        let topic = WritableTxnMarkerTopic::default()
            .with_name(topic_name(&one.partition.topic))
            .with_partition_indexes(vec![one.partition.partition]);
        let marker = WritableTxnMarker::default()
            .with_producer_id(WireProducerId(one.producer.0))
            .with_producer_epoch(one.epoch)
            .with_transaction_result(false)
            .with_coordinator_epoch(one.coordinator_epoch.max(0))
            .with_topics(vec![topic]);
        let request = WriteTxnMarkersRequest::default().with_markers(vec![marker]);
        let wait_max = self.cluster.config().request_timeout;
        self.cluster
            .retry(|| async {
                let (topic, partition) = (one.partition.topic.to_string(), one.partition.partition);
                let leader = self.cluster.leader(&one.partition).ok_or(ClientError::NoLeader { topic, partition })?;
                let mut node = self.cluster.connect(&leader.endpoint).await?;
                let answer = node.ask(|_version| request.clone(), wait_max).await?;
                let topics = answer.markers.into_iter().flat_map(|marker| marker.topics);
                let result = topics.flat_map(|topic| topic.partitions).next().ok_or(ClientError::Missing)?;
                ClientError::from_code(result.error_code, None).map_or(Ok(()), Err)
            })
            .await
    }

    /// The transactions that are open in the logs of all leaders.
    async fn open_transactions(&self) -> Result<Vec<HangingTransaction>, ClientError> {
        let mut by_leader: SortedMap<Endpoint, Vec<TopicPartition>> = SortedMap::new();
        for (topic, info) in self.topics().await? {
            for index in 0..i32::try_from(info.partitions.len()).unwrap_or(i32::MAX) {
                let partition = TopicPartition::new(&topic, index);
                if let Some(leader) = self.cluster.leader(&partition) {
                    by_leader.entry(leader.endpoint).or_default().push(partition);
                }
            }
        }
        let wait_max = self.cluster.config().request_timeout;
        let mut found = Vec::new();
        for (leader, partitions) in by_leader {
            let topic = |partition: &TopicPartition| {
                let indexes = vec![partition.partition];
                TopicRequest::default().with_name(topic_name(&partition.topic)).with_partition_indexes(indexes)
            };
            let request = DescribeProducersRequest::default().with_topics(partitions.iter().map(topic).collect());
            let mut node = self.cluster.connect(&leader).await?;
            let answer = node.ask(|_version| request.clone(), wait_max).await?;
            for topic in answer.topics {
                for partition in topic.partitions {
                    if let Some(error) = ClientError::from_code(partition.error_code, None) {
                        return Err(error);
                    }
                    let place = TopicPartition::new(&topic.name, partition.partition_index);
                    let open = partition.active_producers.into_iter().filter(|one| 0 <= one.current_txn_start_offset);
                    found.extend(open.map(|one| HangingTransaction {
                        partition: place.clone(),
                        producer: ProducerId(one.producer_id.0),
                        epoch: i16::try_from(one.producer_epoch).unwrap_or(i16::MAX),
                        first: Offset(one.current_txn_start_offset),
                        coordinator_epoch: one.coordinator_epoch,
                    }));
                }
            }
        }
        found.sort_unstable();
        Ok(found)
    }
}
