//! Traces of a secured cluster, in which broker 1 has applied some changes and alice then sees something.

use evidence::{NodeName, Probe, Seen, What};
use model::{
    Acl, AclOperation, EntityName, Event, Offset, PatternType, Permission, QuotaEntity, QuotaKey, ResourceType,
    ScramMechanism, SecurityChange, Time,
};

use super::TraceBuilder;

fn sees(changes: &[SecurityChange], seen: Seen) -> TraceBuilder {
    let applied = changes.iter().zip(0..).fold(TraceBuilder::begin(), |builder, (change, offset)| {
        let changed = Event::SecurityChanged { offset: Offset(offset), change: change.clone().into() };
        builder.says(1, changed).says(1, Event::MetadataApplied { end: Offset(offset + 1), digest: 0 })
    });
    let (broker, sent) = (Some(NodeName("broker-1".into())), Time(applied.index * 1000 + 1));
    applied.what(9, What::Probed(Probe { user: "alice".into(), broker, sent, seen }.into()))
}

fn may_read_orders(user: &str) -> SecurityChange {
    SecurityChange::AclAdded(Acl {
        resource: ResourceType::Topic,
        pattern: PatternType::Prefixed,
        name: "ord".into(),
        principal: format!("User:{user}"),
        host: Acl::WILDCARD.into(),
        operation: AclOperation::Read,
        permission: Permission::Allow,
    })
}

pub(crate) fn reads(topic: &str) -> TraceBuilder {
    let (request, operation, resource) = ("Fetch".into(), AclOperation::Read, ResourceType::Topic);
    sees(
        &[may_read_orders("alice")],
        Seen::Access { request, operation, resource, name: topic.into(), is_allowed: true },
    )
}

/// Only broker 2 has applied the removal of the ACL.
fn is_denied_by_lagging_broker(request: &str) -> TraceBuilder {
    let SecurityChange::AclAdded(acl) = may_read_orders("alice") else { unreachable!() };
    let removed = Event::SecurityChanged { offset: Offset(1), change: SecurityChange::AclRemoved(acl).into() };
    let applied = reads("orders").says(2, removed).says(2, Event::MetadataApplied { end: Offset(2), digest: 0 });
    let (request, operation, resource) = (request.into(), AclOperation::Read, ResourceType::Topic);
    let seen = Seen::Access { request, operation, resource, name: "orders".into(), is_allowed: false };
    let (broker, sent) = (Some(NodeName("broker-1".into())), Time(applied.index * 1000 + 1));
    applied.what(9, What::Probed(Probe { user: "alice".into(), broker, sent, seen }.into()))
}

#[test]
fn newer_acls_may_deny_only_a_forwarded_request() {
    let verdicts = is_denied_by_lagging_broker("CreateTopics").keeps();
    assert_eq!(super::outcome(&verdicts, "access follows the ACLs"), invariants::Outcome::Allowed);
    is_denied_by_lagging_broker("Fetch").breaks("access follows the ACLs");
}

/// The password of 4096 iterations has been replaced by one of 4097.
pub(crate) fn logs_in(iterations: i32) -> TraceBuilder {
    let mechanism = ScramMechanism::Sha256;
    let password =
        |iterations| SecurityChange::Credential { user: "alice".into(), mechanism, iterations: Some(iterations) };
    sees(
        &[password(4096), password(4097)],
        Seen::ScramLogin { mechanism, iterations: Some(iterations), is_accepted: true },
    )
}

/// Five seconds' worth of bytes, with a burst of one second.
pub(crate) fn produces(throttle_ms: u32) -> TraceBuilder {
    let entity = QuotaEntity { user: Some(EntityName::Named("alice".into())), ..QuotaEntity::default() };
    let key = QuotaKey::ProducerByteRate;
    let quota = SecurityChange::Quota { entity, key, rate: Some(1000.0.into()) };
    sees(&[quota], Seen::Usage { key, bytes: 5000, throttle_ms, burst_ms: 1000, muted_until: None })
}

pub(crate) fn confirms(user: &str) -> TraceBuilder {
    sees(&[may_read_orders("alice")], Seen::Confirmed(may_read_orders(user)))
}
