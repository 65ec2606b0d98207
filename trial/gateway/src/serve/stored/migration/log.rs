//! One partition of the recorded cluster: which batches it had, at which offsets.
//!
//! A batch whose response was guessed has a known offset. The others are placed in order of arrival: into the gaps
//! between known offsets, or at the end.

use bytes::Bytes;
use model::sorted::{SortedMap, SortedSet};

/// Entries times offsets, up to which a combination is searched that fills a gap exactly.
const COMBINING_STEPS_MAX: usize = 1 << 24;
/// Entries on each side of a batch that may have overtaken it, or been overtaken.
const NEIGHBOURS: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Evidence {
    /// A response named its offset.
    Confirmed,
    /// Nothing speaks against it.
    Likely,
    /// It was refused, or the log has no room for it. A timeout or a change of leader can refuse a batch that was
    /// appended, so it may still fill a gap.
    Unlikely,
}

/// The records of one request, or a transaction marker.
#[derive(Debug)]
pub(super) struct Entry {
    /// Empty for a marker.
    pub(super) bytes: Bytes,
    pub(super) count: i64,
    pub(super) base: i64,
    pub(super) evidence: Evidence,
    /// The number of the request that brought it last.
    pub(super) request: u64,
    /// The ticks between which it was appended, if it was.
    pub(super) earliest: u64,
    pub(super) latest: u64,
    /// It may have been acknowledged by a response that could not be guessed.
    pub(super) is_answered: bool,
    pub(super) transaction: Option<usize>,
    pub(super) append_time: Option<i64>,
}

/// Producer id, epoch, first sequence and count: a retry has the same.
pub(super) type Sequence = (i64, i16, i32, i64);

#[derive(Default)]
pub(super) struct Log {
    pub(super) entries: Vec<Entry>,
    /// Indexes of `entries`, in the presumed order of the log. Unlikely ones take no offsets.
    order: Vec<usize>,
    pub(super) start: i64,
    pub(super) end: i64,
    pub(super) sequences: SortedMap<Sequence, usize>,
}

impl Entry {
    fn width(&self) -> i64 {
        if self.evidence == Evidence::Unlikely { 0 } else { self.count }
    }
}

impl Log {
    pub(super) fn append(&mut self, mut entry: Entry) -> usize {
        entry.base = self.end;
        self.end += entry.width();
        self.entries.push(entry);
        self.order.push(self.entries.len() - 1);
        self.entries.len() - 1
    }

    /// An idempotent producer sends an entry again.
    pub(super) fn retry(&mut self, index: usize, request: u64) {
        let entry = &mut self.entries[index];
        if entry.evidence == Evidence::Confirmed {
            return;
        }
        (entry.request, entry.latest) = (request, u64::MAX);
        if entry.evidence == Evidence::Unlikely {
            (entry.evidence, entry.base) = (Evidence::Likely, self.end);
            self.end += entry.count;
            if let Some(place) = self.place_of(index) {
                self.order.remove(place);
            }
            self.order.push(index);
        }
    }

    /// No response will come for this entry after `tick`.
    pub(super) fn close(&mut self, index: usize, tick: u64) {
        self.entries[index].latest = self.entries[index].latest.min(tick);
    }

    pub(super) fn refuse(&mut self, index: usize, tick: u64) {
        self.close(index, tick);
        if self.entries[index].evidence == Evidence::Likely {
            self.entries[index].evidence = Evidence::Unlikely;
            self.lay_out(index);
        }
    }

    pub(super) fn confirm(&mut self, index: usize, base: i64, tick: u64) {
        self.close(index, tick);
        let entry = &mut self.entries[index];
        let was_predicted = entry.base == base && entry.evidence != Evidence::Unlikely;
        (entry.base, entry.evidence) = (base, Evidence::Confirmed);
        if !was_predicted {
            if self.place_of(index).is_none() {
                self.order.push(index);
            }
            self.lay_out(index);
        }
    }

    /// What the log had, in order.
    pub(super) fn present(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.order.iter().map(|index| &self.entries[*index]).filter(|entry| entry.evidence != Evidence::Unlikely)
    }

    /// For each entry near this one, nearest first: its request, and by how much this one's offset would change if the
    /// other were on the other side of it.
    pub(super) fn neighbours(&self, index: usize) -> Vec<(u64, i64)> {
        let Some(place) = self.place_of(index) else { return Vec::new() };
        let at = |place: Option<usize>| Some(&self.entries[*self.order.get(place?)?]);
        let pair = |distance| {
            let before = at(place.checked_sub(distance)).map(|other| (other.request, other.count - 2 * other.width()));
            before.into_iter().chain(at(Some(place + distance)).map(|other| (other.request, other.count)))
        };
        (1..=NEIGHBOURS).flat_map(pair).collect()
    }

    /// The present entries around this one, in order, each with whether it is before this one.
    pub(super) fn around(&self, index: usize) -> Vec<(&Entry, bool)> {
        let Some(place) = self.place_of(index) else { return Vec::new() };
        let places = place.saturating_sub(2 * NEIGHBOURS)..self.order.len().min(place + 2 * NEIGHBOURS);
        let entries = places.map(|other| (&self.entries[self.order[other]], other < place));
        entries.filter(|(entry, _)| entry.evidence != Evidence::Unlikely).collect()
    }

    fn place_of(&self, index: usize) -> Option<usize> {
        self.order.iter().rposition(|other| *other == index)
    }

    /// Places the entries again that a change to the entry `changed` can affect.
    fn lay_out(&mut self, changed: usize) {
        let Entry { base, earliest, evidence, .. } = self.entries[changed];
        let is_older = |entry: &Entry| entry.evidence == Evidence::Confirmed && entry.latest < earliest;
        let is_anchor = |index: &usize| {
            let entry = &self.entries[*index];
            is_older(entry) && entry.base + entry.count <= base
        };
        let anchor = self.order.iter().rposition(is_anchor);
        self.end = anchor.map(|place| &self.entries[self.order[place]]).map_or(0, |entry| entry.base + entry.count);
        let mut tail = self.order.split_off(anchor.map_or(0, |place| place + 1));
        if evidence == Evidence::Confirmed {
            // Older records at or above this offset: the recorded cluster lost them, as after an unclean election.
            tail.retain(|index| !is_older(&self.entries[*index]));
        }
        let (mut confirmed, mut others): (Vec<_>, Vec<_>) =
            tail.into_iter().partition(|index| self.entries[*index].evidence == Evidence::Confirmed);
        confirmed.sort_by_key(|index| self.entries[*index].base);
        let newest = confirmed.iter().map(|index| self.entries[*index].earliest).max().unwrap_or(0);
        for index in confirmed {
            let Entry { base, count, latest, .. } = self.entries[index];
            for filler in self.fillers(&mut others, base - self.end, latest, newest) {
                self.entries[filler].evidence = Evidence::Likely;
                self.push(filler);
            }
            self.order.push(index);
            self.end = base + count;
        }
        for index in others {
            match self.entries[index].latest < newest {
                true => self.entries[index].evidence = Evidence::Unlikely,
                false => self.push(index),
            }
        }
    }

    fn push(&mut self, index: usize) {
        self.entries[index].base = self.end;
        self.end += self.entries[index].width();
        self.order.push(index);
    }

    /// Takes the entries out of `others` that best fill a gap which existed at `tick`. Entries that ended before
    /// `newest` cannot be at the end of the log.
    fn fillers(&self, others: &mut Vec<usize>, gap: i64, tick: u64, newest: u64) -> Vec<usize> {
        let Ok(gap @ 1..) = usize::try_from(gap) else { return Vec::new() };
        let mut candidates: Vec<usize> =
            others.iter().copied().filter(|one| self.entries[*one].earliest <= tick).collect();
        let may_be_acknowledged = |entry: &Entry| entry.is_answered && entry.evidence == Evidence::Likely;
        candidates.sort_by_key(|index| {
            let entry = &self.entries[*index];
            (entry.evidence == Evidence::Unlikely, !may_be_acknowledged(entry) && entry.latest < tick)
        });
        let counts: Vec<usize> = candidates.iter().map(|index| self.entries[*index].count as usize).collect();
        let (taken, is_exact) = fill(&counts, gap);
        // A gap that is not understood proves nothing. Offsets may then shift, but no acknowledged record is dropped.
        let must_stay = |entry: &Entry| !is_exact && may_be_acknowledged(entry) && entry.latest < newest;
        let chosen =
            candidates.into_iter().zip(taken).filter(|(index, is_taken)| *is_taken || must_stay(&self.entries[*index]));
        let chosen: SortedSet<usize> = chosen.map(|(index, _)| index).collect();
        others.extract_if(.., |index| chosen.contains(index)).collect()
    }
}

/// Which of `counts` to take for a sum of at most `gap`, preferring the first ones, and whether the sum is exact.
fn fill(counts: &[usize], gap: usize) -> (Vec<bool>, bool) {
    let take = |allows: &dyn Fn(usize, usize) -> bool| {
        let (mut left, mut taken) = (gap, Vec::new());
        for (at, count) in counts.iter().enumerate() {
            let rest = left.checked_sub(*count).filter(|rest| allows(at, *rest));
            taken.push(rest.is_some());
            left = rest.unwrap_or(left);
        }
        (taken, left == 0)
    };
    let greedy = take(&|_, _| true);
    if greedy.1 || counts.iter().sum::<usize>() < gap || COMBINING_STEPS_MAX < counts.len().saturating_mul(gap) {
        return greedy;
    }
    // For each sum, the last position from which on it can be reached.
    let mut reachable_from = vec![None; gap + 1];
    reachable_from[0] = Some(counts.len());
    for (at, &count) in counts.iter().enumerate().rev() {
        for sum in (count..=gap).rev() {
            reachable_from[sum] = reachable_from[sum].or(reachable_from[sum - count].map(|_| at));
        }
    }
    if reachable_from[gap].is_some() { take(&|at, rest| Some(at) < reachable_from[rest]) } else { greedy }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Appends an entry of `count` records that arrives at `tick`, which also names it.
    fn arrive(log: &mut Log, tick: u64, count: i64) -> usize {
        log.append(Entry {
            bytes: Bytes::new(),
            count,
            base: 0,
            evidence: Evidence::Likely,
            request: tick,
            earliest: tick,
            latest: u64::MAX,
            is_answered: false,
            transaction: None,
            append_time: None,
        })
    }

    fn layout(log: &Log) -> Vec<(u64, i64)> {
        log.present().map(|entry| (entry.earliest, entry.base)).collect()
    }

    #[test]
    fn an_overtaken_batch_follows_the_one_that_overtook_it() {
        let mut log = Log::default();
        let (_, second) = (arrive(&mut log, 1, 3), arrive(&mut log, 2, 5));
        log.confirm(second, 0, 3);
        assert_eq!((layout(&log), log.end), (vec![(2, 0), (1, 5)], 8));
    }

    #[test]
    fn the_next_confirmed_offset_decides_about_batches_in_doubt() {
        for (base, expected) in [(0, vec![(9, 0)]), (3, vec![(3, 0), (9, 3)]), (5, vec![(1, 0), (3, 2), (9, 5)])] {
            let mut log = Log::default();
            let unanswered = arrive(&mut log, 1, 2);
            log.close(unanswered, 2);
            let timed_out = arrive(&mut log, 3, 3);
            log.refuse(timed_out, 4);
            let last = arrive(&mut log, 9, 1);
            log.confirm(last, base, 10);
            assert_eq!(layout(&log), expected);
        }
    }

    #[test]
    fn a_batch_with_a_response_is_not_displaced_by_batches_without_one() {
        // With a gap of 41 or 44 the log is understood; with 100 it is not.
        for gap in [41, 44, 100] {
            let mut log = Log::default();
            for tick in 0..30 {
                let unanswered = arrive(&mut log, tick, 3);
                log.close(unanswered, 30);
            }
            let answered = arrive(&mut log, 40, 41);
            log.entries[answered].is_answered = true;
            log.close(answered, 41);
            let last = arrive(&mut log, 50, 1);
            log.confirm(last, gap, 51);
            assert!(log.present().any(|entry| entry.count == 41), "gap {gap}");
        }
        assert_eq!(fill(&[3, 4, 2, 4], 8), (vec![false, true, false, true], true));
    }

    #[test]
    fn a_retry_is_in_the_log_once() {
        let mut log = Log::default();
        let retried = arrive(&mut log, 1, 2);
        log.refuse(retried, 2);
        let other = arrive(&mut log, 3, 1);
        log.confirm(other, 0, 4);
        for request in [5, 6] {
            log.retry(retried, request);
            log.confirm(retried, 1, request);
        }
        assert_eq!((layout(&log), log.end), (vec![(3, 0), (1, 1)], 3));
    }

    #[test]
    fn records_that_the_recorded_cluster_lost_stay_lost() {
        let mut log = Log::default();
        for (tick, base) in [(1, 0), (3, 2), (5, 4), (7, 2)] {
            let entry = arrive(&mut log, tick, 2);
            log.confirm(entry, base, tick + 1);
        }
        assert_eq!((layout(&log), log.end), (vec![(1, 0), (7, 2)], 4));
    }
}
