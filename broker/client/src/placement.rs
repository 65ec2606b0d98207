//! Partition reassignment, leader election and broker unregistration.

use host::Host;
use model::BrokerId;
use protocol::ErrorCode;
use protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use protocol::messages::elect_leaders_request::TopicPartitions;
use protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId as WireId, ElectLeadersRequest, ListPartitionReassignmentsRequest,
    UnregisterBrokerRequest, topic_name,
};

use crate::{Admin, ClientError, TopicPartition};

/// How a leader is elected (KIP-460).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// The first of the replicas, which must be in sync.
    Preferred,
    /// Any live replica, if there is no leader. Records that it lacks are lost.
    Unclean,
}

/// A partition's target replicas, preferred leader first. `None` cancels its reassignment.
pub type Target = (TopicPartition, Option<Vec<BrokerId>>);

/// A reassignment in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// The partition that is being reassigned.
    pub partition: TopicPartition,
    /// All replicas, including those being added and removed.
    pub replicas: Vec<BrokerId>,
    /// Replicas that the reassignment adds.
    pub adding: Vec<BrokerId>,
    /// Replicas that are removed when the reassignment completes.
    pub removing: Vec<BrokerId>,
}

impl<H: Host> Admin<H> {
    /// Elects leaders for these partitions. ELECTION_NOT_NEEDED counts as success.
    ///
    /// # Errors
    /// `Refused` with the first partition error; the other elections still happen. Other errors after the operation
    /// timeout.
    pub async fn elect_leaders(&self, election: Election, partitions: &[TopicPartition]) -> Result<(), ClientError> {
        let topic = |partition: &TopicPartition| {
            TopicPartitions::default()
                .with_topic(topic_name(&partition.topic))
                .with_partitions(vec![partition.partition])
        };
        let request = ElectLeadersRequest::default()
            .with_election_type(match election {
                Election::Preferred => 0,
                Election::Unclean => 1,
            })
            .with_topic_partitions(Some(partitions.iter().map(topic).collect()))
            .with_timeout_ms(self.cluster.config().request_timeout.as_millis() as i32);
        let attempt = || async {
            let answer = self.cluster.ask_any(|_version| request.clone()).await?;
            refusal(answer.error_code, None)?;
            let results = answer.replica_election_results.iter().flat_map(|topic| &topic.partition_result);
            for result in results.filter(|result| result.error_code != ErrorCode::ElectionNotNeeded.code()) {
                refusal(result.error_code, result.error_message.as_deref())?;
            }
            Ok(())
        };
        self.cluster.retry(attempt).await
    }

    /// Starts reassignments, which continue after this returns.
    ///
    /// # Errors
    /// `Refused` with the first partition error; the other partitions still move. Other errors after the operation
    /// timeout, when the reassignments may have started.
    pub async fn reassign(&self, targets: &[Target]) -> Result<(), ClientError> {
        let topic = |(partition, replicas): &Target| {
            let replicas = replicas.as_ref().map(|ids| ids.iter().map(|id| WireId(id.0)).collect());
            let asked =
                ReassignablePartition::default().with_partition_index(partition.partition).with_replicas(replicas);
            ReassignableTopic::default().with_name(topic_name(&partition.topic)).with_partitions(vec![asked])
        };
        let request = AlterPartitionReassignmentsRequest::default()
            .with_topics(targets.iter().map(topic).collect())
            .with_timeout_ms(self.cluster.config().request_timeout.as_millis() as i32);
        let attempt = || async {
            let answer = self.cluster.ask_any(|_version| request.clone()).await?;
            refusal(answer.error_code, answer.error_message.as_deref())?;
            for result in answer.responses.iter().flat_map(|topic| &topic.partitions) {
                refusal(result.error_code, result.error_message.as_deref())?;
            }
            Ok(())
        };
        self.cluster.retry(attempt).await
    }

    /// All reassignments in progress.
    ///
    /// # Errors
    /// After the operation timeout.
    pub async fn reassignments(&self) -> Result<Vec<Move>, ClientError> {
        let request = ListPartitionReassignmentsRequest::default().with_topics(None);
        let attempt = || async {
            let answer = self.cluster.ask_any(|_version| request.clone()).await?;
            refusal(answer.error_code, answer.error_message.as_deref())?;
            Ok(answer)
        };
        let answer = self.cluster.retry(attempt).await?;
        let moves = answer.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|moving| Move {
                partition: TopicPartition::new(topic.name.as_str(), moving.partition_index),
                replicas: brokers(&moving.replicas),
                adding: brokers(&moving.adding_replicas),
                removing: brokers(&moving.removing_replicas),
            })
        });
        Ok(moves.collect())
    }

    /// Unregisters a broker that will not return.
    ///
    /// # Errors
    /// `Refused` with `BrokerIdNotRegistered` if there is none; others after the operation timeout: it may have been
    /// unregistered.
    pub async fn unregister_broker(&self, broker: BrokerId) -> Result<(), ClientError> {
        let request = UnregisterBrokerRequest::default().with_broker_id(WireId(broker.0));
        let attempt = || async {
            let answer = self.cluster.ask_any(|_version| request.clone()).await?;
            refusal(answer.error_code, answer.error_message.as_deref())
        };
        self.cluster.retry(attempt).await
    }
}

fn refusal(code: i16, message: Option<&str>) -> Result<(), ClientError> {
    ClientError::from_code(code, message).map_or(Ok(()), Err)
}

fn brokers(ids: &[WireId]) -> Vec<BrokerId> {
    ids.iter().map(|id| BrokerId(id.0)).collect()
}
