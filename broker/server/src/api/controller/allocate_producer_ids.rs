//! AllocateProducerIds: a broker requests a block of producer ids from the active controller (KIP-730).

use host::Host;
use model::{BrokerEpoch, BrokerId};
use protocol::ErrorCode;
use protocol::messages::{AllocateProducerIdsRequest, AllocateProducerIdsResponse, WireProducerId};
use roles::controller::{Command, Reply};

use crate::api::{Handler, RequestContext};
use crate::cluster::errors::submit_code;

impl Handler for AllocateProducerIdsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> AllocateProducerIdsResponse {
        let cluster = &context.services.cluster;
        let command = Command::AllocateProducerIds {
            broker: BrokerId(request.broker_id.0),
            broker_epoch: BrokerEpoch(request.broker_epoch),
        };
        let response = AllocateProducerIdsResponse::default();
        match cluster.metadata.submit(command).await {
            Ok(Reply::ProducerIds { first, count }) => {
                response.with_producer_id_start(WireProducerId(first.0)).with_producer_id_len(count)
            }
            Ok(_) => response.with_error_code(ErrorCode::UnknownServerError.code()),
            Err(error) => response.with_error_code(submit_code(&error)),
        }
    }
}
