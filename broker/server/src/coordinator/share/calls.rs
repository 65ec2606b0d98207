//! Requests to the share coordinator of a share-partition, on this broker or another one.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::iter;
use host::{Host, buggify, timeout};
use model::sorted::SortedMap;
use model::{BrokerId, LeaderEpoch};
use parking_lot::Mutex;
use protocol::ErrorCode;
use protocol::messages::{
    DeleteShareGroupStateRequest, InitializeShareGroupStateRequest, ReadShareGroupStateRequest,
    WriteShareGroupStateRequest, delete_share_group_state_request as delete,
    initialize_share_group_state_request as initialize, read_share_group_state_request as read,
};
use protocol::share::STATE_EPOCH;
use roles::group::Name;
use roles::group::share::{ChangeKind, StateChange};
use roles::share::{Operation, ShareCoordinator, ShareKey, StoredState};
use tokio::sync::Semaphore;

use super::wire::{StateApi, progress_read, wire_start, write_request};
use super::{StateRequest, coordinator_key};
use crate::coordinator::{Coordinators, SHARE_STATE_TOPIC, partition_of};

const VERSION: i16 = 0;
/// Requests in flight to one other broker. Each has its own connection.
const CALLS_MAX: usize = 32;
/// Partitions of one request or change that are processed at a time, so that they do not fill a coordinator's queue.
const CONCURRENCY_MAX: usize = 256;
/// The same for the changes of all groups together. Each attempt takes about 3 KB.
const CHANGES_MAX: usize = 8 * CONCURRENCY_MAX;
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

pub(in crate::coordinator) struct CallLimits {
    by_broker: Mutex<SortedMap<BrokerId, Arc<Semaphore>>>,
    changes: Semaphore,
}

impl Default for CallLimits {
    fn default() -> CallLimits {
        CallLimits { by_broker: Mutex::default(), changes: Semaphore::new(CHANGES_MAX) }
    }
}

impl<H: Host> Coordinators<H> {
    /// Serves a request with the share coordinators of this broker.
    pub(crate) async fn serve_share_state<A: StateApi>(&self, request: &A) -> A::Response {
        let outcomes = iter(request.operations()).map(|(key, operation)| self.serve_operation(key, operation));
        request.respond(outcomes.buffered(CONCURRENCY_MAX).collect::<Vec<_>>().await.into_iter())
    }

    async fn serve_operation(&self, key: ShareKey, operation: Option<Operation>) -> Result<StoredState, i16> {
        let operation = operation.filter(|_| 0 <= key.partition.index).ok_or(ErrorCode::InvalidRequest.code())?;
        let request = StateRequest { coordinator_key: coordinator_key(&key), key, operation };
        self.send::<ShareCoordinator>(request).await.map_err(|error| error.share_code())
    }

    /// One attempt. After a retriable error the request may still take effect.
    pub(crate) async fn call_share_coordinator<A: StateApi>(
        &self,
        key: &ShareKey,
        partition: A::Partition,
    ) -> Result<A::Result, ErrorCode> {
        let (image, request) = (self.cluster.image(), A::single(key, partition));
        let partition = partition_of(&image, SHARE_STATE_TOPIC, &coordinator_key(key));
        let leader = partition.and_then(|id| image.partition(id)?.leader).ok_or(ErrorCode::CoordinatorNotAvailable)?;
        if buggify!(self.host, "a request to a share coordinator arrived after its retry", 0.1) {
            self.cluster.send_late(leader, VERSION, &request);
            return Err(ErrorCode::RequestTimedOut);
        }
        let call = Box::pin(async {
            if leader == self.config.node_id {
                return Some(self.serve_share_state(&request).await);
            }
            let limit = self
                .share_calls
                .by_broker
                .lock()
                .entry(leader)
                .or_insert_with(|| Semaphore::new(CALLS_MAX).into())
                .clone();
            let _permit = limit.acquire().await;
            self.cluster.call_broker(leader, VERSION, &request).await.ok()
        });
        let response = timeout(&self.host, self.config.shares.write_timeout, call).await;
        A::single_result(response.ok().flatten().ok_or(ErrorCode::CoordinatorNotAvailable)?)
    }

    /// Reads the state, and fences the leaders of earlier epochs.
    pub(crate) async fn read_share_state(
        &self,
        key: &ShareKey,
        leader_epoch: LeaderEpoch,
    ) -> Result<StoredState, ErrorCode> {
        let request = read::PartitionData::default().with_leader_epoch(leader_epoch.0);
        let result = self.call_share_coordinator::<ReadShareGroupStateRequest>(key, request).await?;
        let progress = progress_read(&result).ok_or(ErrorCode::UnknownServerError)?;
        Ok(StoredState { state_epoch: result.state_epoch, leader_epoch, progress })
    }

    pub(crate) async fn write_share_state(&self, key: &ShareKey, state: &StoredState) -> Result<(), ErrorCode> {
        self.call_share_coordinator::<WriteShareGroupStateRequest>(key, write_request(state)).await.map(drop)
    }

    /// Returns once every partition has the change, or a later one.
    pub(in crate::coordinator) async fn change_share_state(&self, group: &Name, change: StateChange) {
        let StateChange { kind, state_epoch, partitions } = change;
        let change_one = |(partition, start)| async move {
            let key = ShareKey { group: group.clone(), partition };
            loop {
                let permit = self.share_calls.changes.acquire().await;
                let error = if kind == ChangeKind::Initialize {
                    let request = initialize::PartitionData::default().with_state_epoch(state_epoch);
                    let request = request.with_start_offset(wire_start(start));
                    Box::pin(self.call_share_coordinator::<InitializeShareGroupStateRequest>(&key, request)).await.err()
                } else {
                    let mut request = delete::PartitionData::default();
                    STATE_EPOCH.set(&mut request.unknown_tagged_fields, state_epoch.into());
                    Box::pin(self.call_share_coordinator::<DeleteShareGroupStateRequest>(&key, request)).await.err()
                };
                drop(permit);
                if error.is_none_or(|error| error == ErrorCode::FencedStateEpoch) {
                    return;
                }
                self.host.sleep(RETRY_BACKOFF).await;
            }
        };
        iter(partitions).for_each_concurrent(CONCURRENCY_MAX, change_one).await;
    }
}
