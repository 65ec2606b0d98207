//! Snapshots contain only committed metadata (KIP-630; Raft, section 7).
//!
//! Violated if (a) a node takes a snapshot beyond its own high watermark, or installs one beyond that of any leader;
//! (b) two snapshots of the same metadata differ in bytes; (c) a node deletes metadata that no snapshot on its disk
//! covers (KAFKA-14238); (d) a node restarts with less than its newest durable snapshot. "metadata agrees" checks the
//! content. A disk damaged by a fault is not checked.

use evidence::{Entry, What};
use model::sorted::SortedMap;
use model::{Event, LeaderEpoch, Offset, PartitionId};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct SnapshotsStandForTheCommitted {
    contents: SortedMap<(Offset, LeaderEpoch), (u32, NodeId)>,
    /// End offset of each node's newest durable snapshot; `None` after a fault has damaged its disk.
    safe: SortedMap<NodeId, Option<Offset>>,
    /// End offset of the snapshot that each node's current process loaded.
    found: SortedMap<NodeId, Offset>,
    judged: u64,
}

impl SnapshotsStandForTheCommitted {
    fn content(&mut self, id: (Offset, LeaderEpoch), content: u32, node: NodeId, world: &World) -> Result<(), String> {
        self.judged += 1;
        let (first, owner) = *self.contents.entry(id).or_insert((content, node));
        if first == content {
            return Ok(());
        }
        Err(format!(
            "the metadata snapshot at offset {} differs between {} and {}",
            id.0,
            world.name(node),
            world.name(owner)
        ))
    }

    fn within(&mut self, end: Offset, committed: Offset, node: NodeId, world: &World) -> Result<(), String> {
        let safe = self.safe.entry(node).or_default();
        *safe = (*safe).max(Some(end));
        if end <= committed {
            return Ok(());
        }
        let name = world.name(node);
        Err(format!("{name} has a metadata snapshot at offset {end}, but the high watermark is {committed}"))
    }

    fn witnessed(&mut self, event: &Event, node: NodeId, world: &World) -> Result<(), String> {
        match *event {
            Event::SnapshotTaken { end, epoch, content, .. } => {
                self.content((end, epoch), content, node, world)?;
                let replica = world.replica(PartitionId::METADATA, node);
                self.within(end, replica.map_or(Offset::ZERO, |replica| replica.high_watermark), node, world)
            }
            Event::SnapshotInstalled { end, epoch, content } => {
                self.content((end, epoch), content, node, world)?;
                self.within(end, world.high_watermark(PartitionId::METADATA), node, world)
            }
            Event::SnapshotLoaded { end, epoch, content, .. } => {
                self.found.insert(node, end);
                self.content((end, epoch), content, node, world)
            }
            Event::LogStartAdvanced { partition: PartitionId::METADATA, to, .. } => {
                self.judged += 1;
                let Some(safe) = self.safe.get(&node).copied().unwrap_or(Some(Offset::ZERO)) else { return Ok(()) };
                if to <= safe {
                    return Ok(());
                }
                let name = world.name(node);
                Err(format!("{name} deletes metadata below offset {to}, but its newest snapshot is at offset {safe}"))
            }
            Event::QuorumJoined { .. } => {
                let (safe, found) = (self.safe.get(&node).copied().flatten(), self.found.get(&node));
                match (safe, found) {
                    (Some(safe), found) if found < Some(&safe) => {
                        let found = found.copied().unwrap_or_default();
                        let name = world.name(node);
                        Err(format!(
                            "{name} had a metadata snapshot at offset {safe}, but restarts from offset {found}"
                        ))
                    }
                    _ => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }
}

impl Invariant for SnapshotsStandForTheCommitted {
    fn name(&self) -> &'static str {
        "snapshots stand for what was committed"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::Witnessed(event) => self.witnessed(event, node, before),
            What::NodeStarted => {
                self.found.remove(&node);
                Ok(())
            }
            What::DiskHurt { .. } => {
                self.safe.insert(node, None);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
