//! One HTML page without scripts: the findings, and a timeline with a lane for each client.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

use model::Time;
use protocol::messages::ApiKey;

use super::{LIMITS, escape, fault, summary};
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
    let title = escape(title);
    let mut html = format!(
        "<!doctype html>\n<html lang=\"en\"><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\">\n\
         <title>{title}</title><style>{STYLE}</style>\n<h1>{title}</h1>\n<p>{}</p>\n",
        summary(audit)
    );
    if audit.has_passed() {
        html.push_str("<p class=\"passed\">No findings.</p>\n");
    }
    for finding in &audit.findings {
        let _ = write!(html, "<section><h2>{}</h2><p>{}.</p><ul>", finding.kind.name(), escape(&finding.what));
        for example in &finding.examples {
            let _ = write!(html, "<li>{}</li>", escape(example));
        }
        let (fault, fix) = (escape(&fault(audit, finding)), finding.fix);
        let _ = writeln!(html, "</ul><p><b>Fault:</b> {fault}</p><p><b>Usual fix:</b> {fix}.</p></section>");
    }
    for sentence in audit.missed.iter().chain(&audit.notes) {
        let _ = writeln!(html, "<p>{}.</p>", escape(sentence));
    }
    timeline(&mut html, audit);
    for (what, command) in commands {
        let _ = writeln!(html, "<p>{}:</p><pre>{}</pre>", escape(what), escape(command));
    }
    html + &format!("<p class=\"limits\">{LIMITS}</p></html>\n")
}

fn timeline(html: &mut String, audit: &Audit) {
    let traffic = &audit.traffic;
    let last = traffic.exchanges.last().map(|exchange| exchange.sent).max(traffic.ended).unwrap_or(traffic.began);
    let length = last.since(traffic.began).as_nanos().max(1);
    let column =
        |time: Time| ((time.since(traffic.began).as_nanos() * u128::from(COLUMNS) / length) as u64).min(COLUMNS - 1);
    let _ = writeln!(
        html,
        "<h2>Timeline, 0 to {}</h2><p class=\"key\"><i class=\"success\"></i>success <i class=\"slow\"></i>waiting \
         <i class=\"error\"></i>error <i class=\"lost\"></i>no response. Point at a mark for its details.</p><table>",
        traffic.clock(last)
    );
    let row = |html: &mut String, label: &str, marks: Vec<(u64, u64, &str, String)>| {
        let _ = write!(html, "<tr><th>{label}</th><td><svg viewBox=\"0 0 {COLUMNS} 1\" preserveAspectRatio=\"none\">");
        for (from, width, class, title) in marks {
            let title = escape(&title);
            let _ = write!(
                html,
                "<rect x=\"{from}\" width=\"{width}\" height=\"1\" class=\"{class}\"><title>{title}</title></rect>"
            );
        }
        html.push_str("</svg></td></tr>\n");
    };
    axis(html, last.since(traffic.began));
    for (index, fault) in traffic.faults.iter().enumerate() {
        let (from, ended) = (column(fault.began), traffic.fault_end(index));
        let title = format!("from {} to {}: {}", traffic.clock(fault.began), traffic.clock(ended), fault.words);
        row(html, &escape(&fault.words), vec![(from, (column(ended) - from).max(MARK_COLUMNS), "fault", title)]);
    }
    for finding in &audit.findings {
        row(html, finding.kind.name(), vec![(column(finding.at), MARK_COLUMNS, "lost", finding.what.clone())]);
    }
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
    for (client, rows) in cells {
        let _ = writeln!(
            html,
            "<tr class=\"client\"><th colspan=\"2\">{}</th></tr>",
            escape(&traffic.clients[client].to_string())
        );
        for (index, cells) in rows {
            let marks = cells
                .into_iter()
                .map(|(column, (mark, exchange))| (column, 1, mark.class(), describe(traffic, exchange)));
            row(html, ROWS[index], marks.collect());
        }
    }
    html.push_str("</table>\n");
    if CLIENTS_MAX < traffic.clients.len() {
        let _ = writeln!(html, "<p>Only the first {CLIENTS_MAX} of {} clients are shown.</p>", traffic.clients.len());
    }
}

/// A row with a tick at round numbers of seconds.
fn axis(html: &mut String, length: Duration) {
    let mut steps = (0..18).flat_map(|power| [1, 2, 5].map(|digit| digit * 10_u64.pow(power)));
    let step = steps.find(|step| length.as_secs() / step < TICKS_MAX).unwrap_or(u64::MAX);
    html.push_str("<tr class=\"axis\"><th></th><td><div>");
    for seconds in (0..=length.as_secs() / step).map(|tick| tick * step) {
        let percent = 100.0 * seconds as f64 / length.as_secs_f64().max(f64::MIN_POSITIVE);
        let _ = write!(html, "<span style=\"left: {percent:.2}%\">{seconds}&nbsp;s</span>");
    }
    html.push_str("</div></td></tr>\n");
}

fn row_of(api: ApiKey) -> Option<usize> {
    use ApiKey::*;
    match api {
        Produce => Some(0),
        Fetch | ShareFetch | ListOffsets => Some(1),
        OffsetCommit | TxnOffsetCommit | OffsetFetch | ShareAcknowledge => Some(2),
        JoinGroup | SyncGroup | Heartbeat | LeaveGroup | ConsumerGroupHeartbeat | ShareGroupHeartbeat => Some(3),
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
