//! A secured cluster: how its nodes log in, the guests who try what they may do, and changes of ACLs, users and quotas.

use std::collections::BTreeMap;

use model::{Acl, EntityName, PatternType, Permission, QuotaEntity, QuotaKey};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::words::Range;

/// Gives the cluster SASL and an authorizer. Producers, consumers and the operator stay super users on a listener of
/// their own.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Security {
    /// What nodes log in to each other with.
    #[serde(default)]
    pub mechanism: SaslMechanism,
    /// `connections.max.reauth.ms`. Default: sessions do not expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<crate::words::Span>,
    /// Users without ACLs, and their mechanisms. Each keeps logging in with right and wrong credentials, and sends
    /// requests of every API for the topics, and for groups and transactional ids of the same names.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub guests: BTreeMap<String, SaslMechanism>,
    /// An administrator makes these one after the other.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<SecurityChange>,
}

/// A value of `sasl.mechanism`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum SaslMechanism {
    /// A user name and a password in clear text.
    #[default]
    #[serde(rename = "PLAIN")]
    Plain,
    /// SCRAM with SHA-256.
    #[serde(rename = "SCRAM-SHA-256")]
    ScramSha256,
    /// SCRAM with SHA-512.
    #[serde(rename = "SCRAM-SHA-512")]
    ScramSha512,
    /// An OAuth 2 bearer token (KIP-255).
    #[serde(rename = "OAUTHBEARER")]
    OAuthBearer,
}

impl SaslMechanism {
    /// True for SCRAM with either hash function.
    pub fn is_scram(self) -> bool {
        matches!(self, SaslMechanism::ScramSha256 | SaslMechanism::ScramSha512)
    }
}

/// Has `at` and exactly one other key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SecurityChange {
    /// Time from the start of the run.
    pub at: Range,
    /// Adds an ACL: "alice Read Topic orders". The user may be `*`, and a name that ends with `*` is a prefix.
    /// "from 10.1.0.0/16" may follow; guests connect from 10.1.2.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allow: Option<String>,
    /// Adds an ACL that denies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deny: Option<String>,
    /// Deletes the ACLs that `allow` and `deny` add with this text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revoke: Option<String>,
    /// Gives a guest with SCRAM a new password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub new_password: Option<String>,
    /// Deletes the password of such a guest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delete_user: Option<String>,
    /// Sets a user's quota, "alice producer_byte_rate 2000", or without the number removes it. Producers and consumers
    /// are the user ANONYMOUS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota: Option<String>,
}

/// What a [`SecurityChange`] says.
#[derive(Clone, Debug, PartialEq)]
pub enum SecurityAction {
    /// `allow` or `deny`: creates this ACL.
    Add(Acl),
    /// `revoke`: deletes both the ACL that allows and the one that denies.
    Revoke([Acl; 2]),
    /// `new_password`: gives this user a new SCRAM password.
    NewPassword(String),
    /// `delete_user`: deletes this user's SCRAM password.
    DeleteUser(String),
    /// `quota`: sets a quota, or removes it with `None`.
    Quota(QuotaEntity, QuotaKey, Option<f64>),
}

impl SecurityChange {
    /// A change that does nothing yet.
    pub fn at(at: Range) -> SecurityChange {
        SecurityChange { at, allow: None, deny: None, revoke: None, new_password: None, delete_user: None, quota: None }
    }

    /// # Errors
    /// The key that is wrong, and why.
    pub fn action(&self) -> Result<SecurityAction, (&'static str, String)> {
        type Parse = fn(&str) -> Result<SecurityAction, String>;
        let keys: [(_, _, Parse); 6] = [
            ("allow", &self.allow, |text| acl(text, Permission::Allow).map(SecurityAction::Add)),
            ("deny", &self.deny, |text| acl(text, Permission::Deny).map(SecurityAction::Add)),
            ("revoke", &self.revoke, |text| {
                Ok(SecurityAction::Revoke([acl(text, Permission::Allow)?, acl(text, Permission::Deny)?]))
            }),
            ("new_password", &self.new_password, |user| Ok(SecurityAction::NewPassword(user.into()))),
            ("delete_user", &self.delete_user, |user| Ok(SecurityAction::DeleteUser(user.into()))),
            ("quota", &self.quota, quota),
        ];
        let mut given = keys.into_iter().filter_map(|(key, text, parse)| Some((key, parse(text.as_ref()?))));
        match (given.next(), given.next()) {
            (Some((key, action)), None) => action.map_err(|why| (key, why)),
            (_, Some((key, _))) => Err((key, "a change does only one thing".into())),
            (None, None) => Err(("at", "the change does nothing".into())),
        }
    }
}

fn acl(text: &str, permission: Permission) -> Result<Acl, String> {
    let (user, operation, resource, name, host) = match text.split_whitespace().collect::<Vec<_>>()[..] {
        [user, operation, resource, name] => (user, operation, resource, name, Acl::WILDCARD),
        [user, operation, resource, name, "from", host] => (user, operation, resource, name, host),
        _ => return Err("an ACL has four words: user, operation, resource type and name".into()),
    };
    let (network, length) = host.split_once('/').unwrap_or((host, "32"));
    let is_subnet = network.parse::<std::net::Ipv4Addr>().is_ok() && (0..=32).any(|one| length == one.to_string());
    if host != Acl::WILDCARD && !is_subnet {
        return Err(format!("{host:?} is no IPv4 address or subnet: write one like 10.1.0.0/16"));
    }
    let prefix = name.strip_suffix('*').filter(|prefix| !prefix.is_empty());
    let acl = Acl {
        resource: resource.parse()?,
        pattern: if prefix.is_some() { PatternType::Prefixed } else { PatternType::Literal },
        name: prefix.unwrap_or(name).into(),
        principal: format!("User:{user}"),
        host: host.into(),
        operation: operation.parse()?,
        permission,
    };
    let is_valid = acl.resource != model::ResourceType::Cluster || acl.name == Acl::CLUSTER;
    if is_valid { Ok(acl) } else { Err(format!("the name of the cluster is {}", Acl::CLUSTER)) }
}

fn quota(text: &str) -> Result<SecurityAction, String> {
    let (user, key, rate) = match text.split_whitespace().collect::<Vec<_>>()[..] {
        [user, key] => (user, key, None),
        [user, key, rate] => {
            let number =
                rate.parse::<std::num::NonZeroU32>().map_err(|_| format!("{rate:?} is not a positive whole number"))?;
            (user, key, Some(number.get().into()))
        }
        _ => return Err("a quota has a user, a key and a rate".into()),
    };
    let entity = QuotaEntity { user: Some(EntityName::Named(user.into())), ..QuotaEntity::default() };
    match key.parse()? {
        QuotaKey::ConnectionCreationRate => Err("simulated clients have no IP addresses".into()),
        key => Ok(SecurityAction::Quota(entity, key, rate)),
    }
}
