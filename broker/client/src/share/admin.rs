//! Share groups as an operator sees them. [`Admin::groups`] lists them, and [`Admin::delete_group`] deletes them.

use std::collections::BTreeMap;

use host::Host;
use model::Offset;
use model::sorted::SortedMap;
use protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition as AlteredPartition, AlterShareGroupOffsetsRequestTopic as AlteredTopic,
};
use protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic as DeletedTopic;
use protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use protocol::messages::{
    AlterShareGroupOffsetsRequest, AnyRequest, DeleteShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequest,
    ShareGroupDescribeRequest, group_id, topic_name,
};
use protocol::share::LAG;
use protocol::{ErrorCode, NO_ERROR};

use crate::group::Coordinator;
use crate::groups::as_set;
use crate::{Admin, ClientError, GroupInfo, GroupMember, TopicPartition};

/// How far a share group is in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShareOffset {
    /// Every record below it is finished.
    pub start: Offset,
    /// The offsets that are not finished; `None` if the broker cannot tell.
    pub lag: Option<i64>,
}

impl<H: Host> Admin<H> {
    /// A share group and its members; `None` if no share group has that name.
    ///
    /// # Errors
    /// The last one, once the operation has timed out or a retry cannot help.
    pub async fn share_group(&self, name: &str) -> Result<Option<GroupInfo>, ClientError> {
        let request = ShareGroupDescribeRequest::default().with_group_ids(vec![group_id(name)]);
        let group =
            match self.call(name, request, |all| all.groups.first().map_or(NO_ERROR, |one| one.error_code)).await {
                Err(
                    ClientError::Version(_)
                    | ClientError::Refused {
                        code: ErrorCode::GroupIdNotFound | ErrorCode::InvalidGroupId | ErrorCode::UnsupportedVersion,
                        ..
                    },
                ) => return Ok(None),
                response => response?.groups.pop().ok_or(ClientError::Missing)?,
            };
        let members = group.members.into_iter().map(|member| {
            let topics = member.assignment.topic_partitions.into_iter();
            GroupMember {
                member: member.member_id.to_string(),
                instance: None,
                client_id: member.client_id.to_string(),
                host: member.client_host.to_string(),
                partitions: as_set(topics.map(|topic| (topic.topic_name.to_string(), topic.partitions)).collect()),
            }
        });
        let (state, assignor) = (group.group_state.to_string(), group.assignor_name.to_string());
        Ok(Some(GroupInfo { state, assignor, members: members.collect() }))
    }

    /// The partitions in which a share group has a start offset.
    ///
    /// # Errors
    /// As for [`Admin::share_group`].
    pub async fn share_group_offsets(&self, name: &str) -> Result<BTreeMap<TopicPartition, ShareOffset>, ClientError> {
        let group = DescribeShareGroupOffsetsRequestGroup::default().with_group_id(group_id(name)).with_topics(None);
        let request = DescribeShareGroupOffsetsRequest::default().with_groups(vec![group]);
        let response =
            self.call(name, request, |all| all.groups.first().map_or(NO_ERROR, |one| one.error_code)).await?;
        let mut offsets = BTreeMap::new();
        for topic in response.groups.iter().flat_map(|group| &group.topics) {
            for one in topic.partitions.iter().filter(|one| 0 <= one.start_offset) {
                ClientError::from_code(one.error_code, one.error_message.as_deref()).map_or(Ok(()), Err)?;
                let lag = Some(LAG.get(&one.unknown_tagged_fields)).filter(|lag| 0 <= *lag);
                let partition = TopicPartition::new(&topic.topic_name, one.partition_index);
                offsets.insert(partition, ShareOffset { start: Offset(one.start_offset), lag });
            }
        }
        Ok(offsets)
    }

    /// Makes every record from these offsets on new to a share group. Creates the group if it does not exist.
    ///
    /// # Errors
    /// `NonEmptyGroup` if it has members; otherwise the first error of a partition, or as for [`Admin::share_group`].
    pub async fn set_share_group_offsets(
        &self,
        name: &str,
        offsets: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<(), ClientError> {
        let mut topics: SortedMap<&str, Vec<AlteredPartition>> = SortedMap::new();
        for (TopicPartition { topic, partition }, start) in offsets {
            let altered = AlteredPartition::default().with_partition_index(*partition).with_start_offset(start.0);
            topics.entry(topic).or_default().push(altered);
        }
        let topic = |(name, all)| AlteredTopic::default().with_topic_name(topic_name(name)).with_partitions(all);
        let request = AlterShareGroupOffsetsRequest::default().with_topics(topics.into_iter().map(topic).collect());
        let response = self.call(name, request.with_group_id(group_id(name)), |all| all.error_code).await?;
        let mut results = response.responses.iter().flat_map(|topic| &topic.partitions);
        results.find_map(|one| ClientError::from_code(one.error_code, one.error_message.as_deref())).map_or(Ok(()), Err)
    }

    /// Makes a share group start in a topic as if it had never read it.
    ///
    /// # Errors
    /// As for [`Admin::set_share_group_offsets`].
    pub async fn delete_share_group_offsets(&self, name: &str, topic: &str) -> Result<(), ClientError> {
        let topics = vec![DeletedTopic::default().with_topic_name(topic_name(topic))];
        let request = DeleteShareGroupOffsetsRequest::default().with_group_id(group_id(name)).with_topics(topics);
        let result =
            self.call(name, request, |all| all.error_code).await?.responses.pop().ok_or(ClientError::Missing)?;
        ClientError::from_code(result.error_code, result.error_message.as_deref()).map_or(Ok(()), Err)
    }

    /// Sends a request to a group's coordinator, and retries it.
    async fn call<R: AnyRequest>(
        &self,
        group: &str,
        request: R,
        error_code: fn(&R::Response) -> i16,
    ) -> Result<R::Response, ClientError> {
        let mut coordinator = Coordinator::new(self.cluster.clone(), group);
        let (deadline, wait_max) = (coordinator.deadline(), self.cluster.config().request_timeout);
        loop {
            let response = coordinator.ask(|_version| request.clone(), wait_max).await;
            let error = match response.and_then(|response| coordinator.check(error_code(&response)).map(|()| response))
            {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            coordinator.pause(error, deadline).await?;
        }
    }
}
