//! The field `throttle_time_ms` of any response (KIP-219).
#![allow(clippy::disallowed_types, reason = "the released type has the method too")]

macro_rules! throttle_time {
    (with: $($with:ident)+; without: $($without:ident)+; added: $($added:ident)+;) => {
        throttle_time!(crate::Response; $($with)+; $($without)+);
        throttle_time!(crate::wire::Response; $($with)+ $($added)+; $($without)+);
    };
    ($type:ty; $($with:ident)+; $($without:ident)+) => {
        impl $type {
            /// How long the client should wait before its next request. A version without the field ignores it.
            pub fn throttle_time_ms(&mut self) -> Option<&mut i32> {
                match self {
                    $(Self::$with(response) => Some(&mut response.throttle_time_ms),)+
                    $(Self::$without(_))|+ => None,
                }
            }
        }
    };
}

throttle_time! {
    with:
        Produce Fetch ListOffsets Metadata OffsetCommit OffsetFetch FindCoordinator JoinGroup Heartbeat LeaveGroup
        SyncGroup DescribeGroups ListGroups ApiVersions CreateTopics DeleteTopics DeleteRecords InitProducerId
        OffsetForLeaderEpoch AddPartitionsToTxn AddOffsetsToTxn EndTxn TxnOffsetCommit DescribeAcls CreateAcls
        DeleteAcls DescribeConfigs AlterConfigs DescribeLogDirs CreatePartitions DeleteGroups ElectLeaders
        IncrementalAlterConfigs AlterPartitionReassignments ListPartitionReassignments OffsetDelete DescribeClientQuotas
        AlterClientQuotas DescribeUserScramCredentials AlterUserScramCredentials AlterPartition UpdateFeatures
        FetchSnapshot DescribeCluster DescribeProducers BrokerRegistration BrokerHeartbeat UnregisterBroker
        DescribeTransactions ListTransactions AllocateProducerIds ConsumerGroupHeartbeat ConsumerGroupDescribe
        AssignReplicasToDirs ListConfigResources DescribeTopicPartitions AddRaftVoter RemoveRaftVoter UpdateRaftVoter
        ShareGroupHeartbeat ShareGroupDescribe ShareFetch ShareAcknowledge DescribeShareGroupOffsets
        AlterShareGroupOffsets DeleteShareGroupOffsets;
    without:
        WriteTxnMarkers Vote BeginQuorumEpoch EndQuorumEpoch DescribeQuorum SaslHandshake SaslAuthenticate Envelope
        InitializeShareGroupState ReadShareGroupState WriteShareGroupState DeleteShareGroupState
        ReadShareGroupStateSummary;
    added:
        StreamsGroupHeartbeat StreamsGroupDescribe AlterReplicaLogDirs;
}
