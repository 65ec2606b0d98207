//! The counters of the budget, the queues of waiting connections, and the rule that decides which may continue.
//!
//! A request is charged in steps as it arrives, and a step is granted only if the rest of the request would fit too. So
//! the request that got the last step can always finish, and partly received requests cannot block each other (the
//! banker's algorithm).

use std::sync::Arc;

use model::sorted::SortedMap;
use model::{Bug, Planted};
use tokio::sync::oneshot;

use super::{Account, Charge, Need};

/// Which limit applies to a charge. Each class has its own queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    /// Replication and the quorum, which may use the reserve.
    Node,
    Client,
    /// Over a quarter of the budget. It would block all others or never fit, so one at a time runs outside the budget.
    Oversized,
}

/// A place in a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    /// Partly received requests come first, the one closest to its end before the others: finishing them frees memory.
    Continues { rest: usize, ticket: u64 },
    /// In the order of arrival, so that smaller requests do not starve a larger one.
    Begins { ticket: u64 },
}

struct Waiter {
    account: Arc<Account>,
    need: Need,
    granted: oneshot::Sender<Charge>,
}

/// The budget at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Usage {
    /// Bytes of requests and responses, an oversized one included.
    pub(crate) transfers: usize,
    /// Bytes of producer state and aborted transactions.
    pub(crate) state: usize,
    /// Connections that wait for memory.
    pub(crate) waiting: usize,
    /// How often a connection began to wait, and how often such a wait ended with memory.
    pub(crate) waits: u64,
    pub(crate) grants: u64,
}

pub(super) struct Pool {
    limit: usize,
    planted: Planted,
    /// Bytes, by [`Class`].
    charged: [usize; 3],
    queues: [SortedMap<Place, Waiter>; 3],
    state: usize,
    /// The part of `state` that counts against the budget.
    charged_state: usize,
    waits: u64,
    grants: u64,
    peak: usize,
    /// Requests and responses took more than a quarter of the budget at some time since this was last reset.
    pub(super) was_busy: bool,
    reported: (usize, u64),
}

/// The budget without the reserve of the nodes.
pub(super) fn clients_limit(limit: usize) -> usize {
    limit - limit / 8
}

impl Pool {
    pub(super) fn new(limit: usize, planted: Planted) -> Pool {
        let (charged, queues) = Default::default();
        Pool {
            limit,
            planted,
            charged,
            queues,
            state: 0,
            charged_state: 0,
            waits: 0,
            grants: 0,
            peak: 0,
            was_busy: false,
            reported: (0, 0),
        }
    }

    /// State counts up to half of the budget. What a log contains cannot be refused, and must not stop all requests.
    pub(super) fn used(&self) -> usize {
        self.charged[Class::Node as usize] + self.charged[Class::Client as usize] + self.charged_state
    }

    pub(super) fn usage(&self) -> Usage {
        let (transfers, waiting) = (self.charged.iter().sum(), self.queues.iter().map(SortedMap::len).sum());
        Usage { transfers, state: self.state, waiting, waits: self.waits, grants: self.grants }
    }

    /// The highest use and the number of waits, unless they are the same as at the last call.
    pub(super) fn take_changes(&mut self) -> Option<(usize, u64)> {
        let now = (self.peak, self.waits);
        (std::mem::replace(&mut self.reported, now) != now).then_some(now)
    }

    pub(super) fn set_state(&mut self, bytes: usize, uncharged: usize) {
        (self.state, self.charged_state) = (bytes, bytes.saturating_sub(uncharged).min(self.limit / 2));
        self.peak = self.peak.max(self.used());
    }

    /// Replaces a charge of `before` bytes with one of `after`.
    pub(super) fn resize(&mut self, class: Class, before: usize, after: usize) {
        self.charged[class as usize] = self.charged[class as usize] - before + after;
        self.was_busy |= self.limit / 4 < self.charged.iter().sum();
        self.peak = self.peak.max(self.used());
    }

    /// Charges the next step of `need`, or queues it.
    pub(super) fn take(
        &mut self,
        account: &Arc<Account>,
        class: Class,
        need: Need,
    ) -> Result<Charge, (Place, oneshot::Receiver<Charge>)> {
        let ticket = self.waits;
        let place =
            if need.held == 0 { Place::Begins { ticket } } else { Place::Continues { rest: need.rest(), ticket } };
        let is_first = self.queues[class as usize].first_key_value().is_none_or(|(first, _)| place < *first);
        if is_first && self.fits(class, need) {
            return Ok(self.grant(account, class, need));
        }
        self.waits += 1;
        let (granted, receiver) = oneshot::channel();
        self.queues[class as usize].insert(place, Waiter { account: account.clone(), need, granted });
        Err((place, receiver))
    }

    pub(super) fn leave_queue(&mut self, class: Class, place: Place) {
        self.queues[class as usize].remove(&place);
    }

    /// Charges what the first of each queue need, for as long as it fits.
    pub(super) fn grant_waiting(&mut self) -> Vec<(oneshot::Sender<Charge>, Charge)> {
        let mut charges = Vec::new();
        for class in [Class::Node, Class::Client, Class::Oversized] {
            while self.queues[class as usize].first_key_value().is_some_and(|(_, first)| self.fits(class, first.need))
                && let Some((_, Waiter { account, need, granted })) = self.queues[class as usize].pop_first()
            {
                self.grants += 1;
                charges.push((granted, self.grant(&account, class, need)));
            }
        }
        charges
    }

    fn fits(&self, class: Class, need: Need) -> bool {
        let (own, total) = (self.charged[class as usize] + need.rest(), self.used() + need.rest());
        match class {
            // The reserve is theirs even if responses that could not wait have taken the clients past their limit.
            Class::Node => total <= self.limit || own <= self.limit - clients_limit(self.limit),
            Class::Client => total <= clients_limit(self.limit) || self.planted.has(Bug::RequestsIgnoreBudget),
            Class::Oversized => self.charged[class as usize] == need.held,
        }
    }

    /// While memory is plentiful a request gets all of it at once, which saves copying it into larger buffers.
    fn grant(&mut self, account: &Arc<Account>, class: Class, need: Need) -> Charge {
        let is_plentiful = class != Class::Oversized && self.used() + need.rest() <= self.limit / 2;
        let bytes = if is_plentiful { need.rest() } else { need.step };
        self.resize(class, 0, bytes);
        Charge::granted(account, class, bytes)
    }
}
