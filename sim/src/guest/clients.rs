//! How a run observes the Kafka clients of the user's code.

use std::sync::Arc;

use host::{OnSendError, SentRecord};
use model::Endpoint;

use crate::network::Interceptor;

/// Observes the Kafka clients of one process.
pub trait ClientObserver: Send + Sync {
    /// Is called for each connection that the process opens.
    fn intercept(&self, endpoint: &Endpoint) -> Option<Arc<dyn Interceptor>>;

    /// As [`host::Host::witness_send`].
    fn witness_send(&self, record: SentRecord<'_>) -> OnSendError;
}
