//! The report as one HTML file: nothing to fetch, no script. Plots are SVG whose places are percentages, so that they fit any width
//! and their text keeps its size.

use std::fmt::Write;

use crate::markdown::range;
use crate::measurements::Measurements;
use crate::noise::median;
use crate::numbers::number;
use crate::panels::{Case, Comparison, Panel, Panels, Verdict, methods, warnings};

const STYLE: &str = include_str!("style.css");

/// Systems that have a colour of their own; the others share them.
const COLOURS: usize = 4;

/// The most that values of one plot may lie apart before its scale is logarithmic.
const LINEAR_RATIO_MAX: f64 = 100.0;

/// The whole page.
pub fn html(measurements: &Measurements) -> String {
    let panels = Panels::of(measurements);
    let title = escape(&measurements.title);
    let mut html = format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"><link rel=\"icon\" href=\"data:,\">\
         <title>{title}</title><style>\n{STYLE}</style></head><body><main><header><h1>{title}</h1>"
    );
    for sentence in panels.summary() {
        let _ = write!(html, "<p class=\"summary\">{}</p>", escape(&sentence));
    }
    for warning in warnings(measurements) {
        let _ = write!(html, "<p class=\"warning\">{warning}</p>");
    }
    html.push_str("</header>\n");
    for section in &panels.sections {
        html.push_str("<section>");
        if !section.name.is_empty() {
            let _ = write!(html, "<h2>{}</h2>", escape(section.name));
        }
        html.push_str("<div class=\"panels\">\n");
        for panel in &section.panels {
            figure(&mut html, panel, &panels.names);
        }
        html.push_str("</div></section>\n");
    }
    method(&mut html, measurements, &panels);
    html.push_str("</main></body></html>\n");
    html
}

/// All cases of a figure under one scale.
fn figure(html: &mut String, panel: &Panel, names: &[String]) {
    let scale = Scale::of(panel);
    let wishes = [panel.unit, panel.wish(), if scale.is_logarithmic { "logarithmic scale" } else { "" }];
    let wishes: Vec<&str> = wishes.into_iter().filter(|wish| !wish.is_empty()).collect();
    let _ =
        write!(html, "<table><caption>{} <small>{}</small></caption>", escape(panel.name), escape(&wishes.join(", ")));
    for case in &panel.cases {
        html.push_str("<tbody>");
        if !case.name.is_empty() {
            let _ =
                write!(html, "<tr class=\"case\"><th colspan=\"3\" scope=\"rowgroup\">{}</th></tr>", escape(case.name));
        }
        systems(html, case, names, &scale);
        for (comparison, other) in case.comparisons.iter().zip(&names[1..]) {
            let Some(Comparison { verdict, text, .. }) = comparison else { continue };
            // With two systems it is plain what the first is compared with.
            let other = if names.len() == 2 { String::new() } else { format!("vs. {}: ", escape(other)) };
            let class = class(*verdict);
            let _ = write!(html, "<tr class=\"verdict {class}\"><td colspan=\"3\">{other}{}</td></tr>", escape(text));
        }
        html.push_str("</tbody>");
    }
    let _ = writeln!(
        html,
        "<tbody class=\"axis\"><tr><td></td><td class=\"plot\">{}</td><td></td></tr></tbody></table>",
        scale.axis()
    );
}

fn systems(html: &mut String, case: &Case, names: &[String], scale: &Scale) {
    for (place, (rounds, name)) in case.rounds.iter().zip(names).enumerate() {
        let Some(rounds) = rounds else { continue };
        let (least, most) = range(rounds);
        let spread = if rounds.len() == 1 {
            String::new()
        } else {
            format!(" <small>{} to {}</small>", number(least), number(most))
        };
        let _ = write!(
            html,
            "<tr class=\"s{}\"><th scope=\"row\">{}</th><td class=\"plot\">{}</td><td class=\"value\"><b>{}</b>{spread}</td></tr>",
            place % COLOURS,
            escape(name),
            scale.strip(rounds),
            number(median(rounds)),
        );
    }
}

fn class(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Better => "better",
        Verdict::Worse => "worse",
        Verdict::Differs => "differs",
        Verdict::Noise | Verdict::TooFewRounds => "noise",
    }
}

fn method(html: &mut String, measurements: &Measurements, panels: &Panels) {
    html.push_str("<section class=\"method\"><h2>How this was measured</h2>");
    if let Some(judgement) = panels.judgement() {
        let _ = write!(html, "<p>{}</p>", escape(&judgement));
    }
    for method in methods(measurements, &panels.names) {
        let system = method.system;
        let _ = write!(html, "<h3>{}</h3><dl>", escape(&method.names));
        for (name, value) in [
            ("When", format!("{} UTC", system.date)),
            ("Machine", system.machine.clone()),
            ("Versions", method.versions()),
        ] {
            if !value.is_empty() {
                let _ = write!(html, "<dt>{name}</dt><dd>{}</dd>", escape(&value));
            }
        }
        if !system.method.is_empty() {
            let _ = write!(html, "<dt>Method</dt><dd>{}</dd>", escape(&system.method.join(" ")));
        }
        if !system.command.is_empty() {
            let _ = write!(html, "<dt>Command</dt><dd><code>{}</code></dd>", escape(&system.command));
        }
        html.push_str("</dl>");
    }
    html.push_str("</section>");
}

/// Where the values of a plot stand, from its left to its right end.
struct Scale {
    low: f64,
    high: f64,
    is_logarithmic: bool,
}

impl Scale {
    fn of(panel: &Panel) -> Scale {
        let values = || {
            panel.cases.iter().flat_map(|case| case.rounds.iter().flatten()).flat_map(|rounds| rounds.iter().copied())
        };
        let (least, most) = range(&values().collect::<Vec<_>>());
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
    fn at(&self, value: f64) -> f64 {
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

    fn axis(&self) -> String {
        let middle = match (self.is_logarithmic, self.low < 0.0) {
            // A whole power of ten, if there is one in between.
            (true, _) => 10_f64.powf(f64::midpoint(self.low.log10(), self.high.log10()).floor()),
            (false, true) => 0.0,
            (false, false) => self.high / 2.0,
        };
        let mut svg =
            String::from("<svg class=\"scale\" aria-hidden=\"true\"><line x1=\"0\" x2=\"100%\" y1=\"1\" y2=\"1\"/>");
        let mut marks = vec![(self.low, "start"), (middle, "middle"), (self.high, "end")];
        marks.dedup_by(|one, other| one.0 == other.0);
        for (value, anchor) in marks {
            let (place, said) = (self.at(value), short(value));
            let _ = write!(
                svg,
                "<line x1=\"{place:.2}%\" x2=\"{place:.2}%\" y1=\"1\" y2=\"5\"/><text x=\"{place:.2}%\" y=\"17\" text-anchor=\"{anchor}\">{said}</text>"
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
fn short(value: f64) -> String {
    let text = number(value);
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.').to_owned() } else { text }
}

/// Text that HTML takes as text, between tags and in quoted attributes.
fn escape(text: &str) -> String {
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
