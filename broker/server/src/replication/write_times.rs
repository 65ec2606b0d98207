//! When the records of a log were written, by the broker's own clocks. Their timestamps cannot tell: a producer of old
//! events may still be retrying.

use std::time::Duration;

use model::{LeaderEpoch, Offset, Time, Timestamp};

/// The log had reached `end` by the time `clock`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Mark {
    pub(super) end: Offset,
    /// Of the last record, to recognize a truncation.
    pub(super) epoch: LeaderEpoch,
    pub(super) clock: Timestamp,
}

/// The marks of one log, by rising offset.
#[derive(Default)]
pub(super) struct WriteTimes(Vec<Aging>);

/// Only the time before this process is taken from the wall clock, which may jump.
struct Aging {
    mark: Mark,
    known_since: Time,
    age_then: Duration,
}

impl Aging {
    fn age(&self, now: Time) -> Duration {
        self.age_then.saturating_add(now.since(self.known_since))
    }
}

impl WriteTimes {
    /// Adds a new or stored mark, unless an earlier one covers its records. `clock` is the present time.
    pub(super) fn add(&mut self, mark: Mark, now: Time, clock: Timestamp) {
        if self.0.last().is_none_or(|last| last.mark.end < mark.end) {
            let age_then = Duration::from_millis(u64::try_from(clock.0.saturating_sub(mark.clock.0)).unwrap_or(0));
            self.0.push(Aging { mark: Mark { clock: mark.clock.min(clock), ..mark }, known_since: now, age_then });
        }
    }

    pub(super) fn retain(&mut self, is_valid: impl Fn(&Mark) -> bool) {
        self.0.retain(|one| is_valid(&one.mark));
    }

    /// A lower bound on the age of the records below `end`.
    pub(super) fn age(&self, end: Offset, now: Time) -> Duration {
        self.0.get(self.covering(end)).map_or(Duration::ZERO, |one| one.age(now))
    }

    fn covering(&self, end: Offset) -> usize {
        self.0.partition_point(|one| one.mark.end < end)
    }

    /// Keeps the marks that give the age of these offsets, and the last expired one. That is for the expired producers
    /// which the next start reads from the log again.
    pub(super) fn keep_for(&mut self, ends: impl Iterator<Item = Offset>, now: Time, expiration: Duration) {
        let mut is_needed = vec![false; self.0.len() + 1];
        let expired = self.0.iter().rposition(|one| expiration <= one.age(now));
        ends.map(|end| self.covering(end)).chain(expired).for_each(|index| is_needed[index] = true);
        let mut is_needed = is_needed.into_iter();
        self.0.retain(|_| is_needed.next() == Some(true));
    }

    pub(super) fn marks(&self) -> impl Iterator<Item = Mark> {
        self.0.iter().map(|one| one.mark)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ages_continue_after_a_restart_and_unused_marks_are_removed() {
        let (mut times, now) = (WriteTimes::default(), Time::ZERO + Duration::from_secs(1));
        for (end, ms) in [(10, 1_000), (20, 2_000), (30, 7_000), (40, 8_000), (50, 99_000)] {
            times.add(
                Mark { end: Offset(end), epoch: LeaderEpoch(0), clock: Timestamp(ms) },
                Time::ZERO,
                Timestamp(9_000),
            );
        }
        assert_eq!([10, 11, 50, 51].map(|end| times.age(Offset(end), now).as_secs()), [9, 8, 1, 0]);
        times.keep_for([Offset(35)].into_iter(), now, Duration::from_secs(5));
        assert_eq!(times.marks().map(|mark| mark.end.0).collect::<Vec<_>>(), [20, 40]);
    }
}
