//! What the broker says of itself, as log lines: rare facts at `info` or above, the flow of records at `debug`.

use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

use model::{Event, PartitionId, TopicId};
use tracing::{debug, error, info, warn};

/// The names of the topics that the metadata has: events know them by their ids, and people by their names.
#[derive(Default)]
pub(super) struct TopicNames(RwLock<BTreeMap<TopicId, String>>);

impl TopicNames {
    pub(super) fn log(&self, event: &Event) {
        match event {
            Event::TopicMade { topic, name } => {
                debug!(topic = name, id = %topic, "topic added");
                self.0.write().unwrap_or_else(PoisonError::into_inner).insert(*topic, name.clone());
            }
            Event::TopicRemoved { topic } => {
                let name = self.0.write().unwrap_or_else(PoisonError::into_inner).remove(topic);
                debug!(topic = name, id = %topic, "topic removed");
            }
            event => log(event, |partition| self.name(partition)),
        }
    }

    /// As `orders/3`; one of the metadata, or of a topic that is gone, by its id.
    fn name(&self, partition: &PartitionId) -> String {
        match self.0.read().unwrap_or_else(PoisonError::into_inner).get(&partition.topic) {
            Some(topic) => format!("{topic}/{}", partition.index),
            None => partition.to_string(),
        }
    }
}

fn log(event: &Event, name: impl Fn(&PartitionId) -> String) {
    match event {
        Event::QuorumLeader { epoch, log_end } => info!(%epoch, %log_end, "now leads the metadata quorum"),
        Event::QuorumFollower { epoch, leader } => {
            info!(%epoch, %leader, "now follows the leader of the metadata quorum")
        }
        Event::BrokerRegistered { broker, epoch, .. } => info!(%broker, broker_epoch = %epoch, "broker registered"),
        Event::BrokerUnregistered { broker } => info!(%broker, "broker unregistered"),
        Event::LevelFinalized { level } => info!(%level, "metadata.version changed"),
        Event::BrokerFenced { broker } => {
            warn!(%broker, "broker fenced; it cannot lead partitions until it is unfenced")
        }
        Event::BrokerUnfenced { broker } => info!(%broker, "broker unfenced"),
        Event::BecameLeader { partition: id, epoch, log_end, high_watermark } => {
            info!(partition = name(id), %id, %epoch, %log_end, %high_watermark, "now leads a partition");
        }
        Event::BecameFollower { partition: id, epoch, leader, log_end } => {
            info!(partition = name(id), %id, %epoch, %leader, %log_end, "now follows the leader of a partition");
        }
        Event::Recovered { partition: id, log_start, log_end, cut_bytes } if 0 < *cut_bytes => {
            warn!(
                partition = name(id), %id, %log_start, %log_end, cut_bytes,
                "recovery truncated an incomplete write at the end of the log"
            );
        }
        Event::Truncated { partition: id, from, to } => {
            info!(partition = name(id), %id, %from, %to, "truncated the log to match the leader");
        }
        Event::LogGivenUp { partition: id, leader_epoch, start, end, to } => {
            warn!(
                partition = name(id), %id, %leader_epoch, %start, %end, %to,
                "log has no overlap with the leader's after an unclean election; resetting it"
            );
        }
        Event::DamagedLogGivenUp { partition: id, leader_epoch, to } => {
            warn!(
                partition = name(id), %id, %leader_epoch, %to,
                "setting the damaged log aside and fetching it again from the leader"
            );
        }
        Event::LogStartAdvanced { partition: id, from, to, reason } => {
            info!(partition = name(id), %id, %from, %to, ?reason, "advanced the log start offset");
        }
        Event::Compacted { partition: id, from, to, .. } => {
            info!(partition = name(id), %id, %from, %to, "compacted log segments");
        }
        Event::StorageFailed { partition: id } => {
            error!(partition = name(id), %id, "storage error; the replica has failed");
        }
        // The flow of records and of metadata; what a broker learns to say is told here until it earns a line above.
        event => debug!(?event),
    }
}
