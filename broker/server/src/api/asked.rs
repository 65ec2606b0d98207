//! What a node is asked: a coverage point for each kind of request, so that a trial shows which of them nobody sends.

use protocol::Request;

macro_rules! asked {
    ($($api:ident,)+) => {
        /// Notes the kind of a request.
        pub(crate) fn note(request: &Request) {
            match request {
                $(Request::$api(_) => model::reached!(concat!("a node was asked by ", stringify!($api))),)+
            }
        }
    };
}

asked! {
    ApiVersions, Metadata, Produce, Fetch, ListOffsets, OffsetForLeaderEpoch, DescribeLogDirs, CreateTopics,
    DeleteRecords, InitProducerId, AllocateProducerIds, AssignReplicasToDirs, DescribeProducers,
    DescribeCluster, DeleteTopics, CreatePartitions, DescribeTopicPartitions, DescribeConfigs,
    IncrementalAlterConfigs, AlterConfigs, ListConfigResources, ElectLeaders, AlterPartitionReassignments,
    ListPartitionReassignments, UnregisterBroker, UpdateFeatures, FindCoordinator, JoinGroup, SyncGroup,
    Heartbeat, LeaveGroup, OffsetCommit, OffsetFetch, OffsetDelete, ListGroups, DescribeGroups, DeleteGroups,
    ConsumerGroupHeartbeat, ConsumerGroupDescribe, AddPartitionsToTxn, AddOffsetsToTxn, EndTxn,
    TxnOffsetCommit, WriteTxnMarkers, DescribeTransactions, ListTransactions, AddRaftVoter, RemoveRaftVoter,
    UpdateRaftVoter, AlterPartition, BrokerRegistration, BrokerHeartbeat, DescribeQuorum, Vote,
    BeginQuorumEpoch, EndQuorumEpoch, FetchSnapshot,
}
