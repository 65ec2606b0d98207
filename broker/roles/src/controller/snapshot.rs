//! Converts an image to and from snapshot records (KIP-630). The same image always gives the same records.

use model::{BrokerEpoch, BrokerId, Bug, Offset, PartitionId, Planted, ProducerId};

use super::SecurityRecord;
use super::image::{Image, Partition, Registration, Topic};
use super::record::{
    BrokerChange, BrokerConfig, FeatureLevel, PartitionChange, PartitionRecord, ProducerIds, Record, RegisterBroker,
    TopicConfig, TopicRecord,
};

impl Image {
    /// Records from which [`Image::from_records`] makes this image again.
    pub fn records(&self, planted: Planted) -> Vec<Record> {
        // Destructured so that a new field does not compile until it is handled here.
        let Image {
            end: _,
            brokers,
            topics,
            topic_ids: _,
            broker_configs,
            eligible,
            remote_logs,
            voters,
            next_producer_id,
            security,
            level,
            digest: _,
        } = self;
        // The version comes first, so that a release that does not support it stops reading.
        let mut records: Vec<Record> = level.map(FeatureLevel::of).map(Record::FeatureLevel).into_iter().collect();
        for (&broker, registration) in brokers {
            tell_broker(broker, registration, &mut records);
        }
        for topic in topics.values() {
            tell_topic(topic, &mut records);
        }
        records.extend(eligible.iter().map(|(id, replicas)| super::eligible::record(*id, replicas)));
        records.extend(remote_logs.iter().map(|(id, log)| super::remote_logs::record(*id, Some(log))));
        for ((broker, name), value) in broker_configs.iter() {
            let (name, value) = (name.clone(), Some(value.clone()));
            records.push(Record::BrokerConfig(BrokerConfig { broker: *broker, name, value }));
        }
        records.extend(voters.as_deref().cloned().map(Record::Voters));
        if *next_producer_id != ProducerId::default() && !planted.has(Bug::SnapshotForgetsProducerIds) {
            // The owner of the last block is neither kept nor needed.
            let (broker, broker_epoch) = (BrokerId(-1), BrokerEpoch(-1));
            records.push(Record::ProducerIds(ProducerIds { broker, broker_epoch, next: *next_producer_id }));
        }
        let is_kept =
            |record: &_| !(planted.has(Bug::SnapshotForgetsAcls) && matches!(record, SecurityRecord::AddAcl(_)));
        records.extend(security.records().filter(is_kept).map(Record::Security));
        records
    }

    /// Rebuilds the image from a snapshot that ends at `end`.
    pub fn from_records<'a>(records: impl IntoIterator<Item = &'a Record>, end: Offset) -> Image {
        let mut image = Image::default();
        records.into_iter().for_each(|record| image.apply(record));
        image.end = end;
        image
    }
}

fn tell_broker(broker: BrokerId, registration: &Registration, records: &mut Vec<Record>) {
    let Registration {
        epoch,
        incarnation,
        endpoint,
        rack,
        versions,
        fenced,
        in_controlled_shutdown,
        directories,
        listeners,
        directory_epochs,
    } = registration;
    records.push(Record::RegisterBroker(RegisterBroker {
        broker,
        incarnation: *incarnation,
        endpoint: endpoint.clone(),
        rack: rack.clone(),
        epoch: Some(*epoch),
        versions: Some(*versions),
        directories: (!directories.is_empty()).then(|| directories.clone()),
        listeners: (!listeners.is_empty()).then(|| listeners.clone()),
        directory_epochs: (!directory_epochs.is_empty()).then(|| directory_epochs.clone()),
    }));
    records.push(Record::BrokerChange(BrokerChange {
        broker,
        epoch: *epoch,
        fenced: Some(*fenced),
        in_controlled_shutdown: Some(*in_controlled_shutdown),
        directories: None,
        directory_epochs: None,
    }));
}

fn tell_topic(topic: &Topic, records: &mut Vec<Record>) {
    let Topic { id, name, partitions, configs } = topic;
    records.push(Record::Topic(TopicRecord { id: *id, name: name.clone() }));
    for (index, partition) in (0..).zip(partitions) {
        tell_partition(PartitionId { topic: *id, index }, partition, records);
    }
    for (name, value) in configs {
        let (name, value) = (name.clone(), Some(value.clone()));
        records.push(Record::TopicConfig(TopicConfig { topic: *id, name, value }));
    }
}

fn tell_partition(id: PartitionId, partition: &Partition, records: &mut Vec<Record>) {
    let Partition {
        replicas,
        in_sync,
        adding,
        removing,
        leader,
        leader_epoch,
        partition_epoch,
        last_leader,
        directories,
    } = partition;
    let PartitionId { topic, index } = id;
    records.push(Record::Partition(PartitionRecord {
        topic,
        index,
        replicas: replicas.clone(),
        in_sync: in_sync.clone(),
        leader: *leader,
        leader_epoch: *leader_epoch,
        partition_epoch: *partition_epoch,
    }));
    if partition.is_moving() || last_leader.is_some() || !directories.is_empty() {
        records.push(Record::PartitionChange(PartitionChange {
            topic,
            index,
            in_sync: in_sync.clone(),
            leader: *leader,
            leader_epoch: *leader_epoch,
            partition_epoch: *partition_epoch,
            replicas: None,
            adding: Some(adding.clone()),
            removing: Some(removing.clone()),
            last_leader: *last_leader,
            directories: (!directories.is_empty())
                .then(|| directories.iter().map(|(&replica, &directory)| (replica, directory)).collect()),
        }));
    }
}
