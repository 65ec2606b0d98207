//! How fast clients were served: records acknowledged and read in each second, and how long acknowledgements took.

use evidence::Entry;
use invariants::internal::{Figures, Wait};
use model::Time;
use serde::Serialize;

/// Points of a curve; more would not be seen.
const POINTS: u64 = 200;
const POINTS_MIN: u64 = 20;

/// Steps between points that people read easily, in milliseconds.
const STEPS_MS: [u64; 12] = [50, 100, 200, 250, 500, 1_000, 2_000, 5_000, 10_000, 30_000, 60_000, 600_000];

/// Curves with a point for every step.
#[derive(Debug, Default, Serialize)]
pub(super) struct Rates {
    /// Seconds between two points.
    step: f64,
    /// Records a second.
    acknowledged: Vec<f64>,
    /// None once the faults are over: then consumers read whatever is left, as fast as they can.
    read: Vec<Option<f64>>,
    /// Milliseconds from when a record was due to its acknowledgement; none: nothing was acknowledged.
    median: Vec<Option<f64>>,
    slowest: Vec<Option<f64>>,
}

#[derive(Clone, Default)]
struct Bin {
    acknowledged: u64,
    read: u64,
    waits: Vec<Wait>,
}

impl Rates {
    /// None for a run without length. `until` is when the faults are over, in microseconds.
    pub(super) fn of(figures: &Figures, entries: &[Entry], end_ms: u64, until: u64) -> Option<Rates> {
        // With too few records in a step, a steady rate would look like a comb.
        let records: u64 = figures.acknowledgements.iter().map(|(_, records)| records).sum();
        let points = (records / 4).clamp(POINTS_MIN, POINTS);
        let step = STEPS_MS.into_iter().find(|step| end_ms / step <= points).unwrap_or(end_ms / points + 1);
        let mut bins = vec![Bin::default(); usize::try_from(end_ms / step).ok()? + 1];
        let last = bins.len() - 1;
        let place = |time: Time| usize::try_from(super::micros(time) / 1_000 / step).unwrap_or(last).min(last);
        figures.acknowledgements.iter().for_each(|(time, records)| bins[place(*time)].acknowledged += records);
        figures.waits.iter().for_each(|wait| bins[place(wait.ended)].waits.push(*wait));
        // The history has no polls of share consumers.
        for (time, records) in figures.reads.iter().copied().chain(crate::queues::deliveries(entries)) {
            bins[place(time)].read += records;
        }
        let each_second = |count: u64| (count * 1_000) as f64 / step as f64;
        let milliseconds =
            |wait: Option<std::time::Duration>| wait.map(|wait| (wait.as_micros() as f64 / 10.0).round() / 100.0);
        Some(Rates {
            step: step as f64 / 1_000.0,
            acknowledged: bins.iter().map(|bin| each_second(bin.acknowledged)).collect(),
            read: (0..)
                .zip(&bins)
                .map(|(place, bin)| (place * step * 1_000 < until).then(|| each_second(bin.read)))
                .collect(),
            median: bins.iter().map(|bin| milliseconds(Wait::median(&bin.waits))).collect(),
            slowest: bins.iter().map(|bin| milliseconds(bin.waits.last().map(|wait| wait.length))).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use evidence::{NodeName, What};
    use model::{Event, LeaderEpoch, Offset, PartitionId, ShareEvent, ShareStep, TopicId};

    use super::*;

    #[test]
    fn records_that_workers_acquire_count_as_read() {
        let (now, offsets) = (Time(60_000_000), Offset(4)..Offset(7));
        let step =
            ShareStep::Acquired { member: "a".into(), offsets, delivery_count: 1, until: now, read_committed: false };
        let share = ShareEvent { group: "workers".into(), leader_epoch: LeaderEpoch(0), state_epoch: 0, now, step };
        let event = Event::Share { partition: PartitionId { topic: TopicId(1), index: 0 }, share: share.into() };
        let entry = Entry { index: 0, time: now, node: NodeName("broker 1".into()), what: What::Witnessed(event) };
        let rates = Rates::of(&Figures::default(), &[entry], 100, u64::MAX).unwrap();
        assert_eq!(rates.read, [Some(0.0), Some(60.0), Some(0.0)]);
    }
}
