//! Administers ACLs, SCRAM users and quotas.

use std::collections::BTreeMap;

use host::Host;
use model::{
    Acl, AclFilter, AclOperation, BrokerId, Endpoint, PatternType, Permission, QuotaEntity, QuotaKey, ResourceType,
    ScramMechanism,
};
use protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use protocol::messages::alter_user_scram_credentials_request::{ScramCredentialDeletion, ScramCredentialUpsertion};
use protocol::messages::create_acls_request::AclCreation;
use protocol::messages::delete_acls_request::DeleteAclsFilter;
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use protocol::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, AnyRequest, CreateAclsRequest, DeleteAclsRequest,
    DescribeAclsRequest, DescribeClientQuotasRequest, DescribeConfigsRequest, DescribeUserScramCredentialsRequest,
    StrBytes, string,
};
use security::scram;

use crate::{Admin, ClientError};

/// A SCRAM credential, without its secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserInfo {
    /// The user name, without `User:`.
    pub name: String,
    /// A user has at most one credential per mechanism.
    pub mechanism: ScramMechanism,
    /// The PBKDF2 iteration count of the salted password.
    pub iterations: i32,
}

fn check(code: i16, message: &Option<StrBytes>) -> Result<(), ClientError> {
    ClientError::from_code(code, message.as_deref()).map_or(Ok(()), Err)
}

fn wire_filter(filter: &AclFilter) -> DeleteAclsFilter {
    DeleteAclsFilter::default()
        .with_resource_type_filter(filter.resource.map_or(AclFilter::ANY, ResourceType::code))
        .with_resource_name_filter(filter.name.as_deref().map(string))
        .with_pattern_type_filter(filter.pattern.code())
        .with_principal_filter(filter.principal.as_deref().map(string))
        .with_host_filter(filter.host.as_deref().map(string))
        .with_operation(filter.operation.map_or(AclFilter::ANY, AclOperation::code))
        .with_permission_type(filter.permission.map_or(AclFilter::ANY, Permission::code))
}

/// `None` if a code is of a newer Kafka.
fn acl([resource, pattern, operation, permission]: [i8; 4], [name, principal, host]: [&str; 3]) -> Option<Acl> {
    Some(Acl {
        resource: ResourceType::from_code(resource)?,
        pattern: PatternType::from_code(pattern)?,
        name: name.into(),
        principal: principal.into(),
        host: host.into(),
        operation: AclOperation::from_code(operation)?,
        permission: Permission::from_code(permission)?,
    })
}

/// Each of these fails with `Refused` and the reason, or with another error once the operation has timed out. After a
/// timeout a change may have been made.
impl<H: Host> Admin<H> {
    async fn ask_and_read<R: AnyRequest + Clone + Sync, T>(
        &self,
        request: R,
        read: impl Fn(R::Response) -> Result<T, ClientError>,
    ) -> Result<T, ClientError> {
        self.cluster.retry(|| async { read(self.cluster.ask_any(|_version| request.clone()).await?) }).await
    }

    /// Adds ACLs (CreateAcls). After an error, some of them may have been added.
    pub async fn create_acls(&self, acls: &[Acl]) -> Result<(), ClientError> {
        let creations = acls.iter().map(|acl| {
            AclCreation::default()
                .with_resource_type(acl.resource.code())
                .with_resource_name(string(&acl.name))
                .with_resource_pattern_type(acl.pattern.code())
                .with_principal(string(&acl.principal))
                .with_host(string(&acl.host))
                .with_operation(acl.operation.code())
                .with_permission_type(acl.permission.code())
        });
        self.ask_and_read(CreateAclsRequest::default().with_creations(creations.collect()), |response| {
            response.results.iter().try_for_each(|result| check(result.error_code, &result.error_message))
        })
        .await
    }

    /// Returns the ACLs that were deleted.
    pub async fn delete_acls(&self, filters: &[AclFilter]) -> Result<Vec<Acl>, ClientError> {
        self.ask_and_read(
            DeleteAclsRequest::default().with_filters(filters.iter().map(wire_filter).collect()),
            |response| {
                response
                    .filter_results
                    .iter()
                    .try_for_each(|result| check(result.error_code, &result.error_message))?;
                let deleted =
                    response.filter_results.iter().flat_map(|result| &result.matching_acls).filter_map(|one| {
                        let codes = [one.resource_type, one.pattern_type, one.operation, one.permission_type];
                        acl(codes, [&one.resource_name, &one.principal, &one.host])
                    });
                Ok(deleted.collect())
            },
        )
        .await
    }

    /// The ACLs that match `filter`; the default filter matches all.
    pub async fn describe_acls(&self, filter: &AclFilter) -> Result<Vec<Acl>, ClientError> {
        let filter = wire_filter(filter);
        let request = DescribeAclsRequest::default()
            .with_resource_type_filter(filter.resource_type_filter)
            .with_resource_name_filter(filter.resource_name_filter)
            .with_pattern_type_filter(filter.pattern_type_filter)
            .with_principal_filter(filter.principal_filter)
            .with_host_filter(filter.host_filter)
            .with_operation(filter.operation)
            .with_permission_type(filter.permission_type);
        self.ask_and_read(request, |response| {
            check(response.error_code, &response.error_message)?;
            let all =
                response.resources.iter().flat_map(|resource| resource.acls.iter().map(move |one| (resource, one)));
            let acls = all.filter_map(|(resource, one)| {
                let codes = [resource.resource_type, resource.pattern_type, one.operation, one.permission_type];
                acl(codes, [&resource.resource_name, &one.principal, &one.host])
            });
            Ok(acls.collect())
        })
        .await
    }

    /// The settings of one broker that have a value, such as `super.users`.
    pub async fn broker_settings(
        &self,
        id: BrokerId,
        endpoint: &Endpoint,
    ) -> Result<BTreeMap<String, String>, ClientError> {
        const BROKER: i8 = 4;
        let resource =
            DescribeConfigsResource::default().with_resource_type(BROKER).with_resource_name(string(&id.to_string()));
        let request = DescribeConfigsRequest::default().with_resources(vec![resource.with_configuration_keys(None)]);
        let mut node = self.cluster.connect(endpoint).await?;
        let response = node.ask(|_version| request, self.cluster.config().request_timeout).await?;
        let result = response.results.first().ok_or(ClientError::Missing)?;
        check(result.error_code, &result.error_message)?;
        Ok(result
            .configs
            .iter()
            .filter_map(|one| Some((one.name.to_string(), one.value.as_ref()?.to_string())))
            .collect())
    }

    /// Creates a SCRAM user, or changes its password. The password itself is not sent.
    pub async fn set_password(&self, user: &UserInfo, password: &str) -> Result<(), ClientError> {
        let host = self.cluster.host();
        let salt = [host.entropy(), host.entropy()].map(u64::to_be_bytes).concat();
        let upsertion = ScramCredentialUpsertion::default()
            .with_name(string(&user.name))
            .with_mechanism(user.mechanism.code())
            .with_iterations(user.iterations)
            .with_salted_password(scram::salted_password(user.mechanism, password, &salt, user.iterations).into())
            .with_salt(salt.into());
        self.alter_users(AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion])).await
    }

    /// Deletes the user's SCRAM credential for this mechanism.
    pub async fn delete_password(&self, user: &str, mechanism: ScramMechanism) -> Result<(), ClientError> {
        let deletion = ScramCredentialDeletion::default().with_name(string(user)).with_mechanism(mechanism.code());
        self.alter_users(AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion])).await
    }

    async fn alter_users(&self, request: AlterUserScramCredentialsRequest) -> Result<(), ClientError> {
        self.ask_and_read(request, |response| {
            response.results.iter().try_for_each(|result| check(result.error_code, &result.error_message))
        })
        .await
    }

    /// The SCRAM credentials of all users.
    pub async fn describe_users(&self) -> Result<Vec<UserInfo>, ClientError> {
        self.ask_and_read(DescribeUserScramCredentialsRequest::default().with_users(None), |response| {
            check(response.error_code, &response.error_message)?;
            let all = response.results.iter().flat_map(|user| user.credential_infos.iter().map(move |one| (user, one)));
            let users = all.filter_map(|(user, one)| {
                let mechanism = ScramMechanism::from_code(one.mechanism)?;
                Some(UserInfo { name: user.user.to_string(), mechanism, iterations: one.iterations })
            });
            Ok(users.collect())
        })
        .await
    }

    /// A rate of `None` removes that quota.
    pub async fn alter_quotas(
        &self,
        entity: &QuotaEntity,
        rates: &[(QuotaKey, Option<f64>)],
    ) -> Result<(), ClientError> {
        let parts = entity.parts().map(|(kind, name)| {
            EntityData::default().with_entity_type(string(kind)).with_entity_name(name.as_wire().map(string))
        });
        let operations = rates.iter().map(|(key, rate)| {
            OpData::default().with_key(string(key.name())).with_value(rate.unwrap_or(0.0)).with_remove(rate.is_none())
        });
        let entry = EntryData::default().with_entity(parts.collect()).with_ops(operations.collect());
        self.ask_and_read(AlterClientQuotasRequest::default().with_entries(vec![entry]), |response| {
            response.entries.iter().try_for_each(|entry| check(entry.error_code, &entry.error_message))
        })
        .await
    }

    /// All client quotas, each in the unit of its [`QuotaKey`].
    pub async fn describe_quotas(&self) -> Result<BTreeMap<(QuotaEntity, QuotaKey), f64>, ClientError> {
        self.ask_and_read(DescribeClientQuotasRequest::default(), |response| {
            check(response.error_code, &response.error_message)?;
            let all =
                response.entries.iter().flatten().flat_map(|entry| entry.values.iter().map(move |one| (entry, one)));
            let quotas = all.filter_map(|(entry, one)| {
                let parts = entry.entity.iter().map(|part| (part.entity_type.as_str(), part.entity_name.as_deref()));
                Some(((QuotaEntity::from_parts(parts).ok()?, one.key.parse().ok()?), one.value))
            });
            Ok(quotas.collect())
        })
        .await
    }
}
