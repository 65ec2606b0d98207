//! A decision under construction: its records, and the image with them applied.

use model::sorted::SortedMap;
use model::{BrokerId, Bug, DirectoryId, MetadataVersion, PartitionId, Planted};

use super::record::{BrokerChange, PartitionChange, UnregisterBroker};
use super::{Image, Partition, Record, Settings, TopicDefaults, TopicSetting};

pub(super) struct Draft {
    pub(super) image: Image,
    pub(super) records: Vec<Record>,
    pub(super) planted: Planted,
    defaults: TopicDefaults,
    /// The replica count of each log directory, computed on first use.
    pub(super) held: Option<SortedMap<DirectoryId, usize>>,
    /// The newest metadata version that this release supports.
    newest: MetadataVersion,
}

impl Draft {
    pub(super) fn new(image: &Image, settings: &Settings) -> Draft {
        Draft {
            image: image.clone(),
            records: Vec::new(),
            planted: settings.planted,
            defaults: settings.topic_defaults.clone(),
            held: None,
            newest: settings.metadata_version_max,
        }
    }

    pub(super) fn push(&mut self, record: Record) {
        match record {
            Record::PartitionChange(change) => self.push_change(change, &[]),
            record => self.append(record),
        }
    }

    /// Like [`Draft::push`], but a partition that changes is left without eligible replicas.
    pub(super) fn append(&mut self, mut record: Record) {
        if let Record::PartitionChange(change) = &mut record {
            change.last_leader = self.last_leader(change);
            self.place_newcomers(change);
        }
        self.image.apply(&record);
        let places = match &record {
            Record::Partition(made) => self.first_places(made),
            _ => None,
        };
        self.records.push(record);
        if let Some(places) = places.map(Record::PartitionChange) {
            self.image.apply(&places);
            self.records.push(places);
        }
    }

    /// The last leader, if `change` leaves the partition leaderless and the metadata version can record it.
    fn last_leader(&self, change: &PartitionChange) -> Option<BrokerId> {
        let level =
            if self.planted.has(Bug::NewerRecordsBelowLevel) { self.newest } else { self.image.metadata_version() };
        let id = PartitionId { topic: change.topic, index: change.index };
        let before = self.image.partition(id).filter(|_| level.has_last_leaders() && change.leader.is_none())?;
        before.leader.or(before.last_leader)
    }

    /// Fences a registered broker, or takes the fence away, and settles its partitions.
    pub(super) fn fence(&mut self, broker: BrokerId, fenced: bool) {
        self.change_broker(broker, |change| change.fenced = Some(fenced));
        self.settle_partitions_of(&[broker]);
    }

    /// Fences all `brokers` before any election, so that none of them is elected and left as the only in-sync replica.
    pub(super) fn fence_all(&mut self, brokers: &[BrokerId]) {
        brokers.iter().for_each(|&broker| self.change_broker(broker, |change| change.fenced = Some(true)));
        self.settle_partitions_of(brokers);
    }

    /// Fences a broker, which moves its leaderships, and then unregisters it.
    pub(super) fn unregister(&mut self, broker: BrokerId) {
        let Some(registration) = self.image.brokers.get(&broker) else { return };
        let epoch = registration.epoch;
        self.fence(broker, true);
        self.push(Record::UnregisterBroker(UnregisterBroker { broker, epoch }));
    }

    pub(super) fn begin_controlled_shutdown(&mut self, broker: BrokerId) {
        self.change_broker(broker, |change| change.in_controlled_shutdown = Some(true));
        self.settle_partitions_of(&[broker]);
    }

    /// Records a broker's remaining log directories, and takes its replicas in the others offline.
    pub(super) fn leave_directories(&mut self, broker: BrokerId, left: Vec<DirectoryId>) {
        self.change_broker(broker, |change| change.directories = Some(left));
        self.settle_partitions_of(&[broker]);
    }

    pub(super) fn change_broker(&mut self, broker: BrokerId, change: impl FnOnce(&mut BrokerChange)) {
        let Some(registration) = self.image.brokers.get(&broker) else { return };
        let mut changed = BrokerChange { broker, epoch: registration.epoch, ..BrokerChange::default() };
        change(&mut changed);
        self.push(Record::BrokerChange(changed));
    }

    /// Brings every partition with a replica on one of `brokers` in line with who is active.
    pub(super) fn settle_partitions_of(&mut self, brokers: &[BrokerId]) {
        self.change_partitions_of(brokers, |draft, id, partition| draft.settled(id, partition));
    }

    /// After an unclean shutdown `broker` may lack records that it acknowledged but had not synced. Removes it from the
    /// in-sync and eligible sets, unless it is the only member.
    pub(super) fn distrust(&mut self, broker: BrokerId) {
        let changes = self.changes_of(&[broker], |draft, id, partition| {
            let eligible = draft.image.eligible_replicas(id);
            let mut others: Vec<BrokerId> = partition.in_sync.iter().copied().filter(|&one| one != broker).collect();
            if others.is_empty() {
                others = eligible.to_vec();
            }
            let is_trusted = partition.in_sync.contains(&broker) || eligible.contains(&broker);
            let leader = partition.leader.filter(|leader| *leader != broker);
            (is_trusted && !others.is_empty()).then(|| changed(id, partition, leader, others, false))
        });
        changes.into_iter().for_each(|change| self.push_change(change, &[broker]));
    }

    pub(super) fn change_partitions_of(
        &mut self,
        brokers: &[BrokerId],
        change: impl Fn(&Draft, PartitionId, &Partition) -> Option<PartitionChange>,
    ) {
        self.changes_of(brokers, change).into_iter().for_each(|change| self.push_change(change, &[]));
    }

    fn changes_of(
        &self,
        brokers: &[BrokerId],
        change: impl Fn(&Draft, PartitionId, &Partition) -> Option<PartitionChange>,
    ) -> Vec<PartitionChange> {
        let mut changes = Vec::new();
        for topic in self.image.topics.values() {
            for (index, partition) in (0..).zip(&topic.partitions) {
                if brokers.iter().any(|broker| partition.replicas.contains(broker)) {
                    let id = PartitionId { topic: topic.id, index };
                    changes.extend(change(self, id, partition));
                }
            }
        }
        changes
    }

    /// True if `unclean.leader.election.enable` applies to the topic.
    pub(super) fn elects_unclean(&self, id: PartitionId) -> bool {
        let Some(setting) = TopicSetting::of_topic("unclean.leader.election.enable") else { return false };
        let topic = self.image.topics.get(&id.topic).map(|topic| &**topic);
        setting.sources(&self.image, topic, &self.defaults).first().is_some_and(|(_, value)| *value == "true")
    }

    /// The winner of an unclean election: the last leader if it is online, since it has the most records, or else the
    /// first online replica.
    pub(super) fn any_live(&self, partition: &Partition) -> Option<BrokerId> {
        let last = partition.last_leader.filter(|last| partition.replicas.contains(last));
        let mut candidates = last.into_iter().chain(partition.replicas.iter().copied());
        candidates.find(|&replica| self.image.is_online(partition, replica))
    }

    /// The change that a partition needs, if any. Offline replicas leave the in-sync set, and an online member leads.
    /// If all members are offline, the set is kept without a leader: each has every committed record, so the first to
    /// return may lead (as in KIP-966).
    pub(super) fn settled(&self, id: PartitionId, partition: &Partition) -> Option<PartitionChange> {
        let is_online = |replica| self.image.is_online(partition, replica);
        let active: Vec<BrokerId> = partition.in_sync.iter().copied().filter(|&member| is_online(member)).collect();
        if active.is_empty() {
            model::reached!("nobody of an in-sync set was left");
        }
        if partition.leader.is_none() && !active.is_empty() {
            model::reached!("a partition without a leader got one");
        }
        let mut in_sync = if active.is_empty() { partition.in_sync.clone() } else { active };
        let may_lead = |broker| is_online(broker) || self.planted.has(Bug::ElectFenced);
        let mut leader = partition.leader.filter(|leader| in_sync.contains(leader) && may_lead(*leader));
        if leader.is_none() {
            let live = || partition.replicas.iter().copied().filter(|&replica| is_online(replica));
            leader = live().find(|replica| in_sync.contains(replica));
            if self.planted.has(Bug::ElectOutOfSync)
                && let Some(any) = live().next_back()
            {
                leader = Some(any);
                in_sync = vec![any];
            }
        }
        if leader.is_none()
            && self.image.eligible_replicas(id).is_empty()
            && self.elects_unclean(id)
            && let Some(any) = self.any_live(partition)
        {
            model::reached!("a replica that was not in sync was elected, since its topic allows it");
            (leader, in_sync) = (Some(any), vec![any]);
        }
        if leader == partition.leader && in_sync == partition.in_sync {
            return None;
        }
        Some(changed(id, partition, leader, in_sync, self.planted.has(Bug::LeaderWithoutNewEpoch)))
    }
}

/// Changes the leader and in-sync set. Bumps the partition epoch, and for a new leader also the leader epoch, unless
/// `keeps_epoch`.
pub(super) fn changed(
    id: PartitionId,
    partition: &Partition,
    leader: Option<BrokerId>,
    in_sync: Vec<BrokerId>,
    keeps_epoch: bool,
) -> PartitionChange {
    let keeps_epoch = keeps_epoch || leader == partition.leader;
    PartitionChange {
        topic: id.topic,
        index: id.index,
        in_sync,
        leader,
        leader_epoch: if keeps_epoch { partition.leader_epoch } else { partition.leader_epoch.next() },
        partition_epoch: partition.partition_epoch.next(),
        replicas: None,
        adding: None,
        removing: None,
        last_leader: None,
        directories: None,
    }
}
