//! How far groups have read, and for how long that is kept (KIP-211).
//!
//! An offset is kept while somebody may come back for it: as long as the group has members that read its topic, and for
//! `offsets.retention.minutes` after the last one left, or after the commit, whichever is later. Of a group without members and offsets nothing is left.

use std::collections::BTreeMap;

use model::{Bug, Timestamp};

use super::{
    Answer, Committed, CommittedPartition, Groups, Moment, Name, OffsetCommit, OffsetFetch, Output, Record, Refusal,
};

#[derive(Debug, Default, PartialEq)]
pub(super) struct Offsets(BTreeMap<Name, BTreeMap<i32, Committed>>);

impl Offsets {
    pub(super) fn replay(&mut self, topic: Name, partition: i32, committed: Option<Committed>) {
        match committed {
            Some(committed) => _ = self.0.entry(topic).or_default().insert(partition, committed),
            None => _ = self.remove(&topic, partition),
        }
    }

    fn remove(&mut self, topic: &Name, partition: i32) -> Option<Committed> {
        let of_topic = self.0.get_mut(topic)?;
        let removed = of_topic.remove(&partition);
        if of_topic.is_empty() {
            self.0.remove(topic);
        }
        removed
    }

    fn each(&self) -> impl Iterator<Item = (&Name, i32, &Committed)> {
        self.0.iter().flat_map(|(topic, own)| own.iter().map(move |(partition, known)| (topic, *partition, known)))
    }

    /// Topic, partition, and the next offset to be read.
    pub(super) fn read(&self) -> impl Iterator<Item = (Name, i32, i64)> {
        self.each().map(|(topic, partition, committed)| (topic.clone(), partition, committed.offset))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Lets go whatever `is_over` says of, each with its record.
    fn let_go(&mut self, group: &Name, out: &mut Vec<Output>, is_over: impl Fn(&Name, i32, &Committed) -> bool) {
        self.0.retain(|topic, own| {
            own.retain(|partition, committed| {
                let is_over = is_over(topic, *partition, committed);
                if is_over {
                    let (group, topic, partition) = (group.clone(), topic.clone(), *partition);
                    out.push(Output::Append(Record::Offset { group, topic, partition, committed: None }));
                }
                !is_over
            });
            !own.is_empty()
        });
    }
}

impl Groups {
    pub(super) fn commit(
        &mut self,
        moment: Moment<'_>,
        commit: &OffsetCommit,
        out: &mut Vec<Output>,
    ) -> Result<Answer, Refusal> {
        let OffsetCommit { group: name, retention, partitions, .. } = commit;
        let planted = self.settings.planted;
        self.check_committer(moment, commit)?;
        let metadata_max = self.settings.metadata_bytes_max;
        let after = |duration: std::time::Duration| {
            Timestamp(moment.clock.0.saturating_add(i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)))
        };
        let expires_at = retention.map(after);
        let mut results = Vec::with_capacity(partitions.len());
        for CommittedPartition { topic, partition, offset, leader_epoch, metadata } in partitions {
            if metadata_max < metadata.len() {
                results.push(Err(Refusal::OffsetMetadataTooLarge));
                continue;
            }
            let (offset, leader_epoch, metadata) = (*offset, *leader_epoch, metadata.clone());
            let committed = Some(Committed { offset, leader_epoch, metadata, at: moment.clock, expires_at });
            let offsets = &mut self.groups.entry(name.clone()).or_default().offsets;
            offsets.replay(topic.clone(), *partition, committed.clone());
            let (group, topic, partition) = (name.clone(), topic.clone(), *partition);
            if !planted.has(Bug::CommitNotWritten) {
                out.push(Output::Append(Record::Offset { group, topic, partition, committed }));
            }
            results.push(Ok(()));
        }
        Ok(Answer::Committed(results))
    }

    /// May whoever commits speak for the group?
    pub(super) fn check_committer(&mut self, moment: Moment<'_>, commit: &OffsetCommit) -> Result<(), Refusal> {
        let OffsetCommit { group: name, member, instance, generation, .. } = commit;
        match self.groups.get_mut(name) {
            _ if self.settings.planted.has(Bug::ZombieCommits) => Ok(()),
            Some(group) if !group.consumers.is_nothing() => group.consumers.check(member, *generation),
            Some(group) => group.classic.may_commit(moment.now, member, instance.as_ref(), *generation),
            None if 0 <= *generation => Err(Refusal::GroupIdNotFound),
            None => Ok(()),
        }
    }

    pub(super) fn fetch(&self, fetch: &OffsetFetch) -> Result<Answer, Refusal> {
        let group = self.groups.get(&fetch.group);
        if let Some((member, epoch)) = &fetch.by {
            let group = group.ok_or(Refusal::UnknownMemberId)?;
            // Members of classic groups name themselves too, as franz-go does, and are not asked for it.
            if !group.consumers.is_nothing() {
                group.consumers.check(member, *epoch)?;
            }
        }
        let offsets = group.map(|group| &group.offsets);
        let only_stable = fetch.only_stable && !self.settings.planted.has(Bug::UnstableOffsetsTold);
        let known = |(topic, partition): &(Name, i32)| {
            let is_unstable = only_stable && group.is_some_and(|group| group.staged.has(topic, *partition));
            let committed = offsets.and_then(|offsets| offsets.0.get(topic)?.get(partition));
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
        out: &mut Vec<Output>,
    ) -> Result<Answer, Refusal> {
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
            if group.offsets.remove(topic, *partition).is_some() {
                let (group, topic, partition) = (name.clone(), topic.clone(), *partition);
                out.push(Output::Append(Record::Offset { group, topic, partition, committed: None }));
            }
            results.push(Ok(()));
        }
        Ok(Answer::OffsetsDeleted(results))
    }

    pub(super) fn delete(&mut self, moment: Moment<'_>, name: &Name, out: &mut Vec<Output>) -> Result<Answer, Refusal> {
        let group = self.groups.get_mut(name).ok_or(Refusal::GroupIdNotFound)?;
        // What a transaction has staged would come back with its marker.
        if !group.is_empty() || !group.staged.is_empty() {
            return Err(Refusal::NonEmptyGroup);
        }
        group.offsets.let_go(name, out, |_, _, _| true);
        self.end(moment, name, out);
        Ok(Answer::Done)
    }

    /// Nothing is left of a group without members and offsets.
    fn end(&mut self, moment: Moment<'_>, name: &Name, out: &mut Vec<Output>) {
        let ended = self.visit(moment, name, out, |group, step| {
            if !group.consumers.is_nothing() {
                group.consumers.end(step);
            }
            if !group.classic.is_nothing() {
                step.append(Record::Classic { group: step.group.clone(), state: None });
            }
        });
        assert!(ended.is_some(), "a group that is being deleted must exist");
        self.forget(name);
    }

    pub(super) fn forget_topics(&mut self, topics: &[Name], out: &mut Vec<Output>) {
        for (name, group) in &mut self.groups {
            group.offsets.let_go(name, out, |topic, _, _| topics.contains(topic));
        }
    }

    pub(super) fn expire_offsets(&mut self, moment: Moment<'_>, out: &mut Vec<Output>) {
        let retention = i64::try_from(self.settings.offsets_retention.as_millis()).unwrap_or(i64::MAX);
        let mut ended = Vec::new();
        for (name, group) in &mut self.groups {
            let (is_empty, since) = (group.is_empty(), group.classic.since());
            let mut offsets = std::mem::take(&mut group.offsets);
            let before = offsets.each().count();
            offsets.let_go(name, out, |topic, _, committed| match committed.expires_at {
                Some(at) => at <= moment.clock,
                None => {
                    let idle_since = if is_empty { committed.at.max(since) } else { committed.at };
                    !group.reads(topic) && retention <= moment.clock.0.saturating_sub(idle_since.0)
                }
            });
            if offsets.each().count() < before {
                model::reached!("offsets went that nobody had come back for");
            }
            group.offsets = offsets;
            if is_empty && group.offsets.is_empty() && group.staged.is_empty() && !group.classic.is_awaiting() {
                ended.push(name.clone());
            }
        }
        for name in ended {
            self.end(moment, &name, out);
        }
    }
}
