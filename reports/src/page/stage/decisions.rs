//! What the batches of the metadata log stand for. The trace does not have their records, but it has what the active
//! controller applies after each.

use evidence::What;
use model::sorted::SortedMap;
use model::{Event, Offset, PartitionId};

use super::Sources;

/// A lesson has a few dozen.
const DECISIONS_MAX: usize = 2_000;

impl Sources<'_> {
    pub(super) fn decisions(&self) -> SortedMap<String, [String; 2]> {
        let (mut decisions, mut leaders) = (SortedMap::new(), SortedMap::new());
        // The active controller, the batches that it has appended and not applied, and what it is applying.
        let (mut active, mut batches, mut applying) = (None, Vec::<(Offset, String)>::new(), None);
        let mut is_new = false;
        for entry in &self.run.entries {
            let What::Witnessed(event) = &entry.what else { continue };
            match event {
                _ if DECISIONS_MAX <= decisions.len() => break,
                Event::QuorumLeader { .. } => {
                    (active, batches, applying, is_new) = (Some(&entry.node), Vec::new(), None, true);
                }
                _ if active != Some(&entry.node) => {}
                Event::Appended { partition, base, end, epoch, .. } if *partition == PartitionId::METADATA => {
                    let key = format!("{} {}", base.0, epoch.0);
                    if std::mem::take(&mut is_new) {
                        decisions.insert(key.clone(), ["Act".into(), format!("{} is active", entry.node)]);
                    }
                    batches.push((*end, key));
                }
                Event::PartitionChanged { partition, leader, in_sync, .. } => {
                    let name = self.names.partition(*partition);
                    let has_same_leader = leaders.insert(*partition, *leader) == Some(*leader);
                    let in_sync = Vec::from_iter(in_sync.iter().map(ToString::to_string)).join(", ");
                    let decision = match leader {
                        _ if name.starts_with("__") => continue,
                        _ if has_same_leader => ["ISR".into(), format!("in sync for {name}: {in_sync}")],
                        Some(leader) => [format!("L{leader}"), format!("broker {leader} leads {name}")],
                        None => ["L–".into(), format!("{name} has no leader")],
                    };
                    applying.get_or_insert(decision);
                }
                Event::MetadataApplied { end, .. } => {
                    let applied = Vec::from_iter(batches.drain(..batches.partition_point(|(own, _)| own <= end)));
                    // Of several batches, any one may have the change.
                    if let (Some(decision), [(_, key)]) = (applying.take(), &applied[..])
                        && !decisions.contains_key(key)
                    {
                        decisions.insert(key.clone(), decision);
                    }
                }
                _ => {}
            }
        }
        decisions
    }
}
