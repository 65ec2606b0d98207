//! Polls each real server for Metadata and DescribeQuorum, and writes what changes to the trace.
//!
//! A node asks only its own process, so no network fault is in the way. The cluster view, the bounds and the reports
//! then work from the same events as in a simulated run. A state that lasts less than [`INTERVAL`] may be missed.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use client::{Channel, PartitionInfo};
use evidence::{Annotation, NodeName};
use futures_util::future::{OptionFuture, join};
use host::Host;
use model::sorted::SortedMap;
use model::{BrokerId, Endpoint, Event, LeaderEpoch, Offset, PartitionEpoch, PartitionId, TopicId};
use parking_lot::Mutex;
use protocol::NO_ERROR;
use protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use protocol::messages::{
    AnyRequest, DescribeQuorumRequest, DescribeQuorumResponse, MetadataRequest, MetadataResponse, topic_id, topic_name,
};
use server::Config;
use sim::SimHost;

use super::CONTROLLER_PORT;

const INTERVAL: Duration = Duration::from_millis(100);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The first version with topic ids.
const METADATA_VERSION: i16 = 10;

type Partitions = SortedMap<PartitionId, PartitionInfo>;

#[derive(Clone, Default)]
pub(super) struct Metadata(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The last response of each node's current process. That of a controller has no partitions.
    responses: SortedMap<String, Partitions>,
    topics: BTreeMap<TopicId, String>,
    /// What the trace has. Metadata has no partition epoch, so the changes are counted instead.
    partitions: SortedMap<PartitionId, (PartitionEpoch, PartitionInfo)>,
    quorum_epoch: Option<LeaderEpoch>,
}

impl Metadata {
    /// Runs for as long as the node's process does.
    pub(super) async fn follow(self, host: SimHost, config: Config) -> Infallible {
        self.0.lock().responses.remove(host.name());
        let metadata = MetadataRequest::default().with_topics(None).with_allow_auto_topic_creation(false);
        let log = TopicData::default().with_topic_name(topic_name("__cluster_metadata"));
        let quorum =
            DescribeQuorumRequest::default().with_topics(vec![log.with_partitions(vec![PartitionData::default()])]);
        let controller = Endpoint::new(host.name(), CONTROLLER_PORT);
        let partitions = poll(&host, &config.listener, (METADATA_VERSION, metadata), |response| {
            self.update(&host, |state| state.learn_partitions(host.name(), response));
        });
        let leader = poll(&host, &controller, (0, quorum), |response| {
            self.update(&host, |state| state.learn_quorum(host.name(), &config, &response));
        });
        let partitions = OptionFuture::from(config.is_broker.then_some(partitions));
        join(partitions, OptionFuture::from(config.is_controller().then_some(leader))).await;
        std::future::pending().await
    }

    fn update(&self, host: &SimHost, learn: impl FnOnce(&mut State) -> Vec<Event>) {
        let had_responded = self.has_responded(host.name());
        let events = learn(&mut self.0.lock());
        if !had_responded && self.has_responded(host.name()) {
            host.note(Annotation::Responds.into());
        }
        events.into_iter().for_each(|event| host.witness(event));
    }

    pub(super) fn has_responded(&self, node: &str) -> bool {
        self.0.lock().responses.contains_key(node)
    }

    /// The nodes have converged when every broker knows a leader and a full in-sync set for each partition.
    pub(super) fn stall(&self, nodes: &[NodeName]) -> Option<String> {
        let state = self.0.lock();
        nodes.iter().find_map(|node| {
            let Some(partitions) = state.responses.get(&*node.0) else {
                return Some(format!("{node} does not respond"));
            };
            partitions.iter().find_map(|(id, partition)| {
                let name = format!("{}/{}", state.topics.get(&id.topic)?, id.index);
                let missing = partition.replicas.iter().find(|replica| !partition.in_sync.contains(replica));
                match (partition.leader, missing) {
                    (None, _) => Some(format!("{name} has no leader, according to {node}")),
                    (_, Some(replica)) => {
                        Some(format!("broker {replica} is not in the ISR of {name}, according to {node}"))
                    }
                    _ => None,
                }
            })
        })
    }
}

impl State {
    fn learn_partitions(&mut self, node: &str, response: MetadataResponse) -> Vec<Event> {
        let (mut events, mut partitions) = (Vec::new(), Partitions::new());
        let brokers = |ids: &[protocol::messages::BrokerId]| ids.iter().map(|id| BrokerId(id.0)).collect::<Vec<_>>();
        for reported in response.topics.iter().filter(|topic| topic.error_code == NO_ERROR) {
            let (topic, name) = (topic_id(reported.topic_id), reported.name.as_ref().map(|name| name.to_string()));
            if self.topics.insert(topic, name.clone().unwrap_or_default()).is_none() {
                events.push(Event::TopicMade { topic, name: name.unwrap_or_default() });
            }
            for partition in &reported.partitions {
                let mut in_sync = brokers(&partition.isr_nodes);
                in_sync.sort_unstable();
                let info = PartitionInfo {
                    leader: (0 <= partition.leader_id.0).then_some(BrokerId(partition.leader_id.0)),
                    leader_epoch: LeaderEpoch(partition.leader_epoch),
                    replicas: brokers(&partition.replica_nodes),
                    in_sync,
                };
                partitions.insert(PartitionId { topic, index: partition.partition_index }, info);
            }
        }
        let before = self.responses.insert(node.into(), partitions.clone()).unwrap_or_default();
        for (partition, info) in partitions {
            // Within a leader epoch, a broker that lags cannot be told from one that is ahead. One that is cut off
            // repeats itself, so only a response that has changed counts.
            let has_changed = before.get(&partition).is_some_and(|before| *before != info);
            let partition_epoch = match self.partitions.get(&partition) {
                None => PartitionEpoch(0),
                Some((_, known)) if *known == info || info.leader_epoch < known.leader_epoch => continue,
                Some((_, known)) if info.leader_epoch == known.leader_epoch && !has_changed => continue,
                Some((epoch, _)) => PartitionEpoch(epoch.0 + 1),
            };
            let known = self.partitions.insert(partition, (partition_epoch, info.clone()));
            let PartitionInfo { leader, leader_epoch, replicas, in_sync } = info;
            if known.is_none_or(|(_, known)| known.replicas != replicas) {
                events.push(Event::ReplicasChanged { partition, partition_epoch, replicas, adding: Vec::new() });
            }
            events.push(Event::PartitionChanged { partition, leader, leader_epoch, partition_epoch, in_sync });
        }
        events
    }

    fn learn_quorum(&mut self, node: &str, config: &Config, response: &DescribeQuorumResponse) -> Vec<Event> {
        if !config.is_broker {
            self.responses.entry(node.into()).or_default();
        }
        let mut logs = response.topics.iter().flat_map(|topic| &topic.partitions);
        let led =
            logs.find(|log| log.error_code == NO_ERROR && Some(BrokerId(log.leader_id.0)) == NodeName::node_id(node));
        let Some(log) = led.filter(|log| self.quorum_epoch < Some(LeaderEpoch(log.leader_epoch))) else {
            return Vec::new();
        };
        let epoch = *self.quorum_epoch.insert(LeaderEpoch(log.leader_epoch));
        vec![Event::QuorumLeader { epoch, log_end: Offset(log.high_watermark.max(0)) }]
    }
}

/// Repeats a request forever.
async fn poll<R: AnyRequest + Sync>(
    host: &SimHost,
    endpoint: &Endpoint,
    (version, request): (i16, R),
    take: impl Fn(R::Response),
) {
    loop {
        if let Ok(mut channel) = Channel::connect(host, endpoint, "trial-observer", REQUEST_TIMEOUT).await {
            while let Ok(response) = channel.call(version, &request, REQUEST_TIMEOUT).await {
                take(response);
                host.sleep(INTERVAL).await;
            }
        }
        host.sleep(INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use protocol::messages::BrokerId as NodeId;
    use protocol::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};

    use super::*;

    /// The in-sync sets that this response adds to the trace.
    fn learn(metadata: &Metadata, node: &str, epoch: i32, in_sync: &[i32]) -> Vec<usize> {
        let partition = MetadataResponsePartition::default()
            .with_leader_id(NodeId(1))
            .with_leader_epoch(epoch)
            .with_replica_nodes([1, 2, 3].map(NodeId).into())
            .with_isr_nodes(in_sync.iter().copied().map(NodeId).collect());
        let topic = MetadataResponseTopic::default().with_name(Some(topic_name("orders")));
        let response = MetadataResponse::default().with_topics(vec![topic.with_partitions(vec![partition])]);
        let events = metadata.0.lock().learn_partitions(node, response).into_iter();
        let size = |event| match event {
            Event::PartitionChanged { in_sync, .. } => Some(in_sync.len()),
            _ => None,
        };
        events.filter_map(size).collect()
    }

    #[test]
    fn a_broker_that_is_cut_off_does_not_undo_a_change() {
        let metadata = Metadata::default();
        assert_eq!(learn(&metadata, "broker 1", 4, &[1, 2, 3]), [3]);
        assert_eq!(learn(&metadata, "broker 3", 4, &[3, 2, 1]), [0; 0]);
        assert_eq!(learn(&metadata, "broker 1", 4, &[1, 2]), [2]);
        assert_eq!(learn(&metadata, "broker 3", 4, &[1, 2, 3]), [0; 0]);
        assert_eq!(learn(&metadata, "broker 2", 3, &[1]), [0; 0]);
        assert_eq!(learn(&metadata, "broker 4", 5, &[1]), [1]);
    }

    #[test]
    fn a_cluster_has_converged_only_when_every_broker_sees_all_replicas_in_sync() {
        let (metadata, nodes) = (Metadata::default(), ["broker 1", "broker 2"].map(|name| NodeName(name.into())));
        learn(&metadata, "broker 1", 0, &[1, 2, 3]);
        assert_eq!(metadata.stall(&nodes).unwrap(), "broker 2 does not respond");
        learn(&metadata, "broker 2", 0, &[1, 2]);
        assert_eq!(metadata.stall(&nodes).unwrap(), "broker 3 is not in the ISR of orders/0, according to broker 2");
        learn(&metadata, "broker 2", 0, &[1, 2, 3]);
        assert_eq!(metadata.stall(&nodes), None);
    }
}
