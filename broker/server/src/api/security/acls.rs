//! DescribeAcls, CreateAcls and DeleteAcls. As in Kafka, they fail with SECURITY_DISABLED without an authorizer.

use host::Host;
use model::{Acl, AclFilter, AclOperation, PatternFilter, PatternType, Permission, ResourceType};
use protocol::messages::create_acls_request::AclCreation;
use protocol::messages::create_acls_response::AclCreationResult;
use protocol::messages::delete_acls_request::DeleteAclsFilter;
use protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use protocol::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse, DescribeAclsRequest,
    DescribeAclsResponse, StrBytes, string,
};
use protocol::{ErrorCode, NO_ERROR};
use roles::controller::{AlterSecurity, SecurityRecord};

use super::{Changed, alter, code_and_message, invalid, wait_until_enforced};
use crate::api::forward::ApiError;
use crate::api::{Handler, RequestContext};

fn require_authorizer<H: Host>(context: &RequestContext<H>) -> Result<(), ApiError> {
    let message = "No Authorizer is configured on the broker".into();
    context.access.is_enforced().then_some(()).ok_or(ApiError { code: ErrorCode::SecurityDisabled.code(), message })
}

impl Handler for DescribeAclsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DescribeAclsResponse {
        let filter = require_authorizer(context).and_then(|()| {
            let codes =
                [request.resource_type_filter, request.pattern_type_filter, request.operation, request.permission_type];
            parse_filter(codes, [&request.resource_name_filter, &request.principal_filter, &request.host_filter])
        });
        let (code, message) = code_and_message(&filter);
        let image = context.services.cluster.metadata.image();
        let acls = image.security.acls.iter().filter(|acl| filter.as_ref().is_ok_and(|filter| filter.matches(acl)));
        let acls: Vec<&Acl> = acls.collect();
        let resources = acls.chunk_by(|left, right| {
            (left.resource, left.pattern, &left.name) == (right.resource, right.pattern, &right.name)
        });
        DescribeAclsResponse::default()
            .with_error_code(code)
            .with_error_message(Some(message.unwrap_or_default()))
            .with_resources(resources.map(resource).collect())
    }
}

fn resource(acls: &[&Acl]) -> DescribeAclsResource {
    let entries = acls.iter().map(|acl| {
        AclDescription::default()
            .with_principal(string(&acl.principal))
            .with_host(string(&acl.host))
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission.code())
    });
    DescribeAclsResource::default()
        .with_resource_type(acls[0].resource.code())
        .with_pattern_type(acls[0].pattern.code())
        .with_resource_name(string(&acls[0].name))
        .with_acls(entries.collect())
}

impl Handler for CreateAclsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> CreateAclsResponse {
        let respond = |results: Vec<Changed>| {
            let results = results.iter().map(code_and_message);
            let results = results.map(|(code, message)| {
                AclCreationResult::default().with_error_code(code).with_error_message(Some(message.unwrap_or_default()))
            });
            CreateAclsResponse::default().with_results(results.collect())
        };
        let acls: Vec<_> = request.creations.iter().map(parse_acl).collect();
        let altered = async {
            require_authorizer(context)?;
            alter(context, &request, acls.clone(), AlterSecurity::CreateAcls, respond).await
        };
        let response = altered.await.unwrap_or_else(|error| respond(vec![Err(error); acls.len()]));
        let created = acls.iter().zip(&response.results).filter(|(_, result)| result.error_code == NO_ERROR);
        let created: Vec<&Acl> = created.flat_map(|(acl, _)| acl).collect();
        wait_until_enforced(context, |security| created.iter().all(|acl| security.acls.contains(acl))).await;
        response
    }
}

impl Handler for DeleteAclsRequest {
    async fn handle<H: Host>(context: &RequestContext<H>, request: Self) -> DeleteAclsResponse {
        let respond = |results: Vec<Changed>| {
            DeleteAclsResponse::default().with_filter_results(results.iter().map(deleted).collect())
        };
        let parse = |one: &DeleteAclsFilter| {
            let codes = [one.resource_type_filter, one.pattern_type_filter, one.operation, one.permission_type];
            parse_filter(codes, [&one.resource_name_filter, &one.principal_filter, &one.host_filter])
        };
        let altered = async {
            require_authorizer(context)?;
            alter(context, &request, request.filters.iter().map(parse).collect(), AlterSecurity::DeleteAcls, respond)
                .await
        };
        let response = altered.await.unwrap_or_else(|error| respond(vec![Err(error); request.filters.len()]));
        let gone = response.filter_results.iter().flat_map(|result| &result.matching_acls).filter_map(|one| {
            let codes = [one.resource_type, one.pattern_type, one.operation, one.permission_type];
            from_wire(codes, [&one.resource_name, &one.principal, &one.host]).ok()
        });
        let gone: Vec<Acl> = gone.collect();
        wait_until_enforced(context, |security| !gone.iter().any(|acl| security.acls.contains(acl))).await;
        response
    }
}

fn deleted(result: &Changed) -> DeleteAclsFilterResult {
    let (code, message) = code_and_message(result);
    let acls = result.iter().flatten().filter_map(|record| {
        let SecurityRecord::RemoveAcl(acl) = record else { return None };
        let matching = DeleteAclsMatchingAcl::default()
            .with_error_message(None)
            .with_resource_type(acl.resource.code())
            .with_pattern_type(acl.pattern.code())
            .with_resource_name(string(&acl.name))
            .with_principal(string(&acl.principal))
            .with_host(string(&acl.host))
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission.code());
        Some(matching)
    });
    DeleteAclsFilterResult::default()
        .with_error_code(code)
        .with_error_message(message)
        .with_matching_acls(acls.collect())
}

fn known<T>(what: &str, code: i8, from_code: fn(i8) -> Option<T>) -> Result<T, ApiError> {
    from_code(code).ok_or_else(|| invalid(format!("invalid {what} {code}")))
}

fn parse_acl(one: &AclCreation) -> Result<Acl, ApiError> {
    let codes = [one.resource_type, one.resource_pattern_type, one.operation, one.permission_type];
    from_wire(codes, [&one.resource_name, &one.principal, &one.host])
}

fn from_wire([resource, pattern, operation, permission]: [i8; 4], texts: [&StrBytes; 3]) -> Result<Acl, ApiError> {
    let [name, principal, host] = texts.map(ToString::to_string);
    Ok(Acl {
        resource: known("resource type", resource, ResourceType::from_code)?,
        pattern: known("pattern type", pattern, PatternType::from_code)?,
        operation: known("operation", operation, AclOperation::from_code)?,
        permission: known("permission type", permission, Permission::from_code)?,
        name,
        principal,
        host,
    })
}

fn parse_filter(
    [resource, pattern, operation, permission]: [i8; 4],
    texts: [&Option<StrBytes>; 3],
) -> Result<AclFilter, ApiError> {
    fn or_any<T>(what: &str, code: i8, from_code: fn(i8) -> Option<T>) -> Result<Option<T>, ApiError> {
        (code != AclFilter::ANY).then(|| known(what, code, from_code)).transpose()
    }

    let [name, principal, host] = texts.map(|text| text.as_ref().map(ToString::to_string));
    Ok(AclFilter {
        resource: or_any("resource type", resource, ResourceType::from_code)?,
        pattern: known("pattern type", pattern, PatternFilter::from_code)?,
        operation: or_any("operation", operation, AclOperation::from_code)?,
        permission: or_any("permission type", permission, Permission::from_code)?,
        name,
        principal,
        host,
    })
}
