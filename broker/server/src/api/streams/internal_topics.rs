//! Creates the repartition and changelog topics of a streams group, for the member whose heartbeat found them missing.

use std::time::Duration;

use host::Host;
use model::streams::{InternalTopic, KeyValue, Status};
use protocol::Operation::Create;
use protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use protocol::messages::create_topics_response::CreatableTopicResult;
use protocol::messages::{CreateTopicsRequest, string, topic_name};
use protocol::{ErrorCode, Resource};
use roles::group::streams::StreamsAssignment;
use roles::limits::PARTITIONS_CREATED_AT_ONCE_MAX;

use crate::api::RequestContext;
use crate::api::admin::auto_create::Requester;

/// Waits for the controller for up to half a heartbeat interval, and adds any failure to the member's status. The next
/// heartbeat finds the topics, or tries again.
pub(super) async fn create<H: Host>(
    context: &RequestContext<H>,
    assignment: &mut StreamsAssignment,
    interval: Duration,
) {
    let topics = std::mem::take(&mut assignment.missing_topics);
    let is_missing = |status: &&mut Status| status.code == Status::MISSING_INTERNAL_TOPICS;
    let Some(status) = assignment.statuses.iter_mut().find(is_missing) else { return };
    if let Err(why) = Box::pin(send(context, &topics, interval / 2)).await {
        *status = Status::new(status.code, &format!("{}; {why}", status.detail));
    }
}

async fn send<H: Host>(
    context: &RequestContext<H>,
    topics: &[InternalTopic],
    wait_max: Duration,
) -> Result<(), String> {
    let RequestContext { services, access, .. } = context;
    let is_denied = |topic: &&InternalTopic| access.denial_of(Create, Resource::Topic, &topic.name).is_some();
    if !access.permits_on_cluster(Create)
        && let Some(topic) = topics.iter().find(is_denied)
    {
        return Err(format!("not authorized to create {}: grant Create on the application's topics", topic.name));
    }
    // The controller refuses a request with more partitions, so later heartbeats create the rest.
    let mut partitions = 0;
    let first = topics.iter().enumerate().take_while(|(index, topic)| {
        partitions += topic.partitions.unsigned_abs() as usize;
        *index == 0 || partitions <= PARTITIONS_CREATED_AT_ONCE_MAX
    });
    let request = CreateTopicsRequest::default()
        .with_topics(first.map(|(_, topic)| creatable(topic)).collect())
        .with_timeout_ms(i32::try_from(wait_max.as_millis()).unwrap_or(i32::MAX));
    model::reached!("a streams group created its internal topics");
    let response = host::timeout(&services.host, wait_max, Requester::of(context).send(services, &request)).await;
    let results = response.ok().flatten().ok_or("the controller has not responded yet")?.topics;
    let failure = |result: &CreatableTopicResult| {
        // Another member was faster.
        let error =
            ErrorCode::try_from_code(result.error_code).filter(|error| *error != ErrorCode::TopicAlreadyExists)?;
        let why = result.error_message.as_ref().map_or_else(|| format!("{error:?}"), ToString::to_string);
        Some(format!("cannot create {}: {why}", result.name.as_str()))
    };
    results.iter().find_map(failure).map_or(Ok(()), Err)
}

fn creatable(InternalTopic { name, partitions, replication_factor, configs }: &InternalTopic) -> CreatableTopic {
    let config = |KeyValue { key, value }: &KeyValue| {
        CreatableTopicConfig::default().with_name(string(key)).with_value(Some(string(value)))
    };
    CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(*partitions)
        .with_replication_factor(if *replication_factor == 0 { -1 } else { *replication_factor })
        .with_configs(configs.iter().map(config).collect())
}
