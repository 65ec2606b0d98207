//! Damage stays with its log: one wrong byte is a matter of one replica, and its node goes on.
//!
//! Broken if a node ends by itself, with an error, that has found the log of a partition damaged since it started, and whose disk failed it in
//! nothing else. The metadata log is the node's own: without it a node cannot go on.

use std::collections::{BTreeMap, BTreeSet};

use evidence::{Entry, What};
use model::{Event, PartitionId, TopicId};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct DamageStaysWithItsLog {
    /// What each node found damaged since it started.
    damaged: BTreeMap<NodeId, PartitionId>,
    /// Nodes whose disks failed since they started.
    failed: BTreeSet<NodeId>,
    judged: u64,
}

impl Invariant for DamageStaysWithItsLog {
    fn name(&self) -> &'static str {
        "damage stays with its log"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match &entry.what {
            What::NodeStarted => {
                self.damaged.remove(&node);
                self.failed.remove(&node);
            }
            What::Witnessed(Event::LogDamaged { partition }) if partition.topic != TopicId::METADATA => {
                self.judged += 1;
                self.damaged.entry(node).or_insert(*partition);
            }
            What::Witnessed(
                Event::LogDamaged { .. } | Event::StorageFailed { .. } | Event::LogDirectoryFailed { .. },
            ) => _ = self.failed.insert(node),
            What::NodeStopped { error: Some(error) } if !self.failed.contains(&node) => {
                if let Some(partition) = self.damaged.get(&node) {
                    let name = before.name(node);
                    return Err(format!("{partition}: {name} stopped although only this log was damaged: {error}"));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
