//! A span of a session, with a lane for each client.

use std::time::Duration;

use maud::{Markup, PreEscaped, html};
use model::Time;
use model::sorted::SortedMap;
use protocol::wire::Key;

use crate::findings::Audit;
use crate::names::error_name;
use crate::traffic::{Exchange, Outcome, Traffic};

/// The timeline has this many columns, so that the page's size does not grow with the traffic.
const COLUMNS: u64 = 500;
/// The width of what takes no time.
const MARK_COLUMNS: u64 = 2;
const TICKS_MAX: u64 = 6;
const CLIENTS_MAX: usize = 100;
/// A request that takes this long is drawn as a wait.
const SLOW: Duration = Duration::from_secs(2);

/// The rows of a client's lane.
const ROWS: [&str; 5] = ["produce", "fetch", "commit", "group", "transaction"];

/// The worst request of each column.
type Cells<'a> = SortedMap<u64, (Mark, &'a Exchange)>;

/// How a column of a row looks. A later one hides an earlier one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Mark {
    Success,
    Slow,
    Error,
    NoResponse,
}

pub(super) fn timeline(audit: &Audit, first: Time, last: Time) -> Markup {
    let (traffic, length) = (&audit.traffic, last.since(first).as_nanos().max(1));
    let column =
        |time: Time| (time.since(first).as_nanos() * u128::from(COLUMNS) / length).min((COLUMNS - 1).into()) as u64;
    let ended =
        |one: &Exchange| one.outcome.at().unwrap_or(if one.outcome == Outcome::Waiting { last } else { one.sent });
    let is_shown = |from: Time, to: Time| from <= last && first <= to;
    // By client and row.
    let mut cells: SortedMap<usize, SortedMap<usize, Cells<'_>>> = SortedMap::new();
    for exchange in traffic.exchanges.iter().filter(|one| is_shown(one.sent, ended(one))) {
        if CLIENTS_MAX <= cells.len() && !cells.contains_key(&exchange.client) {
            continue;
        }
        let lane = cells.entry(exchange.client).or_default();
        let Some(cells) = row_of(exchange.api).map(|row| lane.entry(row).or_default()) else { continue };
        let ended = ended(exchange);
        let mark = match exchange.outcome {
            Outcome::Disconnected { .. } => Mark::NoResponse,
            Outcome::Responded { error, .. } if error != 0 => Mark::Error,
            _ if SLOW <= ended.since(exchange.sent) => Mark::Slow,
            _ => Mark::Success,
        };
        // A fetch waits for records, so it is drawn at its response.
        let from = if mark == Mark::Success && exchange.api == Key::Fetch { ended } else { exchange.sent };
        for column in (column(from)..=column(ended)).filter(|_| from <= last) {
            let cell = cells.entry(column).or_insert((mark, exchange));
            *cell = if cell.0 < mark { (mark, exchange) } else { *cell };
        }
    }
    let is_cut = CLIENTS_MAX <= cells.len();
    let faults =
        traffic.faults.iter().enumerate().filter(|(index, one)| is_shown(one.began, traffic.fault_end(*index)));
    html! {
        p.key {
            i.success {} "success " i.slow {} "waiting " i.error {} "error " i.lost {} "no response. "
            "Point at a mark for its details."
        }
        table.timeline {
            tr.axis { th {} td { div { (ticks(first.since(traffic.began), last.since(traffic.began))) } } }
            @for (index, fault) in faults {
                @let (from, end) = (column(fault.began), traffic.fault_end(index));
                @let title = format!("from {} to {}: {}", traffic.clock(fault.began), traffic.clock(end), fault.words);
                (row(&fault.words, bar(from, (column(end) - from).max(MARK_COLUMNS), "fault", &title)))
            }
            @for finding in audit.findings.iter().filter(|one| is_shown(one.at, one.at)) {
                (row(finding.kind.name(), bar(column(finding.at), MARK_COLUMNS, "lost", &finding.what)))
            }
            @for (client, rows) in cells {
                tr.client { th colspan="2" { (traffic.clients[client]) } }
                @for (index, cells) in rows {
                    (row(ROWS[index], html! {
                        @for (at, (mark, worst)) in cells { (bar(at, 1, mark.class(), &describe(traffic, worst))) }
                    }))
                }
            }
        }
        @if is_cut { p { "Only the first " (CLIENTS_MAX) " clients are shown." } }
    }
}

fn row(label: &str, bars: Markup) -> Markup {
    html! { tr { th { (label) } td { svg viewBox={ "0 0 " (COLUMNS) " 1" } preserveAspectRatio="none" { (bars) } } } }
}

fn bar(from: u64, width: u64, class: &str, title: &str) -> Markup {
    html! { rect x=(from) width=(width) height="1" class=(class) { title { (title) } } }
}

/// Ticks at round times.
fn ticks(first: Duration, last: Duration) -> Markup {
    let [first, last] = [first, last].map(|time| time.as_millis() as u64);
    let mut steps = (0..18).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u64.pow(power)));
    let step = steps.find(|step| (last - first) / step < TICKS_MAX).unwrap_or(u64::MAX);
    html! {
        @for time in (first.div_ceil(step)..=last / step).map(|tick| tick * step) {
            @let percent = 100.0 * (time - first) as f64 / (last - first).max(1) as f64;
            span style=(format!("left: {percent:.2}%")) { (format!("{}", time as f64 / 1e3)) (PreEscaped("&nbsp;s")) }
        }
    }
}

pub(super) fn row_of(api: Key) -> Option<usize> {
    use Key::*;
    match api {
        Produce => Some(0),
        Fetch | ShareFetch | ListOffsets => Some(1),
        OffsetCommit | TxnOffsetCommit | OffsetFetch | ShareAcknowledge => Some(2),
        JoinGroup
        | SyncGroup
        | Heartbeat
        | LeaveGroup
        | ConsumerGroupHeartbeat
        | ShareGroupHeartbeat
        | StreamsGroupHeartbeat => Some(3),
        InitProducerId | AddPartitionsToTxn | AddOffsetsToTxn | EndTxn => Some(4),
        _ => None,
    }
}

fn describe(traffic: &Traffic, exchange: &Exchange) -> String {
    let result = match exchange.outcome {
        Outcome::Responded { at, error: 0 } => format!("success after {} ms", at.since(exchange.sent).as_millis()),
        Outcome::Responded { error, .. } => error_name(error),
        Outcome::Disconnected { at } => format!("the connection closed at {}", traffic.clock(at)),
        Outcome::Waiting => "no response".into(),
        Outcome::NoResponse => "acks=0".into(),
    };
    format!("{:?} to broker {} at {}: {result}", exchange.api, exchange.broker, traffic.clock(exchange.sent))
}

impl Mark {
    fn class(self) -> &'static str {
        match self {
            Mark::Success => "success",
            Mark::Slow => "slow",
            Mark::Error => "error",
            Mark::NoResponse => "lost",
        }
    }
}
