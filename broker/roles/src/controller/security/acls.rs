//! The ACLs of a cluster, and the decision that they give, as in Kafka's StandardAuthorizer.

use std::fmt;
use std::ops::Bound;
use std::sync::Arc;

use model::sorted::{SortedMap, SortedSet};
use model::{Acl, AclOperation, Bug, PatternType, Permission, Planted, ResourceType};

/// The ACLs of one name, by principal.
type OfName = SortedMap<String, SortedSet<Acl>>;

/// Indexed so that a decision looks only at the ACLs of its resource and its principal. No inner map is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Acls {
    by_pattern: SortedMap<(ResourceType, PatternType), SortedMap<String, Arc<OfName>>>,
    count: usize,
}

impl Acls {
    pub fn len(&self) -> usize {
        self.count
    }

    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// In ascending order.
    pub fn iter(&self) -> impl Iterator<Item = &Acl> {
        self.by_pattern.values().flat_map(SortedMap::values).flat_map(|of_name| of_name.values()).flatten()
    }

    pub fn contains(&self, acl: &Acl) -> bool {
        let of_name = self.named(acl.resource, acl.pattern, &acl.name);
        of_name.and_then(|of_name| of_name.get(&acl.principal)).is_some_and(|acls| acls.contains(acl))
    }

    /// False if it was there before.
    pub fn insert(&mut self, acl: Acl) -> bool {
        let of_name = self.by_pattern.entry((acl.resource, acl.pattern)).or_default().entry(acl.name.clone());
        let is_new = Arc::make_mut(of_name.or_default()).entry(acl.principal.clone()).or_default().insert(acl);
        self.count += usize::from(is_new);
        is_new
    }

    /// False if it was not there.
    pub(super) fn remove(&mut self, acl: &Acl) -> bool {
        if !self.contains(acl) {
            return false;
        }
        let names = self.by_pattern.entry((acl.resource, acl.pattern)).or_default();
        let of_name = Arc::make_mut(names.entry(acl.name.clone()).or_default());
        let acls = of_name.entry(acl.principal.clone()).or_default();
        acls.remove(acl);
        if acls.is_empty() {
            of_name.remove(&acl.principal);
        }
        if of_name.is_empty() {
            names.remove(&acl.name);
        }
        self.by_pattern.retain(|_, names| !names.is_empty());
        self.count -= 1;
        true
    }

    fn named(&self, resource: ResourceType, pattern: PatternType, name: &str) -> Option<&OfName> {
        self.by_pattern.get(&(resource, pattern))?.get(name).map(|of_name| &**of_name)
    }

    /// The ACLs of each prefix of `name`, the longest first. Names that are no prefix are skipped in whole ranges.
    fn prefixed<'a>(&'a self, resource: ResourceType, name: &str) -> impl Iterator<Item = &'a OfName> {
        let (prefixes, mut end) = (self.by_pattern.get(&(resource, PatternType::Prefixed)), Bound::Included(name));
        std::iter::from_fn(move || {
            loop {
                let (prefix, of_name) = prefixes?.range::<str, _>((Bound::Unbounded, end)).next_back()?;
                let common = prefix.bytes().zip(name.bytes()).take_while(|(left, right)| left == right).count();
                let common = &name[..name.floor_char_boundary(common)];
                if common == prefix {
                    end = Bound::Excluded(common);
                    return Some(&**of_name);
                }
                end = Bound::Included(common);
            }
        })
    }
}

/// What a client wants to do.
#[derive(Clone, Copy, Debug)]
pub struct Action<'a> {
    /// `User:alice`.
    pub principal: &'a str,
    pub host: &'a str,
    pub operation: AclOperation,
    pub resource: ResourceType,
    pub name: &'a str,
}

impl Action<'_> {
    /// Whether an ACL of this resource and principal matches the action. Only `Allow` implies other operations.
    fn is_subject_of(&self, acl: &Acl) -> bool {
        use AclOperation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};

        let is_implied = matches!(
            (self.operation, acl.operation),
            (Describe, Read | Write | Delete | Alter) | (DescribeConfigs, AlterConfigs)
        );
        super::hosts::matches(acl, self.host)
            && ([All, self.operation].contains(&acl.operation) || is_implied && acl.permission == Permission::Allow)
    }

    fn acls_in(self, of_name: &OfName) -> impl Iterator<Item = &Acl> {
        let own = [self.principal, Acl::EVERY_USER].into_iter().filter_map(|principal| of_name.get(principal));
        own.flatten().filter(move |acl| self.is_subject_of(acl))
    }
}

/// A decision with its reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict<'a> {
    SuperUser,
    By(&'a Acl),
    /// The resource has no ACL at all, and `allow.everyone.if.no.acl.found` is set.
    Unprotected,
    NoAcl,
}

impl Verdict<'_> {
    pub fn is_allowed(self) -> bool {
        match self {
            Verdict::SuperUser | Verdict::Unprotected => true,
            Verdict::By(acl) => acl.permission == Permission::Allow,
            Verdict::NoAcl => false,
        }
    }
}

impl fmt::Display for Verdict<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Verdict::SuperUser => f.write_str("the principal is in super.users"),
            Verdict::By(acl) => write!(f, "there is the ACL: {acl}"),
            Verdict::Unprotected => f.write_str("the resource has no ACL, and allow.everyone.if.no.acl.found is true"),
            Verdict::NoAcl => f.write_str("no ACL allows it"),
        }
    }
}

/// The ACLs with a node's settings.
#[derive(Clone, Copy)]
pub struct Authorizer<'a> {
    pub acls: &'a Acls,
    pub super_users: &'a [String],
    /// `allow.everyone.if.no.acl.found`
    pub allows_unprotected: bool,
    pub planted: Planted,
}

impl<'a> Authorizer<'a> {
    pub fn decide(&self, action: Action<'_>) -> Verdict<'a> {
        let Authorizer { acls, planted, .. } = *self;
        if self.super_users.iter().any(|user| user == action.principal) {
            return Verdict::SuperUser;
        }
        let literal = [action.name, Acl::WILDCARD].map(|name| acls.named(action.resource, PatternType::Literal, name));
        let of_prefixes = if planted.has(Bug::TopicPrefixOpensGroups) { ResourceType::Topic } else { action.resource };
        let prefixes_max = if planted.has(Bug::PrefixHidesPrefix) { 1 } else { usize::MAX };
        let mut verdict = None;
        for of_name in literal.into_iter().flatten().chain(acls.prefixed(of_prefixes, action.name).take(prefixes_max)) {
            verdict.get_or_insert(Verdict::NoAcl);
            for acl in action.acls_in(of_name) {
                if acl.permission == Permission::Deny || planted.has(Bug::ExactAllowBeatsDeny) {
                    return Verdict::By(acl);
                }
                verdict = Some(Verdict::By(acl));
            }
        }
        verdict.unwrap_or(if self.allows_unprotected { Verdict::Unprotected } else { Verdict::NoAcl })
    }

    /// True if the action is allowed on its own name, or on a name that some ACL has. Kafka probes one fixed name in
    /// the same way.
    pub fn allows_any(&self, action: Action<'_>) -> bool {
        let of_type = self.acls.by_pattern.iter().filter(|((resource, _), _)| *resource == action.resource);
        let own = of_type.flat_map(|(_, names)| names.values()).flat_map(|of_name| action.acls_in(of_name));
        let mut names = std::iter::once(action.name).chain(own.map(|acl| acl.name.as_str()));
        names.any(|name| self.decide(Action { name, ..action }).is_allowed())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    const NAME: &str = "[aé*]{1,3}";

    fn acl() -> impl Strategy<Value = Acl> {
        let pattern = (select(&ResourceType::ALL[..2]), select(PatternType::ALL), NAME);
        let who = (select(&["User:a", "User:b", "User:*"][..]), select(&["*", "here", "there"][..]));
        (pattern, who, select(&AclOperation::ALL[..3]), select(Permission::ALL)).prop_map(
            |((resource, pattern, name), (principal, host), operation, permission)| Acl {
                resource,
                pattern,
                name,
                principal: principal.into(),
                host: host.into(),
                operation,
                permission,
            },
        )
    }

    proptest! {
        #[test]
        fn the_index_decides_as_a_scan_does(
            mut list in prop::collection::btree_set(acl(), 0..30),
            removed in 0..10_usize,
            name in NAME,
            allows_unprotected: bool,
        ) {
            let mut acls = Acls::default();
            list.iter().for_each(|acl| assert!(acls.insert(acl.clone())));
            std::iter::from_fn(|| list.pop_first()).take(removed).for_each(|acl| assert!(acls.remove(&acl)));
            prop_assert!(acls.iter().eq(&list) && acls.len() == list.len());

            let covering: Vec<_> =
                list.iter().filter(|acl| acl.resource == ResourceType::Topic && acl.covers(&name)).collect();
            for operation in [AclOperation::Read, AclOperation::Describe] {
                let has = |permission, operations: &[AclOperation]| covering.iter().any(|acl| {
                    acl.permission == permission && acl.principal != "User:b" && acl.host != "there"
                        && (acl.operation == AclOperation::All || operations.contains(&acl.operation))
                });
                let implying = if operation == AclOperation::Read { &[operation][..] } else { AclOperation::ALL };
                let expected = !has(Permission::Deny, &[operation]) && has(Permission::Allow, implying)
                    || covering.is_empty() && allows_unprotected;
                let authorizer =
                    Authorizer { acls: &acls, super_users: &[], allows_unprotected, planted: Planted::NONE };
                let action =
                    Action { principal: "User:a", host: "here", operation, resource: ResourceType::Topic, name: &name };
                prop_assert_eq!(authorizer.decide(action).is_allowed(), expected);
            }
        }
    }
}
