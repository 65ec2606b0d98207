//! DeleteGroups: deletes empty groups and their committed offsets.

use futures_util::future::join_all;
use host::Host;
use model::sorted::SortedSet;
use protocol::NO_ERROR;
use protocol::messages::delete_groups_response::DeletableGroupResult;
use protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse, GroupId};
use roles::group::Ask;

use super::name;
use crate::api::{Handler, RequestContext};

impl Handler for DeleteGroupsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DeleteGroupsResponse {
        let services = &context.services;
        let delete = |group: GroupId| {
            let reply = services.coordinators.ask_group(Ask::Delete { group: name(&group) });
            async move {
                let code = reply.await.map_or_else(|error| error.code(), |_| NO_ERROR);
                DeletableGroupResult::default().with_group_id(group).with_error_code(code)
            }
        };
        let mut seen = SortedSet::new();
        let results: Vec<_> =
            request.groups_names.into_iter().filter(|group| seen.insert(group.clone())).map(delete).collect();
        DeleteGroupsResponse::default().with_results(join_all(results).await)
    }
}
