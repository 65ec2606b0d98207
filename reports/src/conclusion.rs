//! The conclusion of a run, or of several: the worst that happened to writers and to readers, its cause, and what
//! nothing put to the test. The terminal, the pages and JSON all show this one value.

use std::cmp::Reverse;
use std::fmt;

use evidence::internal::Note;
use evidence::{Excuse, History, What};
use invariants::Outcome;
use invariants::internal::RECORDS_SURVIVE;
use model::Event;
use model::sorted::SortedSet;
use scenarios::Reach;
use serde::{Deserialize, Serialize};

use crate::findings::{Finding, FindingKind, findings};
use crate::run::Run;
use crate::service::Service;

/// After one of these, a replica had to take over or to recover.
const TESTS_OF_DURABILITY: &[Reach] = &[
    Reach::LeaderChanged,
    Reach::PartitionOffline,
    Reach::DiskWiped,
    Reach::BitRotted,
    Reach::SectorUnreadable,
    Reach::WriteLost,
    Reach::WriteMisdirected,
    Reach::DiskFailureNoticed,
    Reach::DiskPutBack,
    Reach::BackupRestored,
];

/// After one of these, or a rebalance, a consumer had to find its place again.
const TESTS_OF_READERS: &[Reach] =
    &[Reach::ClientReturned, Reach::ConsumerSlept, Reach::RecordsDeleted, Reach::LogCompacted, Reach::LeaderChanged];

/// What can happen to writers and readers, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum HarmKind {
    Lost,
    /// An invariant, and no setting allows that.
    Violated,
    Skipped,
    Unprocessed,
    /// Sends that a producer gave up.
    Failed,
    Duplicated,
    Reordered,
    ReadTwice,
    WithoutWrites,
    WithoutReads,
}

impl HarmKind {
    /// Its amount is in milliseconds. That of the others counts records.
    pub fn is_outage(self) -> bool {
        HarmKind::WithoutWrites <= self
    }

    fn is_of_readers(self) -> bool {
        matches!(self, HarmKind::Skipped | HarmKind::Unprocessed | HarmKind::ReadTwice | HarmKind::WithoutReads)
    }

    fn plural(self) -> &'static str {
        match self {
            HarmKind::Lost => "losses",
            HarmKind::Duplicated => "duplicates",
            HarmKind::WithoutWrites => "outages",
            _ => "skipped or repeated reads",
        }
    }
}

/// One thing that happened, with its cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Harm {
    pub kind: HarmKind,
    /// A sentence without its full stop.
    pub what: String,
    pub amount: u64,
    /// The setting or request that allows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allowed_by: Option<String>,
    /// The trace event that shows it or caused it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub event: Option<u64>,
    /// In the conclusion of several runs: the one that had it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
}

impl Harm {
    pub(crate) fn new(kind: HarmKind, amount: u64, what: String) -> Harm {
        Harm { kind, what, amount, allowed_by: None, event: None, run: None }
    }

    fn of(finding: &Finding) -> Harm {
        let kind = match finding.kind {
            FindingKind::Lost => HarmKind::Lost,
            FindingKind::Duplicated => HarmKind::Duplicated,
            FindingKind::Violated => HarmKind::Violated,
            FindingKind::Expired => HarmKind::Skipped,
            FindingKind::Unavailable => HarmKind::WithoutWrites,
        };
        let Finding { what, amount, allowed_by, event, .. } = finding.clone();
        Harm { kind, what, amount, allowed_by, event, run: None }
    }
}

impl fmt::Display for Harm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        self.allowed_by.iter().try_for_each(|setting| write!(f, "; {setting} allows that"))?;
        self.run.iter().try_for_each(|run| write!(f, " ({run})"))
    }
}

/// A zero that proves nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Untested {
    pub kind: HarmKind,
    pub why: String,
}

/// What one run, or several, showed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Conclusion {
    /// The worst for writers, the worst for readers and the first violation, a sentence each.
    pub summary: String,
    /// The worst first. Of several runs, only the largest of each kind.
    pub harms: Vec<Harm>,
    pub untested: Vec<Untested>,
    /// What to say if no record was harmed.
    #[serde(rename = "otherwise")]
    pub(crate) survival: String,
}

impl Conclusion {
    pub fn of(run: &Run, history: &History) -> Conclusion {
        Conclusion::of_parts(run, history, &findings(run, history), &Service::of(run, history))
    }

    /// For a caller that has the findings and the figures already.
    #[doc(hidden)]
    pub fn of_parts(run: &Run, history: &History, findings: &[Finding], service: &Service) -> Conclusion {
        let mut harms: Vec<Harm> = findings.iter().map(Harm::of).collect();
        // The figures count for each reader what a finding counts for all together.
        if service.harms.iter().any(|harm| harm.kind == HarmKind::Skipped) {
            harms.retain(|harm| harm.kind != HarmKind::Skipped);
        }
        harms.extend(service.harms.iter().cloned());
        let mut untested = untested(run, history, service);
        let has_happened = |kind: HarmKind| {
            let is_alike = |other: HarmKind| {
                kind == other || kind.is_of_readers() && other.is_of_readers() || kind.is_outage() && other.is_outage()
            };
            harms.iter().any(|harm| is_alike(harm.kind))
        };
        untested.retain(|one| !has_happened(one.kind));
        Conclusion::new(harms, untested, survival(run))
    }

    /// Without what only the history tells of readers.
    pub(crate) fn of_findings(run: &Run, findings: &[Finding]) -> Conclusion {
        Conclusion::new(findings.iter().map(Harm::of).collect(), Vec::new(), survival(run))
    }

    /// The conclusion of this run, which is called `name`, together with that of the runs before.
    #[must_use]
    pub fn after(&self, name: &str, earlier: Option<Conclusion>) -> Conclusion {
        let own = self.harms.chunk_by(|one, next| one.kind == next.kind).map(total);
        let own = own.map(|harm| Harm { run: Some(name.into()), ..harm });
        let earlier = earlier.unwrap_or_else(|| Conclusion { untested: self.untested.clone(), ..Default::default() });
        let Conclusion { mut harms, mut untested, survival: others, .. } = earlier;
        harms.extend(own);
        harms.sort_by_key(|harm| (harm.kind, Reverse(harm.amount)));
        harms.dedup_by_key(|harm| harm.kind);
        untested.retain(|one| self.untested.iter().any(|own| own.kind == one.kind));
        let has_survived = |text: &str| text.starts_with("All ");
        let survival = match has_survived(&self.survival) && (others.is_empty() || has_survived(&others)) {
            true => "All acknowledged records survived.",
            false => "No record is known to be lost, but not all were checked.",
        };
        Conclusion::new(harms, untested, survival.into())
    }

    fn new(mut harms: Vec<Harm>, untested: Vec<Untested>, survival: String) -> Conclusion {
        harms.sort_by_key(|harm| harm.kind);
        // The findings have a loss for each cause. A conclusion must not begin with only one of them.
        let with_total = |alike: &[Harm]| {
            if alike[0].kind.is_of_readers() || alike[0].kind == HarmKind::Violated {
                alike.to_vec()
            } else {
                vec![total(alike)]
            }
        };
        let harms = harms.chunk_by(|one, next| one.kind == next.kind).flat_map(with_total).collect();
        let mut conclusion = Conclusion { summary: String::new(), harms, untested, survival };
        let worst_of = |readers| conclusion.harms.iter().position(|harm| harm.kind.is_of_readers() == readers);
        let mut worst: Vec<usize> = [false, true].into_iter().filter_map(worst_of).collect();
        // A loss comes first even if it is allowed, and must not hide why the run failed.
        worst.extend(conclusion.harms.iter().position(|harm| harm.kind == HarmKind::Violated));
        worst.sort_unstable();
        worst.dedup();
        let survival = conclusion.worst().is_none().then(|| conclusion.survival.clone());
        let sentences = worst.into_iter().map(|place| sentence(&conclusion.harms[place].to_string()));
        conclusion.summary = survival.into_iter().chain(sentences).collect::<Vec<_>>().join(" ");
        conclusion
    }

    /// The worst that happened to records. An outage is not among that.
    pub fn worst(&self) -> Option<&Harm> {
        self.harms.first().filter(|harm| !harm.kind.is_outage())
    }

    /// The records with this harm, or the longest such outage.
    pub fn amount(&self, kind: HarmKind) -> u64 {
        self.harms.iter().filter(|harm| harm.kind == kind).map(|harm| harm.amount).sum()
    }

    /// One sentence for the top of a page, and the harms that it leaves out.
    pub(crate) fn headline(&self) -> (String, &[Harm]) {
        match self.worst() {
            Some(worst) => (sentence(&Harm { allowed_by: None, ..worst.clone() }.to_string()), &self.harms[1..]),
            None => (self.survival.clone(), &self.harms),
        }
    }

    /// Such as "losses and outages (there was no fault)". None if everything was put to the test.
    pub fn untested_text(&self) -> Option<String> {
        let with_reason = |alike: &[Untested]| {
            let mut kinds: Vec<&str> = alike.iter().map(|one| one.kind.plural()).collect();
            let last = kinds.pop().unwrap_or_default();
            let first = if kinds.is_empty() { String::new() } else { kinds.join(", ") + " and " };
            format!("{first}{last} ({})", alike[0].why)
        };
        let parts: Vec<String> = self.untested.chunk_by(|one, next| one.why == next.why).map(with_reason).collect();
        (!parts.is_empty()).then(|| parts.join(", "))
    }
}

/// One harm for all of its kind, which names the first two.
fn total(alike: &[Harm]) -> Harm {
    let [first, second, ..] = alike else { return alike[0].clone() };
    let how = match first.kind {
        HarmKind::Lost => "lost",
        HarmKind::Duplicated => "duplicated",
        HarmKind::Skipped => "skipped",
        HarmKind::Unprocessed => "left unprocessed",
        HarmKind::ReadTwice => "read more than once",
        _ => return first.clone(),
    };
    let amount = alike.iter().map(|harm| harm.amount).sum();
    let settings: Option<SortedSet<&str>> = alike.iter().map(|harm| harm.allowed_by.as_deref()).collect();
    Harm {
        amount,
        what: format!("{amount} records were {how} in all. Of these, {}, and {}", first.what, second.what),
        allowed_by: settings.map(|settings| Vec::from_iter(settings).join(" or ")),
        ..first.clone()
    }
}

/// With a capital letter, unless it begins with the name of a partition, and with a full stop.
pub(crate) fn sentence(text: &str) -> String {
    match text.split_once(' ') {
        Some((first @ ("group" | "consumer" | "producers" | "at"), rest)) => {
            format!("{}{} {rest}.", first[..1].to_uppercase(), &first[1..])
        }
        _ => format!("{text}."),
    }
}

fn survival(run: &Run) -> String {
    let survive = run.verdicts.iter().find(|verdict| verdict.promise == RECORDS_SURVIVE);
    let is_all_checked = !run.scenario.changes.iter().any(|change| change.loses_topic())
        && !run.reached.contains(&Reach::BackupRestored);
    match survive.map(|verdict| verdict.outcome) {
        Some(Outcome::Kept) if 0 < run.stats.acknowledged && is_all_checked => match run.stats.acknowledged {
            1 => "The only acknowledged record survived.".into(),
            count => format!("All {count} acknowledged records survived."),
        },
        _ if run.excuses().contains(&Excuse::RolledBackQuorum) => {
            "The quorum lost committed metadata, which ended the run. Records may be lost too.".into()
        }
        _ if run.excuses().contains(&Excuse::LateEndTxn) => {
            "A late EndTxn or marker decided the next transaction, which ended the run. Records may be lost too.".into()
        }
        _ if run.verdicts.iter().any(|verdict| verdict.outcome == Outcome::Broken) => {
            "An invariant was violated.".into()
        }
        _ => "No invariant was violated.".into(),
    }
}

/// Nothing is known without a trace, or about clients that are not the scenario's.
fn untested(run: &Run, history: &History, service: &Service) -> Vec<Untested> {
    if run.entries.is_empty() || run.scenario.producers.is_empty() {
        return Vec::new();
    }
    let has_any = |events: &[Reach]| events.iter().any(|event| run.reached.contains(event));
    let has_fault = run.entries.iter().any(|entry| matches!(entry.what, What::FaultBegan { .. }));
    // `Reach::LogRecovered` includes new logs, such as those of the offsets topic.
    let has_recovery = run.entries.iter().any(|entry| {
        let What::Witnessed(Event::Recovered { log_end, cut_bytes, .. }) = entry.what else { return false };
        0 < log_end.0 || 0 < cut_bytes
    });
    let tests_durability = has_recovery || has_any(TESTS_OF_DURABILITY);
    let has_retry = history.notes().iter().any(|note| matches!(note, Note::Retry { .. }));
    // A pipeline that starts again repeats its work.
    let has_retry = has_retry || !run.scenario.pipelines.is_empty() && !service.rebalances.is_empty();
    let reason = |is_tested: bool, why| (!is_tested).then_some(if has_fault { why } else { "there was no fault" });
    let of_losses = match run.stats.acknowledged {
        0 => Some("no record was acknowledged"),
        _ => reason(tests_durability, "no leader changed"),
    };
    let of_readers = match service.groups.is_empty() {
        true => Some("there is no consumer"),
        false => reason(has_any(TESTS_OF_READERS) || !service.rebalances.is_empty(), "no consumer was interrupted"),
    };
    let all = [
        (HarmKind::Lost, of_losses),
        (HarmKind::Duplicated, reason(has_retry || has_any(&[Reach::ProducerRetried]), "no send was retried")),
        (HarmKind::WithoutWrites, reason(has_fault || tests_durability, "")),
        (HarmKind::Skipped, of_readers),
    ];
    all.into_iter().filter_map(|(kind, why)| Some(Untested { kind, why: why?.into() })).collect()
}
