//! All that a run has measured in real time. With these and its seed, the run repeats.
//!
//! Each read of the clock and each call that involves another thread moves the simulated time, so that time also names
//! a place in the run.

use serde::{Deserialize, Serialize};

/// The measurements of one run. `docs/internals/simulated-time.md` has the format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Costs {
    /// How many CPUs the processes saw.
    pub(super) cpus: u8,
    /// The simulated nanoseconds that the run lasted.
    pub(super) end: i64,
    entries: Vec<Entry>,
}

/// The simulated time, the number of a thread or a connection, and what happened to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Entry(pub(super) i64, pub(super) u64, pub(super) Cost);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Cost {
    /// The thread has worked for so many microseconds.
    Work(u32),
    /// The same, and it has made so many calls on files since the time last moved.
    WorkAtCall(u32, u32),
    /// The same, and the watchdog has stopped it.
    Preempted(u32, u32),
    /// The thread reads the clock so often that the usual cost of a read is too high.
    FastReads,
    /// So many bytes have arrived from a service. Zero is the end of the stream.
    Data(u32),
    /// The same, and nothing more arrived before the next request.
    LastData(u32),
}

/// Records the costs of this run, and gives those of an earlier one for as long as the two agree.
#[derive(Default)]
pub(super) struct Journal {
    pub(super) recorded: Costs,
    earlier: Option<Costs>,
    pub(super) diverged_at: Option<i64>,
}

impl Journal {
    pub(super) fn repeat(&mut self, earlier: Costs) {
        self.earlier = Some(earlier);
    }

    /// If not, costs have to be measured.
    pub(super) fn is_repeating(&mut self, now: i64) -> bool {
        let Some(earlier) = &self.earlier else { return false };
        let expected_at = self.next().map_or(earlier.end, |entry| entry.0);
        if expected_at < now {
            self.diverge(expected_at);
        }
        self.earlier.is_some()
    }

    pub(super) fn has_earlier(&self) -> bool {
        self.earlier.is_some()
    }

    /// What the earlier run measured next.
    pub(super) fn next(&self) -> Option<Entry> {
        self.earlier.as_ref()?.entries.get(self.recorded.entries.len()).copied()
    }

    /// What the earlier run measured at this place.
    pub(super) fn expected(&self, now: i64, number: u64) -> Option<Cost> {
        self.next().filter(|entry| (entry.0, entry.1) == (now, number)).map(|entry| entry.2)
    }

    pub(super) fn diverge(&mut self, at: i64) {
        if self.earlier.take().is_some() {
            self.diverged_at = Some(at);
        }
    }

    /// Returns its index.
    pub(super) fn record(&mut self, entry: Entry) -> usize {
        self.recorded.entries.push(entry);
        self.recorded.entries.len() - 1
    }

    pub(super) fn mark_as_last(&mut self, index: usize) {
        if let Entry(_, _, cost @ Cost::Data(_)) = &mut self.recorded.entries[index]
            && let Cost::Data(length) = *cost
        {
            *cost = Cost::LastData(length);
        }
    }
}
