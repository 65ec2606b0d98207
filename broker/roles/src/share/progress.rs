//! Merges two states of a share-partition.
//!
//! A record only moves forward: its delivery count rises, and then it is finished. A merge takes the later state of
//! each offset, so writes can be repeated and arrive in any order.

use model::{DeliveryState, Offset, ShareProgress, StateBatch};

pub(super) fn merge(left: &ShareProgress, right: &ShareProgress) -> ShareProgress {
    let Some(start) = left.start.max(right.start) else { return ShareProgress::default() };
    let batches = left.batches.iter().chain(&right.batches);
    let mut bounds: Vec<Offset> =
        batches.flat_map(|batch| [batch.offsets.start.max(start), batch.offsets.end.max(start)]).collect();
    bounds.sort();
    bounds.dedup();
    let mut merged = ShareProgress { start: Some(start), batches: Vec::new() };
    for pair in bounds.windows(2) {
        if let Some((state, delivery_count)) = state_at(left, pair[0]).max(state_at(right, pair[0])) {
            push(&mut merged, StateBatch { offsets: pair[0]..pair[1], state, delivery_count });
        }
    }
    merged
}

/// The part of `next` that `before` lacks. If `next` is the later state, merging the result into `before` gives it.
pub fn changes(before: &ShareProgress, next: &ShareProgress) -> ShareProgress {
    let is_known = |batch: &StateBatch| {
        let index = before.batches.partition_point(|known| known.offsets.end < batch.offsets.end);
        before.batches.get(index) == Some(batch)
    };
    ShareProgress {
        start: next.start,
        batches: next.batches.iter().filter(|batch| !is_known(batch)).cloned().collect(),
    }
}

/// Merges the result of [`changes`] in place. It visits only the neighbours of each change, which keeps a replay fast.
pub(super) fn apply(progress: &mut ShareProgress, changes: &ShareProgress) {
    progress.start = progress.start.max(changes.start);
    let ShareProgress { start: Some(start), batches } = progress else { return };
    batches.drain(..batches.partition_point(|batch| batch.offsets.end <= *start));
    if let Some(first) = batches.first_mut() {
        first.offsets.start = first.offsets.start.max(*start);
    }
    for change in &changes.batches {
        let from = batches.partition_point(|batch| batch.offsets.end < change.offsets.start);
        let to = from + batches[from..].partition_point(|batch| batch.offsets.start <= change.offsets.end);
        let part = |batches: &[StateBatch]| ShareProgress { start: Some(*start), batches: batches.to_vec() };
        let merged = merge(&part(&batches[from..to]), &part(std::slice::from_ref(change)));
        *start = merged.start.unwrap_or(*start);
        batches.splice(from..to, merged.batches);
    }
}

fn state_at(progress: &ShareProgress, offset: Offset) -> Option<(DeliveryState, i16)> {
    let batch = progress.batches.get(progress.batches.partition_point(|batch| batch.offsets.end <= offset))?;
    batch.offsets.contains(&offset).then_some((batch.state, batch.delivery_count))
}

/// Adds a batch above all others, in the shortest form.
pub(super) fn push(progress: &mut ShareProgress, batch: StateBatch) {
    let StateBatch { ref offsets, state, delivery_count } = batch;
    match progress.batches.last_mut() {
        _ if !state.is_finished() && delivery_count == 0 => {}
        None if state.is_finished() && progress.start == Some(offsets.start) => progress.start = Some(offsets.end),
        Some(last) if (last.offsets.end, last.state, last.delivery_count) == (offsets.start, state, delivery_count) => {
            last.offsets.end = offsets.end;
        }
        _ => progress.batches.push(batch),
    }
}

pub(super) fn is_well_formed(ShareProgress { start, batches }: &ShareProgress) -> bool {
    let follows = |end: Offset, StateBatch { offsets, delivery_count, .. }: &StateBatch| {
        (end <= offsets.start && !offsets.is_empty() && 0 <= *delivery_count).then_some(offsets.end)
    };
    start.is_some_and(|start| Offset::ZERO <= start && batches.iter().try_fold(start, follows).is_some())
}
