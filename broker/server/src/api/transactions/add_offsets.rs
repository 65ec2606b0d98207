//! AddOffsetsToTxn: a transaction is about to commit offsets of a group.

use std::sync::Arc;

use host::Host;
use protocol::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, topic_name};
use protocol::{ErrorCode, NO_ERROR, Response};
use roles::transaction::{Ask, Transactions};

use super::{KNOWS_FENCED, writer};
use crate::api::Services;
use crate::api::admin::auto_create;
use crate::api::dispatch::Answer;
use crate::coordinator::{GROUPS_TOPIC, partition_of};

pub(crate) fn handle<H: Host>(services: &Arc<Services<H>>, version: i16, request: AddOffsetsToTxnRequest) -> Answer {
    let answer = AddOffsetsToTxnResponse::default();
    let image = services.cluster.image();
    let Some(partition) = partition_of(&image, GROUPS_TOPIC, &request.group_id) else {
        if services.cluster.is_caught_up(&image) {
            auto_create::create(services, vec![topic_name(GROUPS_TOPIC)]);
        }
        let code = ErrorCode::CoordinatorNotAvailable.code();
        return Answer::now(Response::AddOffsetsToTxn(answer.with_error_code(code)));
    };
    let writer = writer(&request.transactional_id, request.producer_id, request.producer_epoch);
    let ask = Ask::Add { writer, partitions: vec![(GROUPS_TOPIC.into(), partition.index)] };
    let added = services.coordinators.send::<Transactions>(ask);
    Answer::later(async move {
        let code = added.await.map_or_else(|why| why.transaction_code(KNOWS_FENCED <= version), |_| NO_ERROR);
        Response::AddOffsetsToTxn(answer.with_error_code(code))
    })
}
