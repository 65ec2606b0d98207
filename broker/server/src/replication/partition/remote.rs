//! A partition whose older records are in the object store (tiered storage).
//!
//! Replication knows only the local log, and followers adopt its start offset like any other. Clients see the remote
//! log and the local one as a whole. The remote log is never truncated: a replica that is elected without its end
//! continues after it.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;

use host::Host;
use model::remote::{RemoteEvent, RemoteLog};
use model::{BatchHeader, Ended, EpochStart, Epochs, LeaderEpoch, LogStartReason, Offset, ProducerId, Timestamp};
use parking_lot::MutexGuard;
use roles::replica::{Assignment, FollowerFetch, Input, LogView, Refusal};
use storage::remote::Chunk;
use storage::{Extent, ReadLimits, Records, Retention};

use super::watchers::{Change, Watcher, wake};
use super::{Isolation, Partition, PartitionError, State};
use crate::remote::{RemoteError, RemoteStore};

/// The part of a leader's log that concerns tiered storage.
pub(crate) struct LocalLog {
    pub(crate) start: Offset,
    pub(crate) epochs: Epochs,
    pub(crate) high_watermark: Offset,
    /// Segments up to here are stable, and closed or due for local deletion.
    pub(crate) upload_end: Offset,
    /// The segments after the remote log.
    pub(crate) pending: Vec<Extent>,
}

/// The result of a consumer's read of records that the local log lacks.
pub(super) enum RemoteRead {
    /// No records means that they are being loaded.
    Records(Records, Vec<(ProducerId, Offset)>),
    /// There are only empty batches up to the local log's next records.
    Skipped,
}

/// A restore raises each leader epoch by a step, of which the history that it undoes may have used a part.
pub(crate) fn is_restore_between(earlier: LeaderEpoch, later: LeaderEpoch) -> bool {
    roles::controller::RESTORE_EPOCH_STEP / 2 <= later.0.saturating_sub(earlier.0)
}

impl<H: Host> State<H> {
    /// True if restored metadata ends before the local log. The start is unknown until the leader lists the store.
    pub(super) fn has_forgotten_uploads(&self) -> bool {
        self.enabled_remote().is_some_and(|remote| {
            remote.end < self.log.start() && is_restore_between(remote.leader_epoch, self.replica.leader_epoch())
        })
    }

    /// A follower may keep segments that its leader has deleted. The remote log then tells whether the two logs agree,
    /// and the metadata has the log start offset, so a handover to that follower brings no deleted record back.
    pub(super) fn compare_with_remote(&self, mut fetch: FollowerFetch) -> FollowerFetch {
        let start = self.log.start();
        let Some(remote) = self.enabled_remote().filter(|_| fetch.log_start < start) else { return fetch };
        // The remote log has no epochs below its start, so a follower that starts earlier needs other evidence.
        // So does one with another last epoch if no local batch is left to compare: it may differ below `start`.
        let last_uploaded = remote.epochs.epoch_at(start.plus(-1)).filter(|_| start <= remote.end);
        let has_older_batch =
            self.log.epochs().epoch_at(start).is_some_and(|epoch| epoch < self.replica.leader_epoch());
        let is_comparable = has_older_batch || last_uploaded.is_none_or(|epoch| epoch == fetch.last_epoch);
        let agrees = remote.start <= fetch.log_start && is_comparable
            || remote.leader_epoch <= fetch.last_epoch
            || self.replica.is_electable(fetch.replica);
        if fetch.offset == start && last_uploaded == Some(fetch.last_epoch) {
            fetch.last_epoch = LeaderEpoch::NONE;
        } else if self.replica.may_hand_over() && start < fetch.offset && agrees {
            fetch.log_start = start;
        }
        fetch
    }

    pub(super) fn enabled_remote(&self) -> Option<&Arc<RemoteLog>> {
        self.remote.as_ref().filter(|remote| remote.is_enabled)
    }

    pub(super) fn is_tiered(&self) -> bool {
        self.enabled_remote().is_some()
    }

    /// The log start offset that clients see.
    pub(super) fn log_start(&self) -> Offset {
        match &self.remote {
            Some(remote) if self.has_forgotten_uploads() => remote.start,
            Some(remote) => remote.log_start(self.log.start()),
            None => self.log.start(),
        }
    }

    /// The remote log, if it has records that the local one lacks.
    pub(super) fn remote_prefix(&self) -> Option<&Arc<RemoteLog>> {
        self.remote.as_ref().filter(|_| self.log_start() < self.log.start())
    }

    /// The first offsets of a local read that a repair has emptied, and that the store may have intact.
    pub(super) fn uploaded_gap(&self, offsets: Range<Offset>, bytes_max: usize) -> Option<Range<Offset>> {
        let remote = self
            .enabled_remote()
            .filter(|remote| (remote.start..remote.end).contains(&offsets.start) && 0 < bytes_max)?;
        self.log.first_gap(offsets.start, offsets.end.min(remote.end), bytes_max)
    }

    /// The remote log, and the offset below which a lookup by time must search it. That is the start of the local log,
    /// or the end of a gap that a repair has left just before `found`, the local result.
    pub(super) fn remote_to_search(&self, found: Option<Offset>) -> Option<(Arc<RemoteLog>, Offset)> {
        let repaired = self.enabled_remote().zip(found).and_then(|(remote, found)| {
            let end = found.min(remote.end);
            let is_gap = self.log.start() < end && self.uploaded_gap(end.plus(-1)..end, 1).is_some();
            is_gap.then(|| (remote.clone(), end))
        });
        repaired.or_else(|| Some((self.remote_prefix()?.clone(), self.log.start())))
    }

    /// Calls `decide` with the log as clients see it.
    pub(super) fn with_client_view<T>(&self, view: LogView<'_>, decide: impl FnOnce(LogView<'_>) -> T) -> T {
        let both = |remote: &Arc<RemoteLog>| {
            let below = remote.epochs.entries().iter().filter(|entry| entry.start < view.start);
            Cow::Owned(Epochs::from_entries(below.chain(view.epochs.entries()).copied()))
        };
        let epochs = self.remote_prefix().map_or(Cow::Borrowed(view.epochs), both);
        decide(LogView { start: self.log_start().min(view.end), epochs: &epochs, ..view })
    }

    /// For a leader whose log continues the remote log without any record of its last epoch. It must still recognize
    /// a follower that has more of that epoch, or a rolled-back leader would make it truncate instead of handing over.
    /// Returns the epochs to judge `fetch` by.
    pub(super) fn epochs_for_handover(&self, fetch: &mut FollowerFetch) -> Option<Epochs> {
        let (start, local) = (self.log.start(), self.log.epochs().entries());
        let remote = self.enabled_remote().filter(|remote| self.replica.may_hand_over() && remote.end == start)?;
        let epoch = remote.epochs.last().filter(|last| local.first().is_none_or(|first| *last <= first.epoch))?;
        if fetch.last_epoch == epoch && start < fetch.offset {
            // The metadata has the log start offset, so a longer local log brings no deleted record back.
            fetch.log_start = fetch.log_start.max(start);
        }
        Some(Epochs::from_entries([EpochStart { epoch, start: start.plus(-1) }].iter().chain(local).copied()))
    }

    /// True if the log lacks the last record of the remote log, or has another one there.
    fn lacks_remote_end(&self, remote: &RemoteLog) -> bool {
        let (log, last) = (&self.log, remote.end.plus(-1));
        if log.end() < remote.end {
            return true;
        }
        let differs =
            log.start() <= last && remote.epochs.last().is_some_and(|epoch| log.epochs().epoch_at(last) != Some(epoch));
        // A repair guesses the epochs of the batches that it replaces.
        let is_original = || {
            let header = log.read(last, remote.end, 1).ok().and_then(|batch| BatchHeader::parse(&batch).ok());
            header.is_some_and(|header| !header.is_placeholder())
        };
        differs && is_original()
    }
}

impl<H: Host> Partition<H> {
    pub(crate) fn remote(&self) -> Option<Arc<RemoteLog>> {
        self.lock().remote.clone()
    }

    /// Applies the committed state of the remote log. It must come before the assignment of the same metadata.
    pub(crate) fn set_remote(&self, remote: &Arc<RemoteLog>) {
        let mut state = self.lock();
        if state.remote.as_ref().is_some_and(|known| known.version == remote.version) {
            return;
        }
        self.host.witness_remote(RemoteEvent::Applied { partition: self.id, log: RemoteLog::clone(remote) });
        let is_new = state.enabled_remote().is_none_or(|known| known.first_upload != remote.first_upload);
        if let Some((to, _)) = state.next_start.filter(|_| remote.is_enabled && is_new) {
            model::reached!("a partition became tiered while retention was deleting records");
            self.host.witness_remote(RemoteEvent::DeletionUnderWay { partition: self.id, to });
        }
        let forgets = state.remote.is_none()
            && remote.start < state.log.start()
            && model::planted!(self.host.planted(), "local-start-as-log-start",
                missing: "After a restart, a tiered partition starts where its local log does.",
                had: "Kafka 3.6 (KAFKA-15351, KAFKA-16146)",
                breaks: "the records in the object store are skipped, and then deleted");
        state.remote = Some(if forgets { Arc::new(remote.starting_at(state.log.start())) } else { remote.clone() });
        if state.seen_copy.is_awaited() {
            self.wake_tiering(&state);
        }
        wake(&mut state.start_watchers);
        state.fetches.notify(Change::Start);
    }

    /// True if `assignment` makes this replica the leader, and its log must first be replaced.
    pub(super) fn must_continue_remote_log(&self, state: &State<H>, assignment: &Assignment) -> bool {
        assignment.leader.is_some_and(|leader| state.replica.is_local(leader))
            && state.replica.leader_epoch() < assignment.leader_epoch
            && state.enabled_remote().is_some_and(|remote| state.lacks_remote_end(remote))
            && !model::planted!(self.host.planted(), "remote-log-not-compared",
                missing: "A new leader does not check that its log has the records that were uploaded.",
                had: "Kafka before 3.6 (KAFKA-15241)",
                breaks: "after an unclean election, the two tiers have different records at the same offsets")
    }

    /// Restarts the log at the end of the remote log, if an election waits for that. It is retried on each tick.
    pub(super) fn continue_remote_log(&self, state: &mut State<H>) {
        let Some(to) = state.remote.as_ref().map(|remote| remote.end).filter(|_| state.deferred.is_some()) else {
            return;
        };
        self.begin_reset(state, to);
        let Some(reset) = &mut state.reset else { return };
        reset.assigned = state.deferred.take();
        model::reached!("an elected replica continued after the remote log");
        tracing::warn!(
            log = state.log.directory(),
            local_end = %state.log.end(),
            remote_end = %to,
            "elected without the records that are in the object store; continuing with an empty log after them"
        );
        self.host.witness_remote(RemoteEvent::ContinuesAfterRemoteLog { partition: self.id, to });
    }

    /// Stops leading or following until [`Partition::continue_remote_log`] has applied `assignment`.
    pub(super) fn defer(
        &self,
        state: &mut MutexGuard<'_, State<H>>,
        assignment: Assignment,
    ) -> Result<(), PartitionError> {
        state.deferred = Some(assignment);
        self.step(state, Input::Removed)?;
        state.fetches.notify(Change::Leader);
        Ok(())
    }

    /// Reads from `offsets.start` up to `below`, where the local log takes over. `offsets.end` is the end of what the
    /// consumer may read.
    pub(super) fn read_remote(
        &self,
        state: &State<H>,
        offsets: Range<Offset>,
        below: Offset,
        isolation: Isolation,
        limits: ReadLimits,
        watcher: Option<Watcher<'_>>,
    ) -> Result<RemoteRead, PartitionError> {
        let store = self.store()?;
        let remote = state.remote.as_ref().ok_or(Refusal::OffsetOutOfRange)?;
        let bytes_max = limits.bytes_max.min(limits.memory_bytes_max);
        let waker = || {
            let (changes, number) = watcher.map(|watcher| (Arc::downgrade(watcher.changes), watcher.number))?;
            Some(Box::new(move || changes.upgrade().iter().for_each(|changes| changes.notify(number, true))) as _)
        };
        let mut from = offsets.start;
        while from < below {
            if remote.end <= from {
                // The leader is about to close this gap.
                return Err(Refusal::OffsetNotAvailable.into());
            }
            let read = |chunk: &Chunk| match chunk.read(from..below, bytes_max) {
                Some((records, end)) => {
                    let aborted = self.aborted_in_remote(state, chunk, from..end, isolation);
                    (Ok(RemoteRead::Records(records.into(), aborted)), chunk.offsets.end.min(below) <= end)
                }
                // As in a local log, the last empty batch takes the consumer to the end.
                None if offsets.end <= chunk.offsets.end.min(below) => {
                    (Ok(RemoteRead::Records(chunk.last_batch(from..below).into(), Vec::new())), true)
                }
                None => (Err(chunk.offsets.end), false),
            };
            match store.read((self.id, remote), (from, below), waker, read)? {
                Some(Ok(read)) => {
                    model::reached!("a consumer read from the object store");
                    return Ok(read);
                }
                Some(Err(next)) => from = next,
                None => return Ok(RemoteRead::Records(Records::default(), Vec::new())),
            }
        }
        Ok(RemoteRead::Skipped)
    }

    fn aborted_in_remote(
        &self,
        state: &State<H>,
        chunk: &Chunk,
        offsets: Range<Offset>,
        isolation: Isolation,
    ) -> Vec<(ProducerId, Offset)> {
        if isolation == Isolation::ReadUncommitted {
            return Vec::new();
        }
        if model::planted!(self.host.planted(), "aborted-from-local-log",
            missing: "A read from the object store lists the aborted transactions that the local log knows.",
            had: "Redpanda (issue 7819)", breaks: "read_committed consumers get aborted records")
        {
            let known = state.log.producers().transactions().aborted_in(offsets.start, offsets.end);
            return known.map(|ended| (ended.producer, ended.first)).collect();
        }
        let aborted = chunk.aborted_in(offsets);
        if !aborted.is_empty() {
            model::reached!("a read from the object store had aborted transactions");
        }
        aborted
    }

    pub(super) fn store(&self) -> Result<&Arc<RemoteStore<H>>, RemoteError> {
        self.store.as_ref().ok_or(RemoteError::NoStore)
    }

    /// True if a repair has replaced some of these records.
    pub(crate) fn has_placeholders(&self, offsets: Range<Offset>) -> bool {
        self.first_placeholder(offsets).is_some()
    }

    /// The first of those. It holds the lock for one segment at a time.
    pub(crate) fn first_placeholder(&self, Range { mut start, end }: Range<Offset>) -> Option<Range<Offset>> {
        let is_compacted = self.settings().log.cleanup_policy.compacts();
        loop {
            let log = &self.lock().log;
            start = start.max(log.start());
            if end.min(log.end()) <= start {
                return None;
            }
            let gap = if is_compacted { log.first_loss(start, end) } else { log.first_gap(start, end, usize::MAX) };
            if gap.is_some() {
                return gap;
            }
            start = log.end_of_segment(start);
        }
    }

    pub(crate) fn local_start(&self) -> Offset {
        self.lock().log.start()
    }

    /// `now` is wall-clock time.
    pub(crate) fn local_log(&self, retention: Retention, now: Timestamp) -> LocalLog {
        self.local_log_from(self.remote().map_or(Offset::ZERO, |remote| remote.end), retention, now)
    }

    /// The same, as if the remote log ended at `uploaded`.
    pub(crate) fn local_log_from(&self, uploaded: Offset, retention: Retention, now: Timestamp) -> LocalLog {
        let mut state = self.lock();
        state.log.forget_false_age(now);
        let State { log, replica, .. } = &*state;
        let high_watermark = replica.high_watermark();
        let (stable_end, pending) = (log.stable_end(high_watermark), log.extents_from(uploaded, now));
        let closed =
            pending.iter().map(|extent| extent.end).take_while(|end| *end <= stable_end.min(log.active_base()));
        let due = log.due_by(retention, now, stable_end).map(|(to, _)| to);
        let upload_end = closed.chain(due).fold(log.start(), Offset::max);
        LocalLog { start: log.start(), epochs: log.epochs().clone(), high_watermark, upload_end, pending }
    }

    /// The aborted transactions that overlap `offsets`; None if the log no longer has those offsets.
    pub(crate) fn aborted_for_upload(&self, offsets: &Range<Offset>) -> Option<Vec<Ended>> {
        let log = &self.lock().log;
        let aborted = log.producers().transactions().aborted_in(offsets.start, offsets.end);
        (log.start() <= offsets.start).then(|| aborted.copied().collect())
    }

    /// Reads batches as they are, as leader of `epoch`. Unless `is_checked`, the caller must verify them.
    pub(crate) fn read_for_upload(
        &self,
        epoch: LeaderEpoch,
        offsets: Range<Offset>,
        bytes_max: usize,
        is_checked: bool,
    ) -> Result<Records, PartitionError> {
        let State { log, replica, .. } = &*self.lock();
        replica.check_leads(epoch)?;
        let (from, below) = (offsets.start, log.readable_below(offsets.start, offsets.end)?);
        Ok(if is_checked {
            log.read(from, below, bytes_max)?.into()
        } else {
            log.read_to_send(from, below, bytes_max)?
        })
    }

    /// Deletes the local records that are deleted in the remote log too.
    pub(crate) fn follow_remote_start(&self) {
        let mut state = self.lock();
        if let Some(start) = state.enabled_remote().map(|remote| remote.start).filter(|_| state.replica.is_leader()) {
            let to = start.min(state.replica.high_watermark());
            self.move_start(&mut state, to, LogStartReason::Leader);
        }
    }

    pub(crate) fn has_forgotten_uploads(&self) -> bool {
        self.lock().has_forgotten_uploads()
    }
}
