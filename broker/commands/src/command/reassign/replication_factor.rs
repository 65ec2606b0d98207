//! `broker reassign start --replicas`: which replicas a topic gains or loses. As little as possible is copied.

use std::collections::BTreeMap;

use client::{Admin, BrokerInfo, Move, Target, TopicInfo, TopicPartition};
use host::real::RealHost;
use model::BrokerId;

use crate::command::cluster_access::refused;
use crate::failure::Failure;

/// What the command line asks for.
pub(super) struct Change<'a> {
    pub(super) name: &'a str,
    pub(super) count: usize,
    /// Only this partition.
    pub(super) partition: Option<i32>,
    /// The brokers to choose from; empty: the live ones, and those that have a replica already.
    pub(super) to: &'a [BrokerId],
}

impl Change<'_> {
    /// The partitions whose replicas change.
    pub(super) async fn targets(&self, admin: &Admin<RealHost>, topic: &TopicInfo) -> Result<Vec<Target>, Failure> {
        let brokers = admin.registered_brokers().await.map_err(refused)?;
        let moves = admin.reassignments().await.map_err(refused)?;
        self.plan(topic, &brokers, &moves).map_err(Failure::bad_input)
    }

    fn plan(
        &self,
        topic: &TopicInfo,
        brokers: &BTreeMap<BrokerId, BrokerInfo>,
        moves: &[Move],
    ) -> Result<Vec<Target>, String> {
        let candidates: Vec<BrokerId> = match self.to {
            [] => brokers.iter().filter(|(_, broker)| !broker.is_fenced).map(|(&id, _)| id).collect(),
            named => named.to_vec(),
        };
        let rack = |id: &BrokerId| brokers.get(id).and_then(|broker| broker.rack.as_deref());
        let in_same_rack = |id: &BrokerId, replicas: &[BrokerId]| {
            replicas.iter().filter(|other| *other != id && rack(id).is_some() && rack(other) == rack(id)).count()
        };
        let mut load = BTreeMap::<BrokerId, usize>::new();
        for id in topic.partitions.iter().flat_map(|partition| &partition.replicas) {
            *load.entry(*id).or_default() += 1;
        }
        let mut targets = Vec::new();
        for (index, partition) in (0_i32..).zip(&topic.partitions) {
            if self.partition.is_some_and(|only| only != index) {
                continue;
            }
            let place = TopicPartition::new(self.name, index);
            let leaving = moves.iter().find(|one| one.partition == place).map_or(&[][..], |one| &one.removing);
            let before: Vec<_> = partition.replicas.iter().copied().filter(|id| !leaving.contains(id)).collect();
            let mut replicas = before.clone();
            replicas.retain(|id| self.to.is_empty() || self.to.contains(id));
            while self.count < replicas.len() {
                // Replicas that are out of sync go first, the preferred leader last.
                let worst = replicas.iter().copied().max_by_key(|id| {
                    let is_follower = before.first() != Some(id);
                    (!partition.in_sync.contains(id), is_follower, in_same_rack(id, &replicas), load.get(id))
                });
                replicas.retain(|id| Some(*id) != worst);
                if let Some(count) = worst.and_then(|id| load.get_mut(&id)) {
                    *count -= 1;
                }
            }
            while replicas.len() < self.count {
                // Ties go round with the partitions, so that the second replicas are not all on one broker.
                let from = index as usize % candidates.len().max(1);
                let rotated = candidates[from..].iter().chain(&candidates[..from]);
                let free = rotated.filter(|id| !replicas.contains(id));
                let Some(&best) = free.min_by_key(|id| (in_same_rack(id, &replicas), load.get(id))) else {
                    let (count, have) = (self.count, replicas.len());
                    let remedy = if self.to.is_empty() { "start more brokers" } else { "list more brokers in --to" };
                    return Err(format!("{place} cannot have {count} replicas on {have} broker(s): {remedy}"));
                };
                replicas.push(best);
                *load.entry(best).or_default() += 1;
            }
            if replicas != before {
                targets.push((place, Some(replicas)));
            }
        }
        Ok(targets)
    }
}

#[cfg(test)]
mod tests {
    use client::PartitionInfo;
    use model::{Endpoint, LeaderEpoch, TopicId};

    use super::*;

    fn ids(ids: &[i32]) -> Vec<BrokerId> {
        ids.iter().copied().map(BrokerId).collect()
    }

    /// The new replicas of the partitions that change. Brokers 1 and 2 share a rack; 4 is fenced and out of sync.
    fn plan(replicas: &[&[i32]], count: usize, to: &[i32]) -> Result<Vec<Vec<i32>>, String> {
        let partition = |replicas: &&[i32]| PartitionInfo {
            leader: Some(BrokerId(replicas[0])),
            leader_epoch: LeaderEpoch(0),
            replicas: ids(replicas),
            in_sync: ids(replicas).into_iter().filter(|id| id.0 != 4).collect(),
        };
        let topic = TopicInfo { id: TopicId(1), partitions: replicas.iter().map(partition).collect() };
        let brokers = [(1, "a"), (2, "a"), (3, "b"), (4, "c")].map(|(id, rack)| {
            let endpoint = Endpoint::new("broker", 9092);
            (BrokerId(id), BrokerInfo { endpoint, rack: Some(rack.into()), is_fenced: id == 4 })
        });
        let change = Change { name: "t", count, partition: None, to: &ids(to) };
        let targets = change.plan(&topic, &brokers.into(), &[])?;
        Ok(targets.into_iter().map(|(_, to)| to.unwrap().iter().map(|id| id.0).collect()).collect())
    }

    #[test]
    fn replicas_are_added_on_live_brokers_in_other_racks_and_the_leader_stays() {
        assert_eq!(plan(&[&[1], &[3], &[3]], 2, &[]).unwrap(), [[1, 3], [3, 2], [3, 1]]);
        assert_eq!(plan(&[&[2], &[1, 2, 3]], 3, &[]).unwrap(), [[2, 3, 1]]);
    }

    #[test]
    fn replicas_that_are_out_of_sync_are_removed_first() {
        assert_eq!(plan(&[&[4, 1, 3], &[1, 2, 3]], 2, &[]).unwrap(), [[1, 3], [1, 3]]);
    }

    #[test]
    fn only_the_named_brokers_are_used() {
        assert_eq!(plan(&[&[1]], 2, &[2, 3]).unwrap(), [[2, 3]]);
        assert!(plan(&[&[1]], 3, &[2, 3]).unwrap_err().contains("--to"));
        assert!(plan(&[&[1]], 4, &[]).unwrap_err().contains("4 replicas on 3 broker(s)"));
    }
}
