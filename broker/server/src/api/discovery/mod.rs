//! Requests with which a client learns about the cluster: API versions, brokers and leaders.

pub(crate) mod api_versions;
mod describe_cluster;
mod describe_topic_partitions;
pub(super) mod kafka_levels;
mod metadata;
