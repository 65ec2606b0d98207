//! The topics that members subscribe to. A pattern matches only topics that its member may describe.
//!
//! The log does not have a member's principal. It comes with each heartbeat.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use model::sorted::{SortedMap, SortedSet};
use model::{AclOperation, Planted, ResourceType, TopicId};

use super::{Consumers, Member, whole};
use crate::controller::{Action, Authorizer, Image};
use crate::group::{Name, Refusal};

pub(super) type Wanted = SortedMap<Name, SortedSet<TopicId>>;

/// A client to which ACLs apply.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Viewer {
    principal: Name,
    host: Name,
    allows_unprotected: bool,
}

impl Viewer {
    /// None for a super user.
    pub fn new(authorizer: Authorizer<'_>, principal: &str, host: &str) -> Option<Viewer> {
        let Authorizer { super_users, allows_unprotected, .. } = authorizer;
        let viewer = || Viewer { principal: principal.into(), host: host.into(), allows_unprotected };
        super_users.iter().all(|user| user != principal).then(viewer)
    }

    fn may_describe(&self, cluster: &Image, name: &str) -> bool {
        let (Viewer { principal, host, allows_unprotected }, acls) = (self, &cluster.security.acls);
        let authorizer =
            Authorizer { acls, super_users: &[], allows_unprotected: *allows_unprotected, planted: Planted::NONE };
        let action = Action { principal, host, operation: AclOperation::Describe, resource: ResourceType::Topic, name };
        authorizer.decide(action).is_allowed()
    }
}

/// The topics that a member's pattern can match.
#[derive(Debug, Default)]
pub(super) enum Visibility {
    #[default]
    All,
    Allowed(Box<Viewer>),
    /// This coordinator has had no heartbeat yet. The member keeps its topics, and gets no others.
    Unknown,
}

impl Consumers {
    pub(in crate::group) fn await_principals(&mut self) {
        self.members.values_mut().for_each(|member| member.visibility = Visibility::Unknown);
    }

    pub(super) fn set_viewer(&mut self, id: &Name, viewer: Option<Viewer>) {
        if let Some(member) = self.members.get_mut(id) {
            let viewer = viewer.filter(|_| member.said.pattern.is_some());
            member.visibility = viewer.map_or(Visibility::All, |viewer| Visibility::Allowed(Box::new(viewer)));
        }
    }

    /// The existing topics that each member subscribes to.
    pub(super) fn wanted(&self, cluster: &Image) -> Result<Wanted, Refusal> {
        let (mut by_pattern, mut by_viewer) = (SortedMap::<_, Vec<_>>::new(), SortedMap::<_, Vec<_>>::new());
        let mut wanted = Wanted::new();
        for (id, Member { said, target, visibility, .. }) in &self.members {
            let topics = wanted.entry(id.clone()).or_default();
            topics.extend(said.topics.iter().filter_map(|topic| cluster.topic_ids.get(&**topic)));
            let Some(pattern) = &said.pattern else { continue };
            if !by_pattern.contains_key(pattern) {
                let whole = whole(pattern)?;
                by_pattern.insert(pattern, cluster.topic_ids.iter().filter(|(name, _)| whole.is_match(name)).collect());
            }
            let matching = by_pattern[pattern].iter();
            match visibility {
                Visibility::All => topics.extend(matching.map(|(_, id)| **id)),
                Visibility::Unknown => topics.extend(matching.map(|(_, id)| **id).filter(|id| target.contains_key(id))),
                Visibility::Allowed(viewer) => {
                    let visible = matching.filter(|(name, _)| viewer.may_describe(cluster, name)).map(|(_, id)| **id);
                    topics.extend(by_viewer.entry((pattern, viewer)).or_insert_with(|| visible.collect()).iter());
                }
            }
        }
        Ok(wanted)
    }

    /// True if a pattern matches other topics than the target assignment was made for. The hash of the group's topics
    /// does not show that while another member still has them.
    pub(super) fn have_matches_changed(&mut self, wanted: &Wanted) -> bool {
        let mut has_changed = false;
        for (id, member) in self.members.iter_mut().filter(|(_, member)| member.said.pattern.is_some()) {
            if !matches!(member.visibility, Visibility::Unknown) {
                let (topics, hash) = (&wanted[id], hash(&wanted[id]));
                has_changed |= *member.matches_hash.get_or_insert(hash) != hash
                    || member.target.keys().any(|topic| !topics.contains(topic));
            }
        }
        has_changed
    }

    pub(super) fn note_matches(&mut self, wanted: &Wanted) {
        for (id, member) in &mut self.members {
            member.matches_hash = member.said.pattern.as_ref().map(|_| hash(&wanted[id]));
        }
    }
}

fn hash(topics: &SortedSet<TopicId>) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(topics)
}
