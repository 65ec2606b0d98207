//! ElectLeaders. Other nodes forward it to the active controller, and respond once they have applied the result.

use host::Host;
use model::Bug;
use model::sorted::SortedMap;
use protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use protocol::messages::{ElectLeadersRequest, ElectLeadersResponse, error_message, topic_name};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::{Command, ElectLeaders, Election, Image, Reply};

use crate::api::forward::{ApiError, request_timeout, submit_or_forward, wait_until_applied};
use crate::api::{Handler, RequestContext};
use crate::cluster::errors::controller_code;

/// The version in which the request is forwarded.
const VERSION: i16 = 2;

const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;

impl Handler for ElectLeadersRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ElectLeadersResponse {
        let (cluster, version) = (&context.services.cluster, context.version);
        let mut response = match election(request.election_type) {
            Some(election) => elect(context, &request, election).await,
            None => {
                let message = "the election type must be 0 (preferred) or 1 (unclean)".into();
                refuse_all(&request, &ApiError { code: ErrorCode::InvalidRequest.code(), message })
            }
        };
        let elected: Vec<(String, i32)> = elected(&response).collect();
        if !cluster.host.planted().has(Bug::UncleanElectionAnsweredOnly) {
            wait_until_applied(cluster, request_timeout(request.timeout_ms), |image| {
                elected.iter().all(|(topic, index)| has_leader(image, topic, *index))
            })
            .await;
        }
        if version == 0 {
            // Version 0 has no top-level error code.
            response.error_code = NO_ERROR;
        }
        response
    }
}

fn election(kind: i8) -> Option<Election> {
    match kind {
        PREFERRED => Some(Election::Preferred),
        UNCLEAN => Some(Election::Unclean),
        _ => None,
    }
}

async fn elect<H: Host>(
    context: &RequestContext<H>,
    request: &ElectLeadersRequest,
    election: Election,
) -> ElectLeadersResponse {
    let named = request.topic_partitions.as_ref().map(|topics| {
        let partitions = topics
            .iter()
            .flat_map(|requested| requested.partitions.iter().map(|&index| (requested.topic.to_string(), index)));
        partitions.collect()
    });
    let command = Command::ElectLeaders(ElectLeaders { election, partitions: named });
    let result = submit_or_forward(context, VERSION, request, command, |reply| {
        let Reply::LeadersElected(results) = reply else { return None };
        let mut results = results.into_iter().map(|((topic, index), result)| {
            let (code, message) = result.err().map(|refusal| (controller_code(&refusal), refusal.to_string())).unzip();
            (topic, partition_result(index, code.unwrap_or(NO_ERROR), message.as_deref()))
        });
        let topics = match &request.topic_partitions {
            Some(requested) => {
                let topics = requested.iter().map(|requested| {
                    let partitions = results.by_ref().take(requested.partitions.len()).map(|(_, result)| result);
                    topic_result(&requested.topic, partitions.collect())
                });
                topics.collect()
            }
            None => {
                // Kafka lists every topic, even if none of its partitions needed an election.
                let mut topics: SortedMap<String, Vec<PartitionResult>> =
                    context.services.cluster.image().topic_ids.keys().map(|name| (name.clone(), Vec::new())).collect();
                results.for_each(|(topic, result)| topics.entry(topic).or_default().push(result));
                topics.into_iter().map(|(topic, partitions)| topic_result(&topic, partitions)).collect()
            }
        };
        Some(ElectLeadersResponse::default().with_replica_election_results(topics))
    })
    .await;
    result.unwrap_or_else(|error| refuse_all(request, &error))
}

/// The error is repeated for each partition, because version 0 has no other place for it.
pub(in crate::api) fn refuse_all(request: &ElectLeadersRequest, error: &ApiError) -> ElectLeadersResponse {
    let topics = request.topic_partitions.iter().flatten().map(|requested| {
        let refused = |&index: &i32| partition_result(index, error.code, Some(&error.message));
        topic_result(&requested.topic, requested.partitions.iter().map(refused).collect())
    });
    ElectLeadersResponse::default().with_error_code(error.code).with_replica_election_results(topics.collect())
}

fn topic_result(topic: &str, partitions: Vec<PartitionResult>) -> ReplicaElectionResult {
    ReplicaElectionResult::default().with_topic(topic_name(topic)).with_partition_result(partitions)
}

fn partition_result(index: i32, code: i16, message: Option<&str>) -> PartitionResult {
    let result = PartitionResult::default().with_partition_id(index).with_error_code(code);
    result.with_error_message(message.map(error_message))
}

fn elected(response: &ElectLeadersResponse) -> impl Iterator<Item = (String, i32)> {
    response.replica_election_results.iter().flat_map(|topic| {
        let elected = topic.partition_result.iter().filter(|partition| partition.error_code == NO_ERROR);
        elected.map(|partition| (topic.topic.to_string(), partition.partition_id))
    })
}

fn has_leader(image: &Image, topic: &str, index: i32) -> bool {
    let partition = image.topic_by_name(topic).and_then(|topic| topic.partitions.get(usize::try_from(index).ok()?));
    partition.is_none_or(|partition| partition.leader.is_some())
}
