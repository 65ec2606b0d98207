//! The report as one HTML file: nothing to fetch, no script. Plots are SVG whose places are percentages, so that they
//! fit any width and their text keeps its size.

use std::fmt::Write;

use maud::{Markup, PreEscaped, Render, html};
use page::{Heading, Tone};

use crate::markdown::range;
use crate::measurements::Measurements;
use crate::noise::median;
use crate::numbers::number;
use crate::panels::{Case, Comparison, Panel, Panels, Verdict, methods};
use crate::warnings::{shared_durability, warnings};
use crate::{Curve, Over, plots};

const STYLE: &str = include_str!("style.css");

/// Systems that have a colour of their own; the others share them.
pub(crate) const COLOURS: usize = 4;

/// The most that values of one plot may lie apart before its scale is logarithmic.
const LINEAR_RATIO_MAX: f64 = 100.0;

/// The whole page.
pub fn html(measurements: &Measurements) -> String {
    with_curves(measurements, &[])
}

pub(crate) fn with_curves(measurements: &Measurements, curves: &[Curve]) -> String {
    let panels = Panels::of(measurements);
    let lead = panels.lead().map(|(_, panel, _)| panel);
    let is_lead = |panel: &Panel| lead.is_some_and(|lead| std::ptr::eq(lead, panel));
    let (by_load, details): (Vec<&Curve>, _) = curves.iter().partition(|curve| curve.over == Over::OfferedLoad);
    let body = html! {
        (heading(measurements, &panels))
        (plots::sections(&by_load, &panels.names))
        @if let Some(lead) = lead { div.lead { (figure(lead, &panels.names)) } }
        @for section in panels.sections.iter().filter(|section| !section.panels.iter().all(is_lead)) {
            section {
                @if !section.name.is_empty() { h2 { (section.name) } }
                div.panels {
                    @for panel in section.panels.iter().filter(|one| !is_lead(one)) { (figure(panel, &panels.names)) }
                }
            }
        }
        (plots::sections(&details, &panels.names))
        section.method { h2 { "How this was measured" } (method(measurements, &panels)) }
    };
    page::standalone(&measurements.title, STYLE, html! { main { (body) } })
}

fn heading(measurements: &Measurements, panels: &Panels) -> Markup {
    let (headline, verdict) = panels.headline().unwrap_or_else(|| (measurements.title.clone(), None));
    let status = verdict.map(|verdict| match verdict {
        Verdict::Better => (Tone::Good, "Better"),
        Verdict::Worse => (Tone::Bad, "Worse"),
        Verdict::Alike => (Tone::Good, "Alike"),
        Verdict::Differs => (Tone::Warning, "Different"),
        Verdict::Undecided | Verdict::TooFewRounds => (Tone::Warning, "Cannot tell"),
    });
    let details = html! {
        @for sentence in panels.summary().into_iter().chain(shared_durability(measurements)) { p { (sentence) } }
        @for warning in warnings(measurements) { p.warning { (warning) } }
    };
    let command = measurements.systems.first().map_or("", |system| &system.command);
    Heading { subject: &measurements.title, conclusion: &headline, status, details, command }.render()
}

/// All cases of a figure under one scale.
fn figure(panel: &Panel, names: &[String]) -> Markup {
    let scale = Scale::of(panel);
    let wishes = [panel.unit, panel.wish(), if scale.is_logarithmic { "logarithmic scale" } else { "" }];
    let wishes: Vec<&str> = wishes.into_iter().filter(|wish| !wish.is_empty()).collect();
    html! {
        table {
            caption { (panel.name) " " small { (wishes.join(", ")) } }
            @for case in &panel.cases { tbody { (rows(case, names, &scale)) } }
            tbody.axis { tr { td {} td.plot { (PreEscaped(scale.axis())) } td {} } }
        }
    }
}

fn rows(case: &Case, names: &[String], scale: &Scale) -> Markup {
    html! {
        @if !case.name.is_empty() { tr.case { th colspan="3" scope="rowgroup" { (case.name) } } }
        @for (place, (rounds, name)) in case.rounds.iter().zip(names).enumerate() {
            @if let Some(rounds) = rounds {
                @let (least, most) = range(rounds);
                tr class={ "s" (place % COLOURS) } {
                    th scope="row" { (name) }
                    td.plot { (PreEscaped(scale.strip(rounds))) }
                    td.value {
                        b { (number(median(rounds))) }
                        @if rounds.len() != 1 { " " small { (number(least)) " to " (number(most)) } }
                    }
                }
            }
        }
        @for (comparison, other) in case.comparisons.iter().zip(&names[1..]) {
            @if let Some(Comparison { verdict, text, .. }) = comparison {
                // With two systems it is plain what the first is compared with.
                tr.verdict.(class(*verdict)) { td colspan="3" { @if names.len() != 2 { "vs. " (other) ": " } (text) } }
            }
        }
    }
}

fn class(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Better => "better",
        Verdict::Worse => "worse",
        Verdict::Differs => "differs",
        Verdict::Alike | Verdict::Undecided | Verdict::TooFewRounds => "noise",
    }
}

fn method(measurements: &Measurements, panels: &Panels) -> Markup {
    html! {
        @if let Some(judgement) = panels.judgement() { p { (judgement) } }
        @for method in methods(measurements, &panels.names) {
            @let (system, versions) = (method.system, method.versions());
            h3 { (method.names) }
            dl {
                dt { "When" } dd { (system.date) " UTC" }
                @if !system.machine.is_empty() { dt { "Machine" } dd { (system.machine) } }
                @if !versions.is_empty() { dt { "Versions" } dd { (versions) } }
                @if !system.method.is_empty() { dt { "Method" } dd { (system.method.join(" ")) } }
                @if !system.command.is_empty() { dt { "Command" } dd { code { (system.command) } } }
            }
        }
    }
}

/// Where the values of a plot stand, from its left to its right end.
pub(crate) struct Scale {
    low: f64,
    high: f64,
    pub(crate) is_logarithmic: bool,
}

impl Scale {
    fn of(panel: &Panel) -> Scale {
        let values = || {
            panel.cases.iter().flat_map(|case| case.rounds.iter().flatten()).flat_map(|rounds| rounds.iter().copied())
        };
        Scale::spanning(range(&values().collect::<Vec<_>>()))
    }

    pub(crate) fn spanning((least, most): (f64, f64)) -> Scale {
        if 0.0 < least && LINEAR_RATIO_MAX <= most / least {
            let (low, high) = (10_f64.powf(least.log10().floor()), 10_f64.powf(most.log10().ceil()));
            return Scale { low, high, is_logarithmic: true };
        }
        let low = if least < 0.0 { -round_up(-least) } else { 0.0 };
        let high = if 0.0 < most { round_up(most) } else { 0.0 };
        // Zeros alone have a scale, too.
        Scale { low, high: if low < high { high } else { low + 1.0 }, is_logarithmic: false }
    }

    /// Percent of the width.
    pub(crate) fn at(&self, value: f64) -> f64 {
        let share = if self.is_logarithmic {
            (value.ln() - self.low.ln()) / (self.high.ln() - self.low.ln())
        } else {
            (value - self.low) / (self.high - self.low)
        };
        share.clamp(0.0, 1.0) * 100.0
    }

    /// Every round as a dot, the range as a band, the median as a line.
    fn strip(&self, rounds: &[f64]) -> String {
        let (least, most) = range(rounds);
        let (left, right) = (self.at(least), self.at(most));
        let mut svg = String::from("<svg class=\"strip\" aria-hidden=\"true\">");
        if !self.is_logarithmic {
            let (zero, middle) = (self.at(0.0), self.at(median(rounds)));
            let (from, width) = (zero.min(middle), (middle - zero).abs());
            let _ = write!(svg, "<rect class=\"bar\" x=\"{from:.2}%\" y=\"4\" width=\"{width:.2}%\" height=\"12\"/>");
        }
        let _ = write!(svg, "<line class=\"range\" x1=\"{left:.2}%\" x2=\"{right:.2}%\" y1=\"10\" y2=\"10\"/>");
        for (round, value) in (1..).zip(rounds) {
            let (place, said) = (self.at(*value), number(*value));
            let _ = write!(
                svg,
                "<circle cx=\"{place:.2}%\" cy=\"10\" r=\"3\"><title>round {round}: {said}</title></circle>"
            );
        }
        let middle = self.at(median(rounds));
        let _ =
            write!(svg, "<line class=\"median\" x1=\"{middle:.2}%\" x2=\"{middle:.2}%\" y1=\"2\" y2=\"18\"/></svg>");
        svg
    }

    /// Both ends, and a round value between them.
    pub(crate) fn marks(&self) -> [f64; 3] {
        let middle = match (self.is_logarithmic, self.low < 0.0) {
            // A whole power of ten, if there is one in between.
            (true, _) => 10_f64.powf(f64::midpoint(self.low.log10(), self.high.log10()).floor()),
            (false, true) => 0.0,
            (false, false) => self.high / 2.0,
        };
        [self.low, middle, self.high]
    }

    fn axis(&self) -> String {
        let mut svg =
            String::from("<svg class=\"scale\" aria-hidden=\"true\"><line x1=\"0\" x2=\"100%\" y1=\"1\" y2=\"1\"/>");
        let mut marks = Vec::from_iter(self.marks().into_iter().zip(["start", "middle", "end"]));
        marks.dedup_by(|one, other| one.0 == other.0);
        for (value, anchor) in marks {
            let (place, said) = (self.at(value), short(value));
            let _ = write!(
                svg,
                "<line x1=\"{place:.2}%\" x2=\"{place:.2}%\" y1=\"1\" y2=\"5\"/><text x=\"{place:.2}%\" y=\"17\" \
                 text-anchor=\"{anchor}\">{said}</text>"
            );
        }
        svg + "</svg>"
    }
}

/// The next of 1, 1.5, 2, 3, 4, 5, 6, 8 times a power of ten.
fn round_up(value: f64) -> f64 {
    let power = 10_f64.powf(value.log10().floor());
    let steps = [1.0, 1.5, 2.0, 3.0, 4.0, 5.0, 6.0, 8.0, 10.0];
    steps.into_iter().map(|step| step * power).find(|step| value <= *step).unwrap_or(value)
}

/// A mark of a scale, which is a round number.
pub(crate) fn short(value: f64) -> String {
    let text = number(value);
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.').to_owned() } else { text }
}
