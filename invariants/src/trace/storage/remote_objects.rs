//! The segments in the object store, by what the simulated store reports.

use std::ops::Range;

use model::remote::{RemoteEvent, RemoteObject, RemoteSegment};
use model::sorted::SortedMap;
use model::{Offset, PartitionId};

#[derive(Clone, Default)]
pub(super) struct RemoteObjects(SortedMap<PartitionId, Vec<RemoteSegment>>);

/// The partition and segment of a name such as `CLUSTER/TOPIC ID/0/….segment`.
pub(super) fn segment_of(name: &str) -> Option<(PartitionId, RemoteSegment)> {
    let (directory, name) = name.split_once('/')?.1.rsplit_once('/')?;
    match RemoteObject::parse(name)? {
        RemoteObject::Segment(segment) => Some((PartitionId::of_remote_name(directory)?, segment)),
        _ => None,
    }
}

impl RemoteObjects {
    pub(super) fn observe(&mut self, event: &RemoteEvent) {
        let (RemoteEvent::Stored { name } | RemoteEvent::Deleted { name }) = event else { return };
        let Some((partition, segment)) = segment_of(name) else { return };
        let segments = self.0.entry(partition).or_default();
        segments.retain(|one| *one != segment);
        if let RemoteEvent::Stored { .. } = event {
            segments.insert(segments.partition_point(|one| one.base <= segment.base), segment);
        }
    }

    /// By base offset.
    pub(super) fn of(&self, partition: PartitionId) -> &[RemoteSegment] {
        self.0.get(&partition).map_or(&[], Vec::as_slice)
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.0.keys().copied()
    }

    /// The first of `offsets` that no segment has which `counts`.
    pub(super) fn first_missing(
        &self,
        partition: PartitionId,
        offsets: Range<Offset>,
        counts: impl Fn(&RemoteSegment) -> bool,
    ) -> Option<Offset> {
        let counted = self.of(partition).iter().filter(|segment| counts(segment));
        let end = counted.fold(offsets.start, |end, one| if one.base <= end { end.max(one.end) } else { end });
        (end < offsets.end).then_some(end)
    }
}
