//! From a wrong log to the write, sync or truncation behind it.

use std::ops::Range;

use evidence::audit::Audit;
use evidence::{Entry, Key, NodeName, What};
use model::Event::{self, Acked, Appended, Recovered, Synced, Truncated};
use model::{Offset, PartitionId, Time};

use super::{Tracer, find, on, symptom};

impl<'a> Tracer<'a> {
    pub(super) fn recovery(&mut self, entry: &'a Entry, id: PartitionId, log: Range<Offset>) -> Option<()> {
        let past = self.before(entry.index);
        let earlier = || on(&entry.node, past).rev();
        let unsynced = on(&entry.node, past).find_map(|entry| match Audit::of(&entry.what)? {
            Audit::NotDurable { partition, .. } if partition == id => Some(entry),
            _ => None,
        });
        if let Some(audit) = unsynced {
            self.link(audit, "the log counts as synced from here on, and is not");
            let before = on(&entry.node, past).rev().skip_while(|later| audit.time <= later.time);
            let mut writes = before.filter(|earlier| {
                matches!(
                    earlier.what,
                    What::Witnessed(Appended { partition, .. } | Synced { partition, .. }) if partition == id
                )
            });
            return self.link(writes.next()?, "the last write or sync of this log before that");
        }
        let synced_ends = earlier().filter_map(|entry| match entry.what {
            What::Witnessed(
                Synced { partition, end }
                | Truncated { partition, to: end, .. }
                | Recovered { partition, log_end: end, .. },
            ) if partition == id => Some((entry, end)),
            _ => None,
        });
        if let Some((sync, _)) = synced_ends.take_while(|(_, end)| log.end < *end).last() {
            return self
                .link(sync, format!("offset {}, the first that is missing, counts as synced from here on", log.end));
        }
        let moved =
            find!(earlier(), Event::LogStartAdvanced { partition, to, .. } if partition == id && log.start < to)?;
        self.link(moved, "the recovered log has forgotten this")
    }

    pub(super) fn damage(&mut self, entry: &'a Entry, id: PartitionId) -> Option<()> {
        let mut earlier =
            on(&entry.node, self.before(entry.index)).rev().skip_while(|later| later.what != What::PowerLost);
        let replaced = earlier.find(|earlier| match earlier.what {
            What::Witnessed(Event::Compacted { partition, .. } | Truncated { partition, .. }) => partition == id,
            What::Witnessed(Event::SnapshotTaken { .. } | Event::SnapshotInstalled { .. }) => {
                id == PartitionId::METADATA
            }
            _ => false,
        })?;
        self.link(replaced, "the last time before the power loss that the log's files are replaced")
    }

    pub(super) fn shortened(&mut self, entry: &'a Entry, id: PartitionId) -> Option<()> {
        let cut = self.in_process(entry).find(|earlier| match earlier.what {
            What::Witnessed(Truncated { partition, .. } | Event::LogBegunAnew { partition, .. }) => partition == id,
            What::Witnessed(Event::SnapshotInstalled { .. }) => id == PartitionId::METADATA,
            _ => false,
        })?;
        self.link(cut, "the log's tail should be gone from here on")
    }

    pub(super) fn truncation(&mut self, entry: &Entry, id: PartitionId, to: Offset) -> Option<()> {
        let leader =
            find!(self.before(entry.index).iter().rev(), Event::BecameLeader { partition, .. } if partition == id);
        let leader = find!(leader.into_iter(), Event::BecameLeader { log_end, .. } if log_end <= to)?;
        // The leader has those that were written after its election.
        leaders_append(self.before(entry.index), id, to).filter(|written| written.index < leader.index)?;
        self.link(leader, "the leader lacks those records")
    }

    pub(super) fn compaction(&mut self, entry: &'a Entry, id: PartitionId) -> Option<()> {
        let ended = What::Witnessed(Event::CompactionEnded { partition: id });
        let same: Vec<&Entry> = self.in_process(entry).take_while(|earlier| earlier.what != ended).collect();
        let first = find!(same.into_iter().rev(), Event::BatchCompacted { partition, .. } if partition == id)?;
        self.link(first, "that compaction begins")
    }

    pub(super) fn compacted_away(&mut self, id: PartitionId, offset: Offset) -> Option<()> {
        let removal = self.entries.iter().find(|entry| match &entry.what {
            What::Witnessed(Event::BatchCompacted { partition, base, end, kept, .. }) => {
                *partition == id && (*base..*end).contains(&offset) && !kept.contains(&offset)
            }
            _ => false,
        })?;
        self.link(removal, format!("offset {offset} is removed"));
        self.compaction(removal, id)
    }

    pub(super) fn producer_state(&mut self, entry: &'a Entry, id: PartitionId) -> Option<()> {
        let change = find!(
            self.in_process(entry),
            Appended { partition, .. } | Truncated { partition, .. } | Recovered { partition, .. } if partition == id
        )?;
        self.link(change, "the last change of the log, which the producer state must follow")
    }

    pub(super) fn record(&mut self, key: &Key, offset: Offset, seen: Time) -> Option<()> {
        let (id, earlier) = (self.partition(key)?, self.until(seen));
        let compacted = find!(
            earlier.iter().rev(),
            Event::BatchCompacted { partition, ref kept, .. } if partition == id && kept.contains(&offset)
        );
        match compacted {
            Some(entry) => self.link(entry, format!("compaction rewrites the record at offset {offset}")),
            None => self.link(leaders_append(earlier, id, offset)?, format!("the leader writes offset {offset}")),
        }
    }

    pub(super) fn lost(&mut self, key: &Key, offset: Offset, node: Option<&NodeName>) -> Option<()> {
        let id = self.partition(key)?;
        let acked = find!(
            self.entries.iter(), Acked { partition, base, end, .. } if partition == id && (base..end).contains(&offset)
        )?;
        let removal = on(node.unwrap_or(&acked.node), self.after(acked.index)).find(|entry| match entry.what {
            What::Witnessed(Event::ReplicaRemoved { partition }) => partition == id,
            What::Witnessed(Truncated { partition, to, .. } | Recovered { partition, log_end: to, .. }) => {
                partition == id && to <= offset
            }
            _ => false,
        });
        if let Some(removal) = removal {
            self.link(removal, format!("offset {offset} is removed"));
        }
        let mut before_ack = on(&acked.node, self.before(acked.index)).rev();
        let committed =
            find!(before_ack, Event::HighWatermarkAdvanced { partition, to, .. } if partition == id && offset < to);
        if committed.is_some() {
            None
        } else {
            self.link(acked, format!("offset {offset} is acknowledged before it is committed"))
        }
    }

    pub(super) fn stalled(&mut self, id: PartitionId, node: &NodeName, before: Time) -> Option<()> {
        if self.divergence(id, self.until(before).last()?.index + 1, node).is_some() {
            return Some(());
        }
        let last = on(node, self.until(before)).rfind(|entry| match entry.what {
            What::NodeCrashed | What::PowerLost | What::NodePaused | What::NodeStopped { .. } => true,
            What::Witnessed(Event::LogDirectoryFailed { ref replicas, .. }) => replicas.contains(&id),
            What::Witnessed(
                Appended { partition, .. }
                | Truncated { partition, .. }
                | Recovered { partition, .. }
                | Event::BecameFollower { partition, .. }
                | Event::BecameLeader { partition, .. }
                | Event::LogsParted { partition, .. }
                | Event::LogStartAdvanced { partition, .. }
                | Event::Compacted { partition, .. }
                | Event::ReplicaRemoved { partition }
                | Event::NoRoom { partition }
                | Event::StorageFailed { partition },
            ) => partition == id,
            _ => false,
        })?;
        self.link(last, symptom::LAST_STEP);
        let topic = self.entries.iter().find_map(|entry| match &entry.what {
            What::Witnessed(Event::TopicMade { topic, name }) if *topic == id.topic => Some(name),
            _ => None,
        });
        self.unfinished_order(Some(topic?))
    }

    pub(super) fn growth(&mut self, id: PartitionId, node: &NodeName) -> Option<()> {
        let mut own = on(node, self.entries).rev();
        let last = find!(
            own, Event::CompactionEnded { partition } | Event::LogStartAdvanced { partition, .. } if partition == id
        )?;
        self.link(last, "the log's last clean-up, which frees too little");
        self.compaction(last, id)
    }

    fn partition(&self, key: &Key) -> Option<PartitionId> {
        let (wanted, index) = key.parts();
        self.entries.iter().rev().find_map(|entry| match &entry.what {
            What::Witnessed(Event::TopicMade { topic, name }) if name == wanted => {
                Some(PartitionId { topic: *topic, index: index? })
            }
            _ => None,
        })
    }
}

/// Where the batch that was last appended at `offset` was first appended.
pub(super) fn leaders_append(entries: &[Entry], id: PartitionId, offset: Offset) -> Option<&Entry> {
    let last = find!(
        entries.iter().rev(), Appended { partition, base, end, .. } if partition == id && (base..end).contains(&offset)
    )?;
    entries.iter().find(|entry| entry.what == last.what)
}
