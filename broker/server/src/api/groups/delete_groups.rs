//! DeleteGroups: groups without members, and all that is known of them.

use std::sync::Arc;

use futures_util::future::join_all;
use host::Host;
use protocol::messages::delete_groups_response::DeletableGroupResult;
use protocol::messages::{DeleteGroupsRequest, DeleteGroupsResponse, GroupId};
use protocol::{NO_ERROR, Response};
use roles::group::{Ask, Groups};

use super::name;
use crate::api::Services;
use crate::api::dispatch::Answer;

pub(crate) fn handle<H: Host>(services: &Arc<Services<H>>, request: DeleteGroupsRequest) -> Answer {
    let delete = |group: GroupId| {
        let answer = services.coordinators.send::<Groups>(Ask::Delete { group: name(&group) });
        async move {
            let code = answer.await.map_or_else(|why| why.code(), |_| NO_ERROR);
            DeletableGroupResult::default().with_group_id(group).with_error_code(code)
        }
    };
    let results: Vec<_> = request.groups_names.into_iter().map(delete).collect();
    Answer::later(async move {
        Response::DeleteGroups(DeleteGroupsResponse::default().with_results(join_all(results).await))
    })
}
