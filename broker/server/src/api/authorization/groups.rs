//! Guards of the requests of groups.

use protocol::Operation::Describe;
use protocol::Resource::{Group, Topic, TransactionalId};
use protocol::messages::consumer_group_describe_response::DescribedGroup as DescribedConsumerGroup;
use protocol::messages::delete_groups_response::DeletableGroupResult;
use protocol::messages::describe_groups_response::DescribedGroup;
use protocol::messages::find_coordinator_response::Coordinator;
use protocol::messages::offset_commit_request::OffsetCommitRequestTopic;
use protocol::messages::offset_commit_response::{OffsetCommitResponsePartition, OffsetCommitResponseTopic};
use protocol::messages::offset_delete_response::{OffsetDeleteResponsePartition, OffsetDeleteResponseTopic};
use protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
use protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};
use protocol::messages::*;
use protocol::{NO_ERROR, Resource};

use super::{Access, Guard, Guarded, code_of, merged, remove};
use crate::api::groups::{find_coordinator, join_group, offset_commit, offset_fetch};
use crate::coordinator::share;

/// The key types of FindCoordinator for a group and for a transactional id.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
/// First version of FindCoordinator with several keys.
const KEYS_SINCE: i16 = 4;

macro_rules! of_one_group {
    ($($request:ident),+) => {
        $(impl Guarded for $request {
            fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
                Guard::unless(access.denial(Group, &self.group_id), |code| {
                    Self::Response::default().with_error_code(code)
                })
            }
        })+
    };
}

of_one_group!(SyncGroupRequest, HeartbeatRequest, LeaveGroupRequest);

impl Guarded for JoinGroupRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        Guard::unless(access.denial(Group, &self.group_id), |code| {
            join_group::refused(access.version(), string(""), code)
        })
    }
}

impl Guarded for FindCoordinatorRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let denial = |key: &StrBytes| match self.key_type {
            TRANSACTION => access.denial(TransactionalId, key),
            share::KEY_TYPE if access.version() < find_coordinator::SHARE_SINCE => None,
            share::KEY_TYPE => access.cluster_denial(),
            GROUP => access.denial(Group, key),
            // The handler refuses an unknown key type.
            _ => None,
        };
        if access.version() < KEYS_SINCE {
            let failed = FindCoordinatorResponse::default().with_node_id(BrokerId(-1)).with_port(-1);
            return Guard::unless(denial(&self.key), |code| failed.with_error_code(code));
        }
        let denied = remove(&mut self.coordinator_keys, denial, |key, code| {
            Coordinator::default().with_key(key).with_node_id(BrokerId(-1)).with_port(-1).with_error_code(code)
        });
        Guard::adding(denied, |response| &mut response.coordinators)
    }
}

impl Guarded for ConsumerGroupHeartbeatRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let of_topics = || self.subscribed_topic_names.iter().flatten().find_map(|topic| access.denial(Topic, topic));
        let denial = access.denial(Group, &self.group_id).or_else(of_topics);
        Guard::unless(denial, |code| ConsumerGroupHeartbeatResponse::default().with_error_code(code))
    }
}

impl Guarded for ListGroupsRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        if access.permits_on_cluster(Describe) {
            return Guard::Allowed;
        }
        let access = access.clone();
        Guard::then(move |response: &mut Self::Response| {
            response.groups.retain(|one| access.permits(Describe, Group, &one.group_id))
        })
    }
}

impl Guarded for DescribeGroupsRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let denied = remove(
            &mut self.groups,
            |group| access.denial(Group, group),
            |group, code| DescribedGroup::default().with_group_id(group).with_error_code(code),
        );
        Guard::adding(denied, |response| &mut response.groups)
    }
}

impl Guarded for ConsumerGroupDescribeRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let failed = |group, code| DescribedConsumerGroup::default().with_group_id(group).with_error_code(code);
        let (denied, access) =
            (remove(&mut self.group_ids, |group| access.denial(Group, group), failed), access.clone());
        Guard::then(move |response: &mut Self::Response| {
            for group in &mut response.groups {
                let assignments = group.members.iter().flat_map(|one| [&one.assignment, &one.target_assignment]);
                // As in Kafka, a subscription alone needs no permission: it does not show that the topic exists.
                let assigned = assignments.flat_map(|one| &one.topic_partitions);
                let denial = assigned.map(|topic| &topic.topic_name).find_map(|topic| access.denial(Topic, topic));
                if let Some(code) = denial {
                    let message =
                        string("The group has described topic(s) that the client is not authorized to describe.");
                    *group = failed(group.group_id.clone(), code).with_error_message(Some(message));
                }
            }
            response.groups.extend(denied);
        })
    }
}

impl Guarded for DeleteGroupsRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let mut denied = remove(
            &mut self.groups_names,
            |group| access.denial(Group, group),
            |group, code| DeletableGroupResult::default().with_group_id(group).with_error_code(code),
        );
        denied.sort_by(|left, right| left.group_id.cmp(&right.group_id));
        denied.dedup();
        Guard::adding(denied, |response| &mut response.results)
    }
}

impl Guarded for OffsetCommitRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let (of_group, by_id) =
            (access.denial(Group, &self.group_id), offset_commit::TOPIC_IDS_SINCE <= access.version());
        let denial = |topic: &OffsetCommitRequestTopic| {
            of_group.or_else(|| access.topic_denial(&topic.name, by_id.then_some(topic.topic_id)))
        };
        let denied = remove(&mut self.topics, denial, |topic, code| {
            let failed = OffsetCommitResponsePartition::default().with_error_code(code);
            let partitions =
                topic.partitions.iter().map(|one| failed.clone().with_partition_index(one.partition_index));
            let result = OffsetCommitResponseTopic::default().with_partitions(partitions.collect());
            result.with_name(topic.name).with_topic_id(topic.topic_id)
        });
        match of_group {
            Some(_) => Guard::Denied(OffsetCommitResponse::default().with_topics(denied)),
            None => {
                let denied =
                    merged(denied, |topic| (topic.name.clone(), topic.topic_id), |topic| &mut topic.partitions);
                Guard::adding(denied, |response| &mut response.topics)
            }
        }
    }
}

impl Guarded for OffsetDeleteRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        if let Some(code) = access.denial(Group, &self.group_id) {
            return Guard::Denied(OffsetDeleteResponse::default().with_error_code(code));
        }
        let denied = remove(
            &mut self.topics,
            |topic| access.denial(Topic, &topic.name),
            |topic, code| {
                let failed = OffsetDeleteResponsePartition::default().with_error_code(code);
                let partitions =
                    topic.partitions.iter().map(|one| failed.clone().with_partition_index(one.partition_index));
                OffsetDeleteResponseTopic::default().with_partitions(partitions.collect()).with_name(topic.name)
            },
        );
        Guard::then(|response: &mut Self::Response| {
            if response.error_code == NO_ERROR {
                response.topics.extend(merged(denied, |topic| topic.name.clone(), |topic| &mut topic.partitions));
            }
        })
    }
}

impl Guarded for OffsetFetchRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        if access.version() < offset_fetch::BATCHED_SINCE {
            guard_one_fetch(self, access)
        } else {
            guard_fetches(self, access)
        }
    }
}

fn guard_one_fetch(request: &mut OffsetFetchRequest, access: &Access) -> Guard<OffsetFetchResponse> {
    let of_group = access.denial(Group, &request.group_id);
    if let Some(code) = of_group.filter(|_| offset_fetch::TOP_LEVEL_ERROR_SINCE <= access.version()) {
        return Guard::Denied(OffsetFetchResponse::default().with_error_code(code));
    }
    let denied = request.topics.as_mut().map(|topics| {
        remove(
            topics,
            |topic| of_group.or_else(|| access.denial(Topic, &topic.name)),
            |topic, code| {
                let failed = OffsetFetchResponsePartition::default().with_error_code(code).with_committed_offset(-1);
                let partitions =
                    topic.partition_indexes.iter().map(|&index| failed.clone().with_partition_index(index));
                OffsetFetchResponseTopic::default().with_partitions(partitions.collect()).with_name(topic.name)
            },
        )
    });
    if of_group.is_some() {
        return Guard::Denied(OffsetFetchResponse::default().with_topics(denied.unwrap_or_default()));
    }
    let access = access.clone();
    Guard::then(move |response: &mut OffsetFetchResponse| {
        response.topics.retain(|topic| access.permits(Describe, Topic, &topic.name));
        response.topics.extend(denied.into_iter().flatten().filter(|_| response.error_code == NO_ERROR));
    })
}

fn guard_fetches(request: &mut OffsetFetchRequest, access: &Access) -> Guard<OffsetFetchResponse> {
    let by_id = offset_fetch::TOPIC_IDS_SINCE <= access.version();
    let denied_groups = remove(
        &mut request.groups,
        |group| access.denial(Group, &group.group_id),
        |group, _| {
            OffsetFetchResponseGroup::default().with_group_id(group.group_id).with_error_code(code_of(Resource::Group))
        },
    );
    let denial = |topic: &OffsetFetchRequestTopics| access.topic_denial(&topic.name, by_id.then_some(topic.topic_id));
    let of_group = |group: &mut OffsetFetchRequestGroup| {
        remove(group.topics.as_mut().unwrap_or(&mut Vec::new()), denial, |topic, code| {
            let failed = OffsetFetchResponsePartitions::default().with_error_code(code).with_committed_offset(-1);
            let partitions = topic.partition_indexes.iter().map(|&index| failed.clone().with_partition_index(index));
            let result = OffsetFetchResponseTopics::default().with_partitions(partitions.collect());
            result.with_name(topic.name).with_topic_id(topic.topic_id)
        })
    };
    let (denied_topics, access): (Vec<_>, _) = (request.groups.iter_mut().map(of_group).collect(), access.clone());
    Guard::then(move |response: &mut OffsetFetchResponse| {
        for (group, denied) in
            response.groups.iter_mut().zip(denied_topics).filter(|(one, _)| one.error_code == NO_ERROR)
        {
            group.topics.retain(|topic| {
                let name = if by_id { access.topic_name(topic.topic_id) } else { Some(topic.name.as_str()) };
                name.is_some_and(|name| access.permits(Describe, Topic, name))
            });
            group.topics.extend(denied);
        }
        response.groups.extend(denied_groups);
    })
}
