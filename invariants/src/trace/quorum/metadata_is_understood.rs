//! Every broker can read its cluster's metadata (KIP-584, KIP-778).
//!
//! Violated if (a) an applied record needs a higher level than is finalized at its offset: a node of the previous
//! release would skip it or stop; (b) a level change or registration leaves a registered broker that does not support
//! the level. The latter is checked at the end of each batch, when the decision is complete.

use evidence::{Entry, What};
use model::sorted::SortedMap;
use model::{BrokerId, Event, MetadataVersion, MetadataVersions};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct MetadataIsUnderstood {
    by_node: SortedMap<NodeId, Known>,
    judged: u64,
}

/// What a node has applied.
#[derive(Clone, Default)]
struct Known {
    level: MetadataVersion,
    brokers: SortedMap<BrokerId, MetadataVersions>,
    is_changed: bool,
}

impl Invariant for MetadataIsUnderstood {
    fn name(&self) -> &'static str {
        "every broker reads the metadata"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let event = match &entry.what {
            What::Witnessed(event) => event,
            What::NodeStarted => {
                self.by_node.remove(&node);
                return Ok(());
            }
            _ => return Ok(()),
        };
        match event {
            Event::LevelFinalized { level } => {
                let known = self.by_node.entry(node).or_default();
                (known.level, known.is_changed) = (*level, true);
            }
            Event::BrokerRegistered { broker, versions, .. } => {
                let known = self.by_node.entry(node).or_default();
                known.brokers.insert(*broker, *versions);
                known.is_changed = true;
            }
            Event::BrokerUnregistered { broker } => {
                self.by_node.entry(node).or_default().brokers.remove(broker);
            }
            Event::NewerRecordApplied { level } => {
                self.judged += 1;
                let finalized = self.by_node.entry(node).or_default().level;
                if finalized < *level {
                    return Err(format!(
                        "{} applies a record of metadata version {level}, but the finalized version is {finalized}: a \
                         node of the previous release cannot read it",
                        before.name(node)
                    ));
                }
            }
            Event::MetadataApplied { end, .. } => {
                let Some(known) = self.by_node.get_mut(&node) else { return Ok(()) };
                if !std::mem::take(&mut known.is_changed) {
                    return Ok(());
                }
                self.judged += 1;
                let level = known.level;
                if let Some((broker, versions)) = known.brokers.iter().find(|(_, versions)| !versions.contains(level)) {
                    return Err(format!(
                        "the metadata version at offset {end} is {level}, but registered broker {broker} supports \
                         only {versions}"
                    ));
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
