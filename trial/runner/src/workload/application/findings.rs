//! The mistakes of applications that their Kafka requests show. The checks and their words are those of `trial test`.

use audit::{Audit, Finding, Kind, Logs, Traffic};
use invariants::{Outcome, Verdict};

use super::ApplicationOptions;

impl ApplicationOptions {
    /// # Errors
    /// If there is no finding of this name.
    pub fn allow(&mut self, name: &str) -> Result<(), String> {
        let names = || Kind::ALL.iter().map(|kind| kind.name()).collect::<Vec<_>>().join(", ");
        let kind = Kind::ALL.iter().find(|kind| kind.name() == name);
        self.allowed.push(*kind.ok_or_else(|| format!("{name:?} is no finding; choose from: {}", names()))?);
        Ok(())
    }
}

/// Returns a verdict for each finding, and a sentence for each check that could not be made.
pub(crate) fn judge(
    mut traffic: Traffic,
    logs: Option<Logs>,
    options: &ApplicationOptions,
) -> (Vec<Verdict>, Vec<String>) {
    let mut checks = options.checks.clone();
    if let Some(logs) = logs.as_ref().filter(|_| options.may_lack_input) {
        checks.pipelines.retain(|pipeline| pipeline.has_input(&traffic, logs));
    }
    // Otherwise an application that is still working at the end would fail as incomplete.
    traffic.drain.take_if(|_| options.allowed.contains(&Kind::Stall));
    let audit = Audit::with_checks(traffic, logs.as_ref(), &checks);
    let verdict = |finding: &Finding| {
        let outcome = if options.allowed.contains(&finding.kind) { Outcome::Allowed } else { Outcome::Broken };
        Verdict { promise: finding.kind.name(), outcome, detail: describe(&audit, finding), at: None }
    };
    // A run without logs has ended early, and fails for that reason.
    (audit.findings.iter().filter(|_| logs.is_some()).map(verdict).collect(), audit.missed)
}

fn describe(audit: &Audit, finding: &Finding) -> String {
    let (details, terms) = (audit::report::details(audit, finding), finding.fix_in_rust());
    let terms = if terms.is_empty() { String::new() } else { format!("  client {}\n", terms.join("; ")) };
    let condition = match finding.kind {
        Kind::LostSend => "if the application handles this in another way than by awaiting the send's error",
        _ => "if this is intended",
    };
    format!("{}\n{details}{terms}  allow  {condition}, add .allow({:?})", finding.what, finding.kind.name())
}
