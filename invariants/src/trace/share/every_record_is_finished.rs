//! A share group finishes every record: it has no lag after healing, and skips nothing on the way.
//!
//! An offset may be stored as finished only if a member accepted or rejected it, it reached the delivery limit, or it
//! has no record for the group. No record is delivered before the start offset is stored, or the next leader could
//! choose a later one.

use std::ops::Range;

use model::{Offset, ShareEvent, ShareProgress, ShareStep};
use rangemap::RangeSet;

use super::{Leader, Rule, finished};
use crate::trace::world::Visibility;

#[derive(Clone, Default)]
pub(crate) struct EveryRecordIsFinished {
    /// The offsets that may be stored as finished; `None` until there is a start offset.
    explained: Option<RangeSet<Offset>>,
    delivery_limit: i16,
}

impl Rule for EveryRecordIsFinished {
    const NAME: &'static str = "a share group finishes every record";

    fn observe(&mut self, event: &ShareEvent, leader: &Leader<'_>) -> Result<bool, String> {
        let (offsets, may_finish) = match &event.step {
            ShareStep::Loaded { progress, delivery_limit } => {
                self.delivery_limit = *delivery_limit;
                return self.check(progress, leader);
            }
            ShareStep::Stored { progress } => return self.check(progress, leader),
            ShareStep::Acquired { offsets, delivery_count, .. } => (offsets, self.delivery_limit <= *delivery_count),
            ShareStep::Acknowledged { offsets, kind, .. } => (offsets, kind.is_final()),
            _ => return Ok(false),
        };
        let explained = self
            .explained
            .as_mut()
            .ok_or_else(|| format!("delivers offset {} before a start offset is stored", offsets.start))?;
        explained.extend(may_finish.then(|| offsets.clone()));
        Ok(false)
    }

    fn check_lag(lag: Option<i64>) -> Result<bool, String> {
        match lag {
            Some(0) => Ok(true),
            Some(lag) => Err(format!("{lag} records are not finished, long after the faults ended")),
            None => Err("there is no start offset, long after the faults ended".into()),
        }
    }
}

impl EveryRecordIsFinished {
    fn check(&mut self, progress: &ShareProgress, leader: &Leader<'_>) -> Result<bool, String> {
        if progress.start.is_none() {
            return Ok(false);
        }
        let explained = self.explained.get_or_insert_with(|| finished(progress));
        let mut skipped = None;
        for offsets in finished(progress) {
            skipped = skipped.or_else(|| explained.gaps(&offsets).find_map(|gap| first_record(leader, gap)));
            explained.insert(offsets);
        }
        skipped.map_or(Ok(true), |offset| {
            Err(format!("takes offset {offset} for finished, but no member has accepted or rejected it"))
        })
    }
}

/// The first of these offsets that certainly has a record for any group.
fn first_record(&Leader { world, partition, node }: &Leader<'_>, offsets: Range<Offset>) -> Option<Offset> {
    // A compacted file is read before it is reported as swapped in.
    let replica =
        world.replica(partition, node).filter(|_| !world.replicas(partition).any(|(_, one)| one.is_compacting()))?;
    let first = Some(offsets.start.max(world.furthest_start(partition))).filter(|first| *first < offsets.end)?;
    let state = world.partition(partition)?;
    let batches = replica.log.overlapping(first, offsets.end);
    let mut visible = batches.filter(|batch| {
        matches!(replica.transactions.visibility(batch.base, replica.end), Some(Visibility::Visible | Visibility::Open))
            && !world.excuses_missing(node, partition, batch.base..batch.end)
    });
    let compacted = &state.gone;
    visible.find_map(|batch| Some(compacted.gaps(&(batch.base.max(first)..batch.end.min(offsets.end))).next()?.start))
}
