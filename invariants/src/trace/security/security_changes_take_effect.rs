//! What the cluster confirms to an administrator is in the metadata log.
//!
//! Violated if no committed state between the request and its confirmation has the change.

use evidence::{Entry, Probe, Seen};
use model::SecurityChange;

use super::policy::History;
use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct SecurityChangesTakeEffect {
    history: History,
    judged: u64,
}

impl Invariant for SecurityChangesTakeEffect {
    fn name(&self) -> &'static str {
        "confirmed changes of ACLs, users and quotas are committed"
    }

    fn observe(&mut self, entry: &Entry, _: NodeId, _: &World) -> Result<(), String> {
        let Some(Probe { sent, seen: Seen::Confirmed(change), .. }) = self.history.observe(entry) else {
            return Ok(());
        };
        self.judged += 1;
        let is_committed = self.history.since(&None, *sent).any(|policy| match change {
            SecurityChange::AclAdded(acl) => policy.acls().contains(&acl),
            SecurityChange::AclRemoved(acl) => !policy.acls().contains(&acl),
            SecurityChange::Credential { user, mechanism, iterations } => {
                policy.password(user, *mechanism) == *iterations
            }
            SecurityChange::Quota { entity, key, rate } => policy.quota(entity, *key) == rate.map(f64::from),
        });
        if is_committed {
            Ok(())
        } else {
            Err(format!("the cluster confirmed that it has {change}, but the metadata says otherwise"))
        }
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
