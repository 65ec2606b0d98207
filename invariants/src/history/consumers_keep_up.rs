//! Consumers keep up: without a fault, a consumer that polls gets each committed record of its partitions soon.
//!
//! Violated if a consumer polls for [`DELAY_MAX`] without getting an already acknowledged record, and gets it later.
//! Only periods without faults, leader changes and admin requests are judged. Partitions with transactions are not, as
//! an open transaction holds consumers back, nor are records whose ack does not imply a commit.

use std::time::Duration;

use evidence::history::{Detail, Kind};
use evidence::{Excuse, Excused, Outcome, Table};
use model::Time;
use model::sorted::{SortedMap, SortedSet};

use super::available_after_healing::Calm;
use crate::Verdict;
use crate::ledger::Ledger;

const NAME: &str = "consumers keep up without faults";

/// Allows for a few retries with the longest backoff, which rare paths cause without any fault.
const DELAY_MAX: Duration = Duration::from_secs(5);
/// A slow consumer needs one poll to send its fetch and another to get the response.
const POLLS_MIN: usize = 5;
/// After a fault, a consumer may wait on a dead connection until its request times out.
const AFTER_FAULTS: Duration = Duration::from_secs(45);

#[derive(Default)]
struct Consumer {
    /// When each of its successful polls began.
    polls: Vec<Time>,
    /// When it was last assigned each key, or last read from it.
    served: SortedMap<u32, Time>,
    /// The keys that it has read from.
    read: SortedSet<u32>,
    /// Those that it has not read from since they were assigned.
    new: SortedSet<u32>,
}

/// What the settings of a scenario add to the time in which a consumer gets a record.
#[derive(Clone, Copy)]
pub(crate) struct Allowances {
    /// After a fault.
    pub(crate) reconnection: Duration,
    /// For each record.
    pub(crate) fetch: Duration,
    /// A response may have room for only one partition, so that they take turns.
    pub(crate) has_small_responses: bool,
}

pub(crate) fn judge(
    calm: &Calm,
    table: &Table,
    Allowances { reconnection, fetch, has_small_responses }: Allowances,
    excused: &mut Vec<Excused>,
) -> Verdict {
    let ledger = Ledger::new(table);
    let (periods, committed) = (quiet_periods(calm, AFTER_FAULTS + reconnection), commit_times(table, &ledger));
    let mut consumers: SortedMap<u32, Consumer> = SortedMap::new();
    let (mut judged, mut broken) = (0_u64, None);
    let mut throttled: Option<Excused> = None;
    for row in table.answered().iter().map(|&row| table.row(row)).filter(|row| row.outcome == Outcome::Ok) {
        let (Some(began), Some(now)) = (row.asked.time, row.told.and_then(|completion| completion.time)) else {
            continue;
        };
        if let (Kind::Assign | Kind::Assigned, Some(Detail::Keys(keys) | Detail::Membership { keys, .. })) =
            (row.kind, table.detail(row))
        {
            let consumer = consumers.entry(row.process).or_default();
            consumer.new.extend(keys);
            consumer.served.extend(keys.iter().map(|&key| (key, now)));
        }
        if row.kind != Kind::Poll {
            continue;
        }
        let Some(consumer) = consumers.get_mut(&row.process) else { continue };
        for (key, reads) in table.lists(row) {
            let (Some(first), Some(served)) = (reads.first(), consumer.served.insert(key, now)) else { continue };
            // A poll that passes aborted records of an imported log returns nothing, but makes progress.
            let is_first = consumer.read.insert(key);
            let passed = calm.imported.get(table.keys.get(key)).filter(|_| is_first).copied().unwrap_or(0);
            let turns = if has_small_responses { 2 * consumer.served.len() } else { 0 };
            // A consumer has one fetch in flight to each broker, and a new partition is only in the next one. A slow
            // consumer spends two polls on the earlier fetch.
            let (fetch, turns) = if consumer.new.remove(&key) { (2 * fetch, turns + 2) } else { (fetch, turns) };
            let Some(since) = committed[first.record as usize].map(|time| time.max(served)) else { continue };
            let overlapping = periods[periods.partition_point(|(_, to)| *to <= since)..].iter();
            for &(from, to) in overlapping.take_while(|(from, _)| *from < now) {
                judged += 1;
                let place = |time: Time| consumer.polls.partition_point(|poll| *poll < time);
                let in_vain = &consumer.polls[place(from.max(since))..place(to)];
                if let [early, .., late] = in_vain
                    && POLLS_MIN + passed + turns <= in_vain.len()
                    && DELAY_MAX + fetch < *late - *early
                {
                    if let Some(quota) = calm.quotas.values().find(|quota| quota.start <= *late && since <= quota.end) {
                        throttled = Some(Excused::new(Excuse::Quota, None, None, quota.start, now));
                        continue;
                    }
                    let (process, key, offset) = (table.process(row.process), table.keys.get(key), first.offset);
                    let (polls, seconds) = (in_vain.len(), (*late - *early).as_secs_f64());
                    broken.get_or_insert(format!(
                        "consumer {process} polled {polls} times in {seconds:.1} s without a fault and did not get the \
                         committed offset {offset} of {key} (line {})",
                        row.last_line()
                    ));
                }
            }
        }
        // With `max.poll.records`, a partition waits while the records of others are handed out.
        if !ledger.client(row).is_pipelined || table.lists(row).next().is_none() {
            consumer.polls.push(began);
        }
    }
    let (outcome, detail) = match (broken, &throttled) {
        (Some(why), _) => (crate::Outcome::Broken, why),
        (None, Some(excuse)) => (crate::Outcome::Allowed, excuse.to_string()),
        _ if judged == 0 => (crate::Outcome::Unknown, "no committed record was read without a fault".into()),
        _ => (crate::Outcome::Kept, format!("{judged} reads")),
    };
    excused.extend(throttled);
    Verdict { promise: NAME, outcome, detail, at: None }
}

/// The periods that are judged, in order.
fn quiet_periods(calm: &Calm, after_faults: Duration) -> Vec<(Time, Time)> {
    let mut periods = Vec::new();
    for (from, to) in calm.without_waits_for_operator(calm.windows(calm.end())) {
        // Its replicas stay offline after the fault, so a new leader may have too few in sync to commit records.
        let failed = calm.failed_directories.iter().find(|period| from < period.end);
        let to = failed.map_or(to, |period| period.start.min(to));
        let from = if from == Time::ZERO { from } else { from + after_faults };
        let unrest = &calm.unrest()[calm.unrest().partition_point(|time| *time <= from)..];
        let within = unrest.iter().copied().take_while(|time| *time < to);
        let bounds: Vec<Time> = [from].into_iter().chain(within).chain([to]).collect();
        periods.extend(bounds.windows(2).map(|pair| (pair[0], pair[1])).filter(|(from, to)| *from + DELAY_MAX < *to));
    }
    periods
}

/// By record: when it was acknowledged, if consumers could read it from then on.
fn commit_times(table: &Table, ledger: &Ledger<'_>) -> Vec<Option<Time>> {
    let mut times = vec![None; table.records.len()];
    let in_transactions = table.rows().iter().filter(|row| row.kind == Kind::Txn).flat_map(|row| table.sends(row));
    let transactional: SortedSet<u32> = in_transactions.map(|sent| table.records.key(sent.record)).collect();
    let acknowledged = table.rows().iter().filter(|row| row.kind == Kind::Send && row.outcome == Outcome::Ok);
    for row in acknowledged.filter(|row| ledger.client(row).terms.acks_all) {
        for sent in table.sends(row).iter().filter(|sent| !transactional.contains(&table.records.key(sent.record))) {
            times[sent.record as usize] = row.told.and_then(|completion| completion.time);
        }
    }
    times
}
