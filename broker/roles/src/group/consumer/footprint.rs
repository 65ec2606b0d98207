//! The memory that the members of a consumer group take.

use model::TopicId;
use model::sorted::SortedSet;

use super::{Consumers, Member, whole};
use crate::controller::Image;
use crate::footprint::StateKind::Members;
use crate::footprint::{
    Growth, buffer_bytes, entry_bytes, name_set_bytes, names_bytes, partitions_bytes, release_if_empty, tree_bytes,
};
use crate::group::{ConsumerHeartbeat, ConsumerMember, JoinGroup, Name};

type Owner = ((TopicId, i32), Name);

impl Consumers {
    pub(in crate::group) fn bytes(&self) -> usize {
        let of_member = |(id, Member { said, target, current, .. }): (&Name, &Member)| {
            let partitions = [target, &current.assigned, &current.revoking].map(partitions_bytes);
            // The owners have a copy of the id.
            2 * buffer_bytes(id.len()) + subscription_bytes(said) + partitions.iter().sum::<usize>()
        };
        let trees = tree_bytes::<(Name, Member)>(self.members.len()) + tree_bytes::<Owner>(self.owners.len());
        trees + self.members.iter().map(of_member).sum::<usize>()
    }

    pub(in crate::group) fn growth(&self, cluster: &Image, heartbeat: &ConsumerHeartbeat) -> Growth {
        let mut growth = Growth::default();
        let replaced = || self.members.get(&self.member_of(heartbeat.instance.as_ref()?)?);
        match self.members.get(&heartbeat.member).or_else(replaced) {
            Some(Member { said: before, .. }) if 0 <= heartbeat.epoch => {
                let said = heartbeat.over(before);
                let assignment = if said.wants_as(before) { 0 } else { self.assignment_growth(cluster, &said) };
                growth.existing[Members] =
                    subscription_bytes(&said).saturating_sub(subscription_bytes(before)) + assignment;
            }
            None if heartbeat.epoch == 0 => {
                let said = heartbeat.over(&ConsumerMember::default());
                let entry =
                    if self.is_empty() { tree_bytes::<(Name, Member)>(1) } else { entry_bytes::<(Name, Member)>() };
                let own = 2 * (buffer_bytes(heartbeat.member.len()) + tree_bytes::<(TopicId, SortedSet<i32>)>(1));
                growth.new[Members] = entry + own + subscription_bytes(&said) + self.assignment_growth(cluster, &said);
            }
            Some(_) | None => {}
        }
        growth
    }

    /// For the topics of this subscription that no member has yet.
    fn assignment_growth(&self, cluster: &Image, said: &ConsumerMember) -> usize {
        let pattern = said.pattern.as_ref().and_then(|pattern| whole(pattern).ok());
        let matching =
            pattern.iter().flat_map(|pattern| cluster.topics.values().filter(|topic| pattern.is_match(&topic.name)));
        let named = said.topics.iter().filter_map(|name| cluster.topics.get(cluster.topic_ids.get(&**name)?));
        let new = named.chain(matching).filter(|topic| !self.owners.contains_key(&(topic.id, 0)));
        new.map(|topic| tree_bytes::<Owner>(topic.partitions.len()) + 2 * tree_bytes::<i32>(topic.partitions.len()))
            .sum()
    }

    /// True if a member that uses the classic protocol joins again without a change.
    pub(in crate::group) fn has_same_protocols(&self, join: &JoinGroup) -> bool {
        self.members.get(&join.member).and_then(|member| member.said.classic.as_ref()).is_some_and(|known| {
            let known = known.protocols.iter().map(|(name, metadata)| (name, metadata));
            known.eq(join.protocols.iter().map(|protocol| (&protocol.name, &protocol.metadata)))
        })
    }

    pub(in crate::group) fn release_unused(&mut self) {
        release_if_empty(&mut self.members);
        release_if_empty(&mut self.owners);
    }
}

fn subscription_bytes(said: &ConsumerMember) -> usize {
    let ConsumerMember { instance, rack, client_id, topics, pattern, classic, .. } = said;
    let protocols = classic.iter().flat_map(|classic| &classic.protocols);
    let protocols: usize =
        protocols.map(|one| size_of_val(one) + buffer_bytes(one.0.len()) + buffer_bytes(one.1.len())).sum();
    names_bytes([instance, rack, pattern].into_iter().flatten().chain([client_id])) + name_set_bytes(topics) + protocols
}
