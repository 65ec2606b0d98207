//! DeleteRecords: advances the log start offset on every in-sync replica.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future;
use host::{Host, timeout};
use model::{Offset, PartitionId, Time, TopicId};
use protocol::ErrorCode;
use protocol::messages::delete_records_request::DeleteRecordsPartition;
use protocol::messages::delete_records_response::{DeleteRecordsPartitionResult, DeleteRecordsTopicResult};
use protocol::messages::{ApiKey, DeleteRecordsRequest, DeleteRecordsResponse};
use tokio::sync::Notify;

use crate::api::older_codes::code_for_version;
use crate::api::{Handler, RequestContext, Services};
use crate::replication::errors::refusal_code;
use crate::replication::partition::Partition;

/// One partition of the request: the offset to delete up to, or an error code.
struct Deletion<H: Host> {
    index: i32,
    admitted: Result<(Arc<Partition<H>>, Offset), i16>,
}

impl Handler for DeleteRecordsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DeleteRecordsResponse {
        let (services, version) = (&context.services, context.version);
        let deadline = services.host.now() + Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
        let begin_topic = |topic: &protocol::messages::delete_records_request::DeleteRecordsTopic| {
            let id = services.cluster.applied.borrow().topic_ids.get(topic.name.as_str()).copied();
            let deletions: Vec<_> = topic.partitions.iter().map(|request| begin(services, id, request)).collect();
            (topic.name.clone(), deletions)
        };
        let topics: Vec<_> = request.topics.iter().map(begin_topic).collect();
        let mut results = Vec::with_capacity(topics.len());
        for (name, deletions) in topics {
            let waits = deletions.into_iter().map(|deletion| finish(&services.host, deletion, deadline));
            let mut partitions = future::join_all(waits).await;
            for partition in &mut partitions {
                partition.error_code = code_for_version(ApiKey::DeleteRecords, version, partition.error_code);
            }
            results.push(DeleteRecordsTopicResult::default().with_name(name).with_partitions(partitions));
        }
        DeleteRecordsResponse::default().with_topics(results)
    }
}

fn begin<H: Host>(services: &Services<H>, topic: Option<TopicId>, request: &DeleteRecordsPartition) -> Deletion<H> {
    let index = request.partition_index;
    let id = topic.map(|topic| PartitionId { topic, index });
    let admitted = match services.replicas.local_partition(id) {
        // Records cannot be deleted from a topic that is only compacted.
        Ok(partition) if !partition.settings().log.cleanup_policy.deletes() => Err(ErrorCode::PolicyViolation.code()),
        Ok(partition) => {
            let below = partition.admit_deletion(Offset(request.offset));
            below.map(|below| (partition, below)).map_err(refusal_code)
        }
        Err(code) => Err(code.code()),
    };
    Deletion { index, admitted }
}

/// Waits until every in-sync replica has deleted the records, or until the deadline.
async fn finish<H: Host>(host: &H, deletion: Deletion<H>, deadline: Time) -> DeleteRecordsPartitionResult {
    let response = DeleteRecordsPartitionResult::default().with_partition_index(deletion.index).with_low_watermark(-1);
    let (partition, below) = match deletion.admitted {
        Ok(admitted) => admitted,
        Err(code) => return response.with_error_code(code),
    };
    let changed = Arc::new(Notify::new());
    loop {
        // Subscribe before checking, so that a change in between is not missed.
        partition.watch_start(&changed);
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
