//! The classic group's side of online migration to and from the consumer protocol.

use model::sorted::SortedMap;

use super::{Classic, Member, Phase};
use crate::group::consumer::classic_members::Adopted;
use crate::group::{
    AssignmentFormat, ClassicProtocols, ConsumerMember, Name, NamedPartitions, Protocol, Record, Refusal, Step,
};

impl Classic {
    /// The members and their partitions, if all are consumers and their metadata can be parsed.
    pub(in crate::group) fn readable_members(&self, format: AssignmentFormat) -> Option<Vec<Adopted>> {
        if !self.is_of_consumers() {
            return None;
        }
        let read = |(id, member): (&Name, &Member)| {
            let said = member.protocols.first()?;
            let mut has =
                if member.assignment.is_empty() { NamedPartitions::new() } else { (format.read)(&member.assignment)? };
            // A member that has rejoined may have missed its last assignment, and still own what it reports.
            if member.joining.is_some() || self.phase == Phase::Completing {
                said.owned.iter().for_each(|(topic, owned)| has.entry(topic.clone()).or_default().extend(owned));
            }
            let protocols = member.protocols.iter().map(|known| (known.name.clone(), known.metadata.clone())).collect();
            let said = ConsumerMember {
                instance: member.instance.clone(),
                client_id: member.client_id.clone(),
                client_host: member.client_host.clone(),
                topics: said.topics.clone()?.into_iter().collect(),
                rebalance_timeout: member.rebalance_timeout,
                classic: Some(ClassicProtocols { session_timeout: member.session_timeout, protocols }),
                ..ConsumerMember::default()
            };
            Some(Adopted { member: id.clone(), said, has })
        };
        self.members.iter().map(read).collect()
    }

    /// Ends the classic group for an upgrade, and tells waiting members to rejoin. Returns the last generation.
    pub(in crate::group) fn give_up(mut self, step: &mut Step<'_>) -> i32 {
        for member in self.members.values_mut() {
            for waiting in [member.joining.take(), member.syncing.take()].into_iter().flatten() {
                step.reply(waiting, Err(Refusal::RebalanceInProgress));
            }
        }
        step.append(Record::Classic { group: step.group.clone(), state: None });
        self.generation
    }

    /// Continues from the epoch of an empty consumer group. A paused member may still hold an assignment from an old
    /// epoch, so no epoch may be reused as a generation.
    pub(in crate::group) fn go_on_from(&mut self, step: &mut Step<'_>, epoch: i32) {
        (self.generation, self.since) = (epoch, step.moment.clock);
        self.save(step);
    }

    /// After a downgrade. The group's record has only the selected protocol, and a new member may need another one.
    pub(in crate::group) fn restore_protocols(&mut self, protocols: SortedMap<Name, Vec<Protocol>>) {
        for (id, protocols) in protocols {
            self.members.entry(id).and_modify(|member| member.protocols = protocols);
        }
    }

    /// Starts the rebalance that follows a downgrade.
    pub(in crate::group) fn begin_again(&mut self, step: &mut Step<'_>) {
        self.begin_sessions(step.now());
        self.save(step);
    }
}
