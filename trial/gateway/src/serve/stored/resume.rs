//! A session that starts on stored disks: to its servers, a restart after all of them crashed.

use std::time::Duration;

use client::Channel;
use host::Host;
use model::Endpoint;
use protocol::messages::MetadataRequest;
use protocol::messages::metadata_response::MetadataResponsePartition;
use scenarios::Scenario;
use sim::SimHost;

/// Simulated time after which clients are let in although a broker or a replica is still missing.
const RECOVERY_MAX: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(100);
const METADATA_VERSION: i16 = 12;

/// The scenario without what has happened in the first session. Repeating its changes could delete a topic again.
pub(crate) fn cluster_only(scenario: &Scenario) -> Scenario {
    let mut scenario = scenario.clone();
    (scenario.old, scenario.jobs, scenario.workers) = Default::default();
    (scenario.topics, scenario.producers, scenario.consumers, scenario.pipelines) = Default::default();
    (scenario.groups, scenario.phases, scenario.faults, scenario.changes, scenario.expect) = Default::default();
    scenario
}

/// Waits until each broker reports all brokers, and a leader and a full in-sync set for every partition.
pub(crate) async fn wait_for_recovery(host: &SimHost, brokers: &[Endpoint]) {
    let recovery = async {
        for broker in brokers {
            while has_recovered(host, broker, brokers.len()).await != Some(true) {
                host.sleep(PAUSE).await;
            }
        }
    };
    let _served_anyway = host::timeout(host, RECOVERY_MAX, recovery).await;
}

async fn has_recovered(host: &SimHost, broker: &Endpoint, brokers: usize) -> Option<bool> {
    let mut channel = Channel::connect(host, broker, "trial", RECOVERY_MAX).await.ok()?;
    let request = MetadataRequest::default().with_topics(None);
    let metadata = channel.call(METADATA_VERSION, &request, RECOVERY_MAX).await.ok()?;
    let is_whole = |partition: &MetadataResponsePartition| {
        0 <= partition.leader_id.0 && partition.isr_nodes.len() == partition.replica_nodes.len()
    };
    Some(metadata.brokers.len() == brokers && metadata.topics.iter().flat_map(|topic| &topic.partitions).all(is_whole))
}
