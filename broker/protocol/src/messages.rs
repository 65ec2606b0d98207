//! The message structures that server and client speak in, and how the model's nouns look on the wire.
//!
//! A structure is made with `default()` and its `with_…` methods. A field that the version at hand does not have must keep
//! its default where Kafka's schema does not call it ignorable, or encoding refuses.

use model::{DirectoryId, TopicId};
pub use proto_kafka::messages::{
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
    AddRaftVoterRequest, AddRaftVoterResponse, AllocateProducerIdsRequest, AllocateProducerIdsResponse,
    AlterConfigsRequest, AlterConfigsResponse, AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    AlterPartitionRequest, AlterPartitionResponse, ApiKey, ApiVersionsRequest, ApiVersionsResponse,
    AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, BeginQuorumEpochRequest, BeginQuorumEpochResponse,
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerId, BrokerRegistrationRequest, BrokerRegistrationResponse,
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse, ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse, CreatePartitionsRequest, CreatePartitionsResponse, CreateTopicsRequest,
    CreateTopicsResponse, DeleteGroupsRequest, DeleteGroupsResponse, DeleteRecordsRequest, DeleteRecordsResponse,
    DeleteTopicsRequest, DeleteTopicsResponse, DescribeClusterRequest, DescribeClusterResponse, DescribeConfigsRequest,
    DescribeConfigsResponse, DescribeGroupsRequest, DescribeGroupsResponse, DescribeLogDirsRequest,
    DescribeLogDirsResponse, DescribeProducersRequest, DescribeProducersResponse, DescribeQuorumRequest,
    DescribeQuorumResponse, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
    DescribeTransactionsRequest, DescribeTransactionsResponse, ElectLeadersRequest, ElectLeadersResponse,
    EndQuorumEpochRequest, EndQuorumEpochResponse, EndTxnRequest, EndTxnResponse, FetchRequest, FetchResponse,
    FetchSnapshotRequest, FetchSnapshotResponse, FindCoordinatorRequest, FindCoordinatorResponse, GroupId,
    HeartbeatRequest, HeartbeatResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
    InitProducerIdRequest, InitProducerIdResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    LeaveGroupResponse, ListConfigResourcesRequest, ListConfigResourcesResponse, ListGroupsRequest, ListGroupsResponse,
    ListOffsetsRequest, ListOffsetsResponse, ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
    ListTransactionsRequest, ListTransactionsResponse, MetadataRequest, MetadataResponse, OffsetCommitRequest,
    OffsetCommitResponse, OffsetDeleteRequest, OffsetDeleteResponse, OffsetFetchRequest, OffsetFetchResponse,
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, ProduceRequest, ProduceResponse,
    ProducerId as WireProducerId, RemoveRaftVoterRequest, RemoveRaftVoterResponse, SyncGroupRequest, SyncGroupResponse,
    TopicName, TransactionalId, TxnOffsetCommitRequest, TxnOffsetCommitResponse, UnregisterBrokerRequest,
    UnregisterBrokerResponse, UpdateFeaturesRequest, UpdateFeaturesResponse, UpdateRaftVoterRequest,
    UpdateRaftVoterResponse, VoteRequest, VoteResponse, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
};
/// The parts of each message, by the message's name: `fetch_response::PartitionData`.
pub use proto_kafka::messages::{
    add_offsets_to_txn_request, add_offsets_to_txn_response, add_partitions_to_txn_request,
    add_partitions_to_txn_response, add_raft_voter_request, alter_configs_request, alter_configs_response,
    alter_partition_reassignments_request, alter_partition_reassignments_response, alter_partition_request,
    alter_partition_response, api_versions_request, api_versions_response, assign_replicas_to_dirs_request,
    assign_replicas_to_dirs_response, begin_quorum_epoch_request, begin_quorum_epoch_response,
    broker_heartbeat_request, broker_heartbeat_response, broker_registration_request, broker_registration_response,
    consumer_group_describe_request, consumer_group_describe_response, consumer_group_heartbeat_request,
    consumer_group_heartbeat_response, create_partitions_request, create_partitions_response, create_topics_request,
    create_topics_response, delete_groups_request, delete_groups_response, delete_records_request,
    delete_records_response, delete_topics_request, delete_topics_response, describe_cluster_request,
    describe_cluster_response, describe_configs_request, describe_configs_response, describe_groups_request,
    describe_groups_response, describe_log_dirs_request, describe_log_dirs_response, describe_producers_request,
    describe_producers_response, describe_quorum_request, describe_quorum_response, describe_topic_partitions_request,
    describe_topic_partitions_response, describe_transactions_request, describe_transactions_response,
    elect_leaders_request, elect_leaders_response, end_quorum_epoch_request, end_quorum_epoch_response,
    end_txn_request, end_txn_response, fetch_request, fetch_response, fetch_snapshot_request, fetch_snapshot_response,
    find_coordinator_request, find_coordinator_response, heartbeat_request, heartbeat_response,
    incremental_alter_configs_request, incremental_alter_configs_response, join_group_request, join_group_response,
    leave_group_request, leave_group_response, list_config_resources_request, list_config_resources_response,
    list_groups_request, list_groups_response, list_offsets_request, list_offsets_response,
    list_partition_reassignments_request, list_partition_reassignments_response, list_transactions_request,
    list_transactions_response, metadata_request, metadata_response, offset_commit_request, offset_commit_response,
    offset_delete_request, offset_delete_response, offset_fetch_request, offset_fetch_response,
    offset_for_leader_epoch_request, offset_for_leader_epoch_response, produce_request, produce_response,
    sync_group_request, sync_group_response, txn_offset_commit_request, txn_offset_commit_response,
    update_features_request, update_features_response, update_raft_voter_request, update_raft_voter_response,
    vote_request, vote_response, write_txn_markers_request, write_txn_markers_response,
};
pub use proto_kafka::protocol::{Encodable, StrBytes};
pub use uuid::Uuid;

pub use crate::request_message::RequestMessage;

/// A topic's identity as the wire says it.
pub fn uuid(id: TopicId) -> Uuid {
    Uuid::from_u128(id.0)
}

/// A data directory's identity as the wire says it: nil if there is none.
pub fn directory_uuid(directory: Option<DirectoryId>) -> Uuid {
    Uuid::from_u128(directory.map_or(0, |directory| directory.0))
}

/// A data directory's identity from the wire.
pub fn directory_id(uuid: Uuid) -> Option<DirectoryId> {
    Some(DirectoryId(uuid.as_u128())).filter(|directory| directory.0 != 0)
}

/// A topic's identity from the wire; the nil id means "none given".
pub fn topic_id(uuid: Uuid) -> TopicId {
    TopicId(uuid.as_u128())
}

/// A string of the wire.
pub fn string(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

/// An error message of the wire. It may quote the request, and is cut where a response could not hold it.
pub fn error_message(text: &str) -> StrBytes {
    string(&text[..text.floor_char_boundary(i16::MAX as usize)])
}

/// A topic's name of the wire.
pub fn topic_name(text: &str) -> TopicName {
    TopicName(string(text))
}

/// A producer's name of the wire.
pub fn transactional_id(text: &str) -> TransactionalId {
    TransactionalId(string(text))
}

/// A group's name of the wire.
pub fn group_id(text: &str) -> GroupId {
    GroupId(string(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_topic_id_keeps_its_bits_over_the_wire() {
        let id = TopicId(0x0123_4567_89ab_cdef_0011_2233_4455_6677);
        assert_eq!(topic_id(uuid(id)), id);
        assert_eq!(uuid(id).as_bytes()[..2], [0x01, 0x23]);
    }
}
