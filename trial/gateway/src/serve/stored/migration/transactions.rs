//! The transactions of the recorded cluster: how each ended, and where its markers went.

use bytes::Bytes;
use model::sorted::{SortedMap, SortedSet};

use super::log::{Entry, Evidence};
use super::offsets::{Commit, Offsets};
use super::topics::{Place, Topics};

/// Ticks that the coordinator may take to write a marker.
const MARKER_DELAY_MAX: u64 = 1_000;

/// Producer id and epoch.
pub(super) type Producer = (i64, i16);

#[derive(Default)]
pub(super) struct Transaction {
    producer: Producer,
    /// The tick at which the coordinator aborts it.
    deadline: u64,
    /// The tick of its last request.
    active_at: u64,
    /// Partitions that have no marker yet.
    pub(super) unmarked: SortedSet<Place>,
    pub(super) offsets: Vec<Commit>,
    /// What the last EndTxn request that was not refused asked for: true to commit.
    pub(super) decision: Option<bool>,
    pub(super) has_records: bool,
}

#[derive(Default)]
pub(super) struct Transactions {
    pub(super) all: Vec<Transaction>,
    /// The open transaction of each transactional id.
    open: SortedMap<String, usize>,
    /// `transaction.timeout.ms` by transactional id.
    pub(super) timeouts: SortedMap<String, u64>,
}

/// What the end of a transaction changes.
pub(super) struct Scope<'a> {
    pub(super) topics: &'a mut Topics,
    pub(super) offsets: &'a mut Offsets,
    pub(super) tick: u64,
}

impl Transactions {
    pub(super) fn open(&self, id: &str) -> Option<usize> {
        self.open.get(id).copied()
    }

    /// The open transaction of `id`, if it is this producer's.
    pub(super) fn of(&self, id: &str, producer: Producer) -> Option<usize> {
        self.open(id).filter(|index| self.all[*index].producer == producer)
    }

    /// The transaction of a request, which may begin with it. A fenced producer gets one that never commits.
    pub(super) fn join(&mut self, id: &str, producer: Producer, scope: &mut Scope<'_>) -> usize {
        let deadline = scope.tick.saturating_add(self.timeouts.get(id).copied().unwrap_or(u64::MAX));
        let new = Transaction { producer, deadline, active_at: scope.tick, ..Transaction::default() };
        if let Some(index) = self.open(id) {
            let open = &mut self.all[index];
            if open.producer == producer && open.decision.is_none() {
                open.active_at = scope.tick;
                return index;
            }
            if open.producer.0 == producer.0 && producer.1 < open.producer.1 {
                self.all.push(new);
                return self.all.len() - 1;
            }
            self.end(index, scope);
        }
        self.open.insert(id.to_owned(), self.all.len());
        self.all.push(new);
        self.all.len() - 1
    }

    /// Ends a transaction as it was decided, or aborts it.
    pub(super) fn end(&mut self, index: usize, scope: &mut Scope<'_>) {
        self.open.retain(|_, open| *open != index);
        self.mark(index, scope);
        let transaction = &mut self.all[index];
        if *transaction.decision.get_or_insert(false) {
            transaction.offsets.drain(..).for_each(|commit| scope.offsets.commit(commit));
        }
    }

    /// Adds the markers of transactions that have timed out. They stay open: the tick is an estimate, and a commit that
    /// succeeds after it still counts.
    pub(super) fn expire(&mut self, scope: &mut Scope<'_>) {
        let expired: Vec<usize> =
            self.open.values().copied().filter(|index| self.all[*index].deadline < scope.tick).collect();
        expired.into_iter().for_each(|index| self.mark(index, scope));
    }

    /// Ends those that are still open. Returns the ids of those that are aborted although they might have gone on.
    pub(super) fn finish(&mut self, scope: &mut Scope<'_>) -> Vec<String> {
        let mut aborted = Vec::new();
        for (id, index) in std::mem::take(&mut self.open) {
            let Transaction { decision, has_records, deadline, .. } = self.all[index];
            aborted.extend((decision.is_none() && has_records && scope.tick <= deadline).then_some(id));
            self.end(index, scope);
        }
        aborted
    }

    fn mark(&mut self, index: usize, scope: &mut Scope<'_>) {
        let transaction = &mut self.all[index];
        for place in std::mem::take(&mut transaction.unmarked) {
            scope.topics[place].append(Entry {
                bytes: Bytes::new(),
                count: 1,
                base: 0,
                evidence: Evidence::Likely,
                // Requests count up from zero.
                request: u64::MAX - index as u64,
                earliest: transaction.active_at,
                latest: scope.tick.saturating_add(MARKER_DELAY_MAX),
                is_answered: false,
                transaction: None,
                append_time: None,
            });
        }
    }
}
