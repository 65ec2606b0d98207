//! Guards of the requests of share groups. Where only the handler knows the topics, it checks them itself.

use protocol::Resource::{Group, Topic};
use protocol::messages::describe_share_group_offsets_response::DescribeShareGroupOffsetsResponseGroup;
use protocol::messages::share_group_describe_response::DescribedGroup;
use protocol::messages::*;

use super::{Access, Guard, Guarded, remove};
use crate::coordinator::share::wire::StateApi;

macro_rules! of_one_group {
    ($($request:ident),+) => {
        $(impl Guarded for $request {
            fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
                let group: Option<&GroupId> = (&self.group_id).into();
                let denial = access.denial(Group, group.map_or("", |group| group));
                Guard::unless(denial, |code| Self::Response::default().with_error_code(code))
            }
        })+
    };
}

of_one_group!(
    ShareFetchRequest,
    ShareAcknowledgeRequest,
    AlterShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsRequest
);

impl<A: StateApi + crate::api::Served> Guarded for A {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        Guard::unless(access.cluster_denial(), |code| self.respond(std::iter::repeat(Err(code))))
    }
}

impl Guarded for ShareGroupHeartbeatRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let of_topics = || self.subscribed_topic_names.iter().flatten().find_map(|topic| access.denial(Topic, topic));
        let denial = access.denial(Group, &self.group_id).or_else(of_topics);
        Guard::unless(denial, |code| ShareGroupHeartbeatResponse::default().with_error_code(code))
    }
}

impl Guarded for ShareGroupDescribeRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let failed = |group, code| DescribedGroup::default().with_group_id(group).with_error_code(code);
        let denied = remove(&mut self.group_ids, |group| access.denial(Group, group), failed);
        let access = access.clone();
        Guard::then(move |response: &mut Self::Response| {
            for group in &mut response.groups {
                let mut topics = group.members.iter().flat_map(|member| &member.subscribed_topic_names);
                if let Some(code) = topics.find_map(|topic| access.denial(Topic, topic)) {
                    let message = string("the group subscribes to a topic that this user may not describe");
                    *group = failed(group.group_id.clone(), code).with_error_message(Some(message));
                }
            }
            response.groups.extend(denied);
        })
    }
}

impl Guarded for DescribeShareGroupOffsetsRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let denied = remove(
            &mut self.groups,
            |group| access.denial(Group, &group.group_id),
            |group, code| {
                DescribeShareGroupOffsetsResponseGroup::default().with_group_id(group.group_id).with_error_code(code)
            },
        );
        Guard::adding(denied, |response| &mut response.groups)
    }
}
