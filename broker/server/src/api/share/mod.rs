//! Share group requests (KIP-932): to the group coordinator, to partition leaders and to share coordinators.

mod acknowledge;
mod alter_offsets;
mod describe;
mod describe_offsets;
mod fetch;
mod heartbeat;
mod session_request;

use host::Host;
use protocol::messages::topic_name;

use super::admin::auto_create;
use super::{Handler, RequestContext, Served};
use crate::coordinator::SHARE_STATE_TOPIC;
use crate::coordinator::share::wire::StateApi;

/// Kafka's limit: the length of a UUID.
const MEMBER_ID_LENGTH_MAX: usize = 36;
const INVALID_MEMBER_ID: &str = "the member id must have 1 to 36 characters";

impl<A: StateApi + Served> Handler for A {
    async fn handle<H: Host>(context: &RequestContext<H>, request: A) -> A::Response {
        context.services.coordinators.serve_share_state(&request).await
    }
}

fn is_member_id(text: &str) -> bool {
    (1..=MEMBER_ID_LENGTH_MAX).contains(&text.encode_utf16().count())
}

/// Clients never look for a share coordinator, so its topic is created for the requests that need state.
fn ensure_state_topic<H: Host>(context: &RequestContext<H>) {
    let (services, image) = (&context.services, context.services.cluster.image());
    if image.topic_by_name(SHARE_STATE_TOPIC).is_none() && services.cluster.is_caught_up(&image) {
        auto_create::create(services, vec![topic_name(SHARE_STATE_TOPIC)]);
    }
}
