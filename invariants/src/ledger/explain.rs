//! Finds the observed event that explains an anomaly, for the very records that show it.
//!
//! | anomaly | explained by |
//! |---|---|
//! | a record is lost | the election that discarded it; with `acks=0`, a disturbance while it was under way |
//! | it is there twice | its own retries; with idempotence, a retry and an election that replaced one of the copies |
//! | it is overtaken | its loss or its retry |
//! | a consumer skips or repeats | an election that replaced those offsets, or a reset from an out-of-range position |
//! | a group's offsets go back | a loss in its partition of `__consumer_offsets` |
//! | an input has two results | that, a loss of inputs or of a transaction, or the expiry of the group's offset |

use std::ops::Range;
use std::time::Duration;

use evidence::history::{Detail, Kind, Row, Sent};
use evidence::internal::Replaced;
use evidence::{Acks, Excuse, Outcome};
use model::Time;
use model::sorted::SortedSet;

use super::{Ledger, period};
use crate::history::{Anomaly, Gravity, Terms};

const OFFSETS: &str = "__consumer_offsets";
const TRANSACTIONS: &str = "__transaction_state";
/// A member that runs polls more often than this, and no scenario has a shorter session.
const SESSION_MIN: Duration = Duration::from_secs(1);

/// What an anomaly is about, as far as that applies.
#[derive(Clone, Copy, Default)]
pub(crate) struct Subject<'s> {
    /// The most suspect first.
    pub(crate) offsets: &'s [i64],
    pub(crate) records: &'s [u32],
    /// The operations that contradict each other. The last one shows it.
    pub(crate) operations: &'s [u32],
    pub(crate) group: Option<u32>,
}

/// An excuse, and the time of the event behind it.
pub(crate) type Allowance = (Excuse, Time);

impl<'a> Ledger<'a> {
    pub(crate) fn explain(&self, anomaly: Anomaly, key: u32, subject: Subject<'_>) -> (Gravity, Option<Allowance>) {
        if let Some(allowance) = self.observed(anomaly, key, subject) {
            return (Gravity::Allowed, Some(allowance));
        }
        let gravity = self.unobserved_terms(key, subject.records.first().copied()).gravity(anomaly);
        (gravity, (gravity == Gravity::Allowed).then_some((Excuse::Claims, Time::ZERO)))
    }

    /// The weak settings whose effects on a record could not be observed, and so are taken on trust.
    pub(crate) fn unobserved_terms(&self, key: u32, record: Option<u32>) -> Terms {
        let is_traced = self.logs.get(key as usize).is_some_and(|log| log.is_traced);
        let terms = match record.and_then(|record| self.send(record)).map(|(row, _)| self.client(row)) {
            Some(client) if client.is_declared => {
                client.terms.of_producer(if is_traced { Acks::All } else { client.terms.acks }, true)
            }
            Some(client) => client.terms,
            None => Terms::of(&self.table.claims),
        };
        if is_traced { terms.without_lost_commits() } else { terms }
    }

    fn observed(&self, anomaly: Anomaly, key: u32, subject: Subject<'_>) -> Option<Allowance> {
        let Subject { offsets, records, operations, group } = subject;
        let rows = || operations.iter().map(|operation| self.table.row(*operation));
        let during = rows().map(period).reduce(|one, other| one.start.min(other.start)..one.end.max(other.end));
        let during = during.unwrap_or(Time::ZERO..Time(u64::MAX));
        let mut sends = records.iter().filter_map(|record| self.send(*record));
        let replaced =
            || self.replaced(key, during.end, |one| offsets.iter().any(|offset| one.offsets.contains(offset)));
        match anomaly {
            Anomaly::LostWrite | Anomaly::Unseen | Anomaly::TornTransaction => {
                sends.map(|(row, sent)| self.loss(row, sent)).reduce(Option::and)?
            }
            Anomaly::Duplicate | Anomaly::AcknowledgedElsewhere => {
                let (row, sent) = sends.next()?;
                let has_retried = offsets.len() <= 1 + self.retries_in_doubt(sent.record);
                let destroyed = || {
                    let at = self
                        .earlier_copies_destroyed_at(sent.record, offsets)
                        .filter(|_| anomaly == Anomaly::Duplicate);
                    Some((Excuse::DestroyedRecords, at?))
                };
                // The retry of a destroyed batch is out of sequence, so the Java client sends it and the batches
                // after it again in a new epoch.
                let renumbered = || {
                    let first = offsets.first().filter(|_| anomaly == Anomaly::Duplicate && offsets.len() == 2)?;
                    let destroyed = self.destroyed_attempt(sent.record, *first);
                    destroyed
                        .filter(|(_, at)| self.follows_lost(row, sent, *at))
                        .or_else(|| self.follows_replaced(row, sent, *first))
                };
                match self.client(row) {
                    client if client.is_declared && !has_retried => None,
                    client if client.is_declared && !client.terms.idempotent => {
                        Some((Excuse::Retry, period(row).start))
                    }
                    _ => replaced().or_else(destroyed).or_else(renumbered).or_else(|| {
                        let (sending, mut all) = (period(row), self.log_of(sent.record).idle.iter());
                        let idle = all.find(|idle| sending.start <= idle.start && idle.end <= sending.end)?;
                        Some((Excuse::ExpiredProducer, idle.end))
                    }),
                }
            }
            Anomaly::NonmonotonicSend | Anomaly::IntNonmonotonicSend => {
                let destroyed =
                    || self.destroyed_attempt(*records.first().filter(|_| 1 < records.len())?, *offsets.first()?);
                sends.find_map(|(row, sent)| self.displacement(row, sent)).or_else(replaced).or_else(destroyed)
            }
            Anomaly::InconsistentOffset | Anomaly::RealtimeOrder | Anomaly::IntNonmonotonicPoll => replaced(),
            Anomaly::NonmonotonicPoll { .. } => replaced().or_else(|| {
                self.replaced(key, during.end, |one| offsets.iter().all(|offset| one.undeleted.contains(offset)))
            }),
            Anomaly::PollSkip { .. } | Anomaly::IntPollSkip => {
                let reused = || self.reused(key, *offsets.first()?, records.first().copied(), during.end);
                let reset = || {
                    self.reset(rows().next_back()?, key, offsets.last()?.saturating_add(1))
                        .filter(|_| anomaly != Anomaly::IntPollSkip)
                };
                replaced().or_else(reused).or_else(reset).or_else(|| {
                    // Unless its commit was confirmed, it may have been aborted until a later loss took the marker.
                    sends.find_map(|(row, sent)| {
                        self.lost_transaction(row, sent)
                            .filter(|(_, at)| *at <= during.end || row.outcome != Outcome::Ok)
                    })
                })
            }
            // The end offset does not include what only the leader has.
            Anomaly::StaleRead { .. }
                if sends.any(|(row, _)| self.client(row).is_declared && !self.client(row).terms.acks_all) =>
            {
                Some((Excuse::Claims, during.start))
            }
            Anomaly::StaleRead { .. } | Anomaly::DeletedRead => {
                let has_deleted = |one: &Replaced| offsets.iter().any(|offset| one.undeleted.contains(offset));
                replaced().or_else(|| self.replaced(key, during.end, has_deleted)).or_else(|| {
                    let mut deposed =
                        self.logs[key as usize].deposed.iter().filter(|_| anomaly == Anomaly::DeletedRead);
                    let is_served = deposed.any(|(kept, until)| {
                        during.start <= *until && offsets.last().is_some_and(|seen| kept.contains(seen))
                    });
                    is_served.then_some((Excuse::DeposedLeader, during.start))
                })
            }
            Anomaly::CommitRegression | Anomaly::AbortedCommit => {
                self.lost_offsets(self.table.groups.get(group?), &during)
            }
            Anomaly::DoubleOwnership => {
                let group = group?;
                // A member reports its assignment when it next polls.
                let own = self
                    .table
                    .rows()
                    .iter()
                    .filter(|row| rows().next().is_some_and(|first| first.process == row.process));
                let polled = own.map(|row| period(row).start).filter(|at| *at < during.start).max();
                let during = polled.unwrap_or(during.start)..during.end;
                self.lost_group(self.table.groups.get(group), &during).or_else(|| self.expired_group(group, &during))
            }
            // The lost abort marker leaves the records to the producer's next transaction.
            Anomaly::AbortedRead { in_transaction: true } => {
                sends.find_map(|(row, sent)| self.lost_transaction(row, sent)).filter(|(_, at)| *at <= during.end)
            }
            Anomaly::ResultTwice | Anomaly::ResultMissing => {
                let expired = self.rereads.iter().filter(|_| anomaly == Anomaly::ResultTwice).find(|one| {
                    (Some(one.group), one.key) == (group, key)
                        && offsets.iter().all(|input| one.offsets.contains(input))
                        && (during.start..=during.end).contains(&one.began)
                });
                let group = group.and_then(|group| self.lost_offsets(self.table.groups.get(group), &during));
                let group = group.or(expired.map(|one| one.allowance));
                let of_inputs = || {
                    self.replaced(key, during.end, |one| {
                        !one.offsets.is_empty() && offsets.iter().any(|input| *input < one.offsets.end)
                    })
                };
                group.or_else(of_inputs).or_else(|| sends.find_map(|(row, sent)| self.lost_transaction(row, sent)))
            }
            Anomaly::AbortedRead { in_transaction: false }
            | Anomaly::PrecommittedRead
            | Anomaly::InventedRecord
            | Anomaly::IntSendSkip
            | Anomaly::G0
            | Anomaly::G1c { .. }
            | Anomaly::CommittedTooFar => None,
        }
    }

    fn retries_in_doubt(&self, record: u32) -> usize {
        self.retries(record).iter().filter(|(_, in_doubt)| *in_doubt).count()
    }

    fn loss(&self, row: &Row, sent: Sent) -> Option<Allowance> {
        if let Some(at) = sent
            .offset()
            .and_then(|offset| self.destroyed_at(self.table.records.key(sent.record), offset, Some(sent.record)))
        {
            return Some((Excuse::DestroyedRecords, at));
        }
        if let Some(discarded) = self.discarded(row, sent) {
            let is_claimed = |excuse: &Excuse| *excuse == Excuse::NotReplicated && self.client(row).terms.acks_all;
            return discarded.excuse.filter(|excuse| !is_claimed(excuse)).map(|excuse| (excuse, discarded.at));
        }
        if let Some(allowance) = self.dropped(row, sent) {
            return Some(allowance);
        }
        let was_there = |one: &Replaced| {
            period(row).start <= one.until && sent.offset().is_some_and(|offset| one.offsets.contains(&offset))
        };
        self.replaced(self.table.records.key(sent.record), Time(u64::MAX), was_there)
            .or_else(|| self.lost_transaction(row, sent))
    }

    /// Why a record may be out of its producer's order.
    fn displacement(&self, row: &Row, sent: Sent) -> Option<Allowance> {
        let (client, during) = (self.client(row), period(row));
        if !client.terms.idempotent && !self.retries(sent.record).is_empty() {
            return Some((Excuse::Retry, during.start));
        }
        let disturbance = client.disturbed.iter().find(|one| one.start <= during.end && during.start <= one.end);
        self.loss(row, sent).or(disturbance.map(|one| (Excuse::NotAcknowledged, one.start)))
    }

    /// A fault that destroyed records below `offset` while `record` was in doubt. If its first attempt was among them,
    /// its retry follows the records that were sent after it.
    fn destroyed_attempt(&self, record: u32, offset: i64) -> Option<Allowance> {
        let sending = period(self.send(record).filter(|_| 0 < self.retries_in_doubt(record))?.0);
        let (_, at) =
            self.log_of(record).destroyed.iter().find(|(offsets, at)| {
                sending.contains(at) && offsets.iter().any(|destroyed| destroyed.start < offset)
            })?;
        Some((Excuse::DestroyedRecords, *at))
    }

    /// True if the fault at this time may have destroyed an earlier record of the same producer in this partition.
    fn follows_lost(&self, row: &Row, sent: Sent, at: Time) -> bool {
        let key = self.table.records.key(sent.record);
        self.any_earlier_send(row, sent, |one, earlier| {
            let is_destroyed = |offset| self.destroyed_at(key, offset, Some(earlier.record)).is_some();
            period(one).contains(&at) || earlier.offset().is_none_or(is_destroyed)
        })
    }

    /// A leader that lacked an earlier record of the producer while `sent` was in doubt, and so found it out of
    /// sequence. Its first attempt, at `offset`, survives if a replica with the old log leads again.
    fn follows_replaced(&self, row: &Row, sent: Sent, offset: i64) -> Option<Allowance> {
        let sending = Some(period(row)).filter(|_| 0 < self.retries_in_doubt(sent.record))?;
        self.replaced(self.table.records.key(sent.record), sending.end, |lost| {
            let is_lost = |earlier: Sent| earlier.offset().is_some_and(|at| at < offset && lost.offsets.contains(&at));
            sending.start <= lost.until && self.any_earlier_send(row, sent, |_, earlier| is_lost(earlier))
        })
    }

    /// True if one of the records that the same producer sent to the same partition before `sent` matches.
    fn any_earlier_send(&self, row: &Row, sent: Sent, matches: impl Fn(&Row, Sent) -> bool) -> bool {
        let key = self.table.records.key(sent.record);
        // A pipelined producer is one process for each record in flight.
        let own = self.table.rows().iter().filter(|one| self.client(one).name == self.client(row).name);
        own.flat_map(|one| self.table.sends(one).iter().map(move |earlier| (one, *earlier)))
            .take_while(|(_, earlier)| earlier.record != sent.record)
            .any(|(one, earlier)| self.table.records.key(earlier.record) == key && matches(one, earlier))
    }

    /// The loss of a transaction's marker or of its decision, either of which can reverse its outcome.
    fn lost_transaction(&self, row: &Row, sent: Sent) -> Option<Allowance> {
        if row.kind != Kind::Txn {
            return None;
        }
        let (client, during) = (self.client(row), period(row));
        // The coordinator stores a commit before it confirms it. It may abort a transaction at any time.
        let decided_by = if row.outcome == Outcome::Ok { during.end } else { Time(u64::MAX) };
        let of_state = self.losses_of(TRANSACTIONS, client.transactional_id).filter(|one| one.since <= decided_by);
        let of_log = self.log_of(sent.record).replaced.iter().copied();
        let of_log = of_log.filter(|one| !one.offsets.is_empty() && sent.offset().is_none_or(|at| one.stable <= at));
        of_log
            .chain(of_state)
            .filter(|one| during.start <= one.until)
            .min_by_key(|one| one.at)
            .map(|one| (one.excuse, one.at))
    }

    /// The same for the transaction of this record, if it was lost by `time`.
    pub(crate) fn reversed(&self, record: u32, time: Time) -> Option<Allowance> {
        let (row, sent) = self.send(record)?;
        self.lost_transaction(row, sent).filter(|(_, at)| *at <= time)
    }

    /// An election up to `time` that has changed the log in this way.
    pub(crate) fn replaced(&self, key: u32, time: Time, explains: impl Fn(&Replaced) -> bool) -> Option<Allowance> {
        let mut all = self.logs.get(key as usize)?.replaced.iter();
        all.find(|one| one.at <= time && explains(one)).map(|one| (one.excuse, one.at))
    }

    /// A consumer may have passed a marker or an aborted record, whose offset went to `record` after a later loss.
    pub(crate) fn reused(&self, key: u32, offset: i64, record: Option<u32>, passed: Time) -> Option<Allowance> {
        let send = record.and_then(|record| self.send(record));
        let was_there = send.is_some_and(|(row, sent)| sent.offset() == Some(offset) && period(row).end < passed);
        self.replaced(key, Time(u64::MAX), |one| one.offsets.contains(&offset)).filter(|_| !was_there)
    }

    /// Why the consumer of this poll may have jumped from `position` to the end of the log.
    pub(crate) fn reset(&self, poll: &Row, key: u32, position: i64) -> Option<Allowance> {
        let deletion = self.logs[key as usize].starts.iter().find(|(_, start)| position < *start);
        let (at, _) = deletion.filter(|(at, _)| self.client(poll).resets_to_latest && *at <= period(poll).end)?;
        Some((Excuse::OffsetReset, *at))
    }

    /// A loss of a group's state in this period, or of a transaction that may have had its offsets.
    pub(crate) fn lost_offsets(&self, group: &str, during: &Range<Time>) -> Option<Allowance> {
        self.internal.first()?;
        self.lost_group(group, during).or_else(|| {
            let writers = self.table.rows().iter().filter(|row| row.kind == Kind::Txn).map(|row| self.client(row));
            let members = writers.filter(|client| client.group.is_none_or(|own| own == group));
            let ids: SortedSet<Option<&str>> = members.map(|client| client.transactional_id).collect();
            ids.into_iter().find_map(|id| self.lost_state(TRANSACTIONS, id, during))
        })
    }

    pub(crate) fn lost_group(&self, group: &str, during: &Range<Time>) -> Option<Allowance> {
        self.lost_state(OFFSETS, Some(group), during)
    }

    /// A time in this period at which a group may have been deleted, after which its generations start over: all its
    /// members were silent or cut off, and it had no offsets, or they had expired.
    fn expired_group(&self, group: u32, during: &Range<Time>) -> Option<Allowance> {
        let (table, rows) = (self.table, self.table.rows());
        let is_of_group = |row: &&Row| {
            matches!(table.detail(row),
                Some(Detail::Membership { group: own, .. } | Detail::Offsets { group: own, .. }) if *own == group)
        };
        let members: SortedSet<u32> = rows.iter().filter(is_of_group).map(|row| row.process).collect();
        let commits = rows.iter().filter(is_of_group).filter(|row| row.kind == Kind::Commit);
        let first_commit = commits.filter(|row| row.outcome == Outcome::Ok).map(|row| period(row).end).min();
        let own = rows.iter().filter(|row| members.contains(&row.process) && !self.is_cut_off(row));
        let times = own.flat_map(|row| [Some(row.asked), row.told]).filter_map(|at| at?.time);
        let times: SortedSet<Time> = times.chain([during.start]).collect();
        let times: Vec<Time> = times.range(during.start..=during.end).copied().collect();
        times.windows(2).find_map(|pair| {
            let has_offsets = first_commit.is_some_and(|at| at <= pair[0]);
            let needed = if has_offsets { self.offsets_retention } else { SESSION_MIN };
            (needed <= pair[1].since(pair[0])).then_some((Excuse::ExpiredOffsets, pair[0]))
        })
    }

    fn lost_state(&self, topic: &str, id: Option<&str>, during: &Range<Time>) -> Option<Allowance> {
        let mut losses = self.losses_of(topic, id);
        losses.find(|one| during.start <= one.until && one.at <= during.end).map(|one| (one.excuse, one.at))
    }

    /// The losses in the partition of an internal topic that has this id, or in all if the id is unknown.
    fn losses_of(&self, topic: &str, id: Option<&str>) -> impl Iterator<Item = &'a Replaced> {
        let own = id.and_then(|id| partition_of_id(id, *self.partitions.get(topic)?));
        self.internal.iter().copied().filter(move |one| {
            one.key
                .rsplit_once('/')
                .is_some_and(|(of, index)| of == topic && own.is_none_or(|own| index.parse() == Ok(own)))
        })
    }
}

/// Kafka places a group or a transactional id by Java's `String.hashCode`.
pub(crate) fn partition_of_id(id: &str, partitions: u32) -> Option<u32> {
    let hash = id.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(unit.into()));
    hash.checked_abs().unwrap_or(0).unsigned_abs().checked_rem(partitions)
}
