//! EndTxn: commits or aborts a transaction.

use host::Host;
use protocol::NO_ERROR;
use protocol::messages::{EndTxnRequest, EndTxnResponse, WireProducerId};
use roles::transaction::{Answer, Ask};

use super::{PRODUCER_FENCED_SINCE, send_with_producer_id, writer};
use crate::api::{Handler, RequestContext};

/// First version in which the producer epoch is bumped with every transaction (KIP-890).
const BUMPS_EPOCH_SINCE: i16 = 5;

impl Handler for EndTxnRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> EndTxnResponse {
        let (services, version) = (&context.services, context.version);
        let response = EndTxnResponse::default();
        let bumps_epoch = BUMPS_EPOCH_SINCE <= version;
        let writer = writer(&request.transactional_id, request.producer_id, request.producer_epoch);
        let command = |spare| Ask::End { writer: writer.clone(), is_commit: request.committed, bumps_epoch, spare };
        match send_with_producer_id(services, PRODUCER_FENCED_SINCE <= version, command).await {
            Ok(Answer::Producer(id, epoch)) if bumps_epoch => {
                response.with_error_code(NO_ERROR).with_producer_id(WireProducerId(id.0)).with_producer_epoch(epoch)
            }
            Ok(_) => response,
            Err(code) => response.with_error_code(code),
        }
    }
}
