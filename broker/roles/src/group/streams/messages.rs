//! The requests, responses and records of streams groups.

use std::collections::BTreeMap;
use std::time::Duration;

use model::streams::{EndpointPartitions, InternalTopic, KeyValue, Status, Tasks, Topology, UserEndpoint};

use crate::group::{Name, Progress};

#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum StreamsRequest {
    Heartbeat(Box<StreamsHeartbeat>),
    Describe { group: Name },
    List,
}

impl StreamsRequest {
    pub fn group(&self) -> Option<&Name> {
        match self {
            StreamsRequest::Heartbeat(heartbeat) => Some(&heartbeat.group),
            StreamsRequest::Describe { group } => Some(group),
            StreamsRequest::List => None,
        }
    }
}

/// A field that is `None` has not changed.
#[derive(Clone, Debug, Default)]
pub struct StreamsHeartbeat {
    pub group: Name,
    pub member: Name,
    /// 0 to join, -1 to leave.
    pub epoch: i32,
    pub rack: Option<Name>,
    pub client_id: Name,
    pub client_host: Name,
    pub rebalance_timeout: Option<Duration>,
    /// Sent with each join.
    pub topology: Option<Topology>,
    pub owned: Option<Tasks>,
    pub process: Option<Name>,
    pub endpoint: Option<UserEndpoint>,
    pub tags: Option<Vec<KeyValue>>,
    /// The last [`StreamsAssignment::endpoints_epoch`] that the member got.
    pub endpoints_epoch: i32,
    /// Asks all members to stop.
    pub shuts_down: bool,
}

#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum StreamsResponse {
    Assignment(Box<StreamsAssignment>),
    Left,
    /// STREAMS_INVALID_TOPOLOGY, with its message.
    InvalidTopology(String),
    Described(StreamsDescription),
    Listed(Vec<(Name, StreamsState)>),
}

/// The response to a heartbeat of a member that stays.
#[derive(Clone, Debug, PartialEq)]
pub struct StreamsAssignment {
    pub epoch: i32,
    /// `None` if the member already has them.
    pub tasks: Option<Tasks>,
    pub statuses: Vec<Status>,
    pub endpoints_epoch: i32,
    /// `None` if the member already has them.
    pub endpoints: Option<Vec<EndpointPartitions>>,
    /// To be created with the member's permissions. Each has its partition count.
    pub missing_topics: Vec<InternalTopic>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StreamsState {
    Empty,
    /// Topics are missing, or have the wrong number of partitions.
    NotReady,
    Assigning,
    Reconciling,
    Stable,
}

impl StreamsState {
    /// Kafka's name.
    pub fn name(self) -> &'static str {
        match self {
            StreamsState::Empty => "Empty",
            StreamsState::NotReady => "NotReady",
            StreamsState::Assigning => "Assigning",
            StreamsState::Reconciling => "Reconciling",
            StreamsState::Stable => "Stable",
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct StreamsDescription {
    pub state: StreamsState,
    pub epoch: i32,
    pub target_epoch: i32,
    /// With the partition counts of its internal topics, if they all exist.
    pub topology: Topology,
    /// Each with its current and its target assignment.
    pub members: Vec<(Name, StreamsMember, CurrentTasks, Tasks)>,
}

/// `None` is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub enum StreamsRecord {
    Epoch(Option<StreamsEpoch>),
    Topology(Option<Topology>),
    Member(Name, Option<StreamsMember>),
    /// The group epoch of the target assignment.
    TargetEpoch(Option<i32>),
    Target(Name, Option<Tasks>),
    Current(Name, Option<CurrentTasks>),
}

/// A group epoch, and the inputs of its assignment other than the members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StreamsEpoch {
    pub epoch: i32,
    pub topics_hash: u64,
    /// The topology's epoch, if all its topics exist with the right partitions.
    pub validated_topology: Option<i32>,
    pub standby_replicas: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamsMember {
    pub rack: Option<Name>,
    pub client_id: Name,
    pub client_host: Name,
    pub rebalance_timeout: Duration,
    pub topology_epoch: i32,
    /// Members are threads. Those of one process share a state directory.
    pub process: Name,
    pub endpoint: Option<UserEndpoint>,
    pub tags: Vec<KeyValue>,
}

/// A member's progress towards its target.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CurrentTasks {
    pub epoch: i32,
    pub previous_epoch: i32,
    pub progress: Progress,
    pub assigned: Tasks,
    /// Tasks whose revocation the member has not confirmed.
    pub revoking: Tasks,
    /// The epoch in which the member got each of the active ones.
    pub task_epochs: BTreeMap<(Name, i32), i32>,
}
