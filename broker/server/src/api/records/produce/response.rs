//! Waits until the batches of a Produce request are acknowledged, and builds its response.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future;
use host::{Elapsed, Host, buggify, timeout};
use model::{Offset, PartitionId, SequenceError, Time};
use protocol::ErrorCode;
use protocol::messages::produce_response::{LeaderIdAndEpoch, PartitionProduceResponse, TopicProduceResponse};
use protocol::messages::{ApiKey, ProduceResponse, string};
use roles::replica::{Acks, Refusal};

use super::{Accepted, Appended, PartitionOutcome, Refused, TopicOutcome};
use crate::api::older_codes::code_for_version;
use crate::api::records::leader_hints::LeaderHints;
use crate::api::records::timeouts::wait_max;
use crate::api::{Services, Session, wire_id};
use crate::replication::partition::PartitionError;

/// First version whose response names the current leader.
const LEADER_HINTS_SINCE: i16 = 10;

pub(super) async fn respond<H: Host>(
    services: Arc<Services<H>>,
    session: Arc<Session>,
    version: i16,
    timeout_ms: i32,
    topics: Vec<TopicOutcome>,
) -> ProduceResponse {
    let began = services.host.now();
    let is_hurried = buggify!(services.host, "a produce request was given hardly any time", 0.02);
    let deadline = |id, acks| {
        began + if is_hurried { Duration::from_millis(1) } else { wait_max(&services, id, acks, timeout_ms) }
    };
    let (mut responses, mut hints) = (Vec::with_capacity(topics.len()), LeaderHints::default());
    for TopicOutcome { name, wire_id: topic_id, id, partitions } in topics {
        let waits = partitions.into_iter().map(|outcome| wait_for_acks(&services, outcome, &deadline));
        let mut partitions = future::join_all(waits).await;
        for partition in &mut partitions {
            if LEADER_HINTS_SINCE <= version
                && partition.error_code == ErrorCode::NotLeaderOrFollower.code()
                && let Some(id) = id.map(|topic| PartitionId { topic, index: partition.index })
                && let Some((leader, epoch)) = hints.leader_of(&services.cluster.image(), &session.listener.name, id)
            {
                partition.current_leader =
                    LeaderIdAndEpoch::default().with_leader_id(wire_id(Some(leader))).with_leader_epoch(epoch.0);
            }
            partition.error_code = code_for_version(ApiKey::Produce, version, partition.error_code);
        }
        let topic = TopicProduceResponse::default().with_name(name).with_topic_id(topic_id);
        responses.push(topic.with_partition_responses(partitions));
    }
    ProduceResponse::default().with_responses(responses).with_node_endpoints(hints.for_produce())
}

async fn wait_for_acks<H: Host>(
    services: &Services<H>,
    outcome: PartitionOutcome,
    deadline: impl Fn(PartitionId, Acks) -> Time,
) -> PartitionProduceResponse {
    let host = &services.host;
    let response = PartitionProduceResponse::default().with_index(outcome.index).with_base_offset(-1);
    let appended = match outcome.accepted {
        Ok(Accepted::Now(appended)) => Ok(appended),
        Ok(Accepted::Deferred(later)) => later.await,
        Err(refused) => Err(refused),
    };
    let Appended { id, acks, pending_acks, append_time, log_start } = match appended {
        Ok(appended) => appended,
        Err(refused) => return failed(response, unless_deposed(services, refused, deadline).await),
    };
    let refused = match timeout(host, deadline(id, acks).since(host.now()), pending_acks).await {
        Ok(Ok(Ok(Offset(base)))) => {
            let append_time = append_time.map_or(-1, |time| time.0);
            return response
                .with_base_offset(base)
                .with_log_append_time_ms(append_time)
                .with_log_start_offset(log_start.0);
        }
        Ok(Ok(Err(refusal))) => {
            let log_start = match refusal {
                Refusal::OutOfSequence(SequenceError::UnknownProducer { log_start, .. }) => log_start,
                _ => log_start,
            };
            Refused::from(PartitionError::from(refusal)).in_log(log_start)
        }
        // The partition dropped the sender: the node is stopping.
        Ok(Err(_)) => ErrorCode::NotLeaderOrFollower.into(),
        Err(Elapsed) => {
            model::reached!("a produce request's time was up before its records were committed");
            Refused::new(ErrorCode::RequestTimedOut, "not every in-sync replica has the batch yet")
        }
    };
    failed(response, refused)
}

/// Replaces an error by a retriable one if the leadership that it depends on cannot be confirmed.
async fn unless_deposed<H: Host>(
    services: &Services<H>,
    refused: Refused,
    deadline: impl Fn(PartitionId, Acks) -> Time,
) -> Refused {
    let Some(leadership @ (id, _)) = refused.decided_in.as_deref().copied() else { return refused };
    let is_unchecked = model::planted!(
        services.host.planted(),
        "deposed-leader-fails-batch",
        missing: "A leader confirms that it still leads before it fails a batch for good.",
        had: "Trial's broker",
        breaks: "a leader that missed a marker responds with INVALID_TXN_STATE, which shuts down Kafka Streams",
    );
    let wait_max = deadline(id, Acks::All).since(services.host.now());
    if is_unchecked || services.replicas.still_leads(leadership, wait_max).await {
        return refused;
    }
    model::reached!("a leader that may be deposed withheld a fatal error");
    ErrorCode::NotLeaderOrFollower.into()
}

fn failed(response: PartitionProduceResponse, refused: Refused) -> PartitionProduceResponse {
    response
        .with_error_code(refused.code)
        .with_error_message(refused.message.as_deref().map(string))
        .with_record_errors(refused.record_errors)
        .with_log_start_offset(refused.log_start.map_or(-1, |start| start.0))
}
