//! Offsets that are committed with a producer's transaction (KIP-98): they take effect when it commits.
//!
//! Of several offsets for a partition, the one that was written last wins, even if the marker of an earlier one comes
//! later. Compaction keeps that record too, so the coordinator agrees with its compacted log.

use std::collections::BTreeMap;

use model::{Bug, Marker, Planted, ProducerId};

use super::{
    Answer, Committed, CommittedPartition, Group, Groups, Moment, Name, OffsetCommit, Output, Outputs, Record, Refusal,
};
use crate::footprint::{buffer_bytes, entry_bytes, release_if_empty, tree_bytes};

/// The offsets of open transactions, by partition and in the order in which they were written.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Staged(BTreeMap<(Name, i32), Vec<Pending>>);

#[derive(Debug, PartialEq)]
struct Pending {
    producer: ProducerId,
    /// None once a later offset has taken effect. The partition stays unstable until the transaction ends.
    committed: Option<Committed>,
}

impl Staged {
    pub(super) fn add(&mut self, producer: ProducerId, topic: Name, partition: i32, committed: Committed) {
        let pending = self.0.entry((topic, partition)).or_default();
        pending.retain(|earlier| earlier.producer != producer);
        pending.push(Pending { producer, committed: Some(committed) });
    }

    /// An offset was committed outside a transaction.
    pub(super) fn supersede(&mut self, topic: &Name, partition: i32) {
        let pending = self.0.get_mut(&(topic.clone(), partition));
        pending.into_iter().flatten().for_each(|earlier| earlier.committed = None);
    }

    pub(super) fn remove(&mut self, topic: &Name, partition: i32) {
        self.0.remove(&(topic.clone(), partition));
    }

    pub(super) fn fields(&self, add: &mut impl FnMut(String, String)) {
        for ((topic, partition), all) in &self.0 {
            for Pending { producer, committed } in all {
                let value = committed.as_ref().map_or("superseded".into(), super::fields::offset);
                add(format!("pending offset of {topic}/{partition} from producer {producer}"), value);
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn bytes(&self) -> usize {
        let metadata = |one: &Pending| one.committed.as_ref().map_or(0, |committed| committed.metadata.len());
        let all =
            self.0.iter().flat_map(|((topic, _), all)| all.iter().map(move |one| pending_bytes(topic, metadata(one))));
        tree_bytes::<Entry>(self.0.len().min(1)) + all.sum::<usize>()
    }

    /// The bytes that staging these offsets would add.
    pub(super) fn growth(&self, producer: ProducerId, partitions: &[CommittedPartition]) -> usize {
        let is_new = |one: &&CommittedPartition| {
            let mut all = self.0.get(&(one.topic.clone(), one.partition)).into_iter().flatten();
            all.all(|pending| pending.producer != producer)
        };
        partitions.iter().filter(is_new).map(|one| pending_bytes(&one.topic, one.metadata.len())).sum()
    }

    /// Does an open transaction have an offset for this partition?
    pub(super) fn has(&self, topic: &Name, partition: i32) -> bool {
        self.0.contains_key(&(topic.clone(), partition))
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = (&Name, i32)> {
        self.0.keys().map(|(topic, partition)| (topic, *partition))
    }
}

type Entry = ((Name, i32), Vec<Pending>);

/// A `Vec` has space for at least four elements.
fn pending_bytes(topic: &Name, metadata: usize) -> usize {
    entry_bytes::<Entry>() + 4 * size_of::<Pending>() + buffer_bytes(topic.len()) + buffer_bytes(metadata)
}

impl Group {
    /// True if the group had something staged in that transaction.
    pub(super) fn end_transaction(&mut self, marker: &Marker, planted: Planted) -> bool {
        let takes_effect = marker.is_commit || planted.has(Bug::AbortedOffsetsCount);
        let mut had_offsets = false;
        self.staged.0.retain(|(topic, partition), pending| {
            let Some(index) = pending.iter().position(|one| one.producer == marker.producer) else { return true };
            had_offsets = true;
            if let Some(committed) = pending.remove(index).committed.filter(|_| takes_effect) {
                self.offsets.insert(topic.clone(), *partition, committed);
                pending[..index].iter_mut().for_each(|earlier| earlier.committed = None);
            }
            !pending.is_empty()
        });
        release_if_empty(&mut self.staged.0);
        had_offsets
    }
}

impl Groups {
    /// Stages offsets that take effect when the transaction of `producer` commits.
    pub(super) fn stage(
        &mut self,
        moment: Moment<'_>,
        commit: &OffsetCommit,
        producer: ProducerId,
        epoch: i16,
        out: &mut Outputs,
    ) -> Result<Answer, Refusal> {
        // Clients from before KIP-447 do not name a member: their producers are fenced instead.
        // A classic group takes any negative generation for none, and the other types only -1.
        let has_epochs = |group: &Group| !group.consumers.is_nothing() || group.streams.is_some();
        let has_generation =
            0 <= commit.generation || self.groups.get(&commit.group).is_some_and(has_epochs) && commit.generation != -1;
        let is_named = !commit.member.is_empty() || commit.instance.is_some() || has_generation;
        if is_named {
            match self.check_committer(moment, commit) {
                // The member has the current generation.
                Err(Refusal::RebalanceInProgress) => {}
                checked => checked?,
            }
        }
        let (settings, group) = (&self.settings, self.groups.entry(commit.group.clone()).or_default());
        let results = commit.partitions.iter().map(|requested| {
            let committed = requested.to_committed(settings, moment.clock, None)?;
            let (topic, partition) = (requested.topic.clone(), requested.partition);
            group.staged.add(producer, topic.clone(), partition, committed.clone());
            if settings.planted.has(Bug::StagedOffsetsCount) {
                group.offsets.insert(topic.clone(), partition, committed.clone());
            }
            let record = Record::Offset { group: commit.group.clone(), topic, partition, committed: Some(committed) };
            out.push(Output::Stage { producer, epoch, record });
            Ok(())
        });
        Ok(Answer::Committed(results.collect()))
    }

    /// Commits or discards the offsets that the marker's transaction staged.
    pub(super) fn end_transaction(&mut self, marker: Marker, out: &mut Outputs) {
        let planted = self.settings.planted;
        let ended = |(name, group): (&Name, &mut Group)| group.end_transaction(&marker, planted).then(|| name.clone());
        let groups = self.groups.iter_mut().filter_map(ended).collect();
        out.push(Output::End { marker, groups });
    }
}
