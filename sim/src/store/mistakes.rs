//! An operator's mistakes with the object store, which are corrected when they end.
//!
//! Fault model. One at a time. Before the first upload they have no effect, because whichever store the brokers see
//! then becomes the cluster's. A clone is modelled by what it does to the store; it has no brokers.

use bytes::Bytes;
use model::remote::RemoteObject;
use model::sorted::{SortedMap, SortedSet};

use super::StoreTrouble;
use crate::digest::NodeIndex;

pub(super) type Objects = SortedMap<String, Bytes>;

/// The directory in which running brokers leave their marks.
pub(super) const MARKS: &str = "/brokers/";
const MARK_OF_CLONE: &str = "ffffffffffffffffffffffffffffffff_200";

#[derive(Default)]
pub(super) struct Mistakes {
    current: Option<StoreTrouble>,
    /// What all nodes see instead of the store.
    shared: Objects,
    /// By node, in the order of their first requests.
    unshared: Vec<(NodeIndex, Objects)>,
    removed: Objects,
    added: Vec<String>,
    /// For each node, how often it has listed the clone's mark.
    sightings: SortedMap<NodeIndex, u64>,
}

pub(super) fn is_segment(name: &str) -> bool {
    name.ends_with(".segment")
}

impl Mistakes {
    pub(super) fn begin(&mut self, trouble: StoreTrouble, objects: &mut Objects) {
        if self.current.is_some() || !objects.keys().any(|name| is_segment(name)) {
            return;
        }
        match trouble {
            StoreTrouble::Unmounted | StoreTrouble::Unshared => {}
            StoreTrouble::Swapped => {
                self.shared =
                    objects.iter().map(|(name, bytes)| (name.replace("/id/", "/id/other-"), bytes.clone())).collect();
            }
            StoreTrouble::Emptied => self.removed = objects.extract_if(.., |name, _| is_segment(name)).collect(),
            StoreTrouble::Cloned => self.expire_first_segments(objects),
            _ => return,
        }
        self.current = Some(trouble);
    }

    fn expire_first_segments(&mut self, objects: &mut Objects) {
        let mut directories = SortedSet::new();
        for name in objects.keys().cloned().collect::<Vec<_>>() {
            if let Some((directory, object)) = name.rsplit_once('/')
                && let Some(RemoteObject::Segment(segment)) = RemoteObject::parse(object)
                && directories.insert(directory.to_owned())
            {
                let start = format!("{directory}/{}", RemoteObject::Start(segment.end));
                self.added.extend(objects.insert(start.clone(), Bytes::new()).is_none().then_some(start));
                self.removed.extend(objects.remove_entry(&name));
            }
        }
    }

    pub(super) fn end(&mut self, trouble: StoreTrouble, objects: &mut Objects) {
        if self.current == Some(trouble) {
            let Mistakes { removed, added, .. } = std::mem::take(self);
            objects.retain(|name, _| !added.contains(name));
            objects.extend(removed);
        }
    }

    /// What `node` sees instead of the store.
    pub(super) fn substitute(&mut self, node: NodeIndex) -> Option<&mut Objects> {
        match self.current? {
            StoreTrouble::Unmounted | StoreTrouble::Swapped => Some(&mut self.shared),
            StoreTrouble::Unshared => {
                if self.unshared.iter().all(|(known, _)| *known != node) {
                    self.unshared.push((node, Objects::new()));
                }
                self.unshared.iter_mut().step_by(2).find(|(known, _)| *known == node).map(|(_, objects)| objects)
            }
            _ => None,
        }
    }

    /// It has another size each time.
    pub(super) fn mark_of_clone(&mut self, node: NodeIndex) -> Option<(String, u64)> {
        (self.current == Some(StoreTrouble::Cloned))
            .then(|| (MARK_OF_CLONE.into(), *self.sightings.entry(node).and_modify(|count| *count += 1).or_default()))
    }

    pub(super) fn has_seen_clone(&self, node: NodeIndex) -> bool {
        self.sightings.contains_key(&node)
    }
}
