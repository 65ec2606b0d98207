//! A partition as follower: where it fetches from, and how it handles the leader's responses.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use host::Host;
use model::{BrokerId, Bug, LeaderEpoch, LogStartReason, Offset};
use roles::replica::{FetchPosition, Input, Parting, Refusal};

use super::producers::forget_all;
use super::saving::Saving;
use super::{Partition, PartitionError, Syncing};

/// The cache of recent batches counts only the records, but a slice of a response keeps all of the response in memory.
/// That matters for a few records among many idle partitions.
const COPIED_BYTES_MAX: usize = 4 << 10;

/// The leader's response to this follower's fetch.
pub(crate) struct Fetched {
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) offset: Offset,
    pub(crate) records: Bytes,
    pub(crate) leader_high_watermark: Offset,
    pub(crate) leader_start: Offset,
    /// See [`Read::producers`](super::Read::producers).
    pub(crate) producers: Option<Bytes>,
}

impl<H: Host> Partition<H> {
    /// The leader that this replica follows; none if it is the leader or there is none.
    pub(crate) fn follows(&self) -> Option<BrokerId> {
        self.lock().replica.follows()
    }

    /// Stops fetching. Returns the last leader epoch in which the replica may have fetched.
    pub(crate) fn pause_fetching(&self) -> LeaderEpoch {
        let mut state = self.lock();
        state.is_fetching_paused = true;
        state.replica.leader_epoch()
    }

    /// Lets the replica fetch again.
    pub(crate) fn resume_fetching(&self) {
        self.lock().is_fetching_paused = false;
    }

    /// Where this replica goes on fetching, if it follows `leader` and its log is safe to its end.
    pub(crate) fn fetch_position_at(&self, leader: BrokerId) -> Option<FetchPosition> {
        let state = self.lock();
        if state.replica.follows() != Some(leader) {
            return None;
        }
        let view = state.view(self.flush_policy);
        let is_starting_past_end = state.next_start.is_some_and(|(to, _)| view.end < to);
        let is_busy = is_starting_past_end || state.reset.is_some() || state.saving == Saving::Running;
        let is_paused = state.is_fetching_paused || self.gives_way.load(Ordering::Relaxed);
        if is_paused || view.safe_end < view.end || is_busy {
            return None;
        }
        state.replica.fetch_position(view)
    }

    /// Appends fetched records, and returns the sync that makes them durable.
    pub(crate) fn append_fetched(&self, fetched: &Fetched) -> Result<Option<Syncing>, PartitionError> {
        let mut state = self.lock();
        if state.reset.is_some() {
            return Err(Refusal::OffsetOutOfRange.into());
        }
        state.replica.admit_fetched(state.view(self.flush_policy), fetched.leader_epoch, fetched.offset)?;
        if fetched.producers.as_ref().is_some_and(|sequences| self.adopt_producers(&mut state, sequences)) {
            // The records are fetched again, so that no crash leaves them without the state.
            return Err(Refusal::OffsetNotAvailable.into());
        }
        if !fetched.records.is_empty() {
            let records = storage::fit_to_end(fetched.records.clone(), state.log.end());
            let last_epoch = state.log.epochs().last().unwrap_or(LeaderEpoch::NONE);
            let records = storage::repair::raise_guessed_epochs(records, last_epoch);
            let records = if records.len() < COPIED_BYTES_MAX { Bytes::copy_from_slice(&records) } else { records };
            self.append(&mut state, &records)?;
            self.traffic.replication_bytes_in.add(records.len() as u64);
            if self.host.planted().has(Bug::FollowersIgnoreProducers) {
                forget_all(&mut state.log);
            }
        }
        state.leader_high_watermark = fetched.leader_high_watermark;
        self.step(&mut state, Input::FollowerAppended { leader_high_watermark: fetched.leader_high_watermark })?;
        let view = state.view(self.flush_policy);
        let ignores_leader_start = self.host.planted().has(Bug::DeletionOnLeaderAlone);
        let start = state.replica.follow_log_start(view, fetched.leader_epoch, fetched.leader_start);
        if let Some(to) = start.filter(|_| !ignores_leader_start) {
            let to = self.allowed_start(&mut state, fetched.leader_epoch, to);
            if state.log.start() < to {
                self.move_start(&mut state, to, LogStartReason::Leader);
            }
        }
        Ok(self.begin_follower_sync(&mut state))
    }

    /// The leader has no such offset, and its log begins at `leader_start`.
    pub(crate) fn out_of_range(
        &self,
        leader_epoch: LeaderEpoch,
        offset: Offset,
        leader_start: Offset,
    ) -> Result<(), PartitionError> {
        let mut state = self.lock();
        let view = state.view(self.flush_policy);
        if let Some(to) = state.replica.begin_anew(view, leader_epoch, offset, leader_start) {
            let has_unconfirmed_tail = to == view.end && state.replica.has_unconfirmed_tail(view);
            if self.allowed_start(&mut state, leader_epoch, to) < to {
                return Ok(());
            }
            if has_unconfirmed_tail {
                // Deleting the records would keep their producer state, like a transaction that the leader's log ends.
                model::reached!("a follower discarded the producer state of a tail that may have diverged");
                self.begin_reset(&mut state, to);
                return Ok(());
            }
            state.unknown_producers.log_reset(to, self.host.now(), self.host.wall_clock());
            self.move_start(&mut state, to, LogStartReason::BehindLeader);
            return Ok(());
        }
        self.step(&mut state, Input::PastLeader { leader_epoch, offset, leader_start }).map(|_| ())
    }

    /// The leader says that our logs part.
    pub(crate) fn diverging(
        &self,
        &FetchPosition { leader_epoch, offset, last_epoch, .. }: &FetchPosition,
        Parting { epoch, end, leader_start }: Parting,
    ) -> Result<Option<Syncing>, PartitionError> {
        let mut state = self.lock();
        // After a move, the fetcher of the new log directory may already have truncated the log and appended to it.
        let has_moved_on = |now: FetchPosition| {
            now.leader_epoch == leader_epoch && (now.offset, now.last_epoch) != (offset, last_epoch)
        };
        if state.replica.fetch_position(state.view(self.flush_policy)).is_some_and(has_moved_on) {
            return Ok(None);
        }
        self.step(&mut state, Input::Diverging { leader_epoch, epoch, end, leader_start })?;
        Ok(self.begin_follower_sync(&mut state))
    }
}
