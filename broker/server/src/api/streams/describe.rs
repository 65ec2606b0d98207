//! StreamsGroupDescribe: streams groups, their topologies, and each member's current and target tasks.

use std::sync::Arc;

use futures_util::future::join_all;
use host::Host;
use model::streams::{Subtopology, TaskSet, Tasks};
use protocol::messages::{StreamsGroupDescribeRequest, StreamsGroupDescribeResponse};
use protocol::streams::{Assignment, DescribedGroup, DescribedMember, DescribedSubtopology, DescribedTopology};
use protocol::{ErrorCode, Resource};
use roles::group::streams::{CurrentTasks, StreamsDescription, StreamsMember, StreamsRequest, StreamsResponse};

use super::{message, send};
use crate::api::{Handler, RequestContext};

impl Handler for StreamsGroupDescribeRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> StreamsGroupDescribeResponse {
        let describe = |group: &Arc<str>| {
            let mut response = DescribedGroup { group_id: group.clone(), ..Default::default() };
            async move {
                if !context.services.config.added().has_streams_protocol {
                    return DescribedGroup { error_code: ErrorCode::UnsupportedVersion.code(), ..response };
                }
                if response.group_id.is_empty() {
                    return DescribedGroup { error_code: ErrorCode::InvalidGroupId.code(), ..response };
                }
                match send(&context.services, StreamsRequest::Describe { group: response.group_id.clone() }).await {
                    Ok(StreamsResponse::Described(description)) => {
                        if request.include_authorized_operations {
                            response.authorized_operations =
                                context.access.operations(Resource::Group, &response.group_id);
                        }
                        described(response, description)
                    }
                    Ok(_) => DescribedGroup { error_code: ErrorCode::UnknownServerError.code(), ..response },
                    Err(error) => {
                        DescribedGroup { error_code: error.code(), error_message: message(&error), ..response }
                    }
                }
            }
        };
        let groups: Vec<_> = request.group_ids.iter().map(describe).collect();
        StreamsGroupDescribeResponse { groups: join_all(groups).await, ..Default::default() }
    }
}

fn described(response: DescribedGroup, description: StreamsDescription) -> DescribedGroup {
    let StreamsDescription { state, epoch, target_epoch, topology, members } = description;
    let subtopologies = Some(topology.subtopologies.into_iter().map(subtopology).collect());
    DescribedGroup {
        group_state: state.name().into(),
        group_epoch: epoch,
        assignment_epoch: target_epoch,
        topology: Some(DescribedTopology { epoch: topology.epoch, subtopologies }),
        members: members.into_iter().map(member).collect(),
        ..response
    }
}

fn subtopology(subtopology: Subtopology) -> DescribedSubtopology {
    DescribedSubtopology {
        subtopology_id: subtopology.id,
        source_topics: subtopology.source_topics,
        repartition_sink_topics: subtopology.repartition_sinks,
        state_changelog_topics: subtopology.changelog_topics,
        repartition_source_topics: subtopology.repartition_sources,
    }
}

fn member((member_id, member, current, target): (Arc<str>, StreamsMember, CurrentTasks, Tasks)) -> DescribedMember {
    let assignment = |Tasks { active, standby }| Assignment {
        active_tasks: active,
        standby_tasks: standby,
        warmup_tasks: TaskSet::default(),
    };
    DescribedMember {
        member_id,
        member_epoch: current.epoch,
        rack_id: member.rack,
        client_id: member.client_id,
        client_host: member.client_host,
        topology_epoch: member.topology_epoch,
        process_id: member.process,
        user_endpoint: member.endpoint,
        client_tags: member.tags,
        assignment: assignment(current.assigned),
        target_assignment: assignment(target),
        ..Default::default()
    }
}
