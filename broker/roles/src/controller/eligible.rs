//! Eligible leader replicas: they have left the in-sync set, but still have every committed record (after KIP-966).
//!
//! The controller cannot know whether the brokers that remain in a set are alive. So a replica that leaves stays
//! eligible, and the high watermark waits for it, until the leader *releases* it by proposing the unchanged set. Only a
//! live leader with `min.insync.replicas` in sync does that. When a partition loses its leader and has no other in-sync
//! replica online, the eligible replicas return to the set, and the first one online leads.
//!
//! The list is stored as a setting of a broker that cannot exist, in the record after the partition's change.

use model::{BrokerId, MetadataVersion, PartitionId, TopicId};

use super::draft::Draft;
use super::record::{BrokerConfig, PartitionChange};
use super::{Image, Record};

pub(super) const OWNER: Option<BrokerId> = Some(BrokerId(-4));

pub(super) fn record(id: PartitionId, replicas: &[BrokerId]) -> Record {
    let value = replicas.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let name = format!("{:x}/{}", id.topic.0, id.index);
    Record::BrokerConfig(BrokerConfig { broker: OWNER, name, value: Some(value) })
}

pub(super) fn parse(record: &BrokerConfig) -> Option<(PartitionId, Vec<BrokerId>)> {
    let (topic, index) = record.name.split_once('/')?;
    let id = PartitionId { topic: TopicId(u128::from_str_radix(topic, 16).ok()?), index: index.parse().ok()? };
    let replicas = record.value.as_ref()?.split(',').map(|replica| replica.parse().ok().map(BrokerId));
    Some((id, replicas.collect::<Option<_>>()?))
}

impl Image {
    /// The replicas outside the in-sync set that may still be elected. A partition without a leader has none.
    pub fn eligible_replicas(&self, id: PartitionId) -> &[BrokerId] {
        self.eligible.get(&id).map_or(&[], Vec::as_slice)
    }

    pub(super) fn has_eligible_replicas(&self) -> bool {
        MetadataVersion::ELIGIBLE_REPLICAS <= self.metadata_version()
    }
}

impl Draft {
    /// Changes a partition. Replicas that leave its in-sync set become eligible, except for those that are `released`.
    pub(super) fn push_change(&mut self, mut change: PartitionChange, released: &[BrokerId]) {
        let id = PartitionId { topic: change.topic, index: change.index };
        let mut eligible = self.eligible_after(id, &change);
        eligible.retain(|replica| !released.contains(replica));
        if eligible.is_empty() {
            self.append(Record::PartitionChange(change));
        } else if change.leader.is_some() {
            self.append(Record::PartitionChange(change));
            self.append(record(id, &eligible));
        } else {
            model::reached!("eligible replicas returned to an in-sync set");
            change.in_sync.extend(eligible);
            self.append(Record::PartitionChange(change));
            if let Some(election) = self.image.partition(id).and_then(|partition| self.settled(id, partition)) {
                self.push_change(election, &[]);
            }
        }
    }

    fn eligible_after(&self, id: PartitionId, change: &PartitionChange) -> Vec<BrokerId> {
        let Some(before) = self.image.partition(id) else { return Vec::new() };
        let is_unclean = change.leader.is_some_and(|leader| !before.in_sync.contains(&leader));
        let forgets = model::planted!(
            self.planted,
            "complete-replicas-forgotten",
            missing: "The controller never elects a replica that has left the in-sync set, \
                even if nothing was committed without it.",
            had: "Kafka before 4.1 (KIP-966); Trial's broker",
            breaks: "after an outage, partitions wait for the broker that was fenced last",
        );
        if is_unclean || forgets || !self.image.has_eligible_replicas() {
            return Vec::new();
        }
        // A move between two working directories keeps the log. A disk that was replaced or rolled back does not.
        let keeps_log = |replica: &BrokerId| {
            change.directories.as_ref().is_none_or(|directories| {
                let from = before.directories.get(replica);
                let to = directories.iter().find(|(owner, _)| owner == replica).map(|(_, directory)| directory);
                let online = self.image.brokers.get(replica).map_or(&[][..], |broker| &broker.directories);
                from == to || [from, to].iter().all(|directory| directory.is_some_and(|one| online.contains(one)))
            })
        };
        let replicas = change.replicas.as_ref().unwrap_or(&before.replicas);
        let complete = before.in_sync.iter().chain(self.image.eligible_replicas(id)).copied();
        complete.filter(|one| replicas.contains(one) && !change.in_sync.contains(one) && keeps_log(one)).collect()
    }
}
