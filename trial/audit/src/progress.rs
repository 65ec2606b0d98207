//! Whether the application has recovered from a fault or finished its work, as far as the traffic shows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::Time;
use model::sorted::SortedMap;
use protocol::wire::Key;

use crate::checks::Checks;
use crate::expectation::Expectation;
use crate::findings::pipelines::Matched;
use crate::findings::sends::unresolved;
use crate::findings::stalls::long_wait;
use crate::positions::{Positions, Reader};
use crate::shares::SharedRecord;
use crate::traffic::{Exchange, Outcome, Partition, Traffic, TransactionState};

/// How long a pipeline must write nothing before it counts as idle. It may still be about to write a duplicate.
const IDLE: Duration = Duration::from_secs(2);
/// The same if nothing says what it will write.
const IDLE_OPEN_ENDED: Duration = Duration::from_secs(10);
/// Longer than the default backoffs of the common clients.
const STUCK: Duration = Duration::from_secs(15);
/// More than the interval at which a coordinator looks for transactions that have timed out.
const ABORT_DELAY_MAX: Duration = Duration::from_secs(15);
/// A rebalance that takes this long has waited for a member.
const LONG_REBALANCE: Duration = Duration::from_secs(5);

/// Where each partition ended at one moment.
#[derive(Clone, Debug)]
pub struct Mark {
    pub(crate) at: Time,
    pub(crate) ends: SortedMap<Partition, i64>,
}

impl Mark {
    /// Captures the end offsets seen so far.
    pub fn new(traffic: &Traffic, now: Time) -> Mark {
        Mark { at: now, ends: traffic.positions.ends.clone() }
    }

    /// True if no rebalance is under way, and running processes have fetched the feed up to here.
    pub fn is_fetched(&self, traffic: &Traffic) -> bool {
        let is_fetched = |(partition, end): (&Partition, &i64)| {
            // A share group gives a new member only the records that are not finished.
            let is_shared = traffic.shares.keys().any(|(_, shared)| shared == partition);
            *end <= traffic
                .fetched_by(partition, |process| is_shared || traffic.is_batch || traffic.gone_since(process).is_none())
        };
        self.ends.iter().filter(|(partition, _)| traffic.positions.fed.contains(partition)).all(is_fetched)
            && !joins(traffic).any(|join| join.outcome == Outcome::Waiting)
    }

    /// True if it is fetched, and each running consumer has had a result since: an output or a commit. Fetches alone
    /// prove nothing, because a client fetches ahead while its application hangs.
    pub fn has_progress(&self, traffic: &Traffic, now: Time) -> bool {
        let Positions { last_inputs, last_results, .. } = &traffic.positions;
        let mut running = last_inputs.iter().filter(|(process, _)| traffic.gone_since(**process).is_none());
        let works = |(process, input): (&u32, &Time)| Some(self.at.min(*input)) <= last_results.get(process).copied();
        self.is_fetched(traffic) && (running.all(works) || self.is_committed(traffic, now))
    }

    /// True if every group has committed what it reads up to here.
    pub fn is_committed(&self, traffic: &Traffic, now: Time) -> bool {
        self.ends.iter().all(|(partition, end)| {
            let mut readers = traffic.readers(partition).into_iter();
            readers.all(|(group, reader)| *end <= traffic.processed(group, partition, reader.committed, now))
        })
    }

    /// Moves on to the known ends of the partitions that the application does not write. It could put off the others
    /// for ever.
    pub fn follow_input(&mut self, traffic: &Traffic) {
        let inputs = traffic.positions.ends.iter().filter(|(one, _)| !traffic.positions.written.contains_key(*one));
        self.ends.extend(inputs.map(|(partition, end)| (partition.clone(), *end)));
    }

    /// True if the application has done its work up to here, and nothing is overdue. It may still be sending other
    /// records. Reads all traffic.
    pub fn is_settled(&self, traffic: &Traffic, checks: &Checks, now: Time) -> bool {
        let is_overdue = |one: &Exchange| one.outcome == Outcome::Waiting && one.sent + long_wait(one) <= now;
        self.is_fetched(traffic)
            && self.is_committed(traffic, now)
            && is_quiet(traffic, checks, now)
            && !traffic.exchanges.iter().any(is_overdue)
            && unresolved(traffic).iter().all(|send| send.outcome == Outcome::Waiting && now < send.sent + IDLE)
            && has_all_outputs(traffic, checks)
    }

    /// When a group last committed more of an input that ends: one that the application does not write, or its own
    /// records up to here.
    pub fn last_advance(&self, traffic: &Traffic) -> Time {
        let readers = traffic.positions.readers.iter().flat_map(|(one, all)| all.values().map(move |own| (one, own)));
        let advance = |(partition, reader): (&Partition, &Reader)| {
            let (highest, since) = reader.highest?;
            let is_own = traffic.positions.written.contains_key(partition);
            (!is_own || Some(&highest) < self.ends.get(partition)).then_some(since)
        };
        readers.filter_map(advance).max().unwrap_or(Time::ZERO)
    }
}

/// What the application has been seen to do. It decides which faults can affect the application.
#[derive(Debug)]
#[non_exhaustive]
pub struct Usage {
    /// With the number of records that were sent to each.
    pub written: Vec<(Partition, usize)>,
    /// The partitions that it fetches from and that have records, with the number of their offsets.
    pub read: Vec<(Partition, usize)>,
    /// The application commits offsets or uses a share group.
    pub commits: bool,
    /// Some producer uses transactions.
    pub has_transactions: bool,
    /// Some producer waits for its responses.
    pub has_acks: bool,
    /// Its first commit or its first output may still come.
    pub is_early: bool,
    /// The longest `max.poll.interval.ms` of its group members.
    pub poll_interval: Option<Duration>,
    /// The latest `session.timeout.ms`.
    pub session_timeout: Option<Duration>,
    /// The latest `transaction.timeout.ms`.
    pub transaction_timeout: Option<Duration>,
    /// The latest `request.timeout.ms` of a producer.
    pub request_timeout: Option<Duration>,
    /// The topics that it writes with `acks=0` or `acks=1`.
    pub weakly_acked: BTreeSet<Arc<str>>,
    /// Its consumer groups.
    pub groups: BTreeSet<Arc<str>>,
    /// That of its latest transaction.
    pub transactional_id: Option<Arc<str>>,
    /// The request with which its first transaction began.
    pub opening: Option<Key>,
    /// The topics that it writes, and for which it commits offsets too, such as retry topics.
    pub relayed: BTreeSet<Arc<str>>,
    /// When it last wrote to each topic.
    pub last_writes: BTreeMap<Arc<str>, Time>,
}

impl Usage {
    /// Summarizes the traffic so far.
    pub fn of(traffic: &Traffic, now: Time) -> Usage {
        let positions = &traffic.positions;
        let is_kept = |(partition, _): &(Partition, usize)| !traffic.deleted_topics.contains(&partition.topic);
        let written = positions.written.iter().map(|(partition, written)| (partition.clone(), written.records));
        let read = positions.fetched.keys().map(|one| (one.clone(), traffic.fetched_by(one, |_| true) as usize));
        let is_relayed = |one: &&Partition| traffic.readers(one).iter().any(|(_, reader)| reader.committed.is_some());
        let mut last_writes = BTreeMap::new();
        for (partition, written) in &positions.written {
            let last: &mut Time = last_writes.entry(partition.topic.clone()).or_default();
            *last = written.last.max(*last);
        }
        Usage {
            relayed: positions.written.keys().filter(is_relayed).map(|one| one.topic.clone()).collect(),
            last_writes,
            written: written.filter(is_kept).collect(),
            read: read.filter(|(_, offsets)| 0 < *offsets).filter(is_kept).collect(),
            commits: !(positions.committing.is_empty() && traffic.shares.is_empty()),
            has_transactions: !traffic.transactions.is_empty(),
            has_acks: positions.has_acks,
            is_early: traffic.may_commit_yet(now),
            poll_interval: positions.poll_interval,
            session_timeout: positions.session_timeout,
            transaction_timeout: traffic.transactions.last().and_then(|last| last.timeout),
            request_timeout: positions.request_timeout,
            weakly_acked: positions.weakly_acked.clone(),
            groups: traffic.reading_groups(),
            opening: traffic.transactions.first().and_then(|first| {
                let mut own = traffic.exchanges.iter().filter(|one| one.client == first.client).map(|one| one.api);
                own.find(|api| matches!(api, Key::AddPartitionsToTxn | Key::AddOffsetsToTxn | Key::Produce))
            }),
            transactional_id: traffic.transactions.last().map(|last| last.id.clone()),
        }
    }
}

/// The time until which the application has had to wait, or will have to, for a timeout that the wire shows: the
/// session or the transaction of a process that has ended, a rebalance, an acquisition lock, or the metadata refresh
/// that finds a new topic. Only those count that began before `before`, so that an application cannot put off its
/// verdict for ever.
pub fn timeouts_end(traffic: &Traffic, before: Time, now: Time) -> Time {
    let gone = |client: usize| traffic.gone_since(traffic.clients[client].process).filter(|gone| *gone < before);
    let sessions = traffic.clients.iter().enumerate().filter_map(|(index, client)| {
        let (gone, timeout) = (gone(index)?, client.session_timeout?);
        // The session of a member that died during a rebalance begins when the rebalance ends.
        let last_join = joins(traffic).rfind(|join| join.client == index);
        let was_joining = last_join.is_some_and(|join| matches!(join.outcome, Outcome::Disconnected { .. }));
        Some(gone + timeout * if was_joining { 2 } else { 1 })
    });
    let rebalances = joins(traffic)
        .filter(|join| join.sent < before)
        .filter_map(|join| Some(join.outcome.at().unwrap_or(now)).filter(|ended| join.sent + LONG_REBALANCE <= *ended));
    let open = traffic.transactions.iter().filter(|one| one.state == TransactionState::Open);
    let transactions = open.filter_map(|one| gone(one.client).and(Some(one.began + one.timeout? + ABORT_DELAY_MAX)));
    let held = traffic.shares.values().flat_map(SortedMap::values).filter(|record| !record.is_settled());
    let locks = held.filter_map(|record| record.deliveries.last().filter(|last| last.locked < before));
    sessions
        .chain(rebalances)
        .chain(transactions)
        .chain(locks.map(|last| last.locked + last.lock))
        .chain(traffic.discovery_end(before))
        .max()
        .unwrap_or(Time::ZERO)
}

/// True if the application has not written a result for a while.
pub fn is_quiet(traffic: &Traffic, checks: &Checks, now: Time) -> bool {
    let mut outputs = traffic.positions.written.iter().filter(|(partition, _)| checks.judges(&partition.topic));
    let may_go_on = || {
        traffic.last_work().is_some_and(|last| now < last + IDLE_OPEN_ENDED) || Some(now) < traffic.discovery_end(now)
    };
    outputs.all(|(_, written)| written.last + IDLE <= now)
        && traffic.external.sinks().all(|(_, sink)| sink.changed + IDLE <= now)
        && !(checks.is_open_ended() && may_go_on())
}

/// True if no send awaits its retry, and every output that `checks` demand has been acknowledged. Reads all traffic.
pub fn is_complete(traffic: &Traffic, checks: &Checks) -> bool {
    unresolved(traffic).is_empty() && has_all_outputs(traffic, checks)
}

fn has_all_outputs(traffic: &Traffic, checks: &Checks) -> bool {
    let records = |topic: &str| traffic.confirmed_records(topic);
    let mut matched = checks.pipelines.iter().filter_map(|one| Matched::new(one, traffic, &records).ok());
    matched.all(|all| all.missing().next().is_none())
        && checks.baselines.iter().all(|baseline| baseline.differences(&records(&baseline.topic)).is_empty())
}

/// True if an exactly-once pipeline has had too many outputs of one input acknowledged. Reads all traffic.
pub fn has_duplicate(traffic: &Traffic, checks: &Checks) -> bool {
    // Otherwise one of the two may be lost yet, or have an input that is not known to be written.
    let is_certain = traffic.sends.iter().all(|send| send.acks == -1);
    let is_fed = |topic: &str| traffic.positions.fed.iter().any(|partition| *partition.topic == *topic);
    let mut matched = (checks.pipelines.iter().filter(|one| is_certain && is_fed(&one.input)))
        .filter_map(|one| Matched::new(one, traffic, &|topic| traffic.confirmed_records(topic)).ok());
    // A run must go on after a duplicate that may be accepted.
    !checks.accepts(crate::Kind::DuplicateOutput)
        && matched.any(|all| all.has_unique_ids() && all.duplicates().next().is_some())
}

/// True if all input has been fetched and committed, and each pipeline has processed its input.
pub fn is_drained(traffic: &Traffic, expectations: &[Expectation], now: Time) -> bool {
    let (mark, checks) = (Mark::new(traffic, now), expectations.into());
    mark.is_fetched(traffic)
        && mark.is_committed(traffic, now)
        && is_quiet(traffic, &checks, now)
        && is_complete(traffic, &checks)
}

/// When the application last had records acknowledged, or fetched any.
pub fn last_progress(traffic: &Traffic) -> Option<Time> {
    let mut own = traffic.sends.iter().rev().filter(|send| !traffic.clients[send.client].is_feed);
    let written = own.find(|send| send.outcome.is_success() || send.acks == 0).map(|send| send.sent);
    // A pipeline that only fetches ahead is not working yet.
    written.or_else(|| {
        let read = traffic.reads.iter().rfind(|read| !read.offsets.is_empty());
        read.map(|read| read.received).max(traffic.last_share_delivery)
    })
}

/// True if the application has made no progress for long after `since`, and waits for no response or acquisition lock.
pub fn is_idle(traffic: &Traffic, since: Time, now: Time) -> bool {
    let is_held = |exchange: &Exchange| exchange.outcome == Outcome::Waiting && exchange.sent + IDLE < now;
    let is_locked = |record: &SharedRecord| {
        !record.is_settled() && record.deliveries.last().is_some_and(|last| now < last.locked + last.lock + IDLE)
    };
    last_progress(traffic).map_or(since, |last| last.max(since)) + STUCK <= now
        && !traffic.exchanges.iter().any(is_held)
        && !traffic.shares.values().flat_map(SortedMap::values).any(is_locked)
}

fn joins(traffic: &Traffic) -> impl DoubleEndedIterator<Item = &Exchange> {
    traffic.positions.joins.iter().map(|index| &traffic.exchanges[*index])
}

pub(crate) fn is_join(api: Key) -> bool {
    matches!(api, Key::JoinGroup | Key::SyncGroup)
}
