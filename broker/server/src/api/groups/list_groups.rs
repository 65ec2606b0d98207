//! ListGroups: the groups that this broker coordinates. To list all groups, a client sends it to every broker.

use futures_util::future::join_all;
use host::Host;
use protocol::messages::list_groups_response::ListedGroup;
use protocol::messages::{ListGroupsRequest, ListGroupsResponse, StrBytes, group_id, string};
use roles::group::{Answer, Ask, Groups, Kind, Listed, State};

use super::wire;
use crate::api::{Handler, RequestContext};
use crate::coordinator::CoordinatorError;

impl Handler for ListGroupsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ListGroupsResponse {
        let services = &context.services;
        let replies = services.coordinators.send_to_all::<Groups>(&Ask::List.into());
        let states_filter: Vec<StrBytes> = request.states_filter.iter().map(|state| string(state.trim())).collect();
        let passes = |filter: &[StrBytes], value: &str| {
            filter.is_empty() || filter.iter().any(|entry| entry.eq_ignore_ascii_case(value))
        };
        let (mut groups, mut error_code) = (Vec::new(), protocol::NO_ERROR);
        for reply in join_all(replies).await {
            match reply {
                Ok(Answer::Listed(listed)) => groups.extend(listed),
                // The next coordinator lists those groups.
                Ok(_) | Err(CoordinatorError::NotCoordinator) => {}
                // The list is incomplete, and the client must know that.
                Err(error) => error_code = error.code(),
            }
        }
        groups.retain(|group: &Listed| {
            passes(&states_filter, state(group.state)) && passes(&request.types_filter, kind(group.kind))
        });
        groups.sort_unstable_by(|one, other| one.group.cmp(&other.group));
        let listed = |group: Listed| {
            ListedGroup::default()
                .with_group_id(group_id(&group.group))
                .with_protocol_type(wire(&group.protocol_type))
                .with_group_state(string(state(group.state)))
                .with_group_type(string(kind(group.kind)))
        };
        let groups = if error_code == protocol::NO_ERROR { groups } else { Vec::new() };
        let response = ListGroupsResponse::default().with_error_code(error_code);
        response.with_groups(groups.into_iter().map(listed).collect())
    }
}

/// Kafka's name for a group state.
pub(in crate::api) fn state(state: State) -> &'static str {
    match state {
        State::Empty => "Empty",
        State::PreparingRebalance => "PreparingRebalance",
        State::CompletingRebalance => "CompletingRebalance",
        State::Assigning => "Assigning",
        State::Reconciling => "Reconciling",
        State::Stable => "Stable",
        State::Dead => "Dead",
    }
}

fn kind(kind: Kind) -> &'static str {
    match kind {
        Kind::Classic => "classic",
        Kind::Consumer => "consumer",
        Kind::Share => "share",
    }
}
