//! The figures for a terminal: one line a system, one for what the difference says.

use std::fmt::Write;

use crate::markdown::value;
use crate::measurements::Measurements;
use crate::panels::Panels;
use crate::warnings::{shared_durability, warnings};

/// Figures and differences, without machine and method.
pub fn text(measurements: &Measurements) -> String {
    let panels = Panels::of(measurements);
    let width = panels.names.iter().map(|name| name.chars().count()).max().unwrap_or(0);
    let mut text = String::new();
    for section in &panels.sections {
        for panel in &section.panels {
            for case in &panel.cases {
                let parts = [section.name, panel.name, case.name];
                let title: Vec<&str> = parts.into_iter().filter(|part| !part.is_empty()).collect();
                let _ = writeln!(text, "{}", title.join(", "));
                for (rounds, name) in case.rounds.iter().zip(&panels.names) {
                    if let Some(rounds) = rounds {
                        let _ = writeln!(text, "  {name:<width$}  {} {}", value(rounds), panel.unit);
                    }
                }
                for (comparison, other) in case.comparisons.iter().zip(&panels.names[1..]) {
                    if let Some(comparison) = comparison {
                        let _ = writeln!(text, "  vs. {other}: {}", comparison.text);
                    }
                }
            }
        }
    }
    for sentence in panels.summary().iter().chain(&shared_durability(measurements)).chain(&warnings(measurements)) {
        let _ = writeln!(text, "{sentence}");
    }
    text
}
