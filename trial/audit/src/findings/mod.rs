//! What the application did wrong. Each check reports only what no correct application would show.

mod accepted;
pub(crate) mod client_bugs;
mod commits;
pub(crate) mod explanation;
pub(crate) mod external;
pub(crate) mod pipelines;
mod reads;
mod rust_client;
pub(crate) mod sends;
pub(crate) mod sequences;
mod shares;
pub(crate) mod stalls;
mod standstill;
mod transactions;
mod undecodable;

use model::Time;
use model::text::counted;
use serde::Serialize;

pub use self::accepted::Accepted;
use crate::acceptance::Acceptance;
use crate::causes::Cause;
use crate::checks::Checks;
use crate::expectation::Expectation;
use crate::logs::Logs;
use crate::tap::{PRODUCED_BYTES_MAX, REQUESTS_MAX};
use crate::traffic::{Send, Traffic};
use crate::trail::{Subject, Trail};

/// The records that a finding names. It counts the others.
const EXAMPLES_MAX: usize = 5;

/// The category of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(into = "&'static str")]
#[non_exhaustive]
pub enum Kind {
    /// A sent record never reached the log and was not sent again.
    LostSend,
    /// A record acknowledged with `acks=1` was lost in a leader change.
    LostAfterAck,
    /// A retry without idempotence wrote a record twice.
    RetryDuplicate,
    /// A retry without idempotence wrote a record after a later one.
    RetryReordering,
    /// The group committed past an input that has too few outputs.
    MissingOutput,
    /// An input of an exactly-once pipeline has too many committed outputs.
    DuplicateOutput,
    /// A consumer moved past records that were never fetched.
    SkippedRecords,
    /// A consumer kept fetching a partition that it no longer owned.
    ReadAfterRevocation,
    /// A running process neither committed nor aborted a transaction.
    OpenTransaction,
    /// Input was left unprocessed or uncommitted.
    Stall,
    /// A share group finished an input that has no output.
    UnprocessedJob,
    /// A share consumer acknowledged a record after its lock expired.
    ExpiredLock,
    /// An output has no committed input.
    UnexpectedOutput,
    /// The output differs from that of the run without faults.
    DifferentOutput,
    /// The user's check command failed.
    FailedCheck,
    /// The client gave two batches the same sequence number.
    ReusedSequence,
    /// Inputs with the same key have their outputs in another order.
    ReorderedOutput,
    /// A member kept moving back the offset of a partition that another member owned.
    StaleCommit,
    /// A key or a value that the application has written does not fit its schema.
    UndecodableValue,
}

/// A problem in the application, with examples and a suggested fix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// The category of the problem.
    pub kind: Kind,
    /// A sentence without its full stop.
    pub what: String,
    /// The first few records or requests concerned.
    pub examples: Vec<String>,
    /// How many there are in all.
    pub count: usize,
    /// The fault that exposed it, as an index into [`Traffic::faults`].
    #[serde(skip)]
    pub fault: Option<usize>,
    /// The usual fix.
    pub fix: &'static str,
    /// When it first happened.
    #[serde(skip)]
    pub at: Time,
    /// What the requests show about the first record, a sentence each.
    pub wire: Vec<String>,
    /// The documented bug of a client library that it matches, as a sentence.
    pub known_bug: Option<String>,
    #[serde(skip)]
    pub(crate) subject: Subject,
    /// All that it is about, in the order of their times.
    #[serde(skip)]
    instances: Vec<Instance>,
}

/// The verdict on an application.
#[derive(Debug)]
#[non_exhaustive]
pub struct Audit {
    /// The client activity that was audited.
    pub traffic: Traffic,
    /// The problems found in the application.
    pub findings: Vec<Finding>,
    /// What the test was asked to do or to check and did not, a sentence each.
    pub missed: Vec<String>,
    /// What is worth knowing and is no mistake, a sentence each.
    pub notes: Vec<String>,
    /// The findings that the test accepts.
    pub accepted: Vec<Accepted>,
    /// The entries that have matched more than they allow.
    pub exceeded: Vec<Acceptance>,
    /// What an accepted stall has kept the test from doing, a sentence each.
    pub unjudged: Vec<String>,
    /// The checks that were left out because input was not processed. A stall or `missed` reports that input.
    skipped_for_backlog: Vec<String>,
}

impl Audit {
    /// Without `logs`, only what the traffic alone shows is judged.
    pub fn new(traffic: Traffic, logs: Option<&Logs>, expectations: &[Expectation]) -> Audit {
        Audit::with_checks(traffic, logs, &expectations.into())
    }

    /// The same for everything that a user can declare.
    pub fn with_checks(traffic: Traffic, logs: Option<&Logs>, checks: &Checks) -> Audit {
        let (findings, missed, notes, accepted, exceeded, unjudged, skipped_for_backlog) = Default::default();
        let mut audit = Audit { traffic, findings, missed, notes, accepted, exceeded, unjudged, skipped_for_backlog };
        if audit.traffic.is_truncated {
            let (millions, gibibytes) = (REQUESTS_MAX / 1_000_000, PRODUCED_BYTES_MAX >> 30);
            audit.missed.push(format!(
                "the application was not judged: it sent more than {millions} million requests or {gibibytes} GiB of \
                 records; run a shorter test"
            ));
            return audit;
        }
        let mut backlog = logs.map(|logs| stalls::Backlog::new(&audit.traffic, logs, checks)).unwrap_or_default();
        if let Some(logs) = logs {
            audit.judge_logs(logs, checks, &mut backlog);
        }
        let Audit { traffic, findings, missed, notes, .. } = &mut audit;
        notes.append(&mut backlog.notes);
        let stored = |send: &Send, offset| Some(logs?.partitions.get(&send.partition)?.records.get(&offset)?.hash);
        findings.splice(..0, sequences::reused(traffic, stored));
        findings.extend(reads::after_revocation(traffic));
        findings.extend(commits::moved_back(traffic));
        findings.extend(shares::expired_locks(traffic));
        findings.extend(transactions::left_open(traffic, notes));
        if traffic.is_cut_short {
            // These need the drain.
            findings.retain(|one| !matches!(one.kind, Kind::LostSend | Kind::MissingOutput | Kind::UnprocessedJob));
            missed.extend(
                findings.is_empty().then(|| "the test ended early for a duplicate that the logs do not have".into()),
            );
            notes.push("the test ended at its first finding, without the remaining faults and the drain".into());
        } else {
            missed.append(&mut backlog.doubts);
            match backlog.too_slow(traffic) {
                Some(reason) => missed.push(reason),
                None => findings.extend(stalls::judge(traffic, backlog)),
            }
        }
        findings.iter_mut().for_each(|one| one.known_bug = client_bugs::of_finding(traffic, one));
        missed.extend(traffic.external.refusing_sources());
        notes.extend(transactions::without_generation(traffic));
        notes.extend(stalls::long_waits(traffic));
        notes.extend(traffic.unsupported_versions());
        audit
    }

    fn judge_logs(&mut self, logs: &Logs, checks: &Checks, backlog: &mut stalls::Backlog) {
        let Audit { traffic, findings, missed, notes, skipped_for_backlog, .. } = self;
        findings.extend(sends::judge(traffic, logs, checks, notes));
        findings.extend(undecodable::judge(traffic, logs, checks));
        missed.extend(undecodable::missed(traffic, logs));
        for pipeline in &checks.pipelines {
            match pipelines::judge((traffic, logs, checks), pipeline, backlog.has_own_records) {
                Ok(judged) => {
                    findings.extend(judged.findings);
                    let may_be_lost = judged.unprocessed.is_some() && backlog.has_own_records;
                    skipped_for_backlog.extend(may_be_lost.then(|| format!("'{pipeline}' was not checked for losses")));
                    backlog.unprocessed.extend(judged.unprocessed);
                    notes.extend(judged.note);
                    missed.extend(judged.missed);
                }
                Err(reason) => missed.push(format!("'{pipeline}' was not checked: {reason}")),
            }
        }
        findings.extend(reads::skipped(traffic, logs));
        if checks.baselines.is_empty() || traffic.is_cut_short {
            return;
        }
        if !backlog.unprocessed.is_empty() {
            return skipped_for_backlog.push("the outputs were not compared".into());
        }
        if traffic.sends.iter().any(|send| traffic.clients[send.client].is_feed && !send.outcome.is_success()) {
            return missed.push("the outputs were not compared, because the feed could not write every record".into());
        }
        let is_unchecked = |topic: &str| !checks.has_command && checks.pipelines.iter().all(|one| one.input != topic);
        let mut uncommitted = traffic.reads.iter().filter(|read| read.has_undecided).map(|read| &read.partition);
        if let Some(input) = uncommitted.find(|one| traffic.positions.fed.contains(one) && is_unchecked(&one.topic)) {
            missed.push(format!(
                "aborted input was not checked: {input} was fetched with read_uncommitted, so the run without faults \
                 has processed it too; set isolation.level=read_committed"
            ));
        }
        for baseline in checks.baselines.iter().filter(|baseline| baseline.is_output(traffic)) {
            if let Some(doubt) = traffic.external.stream(&baseline.topic).and_then(|sink| sink.doubt.as_ref()) {
                missed.push(format!("{} was not checked: {doubt}", baseline.topic));
                continue;
            }
            let records = logs.committed_records(traffic, &baseline.topic);
            let differences = baseline.differences(&records);
            missed.extend(baseline.question(&records));
            notes.extend(baseline.ambiguity());
            let instances = differences.into_iter().map(|text| Instance::new(logs.at, text, Cause::None));
            notes.push(format!("compared {} with the run without faults", baseline.subject()));
            findings.extend(finding(traffic, Kind::DifferentOutput, instances.collect(), |count| {
                format!("{} has {} from the run without faults", baseline.topic, counted(count, "difference"))
            }));
        }
        if !checks.baselines.iter().any(|baseline| baseline.is_output(traffic)) {
            missed.push(
                "no output was compared, because the application reads each one back; name it: --compare TOPIC".into(),
            );
        }
        notes.extend(crate::comparison::left_out(checks, traffic));
    }

    /// Adds the finding that the user's check command has failed. `output` is the end of what it printed.
    pub fn fail_check(&mut self, what: String, output: Vec<String>) {
        let (kind, count, at) = (Kind::FailedCheck, output.len(), self.traffic.ended.unwrap_or(self.traffic.began));
        let (wire, subject, known_bug, instances) = Default::default();
        self.findings.push(Finding {
            kind,
            what,
            examples: output,
            count,
            fault: None,
            fix: explanation::advice_for_check(&self.traffic),
            at,
            wire,
            known_bug,
            subject,
            instances,
        });
    }

    /// True if there are no findings and no check was missed.
    pub fn has_passed(&self) -> bool {
        self.findings.is_empty() && self.missed.is_empty()
    }
}

impl Kind {
    /// Every kind.
    pub const ALL: &[Kind] = &[
        Kind::LostSend,
        Kind::LostAfterAck,
        Kind::RetryDuplicate,
        Kind::RetryReordering,
        Kind::MissingOutput,
        Kind::DuplicateOutput,
        Kind::SkippedRecords,
        Kind::ReadAfterRevocation,
        Kind::OpenTransaction,
        Kind::Stall,
        Kind::UnprocessedJob,
        Kind::ExpiredLock,
        Kind::UnexpectedOutput,
        Kind::DifferentOutput,
        Kind::FailedCheck,
        Kind::ReusedSequence,
        Kind::ReorderedOutput,
        Kind::StaleCommit,
        Kind::UndecodableValue,
    ];

    /// How reports name it.
    pub fn name(self) -> &'static str {
        match self {
            Kind::LostSend => "lost-send",
            Kind::LostAfterAck => "lost-after-ack",
            Kind::RetryDuplicate => "retry-duplicate",
            Kind::RetryReordering => "retry-reordering",
            Kind::MissingOutput => "missing-output",
            Kind::DuplicateOutput => "duplicate-output",
            Kind::SkippedRecords => "skipped-records",
            Kind::ReadAfterRevocation => "read-after-revocation",
            Kind::OpenTransaction => "open-transaction",
            Kind::Stall => "stall",
            Kind::UnprocessedJob => "unprocessed-job",
            Kind::ExpiredLock => "expired-lock",
            Kind::UnexpectedOutput => "unexpected-output",
            Kind::DifferentOutput => "different-output",
            Kind::FailedCheck => "failed-check",
            Kind::ReusedSequence => "reused-sequence",
            Kind::ReorderedOutput => "reordered-output",
            Kind::StaleCommit => "stale-commit",
            Kind::UndecodableValue => "undecodable-value",
        }
    }

    /// False if it judges only the final state, so that the traffic does not show which fault caused it.
    pub fn has_known_cause(self) -> bool {
        !matches!(self, Kind::DifferentOutput | Kind::FailedCheck)
    }

    fn fix(self) -> &'static str {
        match self {
            Kind::LostSend => {
                "use acks=all, leave retries on, check the result of every send, and flush the producer before exiting"
            }
            Kind::LostAfterAck => {
                "set acks=all, so that a record is acknowledged only when every in-sync replica has it"
            }
            Kind::RetryDuplicate => {
                "set enable.idempotence=true, and leave retries to the producer instead of sending again \
                 after a timeout"
            }
            Kind::RetryReordering => "set enable.idempotence=true, or max.in.flight.requests.per.connection=1",
            Kind::MissingOutput => {
                "commit an offset only after its output is acknowledged: with enable.auto.commit off, flush the \
                 producer, check the results, then commit"
            }
            Kind::DuplicateOutput => {
                "write the output and the offsets in one transaction, and after an abort seek back to the committed \
                 offsets; or expect at-least-once"
            }
            Kind::SkippedRecords => {
                "keep the same group.id across restarts, set auto.offset.reset=earliest, and do not seek to the end"
            }
            Kind::ReadAfterRevocation => {
                "stop reading a partition when it is revoked or lost: unassign it in the rebalance callback"
            }
            Kind::OpenTransaction => {
                "commit or abort every transaction soon, also when no more input arrives and before exiting; keep the \
                 same transactional.id across restarts, so that the next process ends what the last one left open"
            }
            Kind::UnprocessedJob => {
                "accept a record only after its output is acknowledged: set share.acknowledgement.mode=explicit, flush \
                 the producer, and release what failed; if it was never delivered, set \
                 share.auto.offset.reset=earliest on the group"
            }
            Kind::ExpiredLock => {
                "take fewer records with share.acquire.mode=record_limit and max.poll.records, renew their locks, or \
                 raise share.record.lock.duration.ms on the group"
            }
            Kind::UnexpectedOutput => {
                "set isolation.level=read_committed, so that the consumer does not process aborted records"
            }
            Kind::DifferentOutput => {
                "write the output, the state and the offsets in one transaction; if a field may differ between runs, \
                 add 'ignoring FIELD', and if duplicates are harmless, compare with 'at-least-once'"
            }
            Kind::FailedCheck => {
                "make each write idempotent, and commit an offset only after its record's effects are durable"
            }
            Kind::ReusedSequence => "this is a bug of the client library: upgrade it, or send one batch at a time",
            Kind::ReorderedOutput => {
                "process the records of a key one after another, keep that key, set enable.idempotence=true, and write \
                 nothing more after a send has failed"
            }
            Kind::UndecodableValue => {
                "serialize each record with the topic's schema, also on error paths, and take schema ids from the \
                 registry"
            }
            Kind::StaleCommit => {
                "commit only the partitions that the member owns: forget the offset of a partition when it is revoked \
                 or lost"
            }
            Kind::Stall => {
                "check that the application survives errors and keeps polling, and lower the timeout that it waits for"
            }
        }
    }
}

impl From<Kind> for &'static str {
    fn from(kind: Kind) -> &'static str {
        kind.name()
    }
}

/// One record or request that a finding is about.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Instance {
    at: Time,
    text: String,
    cause: Cause,
    subject: Subject,
}

impl Instance {
    /// One that is not about a known record.
    fn new(at: Time, text: String, cause: Cause) -> Instance {
        Instance { at, text, cause, subject: Subject::default() }
    }
}

/// What the record has met further along its trail comes before the `cause` that its input shows.
fn blame<'a>(traffic: &'a Traffic, kind: Kind, trail: &Trail<'a>, cause: Cause) -> Option<usize> {
    let further = match kind {
        Kind::MissingOutput | Kind::UnprocessedJob => {
            let dead_end = trail.dead_end.filter(|_| trail.sends.is_empty());
            trail.cause_of_loss(traffic).or(dead_end.map(|send| Cause::At(send.sent)))
        }
        Kind::DuplicateOutput => trail.cause_of_duplicate(),
        _ => None,
    };
    traffic.blame(further.unwrap_or(cause))
}

/// None without instances. `what` gets their number. The fault is the one that caused the first instance.
fn finding(
    traffic: &Traffic,
    kind: Kind,
    mut instances: Vec<Instance>,
    what: impl FnOnce(usize) -> String,
) -> Option<Finding> {
    instances.sort_by_key(|instance| instance.at);
    let (&Instance { at, cause, .. }, count) = (instances.first()?, instances.len());
    let subject = instances[0].subject.clone();
    let trail = Trail::of(traffic, &subject);
    let fault = blame(traffic, kind, &trail, cause);
    let (wire, fix) =
        (explanation::facts(traffic, &trail), explanation::advice(traffic, kind, fault, &trail).unwrap_or(kind.fix()));
    let examples = instances.iter().take(EXAMPLES_MAX).map(|instance| instance.text.clone()).collect();
    Some(Finding {
        kind,
        what: what(count),
        examples,
        count,
        fault,
        fix,
        at,
        wire,
        known_bug: None,
        subject,
        instances,
    })
}
