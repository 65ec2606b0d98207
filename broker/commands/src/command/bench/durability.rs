//! When a cluster counts a record as safe. Whether it syncs is the first thing that the reader of a comparison asks.

use client::{Acks, Admin, Resource, TopicInfo};
use host::real::RealHost;

/// A line for the method of a report. The user may lack the permission to read settings.
pub(super) async fn describe(admin: &Admin<RealHost>, topic: &TopicInfo, name: &str, acks: Acks) -> String {
    let Some(partition) = topic.partitions.first() else { return format!("{}unknown.", figures::DURABILITY) };
    let settings = admin.settings(&Resource::Topic(name.into())).await.unwrap_or_default();
    let policy = match partition.leader {
        Some(leader) => admin.broker_setting(leader, "flush.policy").await.ok().flatten(),
        None => None,
    };
    let replicas = partition.replicas.len();
    let value = |name: &str| settings.iter().find(|setting| setting.name == name)?.value.as_deref();
    // The keys of this broker, of Kafka and of Redpanda.
    let syncs = match (policy.as_deref(), value("flush.messages"), value("write.caching")) {
        _ if acks == Acks::None => "with acks=0 no write is acknowledged",
        _ if acks == Acks::Leader => "with acks=1 an acknowledgement waits for no follower",
        (Some("commit"), ..) | (None, Some("1"), None) | (None, _, Some("false" | "disabled")) => {
            "each write is synced to disk before its acknowledgement"
        }
        (None, None, None) => "the flush settings cannot be read",
        _ => "acknowledgements do not wait for a sync to disk",
    };
    let in_sync = value("min.insync.replicas").unwrap_or("unknown");
    format!("{}{syncs}; replication factor {replicas}, min.insync.replicas {in_sync}.", figures::DURABILITY)
}

/// With a broker down, the figures are those of fewer copies.
pub(super) fn missing_replicas(topic: &TopicInfo) -> Option<String> {
    let count = topic.partitions.iter().filter(|partition| partition.in_sync.len() < partition.replicas.len()).count();
    let all = topic.partitions.len();
    (0 < count).then(|| format!("{}{count} of {all} partitions had a replica that was out of sync.", figures::CAUTION))
}
