//! Groups as an operator sees them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use host::Host;
use model::sorted::SortedMap;
use model::streams::Task;
use protocol::ErrorCode;
use protocol::consumer_protocol::{Partitions, decode_assignment};
use protocol::messages::{
    ConsumerGroupDescribeRequest, DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest,
    StreamsGroupDescribeRequest, group_id,
};
use protocol::streams::DescribedMember;

use crate::group::Coordinator;
use crate::{Admin, ClientError, GroupOffset, TopicPartition};

/// A group, as its coordinator lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupListing {
    /// `group.id`
    pub name: String,
    /// In Kafka's words, such as `Stable` or `Empty`.
    pub state: String,
    /// `classic`, `consumer`, `share` or `streams`; empty where the broker does not say.
    pub kind: String,
}

/// A group and its members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupInfo {
    /// Kafka's name of the state, such as `Stable` or `Empty`.
    pub state: String,
    /// The name of its partition assignor.
    pub assignor: String,
    /// Empty if the group only has committed offsets.
    pub members: Vec<GroupMember>,
}

/// A member of a group, as its coordinator describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMember {
    /// The member id.
    pub member: String,
    /// `group.instance.id`, if the member is static.
    pub instance: Option<String>,
    /// `client.id`
    pub client_id: String,
    /// The address that the member connected from.
    pub host: String,
    /// Its current assignment.
    pub partitions: BTreeSet<TopicPartition>,
}

impl<H: Host> Admin<H> {
    /// All groups, sorted by name. Each broker lists those that it coordinates.
    ///
    /// # Errors
    /// If a broker does not respond, or is still loading its groups.
    pub async fn groups(&self) -> Result<Vec<GroupListing>, ClientError> {
        self.cluster.retry(|| self.groups_once()).await
    }

    async fn groups_once(&self) -> Result<Vec<GroupListing>, ClientError> {
        let brokers = self.cluster.live_brokers().await?;
        let wait_max = self.cluster.config().request_timeout;
        let mut groups = Vec::new();
        for endpoint in brokers {
            let mut node = self.cluster.connect(&endpoint).await.map_err(ClientError::NoBroker)?;
            let answer = node.ask(|_version| ListGroupsRequest::default(), wait_max).await?;
            if let Some(error) = ClientError::from_code(answer.error_code, None) {
                return Err(error);
            }
            groups.extend(answer.groups.into_iter().map(|group| GroupListing {
                name: group.group_id.to_string(),
                state: group.group_state.to_string(),
                kind: group.group_type.to_string(),
            }));
        }
        groups.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        Ok(groups)
    }

    /// One group; none if there is none of that name.
    ///
    /// # Errors
    /// The last error, if it is not retriable or the operation has timed out.
    pub async fn group(&self, name: &str) -> Result<Option<GroupInfo>, ClientError> {
        let mut coordinator = Coordinator::new(self.cluster.clone(), name);
        let deadline = coordinator.deadline();
        loop {
            match group_once(self, &mut coordinator, name).await {
                Err(error) => coordinator.pause(error, deadline).await?,
                done => return done,
            }
        }
    }

    /// A group's committed offsets.
    ///
    /// # Errors
    /// As [`group`](Admin::group).
    pub async fn group_offsets(&self, name: &str) -> Result<BTreeMap<TopicPartition, GroupOffset>, ClientError> {
        Coordinator::new(self.cluster.clone(), name).committed(None).await
    }

    /// Sets a group's committed offsets. It must have no members.
    ///
    /// # Errors
    /// `UnknownMemberId` if it has; others as [`group`](Admin::group).
    pub async fn set_group_offsets(
        &self,
        name: &str,
        offsets: &BTreeMap<TopicPartition, GroupOffset>,
    ) -> Result<(), ClientError> {
        Coordinator::new(self.cluster.clone(), name).commit(&Default::default(), None, offsets).await
    }

    /// Deletes a group without members, and its offsets.
    ///
    /// # Errors
    /// `NonEmptyGroup`, `GroupIdNotFound`; others as [`group`](Admin::group).
    pub async fn delete_group(&self, name: &str) -> Result<(), ClientError> {
        let mut coordinator = Coordinator::new(self.cluster.clone(), name);
        let deadline = coordinator.deadline();
        let wait_max = self.cluster.config().request_timeout;
        let request = DeleteGroupsRequest::default().with_groups_names(vec![group_id(name)]);
        loop {
            let answer = coordinator.ask(|_version| request.clone(), wait_max).await;
            let deleted = answer.and_then(|answer| {
                answer
                    .results
                    .first()
                    .ok_or(ClientError::Missing)
                    .and_then(|result| coordinator.check(result.error_code))
            });
            match deleted {
                Err(error) => coordinator.pause(error, deadline).await?,
                Ok(()) => return Ok(()),
            }
        }
    }
}

async fn group_once<H: Host>(
    admin: &Admin<H>,
    coordinator: &mut Coordinator<H>,
    name: &str,
) -> Result<Option<GroupInfo>, ClientError> {
    let wait_max = admin.cluster.config().request_timeout;
    let request = DescribeGroupsRequest::default().with_groups(vec![group_id(name)]);
    let answer = coordinator.ask(|_version| request.clone(), wait_max).await?;
    let group = answer.groups.into_iter().next().ok_or(ClientError::Missing)?;
    coordinator.check(group.error_code)?;
    // DescribeGroups also reports `Dead` for a group that is not a classic one.
    if &*group.group_state != "Dead" {
        let member = |member: protocol::messages::describe_groups_response::DescribedGroupMember| GroupMember {
            member: member.member_id.to_string(),
            instance: member.group_instance_id.map(|instance| instance.to_string()),
            client_id: member.client_id.to_string(),
            host: member.client_host.to_string(),
            partitions: as_set(decode_assignment(&member.member_assignment).unwrap_or_default()),
        };
        let members = group.members.into_iter().map(member).collect();
        let (state, assignor) = (group.group_state.to_string(), group.protocol_data.to_string());
        return Ok(Some(GroupInfo { state, assignor, members }));
    }
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(vec![group_id(name)]);
    let answer = match coordinator.ask(|_version| request.clone(), wait_max).await {
        // A broker without this API has no such groups.
        Err(ClientError::Version(_)) => return Ok(None),
        answer => answer?,
    };
    let group = answer.groups.into_iter().next().ok_or(ClientError::Missing)?;
    match coordinator.check(group.error_code) {
        Err(ClientError::Refused { code: ErrorCode::GroupIdNotFound, .. }) => {
            return streams_group_once(admin, coordinator, name).await;
        }
        checked => checked?,
    }
    let member = |member: protocol::messages::consumer_group_describe_response::Member| {
        let owned = member.assignment.topic_partitions.into_iter();
        GroupMember {
            member: member.member_id.to_string(),
            instance: member.instance_id.map(|instance| instance.to_string()),
            client_id: member.client_id.to_string(),
            host: member.client_host.to_string(),
            partitions: as_set(owned.map(|own| (own.topic_name.to_string(), own.partitions)).collect()),
        }
    };
    let members = group.members.into_iter().map(member).collect();
    let (state, assignor) = (group.group_state.to_string(), group.assignor_name.to_string());
    Ok(Some(GroupInfo { state, assignor, members }))
}

/// A member's partitions are the inputs of its active tasks.
async fn streams_group_once<H: Host>(
    admin: &Admin<H>,
    coordinator: &mut Coordinator<H>,
    name: &str,
) -> Result<Option<GroupInfo>, ClientError> {
    let request = StreamsGroupDescribeRequest { group_ids: vec![name.into()], ..Default::default() };
    let response = match coordinator.ask(|_version| request.clone(), admin.cluster.config().request_timeout).await {
        Err(ClientError::Version(_)) => return Ok(None),
        response => response?,
    };
    let group = response.groups.into_iter().next().ok_or(ClientError::Missing)?;
    match coordinator.check(group.error_code) {
        Err(ClientError::Refused { code: ErrorCode::GroupIdNotFound, .. }) => return Ok(None),
        checked => checked?,
    }
    let mut inputs: SortedMap<Arc<str>, Vec<Arc<str>>> = SortedMap::new();
    for one in group.topology.and_then(|topology| topology.subtopologies).into_iter().flatten() {
        let repartitioned = one.repartition_source_topics.into_iter().map(|topic| topic.name);
        inputs.insert(one.subtopology_id, repartitioned.chain(one.source_topics).collect());
    }
    // A task may have more partitions than one of its topics.
    admin.cluster.refresh(Some(&inputs.values().flatten().cloned().collect::<Vec<_>>())).await?;
    let partitions = |(subtopology, partition): Task<'_>| {
        let topics = inputs.get(subtopology).into_iter().flatten();
        let has_it = move |topic: &&Arc<str>| {
            admin.cluster.topic(topic).is_some_and(|topic| (partition as usize) < topic.partitions.len())
        };
        topics.filter(has_it).map(move |topic| TopicPartition::new(topic, partition))
    };
    let member = |member: DescribedMember| GroupMember {
        member: member.member_id.to_string(),
        instance: None,
        client_id: member.client_id.to_string(),
        host: member.client_host.to_string(),
        partitions: member.assignment.active_tasks.iter().flat_map(partitions).collect(),
    };
    let members = group.members.into_iter().map(member).collect();
    Ok(Some(GroupInfo { state: group.group_state.to_string(), assignor: "streams".into(), members }))
}

pub(crate) fn as_set(partitions: Partitions) -> BTreeSet<TopicPartition> {
    let of_topic = |(topic, partitions): (String, Vec<i32>)| {
        partitions.into_iter().map(move |partition| TopicPartition::new(&topic, partition))
    };
    partitions.into_iter().flat_map(of_topic).collect()
}
