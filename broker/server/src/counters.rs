//! The counters and histograms that the other modules update, and `metrics` publishes.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use model::Time;
use model::sorted::SortedMap;
use prometheus_client::metrics::histogram::Histogram;
use protocol::APIS;

/// The upper bounds of the histogram buckets, in seconds.
const BUCKETS: [f64; 16] =
    [0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// A number that only rises.
#[derive(Debug, Default)]
pub(crate) struct Count(AtomicU64);

impl Count {
    pub(crate) fn add(&self, more: u64) {
        self.0.fetch_add(more, Ordering::Relaxed);
    }

    pub(crate) fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A node's counters since its start.
#[derive(Debug)]
pub(crate) struct Counters {
    /// The time from receiving a request to sending its response, by API key. It includes a fetch's wait for records.
    pub(crate) requests: SortedMap<i16, Histogram>,
    /// How long syncs of partitions' logs took.
    pub(crate) flushes: Histogram,
    /// Connections that were turned away or closed because there were too many.
    pub(crate) connections_refused: Count,
    /// How often the in-sync set of a partition that this node leads became smaller, and larger.
    pub(crate) in_sync_shrinks: Count,
    pub(crate) in_sync_expands: Count,
    /// How often this node was made leader without having been in sync.
    pub(crate) unclean_elections: Count,
    pub(crate) cleaner: Cleaner,
}

/// The cleaner's totals, and the result of its last check for a log to compact.
#[derive(Debug, Default)]
pub(crate) struct Cleaner {
    pub(crate) runs: Count,
    pub(crate) read_bytes: Count,
    /// Nanoseconds of the host's time.
    checked_at: AtomicU64,
    max_dirty_percent: AtomicUsize,
    uncleanable: AtomicUsize,
}

impl Cleaner {
    /// Records a check: the dirty ratio of the dirtiest log that is due, if any, and how many logs are uncleanable.
    pub(crate) fn record_check(&self, now: Time, dirtiest: Option<f64>, uncleanable: usize) {
        self.checked_at.store(now.0, Ordering::Relaxed);
        self.max_dirty_percent.store((dirtiest.unwrap_or(0.0) * 100.0) as usize, Ordering::Relaxed);
        self.uncleanable.store(uncleanable, Ordering::Relaxed);
    }

    /// The highest dirty percentage, the number of uncleanable logs, and the time of the last check.
    pub(crate) fn last_check(&self) -> (usize, usize, Time) {
        let [percent, uncleanable] =
            [&self.max_dirty_percent, &self.uncleanable].map(|seen| seen.load(Ordering::Relaxed));
        (percent, uncleanable, Time(self.checked_at.load(Ordering::Relaxed)))
    }
}

impl Default for Counters {
    fn default() -> Counters {
        let histogram = || Histogram::new(BUCKETS);
        Counters {
            requests: APIS.iter().map(|api| (api.key as i16, histogram())).collect(),
            flushes: histogram(),
            connections_refused: Count::default(),
            in_sync_shrinks: Count::default(),
            in_sync_expands: Count::default(),
            unclean_elections: Count::default(),
            cleaner: Cleaner::default(),
        }
    }
}

impl Counters {
    pub(crate) fn record_request(&self, api_key: i16, took: Duration) {
        if let Some(histogram) = self.requests.get(&api_key) {
            histogram.observe(took.as_secs_f64());
        }
    }

    pub(crate) fn flushed(&self, took: Duration) {
        self.flushes.observe(took.as_secs_f64());
    }
}

/// The traffic of one partition since the node's start.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    /// From producers.
    pub(crate) records_in: Count,
    pub(crate) bytes_in: Count,
    /// To consumers.
    pub(crate) bytes_out: Count,
    /// From the leader that it follows, and to followers.
    pub(crate) replication_bytes_in: Count,
    pub(crate) replication_bytes_out: Count,
}
