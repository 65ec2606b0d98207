//! Deleting records from the start of a partition.

use host::Host;
use model::{Event, Offset, PartitionId};
use protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use protocol::messages::{DeleteRecordsRequest, topic_name};

use crate::consumer::look_up_once;
use crate::{Admin, ClientError, Isolation, Position, TopicPartition};

/// The DeleteRecords offset that selects all committed records.
const HIGH_WATERMARK: Offset = Offset(-1);

impl<H: Host> Admin<H> {
    /// Deletes the records of `partition` below `before`, or all that are committed by now, and waits until every
    /// in-sync replica has. Returns the low watermark.
    ///
    /// # Errors
    /// `Refused` with `OffsetOutOfRange` if `before` is not committed; others after the operation timeout.
    pub async fn delete_records(
        &self,
        partition: &TopicPartition,
        before: Option<Offset>,
    ) -> Result<Offset, ClientError> {
        let before = match before.filter(|before| *before != HIGH_WATERMARK) {
            Some(before) => before,
            None => self.committed_end(partition).await?,
        };
        self.cluster
            .retry(|| async {
                let answer = self.delete_once(partition, before).await;
                if answer.is_err() {
                    // The leader may have changed. Report the original error, even if the refresh fails too.
                    let _unanswered = self.cluster.refresh(Some(std::slice::from_ref(&partition.topic))).await;
                }
                answer
            })
            .await
    }

    /// Resolves the high watermark once, so that a retry does not also delete records committed in the meantime.
    async fn committed_end(&self, partition: &TopicPartition) -> Result<Offset, ClientError> {
        let look_up = || look_up_once(&self.cluster, Isolation::ReadUncommitted, partition, Position::Latest);
        self.cluster.retry(look_up).await
    }

    async fn delete_once(&self, partition: &TopicPartition, before: Offset) -> Result<Offset, ClientError> {
        let (topic, index) = (partition.topic.to_string(), partition.partition);
        let leader = self.cluster.leader(partition).ok_or(ClientError::NoLeader { topic, partition: index })?;
        let place = PartitionId { topic: leader.topic, index };
        self.cluster.host().witness(Event::DeletionSent { partition: place, below: before });
        let wait_max = self.cluster.config().request_timeout;
        let asked = DeleteRecordsPartition::default().with_partition_index(index).with_offset(before.0);
        let topic = DeleteRecordsTopic::default().with_name(topic_name(&partition.topic)).with_partitions(vec![asked]);
        let request = DeleteRecordsRequest::default()
            .with_topics(vec![topic])
            .with_timeout_ms(i32::try_from(wait_max.as_millis()).unwrap_or(i32::MAX));
        let mut node = self.cluster.connect(&leader.endpoint).await?;
        let answer = node.ask(|_version| request.clone(), 2 * wait_max).await?;
        let result = answer.topics.iter().flat_map(|topic| &topic.partitions).next().ok_or(ClientError::Missing)?;
        ClientError::from_code(result.error_code, None).map_or(Ok(Offset(result.low_watermark)), Err)
    }
}
