//! Which seeds a fuzz runs: from the first, in order, those of its shard that are not done.

use std::collections::{BTreeSet, VecDeque};

use super::plan::{self, Plan};

/// The seeds of a fuzz.
#[derive(Debug)]
pub(crate) struct Seeds {
    plan: Plan,
    /// Those that failed in another program, before all others.
    again: VecDeque<u64>,
    next: Option<u64>,
    done: BTreeSet<u64>,
}

impl Seeds {
    pub(crate) fn new(plan: Plan, done: BTreeSet<u64>, again: BTreeSet<u64>) -> Seeds {
        let again = again.into_iter().filter(|seed| plan.has(*seed)).collect();
        Seeds { plan, again, next: plan.first(), done }
    }

    /// How many are left; none: there is no end to them.
    pub(crate) fn left(&self) -> Option<u64> {
        plan::count(&self.plan.left(&self.done))
    }

    /// The next one.
    pub(crate) fn next(&mut self) -> Option<u64> {
        if let Some(seed) = self.again.pop_front() {
            self.done.insert(seed);
            return Some(seed);
        }
        loop {
            let seed = self.next.filter(|seed| self.plan.has(*seed))?;
            self.next = seed.checked_add(self.plan.shard.of);
            if self.done.insert(seed) {
                return Some(seed);
            }
        }
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    fn all(from: u64, count: u64, shard: &str, done: &[u64]) -> Vec<u64> {
        let done = done.iter().copied().collect();
        let mut seeds = Seeds::new(Plan::new(from, Some(count), shard.parse().unwrap()), done, BTreeSet::new());
        let left = seeds.left().unwrap();
        let all: Vec<u64> = std::iter::from_fn(|| seeds.next()).collect();
        assert_eq!(left, all.len() as u64);
        all
    }

    #[test]
    fn shards_share_all_seeds_and_run_none_twice() {
        assert_eq!(all(5, 7, "1/1", &[]), [5, 6, 7, 8, 9, 10, 11]);
        assert_eq!(all(5, 7, "1/3", &[]), [5, 8, 11]);
        assert_eq!(all(5, 7, "2/3", &[]), [6, 9]);
        assert_eq!(all(5, 7, "3/3", &[]), [7, 10]);
        assert_eq!(all(1, 2, "7/9", &[]), [0; 0]);
    }

    #[test]
    fn finished_seeds_are_not_run_again() {
        assert_eq!(all(5, 7, "1/3", &[6, 8]), [5, 11]);
        assert_eq!(all(5, 2, "1/1", &[5, 6, 99]), [0; 0]);
    }

    #[test]
    fn the_largest_seed_is_the_last() {
        assert_eq!(all(u64::MAX - 1, 10, "1/1", &[]), [u64::MAX - 1, u64::MAX]);
    }

    #[test]
    fn seeds_that_failed_before_run_first() {
        let again = [9, 40].into();
        let plan = Plan::new(7, Some(4), "1/1".parse().unwrap());
        let mut seeds = Seeds::new(plan, BTreeSet::new(), again);
        assert_eq!(std::iter::from_fn(|| seeds.next()).collect::<Vec<_>>(), [9, 7, 8, 10]);
    }
}
