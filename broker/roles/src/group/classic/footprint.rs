//! The memory that the members of a classic group take.

use model::Time;
use model::sorted::SortedSet;

use super::{Classic, Member};
use crate::footprint::StateKind::Members;
use crate::footprint::{Growth, buffer_bytes, entry_bytes, name_set_bytes, names_bytes, release_if_empty, tree_bytes};
use crate::group::{JoinGroup, Name, Protocol, SyncGroup};

impl Classic {
    pub(in crate::group) fn bytes(&self) -> usize {
        let of_member = |(id, Member { instance, client_id, protocols, assignment, .. }): (&Name, &Member)| {
            names_bytes([id, client_id]) + names_bytes(instance) + protocols_bytes(protocols) + assignment.len()
        };
        let members =
            tree_bytes::<(Name, Member)>(self.members.len()) + self.members.iter().map(of_member).sum::<usize>();
        let awaited = tree_bytes::<(Name, Time)>(self.awaited.len()) + names_bytes(self.awaited.keys());
        members + awaited + self.subscribed.as_ref().map_or(0, name_set_bytes)
    }

    pub(in crate::group) fn growth_by_join(&self, join: &JoinGroup) -> Growth {
        let (mut growth, protocols) = (Growth::default(), protocols_bytes(&join.protocols));
        let replaced = join.instance.as_ref().and_then(|instance| self.member_of(instance));
        if let Some(known) = self.members.get(replaced.as_ref().unwrap_or(&join.member)) {
            growth.existing[Members] = protocols.saturating_sub(protocols_bytes(&known.protocols));
            return growth;
        }
        let entry =
            if self.members.is_empty() { tree_bytes::<(Name, Member)>(1) } else { entry_bytes::<(Name, Member)>() };
        // The member id begins with the client id or the instance id.
        let names = 2 * names_bytes(join.instance.iter().chain([&join.client_id])) + join.protocol_type.len();
        let part = if join.member.is_empty() { &mut growth.new } else { &mut growth.existing };
        part[Members] = entry + names + protocols;
        growth
    }

    pub(in crate::group) fn growth_by_sync(&self, sync: &SyncGroup) -> usize {
        let known = sync.assignments.iter().filter_map(|(id, next)| Some((self.members.get(id)?, next)));
        let (before, after) =
            known.fold((0, 0), |sum, (member, next)| (sum.0 + member.assignment.len(), sum.1 + next.len()));
        after.saturating_sub(before)
    }

    pub(in crate::group) fn release_unused(&mut self) {
        release_if_empty(&mut self.members);
        release_if_empty(&mut self.awaited);
        if self.unsynced.is_empty() {
            self.unsynced = SortedSet::new();
        }
    }
}

fn protocols_bytes(protocols: &[Protocol]) -> usize {
    let of_one = |Protocol { name, metadata, topics, owned }: &Protocol| {
        let topics = topics.as_deref().map_or(0, |topics| size_of_val(topics) + names_bytes(topics));
        let each = owned.iter().map(|(topic, all)| buffer_bytes(topic.len()) + buffer_bytes(size_of_val(&all[..])));
        let owned = tree_bytes::<(String, Vec<i32>)>(owned.len()) + each.sum::<usize>();
        buffer_bytes(name.len()) + buffer_bytes(metadata.len()) + topics + owned
    };
    size_of_val(protocols) + protocols.iter().map(of_one).sum::<usize>()
}
