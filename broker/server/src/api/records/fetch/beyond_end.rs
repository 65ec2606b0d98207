//! A consumer's offset may be beyond the end of the log only because this leader is deposed. OFFSET_OUT_OF_RANGE would
//! make the consumer fail or reset its position, so the leader first confirms that it still leads.

use std::time::Duration;

use futures_util::future::join_all;
use host::Host;
use protocol::ErrorCode;
use protocol::messages::FetchResponse;

use super::{Fetch, Reads, failed};
use crate::api::Reply;
use crate::replication::leadership::Leadership;

/// The other partitions of the fetch wait too.
const WAIT_MAX: Duration = Duration::from_secs(1);

impl<H: Host> Fetch<H> {
    /// The positions of such partitions in the response.
    pub(super) fn beyond_end(&self, reads: &Reads) -> Vec<(usize, Leadership)> {
        let is_out_of_range =
            |&position: &usize| reads.responses[position].error_code == ErrorCode::OffsetOutOfRange.code();
        let leadership = |position: usize| {
            let requested = &self.partitions[position];
            let partition = requested.replica.as_ref().ok()?;
            let may_be_stale = self.is_consumer() && partition.log_start() <= requested.params.offset;
            Some((position, partition.confirmable_leadership().filter(|_| may_be_stale)?))
        };
        (0..reads.responses.len()).filter(is_out_of_range).filter_map(leadership).collect()
    }

    pub(super) async fn respond_unless_deposed(
        self,
        mut reads: Reads,
        beyond_end: Vec<(usize, Leadership)>,
    ) -> Reply<FetchResponse> {
        let checks: Vec<_> = beyond_end
            .iter()
            .map(|&(_, leadership)| self.services.replicas.still_leads(leadership, WAIT_MAX))
            .collect();
        for (still_leads, (position, _)) in join_all(checks).await.into_iter().zip(beyond_end) {
            if !still_leads {
                reads.responses[position] = failed(ErrorCode::NotLeaderOrFollower.code());
            }
        }
        self.respond(reads)
    }
}
