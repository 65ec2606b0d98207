//! ListGroups: the groups that this broker coordinates. To list all groups, a client sends it to every broker.

use futures_util::future::join_all;
use host::Host;
use protocol::messages::list_groups_response::ListedGroup;
use protocol::messages::{ListGroupsRequest, ListGroupsResponse, StrBytes, group_id, string};
use roles::group::{Answer, Ask, Groups, Kind, Listed, State};

use super::wire;
use crate::api::{Handler, RequestContext};

impl Handler for ListGroupsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> ListGroupsResponse {
        let services = &context.services;
        let answers = services.coordinators.send_to_all::<Groups>(&Ask::List);
        let ListGroupsRequest { states_filter, types_filter, .. } = request;
        let is_wanted = |filter: &[StrBytes], is: &str| {
            filter.is_empty() || filter.iter().any(|wanted| wanted.eq_ignore_ascii_case(is))
        };
        let (mut groups, mut error_code) = (Vec::new(), protocol::NO_ERROR);
        for answer in join_all(answers).await {
            match answer {
                Ok(Answer::Listed(listed)) => groups.extend(listed),
                Ok(_) => {}
                // The list is incomplete, and the client must know that.
                Err(why) => error_code = why.code(),
            }
        }
        groups.retain(|group: &Listed| {
            is_wanted(&states_filter, state(group.state)) && is_wanted(&types_filter, kind(group.kind))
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
pub(crate) fn state(state: State) -> &'static str {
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
    }
}
