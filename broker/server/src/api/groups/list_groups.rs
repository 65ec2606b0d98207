//! ListGroups: the groups that this broker coordinates. To list all groups, a client sends it to every broker.

use futures_util::future::join_all;
use host::Host;
use protocol::messages::list_groups_response::ListedGroup;
use protocol::messages::{ListGroupsRequest, ListGroupsResponse, StrBytes, group_id, string};
use roles::group::streams::{StreamsRequest, StreamsResponse, StreamsState};
use roles::group::{Answer, Ask, GroupRequest, GroupResponse, Groups, Kind, State};

use crate::api::{Handler, RequestContext};
use crate::coordinator::CoordinatorError;

/// Both the type and the protocol type of a streams group.
const STREAMS: &str = "streams";

impl Handler for ListGroupsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ListGroupsResponse {
        let services = &context.services;
        let requests = [Ask::List.into(), GroupRequest::Streams(StreamsRequest::List)];
        let replies = requests.each_ref().map(|request| services.coordinators.send_to_all::<Groups>(request));
        let listed = |group: &str, protocol_type: &str, state: &str, kind: &str| {
            ListedGroup::default()
                .with_group_id(group_id(group))
                .with_protocol_type(string(protocol_type))
                .with_group_state(string(state))
                .with_group_type(string(kind))
        };
        let (mut groups, mut error_code) = (Vec::new(), protocol::NO_ERROR);
        for reply in join_all(replies.into_iter().flatten()).await {
            match reply {
                Ok(GroupResponse::Base(Answer::Listed(all))) => groups.extend(
                    all.iter().map(|one| listed(&one.group, &one.protocol_type, state(one.state), kind(one.kind))),
                ),
                Ok(GroupResponse::Streams(StreamsResponse::Listed(all))) => {
                    groups.extend(all.iter().map(|(group, state)| listed(group, STREAMS, state.name(), STREAMS)));
                }
                // The next coordinator lists those groups.
                Ok(_) | Err(CoordinatorError::NotCoordinator) => {}
                // The list is incomplete, and the client must know that.
                Err(error) => error_code = error.code(),
            }
        }
        // Kafka's filter has `not_ready` for this state, while its clients send the state's name.
        let filter_name = |state: &StrBytes| match state.trim() {
            state if state.eq_ignore_ascii_case("not_ready") => string(StreamsState::NotReady.name()),
            state => string(state),
        };
        let states_filter: Vec<StrBytes> = request.states_filter.iter().map(filter_name).collect();
        let passes = |filter: &[StrBytes], value: &str| {
            filter.is_empty() || filter.iter().any(|entry| entry.eq_ignore_ascii_case(value))
        };
        groups.retain(|one| passes(&states_filter, &one.group_state) && passes(&request.types_filter, &one.group_type));
        groups.sort_unstable_by(|one, other| one.group_id.cmp(&other.group_id));
        let groups = if error_code == protocol::NO_ERROR { groups } else { Vec::new() };
        ListGroupsResponse::default().with_error_code(error_code).with_groups(groups)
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
