//! The five APIs of the share coordinator. They differ only in what a request and a response say about a partition.

use model::{DeliveryState, LeaderEpoch, Offset, PartitionId, ShareProgress, StateBatch};
use protocol::messages::{
    AnyRequest, DeleteShareGroupStateRequest, InitializeShareGroupStateRequest, ReadShareGroupStateRequest,
    ReadShareGroupStateSummaryRequest, WriteShareGroupStateRequest, delete_share_group_state_request as delete,
    delete_share_group_state_response as deleted, initialize_share_group_state_request as initialize,
    initialize_share_group_state_response as initialized, read_share_group_state_request as read,
    read_share_group_state_response as read_result, read_share_group_state_summary_request as summarize,
    read_share_group_state_summary_response as summary, string, topic_id, uuid,
    write_share_group_state_request as write, write_share_group_state_response as written,
};
use protocol::share::{FINISHED_COUNT, STATE_EPOCH};
use protocol::{ErrorCode, NO_ERROR};
use roles::group::Name;
use roles::share::{Operation, ShareKey, StoredState};

pub(crate) trait StateApi: AnyRequest<Response: Send> {
    type Partition;
    type Result;

    /// A request for one share-partition.
    fn single(key: &ShareKey, partition: Self::Partition) -> Self;

    /// The response to such a request.
    fn single_result(response: Self::Response) -> Result<Self::Result, ErrorCode>;

    /// What a request asks for; `None` where that is malformed.
    fn operations(&self) -> Vec<(ShareKey, Option<Operation>)>;

    /// The response, from a state or an error code for each operation.
    fn respond(&self, outcomes: impl Iterator<Item = Result<StoredState, i16>>) -> Self::Response;
}

macro_rules! state_api {
    ($api:ident, $request:ident::$topic:ident, $response:ident::$topic_result:ident, $operation:expr, $fill:expr) => {
        impl StateApi for $api {
            type Partition = $request::PartitionData;
            type Result = $response::PartitionResult;

            fn single(key: &ShareKey, partition: Self::Partition) -> Self {
                let topic = $request::$topic::default().with_topic_id(uuid(key.partition.topic));
                let topic = topic.with_partitions(vec![partition.with_partition(key.partition.index)]);
                $api::default().with_group_id(string(&key.group)).with_topics(vec![topic])
            }

            fn single_result(response: Self::Response) -> Result<Self::Result, ErrorCode> {
                let mut results = response.results.into_iter().flat_map(|topic| topic.partitions);
                let result = results.next().ok_or(ErrorCode::UnknownServerError)?;
                ErrorCode::try_from_code(result.error_code).map_or(Ok(result), Err)
            }

            fn operations(&self) -> Vec<(ShareKey, Option<Operation>)> {
                let operation: fn(&Self::Partition) -> Option<Operation> = $operation;
                let (group, mut all) = (Name::from(self.group_id.as_str()), Vec::new());
                for topic in &self.topics {
                    for one in &topic.partitions {
                        let partition = PartitionId { topic: topic_id(topic.topic_id), index: one.partition };
                        all.push((ShareKey { group: group.clone(), partition }, operation(one)));
                    }
                }
                all
            }

            fn respond(&self, mut outcomes: impl Iterator<Item = Result<StoredState, i16>>) -> Self::Response {
                let fill: fn(&mut Self::Result, StoredState) = $fill;
                let result = |(one, outcome): (&Self::Partition, Result<StoredState, i16>)| {
                    let mut result = Self::Result::default().with_partition(one.partition);
                    result.error_code = outcome.map(|state| fill(&mut result, state)).err().unwrap_or(NO_ERROR);
                    result
                };
                let topics = self.topics.iter().map(|topic| {
                    let partitions = topic.partitions.iter().zip(&mut outcomes).map(result).collect();
                    $response::$topic_result::default().with_topic_id(topic.topic_id).with_partitions(partitions)
                });
                Self::Response::default().with_results(topics.collect())
            }
        }
    };
}

/// The progress in a message, or `None` if it is malformed.
macro_rules! progress_of {
    ($message:expr) => {{
        let batches = $message.state_batches.iter();
        let batches =
            batches.map(|one| state_batch(one.first_offset, one.last_offset, one.delivery_state, one.delivery_count));
        batches.collect::<Option<_>>().map(|batches| ShareProgress { start: start_of($message.start_offset), batches })
    }};
}

/// Puts a state epoch and progress into a message of `$module`.
macro_rules! put_state {
    ($module:ident, $message:expr, $state:expr) => {{
        let batch = |one: &StateBatch| {
            let batch = $module::StateBatch::default().with_first_offset(one.offsets.start.0);
            let batch = batch.with_last_offset(one.offsets.end.0 - 1).with_delivery_state(one.state as i8);
            batch.with_delivery_count(one.delivery_count)
        };
        $message.state_epoch = $state.state_epoch;
        $message.start_offset = wire_start($state.progress.start);
        $message.state_batches = $state.progress.batches.iter().map(batch).collect();
    }};
}

state_api!(
    InitializeShareGroupStateRequest,
    initialize::InitializeStateData,
    initialized::InitializeStateResult,
    |one| Some(Operation::Initialize { state_epoch: one.state_epoch, start: start_of(one.start_offset) }),
    |_, _| {}
);

state_api!(
    ReadShareGroupStateRequest,
    read::ReadStateData,
    read_result::ReadStateResult,
    |one| Some(Operation::Read { leader_epoch: LeaderEpoch(one.leader_epoch) }),
    |result, state| put_state!(read_result, result, state)
);

state_api!(
    WriteShareGroupStateRequest,
    write::WriteStateData,
    written::WriteStateResult,
    |one| {
        let (state_epoch, leader_epoch) = (one.state_epoch, LeaderEpoch(one.leader_epoch));
        Some(Operation::Write(StoredState { state_epoch, leader_epoch, progress: progress_of!(one)? }))
    },
    |_, _| {}
);

state_api!(
    DeleteShareGroupStateRequest,
    delete::DeleteStateData,
    deleted::DeleteStateResult,
    |one| Some(Operation::Delete { state_epoch: STATE_EPOCH.get(&one.unknown_tagged_fields).try_into().ok()? }),
    |_, _| {}
);

state_api!(
    ReadShareGroupStateSummaryRequest,
    summarize::ReadStateSummaryData,
    summary::ReadStateSummaryResult,
    |_| Some(Operation::Summarize),
    |result, StoredState { state_epoch, leader_epoch, progress }| {
        (result.state_epoch, result.leader_epoch) = (state_epoch, leader_epoch.0);
        result.start_offset = wire_start(progress.start);
        FINISHED_COUNT.set(&mut result.unknown_tagged_fields, progress.finished_count());
    }
);

pub(super) fn write_request(state: &StoredState) -> write::PartitionData {
    let mut request = write::PartitionData::default().with_leader_epoch(state.leader_epoch.0);
    put_state!(write, request, state);
    request
}

pub(super) fn progress_read(result: &read_result::PartitionResult) -> Option<ShareProgress> {
    progress_of!(result)
}

pub(crate) fn start_of(offset: i64) -> Option<Offset> {
    (0 <= offset).then_some(Offset(offset))
}

pub(crate) fn wire_start(start: Option<Offset>) -> i64 {
    start.map_or(-1, |start| start.0)
}

pub(super) fn state_batch(first: i64, last: i64, state: i8, delivery_count: i16) -> Option<StateBatch> {
    let offsets = start_of(first)?..Offset(last.checked_add(1).filter(|end| first < *end)?);
    Some(StateBatch { offsets, state: DeliveryState::from_code(state)?, delivery_count })
}
