//! Heartbeat: a member of a classic group renews its session, and learns whether the group is rebalancing.

use host::Host;
use protocol::NO_ERROR;
use protocol::messages::{HeartbeatRequest, HeartbeatResponse};
use roles::group::{Ask, Heartbeat};

use super::{name, name_or_none, send_to_named_group};
use crate::api::{Handler, RequestContext};
use crate::coordinator::CoordinatorError;

impl Handler for HeartbeatRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> HeartbeatResponse {
        let services = &context.services;
        let heartbeat = Heartbeat {
            group: name(&request.group_id),
            member: name(&request.member_id),
            instance: name_or_none(request.group_instance_id.as_ref()),
            generation: request.generation_id,
        };
        let code = send_to_named_group(services, Ask::Heartbeat(heartbeat))
            .await
            .map_or_else(|error| code(&error), |_| NO_ERROR);
        HeartbeatResponse::default().with_error_code(code)
    }
}

/// A coordinator that is still loading cannot check membership. Like Kafka's, it responds with success at once, because
/// some clients, such as kafka-python, do not handle COORDINATOR_LOAD_IN_PROGRESS here.
fn code(error: &CoordinatorError) -> i16 {
    if matches!(error, CoordinatorError::Loading) { NO_ERROR } else { error.code() }
}

#[cfg(test)]
mod tests {
    use protocol::ErrorCode;

    use super::*;

    #[test]
    fn a_heartbeat_succeeds_while_the_coordinator_loads() {
        assert_eq!(code(&CoordinatorError::Loading), NO_ERROR);
        assert_eq!(code(&CoordinatorError::NotCoordinator), ErrorCode::NotCoordinator.code());
    }
}
