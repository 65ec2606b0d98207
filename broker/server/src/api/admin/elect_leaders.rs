//! ElectLeaders. Other nodes forward it to the active controller, and respond once they have applied the result.

use std::collections::BTreeMap;

use host::Host;
use model::Bug;
use protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use protocol::messages::{ElectLeadersRequest, ElectLeadersResponse, error_message, topic_name};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::{Command, ElectLeaders, Election, Image, Reply};

use crate::api::forward::{request_timeout, submit_or_forward, wait_until_applied};
use crate::api::{Handler, RequestContext};
use crate::cluster::Cluster;
use crate::cluster::errors::controller_code;

/// The version in which the request is forwarded.
const VERSION: i16 = 2;

const PREFERRED: i8 = 0;
const UNCLEAN: i8 = 1;

impl Handler for ElectLeadersRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ElectLeadersResponse {
        let (cluster, version) = (&context.services.cluster, context.version);
        let mut response = match election(request.election_type) {
            Some(election) => elect(cluster, &request, election).await,
            None => ElectLeadersResponse::default().with_error_code(ErrorCode::InvalidRequest.code()),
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
    cluster: &Cluster<H>,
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
    let result = submit_or_forward(cluster, VERSION, request, command, |reply| {
        let Reply::LeadersElected(results) = reply else { return None };
        let mut topics: BTreeMap<String, Vec<PartitionResult>> = BTreeMap::new();
        for ((topic, index), result) in results {
            let outcome = PartitionResult::default().with_partition_id(index).with_error_message(None);
            topics.entry(topic).or_default().push(match result {
                Ok(()) => outcome,
                Err(refusal) => outcome
                    .with_error_code(controller_code(&refusal))
                    .with_error_message(Some(error_message(&refusal.to_string()))),
            });
        }
        let result = |(topic, partitions): (String, _)| {
            ReplicaElectionResult::default().with_topic(topic_name(&topic)).with_partition_result(partitions)
        };
        Some(ElectLeadersResponse::default().with_replica_election_results(topics.into_iter().map(result).collect()))
    })
    .await;
    result.unwrap_or_else(|error| ElectLeadersResponse::default().with_error_code(error.code))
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
