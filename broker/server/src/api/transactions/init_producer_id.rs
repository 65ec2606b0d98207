//! InitProducerId: an idempotent producer begins, and gets an id that nobody else has (KIP-98). One with a transactional id gets the id that
//! belongs to that, and puts an end to whoever had it before.

use std::sync::Arc;
use std::time::Duration;

use host::Host;
use model::ProducerId;
use protocol::messages::{InitProducerIdRequest, InitProducerIdResponse, WireProducerId};
use protocol::{ErrorCode, Response};
use roles::transaction::{Answer as Decided, Ask, Transactions};

use crate::api::Services;
use crate::api::dispatch::Answer;

/// Since KIP-588 clients know that they can be fenced.
const KNOWS_FENCED: i16 = 4;

pub(crate) fn handle<H: Host>(services: &Arc<Services<H>>, version: i16, request: InitProducerIdRequest) -> Answer {
    let services = services.clone();
    Answer::later(async move {
        let answer = InitProducerIdResponse::default();
        Response::InitProducerId(match begin(&services, version, request).await {
            Ok((id, epoch)) => answer.with_producer_id(WireProducerId(id.0)).with_producer_epoch(epoch),
            Err(code) => answer.with_error_code(code).with_producer_id(WireProducerId(-1)).with_producer_epoch(-1),
        })
    })
}

async fn begin<H: Host>(
    services: &Arc<Services<H>>,
    version: i16,
    request: InitProducerIdRequest,
) -> Result<(ProducerId, i16), i16> {
    let spare = services.cluster.next_producer_id().await?;
    // What a producer of before was called does not matter without transactions: it gets another id.
    let Some(id) = request.transactional_id else { return Ok((spare, 0)) };
    if id.is_empty() {
        return Err(ErrorCode::InvalidRequest.code());
    }
    let known = (ProducerId(request.producer_id.0), request.producer_epoch);
    let ask = Ask::Begin {
        id: id.as_str().into(),
        timeout: Duration::from_millis(u64::try_from(request.transaction_timeout_ms).unwrap_or(0)),
        known: Some(known).filter(|(id, epoch)| 0 <= id.0 && 0 <= *epoch),
        spare,
    };
    match services.coordinators.send::<Transactions>(ask).await {
        Ok(Decided::Producer(id, epoch)) => Ok((id, epoch)),
        Ok(_) => Err(ErrorCode::UnknownServerError.code()),
        Err(why) => Err(why.transaction_code(KNOWS_FENCED <= version)),
    }
}
