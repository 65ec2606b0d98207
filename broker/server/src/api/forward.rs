//! Submits a command if this node is the active controller, and otherwise forwards the request to the controller.

use std::time::Duration;

use host::Host;
use protocol::ErrorCode;
use protocol::messages::RequestMessage;
use roles::controller::{Command, Image, Reply};

use crate::cluster::Cluster;
use crate::cluster::controller_channel::ControllerError;
use crate::cluster::errors::{submit_code, submit_message};
use crate::cluster::metadata::SubmitError;

/// An error that applies to a whole request.
pub(super) struct ApiError {
    pub(super) code: i16,
    pub(super) message: String,
}

/// Submits `command` and converts the reply with `to_response`. If this node is not the active controller, it forwards
/// the equivalent `request` in `version` instead.
pub(super) async fn submit_or_forward<H: Host, R: RequestMessage + Sync>(
    cluster: &Cluster<H>,
    version: i16,
    request: &R,
    command: Command,
    to_response: impl FnOnce(Reply) -> Option<R::Response>,
) -> Result<R::Response, ApiError> {
    match cluster.metadata.submit(command).await {
        Ok(reply) => to_response(reply).ok_or_else(|| ApiError {
            code: ErrorCode::UnknownServerError.code(),
            message: "the controller returned an unexpected result".into(),
        }),
        Err(SubmitError::NotController) => forward(cluster, version, request).await,
        Err(error) => Err(ApiError { code: submit_code(&error), message: submit_message(&error) }),
    }
}

/// Forwards `request` unchanged to the active controller, and returns its response.
pub(super) async fn forward<H: Host, R: RequestMessage + Sync>(
    cluster: &Cluster<H>,
    version: i16,
    request: &R,
) -> Result<R::Response, ApiError> {
    cluster.controller.forward(version, request).await.map_err(|error| {
        tracing::debug!(%error, "cannot forward the request to the active controller");
        let code = match error {
            ControllerError::Unknown | ControllerError::Unreachable(_) => ErrorCode::NotController,
            ControllerError::InDoubt(_) => ErrorCode::RequestTimedOut,
        };
        ApiError { code: code.code(), message: error.to_string() }
    })
}

/// Waits until this node has applied a metadata change, so that the client's next request to it sees the change.
pub(super) async fn wait_until_applied<H: Host>(
    cluster: &Cluster<H>,
    wait_max: Duration,
    is_applied: impl Fn(&Image) -> bool + Send + Sync,
) {
    let mut applied = cluster.applied.subscribe();
    let applied_change = applied.wait_for(|image| is_applied(image));
    if host::timeout(&cluster.host, wait_max, applied_change).await.is_err() {
        tracing::debug!("timed out waiting for a metadata change to be applied on this node");
    }
}

/// The `timeout_ms` field of a request. A negative value counts as zero.
pub(super) fn request_timeout(timeout_ms: i32) -> Duration {
    Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0))
}
