//! BrokerHeartbeat: a broker renews its session, and may request unfencing or a controlled shutdown (KIP-631).

use host::Host;
use model::{BrokerEpoch, BrokerId, Offset};
use protocol::ErrorCode;
use protocol::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse, directory_id};
use roles::controller::{Command, Heartbeat, Reply};

use crate::api::{Handler, RequestContext};
use crate::cluster::errors::submit_code;
use crate::disks::directory_epochs;

impl Handler for BrokerHeartbeatRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> BrokerHeartbeatResponse {
        let cluster = &context.services.cluster;
        let heartbeat = Heartbeat {
            broker: BrokerId(request.broker_id.0),
            epoch: BrokerEpoch(request.broker_epoch),
            metadata_end: Offset(request.current_metadata_offset),
            wants_fence: request.want_fence,
            wants_shut_down: request.want_shut_down,
            offline_directories: request.offline_log_dirs.into_iter().filter_map(directory_id).collect(),
            directory_epochs: directory_epochs::from_tagged_fields(&request.unknown_tagged_fields),
        };
        let response = BrokerHeartbeatResponse::default().with_is_fenced(true);
        match cluster.metadata.submit(Command::Heartbeat(heartbeat)).await {
            Ok(Reply::Heartbeat(reply)) => response
                .with_is_caught_up(reply.is_caught_up)
                .with_is_fenced(reply.is_fenced)
                .with_should_shut_down(reply.should_shut_down),
            Ok(_) => response.with_error_code(ErrorCode::UnknownServerError.code()),
            Err(error) => response.with_error_code(submit_code(&error)),
        }
    }
}
