//! The page: one HTML file with nothing to fetch, that begins with what the run showed. Events have links (`#e=123`).
//!
//! ```text
//! view.rs    the run as data: lanes.rs  what lasts      logs.rs    what happens to logs
//!                             rates.rs  how clients fared   causes.rs  what led to what
//!                             readers.rs  how far they read
//! stage/     the run as steps, which lessons show too
//! comparison.rs  two runs side by side      lab.rs     the stage of a failed lab
//! script/    draws it, each part in a file      vendor/    uPlot, for curves
//! ```

mod causes;
mod comparison;
pub(crate) mod lab;
mod lanes;
mod logs;
mod rates;
mod readers;
pub(crate) mod stage;
mod view;

use evidence::History;
use invariants::{Outcome, Verdict, compare};
use maud::{Markup, PreEscaped, Render, html};
use model::Time;
use page::{Heading, Tone};
use scenarios::Spec;
use scenarios::internal::AnomalyKind;
use serde::Serialize;

use self::comparison::LINKS;
pub use self::comparison::comparison_page;
use self::stage::Wire;
use self::view::View;
use crate::conclusion::{Conclusion, sentence};
use crate::findings::findings;
use crate::run::Run;
use crate::titles::{title, with_title};

macro_rules! files {
    ($($path:literal),*) => { concat!($(include_str!($path), "\n"),*) };
}

/// The style sheet of the stage, for a page of the course.
pub const STAGE_STYLE: &str = files!("page/stage.css");

pub(crate) const STYLE: &str = files!("page/vendor/uplot.min.css", "figures.css", "page/style.css", "page/stage.css");

/// Scripts are in the order in which they use each other.
macro_rules! stage_script {
    () => {
        files!(
            "page/script/data.js",
            "page/script/replicas.js",
            "page/script/moment.js",
            "page/script/logs.js",
            "page/script/lanes.js",
            "page/script/messages.js",
            "page/script/stage.js"
        )
    };
}

/// The stage, and the walk and the moves of a lesson.
pub const GAME_SCRIPT: &str = concat!(
    stage_script!(),
    files!("page/script/queues.js", "page/script/picture.js", "page/script/walk.js"),
    files!("page/script/moves.js", "page/script/game.js"),
);

/// Keeps a learner's progress, and marks it in the index of the course.
pub const PROGRESS_SCRIPT: &str = files!("page/script/progress.js");

const LAB_SCRIPT: &str = concat!(stage_script!(), files!("page/script/lab.js"));

const SCRIPT: &str = concat!(
    files!("page/vendor/uplot.min.js"),
    stage_script!(),
    files!("page/script/trace.js", "page/script/timeline.js", "page/script/charts.js"),
    files!("page/script/queues.js", "page/script/events.js", "page/script/page.js"),
);

/// The part of a run's data that the stage needs. It looks for the `wanted` anomaly first.
pub fn stage_data(run: &Run, history: &History, wire: &Wire, wanted: Option<AnomalyKind>) -> serde_json::Value {
    let mut data = serde_json::json!(View::of(run, history, &[], wire, wanted));
    ["events", "rates", "marks"].into_iter().for_each(|key| _ = data[key].take());
    data
}

/// The page of a run. [`Run::scenario`] is only the base of `scenario`.
pub fn run_page(scenario: &Spec, run: &Run, history: &History) -> String {
    run_page_with_log(scenario, run, history, &[])
}

/// The same, with the lines that the user's applications have logged.
pub fn run_page_with_log(scenario: &Spec, run: &Run, history: &History, log: &[String]) -> String {
    run_page_with(scenario, (run, history), &Wire::default(), log)
}

/// The same, with messages.
pub fn run_page_with(scenario: &Spec, (run, history): (&Run, &History), wire: &Wire, log: &[String]) -> String {
    let findings = findings(run, history);
    let view = View::of(run, history, &findings, wire, None);
    let body = html! {
        main {
            (article(scenario, run, &view, Layout::Single, LINKS[0]))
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

/// One run: what it showed, the places that the script fills, and the details.
fn article(scenario: &Spec, run: &Run, view: &View, layout: Layout, link: char) -> Markup {
    html! {
        article.run {
            (heading(run, &view.conclusion, layout, link))
            div.timeline {} div.stage {}
            div.charts {}
            section {
                h2.part { "Topics and groups" }
                (view.service.html())
                @if !view.records.is_empty() {
                    dl { @for (label, row) in &view.records { dt { (label) } dd { (row) } } }
                }
            }
            div.events {}
            noscript { p { "The timeline and the logs need JavaScript." } }
            @for sentence in &view.omitted { p.omitted { (sentence) } }
            section { h2.part { "Invariants" } (invariants(run, link)) }
            details { summary { "The run" } dl { (details(run)) } }
            details { summary { "The scenario" } pre tabindex="0" { (scenario.to_toml()) } }
        }
    }
}

fn heading(run: &Run, conclusion: &Conclusion, layout: Layout, link: char) -> Markup {
    let (headline, further) = conclusion.headline();
    let show = |event| html! { @if let Some(event) = event { " " a href=(format!("#{link}={event}")) { "Show it" } } };
    let expected = format!("As expected{}", run.reservation());
    let status = match conclusion.worst() {
        _ if !run.disappointments().is_empty() => (Tone::Bad, "Not as expected"),
        Some(_) => (Tone::Warning, expected.as_str()),
        None => (Tone::Good, expected.as_str()),
    };
    let (missed, bug) = (run.missed_sentences(), run.planted_bug());
    let details = html! {
        @if let Some(setting) = conclusion.worst().and_then(|worst| worst.allowed_by.as_ref()) {
            p { "This is allowed by " (setting) "." }
        }
        @if let Some(bug) = bug {
            p { "The bug " code { (bug.name()) } " was planted in the brokers; docs/bugs.md describes it." }
        } @else if run.unexpected_violations().next().is_some() && !run.is_real() {
            p { "No bug was planted in the brokers." }
        }
        @if !further.is_empty() || !missed.is_empty() {
            ul.findings {
                @for harm in further { li { (sentence(&harm.to_string())) (show(harm.event)) } }
                @for sentence in &missed { li { (sentence) } }
            }
        }
        @if run.ended_early() {
            @let at = run.entries.last().map_or(0.0, |entry| entry.time.seconds());
            p.early { (format!("The run ended here, at {at:.3} s, with the first violation.")) }
        } @else if let Some(untested) = conclusion.untested_text() {
            p.untested { "Not put to the test: " (untested) "." }
        }
    };
    let (subject, command) = (&run.scenario.title, &run.replay);
    let heading = Heading { subject, conclusion: &headline, status: Some(status), details, command };
    if layout == Layout::Single { heading.render() } else { heading.as_section() }
}

/// A line for each outcome, which unfolds. The heading has the violations already.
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
                details {
                    summary { (verdicts.len()) " " (name) }
                    div.scroll tabindex="0" {
                        table.invariants { tbody { @for verdict in verdicts { (row(verdict)) } } }
                    }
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
        @if !run.scenario.teaches.is_empty() { dt { "What it teaches" } dd { (run.scenario.teaches) } }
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
