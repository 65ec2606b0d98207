//! Confirms that this broker has not been deposed, before it sends a response that stale state would make wrong.

use std::time::Duration;

use host::{Host, timeout};
use model::{LeaderEpoch, PartitionId};

use super::ReplicaManager;

/// The partition and the leader epoch in which a response was decided.
pub(crate) type Leadership = (PartitionId, LeaderEpoch);

impl<H: Host> ReplicaManager<H> {
    /// True if every in-sync replica confirms this leadership within `wait_max`.
    pub(crate) async fn still_leads(&self, (id, epoch): Leadership, wait_max: Duration) -> bool {
        let pending = self.partition(id).and_then(|partition| partition.confirm_leadership(epoch).ok());
        let Some(pending) = pending else { return false };
        matches!(timeout(&self.host, wait_max, pending).await, Ok(Ok(Ok(_))))
    }
}
