//! CreatePartitions. Other nodes forward it to the active controller, and respond once they have applied the result.

use host::Host;
use model::BrokerId;
use model::sorted::{SortedMap, SortedSet};
use protocol::NO_ERROR;
use protocol::messages::create_partitions_request::CreatePartitionsTopic;
use protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use protocol::messages::{CreatePartitionsRequest, CreatePartitionsResponse, error_message};
use roles::controller::{Command, CreatePartitions, MorePartitions, Reply};

use crate::api::forward::{request_timeout, submit_or_forward, wait_until_applied};
use crate::api::{Handler, RequestContext};
use crate::cluster::errors::controller_code;

/// The version in which the request is forwarded.
const VERSION: i16 = 3;

impl Handler for CreatePartitionsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> CreatePartitionsResponse {
        let cluster = &context.services.cluster;
        let command = Command::CreatePartitions(CreatePartitions {
            topics: request.topics.iter().map(new_partitions).collect(),
            validate_only: request.validate_only,
        });
        let result = submit_or_forward(context, VERSION, &request, command, |reply| {
            let Reply::PartitionsCreated(results) = reply else { return None };
            let outcomes = request.topics.iter().zip(results).map(|(topic, result)| {
                let outcome = CreatePartitionsTopicResult::default().with_name(topic.name.clone());
                match result {
                    Ok(()) => outcome.with_error_message(None),
                    Err(refusal) => outcome
                        .with_error_code(controller_code(&refusal))
                        .with_error_message(Some(error_message(&refusal.to_string()))),
                }
            });
            Some(CreatePartitionsResponse::default().with_results(outcomes.collect()))
        })
        .await;
        let mut response = result.unwrap_or_else(|error| {
            let refused = |topic: &CreatePartitionsTopic| {
                CreatePartitionsTopicResult::default()
                    .with_name(topic.name.clone())
                    .with_error_code(error.code)
                    .with_error_message(Some(error_message(&error.message)))
            };
            CreatePartitionsResponse::default().with_results(request.topics.iter().map(refused).collect())
        });
        // A repeated name has one result.
        let mut seen = SortedSet::new();
        response.results.retain(|result| seen.insert(result.name.clone()));
        if !request.validate_only {
            let counts: SortedMap<_, _> = request.topics.iter().map(|topic| (&topic.name, topic.count)).collect();
            wait_until_applied(cluster, request_timeout(request.timeout_ms), |image| {
                response.results.iter().filter(|result| result.error_code == NO_ERROR).all(|result| {
                    let known = image.topic_by_name(&result.name).map_or(0, |topic| topic.partitions.len());
                    counts
                        .get(&result.name)
                        .is_none_or(|count| usize::try_from(*count).is_ok_and(|count| count <= known))
                })
            })
            .await;
        }
        response
    }
}

fn new_partitions(topic: &CreatePartitionsTopic) -> MorePartitions {
    let assignments = topic.assignments.as_ref().map(|assignments| {
        let replicas = assignments.iter().map(|each| each.broker_ids.iter().map(|id| BrokerId(id.0)).collect());
        replicas.collect()
    });
    MorePartitions { name: topic.name.to_string(), count: topic.count, assignments }
}
