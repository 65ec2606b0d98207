//! EndTxn: commits or aborts a transaction.

use host::Host;
use protocol::NO_ERROR;
use protocol::messages::{EndTxnRequest, EndTxnResponse, WireProducerId};
use roles::transaction::{Answer, Ask, Transactions};

use super::{KNOWS_FENCED, writer};
use crate::api::{Handler, RequestContext};

/// First version in which the producer epoch is bumped with every transaction (KIP-890).
const BUMPS_EPOCH: i16 = 5;

impl Handler for EndTxnRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> EndTxnResponse {
        let (services, version) = (&context.services, context.version);
        let answer = EndTxnResponse::default();
        let bumps_epoch = BUMPS_EPOCH <= version;
        let spare = match services.cluster.next_producer_id().await {
            Ok(spare) => spare,
            Err(code) => return answer.with_error_code(code),
        };
        let writer = writer(&request.transactional_id, request.producer_id, request.producer_epoch);
        let ask = Ask::End { writer, is_commit: request.committed, bumps_epoch, spare };
        match services.coordinators.send::<Transactions>(ask).await {
            Ok(Answer::Producer(id, epoch)) if bumps_epoch => {
                answer.with_error_code(NO_ERROR).with_producer_id(WireProducerId(id.0)).with_producer_epoch(epoch)
            }
            Ok(_) => answer,
            Err(why) => answer.with_error_code(why.transaction_code(KNOWS_FENCED <= version)),
        }
    }
}
