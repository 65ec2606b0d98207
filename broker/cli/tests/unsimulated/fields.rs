//! The fields of every request that a client may send, so that each can be generated.

use std::sync::Arc;

use model::streams::{CopartitionGroup, InternalTopic, KeyValue, Subtopology, TaskSet, Topology, UserEndpoint};
use protocol::messages::*;

use super::values::{Generate, Values};

macro_rules! structures {
    ($($structure:path { $($field:ident),* })*) => {$(
        impl Generate for $structure {
            fn generate(values: &mut Values, _: &str) -> Self {
                let mut message = Self::default();
                $(
                    let default =
                        std::mem::replace(&mut message.$field, Generate::generate(values, stringify!($field)));
                    // The version has no such field, or no such value.
                    if message.encode(&mut Vec::new(), values.version).is_err() {
                        message.$field = default;
                    }
                )*
                message
            }
        }
    )*};
}

structures! {
    ProduceRequest { transactional_id, acks, timeout_ms, topic_data }
    produce_request::PartitionProduceData { index, records }
    produce_request::TopicProduceData { name, topic_id, partition_data }
    FetchRequest {
        cluster_id, replica_id, replica_state, max_wait_ms, min_bytes, max_bytes, isolation_level, session_id,
        session_epoch, topics, forgotten_topics_data, rack_id
    }
    fetch_request::FetchPartition {
        partition, current_leader_epoch, fetch_offset, last_fetched_epoch, log_start_offset, partition_max_bytes,
        replica_directory_id, high_watermark
    }
    fetch_request::FetchTopic { topic, topic_id, partitions }
    fetch_request::ForgottenTopic { topic, topic_id, partitions }
    fetch_request::ReplicaState { replica_id, replica_epoch }
    ListOffsetsRequest { replica_id, isolation_level, topics, timeout_ms }
    list_offsets_request::ListOffsetsPartition { partition_index, current_leader_epoch, timestamp }
    list_offsets_request::ListOffsetsTopic { name, partitions }
    MetadataRequest {
        topics, allow_auto_topic_creation, include_cluster_authorized_operations, include_topic_authorized_operations
    }
    metadata_request::MetadataRequestTopic { topic_id, name }
    OffsetCommitRequest {
        group_id, generation_id_or_member_epoch, member_id, group_instance_id, retention_time_ms, topics
    }
    offset_commit_request::OffsetCommitRequestPartition {
        partition_index, committed_offset, committed_leader_epoch, committed_metadata
    }
    offset_commit_request::OffsetCommitRequestTopic { name, topic_id, partitions }
    OffsetFetchRequest { group_id, topics, groups, require_stable }
    offset_fetch_request::OffsetFetchRequestGroup { group_id, member_id, member_epoch, topics }
    offset_fetch_request::OffsetFetchRequestTopic { name, partition_indexes }
    offset_fetch_request::OffsetFetchRequestTopics { name, topic_id, partition_indexes }
    FindCoordinatorRequest { key, key_type, coordinator_keys }
    JoinGroupRequest {
        group_id, session_timeout_ms, rebalance_timeout_ms, member_id, group_instance_id, protocol_type, protocols,
        reason
    }
    join_group_request::JoinGroupRequestProtocol { name, metadata }
    HeartbeatRequest { group_id, generation_id, member_id, group_instance_id }
    LeaveGroupRequest { group_id, member_id, members }
    leave_group_request::MemberIdentity { member_id, group_instance_id, reason }
    SyncGroupRequest {
        group_id, generation_id, member_id, group_instance_id, protocol_type, protocol_name, assignments
    }
    sync_group_request::SyncGroupRequestAssignment { member_id, assignment }
    DescribeGroupsRequest { groups, include_authorized_operations }
    ListGroupsRequest { states_filter, types_filter }
    ApiVersionsRequest { client_software_name, client_software_version }
    CreateTopicsRequest { topics, timeout_ms, validate_only }
    create_topics_request::CreatableReplicaAssignment { partition_index, broker_ids }
    create_topics_request::CreatableTopic { name, num_partitions, replication_factor, assignments, configs }
    create_topics_request::CreatableTopicConfig { name, value }
    DeleteTopicsRequest { topics, topic_names, timeout_ms }
    delete_topics_request::DeleteTopicState { name, topic_id }
    DeleteRecordsRequest { topics, timeout_ms }
    delete_records_request::DeleteRecordsPartition { partition_index, offset }
    delete_records_request::DeleteRecordsTopic { name, partitions }
    InitProducerIdRequest {
        transactional_id, transaction_timeout_ms, producer_id, producer_epoch, enable_2_pc, keep_prepared_txn
    }
    OffsetForLeaderEpochRequest { replica_id, topics }
    offset_for_leader_epoch_request::OffsetForLeaderPartition { partition, current_leader_epoch, leader_epoch }
    offset_for_leader_epoch_request::OffsetForLeaderTopic { topic, partitions }
    AddPartitionsToTxnRequest {
        transactions, v3_and_below_transactional_id, v3_and_below_producer_id, v3_and_below_producer_epoch,
        v3_and_below_topics
    }
    add_partitions_to_txn_request::AddPartitionsToTxnTopic { name, partitions }
    add_partitions_to_txn_request::AddPartitionsToTxnTransaction {
        transactional_id, producer_id, producer_epoch, verify_only, topics
    }
    AddOffsetsToTxnRequest { transactional_id, producer_id, producer_epoch, group_id }
    EndTxnRequest { transactional_id, producer_id, producer_epoch, committed }
    WriteTxnMarkersRequest { markers }
    write_txn_markers_request::WritableTxnMarker {
        producer_id, producer_epoch, transaction_result, topics, coordinator_epoch
    }
    write_txn_markers_request::WritableTxnMarkerTopic { name, partition_indexes }
    TxnOffsetCommitRequest {
        transactional_id, group_id, producer_id, producer_epoch, generation_id, member_id, group_instance_id, topics
    }
    txn_offset_commit_request::TxnOffsetCommitRequestPartition {
        partition_index, committed_offset, committed_leader_epoch, committed_metadata
    }
    txn_offset_commit_request::TxnOffsetCommitRequestTopic { name, partitions }
    DescribeConfigsRequest { resources, include_synonyms, include_documentation }
    describe_configs_request::DescribeConfigsResource { resource_type, resource_name, configuration_keys }
    AlterConfigsRequest { resources, validate_only }
    alter_configs_request::AlterConfigsResource { resource_type, resource_name, configs }
    alter_configs_request::AlterableConfig { name, value }
    AlterReplicaLogDirsRequest { dirs }
    alter_replica_log_dirs_request::AlterReplicaLogDir { path, topics }
    alter_replica_log_dirs_request::AlterReplicaLogDirTopic { name, partitions }
    StreamsGroupDescribeRequest { group_ids, include_authorized_operations }
    DescribeLogDirsRequest { topics }
    describe_log_dirs_request::DescribableLogDirTopic { topic, partitions }
    CreatePartitionsRequest { topics, timeout_ms, validate_only }
    create_partitions_request::CreatePartitionsAssignment { broker_ids }
    create_partitions_request::CreatePartitionsTopic { name, count, assignments }
    DeleteGroupsRequest { groups_names }
    ElectLeadersRequest { election_type, topic_partitions, timeout_ms }
    elect_leaders_request::TopicPartitions { topic, partitions }
    IncrementalAlterConfigsRequest { resources, validate_only }
    incremental_alter_configs_request::AlterConfigsResource { resource_type, resource_name, configs }
    incremental_alter_configs_request::AlterableConfig { name, config_operation, value }
    AlterPartitionReassignmentsRequest { timeout_ms, allow_replication_factor_change, topics }
    alter_partition_reassignments_request::ReassignablePartition { partition_index, replicas }
    alter_partition_reassignments_request::ReassignableTopic { name, partitions }
    ListPartitionReassignmentsRequest { timeout_ms, topics }
    list_partition_reassignments_request::ListPartitionReassignmentsTopics { name, partition_indexes }
    OffsetDeleteRequest { group_id, topics }
    offset_delete_request::OffsetDeleteRequestPartition { partition_index }
    offset_delete_request::OffsetDeleteRequestTopic { name, partitions }
    DescribeQuorumRequest { topics }
    describe_quorum_request::PartitionData { partition_index }
    describe_quorum_request::TopicData { topic_name, partitions }
    UpdateFeaturesRequest { timeout_ms, feature_updates, validate_only }
    update_features_request::FeatureUpdateKey { feature, max_version_level, allow_downgrade, upgrade_type }
    DescribeClusterRequest { include_cluster_authorized_operations, endpoint_type, include_fenced_brokers }
    DescribeProducersRequest { topics }
    describe_producers_request::TopicRequest { name, partition_indexes }
    DescribeTransactionsRequest { transactional_ids }
    ListTransactionsRequest { state_filters, producer_id_filters, duration_filter, transactional_id_pattern }
    ConsumerGroupHeartbeatRequest {
        group_id, member_id, member_epoch, instance_id, rack_id, rebalance_timeout_ms, subscribed_topic_names,
        subscribed_topic_regex, server_assignor, topic_partitions
    }
    consumer_group_heartbeat_request::TopicPartitions { topic_id, partitions }
    ConsumerGroupDescribeRequest { group_ids, include_authorized_operations }
    ListConfigResourcesRequest { resource_types }
    DescribeTopicPartitionsRequest { topics, response_partition_limit, cursor }
    describe_topic_partitions_request::Cursor { topic_name, partition_index }
    describe_topic_partitions_request::TopicRequest { name }
}

/// Its fields must fit together to pass the first checks, so only their values are generated.
impl Generate for StreamsGroupHeartbeatRequest {
    fn generate(values: &mut Values, _: &str) -> Self {
        let name = |values: &mut Values, usual: &str| match Arc::generate(values, "") {
            text if *text == *"orders" => Arc::<str>::from(usual),
            extreme => extreme,
        };
        let internal = |values: &mut Values, usual| InternalTopic {
            name: name(values, usual),
            partitions: if usual == "changelog" { 0 } else { Generate::generate(values, "") },
            replication_factor: Generate::generate(values, ""),
            configs: vec![KeyValue { key: name(values, "segment.bytes"), value: name(values, "4096") }],
        };
        let writer = Subtopology {
            id: name(values, "0"),
            source_topics: vec![name(values, "orders")],
            repartition_sinks: vec![name(values, "repartition")],
            ..Subtopology::default()
        };
        let reader = Subtopology {
            id: "1".into(),
            repartition_sources: vec![internal(values, "repartition")],
            changelog_topics: vec![internal(values, "changelog")],
            copartition_groups: vec![CopartitionGroup {
                repartition_sources: vec![i16::generate(values, "") / 4],
                ..CopartitionGroup::default()
            }],
            ..Subtopology::default()
        };
        let member_epoch = Generate::generate(values, "member_epoch");
        let mut active = TaskSet::default();
        if member_epoch != 0 {
            active.insert((&name(values, "0"), Generate::generate(values, "")));
        }
        let topology = Topology { epoch: Generate::generate(values, ""), subtopologies: vec![writer, reader] };
        StreamsGroupHeartbeatRequest {
            group_id: name(values, "streams"),
            member_id: name(values, "thread"),
            member_epoch,
            endpoint_information_epoch: Generate::generate(values, ""),
            rebalance_timeout_ms: Generate::generate(values, "session_timeout_ms"),
            topology: (member_epoch == 0).then_some(topology),
            active_tasks: Some(active),
            standby_tasks: Some(TaskSet::default()),
            warmup_tasks: Some(TaskSet::default()),
            process_id: Generate::generate(values, ""),
            user_endpoint: Some(UserEndpoint { host: name(values, "host"), port: u16::MAX }),
            shutdown_application: Generate::generate(values, ""),
            ..Self::default()
        }
    }
}
