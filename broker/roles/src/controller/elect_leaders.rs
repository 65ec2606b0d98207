//! Leader elections, on request (KIP-183, KIP-460) or to correct leader imbalance.
//!
//! An unclean election gives a leaderless partition to an out-of-sync replica, and loses the records that it lacks. It
//! happens only on an operator's request or with `unclean.leader.election.enable`.

use model::sorted::SortedMap;
use model::{BrokerId, PartitionId};

use super::draft::{Draft, changed};
use super::record::PartitionChange;
use super::{Controller, Decision, ElectLeaders, Election, ROLLED_BACK, Record, Refusal, Reply};
use crate::limits::LEADERS_MOVED_AT_ONCE_MAX;

impl Controller {
    pub(super) fn elect_leaders(&self, request: &ElectLeaders) -> Decision {
        let mut draft = self.draft();
        let mut results = Vec::new();
        for (name, index) in self.asked(request) {
            let topic = draft.image.topic_by_name(&name).map(|topic| topic.id);
            let elected = match topic.map(|topic| PartitionId { topic, index }) {
                Some(id) => elect(&draft, request.election, id),
                None => Err(Refusal::UnknownTopicOrPartition),
            };
            let elected = elected.map(|change| draft.push(Record::PartitionChange(change)));
            // A request for all partitions omits those that needed no election.
            if request.partitions.is_some() || elected != Err(Refusal::ElectionNotNeeded) {
                results.push(((name, index), elected));
            }
        }
        Decision { records: draft.records, reply: Reply::LeadersElected(results) }
    }

    /// The requested partitions, or all of them.
    fn asked(&self, request: &ElectLeaders) -> Vec<(String, i32)> {
        let all = || {
            let topics = self.image.topics.values();
            let of =
                topics.flat_map(|topic| (0..).take(topic.partitions.len()).map(|index| (topic.name.clone(), index)));
            of.collect()
        };
        request.partitions.clone().unwrap_or_else(all)
    }

    /// Gives partitions back to their preferred leaders, for each broker that leads too few of its own
    /// (`leader.imbalance.per.broker.percentage`).
    pub(super) fn balance_leaders(&self) -> Decision {
        let mut own: SortedMap<BrokerId, (usize, Vec<PartitionId>)> = SortedMap::new();
        for (id, partition) in self.image.partitions() {
            let Some(&preferred) = partition.replicas.first() else { continue };
            let (count, elsewhere) = own.entry(preferred).or_default();
            *count += 1;
            if partition.leader != Some(preferred) {
                elsewhere.push(id);
            }
        }
        let tolerated = self.settings.leader_imbalance.map_or(100, |imbalance| imbalance.percentage_max);
        let mut draft = self.draft();
        let too_many = |count: usize, elsewhere: usize| count * tolerated < elsewhere * 100;
        let unbalanced = own.into_values().filter(|(count, elsewhere)| too_many(*count, elsewhere.len()));
        for id in unbalanced.flat_map(|(_, elsewhere)| elsewhere).take(LEADERS_MOVED_AT_ONCE_MAX) {
            if let Ok(change) = elect(&draft, Election::Preferred, id) {
                model::reached!("a partition was given back to its preferred leader");
                draft.push(Record::PartitionChange(change));
            }
        }
        Decision { records: draft.records, reply: Reply::LeadersBalanced }
    }
}

fn elect(draft: &Draft, election: Election, id: PartitionId) -> Result<PartitionChange, Refusal> {
    let partition = draft.image.partition(id).ok_or(Refusal::UnknownTopicOrPartition)?;
    let may_lead = |broker: &BrokerId| draft.image.is_online(partition, *broker);
    match election {
        Election::Preferred => {
            let preferred = partition.replicas.first().copied().ok_or(Refusal::PreferredLeaderNotAvailable)?;
            if partition.leader == Some(preferred) {
                return Err(Refusal::ElectionNotNeeded);
            }
            if !partition.in_sync.contains(&preferred) || !may_lead(&preferred) {
                return Err(Refusal::PreferredLeaderNotAvailable);
            }
            Ok(changed(id, partition, Some(preferred), partition.in_sync.clone(), false))
        }
        Election::Unclean => {
            if partition.leader.is_some() {
                return Err(Refusal::ElectionNotNeeded);
            }
            // A replica that was rolled back has some of the records; one whose disk is gone has none.
            let has_nothing = |replica: &BrokerId| partition.directories.get(replica) != Some(&ROLLED_BACK);
            let active = partition.replicas.iter().copied().filter(|&replica| draft.image.is_active(replica));
            let on_a_lost_disk = || active.min_by_key(has_nothing);
            let any = draft.any_live(partition).or_else(on_a_lost_disk).ok_or(Refusal::NoEligibleLeader)?;
            model::reached!("a replica that was not in sync was elected by order");
            let mut change = changed(id, partition, Some(any), vec![any], false);
            if !may_lead(&any) {
                // The replica's disk was lost or rolled back. Drop its directory assignment so that it can lead with
                // what it has.
                let others = partition.directories.iter().filter(|(replica, _)| **replica != any);
                change.directories = Some(others.map(|(&replica, &directory)| (replica, directory)).collect());
            }
            Ok(change)
        }
    }
}
