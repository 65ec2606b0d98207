//! Invariants of share groups. Each is a [`Rule`] about one share-partition in one state epoch, since a reset makes all
//! records new.
//!
//! An allowed loss of records or share state excuses a rule that fails before the group has passed the records of that
//! time. The group must still catch up.

mod confirmed_is_final;
mod delivery_counts;
mod every_record_is_finished;
mod one_holder;
mod only_committed;
mod writes_are_bounded;

use std::ops::Range;

pub(super) use confirmed_is_final::ConfirmedIsFinal;
pub(super) use delivery_counts::DeliveryCounts;
pub(super) use every_record_is_finished::EveryRecordIsFinished;
use evidence::{Entry, What};
use model::sorted::SortedMap;
use model::{Event, LeaderEpoch, Offset, PartitionId, ShareEvent, ShareProgress, ShareStep, Time};
pub(super) use one_holder::OneHolder;
pub(super) use only_committed::OnlyCommitted;
use rangemap::RangeSet;
pub(super) use writes_are_bounded::WritesAreBounded;

use super::{Invariant, NodeId, World};

const STATE_TOPIC: &str = "__share_group_state";

pub(super) trait Rule: Clone + Default + Send + 'static {
    const NAME: &'static str;
    /// False if it judges each event alone. A loss then excuses only the leaders before it.
    const REMEMBERS: bool = true;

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
    rules: SortedMap<(PartitionId, i32, String), Checked<R>>,
    judged: u64,
}

#[derive(Clone, Default)]
struct Checked<R> {
    rule: R,
    /// The last start offset of each leader.
    starts: SortedMap<LeaderEpoch, Option<Offset>>,
    first_event: Option<Time>,
}

impl<R: Rule> Checked<R> {
    fn observe(&mut self, event: &ShareEvent, leader: &Leader<'_>) -> Result<bool, String> {
        let start = match &event.step {
            ShareStep::Loaded { progress, .. } | ShareStep::Stored { progress } => {
                let previous = self.starts.range(..=event.leader_epoch).next_back().and_then(|(_, start)| *start);
                self.starts.insert(event.leader_epoch, progress.start);
                previous.min(progress.start)
            }
            _ => self.starts.get(&event.leader_epoch).copied().flatten(),
        };
        let began = *self.first_event.get_or_insert(leader.world.now);
        self.rule.observe(event, leader).or_else(|why| {
            let is_excused = R::REMEMBERS && leader.is_affected_by_loss(start.unwrap_or_default(), began)
                || leader.world.excuses_epoch(event.leader_epoch, leader.node, leader.partition);

            if is_excused { Ok(false) } else { Err(why) }
        })
    }
}

impl Leader<'_> {
    /// True if records from `start` on, or their share state, may be part of an allowed loss since the group began.
    fn is_affected_by_loss(&self, start: Offset, began: Time) -> bool {
        let Leader { world, partition, node } = *self;
        let since = world
            .partition(partition)
            .and_then(|state| state.committed_at(start.plus(-1)))
            .filter(|_| Offset::ZERO < start);
        let mut states = world.partitions().filter(|id| world.words(*id).starts_with(STATE_TOPIC));
        world.excuses_loss(node, partition, |loss| start <= loss.offsets.end && began <= loss.until)
            || states.any(|id| world.excuses_loss(node, id, |loss| since.unwrap_or(began).max(began) <= loss.until))
    }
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
        match result {
            Ok(is_judged) => self.judged += u64::from(is_judged),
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
