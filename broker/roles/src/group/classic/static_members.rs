//! A new process takes the place of a static member (KIP-345).

use model::sorted::{SortedMap, SortedSet};

use super::{Classic, Phase, new_identity};
use crate::group::{Answer, JoinGroup, Name, Refusal, Step, Ticket};

impl Classic {
    /// Replaces a static member with its restarted process.
    pub(super) fn replace(
        &mut self,
        step: &mut Step<'_>,
        ticket: Ticket,
        join: JoinGroup,
        known: &Name,
    ) -> Result<(), Refusal> {
        model::reached!("a member's next process took its place");
        let id = new_identity(step, &join);
        let Some(mut member) = self.members.remove(known) else { return Err(Refusal::UnknownMemberId) };
        for waiting in [member.joining.take(), member.syncing.take()].into_iter().flatten() {
            step.reply(waiting, Err(Refusal::FencedInstanceId));
        }
        member.lives_on(step.now());
        member.protocols = join.protocols;
        (member.session_timeout, member.rebalance_timeout) = (join.session_timeout, join.rebalance_timeout);
        (member.client_id, member.client_host) = (join.client_id, join.client_host);
        let was_leader = self.leader.as_ref() == Some(known);
        if was_leader {
            self.leader = Some(id.clone());
        }
        if self.unsynced.remove(known) {
            self.unsynced.insert(id.clone());
        }
        self.members.insert(id.clone(), member);
        if self.phase == Phase::Stable && self.select_protocol() == self.protocol && !self.leaves_out(step) {
            self.update_subscribed();
            self.save(step);
            let mut joined = self.joined(&id);
            if was_leader && join.may_skip_assignment {
                joined.skips_assignment = true;
            } else if was_leader {
                // A client that cannot be told to skip the assignment must not consider itself the leader.
                (joined.leader, joined.members) = (known.clone(), Vec::new());
            }
            step.reply(ticket, Ok(Answer::Joined(joined)));
            return Ok(());
        }
        if let Some(member) = self.members.get_mut(&id) {
            member.joining = Some(ticket);
        }
        self.prepare_rebalance(step);
        Ok(())
    }

    /// True if a subscribed partition is unassigned. The replaced process may have been about to trigger a rebalance
    /// for it, as the leader after a topic grew or after revoking it (KIP-429). The new process does not know that.
    fn leaves_out(&self, step: &Step<'_>) -> bool {
        if !self.is_of_consumers() {
            return false;
        }
        let mut given: SortedMap<String, SortedSet<i32>> = SortedMap::new();
        for member in self.members.values().filter(|member| !member.assignment.is_empty()) {
            let Some(has) = (step.settings.assignments.read)(&member.assignment) else { return false };
            has.into_iter().for_each(|(topic, partitions)| given.entry(topic).or_default().extend(partitions));
        }
        let said = self.members.values().filter_map(|member| member.said_with(self.protocol.as_ref())?.topics.as_ref());
        let mut wanted = said.flatten().filter_map(|name| step.moment.cluster.topic_by_name(name));
        let leaves_out = wanted.any(|topic| given.get(&*topic.name).map_or(0, SortedSet::len) < topic.partitions.len());
        if leaves_out {
            model::reached!("a member's next process found a partition without an owner");
        }
        leaves_out
    }
}
