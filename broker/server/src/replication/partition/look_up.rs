//! Offset lookups for ListOffsets and OffsetForLeaderEpoch.

use host::Host;
use model::{LeaderEpoch, Offset, Timestamp};
use roles::replica::Refusal;

use super::{Isolation, Partition, PartitionError, State};

impl<H: Host> Partition<H> {
    /// The end as a reader sees it, for ListOffsets.
    pub(crate) fn committed_end(
        &self,
        epoch: LeaderEpoch,
        isolation: Isolation,
    ) -> Result<(Offset, LeaderEpoch), Refusal> {
        let state = self.state.lock();
        Ok((visible_end(&state, epoch, isolation)?, state.replica.leader_epoch()))
    }

    /// The first offset, for ListOffsets.
    pub(crate) fn start(&self, epoch: LeaderEpoch) -> Result<(Offset, LeaderEpoch), Refusal> {
        let state = self.state.lock();
        state.replica.committed_end(epoch)?;
        let start = state.log.start();
        Ok((start, state.log.epochs().epoch_at(start).unwrap_or(LeaderEpoch::NONE)))
    }

    /// Where an epoch ends, for OffsetForLeaderEpoch.
    pub(crate) fn end_of_epoch(
        &self,
        current: LeaderEpoch,
        epoch: LeaderEpoch,
    ) -> Result<Option<(LeaderEpoch, Offset)>, Refusal> {
        let state = self.state.lock();
        state.replica.end_of_epoch(state.view(self.flush_policy), current, epoch)
    }

    /// The first committed record whose timestamp is not before `at`.
    pub(crate) fn offset_for_time(
        &self,
        epoch: LeaderEpoch,
        isolation: Isolation,
        at: Timestamp,
    ) -> Result<Option<(Offset, Timestamp, LeaderEpoch)>, PartitionError> {
        let state = self.state.lock();
        let end = visible_end(&state, epoch, isolation)?;
        Ok(state.log.offset_for_time(at)?.filter(|(offset, _, _)| *offset < end))
    }

    /// The committed record with the highest timestamp (KIP-734).
    pub(crate) fn offset_of_latest_time(
        &self,
        epoch: LeaderEpoch,
        isolation: Isolation,
    ) -> Result<Option<(Offset, Timestamp, LeaderEpoch)>, PartitionError> {
        let state = self.state.lock();
        let end = visible_end(&state, epoch, isolation)?;
        Ok(state.log.offset_of_latest_time()?.filter(|(offset, _, _)| *offset < end))
    }
}

/// The end of the log as a consumer with this isolation level sees it.
fn visible_end<H: Host>(state: &State<H>, epoch: LeaderEpoch, isolation: Isolation) -> Result<Offset, Refusal> {
    let end = state.replica.committed_end(epoch)?;
    Ok(match isolation {
        Isolation::ReadUncommitted => end,
        Isolation::ReadCommitted => state.log.stable_end(end),
    })
}
