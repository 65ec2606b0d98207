//! Guards of the requests of streams groups.

use protocol::Resource::{Group, Topic};
use protocol::messages::{StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use protocol::streams::{DescribedGroup, DescribedSubtopology};

use super::{Access, Guard, Guarded, remove};
use crate::api::streams::heartbeat::forbidden_topic;

impl Guarded for StreamsGroupHeartbeatRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        // The handler refuses a topology with a forbidden topic.
        let topology = self.topology.as_ref().filter(|topology| forbidden_topic(topology).is_none());
        let of_topics = || topology?.topics().find_map(|topic| access.denial(Topic, topic));
        let denial = access.denial(Group, &self.group_id).or_else(of_topics);
        Guard::unless(denial, |error_code| StreamsGroupHeartbeatResponse { error_code, ..Default::default() })
    }
}

impl Guarded for StreamsGroupDescribeRequest {
    fn guard(&mut self, access: &Access) -> Guard<Self::Response> {
        let failed = |group_id, error_code| DescribedGroup { group_id, error_code, ..Default::default() };
        let (denied, access) =
            (remove(&mut self.group_ids, |group| access.denial(Group, group), failed), access.clone());
        Guard::then(move |response: &mut Self::Response| {
            let denial = |one: &DescribedSubtopology| {
                let internal = one.state_changelog_topics.iter().chain(&one.repartition_source_topics);
                let mut topics =
                    internal.map(|topic| &topic.name).chain(&one.source_topics).chain(&one.repartition_sink_topics);
                topics.find_map(|topic| access.denial(Topic, topic))
            };
            for group in &mut response.groups {
                let subtopologies = group.topology.iter().flat_map(|topology| &topology.subtopologies);
                if let Some(code) = subtopologies.flatten().find_map(denial) {
                    let error_message =
                        Some("the group uses topics that the client is not authorized to describe".into());
                    *group = DescribedGroup { error_message, ..failed(group.group_id.clone(), code) };
                }
            }
            response.groups.extend(denied);
        })
    }
}
