//! AlterReplicaLogDirs (KIP-113): moves this broker's replicas to other log directories.

use host::Host;
use model::sorted::SortedMap;
use protocol::NO_ERROR;
use protocol::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use protocol::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};

use crate::api::{Handler, RequestContext};

impl Handler for AlterReplicaLogDirsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> AlterReplicaLogDirsResponse {
        // Of several directories for one partition the last counts, as in Kafka.
        let mut topics = SortedMap::<_, SortedMap<i32, &str>>::new();
        for (path, topic) in request.dirs.iter().flat_map(|dir| dir.topics.iter().map(|topic| (&dir.path, topic))) {
            for &index in &topic.partitions {
                topics.entry(&topic.name).or_default().insert(index, path.as_str());
            }
        }
        let mut moves = Vec::new();
        for (topic, partitions) in &topics {
            moves.extend(partitions.iter().map(|(&index, &path)| (topic.as_str(), index, path)));
        }
        let mut results = context.services.replicas.request_moves(&moves).await.into_iter();
        let topics = topics.into_iter().map(|(topic, partitions)| {
            let codes = results.by_ref().map(|result| result.map_or_else(|error| error.code(), |()| NO_ERROR));
            let partitions = partitions.into_keys().zip(codes).map(|(index, code)| partition(index, code));
            AlterReplicaLogDirTopicResult::default()
                .with_topic_name(topic.clone())
                .with_partitions(partitions.collect())
        });
        AlterReplicaLogDirsResponse::default().with_results(topics.collect())
    }
}

pub(crate) fn refuse_all(request: &AlterReplicaLogDirsRequest, code: i16) -> AlterReplicaLogDirsResponse {
    let topics = request.dirs.iter().flat_map(|directory| &directory.topics).map(|topic| {
        let partitions = topic.partitions.iter().map(|&index| partition(index, code)).collect();
        AlterReplicaLogDirTopicResult::default().with_topic_name(topic.name.clone()).with_partitions(partitions)
    });
    AlterReplicaLogDirsResponse::default().with_results(topics.collect())
}

fn partition(index: i32, code: i16) -> AlterReplicaLogDirPartitionResult {
    AlterReplicaLogDirPartitionResult::default().with_partition_index(index).with_error_code(code)
}
