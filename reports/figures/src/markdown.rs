//! The report as Markdown: tables for a README, an issue or a mail.

use std::fmt::Write;

use crate::measurements::Measurements;
use crate::noise::median;
use crate::numbers::number;
use crate::panels::{Panels, methods};
use crate::warnings::{shared_durability, warnings};

/// The whole report.
pub fn markdown(measurements: &Measurements) -> String {
    let panels = Panels::of(measurements);
    let mut text = format!("# {}\n\n", escape(&measurements.title));
    let lead = panels.headline().map(|(headline, _)| headline).into_iter().chain(panels.summary());
    for sentence in lead.chain(shared_durability(measurements)).chain(warnings(measurements)) {
        let _ = writeln!(text, "{}\n", escape(&sentence));
    }
    for section in &panels.sections {
        if !section.name.is_empty() {
            let _ = writeln!(text, "## {}\n", escape(section.name));
        }
        header(&mut text, &panels.names);
        for panel in &section.panels {
            for case in &panel.cases {
                let name =
                    if case.name.is_empty() { panel.name.into() } else { format!("{}, {}", panel.name, case.name) };
                let _ = write!(text, "| {} | {} |", escape(&name), escape(panel.unit));
                for rounds in &case.rounds {
                    let _ = write!(text, " {} |", rounds.map_or(String::new(), value));
                }
                for comparison in &case.comparisons {
                    let said = comparison.as_ref().map_or("", |comparison| &comparison.text);
                    let _ = write!(text, " {} |", escape(said));
                }
                text.push('\n');
            }
        }
        text.push('\n');
    }
    text.push_str("## How this was measured\n\n");
    if let Some(judgement) = panels.judgement() {
        let _ = writeln!(text, "{judgement}\n");
    }
    for method in methods(measurements, &panels.names) {
        let (system, versions) = (method.system, method.versions());
        let _ = writeln!(text, "**{}**, {} UTC\n", escape(&method.names), escape(&system.date));
        for line in [&system.machine, &versions].into_iter().chain(&system.method).filter(|line| !line.is_empty()) {
            let _ = writeln!(text, "- {}", escape(line));
        }
        if !system.command.is_empty() {
            // Indented: whatever it is, it is shown as it stands.
            let _ = write!(text, "\n<!-- -->\n\n    {}\n", one_line(&system.command));
        }
        text.push('\n');
    }
    text.truncate(text.trim_end().len());
    text + "\n"
}

fn header(text: &mut String, names: &[String]) {
    text.push_str("| | |");
    let (mut line, others) = ("|---|---|".to_owned(), names.get(1..).unwrap_or_default());
    for name in names {
        let _ = write!(text, " {} |", escape(name));
        line += "--:|";
    }
    for other in others {
        let _ = write!(text, " {} vs. {} |", escape(&names[0]), escape(other));
        line += "---|";
    }
    let _ = write!(text, "\n{line}\n");
}

/// The median, and the least and the most if there are several rounds.
pub(crate) fn value(rounds: &[f64]) -> String {
    let (least, most) = range(rounds);
    match rounds {
        [only] => number(*only),
        _ => format!("{} ({} to {})", number(median(rounds)), number(least), number(most)),
    }
}

pub(crate) fn range(rounds: &[f64]) -> (f64, f64) {
    rounds.iter().fold((f64::INFINITY, f64::NEG_INFINITY), |(least, most), value| (least.min(*value), most.max(*value)))
}

fn one_line(text: &str) -> String {
    text.replace(['\n', '\r'], " ")
}

/// Text that Markdown takes as text, in a paragraph, a list and a table.
fn escape(text: &str) -> String {
    let text = one_line(text.trim());
    let mut escaped = String::with_capacity(text.len());
    let number = text.len() - text.trim_start_matches(|letter: char| letter.is_ascii_digit()).len();
    for (place, letter) in text.char_indices() {
        let begins_a_block = match letter {
            '-' | '+' | '=' => place == 0,
            '.' | ')' => {
                place == number && 0 < number && !text[place + 1..].starts_with(|next: char| !next.is_whitespace())
            }
            _ => false,
        };
        // A colon before slashes would make a link of an address.
        let makes_a_link = letter == ':' && text[place..].starts_with("://");
        if begins_a_block || makes_a_link || "\\`*_[]<>|#&~@$".contains(letter) {
            escaped.push('\\');
        }
        escaped.push(letter);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_in_text_is_escaped() {
        assert_eq!(escape("a|b <i> *x* [y](z) `c`"), "a\\|b \\<i\\> \\*x\\* \\[y\\](z) \\`c\\`");
        assert_eq!(escape("# no\nheading"), "\\# no heading");
        assert_eq!(escape("1. no list"), "1\\. no list");
        assert_eq!(escape("3.5 MB/s - fine"), "3.5 MB/s - fine");
        assert_eq!(escape("- no list"), "\\- no list");
        assert_eq!(escape("http://x"), "http\\://x");
    }
}
