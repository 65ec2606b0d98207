//! Every transaction is decided in time, so no `read_committed` consumer is blocked forever (KAFKA-14402).
//!
//! Violated if at the end, long after healing, a leader's log has a transaction open for [`LIMIT`] or more: its
//! producer has finished or gone, and it has timed out.

use std::time::Duration;

use evidence::{Entry, Excuse, What};
use model::sorted::SortedMap;
use model::{Event, ProducerId, Time};

use crate::Clue;
use crate::trace::{Invariant, NodeId, World};

/// Longer than the default timeout of simulated transactions. A run waits for longer ones before it ends.
const LIMIT: Duration = Duration::from_secs(20);

#[derive(Clone, Default)]
pub(crate) struct TransactionsAreDecidedInTime {
    clue: Option<Clue>,
    judged: u64,
    /// Each producer's decisions: time, coordinator, and whether it commits.
    decided: SortedMap<ProducerId, Vec<(Time, NodeId, bool)>>,
    is_over: bool,
}

impl TransactionsAreDecidedInTime {
    /// Why a transaction that began at `since` is still open.
    fn fate(&self, producer: ProducerId, since: Time, world: &World) -> String {
        let of_it = self.decided.get(&producer).and_then(|all| all.iter().find(|(at, ..)| since <= *at));
        let Some((at, node, is_commit)) = of_it else { return "no coordinator has committed or aborted it".into() };
        let (coordinator, at) = (world.name(*node), at.seconds());
        let what = if *is_commit { "committed" } else { "aborted" };
        format!("{coordinator} {what} it at {at:.1} s, but this log never got the marker")
    }
}

impl Invariant for TransactionsAreDecidedInTime {
    fn name(&self) -> &'static str {
        "every transaction is decided in time"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        match entry.what {
            What::Witnessed(Event::TransactionMarked { partition, producer, is_commit, .. }) => {
                self.judged += 1;
                // The verdict says so if the simulator had to abort a transaction.
                if !is_commit {
                    before.excuses_abort(node, partition, producer);
                }
            }
            What::Witnessed(Event::TransactionDecided { producer, is_commit, .. }) => {
                self.decided.entry(producer).or_default().push((entry.time, node, is_commit));
            }
            // The first disk inspection: all writes have ended.
            What::LogStored { .. } if !self.is_over => {
                self.is_over = true;
                return before.partitions().try_for_each(|partition| {
                    let leaders = before.replicas(partition).filter(|(_, replica)| replica.leading.is_some());
                    let Some((node, leader)) = leaders.max_by_key(|(_, replica)| replica.leading) else {
                        return Ok(());
                    };
                    let Some(summary) = leader.transactions.summary() else { return Ok(()) };
                    let is_late = |(_, (_, since)): &(_, &(_, Time))| LIMIT <= entry.time.since(*since);
                    let Some((producer, (first, since))) = summary.open.iter().find(is_late) else { return Ok(()) };
                    if before.excuses(Excuse::DamagedLog, node, partition) {
                        return Ok(());
                    }
                    self.clue = Some(Clue::OpenTransaction { producer: Some(*producer), since: *since });
                    Err(format!(
                        "{}: on {}, the transaction of producer {producer} that starts at offset {first} has been \
                         open for {} s: {}",
                        before.words(partition),
                        before.name(node),
                        entry.time.since(*since).as_secs(),
                        self.fate(*producer, *since, before)
                    ))
                });
            }
            _ => {}
        }
        Ok(())
    }

    fn clue(&self) -> Option<Clue> {
        self.clue.clone()
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
