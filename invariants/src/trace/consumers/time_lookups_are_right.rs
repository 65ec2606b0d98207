//! A lookup by time returns the first record with that timestamp or a later one, in the local log or the object store.
//!
//! It is compared with the records that the same client has read. Violated if the response skips such a record that is
//! neither deleted nor compacted away; or if its own record is too early, deleted or not committed, or was read with
//! another timestamp. As in Kafka, a deposed leader may still respond. Also violated if all attempts of a lookup are
//! refused after the cluster has recovered.

use evidence::audit::{Audit, TimeLookup};
use evidence::{Annotation, Entry, Excuse, What};
use model::{Offset, PartitionId, Time};

use super::listed_offsets_are_true::{Bounds, Requests, is_excused};

use crate::trace::{Excusable, Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct TimeLookupsAreRight {
    requests: Requests,
    recovered_at: Option<Time>,
    judged: u64,
}

fn check(lookup: &TimeLookup, bounds: &Bounds, world: &World) -> Result<(), String> {
    let partition = bounds.partition;
    let exists = |offset: &Offset| {
        world.furthest_start(partition) <= *offset
            && world.partition(partition).is_some_and(|state| !state.gone.contains(offset))
    };
    let expected = lookup.first_read.filter(exists);
    let Ok(Some((offset, timestamp))) = lookup.found else {
        let missed = expected.filter(|first| *first < bounds.end_min);
        return missed.map_or(Ok(()), |first| Err(format!("no offset, but the record at {first} is late enough")));
    };
    let (start, high_watermark) = (bounds.start_min, world.high_watermark(partition));
    let why = if timestamp < lookup.time {
        "that is too early".to_owned()
    } else if let Some(read) = lookup.read_time.filter(|read| *read != timestamp) {
        format!("it has read timestamp {} there", read.0)
    } else if let Some(first) = expected.filter(|first| *first < offset) {
        format!("the record at {first} is late enough")
    } else if !(start..high_watermark).contains(&offset) {
        format!("the committed records are {start}..{high_watermark}")
    } else {
        return Ok(());
    };
    Err(format!("offset {offset} with timestamp {}, but {why}", timestamp.0))
}

/// A leader refuses lookups until its local log has followed a change of the remote one.
fn are_tiers_apart(partition: PartitionId, world: &World) -> bool {
    let mut leaders = world.replicas(partition).filter(|(_, replica)| replica.leading.is_some());
    world.remote_log(partition).is_some_and(|log| leaders.any(|(_, one)| !(log.start..=log.end).contains(&one.start)))
}

/// True if a fault has taken a record that the client had read, and that the lookup was compared with.
fn is_lost(lookup: &TimeLookup, partition: PartitionId, has_recovered: bool, world: &World) -> bool {
    let Some(state) = world.partition(partition) else { return false };
    let found = lookup.found.iter().flatten().map(|(offset, _)| *offset);
    found.chain(lookup.first_read).any(|offset| {
        let replaced = state.losses.elections().find(|one| one.offsets.contains(&offset) && !has_recovered);
        world.excuses_since(Excuse::DestroyedRecords, None, Some(partition), state.destroyed_at(offset))
            || replaced.is_some_and(|one| world.excuses_since(one.excuse, None, Some(partition), Some(one.at)))
    })
}

impl Invariant for TimeLookupsAreRight {
    fn name(&self) -> &'static str {
        "lookups by time find the first record"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match entry.what {
            What::QuietBegan { .. } => self.recovered_at = None,
            What::QuietEnded if before.faults.are_over() => self.recovered_at = Some(entry.time),
            _ => {}
        }
        let response = self.requests.observe(entry, node, before);
        let Some((bounds, Annotation::Audit(Audit::TimeLookedUp(lookup)))) = response else { return Ok(()) };
        let partition = bounds.partition;
        let has_recovered = self.recovered_at.is_some_and(|at| at <= before.started_at(node));
        let result = match &lookup.found {
            Ok(_) => check(&lookup, &bounds, before).unless(|| is_lost(&lookup, partition, has_recovered, before)),
            Err(_) if !has_recovered || are_tiers_apart(partition, before) => return Ok(()),
            Err(error) => Err(format!("{error}, although it has just read the partition")),
        };
        self.judged += 1;
        result.unless(|| is_excused(&bounds, node, has_recovered, before)).map_err(|why| {
            let (words, name) = (before.words(partition), before.name(node));
            format!("{words}: {name} looks up timestamp {} and gets {why}", lookup.time.0)
        })
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
