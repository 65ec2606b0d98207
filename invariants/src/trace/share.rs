//! Invariants of share groups. Each is a [`Rule`] about one share-partition in one state epoch, since a reset makes all
//! records new.
//!
//! An unclean election that loses records or share state excuses all of them, except that the group must catch up.

mod confirmed_is_final;
mod delivery_counts;
mod every_record_is_finished;
mod one_holder;
mod only_committed;
mod writes_are_bounded;

use std::collections::BTreeMap;
use std::ops::Range;

pub(super) use confirmed_is_final::ConfirmedIsFinal;
pub(super) use delivery_counts::DeliveryCounts;
pub(super) use every_record_is_finished::EveryRecordIsFinished;
use evidence::{Entry, What};
use model::{Event, Offset, PartitionId, ShareEvent, ShareProgress};
pub(super) use one_holder::OneHolder;
pub(super) use only_committed::OnlyCommitted;
use rangemap::RangeSet;
pub(super) use writes_are_bounded::WritesAreBounded;

use super::{Invariant, NodeId, World};

const STATE_TOPIC: &str = "__share_group_state";

pub(super) trait Rule: Clone + Default + Send + 'static {
    const NAME: &'static str;

    /// Returns whether there was anything to judge. An error is a sentence about the leader, without its subject.
    fn observe(&mut self, event: &ShareEvent, leader: &Leader<'_>) -> Result<bool, String>;

    /// Judges the lag that remains after healing.
    fn check_lag(_lag: Option<i64>) -> Result<bool, String> {
        Ok(false)
    }
}

/// The broker that reports an event.
pub(super) struct Leader<'a> {
    world: &'a World,
    partition: PartitionId,
    node: NodeId,
}

#[derive(Clone, Default)]
pub(super) struct PerSharePartition<R> {
    rules: BTreeMap<(PartitionId, i32, String), R>,
    judged: u64,
}

impl<R: Rule> Invariant for PerSharePartition<R> {
    fn name(&self) -> &'static str {
        R::NAME
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, world: &World) -> Result<(), String> {
        let (&partition, group, result) = match &entry.what {
            What::Witnessed(Event::Share { partition, share }) => {
                let rule = self.rules.entry((*partition, share.state_epoch, share.group.clone())).or_default();
                let result = rule.observe(share, &Leader { world, partition: *partition, node });
                (partition, &share.group, result.map_err(|why| format!("{} {why}", world.name(node))))
            }
            What::Witnessed(Event::ShareLagMeasured { partition, group, lag }) => {
                (partition, group, R::check_lag(*lag))
            }
            _ => return Ok(()),
        };
        let is_lag = matches!(entry.what, What::Witnessed(Event::ShareLagMeasured { .. }));
        let has_lost_state = |id| world.words(id).starts_with(STATE_TOPIC) && world.excuses_loss(node, id);
        match result {
            Ok(is_judged) => self.judged += u64::from(is_judged),
            Err(_) if !is_lag && (world.excuses_loss(node, partition) || world.partitions().any(has_lost_state)) => {}
            Err(why) => return Err(format!("{}, share group {group}: {why}", world.words(partition))),
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}

fn finished(progress: &ShareProgress) -> RangeSet<Offset> {
    let batches = progress.batches.iter().filter(|batch| batch.state.is_finished()).map(|batch| batch.offsets.clone());
    batches.chain(progress.start.map(|start| Offset::ZERO..start)).filter(|offsets| !offsets.is_empty()).collect()
}

/// The first offset that two overlapping ranges have in common.
fn first_common(left: &Range<Offset>, right: &Range<Offset>) -> Offset {
    left.start.max(right.start)
}
