//! AlterPartition: a leader proposes in-sync sets to the active controller (KIP-497, KIP-903), or commits the state of
//! its remote log.

use host::Host;
use model::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionEpoch, PartitionId};
use protocol::messages::alter_partition_request::PartitionData as PartitionRequest;
use protocol::messages::alter_partition_response::{PartitionData, TopicData};
use protocol::messages::{AlterPartitionRequest, AlterPartitionResponse, topic_id, uuid};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::{AlterPartition, Command, InSyncChange, PartitionState, Refusal, Reply};

use crate::api::{Handler, RequestContext, wire_id, wire_ids};
use crate::cluster::errors::{controller_code, submit_code};
use crate::replication::tiering;

impl Handler for AlterPartitionRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> AlterPartitionResponse {
        let cluster = &context.services.cluster;
        if let Some(commit) = tiering::command_of(&request) {
            let error_code = cluster.metadata.submit(commit).await.err().map_or(NO_ERROR, |error| submit_code(&error));
            return AlterPartitionResponse::default().with_error_code(error_code);
        }
        let partitions = request.topics.iter().flat_map(|topic| {
            let id = topic_id(topic.topic_id);
            topic
                .partitions
                .iter()
                .map(move |request| change(PartitionId { topic: id, index: request.partition_index }, request))
        });
        let command = Command::AlterPartition(AlterPartition {
            broker: BrokerId(request.broker_id.0),
            broker_epoch: BrokerEpoch(request.broker_epoch),
            partitions: partitions.collect(),
        });
        let response = AlterPartitionResponse::default();
        match cluster.metadata.submit(command).await {
            Ok(Reply::PartitionsAltered(altered)) => response.with_topics(topics(altered)),
            Ok(_) => response.with_error_code(ErrorCode::UnknownServerError.code()),
            Err(error) => response.with_error_code(submit_code(&error)),
        }
    }
}

fn change(partition: PartitionId, request: &PartitionRequest) -> InSyncChange {
    let without_epochs = request.new_isr.iter().map(|id| (BrokerId(id.0), None));
    let with_epochs = request.new_isr_with_epochs.iter().map(|member| {
        let epoch = Some(BrokerEpoch(member.broker_epoch)).filter(|epoch| 0 <= epoch.0);
        (BrokerId(member.broker_id.0), epoch)
    });
    InSyncChange {
        partition,
        leader_epoch: LeaderEpoch(request.leader_epoch),
        partition_epoch: PartitionEpoch(request.partition_epoch),
        in_sync: without_epochs.chain(with_epochs).collect(),
    }
}

fn topics(altered: Vec<(PartitionId, Result<PartitionState, Refusal>)>) -> Vec<TopicData> {
    let mut topics: Vec<TopicData> = Vec::new();
    for (id, result) in altered {
        let response = PartitionData::default().with_partition_index(id.index);
        let partition = match result {
            Ok(state) => response
                .with_leader_id(wire_id(state.leader))
                .with_leader_epoch(state.leader_epoch.0)
                .with_isr(wire_ids(&state.in_sync))
                .with_partition_epoch(state.partition_epoch.0),
            Err(refusal) => response.with_error_code(controller_code(&refusal)),
        };
        match topics.last_mut().filter(|topic| topic.topic_id == uuid(id.topic)) {
            Some(topic) => topic.partitions.push(partition),
            None => {
                topics.push(TopicData::default().with_topic_id(uuid(id.topic)).with_partitions(vec![partition]));
            }
        }
    }
    topics
}
