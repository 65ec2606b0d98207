//! FindCoordinator: the coordinator of a key. The first request creates the internal topic.

use host::Host;
use model::BrokerId;
use protocol::messages::find_coordinator_response::Coordinator;
use protocol::messages::{
    BrokerId as WireBrokerId, FindCoordinatorRequest, FindCoordinatorResponse, StrBytes, string, topic_name,
};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::Image;

use crate::api::admin::auto_create;
use crate::api::{Handler, RequestContext};
use crate::coordinator::{KINDS, partition_of, share};

/// First version with the key type of share coordinators (KIP-932).
pub(in crate::api) const SHARE_SINCE: i16 = 6;
/// First version with several keys in one request.
const BATCHED_SINCE: i16 = 4;

impl Handler for FindCoordinatorRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> FindCoordinatorResponse {
        let (image, version) = (context.services.cluster.image(), context.version);
        let find = |key: StrBytes| find_coordinator(context, &image, request.key_type, key);
        if BATCHED_SINCE <= version {
            let found = request.coordinator_keys.into_iter().map(find).collect();
            return FindCoordinatorResponse::default().with_coordinators(found);
        }
        let Coordinator { node_id, host, port, error_code, error_message, .. } = find(request.key);
        let response = FindCoordinatorResponse::default().with_node_id(node_id).with_host(host).with_port(port);
        // Before the batched versions, Kafka's message for success is the name of the code.
        let message = if error_code == NO_ERROR { Some(string("NONE")) } else { error_message };
        response.with_error_code(error_code).with_error_message(message)
    }
}

fn find_coordinator<H: Host>(context: &RequestContext<H>, image: &Image, key_type: i8, key: StrBytes) -> Coordinator {
    let (services, listener) = (&context.services, &*context.session.listener.name);
    let response = Coordinator::default().with_key(key.clone()).with_node_id(WireBrokerId(-1)).with_port(-1);
    let refused = |code: ErrorCode, error: &str| {
        response.clone().with_error_code(code.code()).with_error_message(Some(string(error)))
    };
    let is_valid =
        key_type != share::KEY_TYPE || SHARE_SINCE <= context.version && share::parse_coordinator_key(&key).is_some();
    let Some(topic) = KINDS.iter().find(|kind| is_valid && kind.key_type == key_type).map(|kind| kind.topic) else {
        return refused(ErrorCode::InvalidRequest, "unknown coordinator key type, or malformed key");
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
