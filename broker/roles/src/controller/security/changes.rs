//! The controller's decisions about ACLs, SCRAM credentials and quotas.

use std::net::IpAddr;

use model::sorted::SortedSet;
use model::{
    Acl, AclFilter, Bug, EntityName, MetadataVersion, PatternFilter, QuotaEntity, QuotaKey, Rate, ResourceType,
    ScramCredential,
};

use super::{CredentialRecord, QuotaRecord, Security, SecurityRecord};
use crate::controller::{Controller, Decision, Record, Refusal, Reply, repeated};
use crate::limits::{SECURITY_BYTES_AT_ONCE_MAX, SECURITY_CHANGES_AT_ONCE_MAX, SECURITY_ENTRIES_MAX};

/// Each item has its own result in [`Reply::SecurityAltered`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AlterSecurity {
    CreateAcls(Vec<Acl>),
    DeleteAcls(Vec<AclFilter>),
    Credentials(Vec<CredentialRecord>),
    Quotas { changes: Vec<QuotaChange>, validate_only: bool },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaChange {
    pub entity: QuotaEntity,
    /// `None` removes the quota.
    pub rates: Vec<(QuotaKey, Option<Rate>)>,
}

type Changes = Result<Vec<SecurityRecord>, Refusal>;

impl Controller {
    pub(in crate::controller) fn alter_security(&self, request: &AlterSecurity) -> Result<Decision, Refusal> {
        let (security, level) = (&self.image.security, self.image.metadata_version());
        if !level.has_security() {
            return Err(Refusal::UnsupportedVersion(format!(
                "ACLs, users and quotas need metadata.version {}, and the cluster is at {level}: run `broker features \
                 upgrade`",
                MetadataVersion::SECURITY
            )));
        }
        let results: Vec<Changes> = match request {
            AlterSecurity::CreateAcls(acls) => limited(acls.iter().map(|acl| create_acl(security, acl, level)))?,
            AlterSecurity::DeleteAcls(filters) => limited(filters.iter().map(|one| Ok(delete_acls(security, one))))?,
            AlterSecurity::Credentials(records) => limited(records.iter().map(|one| alter_credential(security, one)))?,
            AlterSecurity::Quotas { changes, .. } => {
                let twice = repeated(changes.iter().map(|change| &change.entity));
                limited(changes.iter().map(|change| match twice.contains(&change.entity) {
                    true => Err(invalid(format!("the request has {} twice", change.entity))),
                    false => alter_quotas(security, change),
                }))?
            }
        };
        let is_void = match request {
            AlterSecurity::DeleteAcls(_) => self.settings.planted.has(Bug::AclDeletionAnsweredOnly),
            AlterSecurity::Quotas { validate_only, .. } => *validate_only,
            AlterSecurity::CreateAcls(_) | AlterSecurity::Credentials(_) => false,
        };
        let records = results.iter().flatten().flatten().filter(|_| !is_void);
        let records: Vec<Record> = records.cloned().map(Record::Security).collect();
        if SECURITY_BYTES_AT_ONCE_MAX < records.iter().map(|record| record.encode().len()).sum() {
            return Err(too_large());
        }
        Ok(Decision { records, reply: Reply::SecurityAltered(results) })
    }
}

fn invalid(message: impl Into<String>) -> Refusal {
    Refusal::InvalidRequest(message.into())
}

fn too_large() -> Refusal {
    invalid(format!(
        "a request can make at most {SECURITY_CHANGES_AT_ONCE_MAX} changes of {SECURITY_BYTES_AT_ONCE_MAX} bytes in \
         all: split it into several"
    ))
}

/// Stops as soon as there are too many changes. An item without any counts as one.
fn limited(results: impl Iterator<Item = Changes>) -> Result<Vec<Changes>, Refusal> {
    let mut count = 0;
    let counted = results.map(|result| {
        count += result.as_ref().map_or(0, Vec::len).max(1);
        if count <= SECURITY_CHANGES_AT_ONCE_MAX { Ok(result) } else { Err(too_large()) }
    });
    counted.collect()
}

fn check_room(count: usize, what: &str) -> Result<(), Refusal> {
    let full = || invalid(format!("the cluster has {SECURITY_ENTRIES_MAX} {what}, which is the limit: delete some"));
    if count < SECURITY_ENTRIES_MAX { Ok(()) } else { Err(full()) }
}

fn create_acl(security: &Security, acl: &Acl, level: MetadataVersion) -> Changes {
    if acl.name.is_empty() {
        return Err(invalid("the resource name is empty"));
    }
    if acl.resource == ResourceType::Cluster && acl.name != Acl::CLUSTER {
        return Err(invalid(format!("the only valid name of the cluster resource is {}", Acl::CLUSTER)));
    }
    if !acl.principal.contains(':') {
        return Err(invalid(format!("the principal has no type: write User:{}", acl.principal)));
    }
    check_host(&acl.host, level)?;
    if acl.permission == model::Permission::Deny
        && let Some(why) = why_unenforceable(acl)
    {
        return Err(invalid(format!("this DENY rule would deny nothing: {why}")));
    }
    if security.acls.contains(acl) {
        return Ok(Vec::new());
    }
    check_room(security.acls.len(), "ACLs")?;
    Ok(vec![SecurityRecord::AddAcl(acl.clone())])
}

fn check_host(host: &str, level: MetadataVersion) -> Result<(), Refusal> {
    if host.is_empty() {
        Err(invalid("the host is empty: write * for all hosts"))
    } else if !host.contains('/') {
        Ok(())
    } else if level < MetadataVersion::SUBNETS {
        Err(Refusal::UnsupportedVersion(format!(
            "ACLs for subnets need metadata.version {}, and the cluster is at {level}: run `broker features upgrade`",
            MetadataVersion::SUBNETS
        )))
    } else {
        let why = || invalid(format!("{host:?} is not a subnet: write one like 10.0.0.0/8 or 2001:db8::/32"));
        super::hosts::subnet(host).map(drop).ok_or_else(why)
    }
}

/// Kafka stores such rules, but no request can match them.
fn why_unenforceable(acl: &Acl) -> Option<&'static str> {
    let single = acl.host.strip_suffix(if acl.host.contains(':') { "/128" } else { "/32" }).unwrap_or(&acl.host);
    let is_address = single.contains('/') || single.parse::<std::net::IpAddr>().is_ok_and(|one| !one.is_unspecified());
    let is_topic_name = acl.name.chars().all(|c| c.is_ascii_alphanumeric() || ['.', '_', '-'].contains(&c));
    let is_wildcard = acl.name == Acl::WILDCARD && acl.pattern == model::PatternType::Literal;
    if acl.host != Acl::WILDCARD && !is_address {
        Some("the host must be a client's IP address, a subnet or *")
    } else if !acl.principal.starts_with("User:") {
        Some("every principal has the type User")
    } else if acl.resource == ResourceType::Topic && !is_topic_name && !is_wildcard {
        Some("no topic can have such a name. For a prefix, use the pattern type PREFIXED without *")
    } else {
        None
    }
}

fn delete_acls(security: &Security, filter: &AclFilter) -> Vec<SecurityRecord> {
    // Tools delete thousands of ACLs with one exact filter each, which must not scan all ACLs each time.
    let exact = || {
        let AclFilter { resource, pattern, name, principal, host, operation, permission } = filter.clone();
        let PatternFilter::Only(pattern) = pattern else {
            return None;
        };
        let (resource, name, principal, host) = (resource?, name?, principal?, host?);
        Some(Acl { resource, pattern, name, principal, host, operation: operation?, permission: permission? })
    };
    match exact() {
        Some(acl) => Vec::from_iter(security.acls.contains(&acl).then_some(SecurityRecord::RemoveAcl(acl))),
        None => {
            security.acls.iter().filter(|acl| filter.matches(acl)).cloned().map(SecurityRecord::RemoveAcl).collect()
        }
    }
}

fn alter_credential(security: &Security, record: &CredentialRecord) -> Changes {
    let unacceptable = |why: String| Err(Refusal::UnacceptableCredential(why));
    let (exists, range) = (security.credential(&record.user, record.mechanism).is_some(), ScramCredential::ITERATIONS);
    match &record.credential {
        _ if record.user.is_empty() => return unacceptable("the user name is empty".into()),
        Some(credential) if !range.contains(&credential.iterations) => {
            return unacceptable(format!("the iterations must be from {} to {}", range.start(), range.end()));
        }
        Some(_) if !exists => check_room(security.credentials.len(), "credentials")?,
        None if !exists => return Err(Refusal::NoCredential),
        Some(_) | None => {}
    }
    Ok(vec![SecurityRecord::Credential(record.clone())])
}

fn alter_quotas(security: &Security, QuotaChange { entity, rates }: &QuotaChange) -> Changes {
    let entity = canonical(entity)?;
    let (mut keys, mut records) = (SortedSet::new(), Vec::new());
    for &(key, rate) in rates {
        if !keys.insert(key) {
            return Err(invalid(format!("the request has {} twice for {entity}", key.name())));
        }
        let of_key = security.quotas.get(&key);
        let before = of_key.and_then(|of_key| of_key.get(&entity));
        if let Some(rate) = rate {
            check_rate(&entity, key, rate.into())?;
            check_room(of_key.filter(|_| before.is_none()).map_or(0, |of_key| of_key.len()), "quotas of this kind")?;
        }
        if before != rate.as_ref() {
            records.push(SecurityRecord::Quota(QuotaRecord { entity: entity.clone(), key, rate }));
        }
    }
    Ok(records)
}

/// Checks an entity, and writes its address as connections are named.
fn canonical(entity: &QuotaEntity) -> Result<QuotaEntity, Refusal> {
    if entity.parts().next().is_none() || entity.parts().any(|(_, name)| name.as_wire() == Some("")) {
        return Err(invalid("the entity or one of its names is empty"));
    }
    if entity.ip.is_some() && 1 < entity.parts().count() {
        return Err(invalid("ip cannot be combined with other entity types"));
    }
    let Some(EntityName::Named(ip)) = &entity.ip else { return Ok(entity.clone()) };
    let ip: IpAddr =
        ip.parse().map_err(|_| invalid(format!("{ip:?} is not an IP address; host names are not supported")))?;
    Ok(QuotaEntity { ip: Some(EntityName::Named(ip.to_canonical().to_string())), ..QuotaEntity::default() })
}

fn check_rate(entity: &QuotaEntity, key: QuotaKey, rate: f64) -> Result<(), Refusal> {
    let whole_up_to = match key {
        QuotaKey::ProducerByteRate | QuotaKey::ConsumerByteRate => Some(i64::MAX),
        QuotaKey::ConnectionCreationRate => Some(i32::MAX.into()),
        QuotaKey::RequestPercentage | QuotaKey::ControllerMutationRate => None,
    };
    let name = key.name();
    match whole_up_to {
        _ if (key == QuotaKey::ConnectionCreationRate) != entity.ip.is_some() => {
            Err(invalid(format!("{name} cannot be set for {entity}")))
        }
        _ if !(rate.is_finite() && 0.0 < rate) => Err(invalid(format!("{name} must be greater than 0"))),
        Some(max) if rate.fract() != 0.0 || (max as f64) < rate => {
            Err(invalid(format!("{name} must be a whole number of at most {max}")))
        }
        Some(_) | None => Ok(()),
    }
}
