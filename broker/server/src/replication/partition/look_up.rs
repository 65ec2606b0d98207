//! Offset lookups for ListOffsets and OffsetForLeaderEpoch.

use host::Host;
use model::{LeaderEpoch, Offset, Timestamp};
use roles::replica::{LogView, Refusal};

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
    /// The start of the local log (KIP-405).
    EarliestLocal,
    /// The last offset in the object store (KIP-1005).
    LatestTiered,
    /// The first offset that is not in the object store yet (KIP-1023).
    EarliestPendingUpload,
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

/// An offset with its timestamp and its leader epoch; `None` if the requester can see no such record.
type Found = Option<(Offset, Timestamp, LeaderEpoch)>;

impl<H: Host> Partition<H> {
    /// Only a lookup by time may wait, for the object store.
    pub(crate) async fn look_up(
        &self,
        lookup: Lookup,
        requester: Requester,
        epoch: LeaderEpoch,
    ) -> Result<Found, PartitionError> {
        let (local, remote) = {
            let state = self.lock();
            match requester {
                Requester::Consumer(_) | Requester::Replica => state.replica.admit_lookup(epoch)?,
                Requester::Debugger => state.replica.admit_lookup_on_any_replica(epoch)?,
            }
            let local = self.look_up_locally(&state, lookup, requester, epoch);
            let by_time = local.as_ref().ok().filter(|_| matches!(lookup, Lookup::Time(_)));
            let remote = state.remote_to_search(by_time.map(|found| found.map_or(state.log.end(), |found| found.0)));
            (local, remote)
        };
        let is_local = model::planted!(
            self.host.planted(),
            "time-lookup-only-local",
            missing: "A lookup by time searches the object store before the local log.",
            had: "a risk of tiered storage (KIP-405)",
            breaks: "a consumer that seeks to a time skips the records that have left the disks",
        );
        let Some((remote, local_start)) = remote.filter(|_| !is_local) else { return local };
        // The remote records come first, so they win if they are at least this late.
        let earliest = match (lookup, &local) {
            (Lookup::Time(at), _) => at,
            (Lookup::MaxTimestamp, Ok(found)) => found.map_or(NO_TIMESTAMP, |(_, timestamp, _)| timestamp),
            _ => return local,
        };
        if remote.end < local_start {
            return Err(Refusal::OffsetNotAvailable.into());
        } else if remote.max_timestamp < earliest {
            return local;
        }
        let (store, offsets) = (self.store()?, remote.start..local_start);
        let at = match lookup {
            Lookup::MaxTimestamp => Box::pin(store.max_timestamp(self.id, &remote, offsets.clone())).await?,
            _ => Some(earliest),
        };
        let Some(at) = at.filter(|at| earliest <= *at) else { return local };
        Box::pin(store.offset_for_time(self.id, &remote, offsets, at)).await?.map_or(local, |found| Ok(Some(found)))
    }

    fn look_up_locally(
        &self,
        state: &State<H>,
        lookup: Lookup,
        requester: Requester,
        epoch: LeaderEpoch,
    ) -> Result<Found, PartitionError> {
        let State { replica, log, remote, .. } = state;
        let visible_end = match requester {
            Requester::Consumer(Isolation::ReadUncommitted) => replica.high_watermark(),
            Requester::Consumer(Isolation::ReadCommitted) => log.stable_end(replica.high_watermark()),
            Requester::Replica | Requester::Debugger => log.end(),
        };
        let starting_at = |start: Offset| {
            let epoch_at_start = |view: LogView<'_>| replica.epoch_at_start(LogView { start, ..view });
            Ok(Some((start, NO_TIMESTAMP, state.with_client_view(state.view(self.flush_policy), epoch_at_start))))
        };
        let uploaded = remote.as_ref().filter(|remote| remote.is_enabled && !remote.is_empty()).map(|one| one.end);
        let skips_equal = model::planted!(
            self.host.planted(),
            "time-lookup-skips-equal",
            missing: "A lookup by time finds a record that has exactly that timestamp.",
            had: "a risk of any search with an inclusive bound",
            breaks: "a consumer that seeks to a time skips records",
        );
        let found = match (lookup, uploaded) {
            (Lookup::Earliest, None) if state.has_forgotten_uploads() => return Err(Refusal::OffsetNotAvailable.into()),
            (Lookup::Earliest, _) => return starting_at(state.log_start()),
            (Lookup::EarliestLocal, _) => return starting_at(state.log_start().max(log.start())),
            (Lookup::LatestTiered, Some(end)) => return starting_at(end.plus(-1)),
            (Lookup::EarliestPendingUpload, _) if self.settings().tiering.is_some() => {
                return starting_at(uploaded.unwrap_or(state.log_start()));
            }
            (Lookup::Time(at), _) if skips_equal => log.offset_for_time(Timestamp(at.0.saturating_add(1)))?,
            (Lookup::Time(at), _) => log.offset_for_time(at)?,
            (Lookup::MaxTimestamp, _) => log.offset_of_latest_time()?,
            (Lookup::Latest | Lookup::LatestTiered | Lookup::EarliestPendingUpload, _) => None,
        };
        match found {
            // The local log is about to follow the start of the remote log.
            Some((offset, ..)) if offset < state.log_start() => return Err(Refusal::OffsetNotAvailable.into()),
            Some((offset, ..)) if offset < visible_end => return Ok(found),
            _ => {}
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
        let state = self.lock();
        state.with_client_view(state.view(self.flush_policy), |view| state.replica.end_of_epoch(view, current, epoch))
    }
}
