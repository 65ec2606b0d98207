//! The log directories of a running node: which are online, how many replicas each has, and which replicas went offline
//! with a failed disk (KIP-112, KIP-858).
//!
//! A failed directory stays offline until the next start, because it is unknown which writes reached its disk.

use model::sorted::{SortedMap, SortedSet};
use model::{BrokerEpoch, BrokerId, DirectoryId, PartitionId};
use parking_lot::RwLock;
use roles::controller;
use tokio::sync::watch;

use super::data_directory::DataDirectory;

/// The directory id reported for a replica that is in an unknown one of the lost directories (KIP-858).
pub(crate) const LOST: DirectoryId = DirectoryId(1);

pub(crate) struct LogDirectories {
    all: Vec<DataDirectory>,
    state: RwLock<State>,
    /// How many have failed.
    failures: watch::Sender<usize>,
}

struct State {
    /// Why each cannot be used, by its number.
    failures: Vec<Option<String>>,
    /// How many replicas are in each, by its number.
    replica_counts: Vec<usize>,
    /// Replicas that are in a directory that failed.
    lost: SortedMap<PartitionId, DirectoryId>,
    /// Replicas that existed before this start and were found empty, until the metadata records that their data is
    /// lost.
    missing: SortedSet<PartitionId>,
}

impl LogDirectories {
    pub(crate) fn new(all: Vec<DataDirectory>) -> LogDirectories {
        let failures: Vec<Option<String>> = all.iter().map(|directory| directory.failure.clone()).collect();
        let failed = failures.iter().flatten().count();
        let state =
            State { failures, replica_counts: vec![0; all.len()], lost: SortedMap::new(), missing: SortedSet::new() };
        LogDirectories { all, state: RwLock::new(state), failures: watch::Sender::new(failed) }
    }

    pub(crate) fn path(&self, directory: usize) -> &str {
        &self.all[directory].path
    }

    pub(crate) fn id(&self, directory: usize) -> Option<DirectoryId> {
        self.all[directory].id
    }

    /// Every directory: its number, its path, and why it cannot be used if so.
    pub(crate) fn each(&self) -> impl Iterator<Item = (usize, &str, Option<String>)> {
        let failures = self.state.read().failures.clone();
        (0..).zip(&self.all).zip(failures).map(|((number, directory), failure)| (number, &*directory.path, failure))
    }

    /// The number of the one with this id, if it can be used.
    pub(crate) fn find_online(&self, id: DirectoryId) -> Option<usize> {
        self.online().into_iter().find(|&number| self.id(number) == Some(id))
    }

    /// The numbers of those that can be used.
    pub(crate) fn online(&self) -> Vec<usize> {
        self.each().filter(|(_, _, failure)| failure.is_none()).map(|(number, _, _)| number).collect()
    }

    pub(crate) fn is_online(&self, directory: usize) -> bool {
        self.state.read().failures[directory].is_none()
    }

    /// The identities of those that can be used; none if they have none.
    pub(crate) fn online_ids(&self) -> Vec<DirectoryId> {
        self.online().into_iter().filter_map(|number| self.id(number)).collect()
    }

    /// The identities of those that cannot be used any more.
    pub(crate) fn offline_ids(&self) -> Vec<DirectoryId> {
        let failed = self.each().filter(|(_, _, failure)| failure.is_some());
        failed.filter_map(|(number, _, _)| self.id(number)).collect()
    }

    /// True if the directories have ids, so that replicas are assigned to them.
    pub(crate) fn have_ids(&self) -> bool {
        self.all.iter().any(|directory| directory.id.is_some())
    }

    /// True if the directory was empty at this start.
    pub(crate) fn is_new(&self, directory: usize) -> bool {
        self.all[directory].is_new
    }

    /// The registration under which the directory was used before this start.
    pub(crate) fn last_used(&self, directory: usize) -> Option<BrokerEpoch> {
        self.all[directory].last_used
    }

    pub(crate) fn offline_count(&self) -> usize {
        *self.failures.borrow()
    }

    /// Changes when one fails, and when a replica has moved.
    pub(crate) fn changes(&self) -> watch::Receiver<usize> {
        self.failures.subscribe()
    }

    /// It cannot be used from now on. False if it could not be before.
    pub(crate) fn fail(&self, directory: usize, why: &str) -> bool {
        let failure = &mut self.state.write().failures[directory];
        let is_first = failure.is_none();
        failure.get_or_insert_with(|| why.into());
        is_first
    }

    /// Notifies the tasks that report to the controller. After a failure, the directory's replicas must be known.
    pub(crate) fn notify_change(&self) {
        self.failures.send_modify(|failed| *failed = self.state.read().failures.iter().flatten().count());
    }

    /// The directory for a new replica: the one that the controller assigned, or else the one with the fewest replicas.
    ///
    /// A replica whose directory is missing goes to one that was empty at this start. If that is only an unmounted
    /// disk, a copy on another disk would be a second one once it is mounted, and stop the node.
    pub(crate) fn choose_directory(&self, assigned: Option<DirectoryId>) -> Option<usize> {
        let state = self.state.read();
        let online = || (0..self.all.len()).filter(|&one| state.failures[one].is_none());
        let as_assigned = assigned.and_then(|assigned| online().find(|&one| self.all[one].id == Some(assigned)));
        let is_replacement = |one: usize| assigned.is_some() && self.all[one].is_new;
        as_assigned.or_else(|| online().min_by_key(|&one| (!is_replacement(one), state.replica_counts[one])))
    }

    /// The failed directory that has a replica which is in no online one, judging by its metadata; none if it is not
    /// lost. `is_old` says that it may have existed before this start.
    pub(crate) fn lost_with(
        &self,
        replica: &controller::Partition,
        own: BrokerId,
        is_old: bool,
    ) -> Option<DirectoryId> {
        let failed: Vec<usize> =
            self.each().filter(|(_, _, failure)| failure.is_some()).map(|(number, _, _)| number).collect();
        match replica.directories.get(&own) {
            Some(&known) if self.online_ids().contains(&known) => None,
            // A directory that could not be read at the start has no identity here.
            Some(&known) => {
                failed.iter().any(|&one| self.id(one).is_none_or(|failed| failed == known)).then_some(known)
            }
            None => (is_old && !failed.is_empty()).then_some(LOST),
        }
    }

    pub(crate) fn add_replica(&self, directory: usize) {
        self.state.write().replica_counts[directory] += 1;
    }

    pub(crate) fn remove_replica(&self, directory: usize) {
        self.state.write().replica_counts[directory] -= 1;
    }

    /// Records that the replica is offline with its directory.
    pub(crate) fn mark_lost(&self, replica: PartitionId, directory: DirectoryId) {
        self.state.write().lost.insert(replica, directory);
    }

    /// Forgets a replica that is no longer assigned to this broker.
    pub(crate) fn forget(&self, replica: PartitionId) {
        let mut state = self.state.write();
        state.lost.remove(&replica);
        state.missing.remove(&replica);
    }

    /// Records that the replica was in an unknown directory that is now missing.
    pub(crate) fn mark_missing(&self, replica: PartitionId) {
        self.state.write().missing.insert(replica);
    }

    /// The metadata now records that the replica's data is lost.
    pub(crate) fn clear_missing(&self, replica: PartitionId) {
        self.state.write().missing.remove(&replica);
    }

    /// Replicas that were found empty, and that the controller still considers complete.
    pub(crate) fn missing(&self) -> Vec<PartitionId> {
        self.state.read().missing.iter().copied().collect()
    }

    /// Which directory the replica is lost with.
    pub(crate) fn lost(&self, replica: PartitionId) -> Option<DirectoryId> {
        self.state.read().lost.get(&replica).copied()
    }
}
