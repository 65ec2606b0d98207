//! What the doctor found, for people and for programs.

use std::fmt::{Display, Write};

use host::Space;
use serde_json::{Value, json};

/// Lines of details, and of commands, that the text shows for one finding. JSON has them all.
const LINES_MAX: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Severity {
    /// Data is unavailable or damaged now.
    Critical,
    /// The next failure costs more than it should, or something was left unfinished.
    Warning,
}

#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) severity: Severity,
    /// The name of the check, as docs/doctor.md lists it. Scripts rely on it.
    pub(super) check: &'static str,
    /// What is wrong, and what that puts at risk.
    pub(super) problem: String,
    /// The partitions, nodes or files concerned.
    pub(super) details: Vec<String>,
    pub(super) fix: String,
    pub(super) commands: Vec<String>,
}

impl Finding {
    pub(super) fn critical(check: &'static str, problem: impl Into<String>, fix: impl Into<String>) -> Finding {
        Finding { severity: Severity::Critical, ..Finding::warning(check, problem, fix) }
    }

    pub(super) fn warning(check: &'static str, problem: impl Into<String>, fix: impl Into<String>) -> Finding {
        let (problem, fix) = (problem.into(), fix.into());
        Finding { severity: Severity::Warning, check, problem, details: Vec::new(), fix, commands: Vec::new() }
    }

    pub(super) fn run(mut self, commands: impl IntoIterator<Item = String>) -> Finding {
        self.commands.extend(commands);
        self.commands.dedup();
        self
    }

    /// The finding with these details; none if there are none.
    pub(super) fn about(self, details: impl IntoIterator<Item = String>) -> Option<Finding> {
        let details: Vec<String> = details.into_iter().collect();
        (!details.is_empty()).then_some(Finding { details, ..self })
    }
}

/// Free space is low below a tenth or 10 GiB, whichever is less, and the disk counts as full below a tenth of that.
pub(super) fn low_space(place: &str, Space { total, free }: Space) -> Option<Finding> {
    let low = (total / 10).min(10 << 30);
    let problem = format!("{place} has {} of {} MiB free: a full disk accepts no records", free >> 20, total >> 20);
    let fix = "enlarge the disk, delete topics, or lower retention.bytes or retention.ms with `broker topic alter`";
    let severity = if free < low / 10 { Severity::Critical } else { Severity::Warning };
    (free < low).then(|| Finding { severity, ..Finding::warning("low-space", problem, fix) })
}

pub(super) fn joined(items: impl IntoIterator<Item: Display>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(",")
}

pub(super) struct Report {
    /// What was checked.
    pub(super) subject: String,
    /// The critical ones first.
    pub(super) findings: Vec<Finding>,
}

impl Report {
    pub(super) fn new(subject: String, mut findings: Vec<Finding>) -> Report {
        findings.sort_by_key(|finding| finding.severity);
        Report { subject, findings }
    }

    pub(super) fn to_text(&self) -> String {
        let mut text = format!("checked {}\n", self.subject);
        for Finding { severity, check, problem, details, fix, commands } in &self.findings {
            let _ = writeln!(text, "\n{} [{check}] {problem}", severity.name());
            write_lines(&mut text, details);
            let _ = writeln!(text, "  fix: {fix}");
            write_lines(&mut text, commands);
        }
        if self.findings.is_empty() {
            text.push_str("no problems found\n");
        }
        text
    }

    pub(super) fn to_json(&self) -> Value {
        let finding = |Finding { severity, check, problem, details, fix, commands }: &Finding| {
            json!({
                "severity": severity.name(),
                "check": check,
                "problem": problem,
                "details": details,
                "fix": fix,
                "commands": commands,
            })
        };
        let findings: Vec<Value> = self.findings.iter().map(finding).collect();
        json!({ "checked": self.subject, "healthy": findings.is_empty(), "findings": findings })
    }
}

impl Severity {
    fn name(self) -> &'static str {
        match self {
            Severity::Critical => "critical",
            Severity::Warning => "warning",
        }
    }
}

fn write_lines(text: &mut String, lines: &[String]) {
    for line in lines.iter().take(LINES_MAX) {
        let _ = writeln!(text, "    {line}");
    }
    if LINES_MAX < lines.len() {
        let _ = writeln!(text, "    and {} more (--json lists all)", lines.len() - LINES_MAX);
    }
}
