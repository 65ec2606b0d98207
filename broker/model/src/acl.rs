//! Access control lists, with Kafka's names and wire codes (KIP-140, KIP-290).

use std::fmt;

use minicbor::{Decode, Encode};
use serde::{Deserialize, Serialize};

/// Defines an enum whose discriminants are its codes on the wire and in the metadata log.
macro_rules! codes {
    ($(#[$meta:meta])* $name:ident { $($(#[$variant_meta:meta])* $variant:ident = $code:tt,)+ }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Encode, Decode)]
        #[cbor(index_only)]
        pub enum $name {
            $($(#[$variant_meta])* #[n($code)] $variant = $code,)+
        }

        impl $name {
            /// Every variant.
            pub const ALL: &'static [$name] = &[$($name::$variant),+];

            /// Its code on the wire.
            pub fn code(self) -> i8 {
                self as i8
            }

            /// Decodes a wire code. `None` if it is unknown.
            pub fn from_code(code: i8) -> Option<$name> {
                $name::ALL.iter().copied().find(|known| known.code() == code)
            }
        }

        /// Ignores letter case, `-` and `_`.
        impl std::str::FromStr for $name {
            type Err = String;

            fn from_str(text: &str) -> Result<$name, String> {
                let names = [$(stringify!($variant)),+];
                let bare = text.replace(['-', '_'], "");
                let position = names.iter().position(|name| name.eq_ignore_ascii_case(&bare));
                position.map(|at| $name::ALL[at]).ok_or_else(|| format!("{text:?} is not one of {}", names.join(", ")))
            }
        }
    };
}

codes! {
    /// What an ACL is about. The last two are only stored, because there are no delegation tokens.
    ResourceType {
        /// A topic, by name.
        Topic = 2,
        /// A group, by `group.id`.
        Group = 3,
        /// The cluster itself, named `kafka-cluster`.
        Cluster = 4,
        /// A `transactional.id`.
        TransactionalId = 5,
        /// A delegation token, by id.
        DelegationToken = 6,
        /// The owner of delegation tokens.
        User = 7,
    }
}

codes! {
    /// How the name in an ACL matches resources.
    PatternType {
        /// That name, or every name if it is `*`.
        Literal = 3,
        /// Every name that starts with it.
        Prefixed = 4,
    }
}

codes! {
    /// What a principal does with a resource.
    AclOperation {
        /// Every operation.
        All = 2,
        /// Fetch records, join a group or commit offsets.
        Read = 3,
        /// Produce records, or use a transactional id.
        Write = 4,
        /// Create topics.
        Create = 5,
        /// Delete topics, records or groups.
        Delete = 6,
        /// Change a resource, such as its partition count or the ACLs of the cluster.
        Alter = 7,
        /// List a resource and read its metadata.
        Describe = 8,
        /// Send the requests that nodes send to each other.
        ClusterAction = 9,
        /// Read settings.
        DescribeConfigs = 10,
        /// Change settings.
        AlterConfigs = 11,
        /// Get a producer id for idempotent writes.
        IdempotentWrite = 12,
        /// Create delegation tokens for a user.
        CreateTokens = 13,
        /// List a user's delegation tokens.
        DescribeTokens = 14,
        /// Take part in a two-phase commit (KIP-939).
        TwoPhaseCommit = 15,
    }
}

codes! {
    /// A denial has priority.
    Permission {
        /// Forbids the operation, even if another ACL allows it.
        Deny = 2,
        /// Permits the operation, unless another ACL denies it.
        Allow = 3,
    }
}

/// One rule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Encode, Decode)]
#[cbor(map)]
pub struct Acl {
    /// The type of the resources that it applies to.
    #[n(0)]
    pub resource: ResourceType,
    /// How `name` is matched.
    #[n(1)]
    pub pattern: PatternType,
    /// A resource name, a prefix, or `*`.
    #[n(2)]
    pub name: String,
    /// `User:alice`, or `User:*`.
    #[n(3)]
    pub principal: String,
    /// The client's IP address, or `*`.
    #[n(4)]
    pub host: String,
    /// The operation that is allowed or denied.
    #[n(5)]
    pub operation: AclOperation,
    /// A rule that denies overrides any that allows.
    #[n(6)]
    pub permission: Permission,
}

impl Acl {
    /// As a name or a host, it matches every one.
    pub const WILDCARD: &'static str = "*";
    /// The principal that matches all users.
    pub const EVERY_USER: &'static str = "User:*";
    /// The name of the only resource of type `Cluster`.
    pub const CLUSTER: &'static str = "kafka-cluster";

    /// True if its pattern matches this resource name.
    pub fn covers(&self, name: &str) -> bool {
        match self.pattern {
            PatternType::Literal => self.name == name || self.name == Acl::WILDCARD,
            PatternType::Prefixed => name.starts_with(&self.name),
        }
    }
}

/// `Allow User:alice to Read Topic prefix "orders" from 10.0.0.7`, on one line whatever the names contain.
impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Acl { resource, pattern, name, principal, host, operation, permission } = self;
        let prefix = if *pattern == PatternType::Prefixed { " prefix" } else { "" };
        write!(f, "{permission:?} {} to {operation:?} {resource:?}{prefix} {name:?}", principal.escape_debug())?;
        if host != Acl::WILDCARD {
            write!(f, " from {}", host.escape_debug())?;
        }
        Ok(())
    }
}

/// Selects ACLs to describe or delete. A field that is `None` matches every ACL.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclFilter {
    /// Only ACLs for this resource type.
    pub resource: Option<ResourceType>,
    /// How `name` is matched.
    pub pattern: PatternFilter,
    /// The resource name.
    pub name: Option<String>,
    /// Only ACLs with exactly this principal, such as `User:alice`.
    pub principal: Option<String>,
    /// Only ACLs with exactly this host.
    pub host: Option<String>,
    /// Only ACLs with exactly this operation.
    pub operation: Option<AclOperation>,
    /// Only ACLs that allow, or only those that deny.
    pub permission: Option<Permission>,
}

/// How an [`AclFilter`] matches resource names (KIP-290).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PatternFilter {
    /// ACLs of either pattern type that have exactly the filter's name.
    #[default]
    Any,
    /// ACLs that apply to a resource with the filter's name.
    Match,
    /// ACLs of this pattern type that have exactly the filter's name.
    Only(PatternType),
}

impl PatternFilter {
    /// Its code on the wire.
    pub fn code(self) -> i8 {
        match self {
            PatternFilter::Any => AclFilter::ANY,
            PatternFilter::Match => 2,
            PatternFilter::Only(pattern) => pattern.code(),
        }
    }

    /// Decodes a wire code. `None` if it is unknown.
    pub fn from_code(code: i8) -> Option<PatternFilter> {
        let special = [PatternFilter::Any, PatternFilter::Match].into_iter().find(|known| known.code() == code);
        special.or_else(|| PatternType::from_code(code).map(PatternFilter::Only))
    }
}

impl AclFilter {
    /// The wire code of a field that matches every ACL.
    pub const ANY: i8 = 1;

    /// True if the filter selects `acl`.
    pub fn matches(&self, acl: &Acl) -> bool {
        let has_name = self.name.as_ref().is_none_or(|name| *name == acl.name);
        let has_pattern = match self.pattern {
            PatternFilter::Any => has_name,
            PatternFilter::Match => self.name.as_ref().is_none_or(|name| acl.covers(name)),
            PatternFilter::Only(pattern) => has_name && pattern == acl.pattern,
        };
        has_pattern
            && self.resource.is_none_or(|resource| resource == acl.resource)
            && self.principal.as_ref().is_none_or(|principal| *principal == acl.principal)
            && self.host.as_ref().is_none_or(|host| *host == acl.host)
            && self.operation.is_none_or(|operation| operation == acl.operation)
            && self.permission.is_none_or(|permission| permission == acl.permission)
    }
}

/// The filter that matches only this ACL.
impl From<Acl> for AclFilter {
    fn from(Acl { resource, pattern, name, principal, host, operation, permission }: Acl) -> AclFilter {
        AclFilter {
            resource: Some(resource),
            pattern: PatternFilter::Only(pattern),
            name: Some(name),
            principal: Some(principal),
            host: Some(host),
            operation: Some(operation),
            permission: Some(permission),
        }
    }
}
