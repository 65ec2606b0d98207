//! A log starts a new segment when the active one has `segment.bytes`, and not much earlier.
//!
//! Retention and compaction work on whole segments, so they do nothing in a log that never rolls. Only a log that has
//! always led is checked: a follower appends many batches at once, and a truncation ends a segment early.

use std::time::Duration;

use evidence::{Entry, Excuse, Order, StoredBatch, StoredSegment, What};
use model::{LeaderEpoch, Offset, PartitionId, Time};

use crate::trace::{Invariant, NodeId, World};

/// This many consecutive segments must not fit into one.
const SMALL_SEGMENTS: usize = 4;

/// A smaller index may be full before its segment is.
const INDEX_BYTES_MIN: u64 = 1 << 20;

/// How long a simulated producer may go on sending a batch after it has dated it.
const DELIVERY_MAX: Duration = Duration::from_secs(15);

#[derive(Clone, Default)]
pub(crate) struct SegmentsRollWhenFull {
    judged: u64,
}

/// A setting that was never changed.
fn constant<'a>(world: &'a World, topic: &str, name: &str) -> Option<&'a str> {
    let changes = world.orders.in_force(|order| match order {
        Order::SetTopic { topic: of, settings } if of == topic => settings.get(name),
        _ => None,
    });
    world.orders.setting(topic, name).filter(|_| changes.is_empty())?.0.pop_first()
}

impl SegmentsRollWhenFull {
    fn flaw(&mut self, id: PartitionId, node: NodeId, batches: &[StoredBatch], world: &World) -> Option<String> {
        let kept = world.kept.iter().find(|kept| kept.node == node && kept.partition == Some(id))?;
        let (replica, topic) = (world.replica(id, node)?, &kept.name.0);
        if replica.leading != Some(LeaderEpoch(0)) || constant(world, topic, "cleanup.policy")? != "delete" {
            return None;
        }
        let number = |name| constant(world, topic, name)?.parse::<u64>().ok();
        let limit = number("segment.bytes")?;
        self.judged += 1;
        let ends = kept.segments.iter().skip(1).map(|next| next.base).chain([Offset(i64::MAX)]);
        for (StoredSegment { base, bytes, .. }, end) in kept.segments.iter().zip(ends) {
            if limit < *bytes && 1 < batches.iter().filter(|batch| (*base..end).contains(&batch.base)).count() {
                return Some(format!("has a segment of {bytes} bytes at offset {base}, but segment.bytes is {limit}"));
            }
        }
        let may_roll_early = number("segment.index.bytes")? < INDEX_BYTES_MIN
            || u128::from(number("segment.ms")?) < 2 * world.now.since(Time::ZERO).as_millis();
        let mut rows =
            kept.segments.windows(SMALL_SEGMENTS).filter(|row| !may_roll_early && replica.start <= row[0].base);
        // A failed write ends a segment too, and so does a batch that its producer's clock has dated far ahead.
        let is_excused = |base: Offset| {
            let since = world.partition(id).and_then(|state| state.committed_at(base)).unwrap_or_default();
            let dated = Time::ZERO + since.since(Time::ZERO + DELIVERY_MAX);
            let mut clocks = world.nodes().filter(|other| *other == node || world.broker(*other).is_none());
            world.excuses(Excuse::DiskFault, node, id) || clocks.any(|one| world.excuses_clock(one, id, dated))
        };
        let fits = |row: &[StoredSegment]| row.iter().map(|segment| segment.bytes).sum::<u64>() <= limit;
        let base = rows.find(|row| fits(row) && !is_excused(row[0].base))?[0].base;
        Some(format!("has {SMALL_SEGMENTS} segments from offset {base} on that would fit into one of {limit} bytes"))
    }
}

impl Invariant for SegmentsRollWhenFull {
    fn name(&self) -> &'static str {
        "segments roll when they are full"
    }

    fn needs_all_clients(&self) -> bool {
        true
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        if let What::LogStored { directory, batches, .. } = &entry.what
            && let Some(id) = before.partition_of(&format!("{directory}/"))
            && let Some(flaw) = self.flaw(id, node, batches, before)
        {
            return Err(format!("{}: {} {flaw}", before.words(id), before.name(node)));
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
