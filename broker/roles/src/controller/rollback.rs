//! Detects a log directory that was rolled back: restored from a snapshot or a backup, or replaced by an older copy.
//!
//! A broker writes its registration epoch into each log directory before it asks to be unfenced. Heartbeats report each
//! directory's epoch, and the metadata keeps the last. A directory that later reports a lower one lacks what the broker
//! acknowledged since, so its replicas are treated like those of a lost disk (`assign_directories.rs`).
//!
//! The epoch in the metadata is only a lower bound. A release that does not write the file, a controller that does not
//! keep the field, and metadata that is older than the disk all leave it too low, and so never cause a false alarm.
//!
//! Heartbeats are checked instead of registrations: a delayed registration of a dead process looks like a rollback.

use model::{BrokerEpoch, BrokerId, Bug, DirectoryId};

use super::draft::{Draft, changed};
use super::{Heartbeat, Image, PartitionChange, Registrant, Registration};

/// The directory that the metadata gives a replica whose own directory was rolled back. No broker has it: KIP-858
/// reserves the first 100 ids.
pub const ROLLED_BACK: DirectoryId = DirectoryId(3);

/// The last broker epoch that was written to each of some log directories.
pub type DirectoryEpochs = Vec<(DirectoryId, BrokerEpoch)>;

impl Registration {
    fn epoch_of(&self, directory: DirectoryId) -> Option<BrokerEpoch> {
        self.directory_epochs.iter().find(|(known, _)| *known == directory).map(|&(_, epoch)| epoch)
    }

    /// True if `directory`, which has the epoch `found`, is known to have had a later one.
    pub(super) fn is_rolled_back(&self, directory: DirectoryId, found: BrokerEpoch) -> bool {
        self.epoch_of(directory).is_some_and(|known| found < known)
    }

    /// True if the registrations after `epoch` have not reached the directories, and so were never unfenced. A process
    /// that is stopped while it registers leaves the clean shutdown file of its predecessor.
    pub(super) fn has_not_served_since(&self, epoch: BrokerEpoch) -> bool {
        let written = self.directory_epochs.iter().map(|&(_, written)| written).max();
        self.fenced && epoch < self.epoch && written.is_some_and(|written| written <= epoch)
    }

    /// Heartbeat entries that change the metadata: rolled-back directories, and those now at this registration's epoch.
    pub(super) fn changed_directory_epochs(&self, heartbeat: &Heartbeat) -> DirectoryEpochs {
        let is_changed = |&(directory, found): &(DirectoryId, BrokerEpoch)| {
            // Once a directory has this epoch, a lower one can only come from a delayed heartbeat.
            self.epoch_of(directory) != Some(self.epoch)
                && (found == self.epoch || self.is_rolled_back(directory, found))
        };
        heartbeat.directory_epochs.iter().copied().filter(is_changed).collect()
    }
}

/// The epochs that a new registration inherits. A missing directory may return while a replica is assigned to it.
pub(super) fn inherited_epochs(image: &Image, registrant: &Registrant) -> DirectoryEpochs {
    let is_needed = |(directory, _): &(DirectoryId, BrokerEpoch)| {
        registrant.directories.contains(directory)
            || image.partitions().any(|(_, partition)| partition.directories.get(&registrant.broker) == Some(directory))
    };
    let known = image.brokers.get(&registrant.broker).into_iter().flat_map(|known| &known.directory_epochs);
    known.copied().filter(is_needed).collect()
}

impl Draft {
    /// Records the current epochs of `broker`'s directories, and takes the replicas in rolled-back ones offline.
    pub(super) fn take_directory_epochs(&mut self, broker: BrokerId, known: &Registration, found: &DirectoryEpochs) {
        let mut epochs = known.directory_epochs.clone();
        for &(directory, epoch) in found {
            if known.is_rolled_back(directory, epoch) && !self.planted.has(Bug::RolledBackDiskLeads) {
                self.take_offline(broker, directory);
            }
            epochs.retain(|(other, _)| *other != directory);
            epochs.push((directory, epoch));
        }
        self.change_broker(broker, |change| change.directory_epochs = Some(epochs));
    }

    /// The replicas in `directory` leave their in-sync sets. The last member of a set stays in it, and cannot lead.
    fn take_offline(&mut self, broker: BrokerId, directory: DirectoryId) {
        self.change_partitions_of(&[broker], |draft, id, partition| {
            // A replica without a known directory may be in this one.
            if partition.directories.get(&broker).is_some_and(|known| *known != directory) {
                return None;
            }
            let mut next = partition.clone();
            if next.in_sync != [broker] {
                next.in_sync.retain(|member| *member != broker);
            } else if draft.elects_unclean(id) {
                // Any other available replica has been elected already, and the topic accepts the loss.
                return None;
            }
            next.directories.insert(broker, ROLLED_BACK);
            let change = draft.settled(id, &next);
            let change = change.unwrap_or_else(|| changed(id, partition, next.leader, next.in_sync.clone(), false));
            Some(PartitionChange { directories: Some(next.directories.into_iter().collect()), ..change })
        });
    }
}
