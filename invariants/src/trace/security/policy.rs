//! The committed changes of ACLs, users and quotas, and how many of them each node has applied at each time.

use evidence::{Entry, NodeName, Probe, What};
use model::sorted::SortedMap;
use model::{Acl, Event, Offset, QuotaEntity, QuotaKey, ScramMechanism, SecurityChange, Time};

#[derive(Clone, Default)]
pub(super) struct History {
    changes: Vec<SecurityChange>,
    offsets: Vec<Offset>,
    /// By node, and under `None` for the node that is furthest. It never falls: a node that restarts must not go back
    /// to what it had replaced.
    applied: SortedMap<Option<NodeName>, Vec<(Time, usize)>>,
}

/// A prefix of the changes.
#[derive(Clone, Copy)]
pub(super) struct Policy<'a>(&'a [SecurityChange]);

impl History {
    /// Returns the entry's probe, if it is one.
    pub(super) fn observe<'a>(&mut self, entry: &'a Entry) -> Option<&'a Probe> {
        match &entry.what {
            What::Probed(probe) => return Some(probe),
            What::Witnessed(Event::SecurityChanged { offset, change }) if self.offsets.last() < Some(offset) => {
                self.offsets.push(*offset);
                self.changes.push((**change).clone());
            }
            What::Witnessed(Event::MetadataApplied { end, .. }) if !self.offsets.is_empty() => {
                let count = self.offsets.partition_point(|offset| offset < end);
                for node in [None, Some(entry.node.clone())] {
                    let applied = self.applied.entry(node).or_default();
                    if applied.last().is_none_or(|(_, before)| *before < count) {
                        applied.push((entry.time, count));
                    }
                }
            }
            // What was committed while it was down counts from its first response on.
            What::NodeStarted => {
                let furthest = self.applied.get(&None).and_then(|applied| applied.last()).map(|(_, count)| *count);
                self.applied
                    .entry(Some(entry.node.clone()))
                    .or_default()
                    .extend(furthest.map(|count| (entry.time, count)));
            }
            _ => {}
        }
        None
    }

    /// Each policy that `node` has had from `since` until now.
    pub(super) fn since(&self, node: &Option<NodeName>, since: Time) -> impl Iterator<Item = Policy<'_>> + Clone {
        let applied = self.applied.get(node).map_or(&[][..], Vec::as_slice);
        let count = |applied: &[(Time, usize)]| applied.last().map_or(0, |(_, count)| *count);
        let first = count(&applied[..applied.partition_point(|(at, _)| *at < since)]);
        (first..=count(applied)).map(|count| Policy(&self.changes[..count]))
    }
}

impl<'a> Policy<'a> {
    pub(super) fn acls(self) -> Vec<&'a Acl> {
        let mut acls = Vec::new();
        for change in self.0 {
            match change {
                SecurityChange::AclAdded(acl) => acls.push(acl),
                SecurityChange::AclRemoved(acl) => acls.retain(|known| *known != acl),
                SecurityChange::Credential { .. } | SecurityChange::Quota { .. } => {}
            }
        }
        acls
    }

    /// The iterations of a user's password, which distinguish that user's passwords.
    pub(super) fn password(self, name: &str, of: ScramMechanism) -> Option<i32> {
        self.0.iter().rev().find_map(|change| match change {
            SecurityChange::Credential { user, mechanism, iterations } if user == name && *mechanism == of => {
                Some(*iterations)
            }
            _ => None,
        })?
    }

    pub(super) fn quota(self, of: &QuotaEntity, wanted: QuotaKey) -> Option<f64> {
        self.0.iter().rev().find_map(|change| match change {
            SecurityChange::Quota { entity, key, rate } if entity == of && *key == wanted => Some(rate.map(f64::from)),
            _ => None,
        })?
    }
}
