//! One HTML page without scripts: the findings, and a timeline with a lane for each client.

use std::collections::BTreeMap;
use std::time::Duration;

use maud::{Markup, PreEscaped, html};
use model::Time;
use protocol::wire::Key;

use super::{LIMITS, fault, printable, summary};
use crate::findings::Audit;
use crate::names::error_name;
use crate::traffic::{Exchange, Outcome, Traffic};

const STYLE: &str = include_str!("page.css");
/// The timeline has this many columns, so that the page's size does not grow with the traffic.
const COLUMNS: u64 = 500;
/// The width of what takes no time.
const MARK_COLUMNS: u64 = 2;
const TICKS_MAX: u64 = 12;
const CLIENTS_MAX: usize = 100;
/// A request that takes this long is drawn as a wait.
const SLOW: Duration = Duration::from_secs(2);

/// The rows of a client's lane.
const ROWS: [&str; 5] = ["produce", "fetch", "commit", "group", "transaction"];

/// The worst request of each column.
type Cells<'a> = BTreeMap<u64, (Mark, &'a Exchange)>;

/// How a column of a row looks. A later one hides an earlier one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Mark {
    Success,
    Slow,
    Error,
    NoResponse,
}

/// `commands` are shown with their descriptions, such as how to replay the run.
pub fn page(title: &str, audit: &Audit, commands: &[(&str, String)]) -> String {
    let body = html! {
        h1 { (title) }
        p { (summary(audit)) }
        @if audit.has_passed() { p.passed { "No findings." } }
        @for finding in &audit.findings {
            section {
                h2 { (finding.kind.name()) }
                p { (finding.what) "." }
                ul { @for example in &finding.examples { li { (example) } } }
                p { b { "Fault:" } " " (fault(audit, finding)) }
                p { b { "Usual fix:" } " " (finding.fix) "." }
            }
        }
        @for sentence in audit.missed.iter().chain(&audit.notes) { p { (sentence) "." } }
        (timeline(audit))
        @for (what, command) in commands { p { (what) ":" } pre { (command) } }
        p.limits { (LIMITS) }
    };
    page::standalone(&printable(title), STYLE, html! { main { (PreEscaped(printable(&body.into_string()))) } })
}

fn timeline(audit: &Audit) -> Markup {
    let traffic = &audit.traffic;
    let last = traffic.exchanges.last().map(|exchange| exchange.sent).max(traffic.ended).unwrap_or(traffic.began);
    let length = last.since(traffic.began).as_nanos().max(1);
    let column =
        |time: Time| ((time.since(traffic.began).as_nanos() * u128::from(COLUMNS) / length) as u64).min(COLUMNS - 1);
    // By client and row.
    let mut cells: BTreeMap<usize, BTreeMap<usize, Cells<'_>>> = BTreeMap::new();
    for exchange in traffic.exchanges.iter().filter(|exchange| exchange.client < CLIENTS_MAX) {
        let lane = cells.entry(exchange.client).or_default();
        let Some(cells) = row_of(exchange.api).map(|row| lane.entry(row).or_default()) else { continue };
        let ended =
            exchange.outcome.at().unwrap_or(if exchange.outcome == Outcome::Waiting { last } else { exchange.sent });
        let mark = match exchange.outcome {
            Outcome::Disconnected { .. } => Mark::NoResponse,
            Outcome::Responded { error, .. } if error != 0 => Mark::Error,
            _ if SLOW <= ended.since(exchange.sent) => Mark::Slow,
            _ => Mark::Success,
        };
        for column in column(exchange.sent)..=column(if mark == Mark::Success { exchange.sent } else { ended }) {
            let cell = cells.entry(column).or_insert((mark, exchange));
            *cell = if cell.0 < mark { (mark, exchange) } else { *cell };
        }
    }
    html! {
        h2 { "Timeline, 0 to " (traffic.clock(last)) }
        p.key {
            i.success {} "success " i.slow {} "waiting " i.error {} "error " i.lost {} "no response. "
            "Point at a mark for its details."
        }
        table {
            tr.axis { th {} td { div { (ticks(last.since(traffic.began))) } } }
            @for (index, fault) in traffic.faults.iter().enumerate() {
                @let (from, end) = (column(fault.began), traffic.fault_end(index));
                @let title = format!("from {} to {}: {}", traffic.clock(fault.began), traffic.clock(end), fault.words);
                (row(&fault.words, bar(from, (column(end) - from).max(MARK_COLUMNS), "fault", &title)))
            }
            @for finding in &audit.findings {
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
        @if CLIENTS_MAX < traffic.clients.len() {
            p { "Only the first " (CLIENTS_MAX) " of " (traffic.clients.len()) " clients are shown." }
        }
    }
}

fn row(label: &str, bars: Markup) -> Markup {
    html! { tr { th { (label) } td { svg viewBox={ "0 0 " (COLUMNS) " 1" } preserveAspectRatio="none" { (bars) } } } }
}

fn bar(from: u64, width: u64, class: &str, title: &str) -> Markup {
    html! { rect x=(from) width=(width) height="1" class=(class) { title { (title) } } }
}

/// Ticks at round numbers of seconds.
fn ticks(length: Duration) -> Markup {
    let mut steps = (0..18).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u64.pow(power)));
    let step = steps.find(|step| length.as_secs() / step < TICKS_MAX).unwrap_or(u64::MAX);
    html! {
        @for seconds in (0..=length.as_secs() / step).map(|tick| tick * step) {
            @let percent = 100.0 * seconds as f64 / length.as_secs_f64().max(f64::MIN_POSITIVE);
            span style=(format!("left: {percent:.2}%")) { (seconds) (PreEscaped("&nbsp;s")) }
        }
    }
}

fn row_of(api: Key) -> Option<usize> {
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
