//! A replica of a tiered partition deletes local segments only after it has itself seen their copy in the store.

use host::Host;
use model::{LeaderEpoch, LogStartReason, Offset, Timestamp};
use storage::Retention;

use super::{Partition, State};

#[derive(Default)]
pub(super) struct SeenCopy {
    /// The store had the records of this log below here.
    end: Offset,
    /// Where the local log of the leader of this epoch starts, while this follower may not follow that.
    awaited: Option<(LeaderEpoch, Offset)>,
}

impl SeenCopy {
    pub(super) fn is_awaited(&self) -> bool {
        self.awaited.is_some()
    }
}

impl<H: Host> State<H> {
    fn deletable_end(&self) -> Offset {
        let end = self.enabled_remote().map(|remote| self.seen_copy.end.clamp(remote.start, remote.end));
        end.map_or(self.log.end(), |end| end.max(self.log.start()))
    }
}

impl<H: Host> Partition<H> {
    /// Has the tiering task look at this partition now.
    pub(super) fn wake_tiering(&self, state: &State<H>) {
        if let Some(store) = self.store.as_ref().filter(|_| self.internal_topic.is_none())
            && (state.remote.is_some() || self.settings().tiering.is_some())
        {
            store.wake(self.id);
        }
    }

    pub(crate) fn saw_copy(&self, end: Offset) {
        self.lock().seen_copy.end = end;
    }

    /// How far a follower may advance its start towards `leader_start`. The tiering task looks for the rest.
    pub(super) fn allowed_start(&self, state: &mut State<H>, epoch: LeaderEpoch, leader_start: Offset) -> Offset {
        if leader_start.min(state.log.end()) <= state.deletable_end()
            || model::planted!(self.host.planted(), "follower-deletes-unseen",
                missing: "A follower deletes a segment only after it has seen the copy in the object store.",
                had: "Trial's broker", breaks: "with a store that is not shared, only one machine has the records")
        {
            return leader_start;
        }
        if state.seen_copy.awaited.replace((epoch, leader_start)).is_none() {
            self.wake_tiering(state);
        }
        state.deletable_end()
    }

    /// The end of the records that this follower is waiting to delete.
    pub(crate) fn awaited_start(&self) -> Option<Offset> {
        let state = &mut *self.lock();
        state.seen_copy.awaited.take_if(|(epoch, _)| *epoch != state.replica.leader_epoch());
        state.seen_copy.awaited.map(|(_, start)| start.min(state.log.end()))
    }

    /// Deletes what it has seen of them, since an idle leader sends no further response. False if more is left.
    pub(crate) fn follow_awaited_start(&self) -> bool {
        let mut state = self.lock();
        let Some((epoch, leader_start)) = state.seen_copy.awaited else { return true };
        let allowed = self.allowed_start(&mut state, epoch, leader_start);
        let is_done = allowed == leader_start && !state.is_start_moving();
        if let Some(to) = state.replica.follow_log_start(state.view(self.flush_policy), epoch, allowed) {
            self.move_start(&mut state, to, LogStartReason::Leader);
        }
        state.seen_copy.awaited.take_if(|_| is_done);
        is_done
    }

    /// The end of the uploaded segments that `retention` allows to delete.
    pub(crate) fn locally_expired(&self, retention: Retention, now: Timestamp) -> Option<Offset> {
        let state = self.lock();
        let uploaded = state.enabled_remote()?.end.min(state.replica.high_watermark());
        state.log.due_by(retention, now, uploaded).map(|(to, _)| to)
    }

    /// Deletes those whose copy it has seen, as leader of `epoch`.
    pub(crate) fn retain_locally(&self, epoch: LeaderEpoch, retention: Retention, now: Timestamp) {
        let mut state = self.lock();
        let due = state.log.due_by(retention, now, state.deletable_end().min(state.replica.high_watermark()));
        if let Some((to, reason)) = due.filter(|_| state.is_tiered() && state.replica.check_leads(epoch).is_ok()) {
            model::reached!("uploaded segments were deleted from a disk");
            self.move_start(&mut state, to, reason);
        }
    }
}
