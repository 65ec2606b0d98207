//! The HTTP endpoint for metrics, health and readiness.
//!
//! Metric names are those of Kafka's JMX exporter, in lower case, so that dashboards carry over. docs/metrics.md lists
//! them.

mod catch_up;
mod endpoint;
mod lag;
mod request;
mod scrape;
mod tiering;

use std::sync::Arc;

use host::Host;

pub(crate) use self::endpoint::{readiness, serve};
use crate::api::Services;
use crate::network::limits::Connections;

/// What a scrape reads.
pub(crate) struct Sources<H: Host> {
    pub(crate) services: Arc<Services<H>>,
    pub(crate) connections: Arc<Connections>,
}
