//! How long Produce and DeleteRecords wait for a partition.

use std::time::Duration;

use host::Host;
use model::PartitionId;
use roles::replica::Acks;

use crate::api::Services;

/// In Kafka a request's timeout limits only the wait for followers, so without followers even a timeout of zero
/// succeeds. Here the leader also waits for its own disk, and allows it at least this long.
const OWN_SYNC_WAIT_MIN: Duration = Duration::from_secs(5);

/// The wait for a request with `timeout_ms`, whose change must reach the replicas that `acks` names.
pub(super) fn wait_max<H: Host>(services: &Services<H>, id: PartitionId, acks: Acks, timeout_ms: i32) -> Duration {
    let requested = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    let has_followers = || services.cluster.applied.borrow().partition(id).is_some_and(|known| 1 < known.in_sync.len());
    if OWN_SYNC_WAIT_MIN <= requested || (acks == Acks::All && has_followers()) { requested } else { OWN_SYNC_WAIT_MIN }
}
