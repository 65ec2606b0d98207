//! DescribeLogDirs: this broker's disk usage, by log directory and partition (KIP-113, KIP-827).

use std::sync::Arc;

use host::{Disk, Host, Space};
use model::sorted::SortedMap;
use protocol::ErrorCode;
use protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse, string, topic_name};

use crate::api::{Handler, RequestContext, Services};
use crate::replication::partition::Partition;
use crate::replication::tiering;

impl Handler for DescribeLogDirsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DescribeLogDirsResponse {
        let services = &context.services;
        // Read once, so that a replica that moves meanwhile is still in exactly one directory.
        let replicas: Vec<_> = services.replicas.responsive_partitions().map(|one| (one.directory(), one)).collect();
        let directories = services.replicas.directories.each().map(|(directory, path, failure)| {
            let result = DescribeLogDirsResult::default().with_log_dir(string(path));
            if services.replicas.is_stalled_or_hung(directory) {
                return result.with_error_code(ErrorCode::KafkaStorageError.code());
            }
            services.replicas.refresh_notices(directory);
            match services.host.disk().space(path) {
                Ok(space) if failure.is_none() => with_space(result, space).with_topics(topics(
                    services,
                    &replicas,
                    directory,
                    request.topics.as_deref(),
                )),
                Ok(_) | Err(_) => result.with_error_code(ErrorCode::KafkaStorageError.code()),
            }
        });
        let mut response = DescribeLogDirsResponse::default().with_results(directories.collect());
        for (tag, lines) in [
            (client::REMOTE_PROBLEMS_TAG, tiering::problems(&services.replicas)),
            (client::UNEXPLAINED_OBJECTS_TAG, tiering::unexplained_objects(&services.replicas)),
            (client::NEAR_LIMITS_TAG, services.nearly_reached_limits()),
            (client::DAMAGED_LOGS_TAG, services.replicas.damaged_logs()),
            (client::NOTICES_TAG, services.replicas.notices()),
        ] {
            // Only flexible versions have tagged fields.
            if !lines.is_empty() && 2 <= context.version {
                response.unknown_tagged_fields.insert(tag, lines.join("\n").into());
            }
        }
        response
    }
}

fn with_space(result: DescribeLogDirsResult, space: Space) -> DescribeLogDirsResult {
    let bytes = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    result.with_total_bytes(bytes(space.total)).with_usable_bytes(bytes(space.free))
}

/// The requested logs in one directory, and the copies that moves are making there. A null topic list means all.
fn topics<H: Host>(
    services: &Services<H>,
    replicas: &[(usize, Arc<Partition<H>>)],
    directory: usize,
    requested: Option<&[DescribableLogDirTopic]>,
) -> Vec<DescribeLogDirsTopic> {
    let image = services.cluster.image();
    let mut topics: SortedMap<&str, Vec<DescribeLogDirsPartition>> = SortedMap::new();
    for (present, partition) in replicas {
        let is_here = *present == directory;
        let copy = services.replicas.moves.progress(partition.id).filter(|copy| !is_here && copy.to == directory);
        let topic = image.topics.get(&partition.id.topic).filter(|_| is_here || copy.is_some());
        let Some(topic) = topic.filter(|topic| is_requested(requested, &topic.name, partition.id.index)) else {
            continue;
        };
        let log = partition.log_status();
        let (bytes, lag) = match copy {
            Some(copy) => (copy.bytes, (log.end.0 - copy.end.unwrap_or(log.start).0).max(0)),
            None => (log.bytes, log.lag),
        };
        let described = DescribeLogDirsPartition::default()
            .with_partition_index(partition.id.index)
            .with_partition_size(i64::try_from(bytes).unwrap_or(i64::MAX))
            .with_offset_lag(lag)
            .with_is_future_key(!is_here);
        topics.entry(&topic.name).or_default().push(described);
    }
    let topics = topics.into_iter().map(|(name, partitions)| {
        DescribeLogDirsTopic::default().with_name(topic_name(name)).with_partitions(partitions)
    });
    topics.collect()
}

fn is_requested(requested: Option<&[DescribableLogDirTopic]>, topic: &str, index: i32) -> bool {
    requested.is_none_or(|requested| {
        requested.iter().any(|one| one.topic.as_str() == topic && one.partitions.contains(&index))
    })
}
