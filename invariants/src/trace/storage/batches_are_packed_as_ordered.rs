//! Batches written after a change of `compression.type` are stored with that codec.
//!
//! Checked at the end. Violated if a disk has a batch with another codec that was appended more than [`SLACK`] after
//! every node applied the setting. Not checked if the setting is ambiguous or `producer`.

use std::time::Duration;

use evidence::{Entry, Order, StoredBatch, What};
use model::sorted::SortedMap;
use model::{Event, Offset, PartitionId, Time};

use crate::Clue;
use crate::trace::{Invariant, NodeId, World};

const SETTING: &str = "compression.type";

/// Indexed by Kafka's codec id.
const CODECS: [&str; 5] = ["uncompressed", "gzip", "snappy", "lz4", "zstd"];

/// Time for partitions to pick up a setting that their node has applied.
const SLACK: Duration = Duration::from_secs(1);

/// A confirmed change of a topic's setting.
#[derive(Clone)]
struct SettingChange {
    topic: String,
    /// A node that has applied the metadata up to here has the change.
    applied: Offset,
    /// When the last node applied it.
    heard: Option<Time>,
}

#[derive(Clone, Default)]
pub(crate) struct BatchesArePackedAsOrdered {
    /// How far each node has applied the metadata.
    applied: SortedMap<NodeId, Offset>,
    changes: Vec<SettingChange>,
    /// Each partition's end offset once all nodes had the latest change, and the time of that.
    from: SortedMap<PartitionId, (Offset, Time)>,
    clue: Option<Clue>,
    judged: u64,
}

impl BatchesArePackedAsOrdered {
    fn look(&mut self, now: Time, world: &World) {
        let Self { applied, changes, from, .. } = self;
        for change in &mut *changes {
            let has_heard = |node: NodeId| applied.get(&node).is_some_and(|end| change.applied <= *end);
            // A broker passes a setting on to its partitions only after it has created the logs of earlier records.
            if world.servers().any(|node| world.faults.has_ailing_disk(node)) {
                change.heard = None;
            } else if change.heard.is_none() && world.servers().all(has_heard) {
                change.heard = Some(now);
            }
        }
        let is_heard = |change: &mut SettingChange| change.heard.is_some_and(|heard| heard + SLACK <= now);
        for SettingChange { topic, .. } in changes.extract_if(.., is_heard) {
            let Some(&id) = world.topics_by_name().get(&topic) else { continue };
            for partition in world.partitions().filter(|partition| partition.topic == id) {
                // A power loss can undo a truncation.
                let end = world.replicas(partition).map(|(_, replica)| replica.reached).max().unwrap_or(Offset::ZERO);
                from.insert(partition, (end, now));
            }
        }
    }

    fn judge(&mut self, partition: PartitionId, batches: &[StoredBatch], world: &World) -> Result<(), String> {
        let Some(&(from, heard)) = self.from.get(&partition) else { return Ok(()) };
        let topic = world.topics_by_name().iter().find(|(_, topic)| **topic == partition.topic);
        let Some((values, since)) = topic.and_then(|(name, _)| world.orders.setting(name, SETTING)) else {
            return Ok(());
        };
        let only = values.first().filter(|_| values.len() == 1 && since <= heard);
        let Some(wanted) = only.and_then(|value| CODECS.iter().position(|codec| codec == value)) else {
            return Ok(());
        };
        for batch in batches.iter().filter(|batch| from <= batch.base) {
            let Some(codec) = batch.codec else { continue };
            self.judged += 1;
            if usize::try_from(codec) != Ok(wanted) {
                let is = usize::try_from(codec).ok().and_then(|codec| CODECS.get(codec)).unwrap_or(&"unknown");
                self.clue = Some(world.wrong_record(partition, batch.base));
                return Err(format!(
                    "{}: the batch at offset {} is {is}, but {SETTING} is {}",
                    world.words(partition),
                    batch.base,
                    CODECS[wanted]
                ));
            }
        }
        Ok(())
    }
}

impl Invariant for BatchesArePackedAsOrdered {
    fn name(&self) -> &'static str {
        "batches are compressed as ordered"
    }

    fn needs_all_clients(&self) -> bool {
        true
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        if let What::Witnessed(Event::MetadataApplied { end, .. }) = &entry.what {
            self.applied.insert(node, *end);
        }
        self.look(entry.time, before);
        match &entry.what {
            What::OrderDone { id } => {
                if let Some(Order::SetTopic { topic, settings }) = before.orders.get(*id).map(|given| &given.order)
                    && settings.contains_key(SETTING)
                {
                    let applied = self.applied.values().copied().max().unwrap_or(Offset::ZERO);
                    self.changes.push(SettingChange { topic: topic.clone(), applied, heard: None });
                }
                Ok(())
            }
            What::LogStored { directory, batches, .. } => match before.partition_of(&format!("{directory}/")) {
                Some(partition) => self.judge(partition, batches, before),
                None => Ok(()),
            },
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
