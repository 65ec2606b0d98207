//! Estimates the probability of a failure at a few events, and bisects its largest rise down to one event.

use std::collections::BTreeMap;

use model::sorted::{SortedMap, SortedSet};
use reports::{Explanation, Jump, LaterFaults, Sample};
use runner::Fork;
use sim::Randomness;

/// The first estimates divide the workload into this many parts with equal numbers of events.
const PARTS: u64 = 6;

/// A smaller rise is not worth bisecting, because the samples cannot tell it from noise.
const RISE_MIN: f64 = 0.3;

/// The first effects of a fault precede its own event, by fewer events than this.
const SUSPECT_MARGIN: u64 = 4;

/// Where and how a run is forked. Its forks differ only in their seed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Point {
    later_faults: LaterFaults,
    event: u64,
    only: Option<Randomness>,
}

/// Why no more forks can run.
pub(super) enum Stop {
    OutOfTime,
    Error(miette::Report),
}

pub(super) struct Search<F> {
    /// Runs each list of forks, and returns which of them fail like the original.
    fail: F,
    forks: u64,
    /// For each seed from 1, whether the fork failed.
    results: SortedMap<Point, Vec<bool>>,
}

impl Point {
    fn new(later_faults: LaterFaults, event: u64) -> Point {
        Point { later_faults, event, only: None }
    }

    fn forks(self, seed: u64) -> Vec<Fork> {
        let Point { later_faults, event, only } = self;
        let dropped = (later_faults == LaterFaults::Dropped).then_some(Fork::NoMoreFaults { event });
        dropped.into_iter().chain([Fork::Reseed { event, seed, only }]).collect()
    }
}

impl<F: FnMut(&[Vec<Fork>]) -> Result<Vec<bool>, Stop>> Search<F> {
    pub(super) fn new(fail: F, forks: u64) -> Search<F> {
        Search { fail, forks, results: SortedMap::new() }
    }

    /// Adds curves and jumps. The workload starts at event `start`, and faults begin at the events `faults`.
    pub(super) fn explain(&mut self, explanation: &mut Explanation, start: u64, faults: &[u64]) -> miette::Result<()> {
        match self.add_jumps(explanation, start, faults) {
            Ok(()) => {}
            Err(Stop::OutOfTime) => explanation.is_out_of_time = true,
            Err(Stop::Error(error)) => return Err(error),
        }
        explanation.jumps.sort_by_key(|jump| jump.event);
        for (point, results) in
            self.results.iter().filter(|(point, results)| point.only.is_none() && !results.is_empty())
        {
            explanation.curves.entry(point.later_faults).or_default().insert(point.event, sample_of(results));
        }
        Ok(())
    }

    fn add_jumps(&mut self, explanation: &mut Explanation, start: u64, faults: &[u64]) -> Result<(), Stop> {
        let failed_at = explanation.failed_at;
        let parts = (0..=PARTS).map(|part| start + (failed_at - start) * part / PARTS);
        let events: Vec<u64> = [0].into_iter().chain(parts).collect();
        let suspects = faults.iter().copied().chain(explanation.chain.iter().map(|link| link.event));
        let suspects: SortedSet<u64> =
            suspects.flat_map(|event| [event.saturating_sub(SUSPECT_MARGIN), event]).collect();
        let dropped = (!faults.is_empty()).then_some(LaterFaults::Dropped);
        for later_faults in dropped.into_iter().chain([LaterFaults::Kept]) {
            // Forks cannot change the past, so these need not run.
            self.results.insert(Point::new(later_faults, failed_at), vec![true; 2 * self.forks as usize]);
            let jump = self.largest_jump(later_faults, &events, &suspects)?;
            if let Some(jump) = jump.filter(|jump| explanation.jumps.iter().all(|other| other.event != jump.event)) {
                explanation.jumps.push(self.attribute(jump)?);
            }
        }
        Ok(())
    }

    /// Forks that did not fail, those that differ least from the original first.
    pub(super) fn passing_forks(&self, explanation: &Explanation) -> Vec<Vec<Fork>> {
        let trigger = explanation.trigger();
        let last = trigger.map_or(u64::MAX, |jump| jump.after);
        let mut points: Vec<_> = self.results.iter().filter(|(point, _)| point.event <= last).collect();
        points.sort_by_key(|(point, results)| {
            (u64::MAX - point.event, point.only.is_none(), sample_of(results).failures)
        });
        let reseeded = points.into_iter().flat_map(|(point, results)| {
            (1..).zip(results).filter(|(_, fails)| !**fails).map(|(seed, _)| point.forks(seed))
        });
        let without_fault =
            trigger.filter(|jump| jump.is_fault).map(|jump| vec![Fork::NoMoreFaults { event: jump.after }]);
        without_fault.into_iter().chain(reseeded).collect()
    }

    /// The results of at least `forks` forks at this point.
    fn sample(&mut self, point: Point, forks: u64) -> Result<Sample, Stop> {
        let results = self.results.entry(point).or_default();
        let missing: Vec<Vec<Fork>> = (results.len() as u64 + 1..=forks).map(|seed| point.forks(seed)).collect();
        if !missing.is_empty() {
            results.extend((self.fail)(&missing)?);
        }
        Ok(sample_of(results))
    }

    /// The bisection tries the `suspects` first, because most jumps are at one of them.
    fn largest_jump(
        &mut self,
        later_faults: LaterFaults,
        events: &[u64],
        suspects: &SortedSet<u64>,
    ) -> Result<Option<Jump>, Stop> {
        let forks = self.forks;
        let mut estimate = |event, forks| self.sample(Point::new(later_faults, event), forks).map(Sample::probability);
        let mut largest = (0, 0, 0.0);
        for pair in events.windows(2) {
            let rise = estimate(pair[1], forks)? - estimate(pair[0], forks)?;
            if largest.2 <= rise {
                largest = (pair[0], pair[1], rise);
            }
        }
        let (mut low, mut high, rise) = largest;
        if rise < RISE_MIN {
            return Ok(None);
        }
        let mut intervals = vec![(low, high)];
        while low + 1 < high {
            let suspect = suspects.range(low + 1..high).min_by_key(|event| event.abs_diff(low.midpoint(high)));
            let middle = suspect.copied().unwrap_or(low.midpoint(high));
            let (from, to) = (estimate(low, 0)?, estimate(high, 0)?);
            // Half the forks are enough if they agree with one side of a steep rise.
            let first = estimate(middle, forks / 2)?;
            let is_clear = 0.7 < to - from && (first <= from || to <= first);
            let here = if is_clear { first } else { estimate(middle, forks)? };
            (low, high) = if here - from > to - here { (low, middle) } else { (middle, high) };
            intervals.push((low, high));
        }
        // Noise can lead the bisection astray, and a rise can be gradual. The narrowest confirmed interval counts.
        let event = high;
        for (after, until) in intervals.into_iter().rev() {
            let from = self.sample(Point::new(later_faults, after), 2 * forks)?;
            let to = self.sample(Point::new(later_faults, until), 2 * forks)?;
            if from.is_clearly_below(to) {
                return Ok(Some(Jump {
                    later_faults,
                    after,
                    until,
                    event,
                    from,
                    to,
                    is_fault: false,
                    reseeded: BTreeMap::new(),
                }));
            }
        }
        Ok(None)
    }

    /// Finds out whether a fault or which kind of randomness decides at a jump.
    fn attribute(&mut self, mut jump: Jump) -> Result<Jump, Stop> {
        let Jump { later_faults, after: event, .. } = jump;
        if later_faults == LaterFaults::Dropped {
            let without_fault_from = |event| vec![Fork::NoMoreFaults { event }];
            jump.is_fault = (self.fail)(&[without_fault_from(event), without_fault_from(jump.until)])? == [false, true];
        }
        for kind in Randomness::ALL.into_iter().filter(|_| !jump.is_fault) {
            let sample = self.sample(Point { later_faults, event, only: Some(kind) }, self.forks)?;
            jump.reseeded.insert(kind.name(), sample);
        }
        Ok(jump)
    }
}

fn sample_of(results: &[bool]) -> Sample {
    Sample { forks: results.len() as u64, failures: results.iter().filter(|fails| **fails).count() as u64 }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn explain(fails: impl Fn(&[Fork]) -> bool) -> Explanation {
        let mut search = Search::new(|all: &[Vec<Fork>]| Ok(all.iter().map(|forks| fails(forks)).collect()), 12);
        let mut explanation = Explanation { failed_at: 50_000, ..Explanation::default() };
        search.explain(&mut explanation, 100, &[778]).unwrap();
        explanation
    }

    #[test]
    fn the_deciding_random_choice_is_found_with_its_kind() {
        let explanation = explain(|forks| match forks.last() {
            Some(&Fork::Reseed { event, seed, only: None | Some(Randomness::Disk) }) if event < 31_337 => seed % 5 == 0,
            _ => true,
        });
        let [jump] = &explanation.jumps[..] else { panic!("{explanation:?}") };
        assert_eq!((jump.after, jump.event, jump.decided_by()), (31_336, 31_337, vec!["disk"]));
    }

    #[test]
    fn a_scheduled_fault_shows_only_when_later_faults_are_dropped() {
        let explanation = explain(|forks| !matches!(forks[0], Fork::NoMoreFaults { event: ..777 }));
        let [jump] = &explanation.jumps[..] else { panic!("{explanation:?}") };
        assert_eq!((jump.later_faults, jump.event, jump.is_fault), (LaterFaults::Dropped, 777, true));
    }

    #[test]
    fn a_failure_of_every_fork_has_no_jump() {
        assert_eq!(explain(|_| true).jumps, []);
    }
}
