//! Offset lookups for ListOffsets and OffsetForLeaderEpoch.

use host::Host;
use model::{LeaderEpoch, Offset, Timestamp};
use roles::replica::Refusal;

use super::{Isolation, Partition, PartitionError, State};

/// The timestamp of an offset that was not looked up by time.
const NO_TIMESTAMP: Timestamp = Timestamp(-1);

/// The offset that a ListOffsets request asks for.
#[derive(Clone, Copy)]
pub(crate) enum Lookup {
    Earliest,
    Latest,
    /// The first record whose timestamp is not before this.
    Time(Timestamp),
    /// The record with the highest timestamp (KIP-734).
    MaxTimestamp,
    /// An offset of tiered storage, of which there is none.
    Tiered,
}

/// The sender of a ListOffsets request, which decides how much of the log it sees.
#[derive(Clone, Copy)]
pub(crate) enum Requester {
    Consumer(Isolation),
    /// Sees the leader's whole log.
    Replica,
    /// Sees the whole log of any replica.
    Debugger,
}

impl<H: Host> Partition<H> {
    /// The offset, its timestamp and its leader epoch; `None` if the requester can see no such record.
    pub(crate) fn look_up(
        &self,
        lookup: Lookup,
        requester: Requester,
        epoch: LeaderEpoch,
    ) -> Result<Option<(Offset, Timestamp, LeaderEpoch)>, PartitionError> {
        let state = self.state.lock();
        let State { replica, log, .. } = &*state;
        match requester {
            Requester::Consumer(_) | Requester::Replica => replica.admit_lookup(epoch)?,
            Requester::Debugger => replica.admit_lookup_on_any_replica(epoch)?,
        }
        let visible_end = match requester {
            Requester::Consumer(Isolation::ReadUncommitted) => replica.high_watermark(),
            Requester::Consumer(Isolation::ReadCommitted) => log.stable_end(replica.high_watermark()),
            Requester::Replica | Requester::Debugger => log.end(),
        };
        let found = match lookup {
            Lookup::Earliest => {
                let epoch = replica.epoch_at_start(state.view(self.flush_policy));
                return Ok(Some((log.start(), NO_TIMESTAMP, epoch)));
            }
            Lookup::Time(at) => log.offset_for_time(at)?,
            Lookup::MaxTimestamp => log.offset_of_latest_time()?,
            Lookup::Latest | Lookup::Tiered => None,
        };
        if let Some(found) = found.filter(|(offset, _, _)| *offset < visible_end) {
            return Ok(Some(found));
        }
        // Any other result depends on the high watermark, which a new leader may not know yet (KIP-207).
        if let Requester::Consumer(_) = requester {
            replica.committed_end(epoch)?;
        }
        Ok(matches!(lookup, Lookup::Latest).then(|| (visible_end, NO_TIMESTAMP, replica.leader_epoch())))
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
}
