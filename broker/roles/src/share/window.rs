//! The in-flight records of a share-partition: every offset from its start offset to the last one that was delivered.
//!
//! They are kept as ranges, because compaction can leave billions of offsets between two records.

use std::ops::Range;

use model::sorted::SortedMap;
use model::{DeliveryState, Offset, Time};

use super::Version;
use crate::group::Name;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// It can be acquired once this version of the state is stored.
    Available {
        after: Version,
    },
    Acquired {
        member: Name,
        until: Time,
    },
    Finished(DeliveryState),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct InFlight {
    pub(super) state: State,
    /// Includes a delivery that is in progress.
    pub(super) delivery_count: i16,
    /// The number of records in its first delivery.
    pub(super) first_delivery_size: i64,
}

impl InFlight {
    pub(super) const NEW: InFlight =
        InFlight { state: State::Available { after: Version(0) }, delivery_count: 0, first_delivery_size: 0 };

    pub(super) fn finish(&mut self, state: DeliveryState) {
        (self.state, self.first_delivery_size) = (State::Finished(state), 0);
    }
}

#[derive(Debug)]
pub(super) struct Window {
    start: Offset,
    /// By end offset. Each range starts where the previous one ends.
    ranges: SortedMap<Offset, InFlight>,
}

impl Window {
    pub(super) fn new(start: Offset) -> Window {
        Window { start, ranges: SortedMap::new() }
    }

    pub(super) fn offsets(&self) -> Range<Offset> {
        self.start..self.ranges.last_key_value().map_or(self.start, |(end, _)| *end)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Range<Offset>, &InFlight)> {
        self.within(self.offsets())
    }

    /// The ranges that overlap `offsets`, cut to them.
    pub(super) fn within(&self, offsets: Range<Offset>) -> impl Iterator<Item = (Range<Offset>, &InFlight)> {
        let first = offsets.start.max(self.start);
        let ranges = self.ranges.range(first..).skip_while(move |(end, _)| **end == first);
        ranges.scan(first, move |next, (&end, record)| {
            let start = std::mem::replace(next, end);
            (start < offsets.end).then(|| (start..end.min(offsets.end), record))
        })
    }

    /// Changes those of `offsets` that are not below the start offset. The window grows to include them.
    pub(super) fn update(&mut self, offsets: Range<Offset>, change: impl FnMut(&mut InFlight)) {
        let Range { start, end } = offsets.start.max(self.start)..offsets.end;
        if end <= start {
            return;
        }
        for bound in [end, start].into_iter().filter(|bound| self.start < *bound) {
            let record = self.ranges.range(bound..).next().map_or(InFlight::NEW, |(_, record)| record.clone());
            self.ranges.insert(bound, record);
        }
        self.ranges.range_mut(start.plus(1)..=end).map(|(_, record)| record).for_each(change);
        let pairs = self.ranges.range(start..=end).zip(self.ranges.range(start..).skip(1));
        let joined: Vec<Offset> = pairs.filter(|(one, next)| one.1 == next.1).map(|(one, _)| *one.0).collect();
        joined.iter().for_each(|end| _ = self.ranges.remove(end));
    }

    /// Moves the start offset over the leading ranges that are done.
    pub(super) fn advance(&mut self, is_done: impl Fn(&State) -> bool) {
        while let Some(first) = self.ranges.first_entry().filter(|first| is_done(&first.get().state)) {
            self.start = first.remove_entry().0;
        }
    }
}
