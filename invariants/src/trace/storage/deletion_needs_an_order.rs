//! Acknowledged records that exist on some disk are never deleted without an order.
//!
//! Judged by what an operator reads from the disks before, during and after a procedure, not by what brokers report: a
//! node that has lost its metadata cannot say which records it deletes. Violated if a committed, acknowledged record
//! was on a disk at one inspection and is on none at the next. A directory that was set aside still counts.
//!
//! Legal: the topic was deleted; retention, DeleteRecords or compaction removed the record, or an unclean election gave
//! it up (other invariants judge these); or a fault or the operator destroyed the copy. Claims that allow an unclean
//! election excuse nothing unless there was one.

use evidence::{Entry, Excuse, FoundLog, Harm, OperatorStep, What};
use model::remote::RemoteEvent;
use model::sorted::{SortedMap, SortedSet};
use model::{Event, Offset, PartitionId, Time};

use crate::Clue;
use crate::trace::shadow::Batch;
use crate::trace::world::Partition;
use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct DeletionNeedsAnOrder {
    /// The result of the last inspection, without the logs that were destroyed since.
    found: Vec<FoundLog>,
    /// What was acked at any inspection, even if a leader with a rolled-back disk replaced it in the canonical log.
    acknowledged: SortedMap<PartitionId, Acknowledged>,
    /// The highest log start offset that any replica has had.
    starts: SortedMap<PartitionId, Offset>,
    /// The highest end that the remote log has had, or that DeleteRecords has named.
    deletable: SortedMap<PartitionId, Offset>,
    /// Since the last inspection: from which offset a log was not synced when its power failed, and when.
    unsynced: SortedMap<(PartitionId, NodeId), (Offset, Time)>,
    clue: Option<Clue>,
    judged: u64,
}

#[derive(Clone)]
struct Acknowledged {
    batches: Vec<Batch>,
    unclean_elections: usize,
}

impl Acknowledged {
    fn of(state: &Partition, before: Option<Acknowledged>) -> Acknowledged {
        let unclean_elections = state.elected_uncleanly.len();
        let before = before.filter(|before| before.unclean_elections == unclean_elections);
        let is_replaced = |batch: &Batch| state.canonical.starting_at(batch.base) != Some(batch);
        let replaced = before.into_iter().flat_map(|before| before.batches).filter(is_replaced);
        let committed = state.canonical.overlapping(Offset::ZERO, state.high_watermark);
        let current = committed.filter(|batch| state.vouched.contains(&batch.base)).copied();
        Acknowledged { batches: replaced.chain(current).collect(), unclean_elections }
    }
}

/// True if the topic has a retention that can have deleted records by now.
fn may_have_expired(partition: PartitionId, world: &World) -> bool {
    let has_limit = |name, below: u128| {
        let setting = world.topic_names().get(&partition.topic).and_then(|topic| world.orders.setting(topic, name));
        setting.is_some_and(|(values, _)| values.iter().any(|value| value.parse().is_ok_and(|it: u128| it < below)))
    };
    has_limit("retention.ms", world.now.since(Time::ZERO).as_millis()) || has_limit("retention.bytes", u128::MAX)
}

impl DeletionNeedsAnOrder {
    /// The offset below which a setting or a request may have deleted the records of this replica.
    fn deletable_below(&self, partition: PartitionId, node: NodeId, world: &World) -> Offset {
        let deletable = match may_have_expired(partition, world) {
            true => world.replica(partition, node).map(|replica| replica.end),
            false => self.deletable.get(&partition).copied(),
        };
        deletable.unwrap_or_default()
    }

    /// A running replica writes a new log start offset, and reports it only once that is synced.
    fn unreported_start(&self, log: &FoundLog, world: &World) -> Option<Offset> {
        let node = world.known_node(&log.node)?;
        world.replica(log.partition, node).and_then(|replica| replica.leading.or(replica.following))?;
        let (first, ..) = log.ranges.as_ref()?.first()?;
        Some(self.deletable_below(log.partition, node, world).min(*first))
    }

    fn inspected(&mut self, logs: &[FoundLog], world: &World) -> Result<(), String> {
        let partitions: SortedSet<PartitionId> = logs.iter().chain(&self.found).map(|log| log.partition).collect();
        for id in partitions {
            let before = self.acknowledged.remove(&id);
            self.acknowledged.extend(world.partition(id).map(|state| (id, Acknowledged::of(state, before))));
        }
        let unsynced = std::mem::take(&mut self.unsynced);
        for earlier in std::mem::replace(&mut self.found, logs.to_vec()) {
            let partition = earlier.partition;
            let now: Vec<&FoundLog> = logs.iter().filter(|log| log.partition == partition).collect();
            let Some(acknowledged) = self.acknowledged.get(&partition) else { continue };
            if world.is_removed(partition.topic) || now.iter().any(|log| log.ranges.is_none()) {
                continue;
            }
            self.judged += 1;
            let moving = now.iter().filter_map(|log| self.unreported_start(log, world));
            let start = moving.chain(self.starts.get(&partition).copied()).max().unwrap_or_default();
            // Another invariant checks the object store.
            let start = world.remote_log(partition).map_or(start, |remote| start.max(remote.end));
            let compacted = world.compacted_away(partition);
            let must_exist = |batch: &&Batch| {
                let is_compacted = compacted.iter().any(|&(from, to)| from < batch.end && batch.base < to);
                start <= batch.base && !is_compacted && batch.is_in(&earlier)
            };
            let mut required = acknowledged.batches.iter().filter(must_exist);
            let is_excused = |batch: &Batch| {
                let node = world.known_node(&earlier.node);
                let unsynced =
                    node.and_then(|node| unsynced.get(&(partition, node))).filter(|(from, _)| *from < batch.end);
                let given_up = || {
                    world
                        .losses(partition)
                        .find(|loss| loss.excuse == Excuse::NotSynced && loss.batches.contains(&batch.crc))
                };
                let since = unsynced.map(|(_, at)| *at).or_else(|| Some(given_up()?.at));
                world.excuses_since(Excuse::NotSynced, node, Some(partition), since)
            };
            if let Some(lost) = required.find(|batch| !now.iter().any(|log| batch.is_in(log)) && !is_excused(batch)) {
                let key = evidence::Key(world.words(partition).into());
                self.clue = Some(Clue::Lost { key, offset: lost.base, node: Some(earlier.node.clone()) });
                return Err(format!(
                    "{}: the acknowledged batch {lost} was on the disk of {} and is on no disk now; no deletion was \
                     requested",
                    world.words(partition),
                    earlier.node
                ));
            }
        }
        Ok(())
    }
}

impl Invariant for DeletionNeedsAnOrder {
    fn name(&self) -> &'static str {
        "acknowledged records are never deleted without an order"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::Operator(OperatorStep::DisksInspected { logs }) => return self.inspected(logs, before),
            What::PowerLost if !before.flush_on_commit => {
                for id in before.partitions() {
                    if let Some(replica) = before.replica(id, node) {
                        self.unsynced.entry((id, node)).or_insert((replica.on_disk.unwrap_or_default(), entry.time));
                    }
                }
            }
            What::DiskHurt { harm: Harm::Wiped, .. } => self.found.retain(|log| log.node != entry.node),
            What::DiskHurt { file, .. } => {
                let partition = before.partition_of(file);
                self.found.retain(|log| log.node != entry.node || Some(log.partition) != partition);
            }
            What::Witnessed(Event::LogStartAdvanced { partition, to, .. }) => {
                let start = self.starts.entry(*partition).or_default();
                *start = (*start).max(*to);
            }
            What::Witnessed(Event::DeletionAsked { partition, below }) => {
                let deletable = self.deletable.entry(*partition).or_default();
                *deletable = (*deletable).max(*below);
            }
            // A log that fails or crashes while it deletes records does not report its new start.
            What::Witnessed(Event::Recovered { partition, log_start, .. }) => {
                let deletable = self.deletable_below(*partition, node, before);
                let start = self.starts.entry(*partition).or_default();
                *start = (*start).max(deletable.min(*log_start));
            }
            // A replica that lacks uploaded records continues after them. They may be deleted from the store later.
            What::Witnessed(Event::LogBegunAnew { partition, to }) => {
                let deletable = self.deletable.get(partition).copied().unwrap_or_default();
                let start = self.starts.entry(*partition).or_default();
                *start = (*start).max(deletable.min(*to));
            }
            What::Note { .. } => {
                if let Some(RemoteEvent::Applied { partition, log }) = before.remote_event()
                    && log.is_enabled
                {
                    let deletable = self.deletable.entry(partition).or_default();
                    *deletable = (*deletable).max(log.end);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn clue(&self) -> Option<Clue> {
        self.clue.clone()
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
