//! Classic-protocol members of a consumer group, for online migration between the protocols.
//!
//! ```text
//!   classic group ── a consumer-protocol member joins ──▶ consumer group ── the last one leaves ──▶ classic group
//! ```
//! The coordinator reconciles them like other members. They see each epoch as a generation that starts as soon as they
//! join, without a leader or a barrier. A heartbeat response tells them to rejoin when their reconciliation can
//! advance.

use std::collections::BTreeMap;

use model::TopicId;
use model::sorted::{SortedMap, SortedSet};

use super::{Consumers, Member, collect, each};
use crate::controller::Image;
use crate::group::classic::new_identity;
use crate::group::{
    Answer, ClassicMember, ClassicProtocols, ClassicState, ConsumerMember, Current, Heartbeat, Identity, JoinGroup,
    Joined, Name, NamedPartitions, Partitions, Progress, Protocol, Record, Refusal, Settings, Step, SyncGroup, Synced,
};

/// The protocol type of consumers.
pub(in crate::group) const CONSUMER: &str = "consumer";

/// A member of a classic group at the time of the upgrade.
pub(in crate::group) struct Adopted {
    pub(in crate::group) member: Name,
    pub(in crate::group) said: ConsumerMember,
    pub(in crate::group) has: NamedPartitions,
}

impl Consumers {
    /// Takes over the members of a classic group: its generation is their epoch, and they keep what they have.
    pub(in crate::group) fn adopt(&mut self, step: &mut Step<'_>, generation: i32, members: Vec<Adopted>) {
        let group = step.group.clone();
        for Adopted { member, said, has } in members {
            let assigned = with_ids(&has, step.moment.cluster);
            self.says(step, &member, said);
            self.aims_at(step, &member, assigned.clone());
            let (epoch, previous_epoch) = (generation, generation);
            self.move_to(step, &member, Current { epoch, previous_epoch, assigned, ..Current::default() });
            self.lives_on(step, &member);
        }
        let epoch = crate::group::GroupEpoch { epoch: generation, topics_hash: self.current_hash(step.moment.cluster) };
        self.put(step, Record::Epoch { group: group.clone(), epoch: Some(epoch) });
        self.put(step, Record::TargetEpoch { group, epoch: Some(generation) });
    }

    /// True if no member uses the consumer protocol any more, and the group may become a classic one.
    pub(in crate::group) fn is_due_for_downgrade(&self, settings: &Settings) -> bool {
        settings.migration.to_classic
            && (1..=settings.size_max).contains(&self.members.len())
            && self.members.values().all(|member| member.said.classic.is_some())
    }

    /// About how many bytes the other classic members would add to the record of a classic group.
    pub(in crate::group) fn bytes_without(&self, member: &Name) -> usize {
        let bytes = |(id, member): (&Name, &Member)| {
            let protocols =
                member.said.classic.as_ref()?.protocols.iter().map(|(name, metadata)| name.len() + metadata.len());
            Some(id.len() + member.said.client_id.len() + protocols.sum::<usize>())
        };
        self.members.iter().filter(|(id, _)| *id != member).filter_map(bytes).sum()
    }

    /// The protocols that each classic member supports.
    pub(in crate::group) fn classic_protocols(&self) -> SortedMap<Name, Vec<Protocol>> {
        let of_member = |(id, member): (&Name, &Member)| {
            let topics = || Some(member.said.topics.iter().cloned().collect());
            let protocol =
                |(name, metadata)| Protocol { name, metadata, topics: topics(), owned: NamedPartitions::new() };
            Some((id.clone(), member.said.classic.clone()?.protocols.into_iter().map(protocol).collect()))
        };
        self.members.iter().filter_map(of_member).collect()
    }

    /// Ends the group. What is left is a classic one with the same members, and without a leader until it rebalances.
    pub(in crate::group) fn give_back(&mut self, step: &mut Step<'_>) -> ClassicState {
        let protocols = |member: &Member| member.said.classic.clone().map_or(Vec::new(), |classic| classic.protocols);
        let knows = |member: &Member, name: &Name| protocols(member).iter().any(|(known, _)| known == name);
        let mut offered = self.members.values().next().map(protocols).unwrap_or_default().into_iter();
        let common = offered.find(|(name, _)| self.members.values().all(|member| knows(member, name)));
        let protocol = common.map(|(name, _)| name);
        let write = step.settings.assignments.write;
        let member = |(id, member): (&Name, &Member)| {
            let said = &member.said;
            let metadata = protocols(member).into_iter().find(|(name, _)| Some(name) == protocol.as_ref());
            let subscription = metadata.map(|(_, metadata)| metadata).unwrap_or_default();
            ClassicMember {
                member: id.clone(),
                instance: said.instance.clone(),
                client_id: said.client_id.clone(),
                client_host: said.client_host.clone(),
                rebalance_timeout: said.rebalance_timeout,
                session_timeout: said
                    .classic
                    .as_ref()
                    .map_or(said.rebalance_timeout, |classic| classic.session_timeout),
                topics: Some(said.topics.iter().cloned().collect()),
                assignment: write(&subscription, &with_names(&member.current.assigned, step.moment.cluster)),
                subscription,
            }
        };
        let members: Vec<ClassicMember> = self.members.iter().map(member).collect();
        let (protocol_type, generation, since) = (CONSUMER.into(), self.epoch, step.moment.clock);
        for member in &members {
            self.forget(step, &member.member);
        }
        self.end(step);
        ClassicState { protocol_type, generation, protocol, leader: None, since, members }
    }

    pub(in crate::group) fn join_classic(&mut self, step: &mut Step<'_>, join: JoinGroup) -> Result<Answer, Refusal> {
        let is_common = |offered: &Protocol| {
            let mut classic = self.members.values().filter_map(|member| member.said.classic.as_ref());
            classic.all(|classic| classic.protocols.iter().any(|(name, _)| *name == offered.name))
        };
        if &*join.protocol_type != CONSUMER || !join.protocols.iter().any(is_common) {
            return Err(Refusal::InconsistentGroupProtocol);
        }
        let earlier = join.instance.as_ref().and_then(|instance| self.member_of(instance));
        let id = match (&join.instance, &earlier) {
            (Some(_), Some(known)) if !join.member.is_empty() && *known != join.member => {
                return Err(Refusal::FencedInstanceId);
            }
            (Some(_), None) if !join.member.is_empty() => return Err(Refusal::UnknownMemberId),
            (None, _) if join.member.is_empty() && join.takes_identity_first => {
                return Err(Refusal::MemberIdRequired(new_identity(step, &join)));
            }
            _ if join.member.is_empty() => new_identity(step, &join),
            _ => join.member.clone(),
        };
        let subscription = join.protocols.first().and_then(|first| Some((first.topics.clone()?, first.owned.clone())));
        let (topics, owned) = subscription.ok_or(Refusal::InconsistentGroupProtocol)?;
        let before = self.members.get(earlier.as_ref().unwrap_or(&id)).map(|member| member.said.clone());
        if before.is_none() && step.settings.consumer_size_max <= self.members.len() {
            return Err(Refusal::GroupMaxSizeReached);
        }
        let JoinGroup { instance, client_id, client_host, session_timeout, rebalance_timeout, protocols, .. } = join;
        let protocols: Vec<_> = protocols.into_iter().map(|protocol| (protocol.name, protocol.metadata)).collect();
        let protocol = protocols.first().map(|(name, _)| name.clone()).unwrap_or_default();
        let said = ConsumerMember {
            instance: instance.or_else(|| before.as_ref()?.instance.clone()),
            client_id,
            client_host,
            topics: topics.into_iter().collect(),
            rebalance_timeout,
            classic: Some(ClassicProtocols { session_timeout, protocols }),
            pattern: None,
            // The rack and the assignor of a static member that has changed its protocol.
            ..before.clone().unwrap_or_default()
        };
        let changes_wants = !said.wants_as(&before.clone().unwrap_or_default());
        match earlier.filter(|earlier| *earlier != id) {
            Some(earlier) => self.replace(step, &earlier, &id, said),
            None if before.as_ref() != Some(&said) => self.says(step, &id, said),
            None => {}
        }
        self.lead(step, &id, Some(&with_ids(&owned, step.moment.cluster)), changes_wants)?;
        self.lives_on(step, &id);
        let member = self.members.get_mut(&id).ok_or(Refusal::UnknownMemberId)?;
        member.joins_by = None;
        Ok(Answer::Joined(Joined {
            member: id,
            generation: member.current.epoch,
            protocol_type: CONSUMER.into(),
            protocol,
            leader: Name::default(),
            skips_assignment: false,
            members: Vec::new(),
        }))
    }

    pub(in crate::group) fn sync_classic(&mut self, step: &mut Step<'_>, sync: &SyncGroup) -> Result<Answer, Refusal> {
        let (protocol, current) = self.classic_member(&sync.member, sync.instance.as_ref(), sync.generation)?;
        let differs = |said: &Option<Name>, known: &str| said.as_ref().is_some_and(|said| **said != *known);
        if differs(&sync.protocol_type, CONSUMER) || differs(&sync.protocol, &protocol) {
            return Err(Refusal::InconsistentGroupProtocol);
        }
        self.lives_on(step, &sync.member);
        if current.epoch < self.epoch && current.progress != Progress::Unrevoked {
            self.calls(step, &sync.member);
            return Err(Refusal::RebalanceInProgress);
        }
        let classic = self.members.get(&sync.member).and_then(|member| member.said.classic.as_ref());
        let subscription = classic.and_then(|classic| classic.protocols.first()).map_or(&[][..], |(_, bytes)| bytes);
        let partitions = with_names(&current.assigned, step.moment.cluster);
        let assignment = (step.settings.assignments.write)(subscription, &partitions);
        Ok(Answer::Synced(Synced { protocol_type: CONSUMER.into(), protocol, assignment }))
    }

    pub(in crate::group) fn heartbeat_classic(
        &mut self,
        step: &mut Step<'_>,
        heartbeat: &Heartbeat,
    ) -> Result<(), Refusal> {
        let (_, current) = self.classic_member(&heartbeat.member, heartbeat.instance.as_ref(), heartbeat.generation)?;
        self.lives_on(step, &heartbeat.member);
        let target = &self.members[&heartbeat.member].target;
        let is_free =
            |partition: (TopicId, i32)| self.owners.get(&partition).is_none_or(|owner| *owner == heartbeat.member);
        let has_next_step = match current.progress {
            _ if current.epoch < self.epoch => true,
            Progress::Stable => false,
            Progress::Unrevoked => true,
            Progress::Unreleased => each(target).all(is_free),
        };
        if has_next_step {
            self.calls(step, &heartbeat.member);
            return Err(Refusal::RebalanceInProgress);
        }
        Ok(())
    }

    pub(in crate::group) fn leave_classic(
        &mut self,
        step: &mut Step<'_>,
        members: &[Identity],
    ) -> Vec<Result<(), Refusal>> {
        let identify = |Identity { member, instance }: &Identity| {
            // An operator removes a static member by its instance id alone.
            let by_instance = instance.as_ref().filter(|_| member.is_empty()).and_then(|one| self.member_of(one));
            let id = by_instance.unwrap_or_else(|| member.clone());
            self.identify(&id, instance.as_ref()).map(|_| id.clone())
        };
        let found: Vec<Result<Name, Refusal>> = members.iter().map(identify).collect();
        let ids: SortedSet<Name> = found.iter().flatten().cloned().collect();
        if !ids.is_empty() {
            self.remove(step, ids);
        }
        found.into_iter().map(|found| found.map(drop)).collect()
    }

    /// Validates a classic member, and returns its protocol and reconciliation state.
    fn classic_member(&self, id: &Name, instance: Option<&Name>, generation: i32) -> Result<(Name, Current), Refusal> {
        let member = self.identify(id, instance)?;
        let classic = member.said.classic.as_ref().ok_or(Refusal::UnknownMemberId)?;
        if member.current.epoch != generation {
            return Err(Refusal::IllegalGeneration);
        }
        let protocol = classic.protocols.first().map(|(name, _)| name.clone()).unwrap_or_default();
        Ok((protocol, member.current.clone()))
    }

    /// Starts the member's deadline to rejoin.
    fn calls(&mut self, step: &Step<'_>, id: &Name) {
        if let Some(member) = self.members.get_mut(id) {
            member.joins_by.get_or_insert(step.now() + member.said.rebalance_timeout);
        }
    }
}

/// Skips unknown topics.
fn with_ids(partitions: &NamedPartitions, cluster: &Image) -> Partitions {
    let known = |(topic, partitions): (&String, &Vec<i32>)| {
        let id = *cluster.topic_ids.get(topic.as_str())?;
        Some(partitions.iter().map(move |partition| (id, *partition)).collect::<Vec<_>>())
    };
    collect(partitions.iter().filter_map(known).flatten().collect())
}

fn with_names(partitions: &Partitions, cluster: &Image) -> NamedPartitions {
    let mut named = BTreeMap::new();
    for (topic, partitions) in partitions {
        if let Some(topic) = cluster.topics.get(topic) {
            named.insert(topic.name.to_string(), partitions.iter().copied().collect());
        }
    }
    named
}
