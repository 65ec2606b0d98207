//! Lists and describes groups.

use super::consumer::classic_members::CONSUMER;
use super::streams::StreamsGroup;
use super::{Answer, Described, DescribedConsumers, Group, Groups, Kind, Listed, Name, Reader, Refusal, State};

impl Groups {
    pub(super) fn list(&self) -> Vec<Listed> {
        let listed = |(name, group): (&Name, &Group)| {
            let is_classic = group.consumers.is_nothing();
            Listed {
                group: name.clone(),
                kind: if is_classic { Kind::Classic } else { Kind::Consumer },
                state: if is_classic { group.classic.state() } else { group.consumers.state() },
                protocol_type: if is_classic {
                    group.classic.protocol_type().cloned().unwrap_or_default()
                } else {
                    CONSUMER.into()
                },
            }
        };
        self.groups.iter().filter(|(_, group)| group.streams.is_none()).map(listed).chain(self.shares.list()).collect()
    }

    pub(super) fn readers(&self) -> Vec<Reader> {
        let reader = |(name, group): (&Name, &Group)| Reader {
            group: name.clone(),
            members: group.classic.size() + group.consumers.size() + group.streams().map_or(0, StreamsGroup::size),
            offsets: group.offsets.read().collect(),
        };
        self.groups.iter().map(reader).collect()
    }

    /// A classic group.
    pub(super) fn describe(&self, name: &Name) -> Result<Answer, Refusal> {
        let group = self.groups.get(name).filter(|group| group.consumers.is_nothing() && group.streams.is_none());
        let Group { classic, .. } = group.ok_or(Refusal::GroupIdNotFound)?;
        Ok(Answer::Described(Described {
            state: classic.state(),
            protocol_type: classic.protocol_type().cloned().unwrap_or_default(),
            protocol: classic.protocol().filter(|_| classic.state() == State::Stable).cloned().unwrap_or_default(),
            members: classic.described_members(),
        }))
    }

    pub(super) fn describe_consumers(&self, name: &Name) -> Result<Answer, Refusal> {
        let group = self.groups.get(name).filter(|group| !group.consumers.is_nothing());
        let Group { consumers, .. } = group.ok_or(Refusal::GroupIdNotFound)?;
        let (epoch, target_epoch, members) = consumers.described();
        let (state, assignor) =
            (consumers.state(), consumers.preferred_assignor().unwrap_or(self.default_assignor).name());
        Ok(Answer::DescribedConsumers(DescribedConsumers { state, epoch, target_epoch, assignor, members }))
    }
}
