//! Admin requests for topics, settings and the cluster.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use host::Host;
use model::{BrokerId, ClusterId, Endpoint, TopicId};
use protocol::ErrorCode;
use protocol::messages::create_partitions_request::CreatePartitionsTopic;
use protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig};
use protocol::messages::delete_topics_request::DeleteTopicState;
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use protocol::messages::metadata_request::MetadataRequestTopic;
use protocol::messages::{
    AnyRequest, CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest, DeleteTopicsRequest,
    DeleteTopicsResponse, DescribeClusterRequest, DescribeConfigsRequest, IncrementalAlterConfigsRequest,
    MetadataRequest, StrBytes, string, topic_id, topic_name, uuid,
};

use crate::{ClientConfig, ClientError, Cluster, TopicInfo};

/// First version of DeleteTopics that takes a topic's id (KIP-516).
const TOPIC_ID_SINCE: i16 = 6;

/// A topic to create. A value of -1 selects the cluster's default.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    /// Up to 249 ASCII letters, digits, `.`, `_` and `-`.
    pub name: String,
    /// The number of partitions, or -1 for `num.partitions`.
    pub partitions: i32,
    /// Replicas per partition, or -1 for `default.replication.factor`.
    pub replication_factor: i16,
    /// Settings such as `min.insync.replicas`.
    pub settings: BTreeMap<String, String>,
}

/// The cluster's id, controller and brokers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterInfo {
    /// `cluster.id`
    pub id: ClusterId,
    /// The node that takes requests for the controller, if one is known.
    pub controller: Option<BrokerId>,
    /// The advertised address of each broker.
    pub brokers: BTreeMap<BrokerId, Endpoint>,
}

/// A resource that has settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resource {
    /// The topic with this name.
    Topic(String),
    /// Cluster-wide defaults for topics that do not override them.
    Cluster,
}

/// One setting as the cluster reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingInfo {
    /// The configuration key.
    pub name: String,
    /// `None` if it has no value, or the broker withholds it.
    pub value: Option<String>,
    /// Set explicitly, rather than a built-in default.
    pub is_set: bool,
    /// Set on this resource, rather than inherited.
    pub is_own: bool,
}

/// The admin client.
pub struct Admin<H: Host> {
    pub(crate) cluster: Cluster<H>,
}

impl<H: Host> Admin<H> {
    /// Does not contact the cluster before the first request.
    pub fn new(host: H, config: ClientConfig) -> Admin<H> {
        Admin { cluster: Cluster::new(host, config) }
    }

    /// Creates a topic and waits for confirmation. An existing topic is an error, unless an earlier attempt of this
    /// call got no response and may have created it.
    ///
    /// # Errors
    /// `Refused` with what is wrong with the request; others after the operation timeout.
    pub async fn create_topic(&self, topic: &NewTopic) -> Result<(), ClientError> {
        self.create_topic_on(topic, &[]).await
    }

    /// The same with the replicas of each partition, its preferred leader first. Unless `assignment` is empty, it
    /// replaces the topic's `partitions` and `replication_factor`.
    ///
    /// # Errors
    /// As [`create_topic`](Admin::create_topic).
    pub async fn create_topic_on(&self, topic: &NewTopic, assignment: &[Vec<BrokerId>]) -> Result<(), ClientError> {
        let wait_max = self.cluster.config().request_timeout;
        let mut in_doubt = false;
        let mut backoff = self.cluster.backoff();
        let host = self.cluster.host();
        let deadline = host.now() + self.cluster.config().operation_timeout;
        loop {
            let request = |_version: i16| creation(topic, assignment, wait_max.as_millis() as i32);
            let error = match self.cluster.ask_controller(request, wait_max).await {
                Ok(answer) => {
                    let result = answer.topics.first().ok_or(ClientError::Missing)?;
                    let message = result.error_message.as_deref();
                    // The controller received the request and may have created the topic.
                    in_doubt |= result.error_code == ErrorCode::RequestTimedOut.code();
                    match ClientError::from_code(result.error_code, message) {
                        None => return Ok(()),
                        Some(ClientError::Refused { code: ErrorCode::TopicAlreadyExists, .. }) if in_doubt => {
                            return Ok(());
                        }
                        Some(error) => error,
                    }
                }
                Err(error) => {
                    in_doubt |= !matches!(&error, ClientError::Call(error) if error.is_unsent());
                    error
                }
            };
            let pause = backoff.next(host.entropy());
            if !error.is_retriable() || deadline <= host.now() + pause {
                return Err(error);
            }
            host.sleep(pause).await;
            // The controller may have moved. If the refresh fails, the next attempt reports the problem.
            let _unanswered = self.cluster.refresh(Some(&[])).await;
        }
    }

    /// Deletes a topic and waits for confirmation. A missing topic is an error, unless an earlier attempt of this call
    /// got no response and may have deleted it. Requests use the topic id if known, so that a delayed one cannot delete
    /// a new topic of the same name.
    ///
    /// # Errors
    /// `Unknown` if there is none; others after the operation timeout: it may be deleted.
    pub async fn delete_topic(&self, name: &str) -> Result<(), ClientError> {
        if let Some(id) = self.known_id(name).await? {
            match self.delete_known(name, Some(id)).await {
                Err(ClientError::Unknown(_)) => {}
                decided => return decided,
            }
        }
        // The broker's metadata may be stale, so let the controller decide.
        self.delete_known(name, None).await
    }

    /// The topic's id, if the responding broker knows it.
    async fn known_id(&self, name: &str) -> Result<Option<TopicId>, ClientError> {
        let asked = MetadataRequestTopic::default().with_name(Some(topic_name(name)));
        let request = MetadataRequest::default().with_topics(Some(vec![asked])).with_allow_auto_topic_creation(false);
        let attempt = || async {
            let answer = self.cluster.ask_any(|_version| request.clone()).await?;
            let topic_metadata = answer.topics.first().ok_or(ClientError::Missing)?;
            match ErrorCode::try_from_code(topic_metadata.error_code) {
                // Older brokers know no ids.
                None => Ok(Some(topic_id(topic_metadata.topic_id)).filter(|id| id.0 != 0)),
                // The broker has no cluster metadata yet.
                Some(code @ ErrorCode::LeaderNotAvailable) => Err(ClientError::Refused { code, message: None }),
                Some(_) => Ok(None),
            }
        };
        self.cluster.retry(attempt).await
    }

    /// Deletes the topic that has this id; without one, whichever has the name.
    async fn delete_known(&self, name: &str, id: Option<TopicId>) -> Result<(), ClientError> {
        let timeout_ms = self.cluster.config().request_timeout.as_millis() as i32;
        let request = |version: i16| deletion(version, name, id).with_timeout_ms(timeout_ms);
        let outcome = |mut answer: DeleteTopicsResponse| {
            let result = answer.responses.pop()?;
            let is_unknown_id = result.error_code == ErrorCode::UnknownTopicId.code();
            let code = if is_unknown_id { ErrorCode::UnknownTopicOrPartition.code() } else { result.error_code };
            Some((code, result.error_message))
        };
        self.change_named(name, request, ErrorCode::UnknownTopicOrPartition, outcome).await
    }

    /// Increases a topic's partition count to `count`.
    ///
    /// # Errors
    /// `Unknown` for a missing topic; `Refused` with the reason; others after the operation timeout: it may have them.
    pub async fn add_partitions(&self, name: &str, count: i32) -> Result<(), ClientError> {
        let timeout_ms = self.cluster.config().request_timeout.as_millis() as i32;
        let topic =
            CreatePartitionsTopic::default().with_name(topic_name(name)).with_count(count).with_assignments(None);
        let request = CreatePartitionsRequest::default().with_topics(vec![topic]).with_timeout_ms(timeout_ms);
        let outcome = |mut answer: CreatePartitionsResponse| {
            answer.results.pop().map(|result| (result.error_code, result.error_message))
        };
        self.change_named(name, |_version| request.clone(), ErrorCode::InvalidPartitions, outcome).await
    }

    /// Retries a change to `name` until it is confirmed. The error `is_done_already` counts as success if an earlier
    /// attempt may have applied the change.
    pub(crate) async fn change_named<R: AnyRequest + Sync>(
        &self,
        name: &str,
        request: impl Fn(i16) -> R,
        is_done_already: ErrorCode,
        outcome: impl Fn(R::Response) -> Option<(i16, Option<StrBytes>)>,
    ) -> Result<(), ClientError> {
        let (is_unanswered, in_doubt) = (AtomicBool::new(false), AtomicBool::new(false));
        let attempt = || async {
            let send = |version| {
                in_doubt.fetch_or(is_unanswered.swap(true, Ordering::Relaxed), Ordering::Relaxed);
                request(version)
            };
            let answer = self.cluster.ask_any(send).await?;
            is_unanswered.store(false, Ordering::Relaxed);
            let (code, message) = outcome(answer).ok_or(ClientError::Missing)?;
            match ErrorCode::try_from_code(code) {
                None => Ok(()),
                Some(code) if code == is_done_already && in_doubt.load(Ordering::Relaxed) => Ok(()),
                // Not retriable here: the topic does not exist.
                Some(ErrorCode::UnknownTopicOrPartition) => Err(ClientError::Unknown(name.to_owned())),
                Some(code) => {
                    in_doubt.fetch_or(code == ErrorCode::RequestTimedOut, Ordering::Relaxed);
                    Err(ClientError::Refused { code, message: message.map(|text| text.to_string()) })
                }
            }
        };
        self.cluster.retry(attempt).await
    }

    /// Changes settings atomically. A value of `None` restores the default.
    ///
    /// # Errors
    /// `Refused` with the reason; others after the operation timeout: it may have been done.
    pub async fn alter_settings(
        &self,
        resource: &Resource,
        settings: &BTreeMap<String, Option<String>>,
    ) -> Result<(), ClientError> {
        self.alter_resource(wire_resource(resource), settings).await
    }

    /// The same for a group, which need not exist yet.
    ///
    /// # Errors
    /// As for [`Admin::alter_settings`].
    pub async fn alter_group_settings(
        &self,
        group: &str,
        settings: &BTreeMap<String, Option<String>>,
    ) -> Result<(), ClientError> {
        const GROUP: i8 = 32;
        self.alter_resource((GROUP, group), settings).await
    }

    async fn alter_resource(
        &self,
        (kind, name): (i8, &str),
        settings: &BTreeMap<String, Option<String>>,
    ) -> Result<(), ClientError> {
        let change = |(name, value): (&String, &Option<String>)| {
            let operation = if value.is_some() { 0 } else { 1 };
            AlterableConfig::default()
                .with_name(string(name))
                .with_config_operation(operation)
                .with_value(value.as_deref().map(string))
        };
        let resource = AlterConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(string(name))
            .with_configs(settings.iter().map(change).collect());
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        self.cluster
            .retry(|| async {
                let answer = self.cluster.ask_any(|_version| request.clone()).await?;
                let result = answer.responses.first().ok_or(ClientError::Missing)?;
                ClientError::from_code(result.error_code, result.error_message.as_deref()).map_or(Ok(()), Err)
            })
            .await
    }

    /// The effective settings of a resource, sorted by name.
    ///
    /// # Errors
    /// `Refused` with `UnknownTopicOrPartition` if there is none; others after the operation timeout.
    pub async fn settings(&self, resource: &Resource) -> Result<Vec<SettingInfo>, ClientError> {
        let (kind, name) = wire_resource(resource);
        let asked = DescribeConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(string(name))
            .with_configuration_keys(None);
        let request = DescribeConfigsRequest::default().with_resources(vec![asked]);
        let mut answer = self
            .cluster
            .retry(|| async {
                let answer = self.cluster.ask_any(|_version| request.clone()).await?;
                let result = answer.results.into_iter().next().ok_or(ClientError::Missing)?;
                ClientError::from_code(result.error_code, result.error_message.as_deref()).map_or(Ok(result), Err)
            })
            .await?;
        answer.configs.sort_by(|one, other| one.name.cmp(&other.name));
        let info = |config: &DescribeConfigsResourceResult| SettingInfo {
            name: config.name.to_string(),
            value: config.value.as_ref().map(ToString::to_string),
            is_set: config.config_source != DEFAULT_SOURCE,
            is_own: config.config_source == own_source(resource),
        };
        Ok(answer.configs.iter().map(info).collect())
    }

    /// One key of a broker's own configuration. None if the broker is unknown, or does not report the key.
    ///
    /// # Errors
    /// If the broker does not respond.
    #[doc(hidden)]
    pub async fn broker_setting(&self, broker: BrokerId, name: &str) -> Result<Option<String>, ClientError> {
        let Some(endpoint) = self.cluster.endpoint(broker) else { return Ok(None) };
        let asked = DescribeConfigsResource::default()
            .with_resource_type(wire_resource(&Resource::Cluster).0)
            .with_resource_name(string(&broker.to_string()))
            .with_configuration_keys(Some(vec![string(name)]));
        let request = DescribeConfigsRequest::default().with_resources(vec![asked]);
        let mut node = self.cluster.connect(&endpoint).await?;
        let response = node.ask(|_version| request, self.cluster.config().request_timeout).await?;
        let mut configs = response.results.iter().flat_map(|result| &result.configs);
        Ok(configs
            .find(|config| config.name.as_str() == name)
            .and_then(|config| Some(config.value.as_ref()?.to_string())))
    }

    /// Every topic of the cluster.
    ///
    /// # Errors
    /// After the operation timeout.
    pub async fn topics(&self) -> Result<BTreeMap<Arc<str>, TopicInfo>, ClientError> {
        self.cluster.retry(|| async { self.cluster.refresh(None).await.map(|_errors| ()) }).await?;
        Ok(self.cluster.topics())
    }

    /// Waits until a broker accepts a connection at the address that it advertises. Producers and consumers need one,
    /// and keep trying without it.
    ///
    /// # Errors
    /// After the operation timeout: `NoBroker` if only controllers are up, or no advertised address can be reached.
    pub async fn reach_broker(&self) -> Result<(), ClientError> {
        self.cluster.reach_broker().await
    }

    /// Id, controller and brokers.
    ///
    /// # Errors
    /// After the operation timeout.
    pub async fn describe_cluster(&self) -> Result<ClusterInfo, ClientError> {
        let ask = || async {
            let answer = self.cluster.ask_any(|_version| DescribeClusterRequest::default()).await?;
            match ClientError::from_code(answer.error_code, answer.error_message.as_deref()) {
                None => Ok(answer),
                Some(error) => Err(error),
            }
        };
        let answer = self.cluster.retry(ask).await?;
        let brokers = answer.brokers.iter().filter_map(|broker| {
            let port = u16::try_from(broker.port).ok()?;
            Some((BrokerId(broker.broker_id.0), Endpoint::new(broker.host.as_str(), port)))
        });
        Ok(ClusterInfo {
            id: ClusterId(answer.cluster_id.as_str().to_owned()),
            controller: (answer.controller_id.0 >= 0).then_some(BrokerId(answer.controller_id.0)),
            brokers: brokers.collect(),
        })
    }
}

/// The config source `DEFAULT_CONFIG` (KIP-226).
const DEFAULT_SOURCE: i8 = 5;

fn own_source(resource: &Resource) -> i8 {
    match resource {
        Resource::Topic(_) => 1,
        Resource::Cluster => 3,
    }
}

/// Type and name of a resource on the wire.
fn wire_resource(resource: &Resource) -> (i8, &str) {
    match resource {
        Resource::Topic(name) => (2, name),
        Resource::Cluster => (4, ""),
    }
}

fn creation(topic: &NewTopic, assignment: &[Vec<BrokerId>], timeout_ms: i32) -> CreateTopicsRequest {
    let setting = |(name, value): (&String, &String)| {
        CreatableTopicConfig::default().with_name(string(name)).with_value(Some(string(value)))
    };
    let assigned = |(index, replicas): (i32, &Vec<BrokerId>)| {
        let brokers = replicas.iter().map(|broker| broker.0.into()).collect();
        CreatableReplicaAssignment::default().with_partition_index(index).with_broker_ids(brokers)
    };
    let (partitions, factor) =
        if assignment.is_empty() { (topic.partitions, topic.replication_factor) } else { (-1, -1) };
    let topic = CreatableTopic::default()
        .with_name(topic_name(&topic.name))
        .with_num_partitions(partitions)
        .with_replication_factor(factor)
        .with_assignments((0..).zip(assignment).map(assigned).collect())
        .with_configs(topic.settings.iter().map(setting).collect());
    CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(timeout_ms)
}

/// Deletes by id if it is known and the version supports it, or else by name.
fn deletion(version: i16, name: &str, id: Option<TopicId>) -> DeleteTopicsRequest {
    let request = DeleteTopicsRequest::default();
    if version < TOPIC_ID_SINCE {
        return request.with_topic_names(vec![topic_name(name)]);
    }
    let topic = match id {
        Some(id) => DeleteTopicState::default().with_topic_id(uuid(id)),
        None => DeleteTopicState::default().with_name(Some(topic_name(name))),
    };
    request.with_topics(vec![topic])
}
