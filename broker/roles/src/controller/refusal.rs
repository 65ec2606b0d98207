//! The controller's errors, named after Kafka's.

use model::{BrokerEpoch, BrokerId, Endpoint};
use thiserror::Error;

#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Refusal {
    #[error("broker {0} is not registered: register it first")]
    BrokerIdNotRegistered(BrokerId),
    #[error("stale broker epoch {asked}: broker {broker} has registered again with epoch {current}")]
    StaleBrokerEpoch { broker: BrokerId, current: BrokerEpoch, asked: BrokerEpoch },
    #[error("broker {broker} is already running at {endpoint}: give the second process its own node.id, or stop it")]
    DuplicateBrokerRegistration { broker: BrokerId, endpoint: Endpoint },
    #[error("unknown topic id")]
    UnknownTopicId,
    #[error("the topic or partition does not exist")]
    UnknownTopicOrPartition,
    #[error("the leader epoch in the request is stale: another leader was elected")]
    FencedLeaderEpoch,
    #[error("the partition epoch in the request is stale: refresh the partition state and retry")]
    InvalidUpdateVersion,
    #[error("this controller's metadata is older than the request: send it to the active controller")]
    NotController,
    #[error(
        "broker {0} is not eligible for the in-sync set: it is fenced, is shutting down, has registered again, or has \
         lost the replica's log directory"
    )]
    IneligibleReplica(BrokerId),
    #[error("broker {0} is not a replica of the partition")]
    NotReplica(BrokerId),
    #[error("{0}")]
    InvalidRequest(String),
    #[error("{0}")]
    InvalidTopic(String),
    #[error("topic \"{0}\" already exists")]
    TopicAlreadyExists(String),
    #[error("invalid number of partitions {0}: use 1 or more, or -1 for the default")]
    InvalidPartitions(i32),
    #[error("the topic already has {has} partitions, so {asked} is not an increase; partitions cannot be removed")]
    NoMorePartitions { has: usize, asked: i32 },
    #[error(
        "a replication factor of {asked} cannot be reached with {available} available broker(s): use a value from 1 \
         to the number of brokers, or start more brokers"
    )]
    InvalidReplicationFactor { asked: i16, available: usize },
    #[error(
        "the reassignment would change the replication factor from {has} to {asked}: allow the change, or list {has} \
         replicas"
    )]
    OtherReplicationFactor { has: usize, asked: usize },
    #[error("the preferred leader is offline or out of sync: retry when it is back in sync")]
    PreferredLeaderNotAvailable,
    #[error("no replica is available to lead: start a broker that has one")]
    NoEligibleLeader,
    #[error("leader election is not needed for the partition")]
    ElectionNotNeeded,
    #[error("no reassignment is in progress for the partition")]
    NoReassignmentInProgress,
    #[error("{0}")]
    InvalidReplicaAssignment(String),
    #[error("{0}")]
    InvalidConfig(String),
    #[error("{0}")]
    InvalidLevel(String),
    #[error("{0}")]
    UnsupportedVersion(String),
    #[error("{0}")]
    UnacceptableCredential(String),
    #[error("the user has no credential for this mechanism")]
    NoCredential,
    #[error("a request can create at most {max} partitions, not {asked}: split it into several requests")]
    PolicyViolation { asked: usize, max: usize },
}
