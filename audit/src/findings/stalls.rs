//! Work that was left undone, and what each client was waiting for.

use std::collections::BTreeMap;
use std::time::Duration;

use model::Time;
use protocol::messages::ApiKey;

use super::{Finding, Instance, Kind, finding};
use crate::names::error_name;
use crate::progress::{last_progress, unfetched};
use crate::traffic::{Exchange, Outcome, Traffic};

/// Longer than any fault of the built-in profiles, and than the usual `fetch.max.wait.ms`.
const LONG_WAIT: Duration = Duration::from_secs(10);
/// A client that gets the same error this often in a row is stuck on it.
const REPEATS_MIN: usize = 3;
const NOTES_MAX: usize = 5;

/// `unprocessed` describes the input that pipelines have left.
pub(super) fn judge(traffic: &Traffic, mut unprocessed: Vec<String>) -> Option<Finding> {
    let end = traffic.ended?;
    let lacking: i64 = unfetched(traffic).values().sum();
    if unprocessed.is_empty() && lacking > 0 {
        unprocessed.push(format!("the last {lacking} records of the feed were never fetched"));
    }
    let mut by_client: BTreeMap<usize, Vec<&Exchange>> = BTreeMap::new();
    for exchange in traffic.exchanges.iter().filter(|exchange| exchange.sent <= end) {
        by_client.entry(exchange.client).or_default().push(exchange);
    }
    by_client.retain(|client, _| traffic.killed_by(*client).is_none());
    let mut instances: Vec<_> = by_client.values().filter_map(|exchanges| waiting(traffic, exchanges, end)).collect();
    if unprocessed.is_empty() {
        return finding(traffic, Kind::Stall, instances, |_| {
            "a client was still waiting for a response at the end".into()
        });
    }
    if instances.is_empty() {
        let at = last_progress(traffic).unwrap_or(traffic.began);
        instances.extend(
            by_client.values().filter_map(|exchanges| Some(Instance { at, text: state(traffic, exchanges, end)? })),
        );
    }
    if instances.is_empty() {
        instances.push(Instance { at: end, text: "no running client had sent a request".into() });
    }
    finding(traffic, Kind::Stall, instances, |_| unprocessed.join(", and "))
}

/// Requests that took long, and got their response in the end.
pub(super) fn long_waits(traffic: &Traffic) -> Vec<String> {
    let waited =
        traffic.exchanges.iter().filter_map(|exchange| Some((exchange.outcome.at()?.since(exchange.sent), exchange)));
    let mut long: Vec<_> = waited.filter(|(wait, _)| LONG_WAIT <= *wait).collect();
    long.sort_by_key(|(wait, _)| std::cmp::Reverse(*wait));
    long.into_iter().take(NOTES_MAX).map(|(wait, exchange)| describe(traffic, exchange, wait)).collect()
}

/// The client's oldest request that had waited long at the end.
fn waiting(traffic: &Traffic, exchanges: &[&Exchange], end: Time) -> Option<Instance> {
    let is_open = |one: &&&Exchange| one.outcome == Outcome::Waiting || one.outcome.at().is_some_and(|at| end < at);
    let oldest = exchanges.iter().find(is_open).filter(|oldest| oldest.sent + LONG_WAIT <= end)?;
    Some(Instance { at: oldest.sent, text: describe(traffic, oldest, end.since(oldest.sent)) })
}

fn describe(traffic: &Traffic, exchange: &Exchange, wait: Duration) -> String {
    let governed = match (exchange.api, exchange.group_timeouts_ms) {
        (_, Some((session, rebalance))) => format!(
            "a rebalance waits for dead members until session.timeout.ms ({session} in this client), and for slow ones \
             until max.poll.interval.ms ({rebalance})"
        ),
        (ApiKey::SyncGroup, _) => "it waits for the group's leader until that member's session.timeout.ms".into(),
        (ApiKey::Fetch | ApiKey::ShareFetch, _) => {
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
        |api: ApiKey| exchanges.iter().rev().filter(move |one| one.api == api && one.outcome != Outcome::Waiting);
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
    let lost = exchanges.iter().rev().find_map(|one| {
        let Outcome::Disconnected { at } = one.outcome else { return None };
        let is_back =
            exchanges.iter().rev().take_while(|later| at < later.sent).any(|later| later.broker == one.broker);
        Some((!is_back).then_some((one.broker, at)))
    });
    let connection = lost.flatten().map_or(String::new(), |(broker, at)| {
        format!(
            "; its connection to broker {broker} closed at {} and it has opened no other, which reconnect.backoff.max.ms \
             and socket.connection.setup.timeout.ms govern",
            traffic.clock(at)
        )
    });
    let apis = [ApiKey::Fetch, ApiKey::ShareFetch, ApiKey::Produce, ApiKey::OffsetCommit, ApiKey::EndTxn];
    let latest =
        apis.into_iter().filter_map(|api| Some(format!("{api:?} at {}", traffic.clock(last_of(api).next()?.sent))));
    let latest = latest.collect::<Vec<_>>().join(", ");
    let latest = if latest.is_empty() { format!("{:?} at {}", last.api, traffic.clock(last.sent)) } else { latest };
    Some(format!("{client} was waiting for no response; its last requests were {latest}{connection}"))
}
