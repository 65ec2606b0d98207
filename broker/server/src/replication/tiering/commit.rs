//! Commits the state of a remote log at the controller.
//!
//! The request is an AlterPartition without partitions, which only brokers may send. A tagged field has the name of the
//! partition, a space and the state. The leader learns the outcome from the metadata, so a lost response needs no care.

use std::collections::BTreeMap;
use std::time::Duration;

use host::{Host, timeout};
use model::remote::RemoteLog;
use model::{LeaderEpoch, Offset};
use protocol::ErrorCode;
use protocol::messages::AlterPartitionRequest;
use roles::controller::{Command, commit_remote_log};
use roles::replica::Refusal;

use super::TieringError;
use crate::replication::ReplicaManager;
use crate::replication::isr_updates::{self, ALTER_PARTITION_VERSION};
use crate::replication::partition::Partition;

const TAG: i32 = 10_000;

/// How long a leader waits for the metadata before it sends a commit again.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The controller's command, if `request` is a commit.
pub(crate) fn command_of(request: &AlterPartitionRequest) -> Option<Command> {
    let text = String::from_utf8_lossy(request.unknown_tagged_fields.get(&TAG)?);
    let (name, state) = text.split_once(' ').map_or((&*text, None), |(name, state)| (name, Some(state.into())));
    Some(commit_remote_log(name.into(), state))
}

/// `name` is that of a partition, or of the store's id. Without a state, the controller forgets the deleted partition.
pub(super) async fn send<H: Host>(replicas: &ReplicaManager<H>, name: &str, state: Option<String>) {
    let text = state.map_or_else(|| name.to_owned(), |state| format!("{name} {state}"));
    let request = isr_updates::request(replicas, &BTreeMap::new());
    let request = request.with_unknown_tagged_fields(BTreeMap::from([(TAG, text.into())]));
    let controller = &replicas.cluster.controller;
    match controller.call(ALTER_PARTITION_VERSION, &request).await {
        Ok(response) if response.error_code == ErrorCode::NotController.code() => controller.disconnect().await,
        Ok(_) => {}
        Err(error) => tracing::debug!(name, %error, "cannot commit the state of the remote log"),
    }
}

/// Commits what `change` makes of the current state, until it has nothing to change. After an error, the last state
/// may still be committed, but only if no other one is first.
pub(super) async fn update<H: Host>(
    replicas: &ReplicaManager<H>,
    partition: &Partition<H>,
    epoch: LeaderEpoch,
    change: impl Fn(&RemoteLog) -> Option<RemoteLog>,
) -> Result<(), TieringError> {
    let (host, mut applied) = (&replicas.host, replicas.cluster.applied.subscribe());
    let deadline = host.now() + replicas.config.request_timeout;
    let leads = || partition.leads() == Some(epoch);
    loop {
        if !leads() {
            return Err(Refusal::NotLeaderOrFollower.into());
        }
        let current = partition.remote().unwrap_or_default();
        let Some(mut next) = change(&current) else { return Ok(()) };
        if deadline <= host.now() {
            return Err(TieringError::NotCommitted);
        }
        (next.leader_epoch, next.version) = (epoch, current.version + 1);
        Box::pin(send(replicas, &partition.id.remote_name(), Some(next.to_string()))).await;
        let is_unchanged = || leads() && partition.remote().map_or(0, |remote| remote.version) == current.version;
        let changed = async { while is_unchanged() && applied.changed().await.is_ok() {} };
        let _sent_again = timeout(host, RETRY_INTERVAL, changed).await;
    }
}

/// Commits the start offset that DeleteRecords asks for, if the partition is tiered. The store is not needed for that.
pub(crate) async fn delete_below<H: Host>(
    replicas: &ReplicaManager<H>,
    partition: &Partition<H>,
    below: Offset,
) -> Result<(), TieringError> {
    let change = |log: &RemoteLog| (log.is_enabled && log.start < below).then(|| log.starting_at(below));
    match partition.leads().filter(|_| partition.remote().is_some()) {
        Some(epoch) => update(replicas, partition, epoch, change).await,
        None => Ok(()),
    }
}
