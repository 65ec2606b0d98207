//! Share groups in reports: their events in words, and the state of each record over time.

use std::ops::Range;

use evidence::{Entry, What};
use model::sorted::{SortedMap, SortedSet};
use model::{AcknowledgeType, DeliveryState, Event, LeaderEpoch, Offset, PartitionId, ShareEvent, ShareStep, Time};
use serde::Serialize;

use crate::names::Names;

/// Changes of all share-partitions on a page; more would make it slow.
const CHANGES_MAX: usize = 100_000;
/// Beyond any offset, and exact in JavaScript.
const NO_END: Offset = Offset(1 << 53);

/// One share-partition.
#[derive(Serialize)]
pub(crate) struct Queue {
    name: String,
    /// Microseconds, first offset, end offset, new state, delivery count (-1: unchanged), member.
    changes: Vec<(u64, Offset, Offset, &'static str, i16, String)>,
}

fn events(entries: &[Entry]) -> impl Iterator<Item = (&Entry, PartitionId, &ShareEvent)> {
    entries.iter().filter_map(|entry| match &entry.what {
        What::Witnessed(Event::Share { partition, share }) => Some((entry, *partition, &**share)),
        _ => None,
    })
}

/// When workers acquired records, and how many.
pub(crate) fn deliveries(entries: &[Entry]) -> impl Iterator<Item = (Time, u64)> {
    events(entries).filter_map(|(entry, _, event)| match &event.step {
        ShareStep::Acquired { offsets, .. } => Some((entry.time, offsets.end.0.abs_diff(offsets.start.0))),
        _ => None,
    })
}

/// The number of records that a share group has delivered with a delivery count above one.
pub fn redelivered(entries: &[Entry]) -> u64 {
    let mut records = SortedSet::new();
    for (_, partition, event) in events(entries) {
        if let ShareStep::Acquired { offsets, delivery_count: 2.., .. } = &event.step {
            records.extend((offsets.start.0..offsets.end.0).map(|offset| (partition, &event.group, offset)));
        }
    }
    records.len() as u64
}

/// Each share-partition as its newest leader has it.
pub(crate) fn queues(entries: &[Entry], names: &Names, omitted: &mut Vec<String>) -> Vec<Queue> {
    let (mut queues, mut total) = (SortedMap::new(), 0);
    for (entry, partition, event) in events(entries) {
        let name = || format!("{} in {}", event.group, names.partition(partition));
        let new = || ((0, LeaderEpoch::NONE), Queue { name: name(), changes: Vec::new() });
        let (newest, queue) = queues.entry((&event.group, partition)).or_insert_with(new);
        if (event.state_epoch, event.leader_epoch) < *newest {
            continue;
        }
        *newest = (event.state_epoch, event.leader_epoch);
        changes(&event.step, |offsets, state, count, member| {
            total += 1;
            queue.changes.push((entry.time.0 / 1_000, offsets.start, offsets.end, state, count, short(member).into()));
        });
        if CHANGES_MAX < total {
            omitted.push(format!("The records of share groups are shown up to event {}.", entry.index));
            break;
        }
    }
    queues.into_values().map(|(_, queue)| queue).collect()
}

/// The page applies `archived` only to unfinished records. `start` does the same, and moves the start offset.
fn changes(step: &ShareStep, mut change: impl FnMut(&Range<Offset>, &'static str, i16, &str)) {
    match step {
        ShareStep::Loaded { progress, .. } | ShareStep::Stored { progress } => {
            let (start, is_load) = (progress.start.unwrap_or(Offset::ZERO), matches!(step, ShareStep::Loaded { .. }));
            change(&(Offset::ZERO..start), "start", -1, "");
            if is_load {
                change(&(start..NO_END), "available", 0, "");
            }
            for batch in &progress.batches {
                match batch.state {
                    DeliveryState::Archived => change(&batch.offsets, "archived", batch.delivery_count, ""),
                    DeliveryState::Acknowledged if is_load => {
                        change(&batch.offsets, "accepted", batch.delivery_count, "")
                    }
                    DeliveryState::Available if is_load => {
                        change(&batch.offsets, "available", batch.delivery_count, "")
                    }
                    DeliveryState::Acknowledged | DeliveryState::Available => {}
                }
            }
        }
        ShareStep::Acquired { member, offsets, delivery_count, .. } => change(offsets, "held", *delivery_count, member),
        ShareStep::Acknowledged { member, offsets, kind, .. } => match kind {
            AcknowledgeType::Accept => change(offsets, "accepted", -1, member),
            AcknowledgeType::Reject => change(offsets, "rejected", -1, member),
            AcknowledgeType::Gap => change(offsets, "archived", -1, ""),
            AcknowledgeType::Release => change(offsets, "available", -1, ""),
            AcknowledgeType::Renew => {}
        },
        ShareStep::LockExpired { offsets } | ShareStep::SessionClosed { offsets, .. } => {
            change(offsets, "available", -1, "")
        }
        ShareStep::Confirmed { .. } => {}
    }
}

pub(crate) fn describe(ShareEvent { group, step, .. }: &ShareEvent) -> String {
    let range = |offsets: &Range<Offset>| format!("{}..{}", offsets.start, offsets.end);
    let noun = |kind: &AcknowledgeType| format!("{kind:?}").to_lowercase();
    let what = match step {
        ShareStep::Loaded { progress, .. } => format!("loads {progress}"),
        ShareStep::Stored { progress } => {
            format!(
                "has stored start offset {} and {} finished records above it",
                progress.start.unwrap_or(Offset::ZERO),
                progress.finished_count()
            )
        }
        ShareStep::Acquired { member, offsets, delivery_count, .. } => {
            format!("delivers {} to member {}, with delivery count {delivery_count}", range(offsets), short(member))
        }
        ShareStep::Acknowledged { member, offsets, kind, .. } => {
            format!("applies \"{}\" from member {} to {}", noun(kind), short(member), range(offsets))
        }
        ShareStep::Confirmed { offsets, kind } => format!("confirms \"{}\" for {}", noun(kind), range(offsets)),
        ShareStep::LockExpired { offsets } => format!("ends the expired lock of {}", range(offsets)),
        ShareStep::SessionClosed { member, offsets } => {
            format!("releases {}, because the session of member {} has ended", range(offsets), short(member))
        }
    };
    format!("{what} (share group {group})")
}

/// Member ids are random, so their beginning tells them apart.
fn short(member: &str) -> &str {
    &member[..member.floor_char_boundary(6)]
}
