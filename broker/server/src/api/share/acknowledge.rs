//! ShareAcknowledge: a member accepts, releases, rejects or renews records, and may close its share session.

use host::Host;
use protocol::ErrorCode;
use protocol::messages::share_acknowledge_response::{PartitionData, ShareAcknowledgeTopicResponse};
use protocol::messages::{ShareAcknowledgeRequest, ShareAcknowledgeResponse, uuid};
use protocol::share::{CLOSING_EPOCH, IS_RENEWAL, LOCK_TIMEOUT_MS, OPENING_EPOCH};

use super::session_request::{Failure, SessionRequest, batches_of, by_topic};
use crate::api::records::leader_hints::LeaderHints;
use crate::api::{Handler, RequestContext};

impl Handler for ShareAcknowledgeRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ShareAcknowledgeResponse {
        acknowledge(context, &request).await.unwrap_or_else(|Failure { code, message }| {
            ShareAcknowledgeResponse::default().with_error_code(code.code()).with_error_message(message)
        })
    }
}

async fn acknowledge<H: Host>(
    context: &RequestContext<H>,
    request: &ShareAcknowledgeRequest,
) -> Result<ShareAcknowledgeResponse, Failure> {
    let session = SessionRequest::new(context, request.group_id.as_ref(), request.member_id.as_ref())?;
    let (shares, epoch) = (&context.services.shares, request.share_session_epoch);
    if epoch == OPENING_EPOCH {
        return Err(ErrorCode::InvalidShareSessionEpoch.into());
    }
    shares.sessions.advance(&session.member, epoch, &[], &[])?;
    let results = session.acknowledge(batches_of!(request), IS_RENEWAL.get(&request.unknown_tagged_fields) != 0).await;
    if epoch == CLOSING_EPOCH {
        shares.close_session(&session.member);
    }
    let mut hints = LeaderHints::default();
    let partitions = results.into_iter().map(|(id, failure)| {
        let mut result = PartitionData::default().with_partition_index(id.index);
        if let Some(Failure { code, message }) = failure {
            (result.error_code, result.error_message) = (code.code(), message);
        }
        let leader = &mut result.current_leader;
        (leader.leader_id, leader.leader_epoch) = session.leader_hint(&mut hints, id, result.error_code);
        (id, result)
    });
    let topic = |(id, all)| ShareAcknowledgeTopicResponse::default().with_topic_id(uuid(id)).with_partitions(all);
    let mut response =
        ShareAcknowledgeResponse::default().with_responses(by_topic(partitions).into_iter().map(topic).collect());
    LOCK_TIMEOUT_MS.set(&mut response.unknown_tagged_fields, session.lock_duration_ms().into());
    Ok(response.with_node_endpoints(hints.for_share_acknowledge()))
}
