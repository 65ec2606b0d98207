//! The memory budget of a node (`memory.budget.bytes`), shared by requests, responses and producer state.
//!
//! ```text
//!   0                        1/2                      7/8        1
//!   ├── fetched records may be read into memory ──┤
//!   ├── requests and responses of clients ─────────────────────┤
//!   ├── requests and responses of other nodes ───────────────────────────┤
//! ```
//! Each connection has an [`Account`], and memory is in use for as long as a [`Charge`] to it lives. Small requests and
//! responses never wait, and neither do fetches: past their share, records are sent from their files.
//! docs/internals/memory.md has the rules and the reasons why they cannot deadlock.

mod account;
mod pool;
mod producers;
mod spare;
mod stalls;
#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicUsize, Ordering};

use host::Host;
use model::{Event, Planted, Time};
use parking_lot::Mutex;
use tokio::sync::Notify;

pub(crate) use self::account::{Account, Charge, Need, Waiting};
use self::pool::Pool;
pub(crate) use self::pool::Usage;
use self::producers::ProducerLimit;
pub(crate) use self::producers::{StateBytes, has_expired};
use self::spare::SpareBuffers;
pub(crate) use self::stalls::{STALL_CHECK_INTERVAL, Stalls};

/// So much of a connection's current request and response is outside the budget; `max.connections` limits the sum.
pub(crate) const UNCHARGED_BYTES: usize = 16 << 10;

pub(crate) struct Memory {
    limit: usize,
    planted: Planted,
    pool: Mutex<Pool>,
    /// A copy of what the pool has in use, for decisions that need no lock.
    used: AtomicUsize,
    /// What the state of all partitions took at the last tick.
    state_bytes: AtomicUsize,
    /// Notified when a connection begins to wait.
    shortage: Notify,
    pub(crate) producers: ProducerLimit,
    pub(crate) buffers: SpareBuffers,
}

impl Memory {
    pub(crate) fn new(limit: usize, planted: Planted) -> Memory {
        Memory {
            limit,
            planted,
            pool: Mutex::new(Pool::new(limit, planted)),
            used: AtomicUsize::new(0),
            state_bytes: AtomicUsize::new(0),
            shortage: Notify::new(),
            producers: ProducerLimit::default(),
            buffers: SpareBuffers::default(),
        }
    }

    /// A request up to this size is read without waiting. A tiny budget lowers it, so it still applies to something.
    pub(crate) fn small_request_bytes(&self) -> usize {
        UNCHARGED_BYTES.min(self.limit / 64)
    }

    /// True if a request of this size takes a noticeable part of the budget.
    pub(crate) fn is_significant(&self, bytes: usize) -> bool {
        self.limit / 64 < bytes
    }

    /// True if the clients' part has no space for another small request.
    pub(crate) fn is_exhausted(&self) -> bool {
        pool::clients_limit(self.limit) < self.used.load(Ordering::Relaxed) + self.small_request_bytes()
    }

    pub(crate) fn usage(&self) -> Usage {
        self.pool.lock().usage()
    }

    /// Returns once a connection waits for memory.
    pub(crate) async fn shortage(&self) {
        while self.usage().waiting == 0 {
            self.shortage.notified().await;
        }
    }

    /// Called regularly with what the producer state of all partitions takes.
    pub(crate) fn tick(&self, host: &impl Host, state: StateBytes, state_budget: usize) {
        self.set_state(host.now(), state, state_budget);
        let bytes = state.producers + state.aborted;
        if self.state_bytes.swap(bytes, Ordering::Relaxed) != bytes {
            host.witness(Event::StateMeasured { bytes: bytes as u64 });
        }
        if let Some(used) = self.report() {
            host.witness(used);
        }
        // Otherwise the heap of each thread would stay as large as it has ever been.
        let was_busy = std::mem::take(&mut self.pool.lock().was_busy);
        if was_busy {
            host.release_free_memory();
        }
    }

    fn set_state(&self, now: Time, state: StateBytes, state_budget: usize) {
        self.producers.measured(now, state, state_budget);
        // A larger budget for state is memory of its own, which requests do not compete for.
        let uncharged = state_budget.saturating_sub(self.limit) / 2;
        self.change(|pool| pool.set_state(state.producers + state.aborted, uncharged));
    }

    /// A trace event, if the highest use or the number of waits has risen since the last call.
    fn report(&self) -> Option<Event> {
        let (peak, waits) = self.pool.lock().take_changes()?;
        Some(Event::MemoryUsed { peak: peak as u64, budget: self.limit as u64, waits })
    }

    /// Changes the pool, and hands out what waiting connections can have afterwards.
    fn change<T>(&self, change: impl FnOnce(&mut Pool) -> T) -> T {
        let mut pool = self.pool.lock();
        let result = change(&mut pool);
        let granted = pool.grant_waiting();
        self.used.store(pool.used(), Ordering::Relaxed);
        drop(pool);
        // Outside the lock: the charge of a connection that has closed meanwhile is released here.
        for (sender, charge) in granted {
            let _closed = sender.send(charge);
        }
        result
    }
}
