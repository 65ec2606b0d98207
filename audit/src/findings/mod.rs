//! What the application did wrong. Each check reports only what no correct application would show.

mod pipelines;
mod reads;
pub(crate) mod sends;
mod shares;
mod stalls;
mod transactions;

use model::Time;
use serde::Serialize;

use crate::expectation::Expectation;
use crate::logs::Logs;
use crate::tap::{PRODUCED_BYTES_MAX, REQUESTS_MAX};
use crate::traffic::Traffic;

/// The records that a finding names. It counts the others.
const EXAMPLES_MAX: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(into = "&'static str")]
#[non_exhaustive]
pub enum Kind {
    LostSend,
    LostAfterAck,
    RetryDuplicate,
    RetryReordering,
    MissingOutput,
    DuplicateOutput,
    SkippedRecords,
    ReadAfterRevocation,
    OpenTransaction,
    Stall,
    UnprocessedJob,
    ExpiredLock,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Finding {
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
}

/// The verdict on an application.
#[derive(Debug)]
#[non_exhaustive]
pub struct Audit {
    pub traffic: Traffic,
    pub findings: Vec<Finding>,
    /// What the test was asked to do or to check and did not, a sentence each.
    pub missed: Vec<String>,
    /// What is worth knowing and is no mistake, a sentence each.
    pub notes: Vec<String>,
}

impl Audit {
    /// Without `logs`, only what the traffic alone shows is judged.
    pub fn new(traffic: Traffic, logs: Option<&Logs>, expectations: &[Expectation]) -> Audit {
        let (mut findings, mut missed) = (Vec::new(), Vec::new());
        if traffic.is_truncated {
            let (millions, gibibytes) = (REQUESTS_MAX / 1_000_000, PRODUCED_BYTES_MAX >> 30);
            missed.push(format!(
                "the application was not judged: it sent more than {millions} million requests or {gibibytes} GiB of \
                 records; run a shorter test"
            ));
            return Audit { traffic, findings, missed, notes: Vec::new() };
        }
        let mut unprocessed = Vec::new();
        if let Some(logs) = logs {
            findings.extend(sends::judge(&traffic, logs, expectations));
            for expectation in expectations {
                match pipelines::judge(&traffic, logs, expectation) {
                    Ok(judged) => {
                        findings.extend(judged.findings);
                        unprocessed.extend(judged.unprocessed);
                    }
                    Err(reason) => missed.push(format!("'{expectation}' was not checked: {reason}")),
                }
            }
            findings.extend(reads::skipped(&traffic, logs));
        }
        findings.extend(reads::after_revocation(&traffic));
        findings.extend(shares::expired_locks(&traffic));
        findings.extend(transactions::left_open(&traffic));
        findings.extend(stalls::judge(&traffic, unprocessed));
        Audit { notes: stalls::long_waits(&traffic), traffic, findings, missed }
    }

    pub fn has_passed(&self) -> bool {
        self.findings.is_empty() && self.missed.is_empty()
    }
}

impl Kind {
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
        }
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
                "set enable.idempotence=true, and leave retries to the producer instead of sending again after a timeout"
            }
            Kind::RetryReordering => "set enable.idempotence=true, or max.in.flight.requests.per.connection=1",
            Kind::MissingOutput => {
                "commit an offset only after its output is acknowledged: turn off enable.auto.commit, flush the \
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
                 the producer, and release what failed; if it was never delivered, set share.auto.offset.reset=earliest \
                 on the group"
            }
            Kind::ExpiredLock => {
                "take fewer records with share.acquire.mode=record_limit and max.poll.records, renew their locks, or \
                 raise share.record.lock.duration.ms on the group"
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
struct Instance {
    at: Time,
    text: String,
}

/// None without instances. `what` gets their number. The fault is the last one before the first instance.
fn finding(
    traffic: &Traffic,
    kind: Kind,
    mut instances: Vec<Instance>,
    what: impl FnOnce(usize) -> String,
) -> Option<Finding> {
    instances.sort_by_key(|instance| instance.at);
    let (at, count) = (instances.first()?.at, instances.len());
    let examples = instances.into_iter().take(EXAMPLES_MAX).map(|instance| instance.text).collect();
    Some(Finding { kind, what: what(count), examples, count, fault: traffic.fault_before(at), fix: kind.fix(), at })
}
