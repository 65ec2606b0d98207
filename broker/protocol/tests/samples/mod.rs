//! One request of every API with something in every list, as frames without their length, in every version we serve.

mod share;

use bytes::{Buf, Bytes};
use model::streams::TaskSet;
use protocol::messages::*;
use protocol::records::{Compression, ProducerFields, Record, encode_batch};
use protocol::wire::Key;
use protocol::{APIS, encode_request};

/// A batch of three small records.
pub(crate) fn batch() -> Bytes {
    let record = |text: &'static str| Record { value: Some(Bytes::from_static(text.as_bytes())), ..Record::default() };
    encode_batch(&[record("one"), record("two"), record("three")], Compression::None, ProducerFields::default())
}

/// Every API in every version: key, version and frame.
pub(crate) fn every_request() -> Vec<(i16, i16, Bytes)> {
    let mut frames = Vec::new();
    for api in APIS {
        for version in api.min..=api.max {
            frames.push((api.key as i16, version, sample(api.key, version)));
        }
    }
    frames
}

/// OffsetCommit and OffsetFetch v10, as Kafka's client writes them: the group `billing` of a topic with this id.
const COMMIT_BY_ID: &[u8] = b"\x08billing\0\0\0\x05\x02m\0\x02\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e\
    \x0f\x10\x02\0\0\0\x02\0\0\0\0\0\0\0\x4d\0\0\0\x03\x02x\0\0\0";
const FETCH_BY_ID: &[u8] =
    b"\x03\x08billing\0\xff\xff\xff\xff\x02\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e\
    \x0f\x10\x03\0\0\0\x02\0\0\0\x03\0\0\x04all\0\xff\xff\xff\xff\0\0\x01\0";
pub(crate) const ID: u128 = 0x0102_0304_0506_0708_090a_0b0c_0d0e_0f10;

fn written_by_kafka(key: Key, version: i16, body: &[u8]) -> Bytes {
    let [key, version] = [key as i16, version].map(i16::to_be_bytes);
    [&key[..], &version[..], b"\0\0\0\x4d\0\x06sample\0", body].concat().into()
}

fn sample(key: Key, version: i16) -> Bytes {
    let name = topic_name("orders");
    match key {
        Key::Produce => {
            let partition = produce_request::PartitionProduceData::default().with_index(1).with_records(Some(batch()));
            let topic =
                produce_request::TopicProduceData::default().with_name(name).with_partition_data(vec![partition]);
            frame(version, &ProduceRequest::default().with_acks(-1).with_topic_data(vec![topic]))
        }
        Key::Fetch => {
            let partition = fetch_request::FetchPartition::default().with_partition(3).with_fetch_offset(1 << 40);
            let topic = fetch_request::FetchTopic::default().with_partitions(vec![partition]);
            let topic = if version < 13 { topic.with_topic(name) } else { topic.with_topic_id(Uuid::from_u128(7)) };
            frame(version, &FetchRequest::default().with_max_wait_ms(500).with_topics(vec![topic]))
        }
        Key::ListOffsets => {
            let partition = list_offsets_request::ListOffsetsPartition::default().with_timestamp(-1);
            let topic =
                list_offsets_request::ListOffsetsTopic::default().with_name(name).with_partitions(vec![partition]);
            frame(version, &ListOffsetsRequest::default().with_topics(vec![topic]))
        }
        Key::Metadata => {
            let topic = metadata_request::MetadataRequestTopic::default().with_name(Some(name));
            frame(version, &MetadataRequest::default().with_topics(Some(vec![topic])))
        }
        Key::ApiVersions => {
            let request = ApiVersionsRequest::default();
            let named =
                request.clone().with_client_software_name(string("trial")).with_client_software_version(string("1"));
            frame(version, if version >= 3 { &named } else { &request })
        }
        Key::CreateTopics => {
            let config =
                create_topics_request::CreatableTopicConfig::default().with_name(string("min.insync.replicas"));
            let assignment = create_topics_request::CreatableReplicaAssignment::default()
                .with_broker_ids(vec![BrokerId(1), BrokerId(2)]);
            let topic = create_topics_request::CreatableTopic::default()
                .with_name(name)
                .with_assignments(vec![assignment])
                .with_configs(vec![config.with_value(Some(string("2")))]);
            frame(version, &CreateTopicsRequest::default().with_topics(vec![topic]))
        }
        Key::DeleteRecords => {
            let partition = delete_records_request::DeleteRecordsPartition::default().with_offset(99);
            let topic =
                delete_records_request::DeleteRecordsTopic::default().with_name(name).with_partitions(vec![partition]);
            frame(version, &DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(1000))
        }
        Key::DeleteTopics => {
            let request = DeleteTopicsRequest::default().with_timeout_ms(5);
            let topic = delete_topics_request::DeleteTopicState::default().with_topic_id(Uuid::from_u128(7));
            let by_id = request.clone().with_topics(vec![topic]);
            frame(version, &if version < 6 { request.with_topic_names(vec![name]) } else { by_id })
        }
        Key::InitProducerId => {
            let request = InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(5);
            frame(version, &if version < 3 { request } else { request.with_producer_id(WireProducerId(7)) })
        }
        Key::AddPartitionsToTxn => {
            let topic = add_partitions_to_txn_request::AddPartitionsToTxnTopic::default()
                .with_name(name)
                .with_partitions(vec![0, 7]);
            let request = AddPartitionsToTxnRequest::default();
            let one = add_partitions_to_txn_request::AddPartitionsToTxnTransaction::default()
                .with_transactional_id(transactional_id("billing"))
                .with_topics(vec![topic.clone()]);
            let old = request.clone().with_v3_and_below_transactional_id(transactional_id("billing"));
            let old = old.with_v3_and_below_topics(vec![topic]);
            frame(version, &if version < 4 { old } else { request.with_transactions(vec![one]) })
        }
        Key::AddOffsetsToTxn => {
            let request = AddOffsetsToTxnRequest::default().with_transactional_id(transactional_id("billing"));
            frame(version, &request.with_group_id(group_id("sums")))
        }
        Key::EndTxn => {
            let request = EndTxnRequest::default().with_transactional_id(transactional_id("billing"));
            frame(version, &request.with_committed(true))
        }
        Key::WriteTxnMarkers => {
            let topic = write_txn_markers_request::WritableTxnMarkerTopic::default()
                .with_name(name)
                .with_partition_indexes(vec![3]);
            let marker = write_txn_markers_request::WritableTxnMarker::default().with_topics(vec![topic]);
            frame(version, &WriteTxnMarkersRequest::default().with_markers(vec![marker]))
        }
        Key::TxnOffsetCommit => {
            let partition =
                txn_offset_commit_request::TxnOffsetCommitRequestPartition::default().with_committed_offset(9);
            let topic = txn_offset_commit_request::TxnOffsetCommitRequestTopic::default()
                .with_name(name)
                .with_partitions(vec![partition]);
            let request = TxnOffsetCommitRequest::default().with_transactional_id(transactional_id("billing"));
            frame(version, &request.with_group_id(group_id("sums")).with_topics(vec![topic]))
        }
        Key::DescribeTransactions => {
            let ids = vec![transactional_id("billing")];
            frame(version, &DescribeTransactionsRequest::default().with_transactional_ids(ids))
        }
        Key::ListTransactions => {
            frame(version, &ListTransactionsRequest::default().with_state_filters(vec![string("Ongoing")]))
        }
        Key::OffsetForLeaderEpoch => {
            let partition = offset_for_leader_epoch_request::OffsetForLeaderPartition::default()
                .with_partition(2)
                .with_current_leader_epoch(7)
                .with_leader_epoch(6);
            let topic = offset_for_leader_epoch_request::OffsetForLeaderTopic::default().with_topic(name);
            let request =
                OffsetForLeaderEpochRequest::default().with_topics(vec![topic.with_partitions(vec![partition])]);
            frame(version, &request)
        }
        Key::DescribeLogDirs => {
            let topic = describe_log_dirs_request::DescribableLogDirTopic::default().with_topic(name);
            let topics = vec![topic.with_partitions(vec![0, 3])];
            frame(version, &DescribeLogDirsRequest::default().with_topics(Some(topics)))
        }
        Key::DescribeProducers => {
            let topic = describe_producers_request::TopicRequest::default().with_name(name);
            let topic = topic.with_partition_indexes(vec![0, 5]);
            frame(version, &DescribeProducersRequest::default().with_topics(vec![topic]))
        }
        Key::AllocateProducerIds => frame(version, &AllocateProducerIdsRequest::default().with_broker_epoch(5)),
        Key::AssignReplicasToDirs => {
            use assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};
            let partition = PartitionData::default().with_partition_index(3);
            let topic = TopicData::default().with_topic_id(Uuid::from_u128(7)).with_partitions(vec![partition]);
            let directory = DirectoryData::default().with_id(Uuid::from_u128(9)).with_topics(vec![topic]);
            frame(version, &AssignReplicasToDirsRequest::default().with_directories(vec![directory]))
        }
        Key::CreatePartitions => {
            let assignment = create_partitions_request::CreatePartitionsAssignment::default();
            let topic = create_partitions_request::CreatePartitionsTopic::default()
                .with_name(name)
                .with_count(5)
                .with_assignments(Some(vec![assignment.with_broker_ids(vec![BrokerId(1)])]));
            frame(version, &CreatePartitionsRequest::default().with_topics(vec![topic]))
        }
        Key::DescribeTopicPartitions => {
            let topic = describe_topic_partitions_request::TopicRequest::default().with_name(name.clone());
            let cursor = describe_topic_partitions_request::Cursor::default().with_topic_name(name);
            let request = DescribeTopicPartitionsRequest::default().with_topics(vec![topic]);
            frame(version, &request.with_cursor(Some(cursor)))
        }
        Key::ElectLeaders => {
            let topic = elect_leaders_request::TopicPartitions::default().with_topic(name).with_partitions(vec![0, 7]);
            frame(version, &ElectLeadersRequest::default().with_topic_partitions(Some(vec![topic])))
        }
        Key::AlterPartitionReassignments => {
            let partition = alter_partition_reassignments_request::ReassignablePartition::default()
                .with_replicas(Some(vec![BrokerId(4), BrokerId(5)]));
            let topic = alter_partition_reassignments_request::ReassignableTopic::default()
                .with_name(name)
                .with_partitions(vec![partition]);
            frame(version, &AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]))
        }
        Key::ListPartitionReassignments => {
            let topic = list_partition_reassignments_request::ListPartitionReassignmentsTopics::default()
                .with_name(name)
                .with_partition_indexes(vec![3]);
            frame(version, &ListPartitionReassignmentsRequest::default().with_topics(Some(vec![topic])))
        }
        Key::AddRaftVoter => {
            let listener = add_raft_voter_request::Listener::default()
                .with_name(string("PLAINTEXT"))
                .with_host(string("four"))
                .with_port(9092);
            let request = AddRaftVoterRequest::default().with_cluster_id(Some(string("c"))).with_voter_id(4);
            frame(version, &request.with_listeners(vec![listener]))
        }
        _ if let Some(frame) = share::sample(key, version) => frame,
        Key::UpdateRaftVoter => {
            let listener = update_raft_voter_request::Listener::default()
                .with_name(string("PLAINTEXT"))
                .with_host(string("four"))
                .with_port(9093);
            let request = UpdateRaftVoterRequest::default().with_cluster_id(Some(string("c"))).with_voter_id(4);
            frame(version, &request.with_listeners(vec![listener]))
        }
        Key::RemoveRaftVoter => frame(version, &RemoveRaftVoterRequest::default().with_voter_id(4)),
        Key::UpdateFeatures => {
            let update = update_features_request::FeatureUpdateKey::default()
                .with_feature(string("metadata.version"))
                .with_max_version_level(2);
            frame(version, &UpdateFeaturesRequest::default().with_feature_updates(vec![update]))
        }
        Key::UnregisterBroker => frame(version, &UnregisterBrokerRequest::default().with_broker_id(BrokerId(3))),
        Key::DescribeConfigs => {
            let resource = describe_configs_request::DescribeConfigsResource::default()
                .with_resource_type(2)
                .with_resource_name(string("orders"))
                .with_configuration_keys(Some(vec![string("min.insync.replicas")]));
            frame(version, &DescribeConfigsRequest::default().with_resources(vec![resource]))
        }
        Key::AlterConfigs => {
            let config = alter_configs_request::AlterableConfig::default().with_name(string("retention.ms"));
            let resource = alter_configs_request::AlterConfigsResource::default()
                .with_resource_type(2)
                .with_resource_name(string("orders"))
                .with_configs(vec![config.with_value(Some(string("5")))]);
            frame(version, &AlterConfigsRequest::default().with_resources(vec![resource]))
        }
        Key::IncrementalAlterConfigs => {
            let config = incremental_alter_configs_request::AlterableConfig::default()
                .with_name(string("cleanup.policy"))
                .with_config_operation(2);
            let resource = incremental_alter_configs_request::AlterConfigsResource::default()
                .with_resource_type(2)
                .with_resource_name(string("orders"))
                .with_configs(vec![config.with_value(Some(string("compact")))]);
            frame(version, &IncrementalAlterConfigsRequest::default().with_resources(vec![resource]))
        }
        Key::ListConfigResources => {
            let request = ListConfigResourcesRequest::default();
            frame(version, &if version == 0 { request } else { request.with_resource_types(vec![2, 4]) })
        }
        Key::Vote => {
            let partition = vote_request::PartitionData::default().with_replica_epoch(4).with_last_offset(99);
            let topic = vote_request::TopicData::default().with_topic_name(name).with_partitions(vec![partition]);
            frame(version, &VoteRequest::default().with_topics(vec![topic]))
        }
        Key::BeginQuorumEpoch => {
            let partition = begin_quorum_epoch_request::PartitionData::default().with_leader_epoch(4);
            let topic =
                begin_quorum_epoch_request::TopicData::default().with_topic_name(name).with_partitions(vec![partition]);
            frame(version, &BeginQuorumEpochRequest::default().with_topics(vec![topic]))
        }
        Key::EndQuorumEpoch => {
            let partition = end_quorum_epoch_request::PartitionData::default().with_leader_epoch(4);
            let topic =
                end_quorum_epoch_request::TopicData::default().with_topic_name(name).with_partitions(vec![partition]);
            frame(version, &EndQuorumEpochRequest::default().with_topics(vec![topic]))
        }
        Key::DescribeQuorum => {
            let partition = describe_quorum_request::PartitionData::default();
            let topic =
                describe_quorum_request::TopicData::default().with_topic_name(name).with_partitions(vec![partition]);
            frame(version, &DescribeQuorumRequest::default().with_topics(vec![topic]))
        }
        Key::FetchSnapshot => {
            let partition = fetch_snapshot_request::PartitionSnapshot::default().with_position(512);
            let topic =
                fetch_snapshot_request::TopicSnapshot::default().with_name(name).with_partitions(vec![partition]);
            frame(version, &FetchSnapshotRequest::default().with_topics(vec![topic]))
        }
        Key::AlterPartition => {
            let partition = alter_partition_request::PartitionData::default().with_leader_epoch(4);
            let topic = alter_partition_request::TopicData::default().with_partitions(vec![partition]);
            frame(version, &AlterPartitionRequest::default().with_topics(vec![topic]))
        }
        Key::DescribeCluster => frame(version, &DescribeClusterRequest::default()),
        Key::BrokerRegistration => {
            let listener =
                broker_registration_request::Listener::default().with_name(string("PLAINTEXT")).with_port(9092);
            frame(version, &BrokerRegistrationRequest::default().with_listeners(vec![listener]))
        }
        Key::BrokerHeartbeat => frame(version, &BrokerHeartbeatRequest::default().with_broker_epoch(5)),
        Key::FindCoordinator => {
            let request = FindCoordinatorRequest::default();
            let (one, many) = (request.clone().with_key(string("g")), request.with_coordinator_keys(vec![string("g")]));
            frame(version, &if version < 4 { one } else { many })
        }
        Key::JoinGroup => {
            let protocol = join_group_request::JoinGroupRequestProtocol::default().with_name(string("range"));
            frame(version, &JoinGroupRequest::default().with_group_id(group_id("g")).with_protocols(vec![protocol]))
        }
        Key::SyncGroup => {
            let assignment = sync_group_request::SyncGroupRequestAssignment::default().with_member_id(string("m"));
            frame(version, &SyncGroupRequest::default().with_generation_id(3).with_assignments(vec![assignment]))
        }
        Key::Heartbeat => frame(version, &HeartbeatRequest::default().with_generation_id(3)),
        Key::LeaveGroup => {
            let request = LeaveGroupRequest::default().with_group_id(group_id("g"));
            let member = leave_group_request::MemberIdentity::default().with_member_id(string("m"));
            let (one, many) = (request.clone().with_member_id(string("m")), request.with_members(vec![member]));
            frame(version, &if version < 3 { one } else { many })
        }
        Key::OffsetCommit if version == 10 => written_by_kafka(key, version, COMMIT_BY_ID),
        Key::OffsetFetch if version == 10 => written_by_kafka(key, version, FETCH_BY_ID),
        Key::OffsetCommit => {
            let partition = offset_commit_request::OffsetCommitRequestPartition::default().with_committed_offset(9);
            let topic = offset_commit_request::OffsetCommitRequestTopic::default().with_name(name);
            let topics = vec![topic.with_partitions(vec![partition])];
            frame(version, &OffsetCommitRequest::default().with_group_id(group_id("g")).with_topics(topics))
        }
        Key::OffsetFetch => {
            let topic = offset_fetch_request::OffsetFetchRequestTopic::default().with_name(name.clone());
            let one = OffsetFetchRequest::default().with_topics(Some(vec![topic.with_partition_indexes(vec![3])]));
            let topic = offset_fetch_request::OffsetFetchRequestTopics::default().with_name(name);
            let group = offset_fetch_request::OffsetFetchRequestGroup::default().with_group_id(group_id("g"));
            let group = group.with_topics(Some(vec![topic.with_partition_indexes(vec![3])]));
            frame(version, &if version < 8 { one } else { OffsetFetchRequest::default().with_groups(vec![group]) })
        }
        Key::OffsetDelete => {
            let partition = offset_delete_request::OffsetDeleteRequestPartition::default().with_partition_index(3);
            let topic = offset_delete_request::OffsetDeleteRequestTopic::default().with_name(name);
            frame(version, &OffsetDeleteRequest::default().with_topics(vec![topic.with_partitions(vec![partition])]))
        }
        Key::ListGroups => {
            let request = ListGroupsRequest::default();
            frame(version, &if version < 4 { request } else { request.with_states_filter(vec![string("Empty")]) })
        }
        Key::DescribeGroups => frame(version, &DescribeGroupsRequest::default().with_groups(vec![group_id("g")])),
        Key::DeleteGroups => frame(version, &DeleteGroupsRequest::default().with_groups_names(vec![group_id("g")])),
        Key::ConsumerGroupHeartbeat => {
            let owned = consumer_group_heartbeat_request::TopicPartitions::default().with_partitions(vec![1, 2]);
            let request = ConsumerGroupHeartbeatRequest::default().with_group_id(group_id("g")).with_member_epoch(4);
            frame(version, &request.with_topic_partitions(Some(vec![owned])))
        }
        Key::ConsumerGroupDescribe => {
            frame(version, &ConsumerGroupDescribeRequest::default().with_group_ids(vec![group_id("g")]))
        }
        Key::StreamsGroupHeartbeat => {
            let mut tasks = TaskSet::default();
            tasks.insert((&"0".into(), 2));
            let request =
                StreamsGroupHeartbeatRequest { group_id: "g".into(), active_tasks: Some(tasks), ..Default::default() };
            frame(version, &request)
        }
        Key::StreamsGroupDescribe => {
            frame(version, &StreamsGroupDescribeRequest { group_ids: vec!["g".into()], ..Default::default() })
        }
        Key::AlterReplicaLogDirs => {
            let topic = alter_replica_log_dirs_request::AlterReplicaLogDirTopic::default()
                .with_name(name)
                .with_partitions(vec![1]);
            let directory = alter_replica_log_dirs_request::AlterReplicaLogDir::default().with_topics(vec![topic]);
            frame(version, &AlterReplicaLogDirsRequest::default().with_dirs(vec![directory]))
        }
        other => with_defaults(other, version),
    }
}

macro_rules! with_defaults {
    ($($name:ident($request:ident) $min:literal..=$max:literal, $listeners:ident, $processing:ident, $acls:tt;)+) => {
        /// The sample of an API that has no entry above.
        fn with_defaults(key: Key, version: i16) -> Bytes {
            match key {
                $(Key::$name => frame(version, &$request::default()),)+
                other => panic!("{other:?} is not served"),
            }
        }
    };
}

protocol::for_each_served_api!(with_defaults);

fn frame<R: AnyRequest>(version: i16, request: &R) -> Bytes {
    let mut bytes = encode_request(version, 77, &string("sample"), request).unwrap();
    bytes.advance(4);
    bytes
}
