//! FindCoordinator: who coordinates a group, or the transactions of a producer. The first question makes the topic that the decisions are kept in.

use std::sync::Arc;

use host::Host;
use model::BrokerId;
use protocol::messages::find_coordinator_response::Coordinator;
use protocol::messages::{
    BrokerId as WireBrokerId, FindCoordinatorRequest, FindCoordinatorResponse, StrBytes, string, topic_name,
};
use protocol::{ErrorCode, NO_ERROR, Response};
use roles::controller::Image;

use crate::api::admin::auto_create;
use crate::coordinator::{GROUPS_TOPIC, TRANSACTIONS_TOPIC, partition_of};
use crate::node::Node;

/// What kinds of coordinators there are (KIP-98, KIP-932).
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const KINDS: std::ops::RangeInclusive<i8> = 0..=2;
/// From here on one request asks for many.
const MANY: i16 = 4;

pub(crate) fn handle<H: Host>(
    node: &Arc<Node<H>>,
    version: i16,
    listener: &str,
    request: FindCoordinatorRequest,
) -> Response {
    let image = node.image();
    let find = |key: StrBytes| one(node, &image, listener, request.key_type, key);
    if MANY <= version {
        let found = request.coordinator_keys.into_iter().map(find).collect();
        return Response::FindCoordinator(FindCoordinatorResponse::default().with_coordinators(found));
    }
    let Coordinator { node_id, host, port, error_code, error_message, .. } = find(request.key);
    let answer = FindCoordinatorResponse::default().with_node_id(node_id).with_host(host).with_port(port);
    Response::FindCoordinator(answer.with_error_code(error_code).with_error_message(error_message))
}

fn one<H: Host>(node: &Arc<Node<H>>, image: &Image, listener: &str, kind: i8, key: StrBytes) -> Coordinator {
    let answer = Coordinator::default().with_key(key.clone()).with_node_id(WireBrokerId(-1)).with_port(-1);
    let refused =
        |code: ErrorCode, why: &str| answer.clone().with_error_code(code.code()).with_error_message(Some(string(why)));
    let topic = match kind {
        GROUP if key.is_empty() => return refused(ErrorCode::InvalidGroupId, "a group needs a name"),
        GROUP => GROUPS_TOPIC,
        TRANSACTION if key.is_empty() => {
            return refused(ErrorCode::InvalidRequest, "a transactional id has a letter at least");
        }
        TRANSACTION => TRANSACTIONS_TOPIC,
        kind if KINDS.contains(&kind) => {
            return refused(ErrorCode::CoordinatorNotAvailable, "there are no share groups here");
        }
        _ => return refused(ErrorCode::InvalidRequest, "there is no such kind of coordinator"),
    };
    let Some(partition) = partition_of(image, topic, &key) else {
        if node.knows_the_cluster(image) {
            auto_create::create(node, vec![topic_name(topic)]);
        }
        return refused(ErrorCode::CoordinatorNotAvailable, "the topic of the coordinators is being made: ask again");
    };
    let leader = image.partition(partition).and_then(|known| known.leader);
    let endpoint = |leader: BrokerId| image.brokers.get(&leader)?.endpoint_by(listener).cloned();
    match leader.and_then(|leader| Some((leader, endpoint(leader)?))) {
        Some((leader, endpoint)) => answer
            .with_error_code(NO_ERROR)
            .with_node_id(WireBrokerId(leader.0))
            .with_host(string(&endpoint.host))
            .with_port(endpoint.port.into()),
        None => refused(ErrorCode::CoordinatorNotAvailable, "nobody leads the partition that it belongs to: ask again"),
    }
}
