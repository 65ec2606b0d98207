//! Creates, resets and deletes the state of a group's partitions.

use std::collections::{BTreeMap, BTreeSet};

use model::sorted::SortedMap;
use model::{Offset, PartitionId, Timestamp, TopicId};

use super::{ChangeKind, Logged, ShareRecord, ShareResponse, StateChange, Step};
use crate::group::{Answer, Name, Output, Refusal};
use crate::replica::Ticket;

type StartOffsets = SortedMap<PartitionId, Option<Offset>>;

impl Step<'_> {
    /// Creates state for the partitions of these topics that have none.
    pub(super) fn initialize(&mut self, names: &BTreeSet<Name>) {
        let (topics, mut missing) = (&self.logged().topics, StartOffsets::new());
        if topics.pending.is_some() {
            return;
        }
        for topic in names.iter().filter_map(|name| self.moment.cluster.topic_by_name(name)) {
            let known = topics.initialized.get(&topic.id);
            if known.map_or(0, BTreeSet::len) < topic.partitions.len() {
                let new = (0..).take(topic.partitions.len()).filter(|one| known.is_none_or(|all| !all.contains(one)));
                missing.extend(new.map(|index| (PartitionId { topic: topic.id, index }, None)));
            }
        }
        if !missing.is_empty() {
            self.begin_change(ChangeKind::Initialize, missing);
        }
    }

    pub(super) fn drop_deleted_topics(&mut self) {
        let (logged, cluster) = (self.logged(), self.moment.cluster);
        if logged.topics.pending.is_some() || cluster.end < logged.topics.metadata_end {
            return;
        }
        let deleted = logged.partitions_of(|topic| !cluster.topics.contains_key(topic));
        if !deleted.is_empty() {
            self.begin_change(ChangeKind::Delete, deleted);
            self.bump_epoch();
        }
    }

    pub(super) fn reset_offsets(
        &mut self,
        ticket: Ticket,
        offsets: BTreeMap<PartitionId, Offset>,
    ) -> Result<Option<Answer>, Refusal> {
        let exists = self.existing().ok().map(Logged::check_idle).transpose()?.is_some();
        if offsets.is_empty() {
            return Ok(Some(Answer::Done));
        }
        if !exists {
            self.append(ShareRecord::Epoch(Some(0)));
        }
        self.group().waiting = Some((ticket, Answer::Done));
        self.begin_change(ChangeKind::Initialize, offsets.into_iter().map(|(id, start)| (id, Some(start))).collect());
        Ok(None)
    }

    pub(super) fn delete_offsets(
        &mut self,
        ticket: Ticket,
        topics: &BTreeSet<TopicId>,
    ) -> Result<Option<Answer>, Refusal> {
        let partitions = self.existing()?.check_idle()?.partitions_of(|topic| topics.contains(topic));
        let deleted = partitions.keys().map(|partition| partition.topic).collect();
        self.group().waiting = Some((ticket, Answer::Share(ShareResponse::OffsetsDeleted(deleted))));
        self.begin_change(ChangeKind::Delete, partitions);
        Ok(None)
    }

    pub(super) fn delete_group(&mut self, ticket: Ticket) -> Result<Option<Answer>, Refusal> {
        let partitions = self.existing()?.check_idle()?.partitions_of(|_| true);
        self.group().waiting = Some((ticket, Answer::Done));
        self.begin_change(ChangeKind::DeleteGroup, partitions);
        Ok(None)
    }

    /// The partitions cannot be assigned until the change is complete.
    fn begin_change(&mut self, kind: ChangeKind, partitions: StartOffsets) {
        let (mut topics, cluster) = (self.logged().topics.clone(), self.moment.cluster);
        for PartitionId { topic, index } in partitions.keys() {
            topics.initialized.entry(*topic).or_default().remove(index);
            let name = || cluster.topics.get(topic).map_or("", |topic| &topic.name).into();
            topics.names.entry(*topic).or_insert_with(name);
        }
        topics.initialized.retain(|_, partitions| !partitions.is_empty());
        let state_epoch = self.all.state_epoch.saturating_add(1).max(state_epoch_min(self.moment.clock));
        topics.pending = Some(StateChange { kind, state_epoch, partitions: partitions.into() });
        topics.metadata_end = topics.metadata_end.max(cluster.end);
        self.append(ShareRecord::StateEpoch(state_epoch));
        self.append(ShareRecord::Topics(Some(topics)));
        self.perform_pending();
    }

    pub(super) fn perform_pending(&mut self) {
        if let Some(change) = self.logged().topics.pending.clone() {
            self.out.push(Output::ChangeShareState { group: self.name.clone(), change });
        }
    }

    pub(super) fn complete_pending(&mut self) {
        let (mut topics, waiting) = (self.logged().topics.clone(), self.group().waiting.take());
        let Some(StateChange { kind, partitions, .. }) = topics.pending.take() else { return };
        if kind == ChangeKind::DeleteGroup {
            self.append(ShareRecord::Epoch(None));
            self.append(ShareRecord::Topics(None));
        } else {
            for partition in partitions.keys().filter(|_| kind == ChangeKind::Initialize) {
                topics.initialized.entry(partition.topic).or_default().insert(partition.index);
            }
            topics.names.retain(|topic, _| topics.initialized.contains_key(topic));
            if kind == ChangeKind::Initialize && !self.logged().members.is_empty() {
                self.bump_epoch();
            }
            self.append(ShareRecord::Topics(Some(topics)));
        }
        if let Some((ticket, answer)) = waiting {
            self.out.push(Output::Reply { ticket, answer: Ok(answer), of: Some(self.name.clone()) });
        }
    }
}

impl Logged {
    fn check_idle(&self) -> Result<&Logged, Refusal> {
        if !self.members.is_empty() {
            return Err(Refusal::NonEmptyGroup);
        }
        if self.topics.pending.is_some() { Err(Refusal::ShareStateChanging) } else { Ok(self) }
    }

    fn partitions_of(&self, is_chosen: impl Fn(&TopicId) -> bool) -> StartOffsets {
        let chosen = self.topics.initialized.iter().filter(|(topic, _)| is_chosen(topic));
        chosen.flat_map(|(&topic, all)| all.iter().map(move |&index| (PartitionId { topic, index }, None))).collect()
    }
}

/// The seconds since 2020, so that state epochs rise even if `__consumer_offsets` has lost its count. The upper bound
/// keeps a wrong clock from using them up.
fn state_epoch_min(clock: Timestamp) -> i32 {
    (clock.0 / 1_000 - 1_577_836_800).clamp(0, 1 << 30) as i32
}
