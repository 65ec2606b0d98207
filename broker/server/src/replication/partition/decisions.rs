//! What a coordinator does with the partition that its decisions are kept in: it takes them in once, and appends its own.

use std::sync::Arc;

use bytes::Bytes;
use host::Host;
use model::{BatchHeader, KeySent, LeaderEpoch, Offset, ProducerId};
use roles::replica::{Acks, Input, Refusal};
use storage::Records;

use super::watchers::{Change, Changes, Watcher};
use super::{Answer, Partition, PartitionError, expect_answer};

impl<H: Host> Partition<H> {
    /// The epoch in which this broker leads it, if it does.
    pub(crate) fn leads(&self) -> Option<LeaderEpoch> {
        let state = self.state.lock();
        state.replica.is_leader().then(|| state.replica.leader_epoch())
    }

    /// What the log has from `from` on, committed or not, as leader of `epoch`. Nothing: that is all. Unless it `is_checked`, the reader must
    /// look whether it is whole.
    pub(crate) fn read_decisions(
        &self,
        epoch: LeaderEpoch,
        from: Offset,
        bytes_max: usize,
        is_checked: bool,
    ) -> Result<Records, PartitionError> {
        let state = self.state.lock();
        state.replica.check_leads(epoch)?;
        let (from, end) = (from.max(state.log.start()), state.log.end());
        if end <= from {
            return Ok(Records::default());
        }
        let log = &state.log;
        Ok(if is_checked { log.read(from, end, bytes_max)?.into() } else { log.read_to_send(from, end, bytes_max)? })
    }

    /// The first intact batch from `from` on, and where it begins: see [`storage::Log::salvage`].
    pub(crate) fn salvage_decisions(
        &self,
        epoch: LeaderEpoch,
        from: Offset,
    ) -> Result<(Offset, Bytes), PartitionError> {
        let state = self.state.lock();
        state.replica.check_leads(epoch)?;
        Ok(state.log.salvage(from)?)
    }

    /// Whether the producer's transaction that wrote at `offset` was committed; none if it is still open at `end`. The log's producer
    /// state knows this without the marker.
    pub(crate) fn outcome(&self, producer: ProducerId, offset: Offset, end: Offset) -> Option<bool> {
        let state = self.state.lock();
        let known = state.log.producers().transactions();
        if known.open(producer).is_some_and(|open| open.first <= offset) {
            return None;
        }
        let aborted = known.aborted_in(offset, offset.plus(1)).find(|ended| ended.producer == producer);
        aborted.map_or(Some(true), |ended| (ended.marker < end).then_some(false))
    }

    /// Is everything committed that the log of the leader of `epoch` has below `end`? If not, `changes` is told when that may be so.
    pub(crate) fn has_committed(
        &self,
        epoch: LeaderEpoch,
        end: Offset,
        changes: &Arc<Changes>,
    ) -> Result<bool, PartitionError> {
        let mut state = self.state.lock();
        state.replica.check_leads(epoch)?;
        let is_committed = end <= state.replica.high_watermark();
        if !is_committed {
            let watcher = Watcher { changes, number: 0, bytes_min: 1, awaits_commits: true };
            state.fetches.watch(watcher, Change::Commit);
        }
        Ok(is_committed)
    }

    /// May the leader of `epoch` decide anything now?
    pub(crate) fn may_decide(&self, epoch: LeaderEpoch) -> Result<(), Refusal> {
        let state = self.state.lock();
        state.replica.check_leads(epoch)?;
        state.replica.admit(Acks::All).map(|_| ())
    }

    /// The answer comes once it is certain that nobody else had led when this was asked: what this log tells was all that there was.
    pub(crate) fn make_certain(&self) -> Result<Answer, PartitionError> {
        let mut state = self.state.lock();
        let (ticket, receiver) = expect_answer(&mut state);
        self.step(&mut state, Input::Question { ticket })?;
        state.fetches.tell(Change::Doubt);
        Ok(receiver)
    }

    /// Appends decisions of the leader of `epoch`. The answer comes once they are committed.
    pub(crate) fn decide(
        &self,
        epoch: LeaderEpoch,
        records: &Bytes,
        keys: &[KeySent],
    ) -> Result<Answer, PartitionError> {
        let mut state = self.state.lock();
        state.replica.check_leads(epoch)?;
        state.replica.admit(Acks::All)?;
        let header = BatchHeader::parse(records)?;
        let producer = ProducerId(header.producer_id);
        let known = state.log.producers();
        let is_open = known.transactions().open(producer).is_some();
        // Of one that is open there may be more, and of a later one nothing before that has ended.
        let has_passed = |epoch: i16| header.producer_epoch < epoch || is_open && header.producer_epoch != epoch;
        if header.is_transactional() && !header.is_control() && known.epoch(producer).is_some_and(has_passed) {
            // Its transaction ended after the coordinator had confirmed it, or another broker leads and knows more.
            return Err(PartitionError::NoTransaction);
        }
        self.append_as_leader(&mut state, epoch, records, Acks::All, None, keys)
    }
}
