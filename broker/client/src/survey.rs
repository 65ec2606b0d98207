//! What each node reports of itself and of its cluster: the facts for a health check.

use std::collections::BTreeMap;

use host::Host;
use model::{BrokerId, ClusterId, Endpoint, MetadataVersion, MetadataVersions};
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use protocol::messages::describe_log_dirs_response::DescribeLogDirsResult;
use protocol::messages::{
    AnyRequest, ApiKey, ApiVersionsResponse, DescribeClusterRequest, DescribeClusterResponse, DescribeConfigsRequest,
    DescribeLogDirsRequest, string,
};
use protocol::{ErrorCode, NO_ERROR};

use crate::{Admin, Channel, ClientError, features};

/// Endpoint types of DescribeCluster (KIP-919).
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;
/// The first version of DescribeCluster that lists fenced brokers (KIP-1073).
const FENCED_SINCE: i16 = 2;
/// Resource types of DescribeConfigs.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;

/// A registered broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerInfo {
    /// Its advertised address.
    pub endpoint: Endpoint,
    /// `broker.rack`
    pub rack: Option<String>,
    /// A fenced broker is registered, but may not lead partitions.
    pub is_fenced: bool,
}

/// What one node reports. Its view of the cluster may be stale if it knows no controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeInfo {
    /// None if it is none of the brokers and voters that it knows.
    pub id: Option<BrokerId>,
    /// `cluster.id`
    pub cluster: ClusterId,
    /// `process.roles` includes `controller`.
    pub is_controller: bool,
    /// The active controller.
    pub controller: Option<BrokerId>,
    /// The registered brokers.
    pub brokers: BTreeMap<BrokerId, BrokerInfo>,
    /// The voters of the metadata quorum, and their addresses.
    pub voters: BTreeMap<BrokerId, Endpoint>,
    /// The values of `metadata.version` that its release supports.
    pub versions: MetadataVersions,
    /// The cluster's `metadata.version`.
    pub finalized: Option<MetadataVersion>,
    /// The node's own `log.dirs`.
    pub directories: Vec<LogDirectoryInfo>,
}

/// One of a node's `log.dirs`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogDirectoryInfo {
    /// The path on the node's machine.
    pub path: String,
    /// False if the directory has failed.
    pub is_online: bool,
    /// Of its device; none if the node does not report them.
    pub space: Option<host::Space>,
}

/// A connection that uses newer versions of some requests than the rest of the client needs.
struct Survey<H: Host> {
    channel: Channel<H>,
    versions: ApiVersionsResponse,
    wait_max: std::time::Duration,
}

impl<H: Host> Admin<H> {
    /// Asks the node at `endpoint`, once. A controller listener shows neither brokers nor directories.
    ///
    /// # Errors
    /// If it does not respond, or refuses a request.
    pub async fn describe_node(&self, endpoint: &Endpoint) -> Result<NodeInfo, ClientError> {
        let mut node = self.survey(endpoint).await?;
        let is_for_brokers = node.versions.api_keys.iter().any(|api| api.api_key == ApiKey::DescribeLogDirs as i16);
        let brokers = if is_for_brokers { listed(&node.describe_cluster(BROKERS).await?) } else { BTreeMap::new() };
        let quorum = node.describe_cluster(CONTROLLERS).await?;
        let voters: BTreeMap<_, _> = listed(&quorum).into_iter().map(|(id, voter)| (id, voter.endpoint)).collect();
        let mut ids: Vec<BrokerId> = brokers.keys().chain(voters.keys()).copied().collect();
        ids.sort_unstable();
        ids.dedup();
        let own = node.roles(&ids).await?;
        let request = DescribeLogDirsRequest::default().with_topics(Some(Vec::new()));
        let directories = if is_for_brokers { node.call(4, |_version| request).await?.results } else { Vec::new() };
        Ok(NodeInfo {
            id: own.as_ref().map(|(id, _)| *id),
            cluster: ClusterId(quorum.cluster_id.to_string()),
            is_controller: own.is_some_and(|(_, roles)| roles.contains("controller")),
            controller: (0 <= quorum.controller_id.0).then_some(BrokerId(quorum.controller_id.0)),
            brokers,
            voters,
            versions: features::known(&node.versions),
            finalized: features::finalized(&node.versions),
            directories: directories.iter().map(directory).collect(),
        })
    }

    /// Every registered broker, also those that are fenced.
    ///
    /// # Errors
    /// After the operation timeout.
    pub async fn registered_brokers(&self) -> Result<BTreeMap<BrokerId, BrokerInfo>, ClientError> {
        let attempt = || async {
            let (endpoint, _) = self.cluster.ask_any_node(|_version| DescribeClusterRequest::default()).await?;
            Ok(listed(&self.survey(&endpoint).await?.describe_cluster(BROKERS).await?))
        };
        self.cluster.retry(attempt).await
    }

    /// The values of `keys` for each of `topics`, in one request. A topic that does not exist is left out.
    ///
    /// # Errors
    /// After the operation timeout.
    pub async fn topic_settings(
        &self,
        topics: &[&str],
        keys: &[&str],
    ) -> Result<BTreeMap<String, BTreeMap<String, String>>, ClientError> {
        let resources = topics.iter().map(|topic| resource(TOPIC, topic, keys)).collect();
        let request = DescribeConfigsRequest::default().with_resources(resources);
        let answer = self.cluster.retry(|| self.cluster.ask_any(|_version| request.clone())).await?;
        let described = answer.results.iter().filter(|result| result.error_code == NO_ERROR).map(|result| {
            let values =
                result.configs.iter().filter_map(|one| Some((one.name.to_string(), one.value.as_ref()?.to_string())));
            (result.resource_name.to_string(), values.collect())
        });
        Ok(described.collect())
    }

    async fn survey(&self, endpoint: &Endpoint) -> Result<Survey<H>, ClientError> {
        let (host, config) = (self.cluster.host(), self.cluster.config());
        let mut channel = Channel::open(host, endpoint, config).await?;
        let versions = features::api_versions(&mut channel, endpoint, config).await?;
        Ok(Survey { channel, versions, wait_max: config.request_timeout })
    }
}

impl<H: Host> Survey<H> {
    /// Sends a request in the newest version that the node has, up to `newest`.
    async fn call<R: AnyRequest + Sync>(
        &mut self,
        newest: i16,
        request: impl FnOnce(i16) -> R,
    ) -> Result<R::Response, ClientError> {
        let api = self.versions.api_keys.iter().find(|api| api.api_key == R::KEY && api.min_version <= newest);
        let version = api.ok_or(ClientError::Version(crate::node::short_name::<R>()))?.max_version.min(newest);
        Ok(self.channel.call(version, &request(version), self.wait_max).await?)
    }

    async fn describe_cluster(&mut self, endpoint_type: i8) -> Result<DescribeClusterResponse, ClientError> {
        let request = |version| {
            let with_fenced = endpoint_type == BROKERS && FENCED_SINCE <= version;
            DescribeClusterRequest::default().with_endpoint_type(endpoint_type).with_include_fenced_brokers(with_fenced)
        };
        let answer = self.call(FENCED_SINCE, request).await?;
        ClientError::from_code(answer.error_code, answer.error_message.as_deref()).map_or(Ok(answer), Err)
    }

    /// Which of `ids` the node is, and its `process.roles`: a node describes only its own configuration.
    async fn roles(&mut self, ids: &[BrokerId]) -> Result<Option<(BrokerId, String)>, ClientError> {
        let resources = ids.iter().map(|id| resource(BROKER, &id.to_string(), &["process.roles"])).collect();
        let answer = self.call(4, |_version| DescribeConfigsRequest::default().with_resources(resources)).await?;
        let own = answer.results.iter().find(|result| result.error_code == NO_ERROR);
        Ok(own.and_then(|own| {
            let roles = own.configs.first().and_then(|roles| roles.value.as_deref()).unwrap_or_default();
            Some((BrokerId(own.resource_name.parse().ok()?), roles.to_owned()))
        }))
    }
}

fn resource(kind: i8, name: &str, keys: &[&str]) -> DescribeConfigsResource {
    DescribeConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(string(name))
        .with_configuration_keys(Some(keys.iter().map(|key| string(key)).collect()))
}

fn listed(answer: &DescribeClusterResponse) -> BTreeMap<BrokerId, BrokerInfo> {
    let brokers = answer.brokers.iter().filter_map(|broker| {
        let endpoint = Endpoint::new(broker.host.as_str(), u16::try_from(broker.port).ok()?);
        let rack = broker.rack.as_ref().map(ToString::to_string);
        Some((BrokerId(broker.broker_id.0), BrokerInfo { endpoint, rack, is_fenced: broker.is_fenced }))
    });
    brokers.collect()
}

fn directory(result: &DescribeLogDirsResult) -> LogDirectoryInfo {
    let bytes = u64::try_from(result.total_bytes).ok().zip(u64::try_from(result.usable_bytes).ok());
    LogDirectoryInfo {
        path: result.log_dir.to_string(),
        is_online: result.error_code != ErrorCode::KafkaStorageError.code(),
        space: bytes.map(|(total, free)| host::Space { total, free }),
    }
}
