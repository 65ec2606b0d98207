//! A broker that has only `controller.quorum.bootstrap.servers` asks them for the voters and the cluster id.

use std::time::Duration;

use config::{Config, Voter};
use host::Host;
use model::{BrokerId, ClusterId, Endpoint};
use protocol::NO_ERROR;
use protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use protocol::messages::{DescribeClusterRequest, DescribeQuorumRequest, topic_name};

use super::dialer::{Dialer, Purpose};

/// The first version of DescribeCluster with an endpoint type, and the type that lists controllers (KIP-919).
const VERSION: i16 = 1;
const CONTROLLERS: i8 = 2;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// Failures are logged in the first round, and then once in so many.
const ROUNDS_PER_WARNING: u64 = 20;

/// Fills in `config.voters` if it is empty, and a missing cluster id with it. Retries until a controller responds.
///
/// # Errors
/// If the cluster that responds conflicts with this node's configuration.
pub(crate) async fn find_voters<H: Host>(config: &mut Config, host: &H, dialer: &Dialer<H>) -> Result<(), String> {
    if !config.voters.is_empty() || config.quorum_bootstrap_servers.is_empty() {
        return Ok(());
    }
    let (server, cluster_id, voters) = first_response(config, host, dialer).await;
    if let Some(own) = config.cluster_id.as_ref().filter(|own| **own != cluster_id) {
        return Err(format!(
            "the controller at {server} belongs to cluster {cluster_id}, but cluster.id is {own}: correct \
             cluster.id or controller.quorum.bootstrap.servers"
        ));
    }
    if let Some(voter) = voters.iter().find(|voter| voter.id == config.node_id) {
        return Err(format!(
            "node.id {} is in use by the controller at {}: give this broker another node.id",
            voter.id, voter.endpoint
        ));
    }
    tracing::info!(%server, cluster = %cluster_id, voters = voters.len(), "found the metadata quorum");
    (config.cluster_id, config.voters) = (Some(cluster_id), voters);
    Ok(())
}

async fn first_response<H: Host>(config: &Config, host: &H, dialer: &Dialer<H>) -> (Endpoint, ClusterId, Vec<Voter>) {
    let mut round = 0;
    loop {
        for server in &config.quorum_bootstrap_servers {
            match describe_quorum(dialer, server, config.request_timeout).await {
                Ok((cluster_id, voters)) => return (server.clone(), cluster_id, voters),
                Err(error) if round % ROUNDS_PER_WARNING == 0 => tracing::warn!(
                    %server, error,
                    "waiting for a controller in controller.quorum.bootstrap.servers; check that it is running"
                ),
                Err(_) => {}
            }
        }
        round += 1;
        host.sleep(RETRY_INTERVAL).await;
    }
}

async fn describe_quorum<H: Host>(
    dialer: &Dialer<H>,
    server: &Endpoint,
    timeout: Duration,
) -> Result<(ClusterId, Vec<Voter>), String> {
    let mut channel =
        dialer.connect(Purpose::ToController, server, timeout).await.map_err(|error| error.to_string())?;
    let request = DescribeClusterRequest::default().with_endpoint_type(CONTROLLERS);
    let response = channel.call(VERSION, &request, timeout).await.map_err(|error| error.to_string())?;
    if response.error_code != NO_ERROR {
        return Err(format!("DescribeCluster failed with error code {}", response.error_code));
    }
    let voters = response.brokers.iter().filter_map(|node| {
        let endpoint = Endpoint::new(node.host.as_str(), u16::try_from(node.port).ok()?);
        Some(Voter { id: BrokerId(node.broker_id.0), endpoint })
    });
    match voters.collect::<Vec<_>>() {
        voters if voters.is_empty() => Err("the response lists no voters".into()),
        voters => Ok((ClusterId(response.cluster_id.to_string()), voters)),
    }
}

/// The leader of the quorum that the voter at `server` belongs to. A leader without a majority resigns within seconds.
pub(crate) async fn quorum_leader<H: Host>(
    dialer: &Dialer<H>,
    server: &Endpoint,
    timeout: Duration,
) -> Option<BrokerId> {
    let partition = PartitionData::default().with_partition_index(model::PartitionId::METADATA.index);
    let topic = TopicData::default().with_topic_name(topic_name("__cluster_metadata")).with_partitions(vec![partition]);
    let mut channel = dialer.connect(Purpose::ToController, server, timeout).await.ok()?;
    let response = channel.call(0, &DescribeQuorumRequest::default().with_topics(vec![topic]), timeout).await.ok()?;
    let described = response.topics.first()?.partitions.first()?;
    (described.error_code == NO_ERROR).then_some(BrokerId(described.leader_id.0))
}
