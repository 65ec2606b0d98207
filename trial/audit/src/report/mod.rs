//! An audit for people and programs: terminal text, JSON, JUnit XML, and a page with a lane for each client.

mod junit;
mod page;
mod sequence;
mod story;
mod timeline;

use std::fmt::Write;

use model::text::counted;
use serde_json::{Value, json};

pub use self::junit::{TestCase, junit, junit_with_skipped};
pub use self::page::{page, page_with_log};
use crate::findings::{Accepted, Audit, Finding};
use crate::traffic::{Hidden, InjectedFault, Read};

/// A line that the application has printed, with its time in the session.
pub type LogLine = (model::Time, String);

/// A finding without a known cause lists the faults of a run that has no more than these.
const SUSPECTS_MAX: usize = 5;

/// What no audit can tell.
pub const LIMITS: &str = "The wire does not show records that never left the client, or what the application did with \
                          the records that it fetched, except through --expect, --compare or --check.";

/// The findings, what was not checked, and the notes. Each line is whole, so that it can be searched for.
pub fn text(audit: &Audit) -> String {
    let mut text = findings(audit);
    for missed in &audit.missed {
        let _ = writeln!(text, "incomplete: {missed}");
    }
    text += &accepted(audit);
    for note in &audit.notes {
        let _ = writeln!(text, "note: {note}");
    }
    text
}

/// Only the findings.
pub fn findings(audit: &Audit) -> String {
    let mut text = String::new();
    for finding in &audit.findings {
        let _ = writeln!(text, "{}: {}", finding.kind.name(), finding.what);
        text += &details(audit, finding);
    }
    text
}

/// The accepted findings, and what they have kept the test from judging.
pub fn accepted(audit: &Audit) -> String {
    let mut text = String::new();
    for Accepted { finding, by } in &audit.accepted {
        let (kind, details) = (finding.kind.name(), details(audit, finding));
        let _ = writeln!(text, "accepted {kind}: {}\n{details}  reason {}", finding.what, by.reason);
    }
    for unjudged in &audit.unjudged {
        let _ = writeln!(text, "not judged: {unjudged}");
    }
    text
}

/// The indented lines below the first one of a finding: its examples, the wire, its fault and its fix.
pub fn details(audit: &Audit, finding: &Finding) -> String {
    let mut text = String::new();
    for example in &finding.examples {
        let _ = writeln!(text, "    {example}");
    }
    if finding.examples.len() < finding.count {
        let _ = writeln!(text, "    and {} more", finding.count - finding.examples.len());
    }
    for fact in &finding.wire {
        let _ = writeln!(text, "  wire   {fact}");
    }
    let _ = writeln!(text, "  fault  {}\n  fix    {}", fault(audit, finding), finding.fix);
    text.extend(finding.known_bug.iter().map(|bug| format!("  bug    {bug}\n")));
    text
}

/// What the application did, in one line.
pub fn summary(audit: &Audit) -> String {
    let traffic = &audit.traffic;
    let confirmed = traffic.own_sends().filter(|send| traffic.is_confirmed(send.outcome, send.transaction));
    let acknowledged: usize = confirmed.map(|send| send.records.len()).sum();
    let delivered = traffic.shares.values().flat_map(|records| records.values()).map(|one| one.deliveries.len());
    let undecided = |read: &Read| read.hidden.iter().filter(|(.., why)| *why == Hidden::Undecided).count();
    let fetched: usize = traffic.reads.iter().map(|read| read.records.len() + undecided(read)).chain(delivered).sum();
    let clients = traffic.clients.iter().filter(|client| !client.is_feed).count();
    let (clients, faults) = (counted(clients, "client"), counted(traffic.faults.len(), "fault"));
    let external: String = traffic.external.summary().iter().map(|phrase| format!("{phrase}, ")).collect();
    format!("{clients}, {} acknowledged, {fetched} fetched, {external}{faults}", counted(acknowledged, "record"))
}

/// The audit as a machine-readable report.
pub fn json(audit: &Audit) -> Value {
    let one = |finding: &Finding| {
        let mut value = json!(finding);
        value["fault"] = json!(finding.fault.map(|fault| &audit.traffic.faults[fault].words));
        value
    };
    let accepted = audit.accepted.iter().map(|Accepted { finding, by }| {
        let mut value = one(finding);
        value["reason"] = json!(by.reason);
        value
    });
    let findings = audit.findings.iter().map(one);
    let faults: Vec<&str> = audit.traffic.faults.iter().map(|fault| fault.words.as_str()).collect();
    json!({
        "findings": findings.collect::<Value>(), "incomplete": audit.missed, "notes": audit.notes, "faults": faults,
        "accepted": accepted.collect::<Value>(), "not_judged": audit.unjudged,
    })
}

fn fault(audit: &Audit, finding: &Finding) -> String {
    let describe = |fault: &InjectedFault| format!("at {}: {}", audit.traffic.clock(fault.began), fault.words);
    match (finding.fault, &audit.traffic.faults[..]) {
        (Some(index), all) => describe(&all[index]),
        (None, all) if all.is_empty() || finding.kind.has_known_cause() => "none".into(),
        (None, [only]) => format!("{} (the only one of this run)", describe(only)),
        (None, all) if all.len() <= SUSPECTS_MAX => {
            format!("one or more of these: {}", all.iter().map(describe).collect::<Vec<_>>().join("; "))
        }
        (None, all) => format!("among the {} of this run; shrinking narrows them down", all.len()),
    }
}

/// Replaces the characters that HTML and XML forbid even when escaped, such as most control characters.
fn printable(text: &str) -> String {
    let is_forbidden =
        |letter: char| letter.is_control() && !"\n\t".contains(letter) || "\u{fffe}\u{ffff}".contains(letter);
    text.replace(is_forbidden, "\u{fffd}")
}
