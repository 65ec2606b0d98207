//! An explanation as one HTML file, with a plot in SVG.

use std::fmt::Write;

use maud::{PreEscaped, html};

use super::{Explanation, LaterFaults, seconds};
use crate::page::STYLE;
use crate::run::Run;
use crate::titles::with_title;

const WIDTH: f64 = 900.0;
const HEIGHT: f64 = 260.0;
/// Space for the labels of the axes.
const MARGIN: f64 = 44.0;

impl Explanation {
    /// `report` is the address of the failing run's page, to which events are linked.
    pub fn page(&self, run: &Run, report: &str) -> String {
        self.page_with_story(run, None, report)
    }

    #[doc(hidden)]
    pub fn page_with_story(&self, run: &Run, story: Option<&crate::Story>, report: &str) -> String {
        let rows = self.findings(run).into_iter().chain(story.into_iter().flat_map(crate::Story::rows));
        let rows = rows.filter(|(label, ..)| *label != "failure");
        let body = html! {
            (page::Heading {
                subject: &run.scenario.title,
                conclusion: &with_title(&self.failure).replacen("violated:", "Violated:", 1),
                status: Some((page::Tone::Bad, "Not as expected")),
                details: html! {
                    @if let Some(bug) = run.planted_bug() { p { "The bug " code { (bug.name()) } " was planted." } }
                },
                command: &run.replay,
            })
            @if !self.curves.is_empty() { (PreEscaped(self.plot(run))) }
            dl {
                @for (label, sentence, event) in rows {
                    dt { (label) }
                    dd { (sentence) @if let Some(at) = event { " " a href={ (report) "#e=" (at) } { "Show it" } } }
                }
            }
        };
        page::standalone(&format!("Why: {}", run.scenario.title), STYLE, html! { main { (body) } })
    }

    fn plot(&self, run: &Run) -> String {
        let end = seconds(run, self.failed_at).max(0.001);
        let x = |time: f64| MARGIN + time / end * (WIDTH - 2.0 * MARGIN);
        let y = |probability: f64| 10.0 + (1.0 - probability) * (HEIGHT - MARGIN);
        let mut svg = format!(
            "<svg viewBox=\"0 0 {WIDTH} {HEIGHT}\" role=\"img\" aria-label=\"Probability of the failure over time\">"
        );
        for quarter in (0..=4).map(|quarter| f64::from(quarter) / 4.0) {
            let (left, right, level, time) = (x(0.0), x(end), y(quarter), quarter * end);
            let _ = write!(
                svg,
                "<g class=\"axis\"><line x1=\"{left}\" x2=\"{right}\" y1=\"{level}\" y2=\"{level}\"/>\
                 <text x=\"18\" y=\"{}\">{}%</text><text x=\"{:.1}\" y=\"{}\">{time:.2} s</text></g>",
                level + 4.0,
                100.0 * quarter,
                x(time),
                y(0.0) + 18.0
            );
        }
        let mut legend = Vec::new();
        for (faults, samples) in &self.curves {
            let colour = if *faults == LaterFaults::Kept { "var(--first)" } else { "var(--second)" };
            let (mut line, mut upper, mut lower) = (Vec::new(), Vec::new(), Vec::new());
            for (event, sample) in samples {
                let (point, (low, high)) =
                    (|p| format!("{:.1},{:.1}", x(seconds(run, *event)), y(p)), sample.interval());
                line.push(point(sample.probability()));
                upper.push(point(high));
                lower.insert(0, point(low));
            }
            let (line, band) = (line.join(" "), [upper, lower].concat().join(" "));
            let _ = write!(
                svg,
                "<polygon points=\"{band}\" style=\"fill:{colour};opacity:.15\"/>\
                 <polyline points=\"{line}\" style=\"fill:none;stroke:{colour};stroke-width:2\"/>"
            );
            legend.push(format!("<b style=\"color:{colour}\">{}</b>", faults.label()));
        }
        for jump in &self.jumps {
            let at = x(seconds(run, jump.event));
            let _ = write!(svg, "<line class=\"now\" x1=\"{at:.1}\" x2=\"{at:.1}\" y1=\"0\" y2=\"{}\"/>", y(0.0));
        }
        format!(
            "{svg}</svg><p>The probability of this failure in forks of the run, {}. Bands are 95% intervals.</p>",
            legend.join(" and ")
        )
    }
}
