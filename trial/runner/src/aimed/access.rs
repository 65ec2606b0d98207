//! The faults that concern a user of a served cluster.

use std::time::Duration;

use model::{Acl, QuotaEntity, QuotaKey};
use scenarios::{Range, SecurityAction, SecurityChange};

#[derive(Clone, Debug, PartialEq)]
pub enum AccessFault {
    Deny(Acl),
    Throttle(String, QuotaEntity, QuotaKey, f64),
    ChangePassword(String),
    ExpireLogins(String),
}

impl AccessFault {
    /// None if the words are another kind of fault.
    pub fn parse(words: &[&str]) -> Option<Result<AccessFault, String>> {
        let empty = SecurityChange::at(Range::exactly(Duration::ZERO));
        let (user, change) = match *words {
            ["change", "password", "of", user] => return Some(Ok(AccessFault::ChangePassword(user.into()))),
            ["expire", "logins" | "login", "of", user] => return Some(Ok(AccessFault::ExpireLogins(user.into()))),
            ["deny", user, ..] => (user, SecurityChange { deny: Some(words[1..].join(" ")), ..empty }),
            ["throttle", user, _, _] if !user.starts_with('{') => {
                (user, SecurityChange { quota: Some(words[1..].join(" ")), ..empty })
            }
            _ => return None,
        };
        match change.action() {
            Ok(SecurityAction::Add(acl)) => Some(Ok(AccessFault::Deny(acl))),
            Ok(SecurityAction::Quota(entity, key, rate)) => {
                Some(Ok(AccessFault::Throttle(user.into(), entity, key, rate?)))
            }
            Ok(_) => None,
            Err((_, why)) => Some(Err(why)),
        }
    }

    pub fn user(&self) -> &str {
        match self {
            AccessFault::Deny(acl) => acl.principal.strip_prefix("User:").unwrap_or_default(),
            AccessFault::Throttle(user, ..) | AccessFault::ChangePassword(user) | AccessFault::ExpireLogins(user) => {
                user
            }
        }
    }

    /// True if ending one of the two would also end the other.
    pub fn overlaps(&self, other: &AccessFault) -> bool {
        match (self, other) {
            (AccessFault::Throttle(user, _, key, _), AccessFault::Throttle(second, _, of, _)) => {
                (user, key) == (second, of)
            }
            _ => self == other,
        }
    }
}
