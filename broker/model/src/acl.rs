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
            pub const ALL: &'static [$name] = &[$($name::$variant),+];

            pub fn code(self) -> i8 {
                self as i8
            }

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
        Topic = 2,
        Group = 3,
        Cluster = 4,
        TransactionalId = 5,
        DelegationToken = 6,
        User = 7,
    }
}

codes! {
    /// How the name in an ACL matches resources.
    PatternType {
        /// That name, or every name if it is `*`.
        Literal = 3,
        Prefixed = 4,
    }
}

codes! {
    /// What a principal does with a resource.
    AclOperation {
        All = 2,
        Read = 3,
        Write = 4,
        Create = 5,
        Delete = 6,
        Alter = 7,
        Describe = 8,
        ClusterAction = 9,
        DescribeConfigs = 10,
        AlterConfigs = 11,
        IdempotentWrite = 12,
        CreateTokens = 13,
        DescribeTokens = 14,
        TwoPhaseCommit = 15,
    }
}

codes! {
    /// A denial has priority.
    Permission {
        Deny = 2,
        Allow = 3,
    }
}

/// One rule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Encode, Decode)]
#[cbor(map)]
pub struct Acl {
    #[n(0)]
    pub resource: ResourceType,
    #[n(1)]
    pub pattern: PatternType,
    #[n(2)]
    pub name: String,
    /// `User:alice`, or `User:*`.
    #[n(3)]
    pub principal: String,
    /// The client's IP address, or `*`.
    #[n(4)]
    pub host: String,
    #[n(5)]
    pub operation: AclOperation,
    #[n(6)]
    pub permission: Permission,
}

impl Acl {
    /// As a name or a host, it matches every one.
    pub const WILDCARD: &'static str = "*";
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
    pub resource: Option<ResourceType>,
    pub pattern: PatternFilter,
    pub name: Option<String>,
    pub principal: Option<String>,
    pub host: Option<String>,
    pub operation: Option<AclOperation>,
    pub permission: Option<Permission>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PatternFilter {
    /// ACLs of either pattern type that have exactly the filter's name.
    #[default]
    Any,
    /// ACLs that apply to a resource with the filter's name.
    Match,
    Only(PatternType),
}

impl PatternFilter {
    pub fn code(self) -> i8 {
        match self {
            PatternFilter::Any => AclFilter::ANY,
            PatternFilter::Match => 2,
            PatternFilter::Only(pattern) => pattern.code(),
        }
    }

    pub fn from_code(code: i8) -> Option<PatternFilter> {
        let special = [PatternFilter::Any, PatternFilter::Match].into_iter().find(|known| known.code() == code);
        special.or_else(|| PatternType::from_code(code).map(PatternFilter::Only))
    }
}

impl AclFilter {
    /// The wire code of a field that matches every ACL.
    pub const ANY: i8 = 1;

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
