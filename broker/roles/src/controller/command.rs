//! The controller's requests and responses.

use std::collections::BTreeMap;

use model::{
    BrokerEpoch, BrokerId, DirectoryId, Endpoint, LeaderEpoch, MetadataVersion, MetadataVersions, Offset,
    PartitionEpoch, PartitionId, ProducerId, TopicId,
};

use super::{AlterSecurity, DirectoryEpochs, NamedEndpoint, Record, Refusal, SecurityRecord};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    RegisterBroker(Registrant),
    Heartbeat(Heartbeat),
    AlterPartition(AlterPartition),
    AssignDirectories(AssignDirectories),
    CreateTopics(CreateTopics),
    AlterConfigs(AlterConfigs),
    AlterSecurity(AlterSecurity),
    DeleteTopics(Vec<TopicReference>),
    CreatePartitions(CreatePartitions),
    ElectLeaders(ElectLeaders),
    Reassign(Reassign),
    UnregisterBroker(BrokerId),
    UpdateLevel(UpdateLevel),
    TakeOver(super::TakeOver),
    /// Returns partitions to their preferred leaders. Due at [`Controller::deadline`](super::Controller::deadline) too.
    BalanceLeaders,
    /// A broker wants ids to hand out to idempotent producers (AllocateProducerIds, KIP-730).
    AllocateProducerIds {
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
    },
    /// Fences the brokers that were silent for too long. Due at [`Controller::deadline`](super::Controller::deadline).
    ExpireSessions,
    /// The endpoints of these registrations refuse connections.
    EndSessions(Vec<(BrokerId, BrokerEpoch)>),
}

/// A BrokerRegistration request (KIP-631).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Registrant {
    pub broker: BrokerId,
    /// Random, new with each start of the process.
    pub incarnation: u128,
    pub endpoint: Endpoint,
    pub rack: Option<String>,
    /// The broker epoch of the previous process, if it shut down cleanly (KIP-966).
    pub previous_epoch: Option<BrokerEpoch>,
    /// The supported metadata versions.
    pub versions: MetadataVersions,
    /// The usable log directories; empty if not reported.
    pub directories: Vec<DirectoryId>,
    /// Advertised endpoints by listener name; empty if all clients use `endpoint`.
    pub listeners: Vec<NamedEndpoint>,
    /// The broker epoch that it found in each log directory; empty from a release that keeps none.
    pub directory_epochs: DirectoryEpochs,
    /// It is the process in which the active controller runs.
    pub is_controller: bool,
}

/// A broker keeps its session (BrokerHeartbeat, KIP-631).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heartbeat {
    pub broker: BrokerId,
    pub epoch: BrokerEpoch,
    /// The broker has applied the metadata up to here, exclusive.
    pub metadata_end: Offset,
    pub wants_fence: bool,
    pub wants_shut_down: bool,
    /// The log directories that failed since it registered (KIP-858).
    pub offline_directories: Vec<DirectoryId>,
    /// The broker epoch that each log directory has now; empty from a release that keeps none.
    pub directory_epochs: DirectoryEpochs,
}

/// A broker reports the log directory of each replica (AssignReplicasToDirs, KIP-858).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssignDirectories {
    pub broker: BrokerId,
    pub broker_epoch: BrokerEpoch,
    pub replicas: Vec<(PartitionId, DirectoryId)>,
}

/// A leader proposes in-sync sets (AlterPartition, KIP-497, KIP-903).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlterPartition {
    pub broker: BrokerId,
    pub broker_epoch: BrokerEpoch,
    pub partitions: Vec<InSyncChange>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InSyncChange {
    pub partition: PartitionId,
    pub leader_epoch: LeaderEpoch,
    /// The partition epoch that the proposal is based on.
    pub partition_epoch: PartitionEpoch,
    /// Each member with the broker epoch that the leader saw; None if unknown (before KIP-903).
    pub in_sync: Vec<(BrokerId, Option<BrokerEpoch>)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreateTopics {
    pub topics: Vec<NewTopic>,
    pub validate_only: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewTopic {
    pub name: String,
    /// -1 for the default, and with assignments.
    pub partitions: i32,
    /// -1 for the default, and with assignments.
    pub replication_factor: i16,
    /// Replicas by partition index; empty lets the controller choose.
    pub assignments: BTreeMap<i32, Vec<BrokerId>>,
    pub configs: Vec<(String, Option<String>)>,
}

/// An IncrementalAlterConfigs or AlterConfigs request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AlterConfigs {
    pub resources: Vec<(ConfigResource, ConfigChanges)>,
    pub validate_only: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigResource {
    Topic(String),
    /// None: every broker of the cluster.
    Broker(Option<BrokerId>),
    Group(String),
    ClientMetrics(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigChanges {
    /// Changes only these settings.
    Single(Vec<(String, ConfigOperation)>),
    /// Replaces all settings. Those that are omitted or have no value revert to their defaults.
    Whole(Vec<(String, Option<String>)>),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigOperation {
    Set(String),
    /// Back to the default.
    Delete,
    /// Adds values to a list config.
    Append(String),
    /// Removes values from a list config.
    Subtract(String),
}

/// An ElectLeaders request (KIP-460).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElectLeaders {
    pub election: Election,
    /// By topic and index; none means all there are.
    pub partitions: Option<Vec<(String, i32)>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Election {
    /// The first of the replicas, if it is in sync.
    Preferred,
    /// Any live replica of a leaderless partition. Records that it lacks are lost.
    Unclean,
}

/// Starts or cancels reassignments (AlterPartitionReassignments, KIP-455).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassign {
    pub partitions: Vec<Reassignment>,
    pub allows_other_factor: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reassignment {
    pub topic: String,
    pub index: i32,
    /// The target replicas, preferred leader first. None cancels the reassignment in progress.
    pub replicas: Option<Vec<BrokerId>>,
}

/// Changes `metadata.version` (UpdateFeatures, KIP-584, KIP-778).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateLevel {
    pub level: MetadataVersion,
    pub change: LevelChange,
    /// The versions that each voter supports.
    pub controllers: Vec<(BrokerId, MetadataVersions)>,
    pub validate_only: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LevelChange {
    Raise,
    /// Allowed only if the lower version can represent all current metadata.
    LowerWithoutLoss,
    LowerWithLoss,
}

/// A topic, as a client calls it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicReference {
    Name(String),
    Id(TopicId),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreatePartitions {
    pub topics: Vec<MorePartitions>,
    pub validate_only: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MorePartitions {
    pub name: String,
    /// The new total number of partitions.
    pub count: i32,
    /// Replicas of each that is added; none lets the controller choose.
    pub assignments: Option<Vec<Vec<BrokerId>>>,
}

/// The records to append as one batch, and the response to send once they are committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    pub records: Vec<Record>,
    pub reply: Reply,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    Registered {
        epoch: BrokerEpoch,
    },
    Heartbeat(HeartbeatReply),
    /// In request order.
    PartitionsAltered(Vec<(PartitionId, Result<PartitionState, Refusal>)>),
    /// In request order.
    DirectoriesAssigned(Vec<Result<(), Refusal>>),
    /// In request order.
    TopicsCreated(Vec<(String, Result<CreatedTopic, Refusal>)>),
    /// In request order.
    ConfigsAltered(Vec<Result<(), Refusal>>),
    /// For each item of the request, what it changes.
    SecurityAltered(Vec<Result<Vec<SecurityRecord>, Refusal>>),
    /// The id and name of each topic, in request order.
    TopicsDeleted(Vec<Result<(TopicId, String), Refusal>>),
    /// By topic and index. A request for all partitions omits those that needed no election.
    LeadersElected(Vec<((String, i32), Result<(), Refusal>)>),
    /// In request order.
    Reassigned(Vec<Result<(), Refusal>>),
    Unregistered,
    LevelUpdated,
    TookOver,
    LeadersBalanced,
    /// In request order.
    PartitionsCreated(Vec<Result<(), Refusal>>),
    SessionsExpired,
    /// A block of `count` unused ids, starting at `first`.
    ProducerIds {
        first: ProducerId,
        count: i32,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartbeatReply {
    pub is_caught_up: bool,
    pub is_fenced: bool,
    pub should_shut_down: bool,
}

/// A partition's leader and in-sync set, as the controller has it now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionState {
    pub leader: Option<BrokerId>,
    pub leader_epoch: LeaderEpoch,
    pub in_sync: Vec<BrokerId>,
    pub partition_epoch: PartitionEpoch,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CreatedTopic {
    /// None if it was only validated.
    pub id: Option<TopicId>,
    pub partitions: i32,
    pub replication_factor: i16,
}
