//! Requests with which a client learns about the cluster: API versions, brokers and leaders.

pub(crate) mod api_versions;
pub(crate) mod describe_cluster;
pub(crate) mod describe_topic_partitions;
pub(crate) mod kafka_levels;
pub(crate) mod metadata;
