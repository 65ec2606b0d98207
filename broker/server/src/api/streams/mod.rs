//! The requests of streams groups (KIP-1071).

mod describe;
pub(super) mod heartbeat;
mod internal_topics;

use std::sync::Arc;

use host::Host;
use roles::group::streams::{StreamsRequest, StreamsResponse};
use roles::group::{GroupRequest, Groups};

use super::Services;
use crate::coordinator::{CoordinatorError, group};

async fn send<H: Host>(services: &Services<H>, request: StreamsRequest) -> Result<StreamsResponse, CoordinatorError> {
    group::streams(services.coordinators.send::<Groups>(GroupRequest::Streams(request)).await)
}

fn message(error: &CoordinatorError) -> Option<Arc<str>> {
    error.message().map(|text| text.as_str().into())
}
