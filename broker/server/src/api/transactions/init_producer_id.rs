//! InitProducerId: gives an idempotent producer a unique producer id (KIP-98).
//!
//! A transactional producer gets the producer id of its transactional id, which fences the previous instance.

use std::sync::Arc;
use std::time::Duration;

use host::Host;
use model::ProducerId;
use protocol::ErrorCode;
use protocol::messages::{InitProducerIdRequest, InitProducerIdResponse, WireProducerId};
use roles::transaction::{Answer, Ask};

use super::send_with_producer_id;
use crate::api::{Handler, RequestContext, Services};

/// First version with PRODUCER_FENCED (KIP-588).
const PRODUCER_FENCED_SINCE: i16 = 4;

impl Handler for InitProducerIdRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> InitProducerIdResponse {
        let (services, version) = (&context.services, context.version);
        let response = InitProducerIdResponse::default();
        match begin(services, version, request).await {
            Ok((id, epoch)) => response.with_producer_id(WireProducerId(id.0)).with_producer_epoch(epoch),
            Err(code) => response.with_error_code(code).with_producer_id(WireProducerId(-1)).with_producer_epoch(-1),
        }
    }
}

async fn begin<H: Host>(
    services: &Arc<Services<H>>,
    version: i16,
    request: InitProducerIdRequest,
) -> Result<(ProducerId, i16), i16> {
    let known = match (request.producer_id.0, request.producer_epoch) {
        (-1, -1) => None,
        (-1, _) | (_, -1) => return Err(ErrorCode::InvalidRequest.code()),
        (id, epoch) => Some((ProducerId(id), epoch)),
    };
    // Without a transactional id, the previous producer id does not matter: the producer gets a new one.
    let Some(id) = request.transactional_id else { return Ok((services.cluster.next_producer_id().await?, 0)) };
    if id.is_empty() {
        return Err(ErrorCode::InvalidRequest.code());
    }
    let timeout = Duration::from_millis(u64::try_from(request.transaction_timeout_ms).unwrap_or(0));
    let command = |spare| Ask::Begin { id: id.as_str().into(), timeout, known, spare };
    match send_with_producer_id(services, PRODUCER_FENCED_SINCE <= version, command).await? {
        Answer::Producer(id, epoch) => Ok((id, epoch)),
        _ => Err(ErrorCode::UnknownServerError.code()),
    }
}
