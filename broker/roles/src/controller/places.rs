//! Chooses the log directory of a new replica (KIP-858). The choice is part of the decision that creates the replica,
//! so the controller always knows which disk holds a record.
//!
//! The directory with the fewest replicas wins. A broker that has the log elsewhere corrects the assignment
//! (`assign_directories.rs`). A broker that reports no directories gets no assignment.

use model::sorted::SortedMap;
use model::{BrokerId, DirectoryId, PartitionId};

use super::draft::{Draft, changed};
use super::record::{PartitionChange, PartitionRecord};

impl Draft {
    /// Assigns directories to a new partition's replicas; None if their brokers report no directories. It uses a
    /// separate `PartitionChange`, which every release can read.
    pub(super) fn first_places(&mut self, record: &PartitionRecord) -> Option<PartitionChange> {
        let id = PartitionId { topic: record.topic, index: record.index };
        let places = self.places(&record.replicas);
        let partition = self.image.partition(id).filter(|_| !places.is_empty())?;
        let change = changed(id, partition, partition.leader, partition.in_sync.clone(), true);
        Some(PartitionChange { partition_epoch: partition.partition_epoch, directories: Some(places), ..change })
    }

    /// Assigns directories to replicas that `change` adds, or whose directory it clears.
    pub(super) fn place_newcomers(&mut self, change: &mut PartitionChange) {
        if change.replicas.is_none() && change.directories.is_none() {
            return;
        }
        let Some(partition) = self.image.partition(PartitionId { topic: change.topic, index: change.index }) else {
            return;
        };
        let known = change.directories.clone();
        let known = known.unwrap_or_else(|| partition.directories.iter().map(|(&of, &place)| (of, place)).collect());
        let is_placed = |replica: &BrokerId| known.iter().any(|(of, _)| of == replica);
        let comes =
            |replica: &BrokerId| !partition.replicas.contains(replica) || partition.directories.contains_key(replica);
        let replicas = change.replicas.as_ref().unwrap_or(&partition.replicas);
        let newcomers: Vec<BrokerId> =
            replicas.iter().copied().filter(|replica| !is_placed(replica) && comes(replica)).collect();
        let places = self.places(&newcomers);
        if !places.is_empty() {
            change.directories = Some(known.into_iter().chain(places).collect());
        }
    }

    fn places(&mut self, replicas: &[BrokerId]) -> Vec<(BrokerId, DirectoryId)> {
        replicas.iter().filter_map(|&replica| Some((replica, self.emptiest_of(replica)?))).collect()
    }

    /// Picks the broker's directory with the fewest replicas, and counts the new replica.
    fn emptiest_of(&mut self, broker: BrokerId) -> Option<DirectoryId> {
        let directories = &self.image.brokers.get(&broker)?.directories;
        if let [only] = directories[..] {
            return Some(only);
        }
        let image = &self.image;
        let held = self.held.get_or_insert_with(|| {
            let mut held = SortedMap::new();
            let places = image.partitions().flat_map(|(_, partition)| partition.directories.values());
            places.for_each(|place| *held.entry(*place).or_default() += 1);
            held
        });
        let emptiest = *directories.iter().min_by_key(|directory| held.get(directory).copied().unwrap_or(0))?;
        *held.entry(emptiest).or_default() += 1;
        Some(emptiest)
    }
}
