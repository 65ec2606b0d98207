//! One HTML page without scripts: each finding at its decisive moment, and then the whole session.

use std::time::Duration;

use maud::{Markup, PreEscaped, html};
use model::Time;
use page::Tone;

use super::story::Story;
use super::timeline::timeline;
use super::{LIMITS, LogLine, fault, printable, sequence, summary};
use crate::findings::{Audit, Finding};

const STYLE: &str = include_str!("page.css");
/// The seconds of the timelines around a finding. The style has a rule for each.
const ZOOMS: [u64; 3] = [1, 10, 100];

/// `commands` are shown with their descriptions, such as how to replay the run.
pub fn page(title: &str, audit: &Audit, commands: &[(&str, String)]) -> String {
    page_with_log(title, audit, commands, &[])
}

/// The same with what the application has printed.
pub fn page_with_log(title: &str, audit: &Audit, commands: &[(&str, String)], log: &[LogLine]) -> String {
    let traffic = &audit.traffic;
    let last = traffic.exchanges.last().map(|exchange| exchange.sent).max(traffic.ended).unwrap_or(traffic.began);
    let open = audit.findings.iter().map(|finding| (finding, None));
    let accepted = audit.accepted.iter().map(|one| (&one.finding, Some(&one.by.reason)));
    let (status, conclusion) = match (audit.findings.first(), audit.missed.first()) {
        (Some(first), _) => ((Tone::Bad, "Failed"), format!("{}: {}.", first.kind.name(), first.what)),
        (None, Some(missed)) => ((Tone::Bad, "Failed"), format!("{missed}.")),
        (None, None) if audit.accepted.is_empty() => ((Tone::Good, "Passed"), "No findings.".into()),
        (None, None) => ((Tone::Warning, "Passed"), "Only accepted findings.".into()),
    };
    let (details, command) = (html! { p { (summary(audit)) } }, commands.first().map_or("", |(_, command)| command));
    let body = html! {
        (page::Heading { subject: title, conclusion: &conclusion, status: Some(status), details, command })
        @for (number, (finding, reason)) in open.chain(accepted).enumerate() {
            section {
                h2 { (finding.kind.name()) }
                @if 0 < number || reason.is_some() { p { (finding.what) "." } }
                ul { @for example in &finding.examples { li { (example) } } }
                @if !finding.wire.is_empty() {
                    p { b { "On the wire:" } }
                    ul { @for fact in &finding.wire { li { (fact) } } }
                }
                p { b { "Fault:" } " " (fault(audit, finding)) }
                p { b { "Usual fix:" } " " (finding.fix) "." }
                @if let Some(bug) = &finding.known_bug { p { b { "Known bug:" } " " (bug) "." } }
                @if let Some(reason) = reason { p { b { "Accepted:" } " " (reason) } }
            }
            @if finding.kind.has_known_cause() { (moment(audit, number, finding, log)) }
        }
        @for sentence in audit.missed.iter().chain(&audit.unjudged).chain(&audit.notes) { p { (sentence) "." } }
        h2 { "Timeline, 0 to " (traffic.clock(last)) }
        (timeline(audit, traffic.began, last))
        @for (what, command) in commands.iter().skip(1) { p { (what) ":" } (page::command(command)) }
        p.limits { (LIMITS) }
    };
    page::standalone(&printable(title), STYLE, html! { main { (PreEscaped(printable(&body.into_string()))) } })
}

fn moment(audit: &Audit, number: usize, finding: &Finding, log: &[LogLine]) -> Markup {
    let (traffic, story) = (&audit.traffic, Story::of(&audit.traffic, finding, log));
    html! {
        fieldset.zoom {
            legend { "Around " (traffic.clock(story.decisive)) }
            @for seconds in ZOOMS {
                @let id = format!("zoom-{number}-{seconds}");
                input type="radio" name={ "zoom-" (number) } id=(id) checked[seconds == ZOOMS[0]];
                label for=(id) { (seconds) " s" }
            }
            @for length in ZOOMS.map(Duration::from_secs) {
                @let first = Time(story.decisive.0.saturating_sub(length.as_nanos() as u64 / 2)).max(traffic.began);
                div { (timeline(audit, first, first + length)) }
            }
        }
        h3 { "Requests and responses" }
        p.limits { "Those of the finding are bold. Of the others and of the log, only the nearest are shown." }
        (sequence::diagram(traffic, &story))
    }
}
