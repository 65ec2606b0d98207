//! DeleteTopics. Other nodes forward it to the active controller, and respond once they have applied the result.

use std::collections::BTreeSet;

use host::Host;
use model::TopicId;
use protocol::messages::delete_topics_request::DeleteTopicState;
use protocol::messages::delete_topics_response::DeletableTopicResult;
use protocol::messages::{
    DeleteTopicsRequest, DeleteTopicsResponse, TopicName, Uuid, error_message, topic_id, topic_name, uuid,
};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::{Command, Image, Refusal, Reply, TopicReference, repeated};

use crate::api::forward::{ApiError, request_timeout, submit_or_forward, wait_until_applied};
use crate::api::{Handler, RequestContext};
use crate::cluster::errors::controller_code;

/// The version in which the request is forwarded.
const VERSION: i16 = 6;

/// A topic in a request: its name or its id.
type NameOrId = (Option<TopicName>, Uuid);

impl Handler for DeleteTopicsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DeleteTopicsResponse {
        let (cluster, version) = (&context.services.cluster, context.version);
        let (topics, names) = (request.topics.into_iter(), request.topic_names.into_iter());
        let named: Vec<NameOrId> = if version < 6 {
            names.map(|name| (Some(name), Uuid::nil())).collect()
        } else {
            topics.map(|topic| (topic.name, topic.topic_id)).collect()
        };
        if !cluster.config.added().may_delete_topics {
            let message = "topic deletion is disabled by delete.topic.enable".into();
            let disabled = ApiError { code: ErrorCode::TopicDeletionDisabled.code(), message };
            return for_version(version, refuse_all(&named, &disabled));
        }
        let known = cluster.image();
        let (named, duplicates) = split_duplicates(&known, &named);
        let mut response = delete(context, &named, request.timeout_ms).await;
        let refused = || Err(Refusal::InvalidRequest("duplicate topic in the request".into()));
        response.responses.extend(duplicates.iter().map(|duplicate| outcome(duplicate, refused())));
        let deleted: Vec<TopicId> = response
            .responses
            .iter()
            .filter(|topic| topic.error_code == NO_ERROR)
            .map(|topic| topic_id(topic.topic_id))
            .filter(|id| known.topics.contains_key(id))
            .collect();
        wait_until_applied(cluster, request_timeout(request.timeout_ms), |image| {
            deleted.iter().all(|id| !image.topics.contains_key(id))
        })
        .await;
        for_version(version, response)
    }
}

/// Separates the topics that the request has more than once, whether by name, by id or by both. Each has one result.
fn split_duplicates(image: &Image, named: &[NameOrId]) -> (Vec<NameOrId>, BTreeSet<NameOrId>) {
    let mut duplicates = repeated(named.iter().filter(|(name, id)| name.is_some() == id.is_nil()).cloned());
    let mut single: Vec<NameOrId> = named.iter().filter(|one| !duplicates.contains(*one)).cloned().collect();
    let ids: BTreeSet<Uuid> = named.iter().filter(|(name, _)| name.is_none()).map(|(_, id)| *id).collect();
    let mut also_by_name = BTreeSet::new();
    single.retain(|(name, id)| {
        let known = name.as_ref().filter(|_| id.is_nil()).and_then(|name| image.topic_ids.get(name.as_str()));
        let Some(id) = known.map(|id| uuid(*id)).filter(|id| ids.contains(id)) else { return true };
        also_by_name.insert(id);
        duplicates.insert((name.clone(), id));
        false
    });
    single.retain(|(name, id)| name.is_some() || !also_by_name.contains(id));
    (single, duplicates)
}

async fn delete<H: Host>(context: &RequestContext<H>, named: &[NameOrId], timeout_ms: i32) -> DeleteTopicsResponse {
    let is_named_once = |(name, id): &NameOrId| name.is_some() == id.is_nil();
    let reference = |(name, id): &NameOrId| match name {
        Some(name) => TopicReference::Name(name.to_string()),
        None => TopicReference::Id(topic_id(*id)),
    };
    let command = Command::DeleteTopics(named.iter().filter(|named| is_named_once(named)).map(reference).collect());
    let state = |(name, id): &NameOrId| DeleteTopicState::default().with_name(name.clone()).with_topic_id(*id);
    let request =
        DeleteTopicsRequest::default().with_topics(named.iter().map(state).collect()).with_timeout_ms(timeout_ms);
    let result = submit_or_forward(context, VERSION, &request, command, |reply| {
        let Reply::TopicsDeleted(results) = reply else { return None };
        let mut results = results.into_iter();
        let outcomes = named.iter().map(|each| {
            if !is_named_once(each) {
                let why = "specify either a topic name or a topic id, but not both".into();
                return Some(outcome(each, Err(Refusal::InvalidRequest(why))));
            }
            Some(outcome(each, results.next()?))
        });
        Some(DeleteTopicsResponse::default().with_responses(outcomes.collect::<Option<Vec<_>>>()?))
    })
    .await;
    result.unwrap_or_else(|error| refuse_all(named, &error))
}

fn refuse_all(named: &[NameOrId], error: &ApiError) -> DeleteTopicsResponse {
    let refused = |(name, id): &NameOrId| {
        DeletableTopicResult::default()
            .with_name(name.clone())
            .with_topic_id(*id)
            .with_error_code(error.code)
            .with_error_message(Some(error_message(&error.message)))
    };
    DeleteTopicsResponse::default().with_responses(named.iter().map(refused).collect())
}

fn outcome((name, id): &NameOrId, result: Result<(TopicId, String), Refusal>) -> DeletableTopicResult {
    match result {
        Ok((id, name)) => DeletableTopicResult::default().with_name(Some(topic_name(&name))).with_topic_id(uuid(id)),
        Err(refusal) => DeletableTopicResult::default()
            .with_name(name.clone())
            .with_topic_id(*id)
            .with_error_code(controller_code(&refusal))
            .with_error_message(Some(error_message(&refusal.to_string()))),
    }
}

/// Adapts the response to older versions: before 6 there are no topic ids, before 5 no error messages, and before 3
/// no TOPIC_DELETION_DISABLED.
fn for_version(version: i16, mut response: DeleteTopicsResponse) -> DeleteTopicsResponse {
    for topic in &mut response.responses {
        if version < 6 {
            topic.topic_id = Uuid::nil();
            if topic.error_code == ErrorCode::UnknownTopicId.code() {
                topic.error_code = ErrorCode::UnknownTopicOrPartition.code();
            }
        }
        if version < 5 {
            topic.error_message = None;
        }
        if version < 3 && topic.error_code == ErrorCode::TopicDeletionDisabled.code() {
            topic.error_code = ErrorCode::InvalidRequest.code();
        }
    }
    response
}
