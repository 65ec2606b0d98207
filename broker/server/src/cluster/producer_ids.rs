//! Ids for idempotent producers: a block of them is this broker's to hand out, and the controller gives another when it is used up (KIP-730).

use std::ops::Range;

use host::Host;
use model::ProducerId;
use protocol::messages::{AllocateProducerIdsRequest, BrokerId as WireBrokerId};
use protocol::{ErrorCode, NO_ERROR};
use tokio::sync::Mutex;

use super::Cluster;

const VERSION: i16 = 0;

/// What is left of this broker's block. The lock is held while the next block is asked for: whoever else needs an id waits for it too.
#[derive(Default)]
pub(crate) struct ProducerIds(Mutex<Range<i64>>);

impl<H: Host> Cluster<H> {
    /// An id that nobody else has.
    ///
    /// # Errors
    /// The code to answer with, if the block is used up and the controller does not give another one now.
    pub(crate) async fn next_producer_id(&self) -> Result<ProducerId, i16> {
        let mut left = self.producer_ids.0.lock().await;
        if left.is_empty() {
            *left = allocate(self).await?;
        }
        left.next().map(ProducerId).ok_or(ErrorCode::UnknownServerError.code())
    }
}

async fn allocate<H: Host>(cluster: &Cluster<H>) -> Result<Range<i64>, i16> {
    // All clients ask again on this one.
    let not_now = ErrorCode::CoordinatorLoadInProgress.code();
    let epoch = cluster.broker_epoch.lock().ok_or(not_now)?;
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
            cluster.controller.forget().await;
            Err(not_now)
        }
        Err(error) => {
            tracing::debug!(%error, "cannot request producer ids from the controller");
            Err(not_now)
        }
    }
}
