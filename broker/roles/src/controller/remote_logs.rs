//! The state of each partition's remote log (tiered storage). The controller orders the commits and fences old leaders.
//!
//! A state is stored as a setting of a broker that cannot exist, which earlier releases preserve and ignore. It
//! outlives its topic until the objects are deleted: nothing else proves that they may be.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::remote::RemoteLog;
use model::{BrokerId, PartitionId};

use super::record::BrokerConfig;
use super::{AlterConfigs, Command, ConfigChanges, ConfigResource, Image, Record, Refusal};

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

impl Image {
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
