//! A coordinator's access to its partition of an internal topic: it loads the records once, and then appends its own.

use std::sync::Arc;

use bytes::Bytes;
use host::Host;
use model::{KeySent, LeaderEpoch, Offset, ProducerId};
use roles::replica::{Acks, Input, Refusal};
use storage::Records;

use super::watchers::{Change, Changes, Watcher};
use super::{Partition, PartitionError, PendingAppend, expect_response};
use crate::replication::leadership::Leadership;

impl<H: Host> Partition<H> {
    /// The leader epoch, if this broker is the leader.
    pub(crate) fn leads(&self) -> Option<LeaderEpoch> {
        let state = self.lock();
        state.replica.is_leader().then(|| state.replica.leader_epoch())
    }

    /// Reads from `from` as leader of `epoch`, committed or not; empty at the end of the log. Unless `is_checked`, the
    /// caller must verify the checksums.
    pub(crate) fn read_for_coordinator(
        &self,
        epoch: LeaderEpoch,
        from: Offset,
        bytes_max: usize,
        is_checked: bool,
    ) -> Result<Records, PartitionError> {
        let state = self.lock();
        state.replica.check_leads(epoch)?;
        let (from, end) = (from.max(state.log.start()), state.log.end());
        if end <= from {
            return Ok(Records::default());
        }
        let (log, end) = (&state.log, state.log.readable_below(from, end)?);
        Ok(if is_checked { log.read(from, end, bytes_max)?.into() } else { log.read_to_send(from, end, bytes_max)? })
    }

    /// The first intact batch from `from` on, and where it begins: see [`storage::Log::salvage`].
    pub(crate) fn salvage_for_coordinator(
        &self,
        epoch: LeaderEpoch,
        from: Offset,
    ) -> Result<(Offset, Bytes), PartitionError> {
        let state = self.lock();
        state.replica.check_leads(epoch)?;
        Ok(state.log.salvage(from)?)
    }

    /// Whether the producer's transaction that wrote at `offset` was committed; none if it is still open at `end`. The
    /// log's producer state knows this without the marker.
    pub(crate) fn outcome(&self, producer: ProducerId, offset: Offset, end: Offset) -> Option<bool> {
        let state = self.lock();
        let known = state.log.producers().transactions();
        if known.open(producer).is_some_and(|open| open.first <= offset) {
            return None;
        }
        let aborted = known.aborted_in(offset, offset.plus(1)).find(|ended| ended.producer == producer);
        aborted.map_or(Some(true), |ended| (ended.marker < end).then_some(false))
    }

    /// True if the leader of `epoch` has committed everything below `end`. If not, `changes` is woken when that may
    /// have changed.
    pub(crate) fn has_committed(
        &self,
        epoch: LeaderEpoch,
        end: Offset,
        changes: &Arc<Changes>,
    ) -> Result<bool, PartitionError> {
        let mut state = self.lock();
        state.replica.check_leads(epoch)?;
        let is_committed = end <= state.replica.high_watermark();
        if !is_committed {
            let watcher = Watcher { changes, number: 0, bytes_min: 1, awaits_commits: true };
            state.fetches.watch(watcher, Change::Commit);
        }
        Ok(is_committed)
    }

    /// Checks that the leader of `epoch` may append with `acks=all` now.
    pub(crate) fn check_can_append(&self, epoch: LeaderEpoch) -> Result<(), Refusal> {
        let state = self.lock();
        state.replica.check_leads(epoch)?;
        state.replica.admit(Acks::All).map(|_| ())
    }

    /// The present leadership, if enough replicas are in sync to confirm it.
    pub(crate) fn confirmable_leadership(&self) -> Option<Leadership> {
        Some((self.id, self.lock().replica.admit(Acks::All).ok()?))
    }

    /// Resolves once it is confirmed that no leader had followed that of `epoch` at the time of the call, so this log
    /// was complete.
    pub(crate) fn confirm_leadership(&self, epoch: LeaderEpoch) -> Result<PendingAppend, PartitionError> {
        let mut state = self.lock();
        state.replica.check_leads(epoch)?;
        let (ticket, receiver) = expect_response(&mut state);
        self.step(&mut state, Input::Question { ticket })?;
        state.fetches.notify(Change::LeadershipCheck);
        Ok(receiver)
    }

    /// Appends a coordinator's records as leader of `epoch`. The result arrives once they are committed.
    pub(crate) fn append_for_coordinator(
        &self,
        epoch: LeaderEpoch,
        records: &Bytes,
        keys: &[KeySent],
    ) -> Result<PendingAppend, PartitionError> {
        let mut state = self.lock();
        state.replica.check_leads(epoch)?;
        state.replica.admit(Acks::All)?;
        self.append_as_leader(&mut state, epoch, records, Acks::All, None, keys)
    }
}
