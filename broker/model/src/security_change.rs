//! A change of ACLs, users or quotas as the audit log and the trace show it, without any secret.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Acl, QuotaEntity, QuotaKey, Rate, ScramMechanism};

/// A change to ACLs, SCRAM credentials or quotas.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SecurityChange {
    /// An ACL was created.
    AclAdded(Acl),
    /// An ACL was deleted.
    AclRemoved(Acl),
    /// Without `iterations`, the credential was deleted.
    Credential { user: String, mechanism: ScramMechanism, iterations: Option<i32> },
    /// Without `rate`, the quota was removed.
    Quota { entity: QuotaEntity, key: QuotaKey, rate: Option<Rate> },
}

impl fmt::Display for SecurityChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SecurityChange::AclAdded(acl) => write!(f, "added the ACL: {acl}"),
            SecurityChange::AclRemoved(acl) => write!(f, "removed the ACL: {acl}"),
            SecurityChange::Credential { user, mechanism, iterations } => {
                let verb = if iterations.is_some() { "set" } else { "deleted" };
                write!(f, "{verb} the {} password of {user:?}", mechanism.name())
            }
            SecurityChange::Quota { entity, key, rate: Some(rate) } => {
                write!(f, "set {} of {entity} to {rate:?}", key.name())
            }
            SecurityChange::Quota { entity, key, rate: None } => write!(f, "removed {} of {entity}", key.name()),
        }
    }
}
