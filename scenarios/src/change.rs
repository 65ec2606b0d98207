//! What an administrator changes while everything runs.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::words::{Range, Throughput, WordError};

/// An admin request, retried until it succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "ChangeFile", into = "ChangeFile")]
#[schemars(with = "ChangeFile")]
pub struct Change {
    /// Time from the start of the run.
    pub at: Range,
    /// What is requested.
    pub kind: ChangeKind,
}

/// What a [`Change`] requests. A `String` is the name of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// Deletes the topic.
    DeleteTopic(String),
    /// Deleted, and made again at once under the same name.
    RemakeTopic(String),
    /// Raises a topic's partition count.
    AddPartitions(AddPartitions),
    /// Changes a topic's configuration.
    AlterTopic(AlterTopic),
    /// Moves a topic's replicas to other brokers.
    Reassign(Reassign),
    /// Cancels the topic's reassignments in progress.
    CancelReassignment(String),
    /// What holds back the moves of this topic goes, once all that were asked for with a throttle are under way.
    LiftThrottle(String),
    /// Moves the leadership of the topic's partitions to their preferred replicas.
    ElectPreferred(String),
    /// Partitions without a leader go to whoever is left, and what that one lacks is lost.
    ElectUnclean(String),
    /// All that is committed in this topic goes.
    DeleteRecords(String),
    /// Nothing changes: an operator looks at this topic, and at everything else that the cluster tells of itself.
    Inspect(String),
    /// A client of this topic sends valid requests with empty names and with the longest names that the protocol
    /// allows.
    ExtremeRequests(String),
    /// A client runs the program of this seed, as `trial conform` generates it.
    RunProgram(u64),
    /// This node votes on the metadata from then on.
    AddVoter(u32),
    /// This node votes no more; it runs on.
    RemoveVoter(u32),
    /// This broker is not to come back. One that runs registers again.
    UnregisterBroker(u32),
    /// The metadata is brought to this level.
    UpdateFeatures(u16),
    /// This change is requested, and the cluster must refuse it.
    Refused(Box<ChangeKind>),
}

/// Adds partitions to a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AddPartitions {
    /// The name of the topic.
    pub topic: String,
    /// The new number of partitions.
    #[schemars(range(min = 2, max = 1000))]
    pub to: u32,
}

/// Changes the configuration of a topic.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AlterTopic {
    /// The name of the topic.
    pub topic: String,
    /// Kafka's topic configuration keys and their values, both in quotes.
    pub settings: BTreeMap<String, String>,
}

/// Reassigns a topic to other brokers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reassign {
    /// The name of the topic.
    pub topic: String,
    /// The new replicas of every partition, as broker numbers. The first is the preferred leader.
    pub to: Vec<u32>,
    /// Limits the replication rate of the new replicas while they are out of sync.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throttle: Option<Throughput>,
}

/// How a change is written: when, and one key for what.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Change")]
struct ChangeFile {
    /// Time from the start of the run.
    at: Range,
    /// Deletes this topic. Its clients keep running and get errors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    delete_topic: Option<String>,
    /// Deletes this topic and creates a new one with the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    remake_topic: Option<String>,
    /// Adds partitions to a topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    add_partitions: Option<AddPartitions>,
    /// Changes the configuration of a topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    alter_topic: Option<AlterTopic>,
    /// Reassigns a topic to other brokers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    reassign: Option<Reassign>,
    /// Cancels the reassignment of this topic, if it is still in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cancel_reassignment: Option<String>,
    /// Removes the replication throttle of this topic, once every throttled reassignment that was requested has
    /// started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    lift_throttle: Option<String>,
    /// Elects the preferred leader, the first replica, for each partition of this topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    elect_preferred: Option<String>,
    /// Elects an out-of-sync replica for each partition of this topic that has no leader. Records that it lacks are
    /// lost, so the claims must not forbid an unclean election.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    elect_unclean: Option<String>,
    /// Deletes all committed records of this topic, in the partitions whose leader is reachable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    delete_records: Option<String>,
    /// Describes this topic and everything else that the cluster reports about itself. Changes nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    inspect: Option<String>,
    /// A client of this topic sends valid requests with empty names and with the longest names that the protocol
    /// allows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    extreme_requests: Option<String>,
    /// A client runs the program of raw requests that `trial conform` generates from this seed, on topics, groups and
    /// transactional ids of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    run_program: Option<u64>,
    /// Adds the node with this number to the voters of the metadata quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    add_voter: Option<u32>,
    /// Removes the node with this number from the voters. The node keeps running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    remove_voter: Option<u32>,
    /// Unregisters the broker with this number. It registers again when it comes back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unregister_broker: Option<u32>,
    /// Sets `metadata.version` to this level. An upgrade needs support from every node, and a downgrade must be
    /// lossless.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    update_features: Option<u16>,
    /// The cluster must refuse the change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    refused: bool,
}

impl TryFrom<ChangeFile> for Change {
    type Error = String;

    fn try_from(file: ChangeFile) -> Result<Change, String> {
        let mut kinds = [
            file.delete_topic.map(ChangeKind::DeleteTopic),
            file.remake_topic.map(ChangeKind::RemakeTopic),
            file.add_partitions.map(ChangeKind::AddPartitions),
            file.alter_topic.map(ChangeKind::AlterTopic),
            file.reassign.map(ChangeKind::Reassign),
            file.cancel_reassignment.map(ChangeKind::CancelReassignment),
            file.lift_throttle.map(ChangeKind::LiftThrottle),
            file.elect_preferred.map(ChangeKind::ElectPreferred),
            file.elect_unclean.map(ChangeKind::ElectUnclean),
            file.delete_records.map(ChangeKind::DeleteRecords),
            file.inspect.map(ChangeKind::Inspect),
            file.extreme_requests.map(ChangeKind::ExtremeRequests),
            file.run_program.map(ChangeKind::RunProgram),
            file.add_voter.map(ChangeKind::AddVoter),
            file.remove_voter.map(ChangeKind::RemoveVoter),
            file.unregister_broker.map(ChangeKind::UnregisterBroker),
            file.update_features.map(ChangeKind::UpdateFeatures),
        ]
        .into_iter()
        .flatten();
        let help = "write one of delete_topic, remake_topic, add_partitions, alter_topic, reassign, \
                    cancel_reassignment, lift_throttle, elect_preferred, elect_unclean, delete_records, inspect, \
                    extreme_requests, run_program, add_voter, remove_voter, unregister_broker and update_features";
        let kind = kinds.next().ok_or_else(|| WordError::new("the change has no action", help).pack())?;
        if kinds.next().is_some() {
            return Err(WordError::new("the change has more than one action", help).pack());
        }
        let kind = if file.refused { ChangeKind::Refused(Box::new(kind)) } else { kind };
        Ok(Change { at: file.at, kind })
    }
}

impl From<Change> for ChangeFile {
    fn from(change: Change) -> ChangeFile {
        let mut file = ChangeFile {
            at: change.at,
            delete_topic: None,
            remake_topic: None,
            add_partitions: None,
            alter_topic: None,
            reassign: None,
            cancel_reassignment: None,
            lift_throttle: None,
            elect_preferred: None,
            elect_unclean: None,
            delete_records: None,
            inspect: None,
            extreme_requests: None,
            run_program: None,
            add_voter: None,
            remove_voter: None,
            unregister_broker: None,
            update_features: None,
            refused: false,
        };
        match change.kind {
            ChangeKind::DeleteTopic(topic) => file.delete_topic = Some(topic),
            ChangeKind::RemakeTopic(topic) => file.remake_topic = Some(topic),
            ChangeKind::AddPartitions(more) => file.add_partitions = Some(more),
            ChangeKind::AlterTopic(alter) => file.alter_topic = Some(alter),
            ChangeKind::Reassign(reassign) => file.reassign = Some(reassign),
            ChangeKind::CancelReassignment(topic) => file.cancel_reassignment = Some(topic),
            ChangeKind::LiftThrottle(topic) => file.lift_throttle = Some(topic),
            ChangeKind::ElectPreferred(topic) => file.elect_preferred = Some(topic),
            ChangeKind::ElectUnclean(topic) => file.elect_unclean = Some(topic),
            ChangeKind::DeleteRecords(topic) => file.delete_records = Some(topic),
            ChangeKind::Inspect(topic) => file.inspect = Some(topic),
            ChangeKind::ExtremeRequests(topic) => file.extreme_requests = Some(topic),
            ChangeKind::RunProgram(seed) => file.run_program = Some(seed),
            ChangeKind::AddVoter(node) => file.add_voter = Some(node),
            ChangeKind::RemoveVoter(node) => file.remove_voter = Some(node),
            ChangeKind::UnregisterBroker(broker) => file.unregister_broker = Some(broker),
            ChangeKind::UpdateFeatures(level) => file.update_features = Some(level),
            ChangeKind::Refused(kind) => {
                return ChangeFile { refused: true, ..Change { at: change.at, kind: *kind }.into() };
            }
        }
        file
    }
}

impl Change {
    /// The topic that changes, if one does.
    pub fn topic(&self) -> Option<&str> {
        match &self.kind {
            ChangeKind::DeleteTopic(topic)
            | ChangeKind::RemakeTopic(topic)
            | ChangeKind::CancelReassignment(topic)
            | ChangeKind::LiftThrottle(topic)
            | ChangeKind::ElectPreferred(topic)
            | ChangeKind::ElectUnclean(topic)
            | ChangeKind::DeleteRecords(topic)
            | ChangeKind::Inspect(topic)
            | ChangeKind::ExtremeRequests(topic) => Some(topic),
            ChangeKind::Reassign(reassign) => Some(&reassign.topic),
            ChangeKind::AddPartitions(more) => Some(&more.topic),
            ChangeKind::AlterTopic(alter) => Some(&alter.topic),
            ChangeKind::RunProgram(_)
            | ChangeKind::AddVoter(_)
            | ChangeKind::RemoveVoter(_)
            | ChangeKind::UnregisterBroker(_)
            | ChangeKind::UpdateFeatures(_)
            | ChangeKind::Refused(_) => None,
        }
    }

    /// True if the topic takes only records with keys from now on.
    pub fn compacts_topic(&self) -> bool {
        let ChangeKind::AlterTopic(alter) = &self.kind else { return false };
        alter.settings.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"))
    }

    /// True if it only turns tiered storage on for a topic.
    pub fn tiers_topic(&self) -> bool {
        let ChangeKind::AlterTopic(AlterTopic { settings, .. }) = &self.kind else { return false };
        let enables = |(key, value): (&String, &String)| key == "remote.storage.enable" && value == "true";
        settings.iter().any(enables) && settings.iter().all(|one| enables(one) || one.0.starts_with("local.retention."))
    }

    /// True if some of what is in the topic may go away, by retention or on request.
    pub fn deletes_records(&self) -> bool {
        match &self.kind {
            ChangeKind::AlterTopic(alter) => {
                alter.settings.keys().any(|key| key.starts_with("retention.") || key == "remote.log.delete.on.disable")
            }
            kind => matches!(kind, ChangeKind::DeleteRecords(_)),
        }
    }

    /// True if what is in the topic goes away.
    pub fn loses_topic(&self) -> bool {
        matches!(self.kind, ChangeKind::DeleteTopic(_) | ChangeKind::RemakeTopic(_))
    }
}

impl std::fmt::Display for Change {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.kind {
            ChangeKind::Refused(kind) => {
                write!(f, "{} (must be refused)", Change { at: self.at, kind: (**kind).clone() })
            }
            ChangeKind::DeleteTopic(topic) => write!(f, "delete topic {topic}"),
            ChangeKind::RemakeTopic(topic) => write!(f, "delete and recreate topic {topic}"),
            ChangeKind::Reassign(reassign) => {
                let to: Vec<String> = reassign.to.iter().map(ToString::to_string).collect();
                write!(f, "reassign topic {} to brokers {}", reassign.topic, to.join(", "))?;
                reassign.throttle.map_or(Ok(()), |rate| write!(f, ", throttled to {rate}"))
            }
            ChangeKind::CancelReassignment(topic) => write!(f, "cancel the reassignment of topic {topic}"),
            ChangeKind::LiftThrottle(topic) => write!(f, "remove the throttle of topic {topic}"),
            ChangeKind::ElectPreferred(topic) => write!(f, "elect the preferred leaders of topic {topic}"),
            ChangeKind::ElectUnclean(topic) => write!(f, "hold an unclean election for topic {topic}"),
            ChangeKind::DeleteRecords(topic) => write!(f, "delete the records of topic {topic}"),
            ChangeKind::Inspect(topic) => write!(f, "describe topic {topic} and the cluster"),
            ChangeKind::ExtremeRequests(topic) => write!(f, "send extreme requests for topic {topic}"),
            ChangeKind::RunProgram(seed) => write!(f, "run the program of seed {seed}"),
            ChangeKind::AddVoter(node) => write!(f, "add node {node} as a voter"),
            ChangeKind::RemoveVoter(node) => write!(f, "remove node {node} as a voter"),
            ChangeKind::UnregisterBroker(broker) => write!(f, "unregister broker {broker}"),
            ChangeKind::UpdateFeatures(level) => write!(f, "set the metadata version to {level}"),
            ChangeKind::AddPartitions(more) => write!(f, "grow topic {} to {} partitions", more.topic, more.to),
            ChangeKind::AlterTopic(alter) => {
                let settings: Vec<String> =
                    alter.settings.iter().map(|(name, value)| format!("{name} = {value}")).collect();
                write!(f, "configure topic {} with {}", alter.topic, settings.join(", "))
            }
        }
    }
}
