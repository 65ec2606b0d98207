//! AddOffsetsToTxn: adds a group's partition of `__consumer_offsets` to a transaction.

use host::Host;
use protocol::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, topic_name};
use protocol::{ErrorCode, NO_ERROR};
use roles::transaction::Ask;

use super::{PRODUCER_FENCED_SINCE, send, writer};
use crate::api::admin::auto_create;
use crate::api::{Handler, RequestContext};
use crate::coordinator::{GROUPS_TOPIC, partition_of};

impl Handler for AddOffsetsToTxnRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> AddOffsetsToTxnResponse {
        let (services, version) = (&context.services, context.version);
        let response = AddOffsetsToTxnResponse::default();
        let image = services.cluster.image();
        let Some(partition) = partition_of(&image, GROUPS_TOPIC, &request.group_id) else {
            if services.cluster.is_caught_up(&image) {
                auto_create::create(services, vec![topic_name(GROUPS_TOPIC)]);
            }
            let code = ErrorCode::CoordinatorNotAvailable.code();
            return response.with_error_code(code);
        };
        let writer = writer(&request.transactional_id, request.producer_id, request.producer_epoch);
        let command = Ask::Add { writer, partitions: vec![(GROUPS_TOPIC.into(), partition.index)] };
        let code = send(services, command)
            .await
            .map_or_else(|error| error.transaction_code(PRODUCER_FENCED_SINCE <= version), |_| NO_ERROR);
        response.with_error_code(code)
    }
}
