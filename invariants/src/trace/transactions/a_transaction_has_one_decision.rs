//! A transaction has one decision, the same in every log (KIP-98).
//!
//! Violated if a producer epoch is committed in one place and aborted in another, or a marker precedes the
//! coordinator's decision. Since KIP-890 each transaction has its own epoch. A producer that keeps its epoch can start
//! the next transaction once the last one's markers are written, and may write in the epoch of a coordinator-initiated
//! abort's markers. A delayed marker of its earlier transactions is legal if it ends no records or reaches a deposed
//! leader.
//!
//! Also violated if a marker that raised the epoch ends records of that new epoch: they belong to the next transaction
//! (KIP-1228).
//!
//! If the scenario allows it, a transaction of version 1 that a delayed EndTxn or marker ends is excused here, and ends
//! the run.

use evidence::audit::Audit;
use evidence::{Annotation, Entry, Excuse, What};
use model::sorted::{SortedMap, SortedSet};
use model::{Event, Offset, PartitionId, ProducerId, Time};

use crate::trace::{Invariant, NodeId, World};

#[derive(Clone, Default)]
pub(crate) struct ATransactionHasOneDecision {
    /// The last decision, by producer, the epoch of its markers, and whether that is the epoch of its records too.
    decided: SortedMap<(ProducerId, i16, bool), Decided>,
    /// Markers of producers that keep their epoch. Followers may copy them after the next transaction is decided.
    /// An offset can have several, because a handover may bring back the one that an election has replaced.
    markers: SortedSet<(PartitionId, Offset, ProducerId, bool)>,
    /// Every decision in an epoch that its producer kept.
    outcomes: SortedSet<(ProducerId, i16, bool)>,
    /// When the decisions were made that were lost, and made otherwise afterwards. Logs can have either marker.
    reversed: SortedMap<(ProducerId, i16), Time>,
    /// The producers that have an unanswered EndTxn, and are not committing a transaction.
    unanswered: SortedMap<ProducerId, Unanswered>,
    /// When a leader last appended a marker of each producer.
    marked_at: SortedMap<(PartitionId, ProducerId), Time>,
    judged: u64,
}

#[derive(Clone, Copy)]
struct Unanswered {
    epoch: i16,
    /// Since its last transaction. Until then, a new coordinator may repeat the decision of that one.
    has_written: bool,
    is_aborting: bool,
}

impl Unanswered {
    /// True if only the unanswered request explains this decision.
    fn explains(&self, epoch: i16, is_commit: bool) -> bool {
        self.epoch == epoch && self.has_written && (is_commit || !self.is_aborting)
    }
}

#[derive(Clone, Copy)]
struct Decided {
    is_commit: bool,
    coordinator_epoch: i32,
    /// At least one log has the marker.
    has_marker: bool,
    /// The producer has written records of its next transaction.
    has_next_records: bool,
    at: Time,
}

fn word(is_commit: bool) -> &'static str {
    if is_commit { "committed" } else { "aborted" }
}

impl Invariant for ATransactionHasOneDecision {
    fn name(&self) -> &'static str {
        "a transaction has one decision"
    }

    fn observe(&mut self, entry: &Entry, node: NodeId, before: &World) -> Result<(), String> {
        let name = before.name(node);
        if let Some(Annotation::Audit(Audit::EndTxn { producer, is_commit, is_done })) = before.annotation {
            if let Some(one) = self.unanswered.remove(&producer).filter(|_| !is_commit && !is_done) {
                self.unanswered.insert(producer, Unanswered { is_aborting: true, ..one });
            }
            if is_done && before.end_txn_may_be_late {
                let decisions = self.decided.range((producer, 0, false)..=(producer, i16::MAX, true));
                let epoch = decisions.rev().find_map(|(&(_, epoch, keeps_epoch), _)| keeps_epoch.then_some(epoch));
                let idle = |epoch| (producer, Unanswered { epoch, has_written: false, is_aborting: false });
                self.unanswered.extend(epoch.map(idle));
            }
        }
        match entry.what {
            What::Witnessed(Event::TransactionDecided {
                producer,
                producer_epoch: epoch,
                keeps_epoch,
                is_commit,
                coordinator_epoch,
            }) => {
                self.judged += 1;
                // A deposed coordinator may still carry out the decision of an earlier transaction in this epoch.
                let last = self.decided.get(&(producer, epoch, keeps_epoch));
                let is_deposed = last.is_some_and(|last| coordinator_epoch < last.coordinator_epoch);
                if keeps_epoch && is_deposed && self.outcomes.contains(&(producer, epoch, is_commit)) {
                    return Ok(());
                }
                if keeps_epoch && self.unanswered.get(&producer).is_some_and(|one| one.explains(epoch, is_commit)) {
                    before.excuses_since(Excuse::LateEndTxn, Some(node), None, Some(entry.time));
                }
                // A new coordinator repeats the last decision if its log lacks the completion. It writes no markers if
                // it then hands over to a longer log, so those of the first decision count.
                let has_marker = last.is_some_and(|last| {
                    (last.is_commit, last.has_marker) == (is_commit, true)
                        && last.coordinator_epoch < coordinator_epoch
                        && (!last.has_next_records || before.coordinator_lacks_records(node, coordinator_epoch))
                });
                let has_next_records = has_marker && last.is_some_and(|last| last.has_next_records);
                let decided = Decided { is_commit, coordinator_epoch, has_marker, has_next_records, at: entry.time };
                let earlier = self.decided.insert((producer, epoch, keeps_epoch), decided);
                self.outcomes.extend(keeps_epoch.then_some((producer, epoch, is_commit)));
                let may_differ = |before: &Decided| keeps_epoch && before.has_marker;
                if let Some(earlier) = earlier.filter(|earlier| earlier.is_commit != is_commit && !may_differ(earlier))
                {
                    if before.excuses_lost_decision(producer, earlier.at) {
                        self.reversed.entry((producer, epoch)).or_insert(earlier.at);
                        return Ok(());
                    }
                    let (now, then) = (word(is_commit), word(!is_commit));
                    return Err(format!(
                        "{name} decides that the transaction of producer {producer}, epoch {epoch}, is {now}, but it \
                         was already {then}"
                    ));
                }
            }
            What::Witnessed(Event::TransactionAppended { partition, producer, producer_epoch, .. }) => {
                let leads = before.replica(partition, node).is_some_and(|replica| replica.leading.is_some());
                self.unanswered.entry(producer).and_modify(|one| one.has_written |= leads);
                self.decided.entry((producer, producer_epoch, true)).and_modify(|last| last.has_next_records |= leads);
            }
            What::Witnessed(Event::TransactionMarked {
                partition,
                producer,
                producer_epoch: epoch,
                is_commit,
                offset,
                ..
            }) => {
                self.judged += 1;
                // A leader's marker is never a copy, even at the offset of a truncated one.
                let replica = before.replica(partition, node);
                let leads = replica.is_some_and(|replica| replica.leading.is_some());
                let marker = (partition, offset, producer, is_commit);
                let is_copy = !leads && self.markers.contains(&marker);
                let last = replica.and_then(|one| one.transactions.last(producer, offset));
                let ends_own_epoch = last.is_some_and(|last| !last.is_marker() && last.epoch == epoch);
                let newest = before.partition(partition).and_then(|state| state.newest());
                let is_deposed = replica
                    .and_then(|one| one.leading)
                    .zip(newest)
                    .is_some_and(|(own, newest)| own < newest.leader_epoch);
                let has_no_effect = is_deposed || leads && last.is_some_and(|last| last.is_marker());
                let marked_at = leads.then(|| self.marked_at.insert((partition, producer), entry.time)).flatten();
                // The last decision has its marker here already, and the producer has written since.
                let is_late = |kept: &Decided| {
                    kept.is_commit == is_commit
                        && marked_at
                            .zip(last)
                            .is_some_and(|(marked_at, last)| kept.at <= marked_at && marked_at < last.at)
                };
                if before.end_txn_may_be_late
                    && ends_own_epoch
                    && !is_deposed
                    && self.decided.get(&(producer, epoch, true)).is_some_and(is_late)
                {
                    before.excuses_since(Excuse::LateEndTxn, Some(node), Some(partition), Some(entry.time));
                }
                let decision_of = |epoch| self.decided.get(&(producer, epoch, false)).map(|decided| decided.is_commit);
                // A repair restores a lost marker with the epoch of the records that it ends.
                let is_restored = replica.and_then(|one| one.log.holding(offset)).is_some_and(|one| one.is_compacted());
                if is_restored && !leads && decision_of(epoch.saturating_add(1)) == Some(is_commit) {
                    before.excuses_missing(node, partition, offset..offset.plus(1));
                    return Ok(());
                }
                let bumped = decision_of(epoch);
                let why = match (self.decided.get_mut(&(producer, epoch, true)), bumped) {
                    (Some(_), _) if is_copy => return Ok(()),
                    (Some(kept), _) if kept.is_commit == is_commit => {
                        self.markers.insert(marker);
                        kept.has_marker = true;
                        return Ok(());
                    }
                    (Some(_), _) if has_no_effect && self.outcomes.contains(&(producer, epoch, is_commit)) => {
                        self.markers.insert(marker);
                        return Ok(());
                    }
                    (_, Some(decision))
                        if decision == is_commit
                            && (!ends_own_epoch || before.excuses(Excuse::DamagedLog, node, partition)) =>
                    {
                        return Ok(());
                    }
                    (None, Some(decision)) if decision == is_commit => {
                        "that was decided of the previous transaction, and the marker ends the next one".into()
                    }
                    (Some(&mut Decided { is_commit: decision, .. }), _) | (None, Some(decision)) => {
                        format!("the coordinator decided that it is {}", word(decision))
                    }
                    (None, None) => "no coordinator has decided that".into(),
                };
                if self.reversed.get(&(producer, epoch)).is_some_and(|at| before.excuses_lost_decision(producer, *at)) {
                    return Ok(());
                }
                if !is_commit && (is_copy || before.excuses_abort(node, partition, producer)) {
                    self.markers.insert(marker);
                    return Ok(());
                }
                return Err(format!(
                    "{partition}: a marker on {name} says that the transaction of producer {producer}, epoch {epoch}, \
                     is {}, but {why}",
                    word(is_commit)
                ));
            }
            _ => {}
        }
        Ok(())
    }

    fn judged(&self) -> u64 {
        self.judged
    }
}
