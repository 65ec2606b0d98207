//! The state of each partition's remote log (tiered storage). The controller orders the commits and fences old leaders.
//!
//! A state is stored as a setting of a broker that cannot exist, which earlier releases preserve and ignore. It
//! outlives its topic until the objects are deleted: nothing else proves that they may be.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::remote::{RemoteLog, UploadId};
use model::{BrokerId, PartitionId};

use super::draft::changed;
use super::record::{BrokerConfig, PartitionChange};
use super::{AlterConfigs, Command, ConfigChanges, ConfigResource, Image, Record, Refusal, STORE_ID, Topic, facts};

pub(super) const OWNER: Option<BrokerId> = Some(BrokerId(-5));

/// The command that commits `state` for the partition of this [name](PartitionId::remote_name). Without a state, it
/// forgets a deleted partition.
pub fn commit_remote_log(name: String, state: Option<String>) -> Command {
    let resources = vec![(ConfigResource::Broker(OWNER), ConfigChanges::Whole(vec![(name, state)]))];
    Command::AlterConfigs(AlterConfigs { resources, validate_only: false })
}

pub(super) fn record(id: PartitionId, log: Option<&RemoteLog>) -> Record {
    Record::BrokerConfig(BrokerConfig { broker: OWNER, name: id.remote_name(), value: log.map(ToString::to_string) })
}

pub(super) fn commit(image: &Image, changes: &ConfigChanges) -> Result<Vec<Record>, Refusal> {
    let invalid = || Refusal::InvalidRequest("the request has no valid state of a remote log".into());
    let ConfigChanges::Whole(settings) = changes else { return Err(invalid()) };
    let [(name, state)] = &settings[..] else { return Err(invalid()) };
    if name == STORE_ID {
        // Of several brokers that propose an id, the first one decides.
        return Ok(image
            .store_id()
            .is_none()
            .then(|| facts::record(name.clone(), state.clone()))
            .into_iter()
            .collect());
    }
    let id = PartitionId::of_remote_name(name).ok_or_else(invalid)?;
    let next = state.as_deref().map(|text| RemoteLog::parse(text).ok_or_else(invalid)).transpose()?;
    let version = image.remote_logs.get(&id).map_or(0, |log| log.version);
    match (&next, image.partition(id)) {
        (None, Some(_)) => Err(invalid()),
        (Some(_), None) => Err(Refusal::UnknownTopicId),
        (Some(next), Some(partition)) if next.leader_epoch != partition.leader_epoch => Err(Refusal::FencedLeaderEpoch),
        (Some(next), Some(_)) if next.version.checked_sub(1) != Some(version) => Err(Refusal::InvalidUpdateVersion),
        (Some(_), Some(_)) | (None, None) => Ok(vec![record(id, next.as_ref())]),
    }
}

/// Tiering is enabled again for `topic`. Empties the remote logs whose leaders have not acted on its being disabled.
/// The new leader epoch tells later uploads from the discarded ones.
pub(super) fn discard_remaining(image: &Image, topic: &Topic) -> Vec<Record> {
    let mut records = Vec::new();
    for (index, partition) in (0..).zip(&topic.partitions) {
        let id = PartitionId { topic: topic.id, index };
        let Some(log) = image.remote_logs.get(&id).filter(|log| log.is_enabled && !log.is_empty()) else { continue };
        let (mut empty, leader_epoch) = (RemoteLog::default().starting_at(log.start), partition.leader_epoch.next());
        (empty.leader_epoch, empty.version, empty.is_enabled) = (leader_epoch, log.version + 1, true);
        empty.first_upload = UploadId { leader_epoch, number: 0 };
        let change = changed(id, partition, partition.leader, partition.in_sync.clone(), true);
        records.extend([record(id, Some(&empty)), Record::PartitionChange(PartitionChange { leader_epoch, ..change })]);
    }
    records
}

impl Image {
    /// A topic that is tiered, or still has records in the object store.
    pub(super) fn first_tiered_topic(&self) -> Option<&str> {
        let mut with_records = self.remote_logs.iter().filter(|(_, log)| !log.is_empty());
        let enabled = self.topics.values().find(|topic| super::tiering_rules::is_enabled(&topic.configs));
        enabled.or_else(|| with_records.find_map(|(id, _)| self.topics.get(&id.topic))).map(|topic| topic.name.as_str())
    }

    /// Of the partitions that have ever been tiered, including deleted ones.
    pub fn remote_logs(&self) -> &Arc<BTreeMap<PartitionId, Arc<RemoteLog>>> {
        &self.remote_logs
    }

    pub(super) fn set_remote_log(&mut self, record: &BrokerConfig) {
        let Some(id) = PartitionId::of_remote_name(&record.name) else { return };
        let log = record.value.as_deref().and_then(RemoteLog::parse).map(Arc::new);
        let logs = Arc::make_mut(&mut self.remote_logs);
        let before = match &log {
            Some(log) => logs.insert(id, log.clone()),
            None => logs.remove(&id),
        };
        if let Some(before) = before {
            self.leaves(&(id, before.to_string()));
        }
        if let Some(log) = log {
            self.enters(&(id, log.to_string()));
        }
    }
}
