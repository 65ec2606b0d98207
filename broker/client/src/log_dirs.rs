//! The replicas in a broker's log directories, and moves between those directories (KIP-113).

use std::collections::BTreeMap;

use host::Host;
use model::Endpoint;
use protocol::NO_ERROR;
use protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use protocol::messages::{AlterReplicaLogDirsRequest, DescribeLogDirsRequest, string, topic_name};

use crate::{Admin, ClientError, Resource, TopicPartition};

const RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";

/// The tagged field of a DescribeLogDirs response with the problems of tiered storage, one on each line.
#[doc(hidden)]
pub const REMOTE_PROBLEMS_TAG: i32 = 10_000;
#[doc(hidden)]
pub const UNEXPLAINED_OBJECTS_TAG: i32 = 10_001;
#[doc(hidden)]
pub const NEAR_LIMITS_TAG: i32 = 10_002;
#[doc(hidden)]
pub const DAMAGED_LOGS_TAG: i32 = 10_003;
/// The same for the repairs, losses and logs set aside that the operator has not dismissed.
#[doc(hidden)]
pub const NOTICES_TAG: i32 = 10_004;

/// One of a broker's `log.dirs`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogDir {
    /// The path on the node's machine.
    pub path: String,
    /// False if the directory has failed.
    pub is_online: bool,
    /// The replicas that it holds.
    pub logs: BTreeMap<TopicPartition, LogInDir>,
}

/// A replica's log, or the copy of it that a move is making.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogInDir {
    /// The size of its segments.
    pub bytes: u64,
    /// True for the copy, which replaces the current log once it has caught up (KIP-113).
    pub is_future: bool,
}

impl<H: Host> Admin<H> {
    /// Asks the broker at `endpoint`, once.
    ///
    /// # Errors
    /// If it does not respond, or refuses the request.
    pub async fn log_dirs(&self, endpoint: &Endpoint) -> Result<Vec<LogDir>, ClientError> {
        let mut node = self.cluster.connect(endpoint).await?;
        let request = DescribeLogDirsRequest::default().with_topics(None);
        let response = node.ask(|_version| request, self.cluster.config().request_timeout).await?;
        ClientError::from_code(response.error_code, None).map_or(Ok(()), Err)?;
        let directories = response.results.into_iter().map(|directory| {
            let mut logs = BTreeMap::new();
            for (topic, log) in
                directory.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |log| (topic, log)))
            {
                let (bytes, is_future) = (u64::try_from(log.partition_size).unwrap_or(0), log.is_future_key);
                logs.insert(
                    TopicPartition::new(topic.name.as_str(), log.partition_index),
                    LogInDir { bytes, is_future },
                );
            }
            LogDir { path: directory.log_dir.to_string(), is_online: directory.error_code == NO_ERROR, logs }
        });
        Ok(directories.collect())
    }

    /// What is wrong with tiered storage on the broker at `endpoint`. Apache Kafka reports nothing.
    ///
    /// # Errors
    /// If it does not respond, or refuses the request.
    pub async fn remote_storage_problems(&self, endpoint: &Endpoint) -> Result<Vec<String>, ClientError> {
        let [problems] = self.reported_lines(endpoint, [REMOTE_PROBLEMS_TAG]).await?;
        Ok(problems)
    }

    /// The lines in these tagged fields of a DescribeLogDirs response, for `broker doctor`.
    #[doc(hidden)]
    pub async fn reported_lines<const N: usize>(
        &self,
        endpoint: &Endpoint,
        tags: [i32; N],
    ) -> Result<[Vec<String>; N], ClientError> {
        let mut node = self.cluster.connect(endpoint).await?;
        let request = DescribeLogDirsRequest::default().with_topics(Some(Vec::new()));
        let response = node.ask(|_version| request, self.cluster.config().request_timeout).await?;
        ClientError::from_code(response.error_code, None).map_or(Ok(()), Err)?;
        let text = |tag| response.unknown_tagged_fields.get(&tag).cloned().unwrap_or_default();
        Ok(tags.map(|tag| String::from_utf8_lossy(&text(tag)).lines().map(str::to_owned).collect()))
    }

    /// Starts to move replicas of the broker at `endpoint` to its log directory `path`. The directory that a replica is
    /// in already cancels its move. Returns the replicas that were refused.
    ///
    /// # Errors
    /// If the broker does not respond. The moves may have started then.
    pub async fn move_to_log_dir(
        &self,
        endpoint: &Endpoint,
        partitions: &[TopicPartition],
        path: &str,
    ) -> Result<Vec<(TopicPartition, ClientError)>, ClientError> {
        let topic = |one: &TopicPartition| {
            AlterReplicaLogDirTopic::default().with_name(topic_name(&one.topic)).with_partitions(vec![one.partition])
        };
        let directory =
            AlterReplicaLogDir::default().with_path(string(path)).with_topics(partitions.iter().map(topic).collect());
        let request = AlterReplicaLogDirsRequest::default().with_dirs(vec![directory]);
        let mut node = self.cluster.connect(endpoint).await?;
        let response = node.ask(|_version| request, self.cluster.config().request_timeout).await?;
        let refused = response.results.iter().flat_map(|topic| {
            topic.partitions.iter().filter_map(|result| {
                let partition = TopicPartition::new(topic.topic_name.as_str(), result.partition_index);
                Some((partition, ClientError::from_code(result.error_code, None)?))
            })
        });
        Ok(refused.collect())
    }

    /// Limits what each broker copies between its log directories, or lifts the limit.
    ///
    /// # Errors
    /// `Refused` with the reason; others after the operation timeout.
    pub async fn throttle_log_dirs(&self, bytes_per_second: Option<u64>) -> Result<(), ClientError> {
        self.alter_settings(
            &Resource::Cluster,
            &[(RATE.to_owned(), bytes_per_second.map(|rate| rate.to_string()))].into(),
        )
        .await
    }
}
