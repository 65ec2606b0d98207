//! DeleteRecords: advances the log start offset on every in-sync replica.

use std::sync::Arc;

use futures_util::future;
use host::{Host, timeout};
use model::{Offset, PartitionId, Time};
use protocol::ErrorCode;
use protocol::messages::delete_records_request::DeleteRecordsPartition;
use protocol::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use protocol::messages::{ApiKey, DeleteRecordsRequest, DeleteRecordsResponse};
use roles::replica::Acks;
use tokio::sync::Notify;

use super::repeats::merge_repeats;
use super::timeouts::wait_max;
use crate::api::older_codes::code_for_version;
use crate::api::{Handler, RequestContext, Services};
use crate::coordinator::is_internal;
use crate::replication::errors::refusal_code;
use crate::replication::leadership::Leadership;
use crate::replication::partition::Partition;
use crate::replication::tiering::{self, TieringError};

/// One partition of the request: the offset to delete up to, or an error code.
struct Deletion<H: Host> {
    index: i32,
    admitted: Result<(Arc<Partition<H>>, Offset), Refused>,
}

/// An error code, and the leadership that must be confirmed before it is sent.
type Refused = (i16, Option<Leadership>);

impl Handler for DeleteRecordsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DeleteRecordsResponse {
        let (services, version) = (&context.services, context.version);
        let began = services.host.now();
        let topics = request.topics.into_iter().map(|topic| (topic.name, topic.partitions));
        let topics = merge_repeats(topics, |partition| partition.partition_index, std::mem::swap);
        let topics = topics.into_iter().map(|(name, partitions)| {
            let begin = |request: &DeleteRecordsPartition| Deletion {
                index: request.partition_index,
                admitted: admit(services, &name, request),
            };
            let deletions: Vec<_> = partitions.iter().map(begin).collect();
            (name, deletions)
        });
        let topics: Vec<_> = topics.collect();
        let mut results = Vec::with_capacity(topics.len());
        for (name, deletions) in topics {
            let waits = deletions.into_iter().map(|deletion| finish(services, deletion, began, request.timeout_ms));
            let mut partitions = future::join_all(waits).await;
            for partition in &mut partitions {
                partition.error_code = code_for_version(ApiKey::DeleteRecords, version, partition.error_code);
            }
            results.push(DeleteRecordsTopicResult::default().with_name(name).with_partitions(partitions));
        }
        DeleteRecordsResponse::default().with_topics(results)
    }
}

fn admit<H: Host>(
    services: &Services<H>,
    topic: &str,
    request: &DeleteRecordsPartition,
) -> Result<(Arc<Partition<H>>, Offset), Refused> {
    if is_internal(topic) {
        return Err((ErrorCode::InvalidTopicException.code(), None));
    }
    let topic = services.cluster.applied.borrow().topic_ids.get(topic).copied();
    let id = topic.map(|topic| PartitionId { topic, index: request.partition_index });
    let partition = services.replicas.local_partition(id).map_err(|error| (error.code(), None))?;
    let leadership = partition.confirmable_leadership();
    let policy = partition.settings().log.cleanup_policy;
    if policy.compacts() && !policy.deletes() {
        return Err((
            partition.admit(Acks::Leader).map_or_else(refusal_code, |()| ErrorCode::PolicyViolation.code()),
            leadership,
        ));
    }
    let below =
        partition.admit_deletion(Offset(request.offset)).map_err(|refusal| (refusal_code(refusal), leadership))?;
    Ok((partition, below))
}

/// Waits until every electable replica has deleted the records, or until the request that arrived at `began` times out.
async fn finish<H: Host>(
    services: &Services<H>,
    deletion: Deletion<H>,
    began: Time,
    timeout_ms: i32,
) -> DeleteRecordsPartitionResult {
    let response = DeleteRecordsPartitionResult::default().with_partition_index(deletion.index).with_low_watermark(-1);
    let (partition, below) = match deletion.admitted {
        Ok(admitted) => admitted,
        Err((code, None)) => return response.with_error_code(code),
        Err((code, Some(leadership))) => {
            let still_leads = services
                .replicas
                .still_leads(leadership, wait_max(services, leadership.0, Acks::All, timeout_ms))
                .await;
            return response.with_error_code(if still_leads { code } else { ErrorCode::NotLeaderOrFollower.code() });
        }
    };
    let (host, deadline) = (&services.host, began + wait_max(services, partition.id, Acks::All, timeout_ms));
    let changed = Arc::new(Notify::new());
    loop {
        // Subscribe before checking, so that a change in between is not missed.
        partition.watch_start(&changed);
        let committed = Box::pin(tiering::delete_below(&services.replicas, &partition, below));
        if let Err(_) | Ok(Err(TieringError::NotCommitted)) = timeout(host, deadline.since(host.now()), committed).await
        {
            return response.with_error_code(ErrorCode::RequestTimedOut.code());
        }
        match partition.delete_below(below) {
            Ok(Some(low_watermark)) => return response.with_low_watermark(low_watermark.0),
            Ok(None) => {}
            Err(refusal) => return response.with_error_code(refusal_code(refusal)),
        }
        if timeout(host, deadline.since(host.now()), changed.notified()).await.is_err() {
            return response.with_error_code(ErrorCode::RequestTimedOut.code());
        }
    }
}
