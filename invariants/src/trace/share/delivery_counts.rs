//! Delivery counts never fall or pass the limit.
//!
//! Each delivery counts one more than the stored state. A delivery in progress is not stored, so the next leader may
//! repeat its count.

use model::sorted::SortedMap;
use model::{LeaderEpoch, Offset, ShareEvent, ShareProgress, ShareStep};
use rangemap::RangeMap;

use super::{Leader, Rule, first_common};

#[derive(Clone, Default)]
pub(crate) struct DeliveryCounts(SortedMap<LeaderEpoch, Counts>);

#[derive(Clone, Default)]
struct Counts {
    limit: i16,
    /// How often the leader has loaded the state in this epoch.
    loads: u32,
    stored: RangeMap<Offset, i16>,
    /// The last count of each record, and the value of `loads` at that time.
    delivered: RangeMap<Offset, (i16, u32)>,
}

impl Rule for DeliveryCounts {
    const NAME: &'static str = "delivery counts never fall or pass the limit";

    fn observe(&mut self, event: &ShareEvent, _: &Leader<'_>) -> Result<bool, String> {
        let own = self.0.entry(event.leader_epoch).or_default();
        match &event.step {
            ShareStep::Loaded { progress, delivery_limit } => {
                (own.limit, own.loads, own.stored) = (*delivery_limit, own.loads + 1, counts(progress));
            }
            ShareStep::Stored { progress } => own.stored = counts(progress),
            &ShareStep::Acquired { ref offsets, delivery_count: count, .. } => {
                let wrong =
                    |offset, why| Err(format!("delivers offset {offset} with delivery count {count}, but {why}"));
                if own.limit < count {
                    return wrong(offsets.start, format!("the limit is {}", own.limit));
                }
                let stored =
                    own.stored.overlapping(offsets).map(|(range, &count)| (first_common(range, offsets), count));
                let mut stored = stored.chain(own.stored.gaps(offsets).map(|gap| (gap.start, 0)));
                if let Some((offset, stored)) = stored.find(|(_, stored)| stored + 1 != count) {
                    return wrong(offset, format!("{stored} deliveries are stored"));
                }
                let loads = own.loads;
                for (&epoch, earlier) in self.0.range(..=event.leader_epoch) {
                    let least =
                        |&(last, load): &(i16, u32)| last + i16::from((epoch, load) == (event.leader_epoch, loads));
                    if let Some((range, (last, _))) =
                        earlier.delivered.overlapping(offsets).find(|(_, one)| count < least(one))
                    {
                        return wrong(first_common(range, offsets), format!("its count was already {last}"));
                    }
                }
                self.0.entry(event.leader_epoch).or_default().delivered.insert(offsets.clone(), (count, loads));
                return Ok(true);
            }
            _ => {}
        }
        Ok(false)
    }
}

fn counts(progress: &ShareProgress) -> RangeMap<Offset, i16> {
    progress.batches.iter().map(|batch| (batch.offsets.clone(), batch.delivery_count)).collect()
}
