//! Heartbeats and sessions. Members may have the same partition, so a new assignment applies without a revocation.

use super::{
    ChangeKind, ShareAssignment, ShareGroup, ShareHeartbeat, ShareMember, ShareRecord, ShareResponse, Step, assignor,
};
use crate::controller::{GROUP_SETTINGS, SHARE_SESSION_TIMEOUT};
use crate::footprint::release_if_empty;
use crate::group::{Name, Refusal};

impl Step<'_> {
    pub(super) fn heartbeat(&mut self, heartbeat: ShareHeartbeat) -> Result<ShareResponse, Refusal> {
        let ShareHeartbeat { member: id, epoch, rack, client_id, client_host, topics } = heartbeat;
        let known = self.check_member(&id, epoch)?.cloned();
        if epoch < 0 {
            self.remove_member(&id);
            return Ok(ShareResponse::Heartbeat { epoch, assignment: None, is_initializing: false });
        }
        let (is_full, before) = (topics.is_some(), known.clone().unwrap_or_default());
        let member =
            ShareMember { rack: rack.or(before.rack), client_id, client_host, topics: topics.unwrap_or(before.topics) };
        if known.as_ref() != Some(&member) {
            self.append(ShareRecord::Member(id.clone(), Some(member.clone())));
        }
        if known.is_none_or(|known| known.topics != member.topics) {
            self.bump_epoch();
        }
        self.renew_session(&id);
        self.drop_deleted_topics();
        self.initialize(&member.topics);
        let (assignment, has_changed) = self.reconcile(&id, epoch);
        Ok(ShareResponse::Heartbeat {
            epoch: assignment.epoch,
            assignment: (is_full || has_changed).then_some(assignment.partitions),
            is_initializing: self.logged().topics.pending.is_some(),
        })
    }

    /// The member, unless it is new.
    fn check_member(&self, id: &Name, epoch: i32) -> Result<Option<&ShareMember>, Refusal> {
        let Ok(group) = self.existing() else {
            // Kafka's GROUP_ID_NOT_FOUND is fatal for a member that slept while its group was deleted.
            return if epoch == 0 { Ok(None) } else { Err(Refusal::UnknownMemberId) };
        };
        let is_current = |known: &ShareAssignment| [known.epoch, known.previous_epoch].contains(&epoch);
        match group.members.get(id) {
            Some(_) if 0 < epoch && !group.assignments.get(id).is_some_and(is_current) => {
                Err(Refusal::FencedMemberEpoch)
            }
            None if epoch != 0 => Err(Refusal::UnknownMemberId),
            None if self.all.settings.size_max <= group.members.len() => Err(Refusal::ShareGroupFull),
            None if group.topics.pending.as_ref().is_some_and(|change| change.kind == ChangeKind::DeleteGroup) => {
                Err(Refusal::ShareStateChanging)
            }
            member => Ok(member),
        }
    }

    /// Moves the member to the group's epoch. Also returns whether its partitions may differ from those that it knows.
    fn reconcile(&mut self, id: &Name, known_epoch: i32) -> (ShareAssignment, bool) {
        let ShareGroup { logged, target, .. } = self.group();
        let (current, epoch) = (logged.assignments.get(id).cloned().unwrap_or_default(), logged.epoch.unwrap_or(1));
        let missed_response = known_epoch != current.epoch;
        if current.epoch == epoch {
            return (current, missed_response);
        }
        let target = target.get_or_insert_with(|| assignor::assign(&logged.members, &logged.topics));
        let partitions = target.get(id).cloned().unwrap_or_default();
        let has_changed = missed_response || partitions != current.partitions;
        let next = ShareAssignment { epoch, previous_epoch: current.epoch, partitions };
        self.append(ShareRecord::Assignment(id.clone(), Some(next.clone())));
        (next, has_changed)
    }

    pub(super) fn renew_session(&mut self, id: &Name) {
        let own = GROUP_SETTINGS.duration(self.moment.cluster, self.name, SHARE_SESSION_TIMEOUT);
        let end = self.moment.now + own.unwrap_or(self.all.settings.session_timeout);
        self.end_session(id);
        self.group().session_ends.insert(id.clone(), end);
        self.all.session_ends.insert((end, self.name.clone(), id.clone()));
    }

    fn end_session(&mut self, id: &Name) {
        if let Some(end) = self.group().session_ends.remove(id) {
            self.all.session_ends.remove(&(end, self.name.clone(), id.clone()));
        }
    }

    pub(super) fn remove_member(&mut self, id: &Name) {
        self.end_session(id);
        release_if_empty(&mut self.group().session_ends);
        self.append(ShareRecord::Assignment(id.clone(), None));
        self.append(ShareRecord::Member(id.clone(), None));
        self.bump_epoch();
    }
}
