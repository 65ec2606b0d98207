//! Replica sizes per broker (KIP-113), which show the progress of a reassignment.

use std::collections::BTreeMap;

use host::Host;
use model::BrokerId;
use protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use protocol::messages::{DescribeLogDirsRequest, topic_name};

use crate::{Admin, ClientError, Move, TopicPartition};

/// Bytes by partition and broker. Unreachable brokers are omitted.
pub type Sizes = BTreeMap<(TopicPartition, BrokerId), u64>;

impl<H: Host> Admin<H> {
    /// The current sizes of the replicas in these reassignments.
    ///
    /// # Errors
    /// If the brokers cannot be listed within the operation timeout.
    pub async fn sizes(&self, moves: &[Move]) -> Result<Sizes, ClientError> {
        let brokers = self.describe_cluster().await?.brokers;
        let wait_max = self.cluster.config().request_timeout;
        let mut sizes = Sizes::new();
        for (&broker, endpoint) in &brokers {
            let own = moves.iter().filter(|moving| moving.replicas.contains(&broker));
            let topics = own.map(|moving| {
                DescribableLogDirTopic::default()
                    .with_topic(topic_name(&moving.partition.topic))
                    .with_partitions(vec![moving.partition.partition])
            });
            let request = DescribeLogDirsRequest::default().with_topics(Some(topics.collect()));
            let Ok(mut node) = self.cluster.connect(endpoint).await else { continue };
            let Ok(answer) = node.ask(|_version| request, wait_max).await else { continue };
            for topic in answer.results.iter().flat_map(|directory| &directory.topics) {
                for partition in topic.partitions.iter().filter(|partition| !partition.is_future_key) {
                    let name = TopicPartition::new(topic.name.as_str(), partition.partition_index);
                    sizes.insert((name, broker), u64::try_from(partition.partition_size).unwrap_or(0));
                }
            }
        }
        Ok(sizes)
    }
}

impl Move {
    /// The percentage that the new replicas have copied, or `None` if unknown. The total grows as producers write.
    pub fn percent(&self, sizes: &Sizes) -> Option<u64> {
        let size = |broker: &BrokerId| sizes.get(&(self.partition.clone(), *broker)).copied();
        let whole = self.replicas.iter().filter(|broker| !self.adding.contains(broker)).filter_map(size).max()?;
        let wanted = whole.saturating_mul(self.adding.len() as u64);
        let have: u64 = self.adding.iter().filter_map(size).map(|own| own.min(whole)).sum();
        // Nothing to copy counts as complete.
        Some(have.saturating_mul(100).checked_div(wanted).unwrap_or(100))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reassignment_progress_combines_all_added_replicas() {
        let partition = TopicPartition::new("orders", 0);
        let [first, second, third, fourth] = [1, 2, 3, 4].map(BrokerId);
        let (adding, removing) = (vec![third, fourth], vec![second]);
        let moving =
            Move { partition: partition.clone(), replicas: vec![first, second, third, fourth], adding, removing };
        let sizes = |known: &[(BrokerId, u64)]| {
            known.iter().map(|&(broker, bytes)| ((partition.clone(), broker), bytes)).collect::<Sizes>()
        };
        assert_eq!(moving.percent(&sizes(&[(first, 400), (second, 390), (third, 100)])), Some(12));
        assert_eq!(moving.percent(&sizes(&[(first, 400), (third, 500), (fourth, 400)])), Some(100));
        assert_eq!(moving.percent(&sizes(&[(first, 0)])), Some(100), "there is nothing to copy");
        assert_eq!(moving.percent(&sizes(&[(third, 100)])), None, "nobody knows how much there is");
    }
}
