//! Turns the states that coordinators and metadata tasks publish into a list of changes, for `trial why`.

use evidence::{Entry, NodeName, What};
use invariants::StateChange;
use model::sorted::{SortedMap, SortedSet};
use model::{Event, PartitionId, StateFields, Time};

/// A new coordinator continues the state of its predecessor, so what it fails to load is a change too.
#[derive(Default)]
pub(super) struct StateLog {
    last_event: u64,
    coordinators: SortedMap<PartitionId, (Option<NodeName>, StateFields)>,
    images: SortedMap<NodeName, StateFields>,
    pub(super) changes: Vec<StateChange>,
}

impl StateLog {
    pub(super) fn observe(&mut self, entry: &Entry) {
        self.last_event = entry.index;
        if let What::Witnessed(Event::CoordinatorLoaded { partition, .. }) = entry.what {
            self.coordinators.entry(partition).or_default().0 = Some(entry.node.clone());
        }
    }

    pub(super) fn publish(&mut self, time: Time, node: &NodeName, partition: PartitionId, fields: StateFields) {
        let known = match self.coordinators.get_mut(&partition) {
            Some((current, _)) if current.as_ref() != Some(node) => return,
            Some((_, known)) => known,
            None => self.images.entry(node.clone()).or_default(),
        };
        let changed = known.keys().chain(fields.keys()).filter(|field| known.get(*field) != fields.get(*field));
        self.changes.extend(changed.collect::<SortedSet<_>>().into_iter().map(|field| StateChange {
            event: self.last_event,
            time,
            node: node.clone(),
            partition,
            field: field.clone(),
            from: known.get(field).cloned(),
            to: fields.get(field).cloned(),
        }));
        *known = fields;
    }
}
