//! The mistakes of applications that their Kafka requests show. The checks are those of `trial test`.

use audit::{Audit, Finding, Kind, Logs, Traffic};
use invariants::{Outcome, Verdict};
use scenarios::Spec;

use super::ApplicationOptions;

/// The findings that fail a run, each with its fix for the Rust client.
const JUDGED: [(Kind, &str); 11] = [
    (Kind::LostSend, "use `Acks::All`, leave `retries` on, and await each send or `flush` before the producer ends"),
    (Kind::LostAfterAck, "use `Acks::All`"),
    (Kind::RetryDuplicate, "leave `idempotent` on, and let the producer retry instead of sending again"),
    (Kind::RetryReordering, "leave `idempotent` on, or set `in_flight_per_partition_max` to 1"),
    (Kind::SkippedRecords, "use `OutOfRange::Earliest`, and do not seek past unread records"),
    (Kind::MissingOutput, "await the outputs before a commit or an auto-committing poll, and `rewind` after an abort"),
    (Kind::DuplicateOutput, "write outputs and offsets in one transaction, and `rewind` after an abort"),
    (Kind::UnexpectedOutput, "read with `Isolation::ReadCommitted`"),
    (
        Kind::UnprocessedJob,
        "accept a record after its output is acknowledged, and start the group at the earliest offset",
    ),
    (Kind::Stall, "keep polling after errors and until the process ends, or raise `drain` under [[applications]]"),
    (Kind::ReusedSequence, "this is a bug of the client; please report it"),
];

/// Where the messages of the audit go on to name flags of `trial test`.
const FLAGS: [&str; 2] = [", as `trial test", ", or use --"];

impl ApplicationOptions {
    /// # Errors
    /// If there is no finding of this name.
    pub fn allow(&mut self, name: &str) -> Result<(), String> {
        let names = JUDGED.map(|(kind, _)| kind.name());
        let known = names.into_iter().find(|known| *known == name);
        self.allowed.push(known.ok_or_else(|| format!("{name:?} is no finding; choose from: {}", names.join(", ")))?);
        Ok(())
    }
}

/// Returns a verdict for each finding, and a sentence for each check that could not be made.
pub(crate) fn judge(
    traffic: Traffic,
    mut logs: Option<Logs>,
    options: &ApplicationOptions,
    scenario: &Spec,
) -> (Vec<Verdict>, Vec<String>) {
    let (mut checks, is_finished) = (options.checks.clone(), logs.is_some());
    if let Some(logs) = &mut logs {
        // The traffic lacks the reads of the other members.
        logs.committed.retain(|group, _| scenario.consumers.iter().all(|one| one.group.as_deref() != Some(group)));
        if options.may_lack_input {
            checks.pipelines.retain(|pipeline| pipeline.has_input(&traffic, logs));
        }
    }
    let Audit { findings, mut missed, .. } = Audit::with_checks(traffic, logs.as_ref(), &checks);
    for sentence in &mut missed {
        sentence.truncate(FLAGS.iter().find_map(|flag| sentence.find(flag)).unwrap_or(sentence.len()));
    }
    let verdict = |Finding { kind, what, examples, .. }| {
        let (_, fix) = JUDGED.iter().find(|(judged, _)| *judged == kind && is_finished)?;
        // Those of a stall describe running clients, and all have been killed.
        let example = examples.first().filter(|_| kind != Kind::Stall).map(|example| format!(" ({example})"));
        let outcome = if options.allowed.contains(&kind.name()) { Outcome::Allowed } else { Outcome::Broken };
        let detail = format!("{what}{}; {fix}", example.unwrap_or_default());
        Some(Verdict { promise: kind.name(), outcome, detail, at: None })
    };
    (findings.into_iter().filter_map(verdict).collect(), missed)
}
