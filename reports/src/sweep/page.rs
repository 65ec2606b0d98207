//! A sweep as one HTML page: its table, a plot of each figure, and each row by topic and group.

use maud::{Markup, html};

use super::{Cell, Spread, Sweep};
use crate::service::{Figure, table};

const STYLE: &str = concat!(include_str!("../figures.css"), include_str!("style.css"));

impl Sweep {
    pub fn page(&self) -> String {
        let ((columns, _), rows) = (self.columns(), || (1..).zip(&self.cells));
        let spread = |figure, spread: &Spread| {
            html! { span title={ "worst: seed " (spread.worst_seed) } { (spread.show(figure)) } }
        };
        let body = html! {
            main {
                h1 { (self.title) }
                p { code { (self.scenario) } ". " (self.legend()) }
                div.scroll { table.figures {
                    thead { tr { th { (self.keys.join(", ")) } @for figure in &columns { th { (figure.label()) } } } }
                    tbody { @for (number, cell) in rows() { tr.failed[!cell.as_expected] {
                        th { a href={ "#row-" (number) } { (cell.name(number)) } }
                        @for figure in &columns { td { (cell.show(*figure)) } }
                    } } }
                } }
                @for remark in self.remarks() { p { (remark) } }
                h2 { "Plots" }
                p { "The dark bar is the median, and the light one the worst seed." }
                div.plots { @for figure in &columns { (self.plot(*figure)) } }
                h2 { "By topic and group" }
                @for (number, cell) in rows() {
                    h3 id={ "row-" (number) } { (cell.name(number)) }
                    (table("topic", &cell.topics, spread))
                    (table("group", &cell.groups, spread))
                    pre { (cell.replay) }
                }
            }
        };
        page::standalone(&self.title, STYLE, body)
    }

    fn plot(&self, figure: Figure) -> Markup {
        let largest = self.cells.iter().filter_map(|cell| cell.figures.get(&figure)).map(|spread| spread.worst).max();
        let width = |value: u64| format!("width: {:.1}%", 100.0 * value as f64 / largest.unwrap_or(0).max(1) as f64);
        html! {
            figure {
                figcaption { (figure.label()) }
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
