//! EndTxn: a transaction is to be committed or aborted.

use std::sync::Arc;

use host::Host;
use protocol::messages::{EndTxnRequest, EndTxnResponse, WireProducerId};
use protocol::{NO_ERROR, Response};
use roles::transaction::{Answer as Decided, Ask, Transactions};

use super::{KNOWS_FENCED, writer};
use crate::api::Services;
use crate::api::dispatch::Answer;

/// From here on a producer gets another epoch with each transaction (KIP-890).
const BUMPS_EPOCH: i16 = 5;

pub(crate) fn handle<H: Host>(services: &Arc<Services<H>>, version: i16, request: EndTxnRequest) -> Answer {
    let services = services.clone();
    Answer::later(async move {
        let answer = EndTxnResponse::default();
        let bumps_epoch = BUMPS_EPOCH <= version;
        let spare = match services.cluster.next_producer_id().await {
            Ok(spare) => spare,
            Err(code) => return Response::EndTxn(answer.with_error_code(code)),
        };
        let writer = writer(&request.transactional_id, request.producer_id, request.producer_epoch);
        let ask = Ask::End { writer, is_commit: request.committed, bumps_epoch, spare };
        Response::EndTxn(match services.coordinators.send::<Transactions>(ask).await {
            Ok(Decided::Producer(id, epoch)) if bumps_epoch => {
                answer.with_error_code(NO_ERROR).with_producer_id(WireProducerId(id.0)).with_producer_epoch(epoch)
            }
            Ok(_) => answer,
            Err(why) => answer.with_error_code(why.transaction_code(KNOWS_FENCED <= version)),
        })
    })
}
