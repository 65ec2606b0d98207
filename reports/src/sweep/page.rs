//! A sweep as one HTML page: its table, a plot of each figure, and each row by topic and group.

use maud::{Markup, Render, html};
use page::{Heading, Tone};

use super::{Cell, NOT_AS_EXPECTED, Spread, Sweep};
use crate::conclusion::{HarmKind, sentence};
use crate::service::{Figure, table};

const STYLE: &str = concat!(include_str!("../figures.css"), include_str!("style.css"));

impl Sweep {
    pub fn page(&self) -> String {
        let ((columns, _), rows) = (self.columns(), || (1..).zip(&self.cells));
        let spread = |figure, spread: &Spread| {
            html! { span title={ "worst: seed " (spread.worst_seed) } { (spread.show(figure)) } }
        };
        let (leading, others): (Vec<&Figure>, Vec<_>) = columns.iter().partition(|figure| self.leads(**figure));
        let body = html! {
            main {
                (self.heading())
                div.plots { @for figure in leading { (self.plot(*figure)) } }
                @if !self.remedies.is_empty() { h2 { "Remedies" } }
                @for remedy in &self.remedies {
                    p { (remedy.text()) }
                    @if let Some(replay) = &remedy.replay { details { summary { "Run it" } (page::command(replay)) } }
                }
                h2 { "All figures" }
                p { (self.legend()) }
                div.scroll tabindex="0" role="region" aria-label="All figures" { table.figures {
                    thead { tr {
                        th { @if self.keys.is_empty() { "row" } (self.keys.join(", ")) }
                        @for figure in &columns { th { (figure.label()) } }
                    } }
                    tbody { @for (number, cell) in rows() { tr.failed[!cell.as_expected] {
                        th { a href={ "#row-" (number) } { (cell.name(number)) } }
                        @for figure in &columns { td { (cell.show(*figure)) } }
                    } } }
                } }
                @for remark in self.remarks() { p { (remark) } }
                @for sentence in &self.not_tried { p { "Not tried: " (sentence) "." } }
                details {
                    summary { "Plots of the other figures" }
                    div.plots { @for figure in others { (self.plot(*figure)) } }
                }
                h2 { "By topic and group" }
                @for (number, cell) in rows() {
                    details {
                        summary { (cell.name(number)) }
                        p id={ "row-" (number) } { (cell.conclusion.summary) }
                        (table("topic", &cell.topics, spread))
                        (table("group", &cell.groups, spread))
                        (page::command(&cell.replay))
                    }
                }
            }
        };
        page::standalone(&self.title, STYLE, body)
    }

    fn heading(&self) -> Markup {
        let (headline, further) = self.conclusion.headline();
        let status = match self.conclusion.worst() {
            _ if !self.is_as_expected() => (Tone::Bad, "Not as expected"),
            Some(_) => (Tone::Warning, "As expected, with harm to records"),
            None => (Tone::Good, "As expected"),
        };
        let details = html! {
            @for failure in self.remarks().iter().filter(|remark| remark.contains(NOT_AS_EXPECTED)) { p { (failure) } }
            @if !further.is_empty() { ul { @for harm in further { li { (sentence(&harm.to_string())) } } } }
            @if let Some(untested) = self.conclusion.untested_text() {
                p.untested { "Not put to the test: " (untested) "." }
            }
        };
        let command = self.worst_row().map_or("", |cell| &cell.replay);
        Heading { subject: &self.title, conclusion: &headline, status: Some(status), details, command }.render()
    }

    /// The plots at the top show the worst harm to records, and the time without writes.
    fn leads(&self, figure: Figure) -> bool {
        let of_worst = match self.conclusion.worst().map(|harm| harm.kind) {
            Some(HarmKind::Skipped) => Figure::Skipped,
            Some(HarmKind::Unprocessed) => Figure::Unprocessed,
            Some(HarmKind::Failed) => Figure::Failed,
            Some(HarmKind::Duplicated) => Figure::Duplicated,
            Some(HarmKind::Reordered) => Figure::Reordered,
            Some(HarmKind::ReadTwice) => Figure::ReadTwice,
            Some(_) => Figure::Lost,
            None => Figure::WithoutReadsMs,
        };
        [of_worst, Figure::WithoutWritesMs].contains(&figure)
    }

    fn plot(&self, figure: Figure) -> Markup {
        let largest = self.cells.iter().filter_map(|cell| cell.figures.get(&figure)).map(|spread| spread.worst).max();
        let width = |value: u64| format!("width: {:.1}%", 100.0 * value as f64 / largest.unwrap_or(0).max(1) as f64);
        html! {
            figure {
                figcaption { (figure.label()) " " small { "dark: the median; light: the worst seed" } }
                @for (number, cell) in (1..).zip(&self.cells) {
                    span { (cell.name(number)) }
                    span.bar {
                        @if let Some(spread) = cell.figures.get(&figure) {
                            i.worst style=(width(spread.worst)) {} i style=(width(spread.median)) {}
                        }
                    }
                    span { (cell.show(figure)) }
                }
            }
        }
    }
}

impl Cell {
    fn name(&self, number: u32) -> String {
        format!("{number}. {}", self.values.join(", "))
    }
}
