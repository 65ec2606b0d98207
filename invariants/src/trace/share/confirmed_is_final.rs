//! A confirmed accept or reject is final: it is stored, every later leader loads it, and the record is not redelivered.
//!
//! A deposed leader that does not know it yet may still deliver the record, as in Kafka. It can confirm nothing.

use model::sorted::SortedMap;
use model::{LeaderEpoch, Offset, ShareEvent, ShareStep};
use rangemap::RangeSet;

use super::{Leader, Rule, finished, first_common};

#[derive(Clone, Default)]
pub(crate) struct ConfirmedIsFinal(SortedMap<LeaderEpoch, Finished>);

/// The finished offsets, according to the leader of one epoch.
#[derive(Clone, Default)]
struct Finished {
    loaded: RangeSet<Offset>,
    stored: RangeSet<Offset>,
}

impl Rule for ConfirmedIsFinal {
    const NAME: &'static str = "a confirmed accept or reject is final";

    fn observe(&mut self, event: &ShareEvent, _: &Leader<'_>) -> Result<bool, String> {
        let epoch = event.leader_epoch;
        self.0.entry(epoch).or_default();
        match &event.step {
            ShareStep::Loaded { progress, .. } => {
                let loaded = finished(progress);
                if let Some(offset) = self.0.range(..=epoch).find_map(|(_, earlier)| missing(&earlier.stored, &loaded))
                {
                    return Err(format!("loads offset {offset} as available, but it was stored as finished"));
                }
                self.0.insert(epoch, Finished { stored: loaded.clone(), loaded });
            }
            ShareStep::Stored { progress } => {
                let stored = finished(progress);
                if let Some(offset) =
                    self.0.range(epoch.next()..).find_map(|(_, later)| missing(&stored, &later.loaded))
                {
                    return Err(format!(
                        "stores offset {offset} as finished, but a later leader has loaded it as available"
                    ));
                }
                self.0.entry(epoch).or_default().stored.extend(stored);
            }
            ShareStep::Confirmed { offsets, kind } if kind.is_final() => {
                if let Some(gap) = self.0[&epoch].stored.gaps(offsets).next() {
                    return Err(format!("confirms offset {} before it is stored as finished", gap.start));
                }
            }
            ShareStep::Acquired { offsets, .. } => {
                if let Some(done) = self.0[&epoch].stored.overlapping(offsets).next() {
                    return Err(format!("delivers offset {}, which is finished", first_common(done, offsets)));
                }
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

/// The first of `offsets` that is not in `set`.
fn missing(offsets: &RangeSet<Offset>, set: &RangeSet<Offset>) -> Option<Offset> {
    offsets.iter().find_map(|range| set.gaps(range).next()).map(|gap| gap.start)
}
