//! The table of APIs, from which the enums of requests and responses, ApiVersions, the server's dispatcher and the
//! table in docs/clients.md are generated. To add an API, add its row to `for_each_served_api!`, and implement the
//! server's `Handler` and `Guarded` for its request.

use model::MetadataVersion;
pub use model::{AclOperation as Operation, ResourceType as Resource};
use proto_kafka::protocol::Request as _;

use crate::messages::*;

/// Calls a macro with the table of APIs. A row is
/// `Name(RequestType) oldest..=newest, Listeners, Processing, [Operation Resource, ...];`.
///
/// Versions are those of Kafka 4.4, except where a comment says otherwise.
#[macro_export]
macro_rules! for_each_served_api {
    ($callback:ident) => {
        $crate::for_each_api! { $callback,
            StreamsGroupHeartbeat(StreamsGroupHeartbeatRequest) 0..=1, Broker, Exclusive,
                [Read Group, Describe Topic, Create Topic, Create Cluster];
            // Version 1 adds the topology descriptions of a Java plug-in.
            StreamsGroupDescribe(StreamsGroupDescribeRequest) 0..=0, Broker, Query, [Describe Group, Describe Topic];
            AlterReplicaLogDirs(AlterReplicaLogDirsRequest) 1..=2, Broker, Exclusive, [Alter Cluster];
        }
    };
}

/// The rows that the exhaustive [`Request`](crate::Request) has, followed by any that are given.
#[macro_export]
macro_rules! for_each_api {
    ($callback:ident $(, $($added:tt)*)?) => {
        $callback! {
            Produce(ProduceRequest) 3..=13, Broker, Overlapping, [Write Topic, Write TransactionalId];
            Fetch(FetchRequest) 4..=18, All, Exclusive, [Read Topic, ClusterAction Cluster];
            ListOffsets(ListOffsetsRequest) 1..=11, Broker, Exclusive, [Describe Topic];
            Metadata(MetadataRequest) 0..=13, Broker, Query,
                [Describe Topic, Create Topic, Create Cluster, Describe Cluster];
            OffsetCommit(OffsetCommitRequest) 2..=10, Broker, Overlapping, [Read Group, Read Topic];
            OffsetFetch(OffsetFetchRequest) 1..=10, Broker, Query, [Describe Group, Describe Topic];
            FindCoordinator(FindCoordinatorRequest) 0..=6, Broker, Exclusive,
                [Describe Group, Describe TransactionalId, ClusterAction Cluster];
            JoinGroup(JoinGroupRequest) 0..=9, Broker, Exclusive, [Read Group];
            Heartbeat(HeartbeatRequest) 0..=4, Broker, Exclusive, [Read Group];
            LeaveGroup(LeaveGroupRequest) 0..=5, Broker, Exclusive, [Read Group];
            SyncGroup(SyncGroupRequest) 0..=5, Broker, Exclusive, [Read Group];
            DescribeGroups(DescribeGroupsRequest) 0..=6, Broker, Query, [Describe Group];
            ListGroups(ListGroupsRequest) 0..=5, Broker, Query, [Describe Group, Describe Cluster];
            SaslHandshake(SaslHandshakeRequest) 0..=1, All, Exclusive, [];
            ApiVersions(ApiVersionsRequest) 0..=5, All, Exclusive, [];
            CreateTopics(CreateTopicsRequest) 2..=7, All, Exclusive,
                [Create Topic, Create Cluster, DescribeConfigs Topic];
            DeleteTopics(DeleteTopicsRequest) 1..=6, All, Exclusive, [Delete Topic, Delete Cluster, Describe Topic];
            DeleteRecords(DeleteRecordsRequest) 0..=2, Broker, Exclusive, [Delete Topic];
            // 6 is not stable in Kafka (KIP-939).
            InitProducerId(InitProducerIdRequest) 0..=5, Broker, Exclusive,
                [Write TransactionalId, IdempotentWrite Cluster, Write Topic];
            OffsetForLeaderEpoch(OffsetForLeaderEpochRequest) 2..=4, Broker, Exclusive,
                [Describe Topic, ClusterAction Cluster];
            AddPartitionsToTxn(AddPartitionsToTxnRequest) 0..=5, Broker, Exclusive,
                [Write TransactionalId, Write Topic, ClusterAction Cluster];
            AddOffsetsToTxn(AddOffsetsToTxnRequest) 0..=4, Broker, Exclusive, [Write TransactionalId, Read Group];
            EndTxn(EndTxnRequest) 0..=5, Broker, Exclusive, [Write TransactionalId];
            WriteTxnMarkers(WriteTxnMarkersRequest) 1..=2, Broker, Exclusive, [ClusterAction Cluster, Alter Cluster];
            TxnOffsetCommit(TxnOffsetCommitRequest) 0..=6, Broker, Exclusive,
                [Write TransactionalId, Read Group, Read Topic];
            DescribeAcls(DescribeAclsRequest) 1..=3, All, Query, [Describe Cluster];
            CreateAcls(CreateAclsRequest) 1..=3, All, Exclusive, [Alter Cluster];
            DeleteAcls(DeleteAclsRequest) 1..=3, All, Exclusive, [Alter Cluster];
            DescribeConfigs(DescribeConfigsRequest) 1..=4, All, Query,
                [DescribeConfigs Topic, DescribeConfigs Group, DescribeConfigs Cluster];
            AlterConfigs(AlterConfigsRequest) 0..=2, All, Exclusive,
                [AlterConfigs Topic, AlterConfigs Group, AlterConfigs Cluster];
            DescribeLogDirs(DescribeLogDirsRequest) 1..=5, Broker, Query, [Describe Cluster];
            SaslAuthenticate(SaslAuthenticateRequest) 0..=2, All, Exclusive, [];
            CreatePartitions(CreatePartitionsRequest) 0..=3, All, Exclusive, [Alter Topic];
            DeleteGroups(DeleteGroupsRequest) 0..=3, Broker, Exclusive, [Delete Group];
            ElectLeaders(ElectLeadersRequest) 0..=2, All, Exclusive, [Alter Cluster];
            IncrementalAlterConfigs(IncrementalAlterConfigsRequest) 0..=1, All, Exclusive,
                [AlterConfigs Topic, AlterConfigs Group, AlterConfigs Cluster];
            AlterPartitionReassignments(AlterPartitionReassignmentsRequest) 0..=1, All, Exclusive, [Alter Cluster];
            ListPartitionReassignments(ListPartitionReassignmentsRequest) 0..=0, All, Query, [Describe Cluster];
            OffsetDelete(OffsetDeleteRequest) 0..=0, Broker, Exclusive, [Delete Group, Read Topic];
            DescribeClientQuotas(DescribeClientQuotasRequest) 0..=1, Broker, Query, [DescribeConfigs Cluster];
            AlterClientQuotas(AlterClientQuotasRequest) 0..=1, All, Exclusive, [AlterConfigs Cluster];
            DescribeUserScramCredentials(DescribeUserScramCredentialsRequest) 0..=0, All, Query, [Describe Cluster];
            AlterUserScramCredentials(AlterUserScramCredentialsRequest) 0..=0, All, Exclusive, [Alter Cluster];
            Vote(VoteRequest) 0..=2, Controller, Exclusive, [ClusterAction Cluster];
            BeginQuorumEpoch(BeginQuorumEpochRequest) 0..=1, Controller, Exclusive, [ClusterAction Cluster];
            EndQuorumEpoch(EndQuorumEpochRequest) 0..=1, Controller, Exclusive, [ClusterAction Cluster];
            DescribeQuorum(DescribeQuorumRequest) 0..=2, All, Exclusive, [Describe Cluster];
            AlterPartition(AlterPartitionRequest) 2..=3, Controller, Exclusive, [ClusterAction Cluster];
            UpdateFeatures(UpdateFeaturesRequest) 0..=2, All, Exclusive, [Alter Cluster];
            Envelope(EnvelopeRequest) 0..=0, Controller, Exclusive, [ClusterAction Cluster];
            FetchSnapshot(FetchSnapshotRequest) 0..=1, Controller, Exclusive, [ClusterAction Cluster];
            DescribeCluster(DescribeClusterRequest) 0..=2, All, Exclusive, [Describe Cluster];
            DescribeProducers(DescribeProducersRequest) 0..=0, Broker, Query, [Read Topic];
            BrokerRegistration(BrokerRegistrationRequest) 0..=4, Controller, Exclusive, [ClusterAction Cluster];
            // Version 2 reports cordoned log directories.
            BrokerHeartbeat(BrokerHeartbeatRequest) 0..=1, Controller, Exclusive, [ClusterAction Cluster];
            UnregisterBroker(UnregisterBrokerRequest) 0..=0, All, Exclusive, [Alter Cluster];
            DescribeTransactions(DescribeTransactionsRequest) 0..=0, Broker, Query,
                [Describe TransactionalId, Describe Topic];
            ListTransactions(ListTransactionsRequest) 0..=2, Broker, Query, [Describe TransactionalId];
            AllocateProducerIds(AllocateProducerIdsRequest) 0..=0, Controller, Exclusive, [ClusterAction Cluster];
            ConsumerGroupHeartbeat(ConsumerGroupHeartbeatRequest) 0..=1, Broker, Exclusive,
                [Read Group, Describe Topic];
            ConsumerGroupDescribe(ConsumerGroupDescribeRequest) 0..=1, Broker, Query, [Describe Group, Describe Topic];
            AssignReplicasToDirs(AssignReplicasToDirsRequest) 0..=0, Controller, Exclusive, [ClusterAction Cluster];
            ListConfigResources(ListConfigResourcesRequest) 0..=1, Broker, Query, [DescribeConfigs Cluster];
            DescribeTopicPartitions(DescribeTopicPartitionsRequest) 0..=0, Broker, Query, [Describe Topic];
            ShareGroupHeartbeat(ShareGroupHeartbeatRequest) 1..=1, Broker, Exclusive, [Read Group, Describe Topic];
            ShareGroupDescribe(ShareGroupDescribeRequest) 1..=1, Broker, Query, [Describe Group, Describe Topic];
            ShareFetch(ShareFetchRequest) 1..=2, Broker, Exclusive, [Read Group, Read Topic];
            ShareAcknowledge(ShareAcknowledgeRequest) 1..=2, Broker, Exclusive, [Read Group, Read Topic];
            AddRaftVoter(AddRaftVoterRequest) 0..=1, All, Exclusive, [Alter Cluster];
            RemoveRaftVoter(RemoveRaftVoterRequest) 0..=0, All, Exclusive, [Alter Cluster];
            UpdateRaftVoter(UpdateRaftVoterRequest) 0..=0, Controller, Exclusive, [ClusterAction Cluster];
            // Only brokers send the next five. Version 1 of two of them has a count that our coordinator computes.
            InitializeShareGroupState(InitializeShareGroupStateRequest) 0..=0, Broker, Exclusive,
                [ClusterAction Cluster];
            ReadShareGroupState(ReadShareGroupStateRequest) 0..=0, Broker, Exclusive, [ClusterAction Cluster];
            WriteShareGroupState(WriteShareGroupStateRequest) 0..=0, Broker, Exclusive, [ClusterAction Cluster];
            DeleteShareGroupState(DeleteShareGroupStateRequest) 0..=0, Broker, Exclusive, [ClusterAction Cluster];
            ReadShareGroupStateSummary(ReadShareGroupStateSummaryRequest) 0..=0, Broker, Query, [ClusterAction Cluster];
            DescribeShareGroupOffsets(DescribeShareGroupOffsetsRequest) 0..=1, Broker, Query,
                [Describe Group, Describe Topic];
            AlterShareGroupOffsets(AlterShareGroupOffsetsRequest) 0..=0, Broker, Exclusive, [Read Group, Read Topic];
            DeleteShareGroupOffsets(DeleteShareGroupOffsetsRequest) 0..=0, Broker, Exclusive,
                [Delete Group, Read Topic];
            $($($added)*)?
        }
    };
}

/// One row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Api {
    pub key: Key,
    /// The oldest version that is served.
    pub min: i16,
    /// The newest version that is served.
    pub max: i16,
    pub listeners: Listeners,
    pub processing: Processing,
    /// What the authorizer checks. The first operation of a resource type is required for each resource that the
    /// request names; further ones are alternatives, or apply to some requests only.
    pub permissions: &'static [(Operation, Resource)],
}

/// The listeners that serve an API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listeners {
    All,
    /// All but those that are only for controllers.
    Broker,
    /// Those at which other nodes reach this one as a controller. ApiVersions does not advertise these APIs.
    Controller,
}

/// How a request shares its connection with the requests around it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Processing {
    /// It starts when the previous response has been sent, and the next request waits for its response, as in Kafka.
    Exclusive,
    /// Exclusive and read-only. Its response can be far larger than the request, so if the memory budget has no space
    /// for the response, that is dropped and the request is processed again later.
    Query,
    /// The next request of the same API may start while this one waits for its commit, so that they share a sync.
    Overlapping,
}

macro_rules! supported {
    ($($name:ident($request:ident) $min:literal..=$max:literal, $listeners:ident, $processing:ident,
        [$($operation:ident $resource:ident),*];)+) => {
        /// The key of an API that is served. `ApiKey` lacks some of them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(i16)]
        #[non_exhaustive]
        pub enum Key {
            $($name = $request::KEY,)+
        }

        /// Every API that is served.
        pub const APIS: &[Api] = &[$(Api {
            key: Key::$name,
            min: $min,
            max: $max,
            listeners: Listeners::$listeners,
            processing: Processing::$processing,
            permissions: &[$((Operation::$operation, Resource::$resource)),*],
        }),+];
    };
}

for_each_served_api!(supported);

/// The row of `key`, if that API is served.
pub fn api(key: i16) -> Option<&'static Api> {
    APIS.iter().find(|api| api.key as i16 == key)
}

impl Api {
    /// The newest version that a release with `metadata.version` up to `newest` serves; none if it lacks the API.
    pub fn newest(&self, newest: MetadataVersion) -> Option<i16> {
        match self.key {
            Key::AddRaftVoter | Key::RemoveRaftVoter | Key::UpdateRaftVoter => newest.has_voters().then_some(self.max),
            Key::Envelope => newest.has_security().then_some(self.max),
            // Later versions carry the directory ids of voters and the endpoints of leaders (KIP-853).
            Key::Fetch if !newest.has_voters() => Some(16),
            Key::FetchSnapshot | Key::BeginQuorumEpoch | Key::EndQuorumEpoch if !newest.has_voters() => Some(0),
            Key::Produce if !newest.has_voters() => Some(12),
            Key::ListOffsets if !newest.has_voters() => Some(9),
            Key::DescribeQuorum | Key::WriteTxnMarkers if !newest.has_voters() => Some(1),
            _ => Some(self.max),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_unique_and_every_served_version_can_be_decoded() {
        assert!(APIS.iter().all(|row| api(row.key as i16) == Some(row)));
        for api in APIS {
            // The library does not know the APIs whose messages are our own.
            let Ok(valid) = ApiKey::try_from(api.key as i16).map(|key| key.valid_versions()) else { continue };
            let max = crate::newer_versions::response_layout(api.key as i16, api.max);
            assert!(valid.min <= api.min && api.min <= api.max && max <= valid.max, "{:?}", api.key);
        }
    }
}
