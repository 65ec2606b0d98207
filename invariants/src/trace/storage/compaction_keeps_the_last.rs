//! Compaction removes only what it may, and keeps the last value of each key.
//!
//! Violated if compaction removes (a) an uncommitted record, or one outside the committed log; (b) the last committed
//! record of a key; (c) a key's final tombstone less than `delete.retention.ms` after a compaction first kept it, by
//! the compacting nodes' wall clocks; or if (d) it keeps a record at an offset that it never had. Once one node has
//! legally removed a record, others may at any time. Records with untraced keys are not checked.
//!
//! Aborted records may go at any time, and neither they nor those of an open transaction supersede anything. A marker
//! must stay (e) while a record of its transaction is left, (f) for as long as a tombstone, and (g) until every replica
//! that has a batch of its transaction has the marker too.
//!
//! Leaders of different epochs may write different records at one offset. The one that counts is in the committed log,
//! and need not be the later one: a leader can be replaced before it replicates anything. After an unclean election
//! more than one may have been committed, so records at or before such an offset prove nothing.

use std::ops::Range;

use evidence::{Entry, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, KeySent, LeaderEpoch, Offset, PartitionId, ProducerId, Timestamp};

use super::compacted_transactions::{Outcome, Transactions};
use crate::Clue;
use crate::trace::shadow::Shadow;
use crate::trace::world::Visibility;
use crate::trace::{Invariant, NodeId, World};

pub(crate) const NAME: &str = "compaction keeps the last value of each key";

#[derive(Clone, Default)]
pub(crate) struct CompactionKeepsTheLast {
    logs: SortedMap<PartitionId, Keys>,
    /// The batches in the file that each node's cleaner is writing.
    pending: SortedMap<(PartitionId, NodeId), Vec<Kept>>,
    clue: Option<Clue>,
    judged: u64,
}

/// A batch that was compacted.
#[derive(Clone)]
struct Kept {
    base: Offset,
    end: Offset,
    offsets: Vec<Offset>,
}

/// The keys of one partition's records.
#[derive(Clone, Default)]
struct Keys {
    /// By offset, then epoch.
    records: Vec<Record>,
    /// By key: each record's offset, epoch and batch base offset.
    places: SortedMap<u64, Vec<(Offset, LeaderEpoch, Offset)>>,
    /// Offsets written by leaders of different epochs.
    disputed: SortedSet<Offset>,
    compactions: Vec<Compaction>,
    transactions: Transactions,
    /// Markers that some node has legally removed.
    removed_markers: SortedSet<Offset>,
}

/// A record, as reported by the leader of `epoch`.
#[derive(Clone)]
struct Record {
    offset: Offset,
    /// The base offset of its batch.
    base: Offset,
    epoch: LeaderEpoch,
    key: KeySent,
    /// Some node has legally removed it.
    is_gone: bool,
}

#[derive(Clone)]
struct Compaction {
    from: Offset,
    to: Offset,
    now: Timestamp,
    delete_retention_ms: i64,
}

/// The committed log of one partition.
struct Committed<'a> {
    log: Option<&'a Shadow>,
    high_watermark: Offset,
}

impl Committed<'_> {
    fn of(partition: PartitionId, world: &World) -> Committed<'_> {
        let state = world.partition(partition);
        Committed { log: state.map(|state| &state.canonical), high_watermark: world.high_watermark(partition) }
    }

    /// False if the record at `offset` is known to be from another epoch.
    fn may_hold(&self, offset: Offset, epoch: LeaderEpoch) -> bool {
        self.log.and_then(|log| log.holding(offset)).is_none_or(|batch| batch.epoch == epoch)
    }

    fn holds(&self, offset: Offset, epoch: LeaderEpoch) -> bool {
        offset < self.high_watermark && self.may_hold(offset, epoch)
    }
}

impl Keys {
    /// The leader of `epoch` wrote a record with this key at `offset`, in the batch that begins at `base`.
    fn note_key(&mut self, base: Offset, offset: Offset, epoch: LeaderEpoch, key: KeySent) {
        let first = self.first_from(offset);
        let rivals = &self.records[first..self.first_from(offset.plus(1))];
        if rivals.iter().any(|rival| rival.epoch != epoch) {
            self.disputed.insert(offset);
        }
        let place = (offset, epoch, base);
        let record = Record { offset, base, epoch, key, is_gone: false };
        match rivals.binary_search_by_key(&epoch, |rival| rival.epoch) {
            Ok(at) => {
                let replaced = std::mem::replace(&mut self.records[first + at], record);
                self.places.entry(replaced.key.key).or_default().retain(|other| (other.0, other.1) != (offset, epoch));
            }
            Err(at) => self.records.insert(first + at, record),
        }
        let places = self.places.entry(key.key).or_default();
        places.insert(places.partition_point(|other| *other < place), place);
    }

    /// The index of the first record at or after `offset`; nearly always the end.
    fn first_from(&self, offset: Offset) -> usize {
        match self.records.last() {
            Some(last) if offset <= last.offset => self.records.partition_point(|record| record.offset < offset),
            _ => self.records.len(),
        }
    }

    /// Why this record must still exist at `now`, if it must.
    fn must_stay(&self, record: &Record, now: Timestamp, committed: &Committed<'_>) -> Option<&'static str> {
        let Record { offset, base, epoch, key: record, .. } = *record;
        if committed.high_watermark <= offset {
            return Some("which is not committed");
        }
        let outcome = |base, epoch| self.transactions.outcome(base, epoch, |at, epoch| committed.holds(at, epoch));
        match outcome(base, epoch) {
            Outcome::Aborted => return None,
            Outcome::Open => return Some("whose transaction is open"),
            Outcome::Counts => {}
        }
        let of_key = &self.places[&record.key];
        let later = of_key[of_key.partition_point(|(other, ..)| *other <= offset)..].iter();
        let mut later = later.take_while(|(next, ..)| *next < committed.high_watermark);
        let counts = |next, epoch, base| committed.may_hold(next, epoch) && outcome(base, epoch) == Outcome::Counts;
        if later.any(|&(next, epoch, base)| counts(next, epoch, base)) {
            return None;
        }
        if !record.is_tombstone {
            return Some("which is the latest for its key");
        }
        (!self.is_past_horizon(offset, now)).then_some("which is a tombstone younger than delete.retention.ms")
    }

    /// True if a later leader had another `cleanup.policy`, and so traced no keys of its records.
    fn has_untraced_after(&self, offset: Offset, partition: PartitionId, node: NodeId, world: &World) -> bool {
        let Some(replica) = world.replica(partition, node) else { return false };
        let traced: SortedSet<LeaderEpoch> = self.records.iter().map(|record| record.epoch).collect();
        replica.log.overlapping(offset, world.high_watermark(partition)).any(|batch| {
            !traced.contains(&batch.epoch)
                && replica.leading != Some(batch.epoch)
                && !batch.is_compacted()
                && replica.transactions.visibility(batch.base, replica.end) == Some(Visibility::Visible)
        })
    }

    /// True if an unclean election may have taken what allowed this record's removal: its marker, or a later record.
    fn depends_on_lost_records(&self, record: &Record, committed: &Committed<'_>) -> bool {
        let later = record.offset.plus(1)..committed.high_watermark;
        self.disputed.range(record.offset..).next().is_some()
            || self.transactions.writer(record.base, record.epoch).is_some()
            || self.places[&record.key.key].iter().any(|(offset, ..)| later.contains(offset))
    }

    /// True if a compaction passed this offset at least `delete.retention.ms` before `now`.
    fn is_past_horizon(&self, offset: Offset, now: Timestamp) -> bool {
        let mut passed =
            self.compactions.iter().filter(|compaction| compaction.from <= offset && offset < compaction.to);
        passed.any(|first| first.now.0.saturating_add(first.delete_retention_ms) <= now.0)
    }

    /// Checks the removal of the markers that an empty batch replaces, in a log that starts at `start`.
    fn remove_markers(
        &mut self,
        batch: &Kept,
        start: Offset,
        now: Timestamp,
        committed: &Committed<'_>,
    ) -> Result<(), (Range<Offset>, String)> {
        let ended = self.transactions.ended_in(batch.base..batch.end, |at, epoch| committed.holds(at, epoch));
        for (producer, offsets) in ended {
            let marker = offsets.end;
            if !self.removed_markers.insert(marker) {
                continue;
            }
            let is_left = |record: &&Record| {
                let is_own = self.transactions.writer(record.base, record.epoch) == Some(producer);
                is_own && !record.is_gone && committed.may_hold(record.offset, record.epoch)
            };
            let records = &self.records[self.first_from(offsets.start.max(start).min(marker))..self.first_from(marker)];
            if let Some(record) = records.iter().find(is_left) {
                return Err((offsets, format!("but its transaction still has a record at offset {}", record.offset)));
            }
            if !self.is_past_horizon(marker, now) {
                return Err((offsets, "before delete.retention.ms has passed".into()));
            }
        }
        Ok(())
    }
}

impl CompactionKeepsTheLast {
    /// The removed marker that should have ended the transaction which this replica has open below `offset`.
    fn missed_marker(
        &self,
        partition: PartitionId,
        node: NodeId,
        producer: ProducerId,
        offset: Offset,
        world: &World,
    ) -> Option<Offset> {
        let keys = self.logs.get(&partition).filter(|keys| !keys.removed_markers.is_empty())?;
        let replica = world.replica(partition, node).filter(|replica| !replica.is_hurt)?;
        let last = replica.transactions.last(producer, offset).filter(|last| !last.is_marker())?;
        let committed = Committed::of(partition, world);
        let (marker, _) =
            keys.transactions.next_marker(producer, last.offset, |at, epoch| committed.holds(at, epoch))?;
        let is_missed = marker < offset && keys.removed_markers.contains(&marker) && replica.start <= last.offset;
        (is_missed
            && replica.transactions.summary().is_some()
            && !world.excuses_loss_after(node, partition, last.offset))
        .then_some(marker)
    }

    fn judge(
        &mut self,
        partition: PartitionId,
        compaction: Compaction,
        node: NodeId,
        world: &World,
    ) -> Result<(), String> {
        self.judged += 1;
        let committed = Committed::of(partition, world);
        let high_watermark = committed.high_watermark;
        let name = world.name(node);
        let (from, to, now) = (compaction.from, compaction.to, compaction.now);
        if high_watermark < to && world.excuses_loss_after(node, partition, to) {
            self.pending.remove(&(partition, node));
            return Ok(());
        }
        if high_watermark < to {
            return Err(format!(
                "{partition}: {name} compacts {from}..{to}, but the high watermark is {high_watermark}"
            ));
        }
        let start = world.replica(partition, node).map_or(Offset::ZERO, |replica| replica.start);
        let keys = self.logs.entry(partition).or_default();
        for batch in self.pending.remove(&(partition, node)).unwrap_or_default() {
            if batch.offsets.is_empty()
                && let Err((transaction, why)) = keys.remove_markers(&batch, start, now, &committed)
                && !world.excuses_loss_after(node, partition, transaction.start)
            {
                let marker = transaction.end;
                return Err(format!("{partition}: compaction on {name} removes the marker at offset {marker}, {why}"));
            }
            let mut kept = batch.offsets;
            kept.sort_unstable();
            if let Some(strange) = kept.iter().find(|&&offset| offset < batch.base || batch.end <= offset) {
                return Err(format!(
                    "{partition}: compaction on {name} keeps a record at offset {strange}, outside its batch"
                ));
            }
            for at in keys.first_from(batch.base)..keys.first_from(batch.end) {
                let record = &keys.records[at];
                let offset = record.offset;
                if record.is_gone || kept.binary_search(&offset).is_ok() {
                    continue;
                }
                if !committed.may_hold(offset, record.epoch) {
                    continue;
                }
                if let Some(why) = keys.must_stay(record, now, &committed)
                    && !world.excuses_missing(node, partition, offset..offset.plus(1))
                    && !(offset < high_watermark && keys.has_untraced_after(offset, partition, node, world))
                    && !(keys.depends_on_lost_records(record, &committed)
                        && world.excuses_loss_after(node, partition, offset))
                {
                    return Err(format!(
                        "{partition}: compaction on {name} removes the record at offset {offset}, {why}"
                    ));
                }
                keys.records[at].is_gone = true;
            }
        }
        keys.compactions.push(compaction);
        Ok(())
    }
}

/// None for a follower, which only copies.
fn leader_epoch(world: &World, partition: PartitionId, node: NodeId) -> Option<LeaderEpoch> {
    world.replica(partition, node)?.leading
}

impl Invariant for CompactionKeepsTheLast {
    fn name(&self) -> &'static str {
        NAME
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::Witnessed(Event::KeysWritten { partition, epoch, base, keys }) => {
                let known = self.logs.entry(*partition).or_default();
                for (delta, key) in (0..).zip(keys) {
                    known.note_key(*base, base.plus(delta), *epoch, *key);
                }
                Ok(())
            }
            &What::Witnessed(Event::TransactionAppended { partition, producer, base, .. }) => {
                if let Some(epoch) = leader_epoch(before, partition, node) {
                    self.logs.entry(partition).or_default().transactions.note_batch(producer, base, epoch);
                }
                Ok(())
            }
            &What::Witnessed(Event::TransactionMarked { partition, producer, is_commit, offset, .. }) => {
                if let Some(epoch) = leader_epoch(before, partition, node) {
                    let known = self.logs.entry(partition).or_default();
                    known.transactions.note_marker(producer, offset, epoch, is_commit);
                }
                let missed = self.missed_marker(partition, node, producer, offset, before);
                self.clue = missed.map(|offset| Clue::CompactedAway { partition, offset });
                match missed {
                    Some(missed) => Err(format!(
                        "{partition}: {} has a transaction of producer {producer} without its marker at offset \
                         {missed}, and ends it with the marker at offset {offset}",
                        before.name(node)
                    )),
                    None => Ok(()),
                }
            }
            What::Witnessed(Event::BatchCompacted { partition, base, end, kept, .. }) => {
                let batch = Kept { base: *base, end: *end, offsets: kept.clone() };
                self.pending.entry((*partition, node)).or_default().push(batch);
                Ok(())
            }
            What::Witnessed(Event::Compacted { partition, from, to, now, delete_retention_ms }) => {
                // Ignore batches written to an abandoned or different file.
                if let Some(pending) = self.pending.get_mut(&(*partition, node)) {
                    pending.retain(|batch| *from <= batch.base && batch.end <= *to);
                }
                let (from, to, now, delete_retention_ms) = (*from, *to, *now, *delete_retention_ms);
                self.judge(*partition, Compaction { from, to, now, delete_retention_ms }, node, before)
            }
            What::NodeStarted | What::NodeCrashed | What::NodeStopped { .. } | What::PowerLost => {
                self.pending.retain(|(_, owner), _| *owner != node);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn clue(&self) -> Option<Clue> {
        self.clue.clone()
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
