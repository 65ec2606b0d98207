//! The requests that administer ACLs, SCRAM users and quotas, and those that carry an identity.

mod acls;
mod envelope;
pub(super) mod quotas;
mod sasl;
pub(super) mod users;

use std::time::Duration;

use host::Host;
use protocol::messages::{AnyRequest, StrBytes, error_message};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::{AlterSecurity, Command, Refusal, Reply, SecurityRecord};

use super::RequestContext;
use super::forward::{ApiError, submit_or_forward};
use crate::cluster::errors::controller_code;

/// How long a node that has forwarded a change waits until it has applied the change itself.
const APPLY_WAIT_MAX: Duration = Duration::from_secs(1);

/// What one item of a request has changed.
type Changed = Result<Vec<SecurityRecord>, ApiError>;

/// Has the controller decide about the items of `request`, and logs the changes. `items` has an error for each one that
/// is malformed, and `respond` gets a result for each.
async fn alter<H: Host, R: AnyRequest + Sync, T>(
    context: &RequestContext<H>,
    request: &R,
    items: Vec<Result<T, ApiError>>,
    command: impl FnOnce(Vec<T>) -> AlterSecurity,
    respond: impl FnOnce(Vec<Changed>) -> R::Response,
) -> Result<R::Response, ApiError> {
    let RequestContext { services, session, version, .. } = context;
    let (mut valid, mut errors) = (Vec::new(), Vec::new());
    for item in items {
        errors.push(item.map(|item| valid.push(item)).err());
    }
    let command = command(valid);
    let is_void = matches!(command, AlterSecurity::Quotas { validate_only: true, .. });
    submit_or_forward(context, *version, request, Command::AlterSecurity(command), |reply| {
        let Reply::SecurityAltered(results) = reply else { return None };
        for record in results.iter().flatten().flatten().filter(|_| !is_void) {
            services.audit.changed(session.principal(), &session.address, &record.change());
        }
        let mut results = results.into_iter().map(|result| result.map_err(|refusal| refused(&refusal)));
        Some(respond(errors.into_iter().map(|error| error.map(Err).or_else(|| results.next())).collect::<Option<_>>()?))
    })
    .await
}

/// Waits until this node enforces a change, so that the client's next request to it sees the change.
async fn wait_until_enforced<H: Host>(
    context: &RequestContext<H>,
    is_enforced: impl Fn(&roles::controller::Security) -> bool + Send + Sync,
) {
    let mut images = context.services.cluster.metadata.images();
    let enforced = images.wait_for(|image| is_enforced(&image.security));
    let _or_undone_since = host::timeout(&context.services.host, APPLY_WAIT_MAX, enforced).await.is_ok();
}

fn refused(refusal: &Refusal) -> ApiError {
    ApiError { code: controller_code(refusal), message: refusal.to_string() }
}

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError { code: ErrorCode::InvalidRequest.code(), message: message.into() }
}

fn code_and_message<T>(result: &Result<T, ApiError>) -> (i16, Option<StrBytes>) {
    result.as_ref().err().map_or((NO_ERROR, None), |error| (error.code, Some(error_message(&error.message))))
}
