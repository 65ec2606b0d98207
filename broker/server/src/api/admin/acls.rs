//! The ACL APIs. There is no authorizer, so they fail with SECURITY_DISABLED, as on a Kafka broker without one.

use host::Host;
use protocol::ErrorCode;
use protocol::messages::create_acls_response::AclCreationResult;
use protocol::messages::delete_acls_response::DeleteAclsFilterResult;
use protocol::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
    DescribeAclsResponse, string,
};

use crate::api::{Handler, RequestContext};

const CODE: i16 = ErrorCode::SecurityDisabled.code();
const MESSAGE: &str = "No Authorizer is configured on the broker";

impl Handler for DescribeAclsRequest {
    async fn handle<H: Host>(_: &RequestContext<H>, _: Self) -> DescribeAclsResponse {
        DescribeAclsResponse::default().with_error_code(CODE).with_error_message(Some(string(MESSAGE)))
    }
}

impl Handler for CreateAclsRequest {
    async fn handle<H: Host>(_: &RequestContext<H>, request: Self) -> CreateAclsResponse {
        let result = AclCreationResult::default().with_error_code(CODE).with_error_message(Some(string(MESSAGE)));
        CreateAclsResponse::default().with_results(vec![result; request.creations.len()])
    }
}

impl Handler for DeleteAclsRequest {
    async fn handle<H: Host>(_: &RequestContext<H>, request: Self) -> DeleteAclsResponse {
        let result = DeleteAclsFilterResult::default().with_error_code(CODE).with_error_message(Some(string(MESSAGE)));
        DeleteAclsResponse::default().with_filter_results(vec![result; request.filters.len()])
    }
}
