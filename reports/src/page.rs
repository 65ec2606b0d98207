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

use evidence::History;
use invariants::{Outcome, Verdict, compare};
use maud::{Markup, PreEscaped, html};
use model::Time;
use scenarios::Spec;
use serde::Serialize;

use self::comparison::LINKS;
pub use self::comparison::comparison_page;
use self::view::{View, ended_early};
use crate::findings::{Finding, findings, headline};
use crate::run::Run;
use crate::titles::{title, with_title};

pub(crate) const STYLE: &str =
    concat!(include_str!("page/vendor/uplot.min.css"), include_str!("figures.css"), include_str!("page/style.css"));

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
    <p>A record is <i class=\"is-written\"></i>written once a broker has it in its log, and \
    <i class=\"is-committed\"></i>committed once all in-sync replicas have it. \
    With acks=all it is acknowledged when it is committed; with acks=1, as soon as the leader has it.</p><ul>\
    <li>colour: the broker that was leader when the record was written</li>\
    <li><i class=\"is-high\"></i>the leader's high watermark: records below it are committed</li>\
    <li><i class=\"is-open\"></i>part of an open transaction</li>\
    <li><i class=\"is-aborted\"></i>aborted: read_committed consumers skip it</li>\
    <li><i class=\"is-unsynced\"></i>not synced to disk: lost if the power fails</li>\
    <li><i class=\"is-differs\"></i>not in the leader's log</li><li>✕ acknowledged, and lost</li>\
    <li>▴ a consumer's position</li><li><i class=\"is-deleted\"></i>deleted</li><li>▲ a new leader</li>\
    <li><i class=\"is-out\"></i>an out-of-sync replica</li></ul>";

/// The page of a run. [`Run::scenario`] is only the base of `scenario`.
pub fn run_page(scenario: &Spec, run: &Run, history: &History) -> String {
    run_page_with_log(scenario, run, history, &[])
}

/// The same, with the lines that the user's applications have logged.
pub fn run_page_with_log(scenario: &Spec, run: &Run, history: &History, log: &[String]) -> String {
    let findings = findings(run, history);
    let view = View::of(run, history, &findings);
    let body = html! {
        main {
            (article(scenario, run, &findings, &view, Layout::Single, LINKS[0]))
            @if !log.is_empty() { details { summary { "Log of the applications" } pre { (log.join("\n")) } } }
        }
    };
    document(&run.scenario.title, view.opens_at.map(|event| (LINKS[0], event)), body, &[view])
}

fn micros(time: Time) -> u64 {
    time.0 / 1_000
}

fn document(title: &str, opens_at: Option<(char, u64)>, body: Markup, data: &[impl Serialize]) -> String {
    // A number for each run is all that may fail to become text, and those are finite.
    let data = serde_json::to_string(data).unwrap_or_default().replace('<', "\\u003c");
    let opens_at = opens_at.map(|(link, event)| format!("#{link}={event}"));
    let body = html! {
        (body)
        script type="application/json" data-opens-at=[opens_at] id="data" { (PreEscaped(&data)) }
        script { (PreEscaped(SCRIPT)) }
    };
    page::standalone(title, STYLE, body)
}

/// Whether a run has the page to itself.
#[derive(Clone, Copy, PartialEq)]
enum Layout {
    Single,
    Paired,
}

/// One run: what it showed, the places that the script fills, and the rest for those who want to know.
fn article(scenario: &Spec, run: &Run, findings: &[Finding], view: &View, layout: Layout, link: char) -> Markup {
    let headline = headline(run, findings);
    // The headline has the gravest, or all there is to wait for.
    let further = if findings.first().is_some_and(Finding::is_grave) { &findings[1..] } else { &[] };
    let show = |event| html! { @if let Some(event) = event { " " a href=(format!("#{link}={event}")) { "Show it" } } };
    html! {
        article.run {
            header {
                p.scenario { (run.scenario.title) }
                @if layout == Layout::Single { h1 { (headline) } } @else { h2 { (headline) } }
                (standing(run, findings))
                @if !further.is_empty() {
                    ul.findings { @for finding in further { li { (finding) "." (show(finding.event)) } } }
                }
                @if !view.records.is_empty() {
                    ul.findings { @for (label, row) in &view.records { li { (label) ": " (row) } } }
                }
                @if ended_early(run) {
                    @let at = run.entries.last().map_or(0.0, |entry| entry.time.0 as f64 / 1e9);
                    p.early { (format!("The run ended here, at {at:.3} s, with the first violation.")) }
                }
            }
            div.controls {} div.timeline {} div.replicas {}
            details.legend open[layout == Layout::Single] { (PreEscaped(LEGEND)) }
            div.charts {}
            section { h3 { "Topics and groups" } (view.service.html()) }
            div.events {}
            noscript { p { "The timeline and the logs need JavaScript." } }
            @for sentence in &view.omitted { p.omitted { (sentence) } }
            section { h3 { "Invariants" } (invariants(run, link)) }
            details { summary { "The run" } dl { (details(run)) } }
            details { summary { "The scenario" } pre { (scenario.to_toml()) } }
        }
    }
}

/// Whether that is what the scenario expects, and what allows it.
fn standing(run: &Run, findings: &[Finding]) -> Markup {
    let disappointments = run.disappointments();
    html! {
        @if !disappointments.is_empty() {
            p.standing.broken { "Not as expected:" }
            ul.findings { @for sentence in &disappointments { li { (with_title(sentence)) } } }
        } @else if let Some(claim) = findings.first().and_then(|finding| finding.allowed_by.as_ref()) {
            p.standing.allowed { (claim) " allows that." }
        } @else {
            p.standing.kept { "As expected" (run.reservation()) "." }
        }
    }
}

/// What was violated stands open; what held, and what the run says nothing of, is a line each that unfolds.
fn invariants(run: &Run, link: char) -> Markup {
    let row = |verdict: &Verdict| {
        let at = verdict.at.filter(|_| verdict.outcome != Outcome::Kept);
        let place = html! { @if let Some(at) = at { " " a href=(format!("#{link}={at}")) { "event " (at) } } };
        html! {
            tr { td title={ "key: " (verdict.promise) } { (title(verdict.promise)) } td { (verdict.detail) (place) } }
        }
    };
    html! {
        @for (outcome, name) in [
            (Outcome::Broken, "violated"),
            (Outcome::Allowed, "violated, but allowed"),
            (Outcome::Kept, "kept"),
            (
                Outcome::Unknown,
                if run.is_real() { "not checked, or not exercised" } else { "not exercised by this run" },
            ),
        ] {
            @let verdicts = run.verdicts.iter().filter(|verdict| verdict.outcome == outcome).collect::<Vec<_>>();
            @if !verdicts.is_empty() {
                details open[outcome == Outcome::Broken] {
                    summary { (verdicts.len()) " " (name) }
                    div.scroll { table.invariants { tbody { @for verdict in verdicts { (row(verdict)) } } } }
                }
            }
        }
        @for sentence in compare(&run.verdicts).sentences() { p { (with_title(&sentence)) } }
    }
}

fn details(run: &Run) -> Markup {
    let reached: Vec<String> = run.reached.iter().map(ToString::to_string).collect();
    let stats = &run.stats;
    let (simulated, wall) = (stats.simulated.as_secs_f64(), stats.wall.as_secs_f64());
    html! {
        dt { @if run.is_real() { "Run again" } @else { "Replay" } } dd { code { (run.replay) } }
        dt { "What it teaches" } dd { (run.scenario.teaches) }
        dt { "Settings" } dd { (run.claims().join("; ")) }
        dt { "Reached" } dd { @if reached.is_empty() { "nothing" } @else { (reached.join(", ")) } }
        dt { "Records" } dd { (stats.acknowledged) " acknowledged, " (stats.consumed) " consumed" }
        @if let Some((broker, left_out)) = run.real_cluster() {
            dt { "Time" } dd { (format!("{simulated:.3} s")) }
            dt { "Cluster" } dd { "real processes of " (broker) "; this run does not replay" }
            dt { "Not checked" } dd { "invariants that need the brokers' trace" @for part in left_out { ", " (part) } }
        } @else {
            dt { "Time" } dd { (format!("{simulated:.3} simulated seconds in {wall:.3} s of real time")) }
            dt { "Digest" } dd { code { (run.digest) } " of " (stats.events) " events" }
        }
    }
}
