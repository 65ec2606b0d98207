//! The curves of a report as line plots.

use maud::{Markup, html};

use crate::html::{COLOURS, Scale, short};
use crate::markdown::range;
use crate::numbers::number;
use crate::panels::found_or;
use crate::{Curve, Over};

/// The dots of a longer curve would hide its line.
const DOTS_MAX: usize = 60;
/// The percentile axis ends at 99.99999 at the latest.
const NINES_MAX: f64 = 7.0;

pub(crate) fn sections(curves: &[&Curve], names: &[String]) -> Markup {
    let mut sections: Vec<(&str, Vec<Vec<&Curve>>)> = Vec::new();
    for curve in curves.iter().copied().filter(|curve| !curve.points.is_empty()) {
        let (_, plots) = found_or(&mut sections, |(name, _)| *name == curve.section, || (&curve.section, Vec::new()));
        let is_same =
            |plot: &Vec<&Curve>| (&plot[0].name, &plot[0].unit, plot[0].over) == (&curve.name, &curve.unit, curve.over);
        found_or(plots, is_same, Vec::new).push(curve);
    }
    html! {
        @for (name, plots) in sections {
            section {
                @if !name.is_empty() { h2 { (name) } }
                div.plots { @for lines in plots { (plot(&lines, names)) } }
            }
        }
    }
}

fn plot(lines: &[&Curve], names: &[String]) -> Markup {
    let Curve { name, unit, over, .. } = lines[0];
    let (xs, ys): (Vec<f64>, Vec<f64>) = lines.iter().flat_map(|line| line.points.iter().copied()).unzip();
    let (across, up) = (Across::of(*over, range(&xs)), Scale::spanning(range(&ys)));
    let place = |&(x, y): &(f64, f64)| (across.at(x), 100.0 - up.at(y));
    let percent = |share: f64| format!("{share:.2}%");
    let path = |line: &Curve| Vec::from_iter(line.points.iter().map(place).map(|(x, y)| format!("{x:.2},{y:.2}")));
    let label = match over {
        Over::Seconds => "seconds; one line for each round",
        Over::Percentile => "percentile of all rounds",
        Over::OfferedLoad => "offered records/s; medians of the rounds",
    };
    html! {
        figure {
            figcaption { (name) " " small { (unit) @if up.is_logarithmic { ", logarithmic scale" } } }
            svg.curves role="img" aria-label={ (name) " over " (label) } {
                @for mark in up.marks() {
                    @let y = percent(100.0 - up.at(mark));
                    line x1="0" x2="100%" y1=(y) y2=(y) {}
                    text x="-8" y=(y) dy="4" text-anchor="end" { (short(mark)) }
                }
                @for (mark, text) in across.marks() {
                    @let x = percent(across.at(mark));
                    line x1=(x) x2=(x) y1="0" y2="100%" {}
                    text x=(x) y="100%" dy="16" text-anchor="middle" { (text) }
                }
                text x="50%" y="100%" dy="32" text-anchor="middle" { (label) }
                @for line in lines {
                    g class={ "s" (line.system % COLOURS) } {
                        svg viewBox="0 0 100 100" preserveAspectRatio="none" {
                            polyline points=(path(line).join(" ")) {}
                        }
                        @for point in line.points.iter().filter(|_| line.points.len() <= DOTS_MAX) {
                            @let (x, y) = place(point);
                            circle cx=(percent(x)) cy=(percent(y)) r="2" { title { (number(point.1)) " " (unit) } }
                        }
                    }
                }
            }
            @for (system, name) in names.iter().enumerate() {
                @if lines.iter().any(|line| line.system == system) {
                    span class={ "key s" (system % COLOURS) } { svg { polyline points="0,5 24,5" {} } (name) }
                }
            }
        }
    }
}

/// The horizontal axis.
enum Across {
    Plain(Scale),
    /// 90, 99, 99.9 and so on at equal distances, up to this many nines.
    Nines(f64),
}

impl Across {
    fn of(over: Over, (least, most): (f64, f64)) -> Across {
        match over {
            Over::Seconds => Across::Plain(Scale::spanning((0.0, most))),
            Over::OfferedLoad => Across::Plain(Scale::spanning((least, most))),
            Over::Percentile => Across::Nines((nines(most) - 1e-6).ceil().max(1.0)),
        }
    }

    fn at(&self, x: f64) -> f64 {
        match self {
            Across::Plain(scale) => scale.at(x),
            Across::Nines(most) => 100.0 * nines(x) / most,
        }
    }

    fn marks(&self) -> Vec<(f64, String)> {
        let percentile = |count: usize| {
            let mark = 100.0 - 100.0 / 10_f64.powi(count as i32);
            (mark, format!("{mark:.*}", count.saturating_sub(2)))
        };
        match self {
            Across::Plain(scale) => scale.marks().map(|mark| (mark, short(mark))).into(),
            Across::Nines(most) => (0..=*most as usize).map(percentile).collect(),
        }
    }
}

fn nines(percentile: f64) -> f64 {
    (100.0 / (100.0 - percentile.clamp(0.0, 100.0))).log10().min(NINES_MAX)
}
