//! Work that was left undone, and what each client was waiting for.

use std::time::Duration;

use model::Time;
use model::sorted::SortedMap;
use model::text::counted;
use protocol::wire::Key;

use super::standstill::{LONG_WAIT, NextRecord, STOPPING, unfinished_transaction};
use super::{Finding, Instance, Kind, finding};
use crate::causes::Cause;
use crate::checks::Checks;
use crate::logs::Logs;
use crate::names::{error_name, shown};
use crate::positions::COMMIT_INTERVAL_MAX;
use crate::progress::{is_join, last_progress};
use crate::traffic::{Exchange, Outcome, Traffic};
use crate::trail::Subject;

/// A client that gets the same error this often in a row is stuck on it.
const REPEATS_MIN: usize = 3;
const NOTES_MAX: usize = 5;
/// Each is looked up in all the traffic.
const PARTITIONS_MAX: usize = 32;

/// The input that the application had not processed in the end.
#[derive(Default)]
pub(super) struct Backlog {
    /// A phrase for each topic.
    pub(super) unprocessed: Vec<String>,
    /// Some of it is in topics that the application writes itself.
    pub(super) has_own_records: bool,
    /// Which topics were not taken for input.
    pub(super) notes: Vec<String>,
    /// The topics that may be either.
    pub(super) doubts: Vec<String>,
    /// When an offset was last committed for a record from before the drain.
    advanced: Option<Time>,
    /// Of each partition that has some of it.
    next: Vec<NextRecord>,
}

impl Backlog {
    /// What the groups have not committed of the records from before the drain. Fetches do not count, because a
    /// client goes on fetching ahead while its application hangs.
    pub(super) fn new(traffic: &Traffic, logs: &Logs, checks: &Checks) -> Backlog {
        let mut backlog = Backlog::default();
        let Some((drain, ended)) = traffic.drain.as_ref().zip(traffic.ended) else { return backlog };
        let mut lags: SortedMap<(&str, &str), usize> = SortedMap::new();
        let mut states: SortedMap<(&str, &str), bool> = SortedMap::new();
        for (partition, log) in &logs.partitions {
            let readers = traffic.readers(partition);
            // A pipeline judges its input by the outputs, which also holds for a group that seldom commits.
            let is_judged = readers.len() == 1
                && checks.pipelines.iter().any(|one| *one.input == *partition.topic && 0 < *one.times.start());
            for (group, reader) in readers.into_iter().filter(|(_, reader)| !traffic.has_finished(reader)) {
                let is_state = || traffic.is_state(group, &partition.topic, logs, checks);
                if *states.entry((group, &partition.topic)).or_insert_with(is_state) {
                    continue;
                }
                let committed = logs.committed.get(group).and_then(|offsets| offsets.get(partition)).copied();
                let from = traffic.consumed(group, partition, committed, ended);
                let old_end = drain.ends.get(partition).copied().unwrap_or(0);
                // A client may finish one partition before it begins the next.
                let is_old = log.records.range(old_end..from.max(old_end)).next().is_none();
                backlog.advanced = backlog.advanced.max(reader.advanced.filter(|at| is_old && drain.at < *at));
                let Some((offset, _)) = log.records.range(from..).next() else { continue };
                backlog.has_own_records |= !is_judged && traffic.positions.written.contains_key(partition);
                let lag = log.records.range(from..old_end.max(from)).count();
                if let Some(committed) = reader.advanced.filter(|_| 0 < lag) {
                    backlog.next.push(NextRecord { partition: partition.clone(), offset: *offset, committed });
                }
                if 0 < lag && !is_judged {
                    *lags.entry((group, &partition.topic)).or_default() += lag;
                }
            }
        }
        for ((group, topic), _) in states.into_iter().filter(|(_, is_state)| *is_state) {
            let is_doubtful = traffic.may_be_paused_work(topic, logs, checks);
            let [group, topic] = [group, topic].map(|name| shown(name.as_bytes()));
            match is_doubtful {
                true => backlog.doubts.push(format!(
                    "group {group} writes {topic} and subscribes to it, but has never read it. If the topic is state, \
                     give it cleanup.policy=compact, or declare the results with --expect or --check"
                )),
                false => backlog.notes.push(format!(
                    "{topic} counts as state: group {group} writes it, and never commits its new records"
                )),
            }
        }
        let describe = |((group, topic), lag): ((&str, &str), usize)| {
            let [group, topic] = [group, topic].map(|name| shown(name.as_bytes()));
            format!("group {group} did not commit the last {} of {topic}", counted(lag, "record"))
        };
        Backlog { unprocessed: lags.into_iter().map(describe).collect(), ..backlog }
    }

    /// Says so if the application was still working on it when the time was up, which is no stall.
    pub(super) fn too_slow(&self, traffic: &Traffic) -> Option<String> {
        let (began, ended) = (traffic.drain.as_ref()?.at, traffic.ended?);
        let recently = (ended.since(began) / 2).min(COMMIT_INTERVAL_MAX);
        let is_stuck = self.next.iter().take(PARTITIONS_MAX).any(|record| record.is_poison(traffic));
        (!self.unprocessed.is_empty() && !is_stuck && ended <= self.advanced? + recently).then(|| {
            let left = self.unprocessed.join(", and ");
            let drain = if traffic.is_in_process() { "`drain` under [[applications]]" } else { "--drain" };
            format!(
                "the application was still working when the drain ended: {left}; raise {drain}, or feed it more slowly"
            )
        })
    }
}

pub(super) fn judge(traffic: &Traffic, Backlog { mut unprocessed, mut next, .. }: Backlog) -> Option<Finding> {
    let (end, positions) = (traffic.ended?, &traffic.positions);
    let fed = positions.ends.iter().filter(|(partition, _)| positions.fed.contains(partition));
    let unfetched = fed.map(|(partition, end)| (partition, end - traffic.fetched_by(partition, |_| true)));
    let unfetched: SortedMap<_, _> = unfetched.filter(|(_, lacking)| 0 < *lacking).collect();
    let lacking: i64 = unfetched.values().sum();
    if unprocessed.is_empty() && lacking > 0 {
        unprocessed.push(format!("the last {lacking} records of the feed were never fetched"));
    }
    unprocessed.extend(refused_for_good(traffic));
    let mut by_client: SortedMap<usize, Vec<&Exchange>> = SortedMap::new();
    for exchange in traffic.exchanges.iter().filter(|exchange| exchange.sent <= end) {
        by_client.entry(exchange.client).or_default().push(exchange);
    }
    by_client.retain(|client, _| traffic.gone_early(*client).is_none());
    let mut instances: Vec<_> = by_client.values().filter_map(|exchanges| waiting(traffic, exchanges, end)).collect();
    if unprocessed.is_empty() {
        // The response may have arrived, and not have been read.
        instances.retain(|_| !traffic.is_in_process());
        return finding(traffic, Kind::Stall, instances, |_| {
            "a client was still waiting for a response at the end".into()
        });
    }
    next.sort_by_key(|record| record.committed);
    let first = next.iter().take(PARTITIONS_MAX).min_by_key(|record| record.due(traffic));
    if instances.is_empty() {
        // The other partitions may have gone on for long.
        let last_read =
            traffic.reads.iter().rfind(|read| !read.offsets.is_empty() && unfetched.contains_key(&read.partition));
        // If all partitions stand still, the first may only have been waiting for its turn.
        let last_result = positions.last_results.values().max().copied();
        let at = (last_result.filter(|last| traffic.drain.as_ref().is_some_and(|drain| *last + LONG_WAIT < drain.at)))
            .max(first.map(|record| record.due(traffic)).or(last_read.map(|read| read.received)))
            .or_else(|| last_progress(traffic))
            .unwrap_or(traffic.began);
        let mut states: Vec<String> = by_client.values().filter_map(|all| state(traffic, all, end)).collect();
        states.extend(states.is_empty().then(|| "no process of the application had a connection".into()));
        let cause =
            Cause::At(if first.is_some_and(|record| record.is_left_behind(traffic)) { at } else { at + STOPPING });
        instances.extend(states.into_iter().map(|text| Instance::new(at, text, cause)));
    }
    let mut found = finding(traffic, Kind::Stall, instances, |_| unprocessed.join(", and "))?;
    found.subject =
        first.map(|record| Subject::default().read_at(&record.partition, record.offset)).unwrap_or_default();
    found.wire.extend(first.map(|record| record.describe(traffic)));
    found.wire.extend(by_client.keys().filter_map(|client| unfinished_transaction(traffic, *client)));
    found.wire.extend(traffic.last_refusal(found.at));
    Some(found)
}

/// Names the partitions to which a producer has tried to write all through the drain, without any success.
fn refused_for_good(traffic: &Traffic) -> Vec<String> {
    let Some((drain, end)) = traffic.drain.as_ref().zip(traffic.ended) else { return Vec::new() };
    let mut since = SortedMap::new();
    for send in traffic.own_sends().filter(|send| drain.at <= send.sent && send.acks != 0) {
        match send.outcome.is_success() {
            true => _ = since.remove(&send.partition),
            false => since.entry(&send.partition).or_insert([send.sent; 2])[1] = send.sent,
        }
    }
    let half = end.since(drain.at) / 2;
    let failing = since.into_iter().filter(|(_, [first, last])| *first + half.max(2 * STOPPING) <= *last);
    failing
        .map(|(partition, [first, _])| format!("every send to {partition} has failed since {}", traffic.clock(first)))
        .collect()
}

/// Requests that took long without a fault that explains it, and got their response in the end.
pub(super) fn long_waits(traffic: &Traffic) -> Vec<String> {
    let waited =
        traffic.exchanges.iter().filter_map(|exchange| Some((exchange.outcome.at()?.since(exchange.sent), exchange)));
    let mut long: Vec<_> = waited.filter(|(wait, exchange)| long_wait(exchange) <= *wait).collect();
    long.retain(|(wait, exchange)| !is_explained(traffic, exchange, exchange.sent + *wait));
    long.sort_by_key(|(wait, _)| std::cmp::Reverse(*wait));
    long.into_iter().take(NOTES_MAX).map(|(wait, exchange)| describe(traffic, exchange, wait)).collect()
}

/// Whether the response came during a fault or soon after it. A rebalance also waits for the session of a member that
/// the fault has stopped, and twice if that member was joining.
fn is_explained(traffic: &Traffic, exchange: &Exchange, responded: Time) -> bool {
    let sessions = traffic.clients.iter().filter_map(|client| client.session_timeout).max();
    let rebalance = sessions.max(traffic.positions.session_timeout).filter(|_| is_join(exchange.api));
    let after = long_wait(exchange) + 2 * rebalance.unwrap_or_default();
    let mut faults = traffic.faults.iter().enumerate();
    faults.any(|(index, fault)| fault.began <= responded && responded <= traffic.fault_end(index) + after)
}

/// The client's oldest request that had waited long at the end.
fn waiting(traffic: &Traffic, exchanges: &[&Exchange], end: Time) -> Option<Instance> {
    let is_open = |one: &&&Exchange| one.outcome == Outcome::Waiting || one.outcome.at().is_some_and(|at| end < at);
    let oldest = exchanges.iter().find(is_open).filter(|oldest| oldest.sent + long_wait(oldest) <= end)?;
    Some(Instance::new(oldest.sent, describe(traffic, oldest, end.since(oldest.sent)), Cause::At(oldest.sent)))
}

/// kafka-go lets a fetch wait for ten seconds by default.
pub(crate) fn long_wait(exchange: &Exchange) -> Duration {
    if matches!(exchange.api, Key::Fetch | Key::ShareFetch) { 2 * LONG_WAIT } else { LONG_WAIT }
}

fn describe(traffic: &Traffic, exchange: &Exchange, wait: Duration) -> String {
    let governed = match (exchange.api, exchange.group_timeouts_ms) {
        (_, Some((session, rebalance))) => format!(
            "a rebalance waits for dead members until session.timeout.ms ({session} in this client), and for slow ones \
             until max.poll.interval.ms ({rebalance})"
        ),
        (Key::SyncGroup, _) => "it waits for the group's leader until that member's session.timeout.ms".into(),
        (Key::Fetch | Key::ShareFetch, _) => {
            "the timeout is fetch.max.wait.ms plus request.timeout.ms (socket.timeout.ms in librdkafka)".into()
        }
        _ => "the timeout is request.timeout.ms (socket.timeout.ms in librdkafka)".into(),
    };
    let (client, api, broker) = (&traffic.clients[exchange.client], exchange.api, exchange.broker);
    let (seconds, since) = (wait.as_secs_f64(), traffic.clock(exchange.sent));
    format!("{client} waited {seconds:.1} s from {since} for the response to {api:?} from broker {broker}; {governed}")
}

/// What a client that waits for no response was doing at the end.
fn state(traffic: &Traffic, exchanges: &[&Exchange], end: Time) -> Option<String> {
    let last = exchanges.last()?;
    let client = &traffic.clients[last.client];
    let last_of =
        |api: Key| exchanges.iter().rev().filter(move |one| one.api == api && one.outcome != Outcome::Waiting);
    for recent in exchanges.iter().rev().take_while(|one| end < one.sent + LONG_WAIT) {
        let (Outcome::Responded { error, .. }, false) = (recent.outcome, recent.outcome.is_success()) else { continue };
        let is_same =
            |one: &&&Exchange| matches!(one.outcome, Outcome::Responded { error: other, .. } if other == error);
        let repeats = last_of(recent.api).take_while(is_same).count();
        if REPEATS_MIN <= repeats {
            return Some(format!(
                "{client} got {} in response to its last {repeats} {:?} requests",
                error_name(error),
                recent.api
            ));
        }
    }
    let lost = exchanges.iter().rev().filter(|one| one.outcome.at() < Some(end)).find_map(|one| {
        let Outcome::Disconnected { at } = one.outcome else { return None };
        let is_back =
            exchanges.iter().rev().take_while(|later| at < later.sent).any(|later| later.broker == one.broker);
        let is_needed =
            traffic.roles.get(&one.broker).and_then(|all| all.last()).is_none_or(|(_, own)| !own.is_empty());
        Some((is_needed && !is_back).then_some((one.broker, at)))
    });
    let connection = lost.flatten().map_or(String::new(), |(broker, at)| {
        format!(
            "; its connection to broker {broker} closed at {} and it has opened no other, which \
             reconnect.backoff.max.ms and socket.connection.setup.timeout.ms govern",
            traffic.clock(at)
        )
    });
    let apis = [Key::Fetch, Key::ShareFetch, Key::Produce, Key::OffsetCommit, Key::EndTxn];
    let latest =
        apis.into_iter().filter_map(|api| Some(format!("{api:?} at {}", traffic.clock(last_of(api).next()?.sent))));
    let latest = latest.collect::<Vec<_>>().join(", ");
    let latest = if latest.is_empty() { format!("{:?} at {}", last.api, traffic.clock(last.sent)) } else { latest };
    Some(format!("{client} was waiting for no response; its last requests were {latest}{connection}"))
}
