//! Committed offsets and their retention (KIP-211).
//!
//! An offset is kept while a member subscribes to its topic, and for `offsets.retention.minutes` after the commit or
//! after the last member left, whichever is later. A group without members and offsets is deleted.

use model::sorted::{SortedMap, SortedSet};
use model::{Bug, Timestamp};

use super::{
    Answer, Committed, CommittedPartition, Group, Groups, Moment, Name, OffsetCommit, OffsetFetch, Output, Outputs,
    Record, Refusal, Settings,
};
use crate::footprint::{buffer_bytes, entry_bytes, tree_bytes};
use crate::limits::NAME_BYTES_MAX;

/// Metadata may grow to this length without counting as growth, so that a group can commit whatever the limit.
const FREE_METADATA_BYTES: usize = 64;

#[derive(Debug, Default, PartialEq)]
pub(super) struct Offsets(SortedMap<Name, SortedMap<i32, Committed>>);

impl Offsets {
    pub(super) fn insert(&mut self, topic: Name, partition: i32, committed: Committed) {
        self.0.entry(topic).or_default().insert(partition, committed);
    }

    fn get(&self, topic: &Name, partition: i32) -> Option<&Committed> {
        self.0.get(topic)?.get(&partition)
    }

    fn remove(&mut self, topic: &Name, partition: i32) {
        let Some(of_topic) = self.0.get_mut(topic) else { return };
        of_topic.remove(&partition);
        if of_topic.is_empty() {
            self.0.remove(topic);
        }
    }

    pub(super) fn each(&self) -> impl Iterator<Item = (&Name, i32, &Committed)> {
        self.0.iter().flat_map(|(topic, own)| own.iter().map(move |(partition, known)| (topic, *partition, known)))
    }

    /// Topic, partition, and the next offset to be read.
    pub(super) fn read(&self) -> impl Iterator<Item = (Name, i32, i64)> {
        self.each().map(|(topic, partition, committed)| (topic.clone(), partition, committed.offset))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        let of_topic = |(topic, own): (&Name, &SortedMap<i32, Committed>)| {
            let metadata: usize = own.values().map(|committed| buffer_bytes(committed.metadata.len())).sum();
            buffer_bytes(topic.len()) + tree_bytes::<(i32, Committed)>(own.len()) + metadata
        };
        Offsets::topics_bytes(self.0.len()) + self.0.iter().map(of_topic).sum::<usize>()
    }

    fn topics_bytes(count: usize) -> usize {
        tree_bytes::<(Name, SortedMap<i32, Committed>)>(count)
    }

    /// The bytes that a commit would add.
    pub(super) fn growth(&self, partitions: &[CommittedPartition]) -> usize {
        let of_partition = |one: &CommittedPartition| match self.get(&one.topic, one.partition) {
            Some(known) => one.metadata.len().saturating_sub(known.metadata.len().max(FREE_METADATA_BYTES)),
            None => entry_bytes::<(i32, Committed)>() + buffer_bytes(one.metadata.len()),
        };
        let new: SortedSet<_> =
            partitions.iter().map(|one| &one.topic).filter(|topic| !self.0.contains_key(*topic)).collect();
        let of_topics: usize =
            new.iter().map(|topic| buffer_bytes(topic.len()) + tree_bytes::<(i32, Committed)>(1)).sum();
        Offsets::topics_bytes(new.len()) + of_topics + partitions.iter().map(of_partition).sum::<usize>()
    }
}

impl Group {
    /// Applies an offset record that is not part of a transaction. A tombstone also deletes staged offsets, which would
    /// otherwise come back with their marker.
    pub(super) fn replay_offset(&mut self, topic: Name, partition: i32, committed: Option<Committed>) {
        match committed {
            Some(committed) => {
                self.staged.supersede(&topic, partition);
                self.offsets.insert(topic, partition, committed);
            }
            None => {
                self.staged.remove(&topic, partition);
                self.offsets.remove(&topic, partition);
            }
        }
    }

    /// Deletes the committed and staged offsets of a partition, if it has any.
    fn delete_offset(&mut self, name: &Name, topic: Name, partition: i32, out: &mut Outputs) {
        if self.offsets.get(&topic, partition).is_some() || self.staged.has(&topic, partition) {
            self.replay_offset(topic.clone(), partition, None);
            out.push(Output::Append(Record::Offset { group: name.clone(), topic, partition, committed: None }));
        }
    }

    fn delete_topics(&mut self, name: &Name, is_deleted: impl Fn(&Name) -> bool, out: &mut Outputs) {
        let all = self.offsets.each().map(|(topic, partition, _)| (topic, partition)).chain(self.staged.partitions());
        let deleted: SortedSet<_> =
            all.filter(|(topic, _)| is_deleted(topic)).map(|(topic, partition)| (topic.clone(), partition)).collect();
        deleted.into_iter().for_each(|(topic, partition)| self.delete_offset(name, topic, partition, out));
    }
}

impl CommittedPartition {
    pub(super) fn to_committed(
        &self,
        settings: &Settings,
        at: Timestamp,
        expires_at: Option<Timestamp>,
    ) -> Result<Committed, Refusal> {
        let CommittedPartition { offset, leader_epoch, ref metadata, .. } = *self;
        // Despite the name of the key, Kafka counts the UTF-16 units of a Java string.
        if NAME_BYTES_MAX < metadata.len() || settings.metadata_bytes_max < metadata.encode_utf16().count() {
            return Err(Refusal::OffsetMetadataTooLarge);
        }
        Ok(Committed { offset, leader_epoch, metadata: metadata.clone(), at, expires_at })
    }
}

impl Groups {
    pub(super) fn commit(
        &mut self,
        moment: Moment<'_>,
        commit: &OffsetCommit,
        out: &mut Outputs,
    ) -> Result<Answer, Refusal> {
        let OffsetCommit { group: name, retention, partitions, .. } = commit;
        let needs_epochs = |group: &Group| {
            group.consumers.speaks_consumer_protocol(&commit.member)
                || group.streams().is_some_and(|streams| streams.has_member(&commit.member))
        };
        if !commit.knows_member_epochs && self.groups.get(name).is_some_and(needs_epochs) {
            return Err(Refusal::UnsupportedVersion);
        }
        self.check_committer(moment, commit)?;
        let after = |duration: std::time::Duration| {
            Timestamp(moment.clock.0.saturating_add(i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)))
        };
        let (settings, group) = (&self.settings, self.groups.entry(name.clone()).or_default());
        let results = partitions.iter().map(|requested| {
            let committed = Some(requested.to_committed(settings, moment.clock, retention.map(after))?);
            let (topic, partition) = (requested.topic.clone(), requested.partition);
            group.replay_offset(topic.clone(), partition, committed.clone());
            if !settings.planted.has(Bug::CommitNotWritten) {
                out.push(Output::Append(Record::Offset { group: name.clone(), topic, partition, committed }));
            }
            Ok(())
        });
        Ok(Answer::Committed(results.collect()))
    }

    /// Checks that the sender may commit offsets for the group.
    pub(super) fn check_committer(&mut self, moment: Moment<'_>, commit: &OffsetCommit) -> Result<(), Refusal> {
        let OffsetCommit { group: name, member, instance, generation, .. } = commit;
        match self.groups.get_mut(name) {
            _ if self.settings.planted.has(Bug::ZombieCommits) => Ok(()),
            Some(Group { streams: Some(streams), .. }) => streams.check_commit(commit),
            Some(group) if !group.consumers.is_nothing() => group.consumers.check_commit(commit, moment.cluster),
            Some(group) => group.classic.may_commit(moment.now, member, instance.as_ref(), *generation),
            None if 0 <= *generation => Err(Refusal::GroupIdNotFound),
            None => Ok(()),
        }
    }

    pub(super) fn fetch(&self, fetch: &OffsetFetch) -> Result<Answer, Refusal> {
        let group = self.groups.get(&fetch.group);
        // Members of classic groups name themselves too, as franz-go does, and are not checked.
        if let Some((member, epoch)) = &fetch.by
            && let Some(Group { consumers, .. }) = group.filter(|group| !group.consumers.is_nothing())
        {
            if consumers.is_empty() {
                return Err(Refusal::UnknownMemberId);
            }
            consumers.check(member, *epoch)?;
        }
        if let Some(((member, epoch), streams)) = fetch.by.as_ref().zip(group.and_then(Group::streams)) {
            streams.check_fetch(member, *epoch)?;
        }
        let offsets = group.map(|group| &group.offsets);
        let only_stable = fetch.only_stable && !self.settings.planted.has(Bug::UnstableOffsetsTold);
        let known = |(topic, partition): &(Name, i32)| {
            let is_unstable = only_stable && group.is_some_and(|group| group.staged.has(topic, *partition));
            let committed = offsets.and_then(|offsets| offsets.get(topic, *partition));
            let found = if is_unstable { Err(Refusal::UnstableOffset) } else { Ok(committed.cloned()) };
            (topic.clone(), *partition, found)
        };
        let found = match &fetch.partitions {
            Some(partitions) => partitions.iter().map(known).collect(),
            None => offsets
                .into_iter()
                .flat_map(Offsets::each)
                .map(|(topic, partition, _)| known(&(topic.clone(), partition)))
                .collect(),
        };
        Ok(Answer::Offsets(found))
    }

    pub(super) fn delete_offsets(
        &mut self,
        name: &Name,
        partitions: &[(Name, i32)],
        out: &mut Outputs,
    ) -> Result<Answer, Refusal> {
        if name.is_empty() {
            return Err(Refusal::InvalidGroupId);
        }
        let group = self.groups.get_mut(name).ok_or(Refusal::GroupIdNotFound)?;
        if !group.classic.is_empty() && !group.classic.is_of_consumers() {
            return Err(Refusal::NonEmptyGroup);
        }
        let mut results = Vec::with_capacity(partitions.len());
        for (topic, partition) in partitions {
            if group.reads(topic) {
                results.push(Err(Refusal::GroupSubscribedToTopic));
                continue;
            }
            group.delete_offset(name, topic.clone(), *partition, out);
            results.push(Ok(()));
        }
        Ok(Answer::OffsetsDeleted(results))
    }

    pub(super) fn delete(&mut self, moment: Moment<'_>, name: &Name, out: &mut Outputs) -> Result<Answer, Refusal> {
        let group = self.groups.get_mut(name).ok_or(Refusal::GroupIdNotFound)?;
        if !group.is_empty() {
            return Err(Refusal::NonEmptyGroup);
        }
        group.delete_topics(name, |_| true, out);
        self.end(moment, name, out);
        Ok(Answer::Done)
    }

    /// Deletes a group that has no members and no offsets.
    fn end(&mut self, moment: Moment<'_>, name: &Name, out: &mut Outputs) {
        let ended = self.visit(moment, name, out, |group, step| {
            if !group.consumers.is_nothing() {
                group.consumers.end(step);
            }
            group.delete_streams(step);
            if !group.classic.is_nothing() {
                step.append(Record::Classic { group: step.group.clone(), state: None });
            }
        });
        assert!(ended.is_some(), "a group that is being deleted must exist");
        self.forget(name);
    }

    pub(super) fn forget_topics(&mut self, topics: &[Name], out: &mut Outputs) {
        for (name, group) in &mut self.groups {
            group.delete_topics(name, |topic| topics.contains(topic), out);
        }
    }

    pub(super) fn expire_offsets(&mut self, moment: Moment<'_>, out: &mut Outputs) {
        let retention = i64::try_from(self.settings.offsets_retention.as_millis()).unwrap_or(i64::MAX);
        let counts_from_commit = model::planted!(
            self.settings.planted,
            "offsets-expire-with-last-member",
            missing: "The retention of a consumer group's offsets begins when its last member leaves.",
            had: "Trial's broker",
            breaks: "a group on a quiet topic loses its offsets while its members restart",
        );
        let mut ended = Vec::new();
        for (name, group) in &mut self.groups {
            let (is_empty, since) = (group.is_empty(), group.classic.since());
            let since = if counts_from_commit { since } else { since.max(group.consumers.since) };
            let since = group.streams().map_or(since, |streams| since.max(streams.since()));
            let is_expired = |topic: &Name, committed: &Committed| {
                let idle_since = if is_empty { committed.at.max(since) } else { committed.at };
                let at = committed.expires_at.unwrap_or(Timestamp(idle_since.0.saturating_add(retention)));
                // The next generation may subscribe to the topic.
                at <= moment.clock && !group.reads(topic) && !group.classic.meets()
            };
            // The tombstone would also delete an offset that an open transaction has staged.
            let expired = group.offsets.each().filter(|&(topic, partition, committed)| {
                is_expired(topic, committed) && !group.staged.has(topic, partition)
            });
            for (topic, partition) in expired.map(|(topic, index, _)| (topic.clone(), index)).collect::<Vec<_>>() {
                model::reached!("offsets went that nobody had come back for");
                group.delete_offset(name, topic, partition, out);
            }
            if is_empty && group.offsets.is_empty() && group.staged.is_empty() && !group.classic.is_awaiting() {
                ended.push(name.clone());
            }
        }
        for name in ended {
            self.end(moment, &name, out);
        }
    }
}
