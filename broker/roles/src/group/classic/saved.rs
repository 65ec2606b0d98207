//! Converts a classic group to and from its log record.

use std::collections::BTreeMap;

use model::Time;

use super::{Classic, Member, Phase};
use crate::group::{ClassicMember, ClassicState, Name, NamedPartitions, Protocol, Record, Step};

impl Classic {
    pub(in crate::group) fn recovered(state: ClassicState) -> Classic {
        let ClassicState { protocol_type, generation, protocol, leader, since, members } = state;
        let name = protocol.clone().unwrap_or_default();
        let member = |member: ClassicMember| {
            let ClassicMember { subscription: metadata, topics, .. } = member;
            let protocols = vec![Protocol { name: name.clone(), metadata, topics, owned: NamedPartitions::new() }];
            let known = Member {
                instance: member.instance,
                client_id: member.client_id,
                client_host: member.client_host,
                session_timeout: member.session_timeout,
                rebalance_timeout: member.rebalance_timeout,
                protocols,
                assignment: member.assignment,
                joining: None,
                syncing: None,
                is_new: false,
                expires_at: Time::ZERO,
            };
            (member.member, known)
        };
        let members: BTreeMap<Name, Member> = members.into_iter().map(member).collect();
        let phase = if members.is_empty() { Phase::Empty } else { Phase::Stable };
        let protocol_type = Some(protocol_type).filter(|known| !known.is_empty());
        let mut group =
            Classic { protocol_type, generation, protocol, leader, members, phase, since, ..Classic::default() };
        group.update_subscribed();
        group
    }

    /// About how many bytes the other members add to the group's record, apart from their assignments.
    pub(in crate::group) fn bytes_without(&self, member: &Name) -> usize {
        let bytes = |(id, member): (&Name, &Member)| {
            let protocols = member.protocols.iter().map(|protocol| protocol.name.len() + protocol.metadata.len());
            id.len() + member.client_id.len() + protocols.sum::<usize>()
        };
        self.members.iter().filter(|(id, _)| *id != member).map(bytes).sum()
    }

    pub(super) fn save(&self, step: &mut Step<'_>) {
        let record = Record::Classic { group: step.group.clone(), state: Some(self.saved()) };
        step.append(record);
    }

    pub(in crate::group) fn saved(&self) -> ClassicState {
        let saved = |(id, member): (&Name, &Member)| {
            let said = member.said_with(self.protocol.as_ref());
            ClassicMember {
                member: id.clone(),
                instance: member.instance.clone(),
                client_id: member.client_id.clone(),
                client_host: member.client_host.clone(),
                rebalance_timeout: member.rebalance_timeout,
                session_timeout: member.session_timeout,
                subscription: said.map(|protocol| protocol.metadata.clone()).unwrap_or_default(),
                topics: said.and_then(|protocol| protocol.topics.clone()),
                assignment: member.assignment.clone(),
            }
        };
        ClassicState {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            since: self.since,
            members: self.members.iter().map(saved).collect(),
        }
    }
}
