//! CreateTopics. Other nodes forward it to the active controller, and respond once they have applied the result.

use std::collections::BTreeMap;
use std::time::Duration;

use host::{Disk, Host, OpenFiles, TooManyFiles, on_disk};
use model::sorted::{SortedMap, SortedSet};
use model::{BrokerId, TopicId};
use protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::create_topics_response::{CreatableTopicConfigs, CreatableTopicResult};
use protocol::messages::{
    CreateTopicsRequest, CreateTopicsResponse, TopicName, error_message, string, topic_id, topic_name, uuid,
};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::{Command, CreateTopics, CreatedTopic, NewTopic, Refusal, Reply, Topic};
use roles::limits::PARTITIONS_CREATED_AT_ONCE_MAX;

use super::config_entries::Describer;
use crate::api::forward::{ApiError, Origin, request_timeout, submit_or_forward, wait_until_applied};
use crate::api::{Handler, RequestContext, Services};
use crate::cluster::errors::controller_code;
use crate::coordinator::{InternalTopic, kind_of};

/// The version in which the request is forwarded.
pub(super) const VERSION: i16 = 7;

impl Handler for CreateTopicsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> CreateTopicsResponse {
        let (services, version) = (&context.services, context.version);
        let wait_max = request_timeout(request.timeout_ms);
        let mut response = create(services, context.into(), request.clone()).await;
        // A repeated name has one result.
        let mut seen = SortedSet::new();
        response.topics.retain(|topic| seen.insert(topic.name.clone()));
        wait_until_created(services, &response, wait_max).await;
        for_version(version, with_settings(services, &request, response))
    }
}

/// A request for topics with the configured defaults.
pub(super) fn with_defaults(config: &config::Config, names: impl Iterator<Item = TopicName>) -> CreateTopicsRequest {
    let topic = |name: TopicName| {
        let topic = match kind_of(&name) {
            Some(kind) => internal_topic((kind.new_topic)(config)),
            None => CreatableTopic::default().with_num_partitions(-1).with_replication_factor(-1),
        };
        topic.with_name(name)
    };
    let timeout_ms = i32::try_from(config.request_timeout.as_millis()).unwrap_or(i32::MAX);
    CreateTopicsRequest::default().with_topics(names.map(topic).collect()).with_timeout_ms(timeout_ms)
}

/// Creates the topics in one controller command, and waits until this node has them.
pub(super) async fn create_as_node<H: Host>(services: &Services<H>, request: CreateTopicsRequest) {
    let wait_max = request_timeout(request.timeout_ms);
    let response = create(services, (&*services.cluster).into(), request).await;
    for refused in response.topics.iter().filter(|topic| topic.error_code != NO_ERROR) {
        tracing::debug!(topic = refused.name.as_str(), code = refused.error_code, "topic auto-creation failed");
    }
    wait_until_created(services, &response, wait_max).await;
}

fn internal_topic(
    InternalTopic { partitions, replication_factor, segment_bytes, in_sync_min }: InternalTopic,
) -> CreatableTopic {
    let setting = |(name, value): (&str, String)| {
        CreatableTopicConfig::default().with_name(string(name)).with_value(Some(string(&value)))
    };
    let settings = [
        ("cleanup.policy", "compact".to_owned()),
        ("compression.type", "producer".to_owned()),
        ("segment.bytes", segment_bytes.to_string()),
    ];
    let in_sync_min = in_sync_min.map(|min| ("min.insync.replicas", min.to_string()));
    CreatableTopic::default()
        .with_num_partitions(partitions)
        .with_replication_factor(replication_factor.unwrap_or(-1))
        .with_configs(settings.into_iter().chain(in_sync_min).map(setting).collect())
}

async fn create<H: Host>(
    services: &Services<H>,
    origin: Origin<'_, H>,
    mut request: CreateTopicsRequest,
) -> CreateTopicsResponse {
    let refused = refuse_too_many_files(services, &mut request).await;
    let command = Command::CreateTopics(CreateTopics {
        topics: request.topics.iter().map(new_topic).collect(),
        validate_only: request.validate_only,
    });
    let result = submit_or_forward(origin, VERSION, &request, command, |reply| match reply {
        Reply::TopicsCreated(created) => {
            let results = created.into_iter().map(|(name, result)| outcome(&name, result));
            Some(CreateTopicsResponse::default().with_topics(results.collect()))
        }
        _ => None,
    })
    .await;
    let mut response = result.unwrap_or_else(|error| refuse_all(&request, &error));
    response.topics.extend(refused);
    response
}

/// Removes the topics whose share of replicas would exceed this broker's open file limit, and returns their errors. The
/// other brokers are assumed to have the same limit.
async fn refuse_too_many_files<H: Host>(
    services: &Services<H>,
    request: &mut CreateTopicsRequest,
) -> Vec<CreatableTopicResult> {
    let own = services.config.node_id;
    let brokers = services.cluster.image().brokers.len().max(1);
    let partitions = |topic: &CreatableTopic| usize::try_from(topic.num_partitions).unwrap_or(0);
    let share = |topic: &CreatableTopic| {
        let here = topic.assignments.iter().filter(|one| one.broker_ids.iter().any(|id| id.0 == own.0)).count();
        let factor = usize::try_from(topic.replication_factor).unwrap_or(1).clamp(1, brokers);
        here + (partitions(topic) * factor).div_ceil(brokers)
    };
    // The controller refuses a request that is too large as a whole.
    if !services.config.is_broker || PARTITIONS_CREATED_AT_ONCE_MAX < request.topics.iter().map(partitions).sum() {
        return Vec::new();
    }
    let disk = services.host.disk().clone();
    let count = async move { disk.open_files() };
    let OpenFiles { limit, mut left } = on_disk(&services.host, services.config.metadata_directory(), count).await;
    let too_large = request.topics.extract_if(.., |topic| {
        let rest = left.checked_sub(share(topic));
        left = rest.unwrap_or(left);
        rest.is_none()
    });
    let refused = |topic: CreatableTopic| {
        let message = format!(
            "the topic has too many partitions for the broker's limit on open files: {}",
            TooManyFiles { limit }
        );
        CreatableTopicResult::default()
            .with_name(topic.name)
            .with_error_code(ErrorCode::PolicyViolation.code())
            .with_error_message(Some(error_message(&message)))
            .with_num_partitions(-1)
            .with_replication_factor(-1)
    };
    too_large.map(refused).collect()
}

fn new_topic(topic: &CreatableTopic) -> NewTopic {
    let brokers = |ids: &[protocol::messages::BrokerId]| ids.iter().map(|id| BrokerId(id.0)).collect();
    let mut assignments: BTreeMap<i32, Vec<BrokerId>> = BTreeMap::new();
    for each in &topic.assignments {
        // A partition that is assigned twice gets no replicas, which the controller refuses.
        assignments.entry(each.partition_index).and_modify(Vec::clear).or_insert_with(|| brokers(&each.broker_ids));
    }
    let config = |each: &CreatableTopicConfig| (each.name.to_string(), each.value.as_ref().map(ToString::to_string));
    NewTopic {
        name: topic.name.to_string(),
        partitions: topic.num_partitions,
        replication_factor: topic.replication_factor,
        assignments,
        configs: topic.configs.iter().map(config).collect(),
    }
}

fn outcome(name: &str, result: Result<CreatedTopic, Refusal>) -> CreatableTopicResult {
    let response = CreatableTopicResult::default().with_name(topic_name(name));
    match result {
        Ok(created) => response
            .with_error_message(None)
            .with_topic_id(created.id.map_or_else(Default::default, uuid))
            .with_num_partitions(created.partitions)
            .with_replication_factor(created.replication_factor)
            .with_configs(Some(Vec::new())),
        Err(refusal) => response
            .with_error_code(controller_code(&refusal))
            .with_error_message(Some(error_message(&refusal.to_string())))
            .with_num_partitions(-1)
            .with_replication_factor(-1),
    }
}

fn refuse_all(request: &CreateTopicsRequest, error: &ApiError) -> CreateTopicsResponse {
    let refused = |topic: &CreatableTopic| {
        CreatableTopicResult::default()
            .with_name(topic.name.clone())
            .with_error_code(error.code)
            .with_error_message(Some(error_message(&error.message)))
    };
    CreateTopicsResponse::default().with_topics(request.topics.iter().map(refused).collect())
}

/// Waits until this node has the created topics and their leaders, so that the client's next request finds them.
async fn wait_until_created<H: Host>(services: &Services<H>, response: &CreateTopicsResponse, wait_max: Duration) {
    let ids: Vec<TopicId> = created(response).map(|topic| topic_id(topic.topic_id)).collect();
    wait_until_applied(&services.cluster, wait_max, |image| ids.iter().all(|id| image.topics.contains_key(id))).await;
}

fn created(response: &CreateTopicsResponse) -> impl Iterator<Item = &CreatableTopicResult> {
    response.topics.iter().filter(|topic| topic.error_code == NO_ERROR && !topic.topic_id.is_nil())
}

/// Adds the configuration of each topic that was created or validated (KIP-525), with its own values as requested.
fn with_settings<H: Host>(
    services: &Services<H>,
    request: &CreateTopicsRequest,
    mut response: CreateTopicsResponse,
) -> CreateTopicsResponse {
    let image = services.cluster.image();
    let describer = Describer { config: &services.config, image: &image };
    let requested: SortedMap<_, _> = request.topics.iter().map(|topic| (&topic.name, &topic.configs)).collect();
    for topic in response.topics.iter_mut().filter(|topic| topic.error_code == NO_ERROR) {
        let mut configs =
            image.topics.get(&topic_id(topic.topic_id)).map(|known| known.configs.clone()).unwrap_or_default();
        let own = requested.get(&topic.name).copied().into_iter().flatten();
        configs.extend(own.filter_map(|own| Some((own.name.to_string(), own.value.as_ref()?.to_string()))));
        let settings = describer.topic(&Topic { configs, ..Topic::default() }).into_iter().map(|entry| {
            CreatableTopicConfigs::default()
                .with_name(string(&entry.name))
                .with_value(entry.value.as_deref().map(string))
                .with_config_source(entry.source)
        });
        topic.configs = Some(settings.collect());
    }
    response
}

/// Clears the fields that older versions do not have.
fn for_version(version: i16, mut response: CreateTopicsResponse) -> CreateTopicsResponse {
    if version < 5 {
        for topic in &mut response.topics {
            *topic = CreatableTopicResult::default()
                .with_name(topic.name.clone())
                .with_error_code(topic.error_code)
                .with_error_message(topic.error_message.clone());
        }
    }
    response
}
