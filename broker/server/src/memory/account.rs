//! What one connection holds of the budget.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use model::Bug;
use tokio::sync::oneshot;

use super::pool::{Class, Place};
use super::{Memory, UNCHARGED_BYTES};

pub(crate) struct Account {
    pub(crate) memory: Arc<Memory>,
    is_node: AtomicBool,
    /// Bytes of all its charges.
    pub(super) held: AtomicUsize,
    /// Of these, the bytes of a request that cannot be read further because it waits for memory.
    pub(super) blocked: AtomicUsize,
    /// Rises whenever the connection gets memory or moves data.
    pub(super) progress: AtomicU64,
}

/// What a request or response needs, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Need {
    pub(crate) total: usize,
    /// What it has from earlier steps.
    pub(crate) held: usize,
    /// The least that lets it continue.
    pub(crate) step: usize,
}

/// Memory that is in use until this is dropped.
pub(crate) struct Charge {
    account: Arc<Account>,
    class: Class,
    bytes: usize,
}

/// A place in the queue for memory, given up when this is dropped.
pub(crate) struct Waiting {
    account: Arc<Account>,
    class: Class,
    place: Place,
    held: usize,
    granted: oneshot::Receiver<Charge>,
}

impl Need {
    pub(crate) fn at_once(total: usize) -> Need {
        Need { total, held: 0, step: total }
    }

    pub(super) fn rest(self) -> usize {
        self.total - self.held
    }
}

impl Account {
    pub(crate) fn new(memory: &Arc<Memory>) -> Arc<Account> {
        let (is_node, held, blocked, progress) = Default::default();
        Arc::new(Account { memory: memory.clone(), is_node, held, blocked, progress })
    }

    /// The connection may use the reserve from now on.
    pub(crate) fn belongs_to_a_node(&self) {
        self.is_node.store(true, Ordering::Relaxed);
    }

    pub(crate) fn made_progress(&self) {
        self.progress.fetch_add(1, Ordering::Relaxed);
    }

    /// Charges the next step of `need`, or more of it.
    ///
    /// # Errors
    /// A place in the queue, if the budget has no space now.
    pub(crate) fn take(self: &Arc<Account>, need: Need) -> Result<Charge, Waiting> {
        let class = if self.memory.limit / 4 < need.total { Class::Oversized } else { self.class() };
        self.memory.change(|pool| pool.take(self, class, need)).map_err(|(place, granted)| {
            model::reached!("a connection waited for memory");
            self.memory.shortage.notify_one();
            Waiting { account: self.clone(), class, place, held: need.held, granted }
        })
    }

    /// Charges memory that is in use already, whether or not it fits. Others wait the longer for it.
    pub(crate) fn charge(self: &Arc<Account>, bytes: usize) -> Charge {
        let mut charge = Charge { account: self.clone(), class: self.class(), bytes: 0 };
        charge.resize(bytes);
        charge
    }

    fn class(&self) -> Class {
        if self.is_node.load(Ordering::Relaxed) { Class::Node } else { Class::Client }
    }
}

impl Charge {
    /// The pool has counted these bytes.
    pub(super) fn granted(account: &Arc<Account>, class: Class, bytes: usize) -> Charge {
        account.held.fetch_add(bytes, Ordering::Relaxed);
        account.made_progress();
        Charge { account: account.clone(), class, bytes }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn account(&self) -> &Arc<Account> {
        &self.account
    }

    /// Adds a further step of the same request or response.
    pub(crate) fn merge(&mut self, mut step: Charge) {
        if self.class == step.class {
            self.bytes += std::mem::take(&mut step.bytes);
        } else {
            self.resize(self.bytes + step.bytes);
        }
    }

    /// Makes this the charge for a response of `bytes`, whether or not it fits.
    pub(crate) fn cover_response(&mut self, bytes: usize) {
        self.resize(bytes.saturating_sub(UNCHARGED_BYTES));
    }

    /// The size up to which the fetch response of this charge may grow in memory. One response gets a quarter of what
    /// is left of the first half of the budget, so that consumers that do not read cannot keep producers waiting.
    pub(crate) fn fetch_bytes_max(&self) -> usize {
        let memory = &self.account.memory;
        if memory.planted.has(Bug::FetchesIgnoreBudget) {
            return usize::MAX;
        }
        let others = memory.used.load(Ordering::Relaxed).saturating_sub(self.bytes);
        UNCHARGED_BYTES + (memory.limit / 2).saturating_sub(others) / 4
    }

    fn resize(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        if before != bytes {
            self.account.held.fetch_add(bytes.wrapping_sub(before), Ordering::Relaxed);
            self.account.memory.change(|pool| pool.resize(self.class, before, bytes));
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.resize(0);
    }
}

impl Waiting {
    /// The connection does nothing else while it waits, so none of its memory counts as stalled.
    pub(crate) fn blocks_connection(&mut self) {
        self.held = usize::MAX;
    }

    /// Waits for the memory. May be cancelled without losing the place; must not be called again once it has returned.
    pub(crate) async fn granted(&mut self) -> Charge {
        struct Blocked<'a>(&'a AtomicUsize);
        impl Drop for Blocked<'_> {
            fn drop(&mut self) {
                self.0.store(0, Ordering::Relaxed);
            }
        }
        // Only while it waits here: a connection that is stuck writing a response has no excuse.
        let blocked = Blocked(&self.account.blocked);
        blocked.0.store(self.held, Ordering::Relaxed);
        match (&mut self.granted).await {
            Ok(charge) => charge,
            Err(_) => unreachable!("a waiter leaves its queue only with a grant, or when it is dropped"),
        }
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.account.memory.change(|pool| pool.leave_queue(self.class, self.place));
    }
}
