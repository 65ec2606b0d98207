//! A broker allows a request, and shows a name, exactly if the ACLs say so.
//!
//! Violated if a scan of all ACLs gives the other decision for every state that the broker has had between the request
//! and its response. The controller authorizes a forwarded request again (KIP-590), so its newer ACLs may deny one.

use evidence::{Entry, Excuse, GUEST_ADDRESS, Probe, Seen};
use model::AclOperation::{self, All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
use model::{Acl, PatternType, Permission, ResourceType};

use super::policy::History;
use crate::trace::{Invariant, NodeId, World};

/// The requests that a broker forwards to the active controller.
const FORWARDED: &[&str] = &[
    "AddRaftVoter",
    "AlterClientQuotas",
    "AlterConfigs",
    "AlterPartitionReassignments",
    "AlterUserScramCredentials",
    "CreateAcls",
    "CreatePartitions",
    "CreateTopics",
    "DeleteAcls",
    "DeleteTopics",
    "DescribeQuorum",
    "ElectLeaders",
    "IncrementalAlterConfigs",
    "RemoveRaftVoter",
    "UnregisterBroker",
    "UpdateFeatures",
];

#[derive(Clone, Default)]
pub(crate) struct AccessFollowsTheAcls {
    history: History,
    judged: u64,
}

impl Invariant for AccessFollowsTheAcls {
    fn name(&self) -> &'static str {
        "access follows the ACLs"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let Some(Probe { user, broker, sent, seen: Seen::Access { request, operation, resource, name, is_allowed } }) =
            self.history.observe(entry)
        else {
            return Ok(());
        };
        self.judged += 1;
        let mut states = self.history.since(broker, *sent).map(|policy| policy.acls());
        let decide = |acls: &[&Acl]| {
            let of_cluster = |operation| allows(acls, user, operation, ResourceType::Cluster, Acl::CLUSTER);
            allows(acls, user, *operation, *resource, name) || alternative(request).is_some_and(of_cluster)
        };
        let is_denied_by_controller = || {
            !is_allowed
                && FORWARDED.contains(&&**request)
                && self.history.since(&None, *sent).any(|policy| !decide(&policy.acls()))
                && before.excuses_since(Excuse::NewerAcls, Some(node), None, Some(*sent))
        };
        if states.clone().any(|acls| decide(&acls) == *is_allowed) || is_denied_by_controller() {
            return Ok(());
        }
        let acls: Vec<String> = states.next().into_iter().flatten().map(ToString::to_string).collect();
        let (broker, verb) =
            (broker.as_ref().map_or("", |name| &name.0), if *is_allowed { "allowed" } else { "denied" });
        Err(format!(
            "{broker} {verb} {user} to {operation:?} {resource:?} {name:?} in {request}, but its ACLs are: [{}]",
            acls.join("; ")
        ))
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}

/// The operation on the cluster that Kafka accepts in place of a request's usual permission.
fn alternative(request: &str) -> Option<AclOperation> {
    match request {
        "CreateTopics" => Some(AclOperation::Create),
        "DeleteTopics" => Some(Delete),
        "ListGroups" => Some(Describe),
        "OffsetForLeaderEpoch" => Some(AclOperation::ClusterAction),
        "WriteTxnMarkers" => Some(Alter),
        _ => None,
    }
}

fn covers_guests(host: &str) -> bool {
    let (network, length) = host.split_once('/').unwrap_or((host, "32"));
    let shares_prefix = |(network, length): (std::net::Ipv4Addr, u32)| {
        (0..length.min(32)).all(|bit| (network.to_bits() ^ GUEST_ADDRESS.to_bits()) << bit >> 31 == 0)
    };
    host == Acl::WILDCARD || network.parse().ok().zip(length.parse().ok()).is_some_and(shares_prefix)
}

fn allows(acls: &[&Acl], user: &str, operation: AclOperation, resource: ResourceType, name: &str) -> bool {
    let has = |permission, operations: &[AclOperation]| {
        acls.iter().any(|acl| {
            let has_name = match acl.pattern {
                PatternType::Literal => acl.name == name || acl.name == "*",
                PatternType::Prefixed => name.starts_with(&acl.name),
            };
            let has_user = acl.principal.strip_prefix("User:").is_some_and(|named| named == user || named == "*");
            has_name
                && has_user
                && covers_guests(&acl.host)
                && (acl.resource, acl.permission) == (resource, permission)
                && operations.contains(&acl.operation)
        })
    };
    let implying: &[AclOperation] = match operation {
        Describe => &[Read, Write, Delete, Alter],
        DescribeConfigs => &[AlterConfigs],
        _ => &[],
    };
    !has(Permission::Deny, &[operation, All])
        && (has(Permission::Allow, &[operation, All]) || has(Permission::Allow, implying))
}
