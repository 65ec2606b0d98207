//! DescribeClientQuotas and DescribeUserScramCredentials. There are no quotas or users, so they find none.

use std::collections::BTreeMap;

use host::Host;
use protocol::ErrorCode;
use protocol::messages::describe_client_quotas_request::ComponentData;
use protocol::messages::describe_user_scram_credentials_response::DescribeUserScramCredentialsResult;
use protocol::messages::{
    DescribeClientQuotasRequest, DescribeClientQuotasResponse, DescribeUserScramCredentialsRequest,
    DescribeUserScramCredentialsResponse, string,
};

use crate::api::{Handler, RequestContext};

/// How a component of a filter matches entities (KIP-546).
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

impl Handler for DescribeClientQuotasRequest {
    async fn handle<H: Host>(_: &RequestContext<H>, request: Self) -> DescribeClientQuotasResponse {
        let response = DescribeClientQuotasResponse::default();
        match check_filter(&request.components) {
            Ok(()) => response.with_entries(Some(Vec::new())),
            Err((code, message)) => {
                response.with_error_code(code.code()).with_error_message(Some(string(message))).with_entries(None)
            }
        }
    }
}

fn check_filter(components: &[ComponentData]) -> Result<(), (ErrorCode, &'static str)> {
    let invalid = |message| Err((ErrorCode::InvalidRequest, message));
    let mut types = Vec::new();
    for component in components {
        let kind = component.entity_type.as_str();
        if kind.is_empty() || types.contains(&kind) {
            return invalid("an entity type is empty or repeated");
        }
        if !["user", "client-id", "ip"].contains(&kind) {
            return Err((ErrorCode::UnsupportedVersion, "the entity type must be user, client-id or ip"));
        }
        if !matches!((component.match_type, &component._match), (EXACT, Some(_)) | (DEFAULT | ANY, None)) {
            return invalid("the match type must be 0 with a name, or 1 or 2 without one");
        }
        types.push(kind);
    }
    if 1 < types.len() && types.contains(&"ip") {
        invalid("ip cannot be combined with other entity types")
    } else {
        Ok(())
    }
}

impl Handler for DescribeUserScramCredentialsRequest {
    async fn handle<H: Host>(_: &RequestContext<H>, request: Self) -> DescribeUserScramCredentialsResponse {
        let mut users = BTreeMap::new();
        for user in request.users.unwrap_or_default() {
            users
                .entry(user.name)
                .and_modify(|error| *error = (ErrorCode::DuplicateResource, "duplicate user in the request"))
                .or_insert((ErrorCode::ResourceNotFound, "the user has no credentials"));
        }
        let results = users.into_iter().map(|(user, (code, message))| {
            DescribeUserScramCredentialsResult::default()
                .with_user(user)
                .with_error_code(code.code())
                .with_error_message(Some(string(message)))
        });
        DescribeUserScramCredentialsResponse::default().with_results(results.collect())
    }
}
