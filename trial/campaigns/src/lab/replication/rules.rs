//! What a replica may do to its log, its high watermark and the producer, and what it must have done in the end.
//!
//! The rules look at the logs of the in-sync replicas, and never at a message. They fail a run as soon as the election
//! of one of those replicas would lose a committed record, whether or not the plan has that election.

use reports::internal::LabChange;

use super::broker::{BrokerId, Record};
use super::cluster::{BROKERS, Cluster, Input};
use crate::lab::story::{PRODUCER, seconds};

/// Without faults, something must change within this time until all is committed.
const STANDSTILL_MS_MAX: u64 = 3_000;
/// Enough to truncate and to fetch every record of a run, one in each tick.
const RECOVERY_MS_MAX: u64 = 60_000;

/// What has become of a record.
#[derive(Default)]
pub(super) struct Fate {
    /// Where it was first appended.
    offset: Option<usize>,
    /// It was acknowledged, or below a high watermark.
    is_committed: bool,
}

impl Cluster {
    pub(super) fn append(&mut self, id: BrokerId, record: Record) {
        let (offset, name) = (self.node(id).log.len(), record.name());
        self.node_mut(id).log.push(record);
        let change = LabChange::Appended { record: record.number, offset, epoch: record.epoch };
        self.note_change(id, change, format!("broker {id} appends {name} at offset {offset}"));
        self.story.draw(id, LabChange::Synced { end: offset + 1 });
        let first = *self.fates[record.number].offset.get_or_insert(offset);
        if first != offset {
            let sentence = format!("broker {id} appends {name} at offset {offset}, but its offset is {first}");
            self.story.fail("offset", id, Some(record.number), sentence);
        }
    }

    pub(super) fn truncate(&mut self, id: BrokerId, end: usize) {
        let node = self.node_mut(id);
        if node.log.len() <= end {
            return;
        }
        let removed = node.log.split_off(end);
        node.high_watermark = node.high_watermark.min(end);
        let names = removed.iter().map(Record::name).collect::<Vec<_>>().join(", ");
        self.note_change(id, LabChange::Truncated { end }, format!("broker {id} truncates to {end}, removing {names}"));
        let committed = removed.iter().find(|record| self.fates[record.number].is_committed);
        if let Some(record) = committed.filter(|_| self.leadership.in_sync.contains(&id)) {
            let name = record.name();
            let sentence =
                format!("broker {id} removes the committed record {name}, although it is an in-sync replica");
            self.story.fail("truncation", id, Some(record.number), sentence);
        }
    }

    pub(super) fn acknowledge(&mut self, id: BrokerId, record: Record) {
        let (name, offset) = (record.name(), self.fates[record.number].offset);
        let was_owed = self.node_mut(id).owed.extract_if(.., |owed| *owed == record).count() != 0;
        if let Some(offset) = offset.filter(|_| was_owed) {
            let change = LabChange::Acknowledged { record: record.number, offset };
            self.note_change(PRODUCER, change, format!("broker {id} acknowledges {name}"));
        }
        if let Some(lacking) = self.commit(record) {
            let sentence = format!("broker {id} acknowledges {name}, which the in-sync broker {lacking} does not have");
            self.story.fail("acknowledgement", id, Some(record.number), sentence);
        }
    }

    /// After a call, so that a replica may set its high watermark before or after it appends.
    pub(super) fn check_high_watermark(&mut self, id: BrokerId, before: usize, input: Input) {
        let node = self.node(id);
        let (offset, end, is_leader) = (node.high_watermark, node.log.len(), node.view.leader == id);
        let moves = || format!("broker {id} moves its high watermark from {before} to {offset}");
        if offset != before {
            self.note_change(id, LabChange::HighWatermark(offset), moves());
        }
        if !self.stage.has_commits {
            return;
        }
        if end < offset {
            self.story.fail("beyond", id, None, format!("{}, but its log ends at {end}", moves()));
        } else if offset < before && is_leader && !matches!(input, Input::Election) {
            self.story.fail("back", id, None, format!("{}, but a leader's must never go back", moves()));
        }
        for index in 0..offset.min(end) {
            let record = self.node(id).log[index];
            if let Some(lacking) = self.commit(record) {
                let name = record.name();
                let sentence = format!(
                    "broker {id} has {name} below its high watermark, but the in-sync broker {lacking} does not have it"
                );
                return self.story.fail("high watermark", id, Some(record.number), sentence);
            }
        }
    }

    /// Returns an in-sync replica that lacks the record, if there is one.
    fn commit(&mut self, record: Record) -> Option<BrokerId> {
        let fate = &mut self.fates[record.number];
        if !self.stage.has_commits || std::mem::replace(&mut fate.is_committed, true) {
            return None;
        }
        self.leadership.in_sync.iter().copied().find(|id| !self.node(*id).log.contains(&record))
    }

    /// Is called in each step after the faults have ended.
    pub(super) fn check_progress(&mut self, calm_ms: u64) {
        let now_ms = self.story.now_ms;
        let Some((rule, id, record, sentence)) = self.unfinished() else {
            self.story.is_complete = true;
            return;
        };
        if self.changed_ms.max(calm_ms) + STANDSTILL_MS_MAX <= now_ms || calm_ms + RECOVERY_MS_MAX <= now_ms {
            let sentence = format!("{sentence}, after {} without faults", seconds(now_ms - calm_ms));
            self.story.fail(rule, id, record.map(|record| record.number), sentence);
        }
    }

    /// The rule, the broker, the record and the sentence.
    fn unfinished(&self) -> Option<(&'static str, BrokerId, Option<Record>, String)> {
        let leader = self.leadership.leader;
        let (log, owed) = (&self.node(leader).log, &self.node(leader).owed);
        if let Some(record) = owed.iter().find(|record| !log.contains(record)) {
            let sentence = format!("the leader, broker {leader}, does not have {} in its log", record.name());
            return Some(("not appended", leader, Some(*record), sentence));
        }
        let running = || [leader].into_iter().chain(BROKERS).filter(|id| self.node(*id).is_up);
        if let Some(id) = running().find(|id| self.node(*id).log != *log) {
            let own = &self.node(id).log;
            let offset = own.iter().zip(log).take_while(|(own, theirs)| own == theirs).count();
            let [own_name, name] = [own, log].map(|log| log.get(offset).map_or("nothing".into(), Record::name));
            let sentence =
                format!("broker {id} has {own_name} at offset {offset}, where its leader, broker {leader}, has {name}");
            return Some(("not copied", id, own.get(offset).or(log.get(offset)).copied(), sentence));
        }
        let behind = running().find(|id| self.node(*id).high_watermark < log.len());
        match (behind, owed.first()) {
            _ if !self.stage.has_commits => None,
            (Some(id), _) => {
                let (offset, end) = (self.node(id).high_watermark, log.len());
                let sentence =
                    format!("the logs in sync end at {end}, but the high watermark of broker {id} is {offset}");
                Some(("not committed", id, log.get(offset).copied(), sentence))
            }
            (None, Some(record)) => {
                let sentence = format!("{} is committed, but broker {leader} has not acknowledged it", record.name());
                Some(("not acknowledged", leader, Some(*record), sentence))
            }
            (None, None) => None,
        }
    }

    fn note_change(&mut self, node: usize, change: LabChange, text: String) {
        (self.changes, self.changed_ms) = (self.changes + 1, self.story.now_ms);
        self.story.note(node, change, text);
    }
}
