//! DescribeLogDirs: this broker's disk usage, by log directory and partition (KIP-113, KIP-827).

use std::collections::BTreeMap;

use host::{Disk, Host, Space};
use protocol::ErrorCode;
use protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use protocol::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse, string, topic_name};

use crate::api::{Handler, RequestContext, Services};

impl Handler for DescribeLogDirsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DescribeLogDirsResponse {
        let services = &context.services;
        let directories = services.replicas.directories.each().map(|(directory, path, failure)| {
            let result = DescribeLogDirsResult::default().with_log_dir(string(path));
            match services.host.disk().space(path) {
                Ok(space) if failure.is_none() => {
                    with_space(result, space).with_topics(topics(services, directory, request.topics.as_deref()))
                }
                Ok(_) | Err(_) => result.with_error_code(ErrorCode::KafkaStorageError.code()),
            }
        });
        DescribeLogDirsResponse::default().with_results(directories.collect())
    }
}

fn with_space(result: DescribeLogDirsResult, space: Space) -> DescribeLogDirsResult {
    let bytes = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    result.with_total_bytes(bytes(space.total)).with_usable_bytes(bytes(space.free))
}

/// The requested partitions in one directory. A null list of topics requests all of them.
fn topics<H: Host>(
    services: &Services<H>,
    directory: usize,
    requested: Option<&[DescribableLogDirTopic]>,
) -> Vec<DescribeLogDirsTopic> {
    let image = services.cluster.image();
    let mut topics: BTreeMap<&str, Vec<DescribeLogDirsPartition>> = BTreeMap::new();
    for partition in services.replicas.partitions().iter().filter(|partition| partition.directory == directory) {
        let Some(topic) = image.topics.get(&partition.id.topic) else { continue };
        if is_requested(requested, &topic.name, partition.id.index) {
            let standing = partition.log_status();
            let described = DescribeLogDirsPartition::default()
                .with_partition_index(partition.id.index)
                .with_partition_size(i64::try_from(standing.bytes).unwrap_or(i64::MAX))
                .with_offset_lag(standing.lag);
            topics.entry(&topic.name).or_default().push(described);
        }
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
