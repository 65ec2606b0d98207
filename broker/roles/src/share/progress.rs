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
