//! The voter set (KIP-853): that of the log's last voters record, committed or not, or else the configured one.
//!
//! A change takes effect on a node when its record is appended there, and is reverted if the record is truncated.
//! Majorities of sets that differ by one voter always overlap, so changes are safe one at a time.

use minicbor::{Decode, Encode};
use model::{BrokerId, DirectoryId, Endpoint, Offset};

/// One copy of the metadata: a node, and the disk that it is on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Replica {
    pub id: BrokerId,
    /// None if unspecified.
    pub directory: Option<DirectoryId>,
}

/// One voter, and where it listens.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct Voter {
    #[n(0)]
    pub id: BrokerId,
    /// None for a configured voter, which matches any directory.
    #[n(1)]
    pub directory: Option<DirectoryId>,
    #[n(2)]
    pub endpoint: Endpoint,
}

impl Voter {
    /// The key under which the leader tracks this voter.
    pub(super) fn replica(&self) -> Replica {
        Replica { id: self.id, directory: self.directory }
    }

    /// True if `replica` is this voter. The same node with a different disk is not.
    pub fn is(&self, replica: Replica) -> bool {
        self.id == replica.id && self.directory.is_none_or(|directory| Some(directory) == replica.directory)
    }
}

/// All voters at one time.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
#[cbor(map)]
pub struct VoterSet {
    /// By rising id, each once.
    #[n(0)]
    voters: Vec<Voter>,
}

impl VoterSet {
    /// A later voter of the same id takes the place of an earlier one.
    pub fn new(voters: impl IntoIterator<Item = Voter>) -> VoterSet {
        voters.into_iter().fold(VoterSet { voters: Vec::new() }, |set, voter| set.with(voter))
    }

    pub fn iter(&self) -> impl Iterator<Item = &Voter> {
        self.voters.iter()
    }

    pub fn ids(&self) -> impl Iterator<Item = BrokerId> {
        self.voters.iter().map(|voter| voter.id)
    }

    pub fn len(&self) -> usize {
        self.voters.len()
    }

    pub fn is_empty(&self) -> bool {
        self.voters.is_empty()
    }

    pub fn get(&self, id: BrokerId) -> Option<&Voter> {
        self.voters.iter().find(|voter| voter.id == id)
    }

    /// Does a node of this id vote, whatever disk it has?
    pub fn contains(&self, id: BrokerId) -> bool {
        self.get(id).is_some()
    }

    /// Does this very replica vote?
    pub fn has(&self, replica: Replica) -> bool {
        self.voters.iter().any(|voter| voter.is(replica))
    }

    /// The key under which `replica` is tracked. The directory of a configured voter is ignored.
    pub(super) fn known_as(&self, replica: Replica) -> Replica {
        self.get(replica.id).filter(|voter| voter.is(replica)).map_or(replica, Voter::replica)
    }

    pub fn majority(&self) -> usize {
        self.voters.len() / 2 + 1
    }

    #[must_use]
    pub fn with(&self, voter: Voter) -> VoterSet {
        let mut set = self.without(voter.id);
        let place = set.voters.partition_point(|known| known.id < voter.id);
        set.voters.insert(place, voter);
        set
    }

    #[must_use]
    pub fn without(&self, id: BrokerId) -> VoterSet {
        VoterSet { voters: self.voters.iter().filter(|voter| voter.id != id).cloned().collect() }
    }
}

/// The voter sets in one node's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterHistory {
    configured: VoterSet,
    /// The voter set before `changes`.
    committed: VoterSet,
    /// `committed` is from a record, not from the configuration.
    is_recorded: bool,
    /// Voters records that may still be truncated, with their offsets.
    changes: Vec<(Offset, VoterSet)>,
}

impl VoterHistory {
    /// Builds the history from the configuration, the newest snapshot and the voters records after it.
    pub fn recovered(
        configured: VoterSet,
        snapshot: Option<VoterSet>,
        changes: Vec<(Offset, VoterSet)>,
    ) -> VoterHistory {
        assert!(!configured.is_empty(), "a quorum must have at least one voter");
        let is_recorded = snapshot.is_some();
        let committed = snapshot.unwrap_or_else(|| configured.clone());
        VoterHistory { configured, committed, is_recorded, changes }
    }

    pub fn current(&self) -> &VoterSet {
        self.changes.last().map_or(&self.committed, |(_, voters)| voters)
    }

    /// The nodes to poll for the leader: current and configured voters, by ascending id.
    pub(super) fn anybody(&self) -> Vec<BrokerId> {
        let mut anybody: Vec<BrokerId> = self.current().ids().chain(self.configured.ids()).collect();
        anybody.sort_unstable();
        anybody.dedup();
        anybody
    }

    /// Configured voters that are not in the current set.
    pub(super) fn removed(&self) -> impl Iterator<Item = BrokerId> {
        self.configured.ids().filter(|id| !self.current().contains(*id))
    }

    pub(super) fn is_configured(&self, id: BrokerId) -> bool {
        self.configured.contains(id)
    }

    /// The voter set before the last uncommitted change. It is committed, or that change would not have been appended.
    pub(super) fn before(&self) -> &VoterSet {
        self.changes.iter().rev().nth(1).map_or(&self.committed, |(_, voters)| voters)
    }

    /// True if a committed record says who votes.
    pub(super) fn is_recorded(&self) -> bool {
        self.is_recorded
    }

    /// True while the last change is not known to be committed.
    pub(super) fn is_changing(&self) -> bool {
        !self.changes.is_empty()
    }

    pub(super) fn append(&mut self, at: Offset, voters: VoterSet) {
        assert!(self.changes.last().is_none_or(|(last, _)| *last < at));
        self.changes.push((at, voters));
    }

    /// True if a voter change was reverted.
    pub(super) fn truncate(&mut self, to: Offset) -> bool {
        let before = self.changes.len();
        self.changes.retain(|(at, _)| *at < to);
        self.changes.len() < before
    }

    /// Everything below `to` is committed.
    pub(super) fn commit(&mut self, to: Offset) {
        let count = self.changes.partition_point(|(at, _)| *at < to);
        if let Some((_, voters)) = self.changes.drain(..count).next_back() {
            (self.committed, self.is_recorded) = (voters, true);
        }
    }

    /// Resets the history when a snapshot replaces the log.
    pub(super) fn install(&mut self, snapshot: Option<VoterSet>) {
        self.is_recorded = snapshot.is_some();
        self.committed = snapshot.unwrap_or_else(|| self.configured.clone());
        self.changes.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voter(id: i32, directory: Option<u128>) -> Voter {
        Voter { id: BrokerId(id), directory: directory.map(DirectoryId), endpoint: Endpoint::new("node", 9092) }
    }

    fn ids(set: &VoterSet) -> Vec<i32> {
        set.ids().map(|id| id.0).collect()
    }

    #[test]
    fn a_change_applies_from_its_record_until_that_is_truncated() {
        let configured = VoterSet::new([3, 1, 2].map(|id| voter(id, None)));
        let mut history = VoterHistory::recovered(configured.clone(), None, Vec::new());
        assert_eq!(ids(history.current()), [1, 2, 3]);
        history.append(Offset(10), configured.with(voter(4, Some(7))));
        history.append(Offset(20), configured.with(voter(4, Some(7))).without(BrokerId(1)));
        assert_eq!((ids(history.current()), history.is_changing()), (vec![2, 3, 4], true));
        assert!(!history.truncate(Offset(21)) && history.truncate(Offset(20)));
        assert_eq!(ids(history.current()), [1, 2, 3, 4]);
        history.commit(Offset(10));
        assert!(history.is_changing() && history.truncate(Offset(10)));
        assert_eq!(ids(history.current()), [1, 2, 3]);
    }

    #[test]
    fn committed_changes_stay_and_a_snapshot_replaces_all_changes() {
        let configured = VoterSet::new([voter(1, None), voter(2, None)]);
        let mut history = VoterHistory::recovered(configured.clone(), None, Vec::new());
        history.append(Offset(5), configured.without(BrokerId(1)));
        history.commit(Offset(6));
        assert!(!history.is_changing() && !history.truncate(Offset(0)));
        assert_eq!(ids(history.current()), [2]);
        assert_eq!(history.anybody(), [BrokerId(1), BrokerId(2)]);
        history.install(Some(VoterSet::new([voter(9, None)])));
        assert_eq!(ids(history.current()), [9]);
        history.install(None);
        assert_eq!(ids(history.current()), [1, 2]);
    }

    #[test]
    fn a_node_with_another_disk_is_another_replica() {
        let set = VoterSet::new([voter(1, None), voter(4, Some(7))]);
        let replica = |id, directory: Option<u128>| Replica { id: BrokerId(id), directory: directory.map(DirectoryId) };
        assert!(set.has(replica(4, Some(7))) && !set.has(replica(4, Some(8))) && !set.has(replica(4, None)));
        assert!(
            set.has(replica(1, None)) && set.has(replica(1, Some(8))),
            "a configured voter is known by its id alone"
        );
    }
}
