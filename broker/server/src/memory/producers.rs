//! Back-pressure on producer state. Forgetting a producer that may still retry would write its records twice, so new
//! producers are refused instead.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use model::{Time, Timestamp};
use parking_lot::Mutex;

/// Replaces a longer `producer.id.expiration.ms` when the state nears its limit. Well above the time for which clients
/// retry a batch by default: two minutes in Java, five in librdkafka.
const SHORT_EXPIRATION: Duration = Duration::from_secs(15 * 60);

/// How long a refused first batch has to come again before the batches behind it may overtake it.
const RETRY_TIME: Duration = Duration::from_secs(30);

/// Whether a producer has expired, given a lower bound on its `idle` time and the timestamp of its `last` record.
///
/// The timestamp counts too, because a new replica does not know how long the producer was idle before. It does not
/// count alone, because a producer of old events may still be retrying.
pub(crate) fn has_expired(idle: Duration, last: Timestamp, now: Timestamp, expiration: Duration) -> bool {
    let age = Duration::from_millis(u64::try_from(now.0.saturating_sub(last.0)).unwrap_or(0));
    expiration <= idle || SHORT_EXPIRATION <= idle && expiration <= age
}

/// Estimated memory of what logs know about their producers.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct StateBytes {
    pub(crate) producers: usize,
    /// Only retention and compaction free these, so refusing producers would not help.
    pub(crate) aborted: usize,
}

impl std::ops::AddAssign for StateBytes {
    fn add_assign(&mut self, more: StateBytes) {
        self.producers += more.producers;
        self.aborted += more.aborted;
    }
}

#[derive(Default)]
pub(crate) struct ProducerLimit {
    /// Used and allowed bytes at the last measurement.
    pub(crate) usage: Mutex<(usize, usize)>,
    is_nearly_full: AtomicBool,
    is_full: AtomicBool,
    /// It was full within the last [`RETRY_TIME`].
    was_full: AtomicBool,
    full_at: Mutex<Option<Time>>,
}

impl ProducerLimit {
    /// Takes a new measurement of all partitions.
    pub(super) fn measured(&self, now: Time, StateBytes { producers, .. }: StateBytes, budget: usize) {
        let bytes_max = budget / 2;
        *self.usage.lock() = (producers, bytes_max);
        let is_full = bytes_max <= producers;
        let mut full_at = self.full_at.lock();
        if is_full {
            *full_at = Some(now);
        }
        let was_full = full_at.is_some_and(|at| now.since(at) < RETRY_TIME);
        if !self.was_full.swap(was_full, Ordering::Relaxed) && is_full {
            tracing::warn!(
                bytes = producers,
                "producer state takes half of memory.state.budget.bytes; new idempotent producers are refused until \
                 others expire. Raise the budget, or reuse producers instead of creating new ones"
            );
        }
        self.is_full.store(is_full, Ordering::Relaxed);
        self.is_nearly_full.store(bytes_max / 4 * 3 <= producers, Ordering::Relaxed);
    }

    /// Whether a partition must refuse a batch with this first sequence number if it does not know the producer.
    pub(crate) fn refuses_unknown(&self, first_sequence: i32) -> bool {
        let flag = if first_sequence == 0 { &self.is_full } else { &self.was_full };
        flag.load(Ordering::Relaxed)
    }

    /// After which time without a write a producer is forgotten.
    pub(crate) fn expiration(&self, configured: Duration) -> Duration {
        if self.is_nearly_full.load(Ordering::Relaxed) { configured.min(SHORT_EXPIRATION) } else { configured }
    }
}
