//! The page: one HTML file with nothing to fetch, that begins with what the run showed. Events have links (`#e=123`).
//!
//! ```text
//! view.rs    the run as data: lanes.rs  what lasts      logs.rs    what happens to logs
//!                             rates.rs  how clients fared   causes.rs  what led to what
//!                             readers.rs  how far they read
//! comparison.rs  two runs side by side
//! script/    draws it, each part in a file      vendor/    uPlot, for curves
//! ```

mod causes;
mod comparison;
mod lanes;
mod logs;
mod rates;
mod readers;
mod view;

use std::fmt::Write;

use evidence::History;
use invariants::{Outcome, Verdict, compare};
use model::Time;
use scenarios::ExtendedScenario;
use serde::Serialize;

use self::comparison::LINKS;
pub use self::comparison::{comparison, comparison_extended};
use self::view::{View, ended_early};
use crate::findings::{Finding, findings, headline};
use crate::run::Run;

pub(crate) const STYLE: &str = concat!(include_str!("page/vendor/uplot.min.css"), include_str!("page/style.css"));

/// In the order in which they use each other.
const SCRIPT: &str = concat!(
    include_str!("page/vendor/uplot.min.js"),
    "\n\"use strict\";\n",
    include_str!("page/script/data.js"),
    include_str!("page/script/trace.js"),
    include_str!("page/script/replicas.js"),
    include_str!("page/script/moment.js"),
    include_str!("page/script/timeline.js"),
    include_str!("page/script/logs.js"),
    include_str!("page/script/queues.js"),
    include_str!("page/script/charts.js"),
    include_str!("page/script/events.js"),
    include_str!("page/script/page.js"),
);

/// What the signs of time line and logs mean.
const LEGEND: &str = "<summary>Legend</summary>\
    <p>A record is <i class=\"is-written\"></i>written once a broker has it in its log, and <i class=\"is-committed\"></i>committed once all \
    in-sync replicas have it. With acks=all it is acknowledged when it is committed; with acks=1, as soon as the leader has it.</p>\
    <ul><li>colour: the broker that was leader when the record was written</li><li><i class=\"is-high\"></i>the leader's high watermark: records below it are \
    committed</li><li><i class=\"is-open\"></i>part of an open transaction</li><li><i class=\"is-aborted\"></i>aborted: read_committed consumers skip it</li>\
    <li><i class=\"is-unsynced\"></i>not synced to disk: lost if the power fails</li>\
    <li><i class=\"is-differs\"></i>not in the leader's log</li><li>✕ acknowledged, and lost</li><li>▴ a consumer's position</li><li><i class=\"is-deleted\"></i>deleted</li>\
    <li>▲ a new leader</li><li><i class=\"is-out\"></i>an out-of-sync replica</li></ul>";

/// The page of a run, without what only its history tells: losses, and how clients fared.
pub fn page(run: &Run) -> String {
    report(run, &History::default())
}

/// The page of a run.
pub fn report(run: &Run, history: &History) -> String {
    report_extended(&run.scenario.clone().into(), run, history)
}

/// The same with the whole scenario, of which [`Run::scenario`] is the base.
pub fn report_extended(scenario: &ExtendedScenario, run: &Run, history: &History) -> String {
    let findings = findings(run, history);
    let view = View::of(run, history, &findings);
    let mut body = String::from("<main>");
    article(&mut body, scenario, run, &findings, &view, "h1", LINKS[0]);
    body.push_str("</main>");
    document(&run.scenario.title, view.opens_at.map(|event| (LINKS[0], event)), &body, &[view])
}

/// Text that HTML takes as text, between tags and in quoted attributes.
pub(crate) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\'' => escaped.push_str("&#39;"),
            other => escaped.push(other),
        }
    }
    escaped
}

fn micros(time: Time) -> u64 {
    time.0 / 1_000
}

fn document(title: &str, opens_at: Option<(char, u64)>, body: &str, data: &[impl Serialize]) -> String {
    // A number for each run is all that may fail to become text, and those are finite.
    let data = serde_json::to_string(data).unwrap_or_default().replace('<', "\\u003c");
    let opens_at = opens_at.map_or(String::new(), |(link, event)| format!(" data-opens-at=\"#{link}={event}\""));
    format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"><link rel=\"icon\" href=\"data:,\">\
         <title>{}</title><style>\n{STYLE}</style></head><body{opens_at}>{body}\n\
         <script type=\"application/json\" id=\"data\">{data}</script>\n<script>\n{SCRIPT}</script></body></html>\n",
        escape(title)
    )
}

/// One run: what it showed, the places that the script fills, and the rest for those who want to know.
fn article(
    html: &mut String,
    scenario: &ExtendedScenario,
    run: &Run,
    findings: &[Finding],
    view: &View,
    heading: &str,
    link: char,
) {
    let _ = write!(html, "<article class=\"run\"><header><p class=\"scenario\">{}</p>", escape(&run.scenario.title));
    let _ = write!(html, "<{heading}>{}</{heading}>", escape(&headline(run, findings)));
    standing(html, run, findings);
    // The headline has the gravest, or all there is to wait for.
    let further = if findings.first().is_some_and(Finding::is_grave) { &findings[1..] } else { &[] };
    if !further.is_empty() {
        html.push_str("<ul class=\"findings\">");
        for finding in further {
            let link = finding.event.map_or(String::new(), |event| format!(" <a href=\"#{link}={event}\">Show it</a>"));
            let _ = write!(html, "<li>{}.{link}</li>", escape(&finding.to_string()));
        }
        html.push_str("</ul>");
    }
    if ended_early(run) {
        let at = run.entries.last().map_or(0.0, |entry| entry.time.0 as f64 / 1e9);
        let _ = write!(html, "<p class=\"early\">The run ended here, at {at:.3} s, with the first violation.</p>");
    }
    let _ = write!(
        html,
        "</header><div class=\"controls\"></div><div class=\"timeline\"></div><div class=\"replicas\"></div>\
         <details class=\"legend\"{}>{LEGEND}</details>\
         <div class=\"charts\"></div><div class=\"events\"></div><noscript><p>The timeline and the logs need JavaScript.</p></noscript>",
        if heading == "h1" { " open" } else { "" }
    );
    for sentence in &view.omitted {
        let _ = write!(html, "<p class=\"omitted\">{}</p>", escape(sentence));
    }
    invariants(html, run, link);
    details(html, scenario, run);
    html.push_str("</article>\n");
}

/// Whether that is what the scenario expects, and what allows it.
fn standing(html: &mut String, run: &Run, findings: &[Finding]) {
    let disappointments = run.disappointments();
    if disappointments.is_empty() {
        let allowed = findings.first().and_then(|finding| finding.allowed_by.as_ref());
        let (class, text) = match allowed {
            Some(claim) => ("allowed", format!("{claim} allows that")),
            None => ("kept", format!("As expected{}", run.reservation())),
        };
        let _ = write!(html, "<p class=\"standing {class}\">{}.</p>", escape(&text));
        return;
    }
    html.push_str("<p class=\"standing broken\">Not as expected:</p><ul class=\"findings\">");
    for sentence in &disappointments {
        let _ = write!(html, "<li>{}</li>", escape(sentence));
    }
    html.push_str("</ul>");
}

/// What was violated stands open; what held, and what the run says nothing of, is a line each that unfolds.
fn invariants(html: &mut String, run: &Run, link: char) {
    let of = |outcomes: &[Outcome]| -> Vec<&Verdict> {
        run.verdicts.iter().filter(|verdict| outcomes.contains(&verdict.outcome)).collect()
    };
    html.push_str("<section><h3>Invariants</h3>");
    for (verdicts, name, open) in [
        (of(&[Outcome::Broken]), "violated", " open"),
        (of(&[Outcome::Allowed]), "violated, but allowed", ""),
        (of(&[Outcome::Kept]), "kept", ""),
        (of(&[Outcome::Unknown]), "not exercised by this run", ""),
    ] {
        if verdicts.is_empty() {
            continue;
        }
        let _ = write!(html, "<details{open}><summary>{} {name}</summary><div class=\"scroll\">", verdicts.len());
        html.push_str("<table class=\"invariants\"><tbody>");
        for verdict in verdicts {
            let place = match verdict.at {
                Some(index) if verdict.outcome != Outcome::Kept => {
                    format!(" <a href=\"#{link}={index}\">event {index}</a>")
                }
                _ => String::new(),
            };
            let (name, detail) = (escape(verdict.promise), escape(&verdict.detail));
            let _ = write!(html, "<tr><td>{name}<td>{detail}{place}</tr>");
        }
        html.push_str("</tbody></table></div></details>");
    }
    for sentence in compare(&run.verdicts).sentences() {
        let _ = write!(html, "<p>{}</p>", escape(&sentence));
    }
    html.push_str("</section>");
}

fn details(html: &mut String, scenario: &ExtendedScenario, run: &Run) {
    let reached: Vec<String> = run.reached.iter().map(ToString::to_string).collect();
    let stats = &run.stats;
    let facts = [
        ("Replay", format!("<code>{}</code>", escape(&run.replay))),
        ("What it teaches", escape(&run.scenario.teaches)),
        ("Settings", escape(&run.claims().join("; "))),
        ("Reached", if reached.is_empty() { "nothing".into() } else { escape(&reached.join(", ")) }),
        ("Records", format!("{} acknowledged, {} consumed", stats.acknowledged, stats.consumed)),
        (
            "Time",
            format!(
                "{:.3} simulated seconds in {:.3} s of real time",
                stats.simulated.as_secs_f64(),
                stats.wall.as_secs_f64()
            ),
        ),
        ("Digest", format!("<code>{}</code> of {} events", escape(&run.digest), stats.events)),
    ];
    html.push_str("<details><summary>The run</summary><dl>");
    for (name, value) in facts {
        let _ = write!(html, "<dt>{name}</dt><dd>{value}</dd>");
    }
    let toml = escape(&scenario.to_toml());
    let _ = write!(html, "</dl></details><details><summary>The scenario</summary><pre>{toml}</pre></details>");
}
