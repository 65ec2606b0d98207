//! Submits a command if this node is the active controller, and otherwise forwards the request to the controller.

use std::time::Duration;

use host::Host;
use protocol::envelope;
use protocol::messages::AnyRequest;
use protocol::{ErrorCode, decode_response};
use roles::controller::{Command, Image, Reply};

use super::RequestContext;
use crate::cluster::Cluster;
use crate::cluster::controller_channel::ControllerError;
use crate::cluster::errors::{submit_code, submit_message};
use crate::cluster::metadata::SubmitError;

/// An error that applies to a whole request.
#[derive(Clone)]
pub(super) struct ApiError {
    pub(super) code: i16,
    pub(super) message: String,
}

/// On whose behalf a request is forwarded: a client's, or this node's own.
pub(super) struct Origin<'a, H: Host> {
    cluster: &'a Cluster<H>,
    client: Option<&'a RequestContext<H>>,
}

impl<'a, H: Host> From<&'a RequestContext<H>> for Origin<'a, H> {
    fn from(context: &'a RequestContext<H>) -> Origin<'a, H> {
        Origin { cluster: &context.services.cluster, client: Some(context) }
    }
}

impl<'a, H: Host> From<&'a Cluster<H>> for Origin<'a, H> {
    fn from(cluster: &'a Cluster<H>) -> Origin<'a, H> {
        Origin { cluster, client: None }
    }
}

/// Submits `command` and converts the reply with `to_response`. If this node is not the active controller, it forwards
/// the equivalent `request` in `version` instead.
pub(super) async fn submit_or_forward<'a, H: Host, R: AnyRequest>(
    origin: impl Into<Origin<'a, H>>,
    version: i16,
    request: &R,
    command: Command,
    to_response: impl FnOnce(Reply) -> Option<R::Response>,
) -> Result<R::Response, ApiError> {
    let origin = origin.into();
    match origin.cluster.metadata.submit(command).await {
        Ok(reply) => to_response(reply).ok_or_else(|| ApiError {
            code: ErrorCode::UnknownServerError.code(),
            message: "the controller returned an unexpected result".into(),
        }),
        Err(SubmitError::NotController) => forward(origin, version, request).await,
        Err(error) => Err(ApiError { code: submit_code(&error), message: submit_message(&error) }),
    }
}

/// Forwards `request` to the active controller, and returns its response. A client's request goes in an envelope with
/// its principal, unless the controller may be of an earlier release. This node has authorized it in either case.
pub(super) async fn forward<'a, H: Host, R: AnyRequest>(
    origin: impl Into<Origin<'a, H>>,
    version: i16,
    request: &R,
) -> Result<R::Response, ApiError> {
    let Origin { cluster, client } = origin.into();
    let Some(context) = client.filter(|_| cluster.metadata.image().metadata_version().has_security()) else {
        return cluster.controller.forward(version, request).await.map_err(unreachable);
    };
    let failed = |why: String| ApiError { code: ErrorCode::UnknownServerError.code(), message: why };
    let sender = context.session.sender();
    let wrapped = envelope::wrap(&sender, &context.client_id.clone().unwrap_or_default(), version, request);
    let wrapped = wrapped.map_err(|error| failed(error.to_string()))?;
    let response = cluster.controller.forward(0, &wrapped).await.map_err(unreachable)?;
    match (ErrorCode::try_from_code(response.error_code), response.response_data) {
        (None, Some(frame)) => decode_response::<R>(version, frame).map_err(|error| failed(error.to_string())),
        (Some(error @ ErrorCode::NotController), _) => {
            Err(ApiError { code: error.code(), message: "the controller has changed; retry".into() })
        }
        (Some(ErrorCode::ClusterAuthorizationFailed), _) => {
            Err(failed("the controller denies this broker ClusterAction: add its principal to super.users".into()))
        }
        (error, _) => Err(failed(format!("the controller refused the forwarded request: {error:?}"))),
    }
}

fn unreachable(error: ControllerError) -> ApiError {
    tracing::debug!(%error, "cannot forward the request to the active controller");
    let code = match error {
        ControllerError::Unknown | ControllerError::Unreachable(_) => ErrorCode::NotController,
        ControllerError::InDoubt(_) => ErrorCode::RequestTimedOut,
    };
    ApiError { code: code.code(), message: error.to_string() }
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
