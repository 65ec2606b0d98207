//! FindCoordinator: the coordinator of a group or transactional id. The first request creates the internal topic.

use std::sync::Arc;

use host::Host;
use model::BrokerId;
use protocol::messages::find_coordinator_response::Coordinator;
use protocol::messages::{
    BrokerId as WireBrokerId, FindCoordinatorRequest, FindCoordinatorResponse, StrBytes, string, topic_name,
};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::Image;

use crate::api::admin::auto_create;
use crate::api::{Handler, RequestContext, Services};
use crate::coordinator::{GROUPS_TOPIC, KINDS, partition_of};

/// The key types that Kafka has: groups, transactions (KIP-98) and share groups (KIP-932).
const KEY_TYPES: std::ops::RangeInclusive<i8> = 0..=2;
/// First version with several keys in one request.
const BATCHED_SINCE: i16 = 4;

impl Handler for FindCoordinatorRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> FindCoordinatorResponse {
        let (services, version, listener) =
            (&context.services, context.version, &*context.session.listener.advertised_name);
        let image = services.cluster.image();
        let find = |key: StrBytes| find_coordinator(services, &image, listener, request.key_type, key);
        if BATCHED_SINCE <= version {
            let found = request.coordinator_keys.into_iter().map(find).collect();
            return FindCoordinatorResponse::default().with_coordinators(found);
        }
        let Coordinator { node_id, host, port, error_code, error_message, .. } = find(request.key);
        let response = FindCoordinatorResponse::default().with_node_id(node_id).with_host(host).with_port(port);
        response.with_error_code(error_code).with_error_message(error_message)
    }
}

fn find_coordinator<H: Host>(
    services: &Arc<Services<H>>,
    image: &Image,
    listener: &str,
    key_type: i8,
    key: StrBytes,
) -> Coordinator {
    let response = Coordinator::default().with_key(key.clone()).with_node_id(WireBrokerId(-1)).with_port(-1);
    let refused = |code: ErrorCode, error: &str| {
        response.clone().with_error_code(code.code()).with_error_message(Some(string(error)))
    };
    let topic = match KINDS.iter().find(|kind| kind.key_type == key_type).map(|kind| kind.topic) {
        Some(GROUPS_TOPIC) if key.is_empty() => return refused(ErrorCode::InvalidGroupId, "the group id is empty"),
        Some(_) if key.is_empty() => return refused(ErrorCode::InvalidRequest, "the coordinator key is empty"),
        Some(topic) => topic,
        None if KEY_TYPES.contains(&key_type) => {
            return refused(ErrorCode::CoordinatorNotAvailable, "share groups are not supported");
        }
        None => return refused(ErrorCode::InvalidRequest, "unknown coordinator key type"),
    };
    let Some(partition) = partition_of(image, topic, &key) else {
        if services.cluster.is_caught_up(image) {
            auto_create::create(services, vec![topic_name(topic)]);
        }
        return refused(ErrorCode::CoordinatorNotAvailable, "the coordinator's topic is being created; please retry");
    };
    let leader = image.partition(partition).and_then(|known| known.leader);
    let endpoint = |leader: BrokerId| image.brokers.get(&leader)?.endpoint_by(listener).cloned();
    match leader.and_then(|leader| Some((leader, endpoint(leader)?))) {
        Some((leader, endpoint)) => response
            .with_error_code(NO_ERROR)
            .with_node_id(WireBrokerId(leader.0))
            .with_host(string(&endpoint.host))
            .with_port(endpoint.port.into()),
        None => refused(ErrorCode::CoordinatorNotAvailable, "the coordinator's partition has no leader now; try again"),
    }
}
