//! Ids for idempotent producers. The broker hands them out from a block, and requests the next block from the
//! controller when that is used up (KIP-730).

use std::ops::Range;

use host::Host;
use model::ProducerId;
use protocol::messages::{AllocateProducerIdsRequest, BrokerId as WireBrokerId};
use protocol::{ErrorCode, NO_ERROR};
use tokio::sync::Mutex;

use super::Cluster;

const VERSION: i16 = 0;

/// The unused ids of this broker's block. The lock is held while the next block is requested, so other callers wait
/// too.
#[derive(Default)]
pub(crate) struct ProducerIds(Mutex<Range<i64>>);

impl<H: Host> Cluster<H> {
    /// A producer id that is unique in the cluster.
    ///
    /// # Errors
    /// The code to respond with if the block is used up and the controller does not allocate another one now.
    pub(crate) async fn next_producer_id(&self) -> Result<ProducerId, i16> {
        let mut left = self.producer_ids.0.lock().await;
        if left.is_empty() {
            *left = allocate(self).await?;
        }
        left.next().map(ProducerId).ok_or(ErrorCode::UnknownServerError.code())
    }
}

async fn allocate<H: Host>(cluster: &Cluster<H>) -> Result<Range<i64>, i16> {
    // Every client retries on this error.
    let retriable = ErrorCode::CoordinatorLoadInProgress.code();
    let epoch = cluster.broker_epoch.lock().ok_or(retriable)?;
    let request = AllocateProducerIdsRequest::default()
        .with_broker_id(WireBrokerId(cluster.config.node_id.0))
        .with_broker_epoch(epoch.0);
    match cluster.controller.call(VERSION, &request).await {
        Ok(block) if block.error_code == NO_ERROR && 0 < block.producer_id_len => {
            let first = block.producer_id_start.0;
            Ok(first..first + i64::from(block.producer_id_len))
        }
        Ok(refused) => {
            tracing::debug!(error_code = refused.error_code, "the controller refused to allocate producer ids");
            cluster.controller.disconnect().await;
            Err(retriable)
        }
        Err(error) => {
            tracing::debug!(%error, "cannot request producer ids from the controller");
            Err(retriable)
        }
    }
}
