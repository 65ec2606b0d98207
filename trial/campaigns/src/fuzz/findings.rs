//! What a fuzz found: failures by their reason, what was reached, and what was not.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use evidence::Excuse;
use model::sorted::{SortedMap, SortedSet};
use model::text::counted;
use runner::Reason;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::plan::NotRun;
use crate::exit::Exit;
use crate::points;
use crate::workers::Response;

/// A short campaign misses hundreds of coverage points, and their list would push its failures off the screen.
const UNREACHED_LISTED_MAX: usize = 50;
/// The same for the invariants that no run has exercised.
const UNKNOWN_LISTED_MAX: usize = 10;

/// The reduced scenario, in the folder of its failure.
const FILE: &str = "/scenario.toml";

/// Everything that was found so far.
#[derive(Debug, Default)]
pub struct Findings {
    /// Seeds that were run.
    pub(crate) ran: BTreeSet<u64>,
    pub(crate) simulated: Duration,
    pub(crate) reached: BTreeSet<String>,
    /// In how many runs each excuse applied.
    excuses: BTreeMap<Excuse, u64>,
    /// How many seeds earlier commands have run in the same folder.
    pub(crate) resumed: usize,
    /// What other commands reached.
    pub(crate) reached_elsewhere: BTreeSet<String>,
    /// The invariants that no run exercised. None before the first run.
    unknown: Option<BTreeSet<String>>,
    /// Seeds that pass the point that is looked for.
    pub(crate) reaching: SortedSet<u64>,
    kinds: BTreeMap<Reason, FailureGroup>,
    pub(crate) failed: BTreeSet<u64>,
    different: BTreeMap<u64, String>,
    stuck: bool,
    /// What did not run.
    pub(crate) left: Vec<NotRun>,
    /// The runs are on a real cluster, which has neither coverage points nor a trace.
    pub(crate) is_real: bool,
}

/// Failures for one reason: in all likelihood one bug.
#[derive(Clone, Debug, Default)]
struct FailureGroup {
    seeds: BTreeSet<u64>,
    small: Option<ShrunkFailure>,
}

/// The first failure of a kind, after shrinking.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ShrunkFailure {
    pub(crate) faults_before: usize,
    pub(crate) faults: usize,
    pub(crate) replay: String,
}

impl ShrunkFailure {
    /// The seed that generated the failing scenario. Its folder is named after it.
    pub(crate) fn generated(&self) -> Option<u64> {
        self.replay.rsplit_once(FILE)?.0.rsplit_once('-')?.1.parse().ok()
    }

    /// The same, where its folder is below another one now.
    pub(crate) fn moved(&mut self, to: &Path) {
        let Some((path, rest)) = self.replay.rsplit_once(FILE) else { return };
        let name = path.rsplit('/').next().unwrap_or_default();
        let file = runner::quoted(format!("{}{FILE}", to.join(name).display()));
        self.replay = format!("trial run {file}{}", rest.trim_start_matches('\''));
    }
}

/// What one run adds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SeedResult {
    pub(crate) seed: u64,
    simulated: Duration,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    digest: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<Reason>,
    /// Points that no run reached before.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) reached: Vec<String>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    excuses: BTreeSet<Excuse>,
    /// The invariants that neither this run nor an earlier one exercised, if this run changed that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unknown: Option<BTreeSet<String>>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    different: Option<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    stuck: bool,
    /// It passed the point that was looked for.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) passes: bool,
    /// It is the first failure of its kind, and is shrunk next.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) reducing: bool,
    /// Nothing failed for this reason before.
    #[serde(skip)]
    pub(crate) is_first: bool,
}

impl SeedResult {
    /// Takes what the same seed gave elsewhere.
    pub(crate) fn join(&mut self, other: SeedResult) {
        self.reached.extend(other.reached);
        self.unknown = in_both(self.unknown.take(), other.unknown);
        self.different = self.different.take().or(other.different);
        self.stuck |= other.stuck;
        self.passes |= other.passes;
        if (&self.digest, &self.reason) != (&other.digest, &other.reason) {
            let shown = |digest: &Option<String>| digest.clone().unwrap_or_else(|| "none".into());
            let difference = || format!("digest {} and then {}", shown(&self.digest), shown(&other.digest));
            self.different.get_or_insert_with(difference);
            self.reason = self.reason.take().or(other.reason);
        }
    }
}

/// The invariants that neither side exercised. A side that is None has no information.
fn in_both(one: Option<BTreeSet<String>>, other: Option<BTreeSet<String>>) -> Option<BTreeSet<String>> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.intersection(&other).cloned().collect()),
        (one, other) => one.or(other),
    }
}

impl Findings {
    /// Takes what a run found. `point` is the one that is looked for.
    pub(crate) fn add(
        &mut self,
        seed: u64,
        response: &Response,
        different: Option<String>,
        point: Option<&String>,
    ) -> SeedResult {
        let mut outcome =
            SeedResult { seed, reason: response.reasons().into_iter().next(), different, ..SeedResult::default() };
        match response {
            Response::Completed(result) => {
                outcome.simulated = result.simulated;
                outcome.excuses.clone_from(&result.excuses);
                let is_new = |point: &&String| !self.reached.contains(*point);
                outcome.reached = result.reached.iter().filter(is_new).cloned().collect();
                let unknown = in_both(self.unknown.clone(), Some(result.unknown.iter().cloned().collect()));
                outcome.unknown = unknown.filter(|unknown| self.unknown.as_ref() != Some(unknown));
                outcome.digest = Some(result.digest.clone());
                outcome.passes = point.is_some_and(|point| result.reached.contains(point));
            }
            Response::Died { is_stuck, .. } => outcome.stuck = *is_stuck,
        }
        outcome.is_first = outcome.reason.as_ref().is_some_and(|reason| !self.kinds.contains_key(reason));
        self.take(outcome.clone());
        outcome
    }

    /// Takes what a run found, as it was written down.
    pub(crate) fn take(&mut self, outcome: SeedResult) {
        self.ran.insert(outcome.seed);
        self.simulated += outcome.simulated;
        self.reached.extend(outcome.reached);
        outcome.excuses.into_iter().for_each(|excuse| *self.excuses.entry(excuse).or_default() += 1);
        self.unknown = in_both(self.unknown.take(), outcome.unknown);
        if let Some(reason) = outcome.reason {
            self.kinds.entry(reason).or_default().seeds.insert(outcome.seed);
            self.failed.insert(outcome.seed);
        }
        self.reaching.extend(outcome.passes.then_some(outcome.seed));
        self.different.extend(outcome.different.map(|difference| (outcome.seed, difference)));
        self.stuck |= outcome.stuck;
    }

    pub(crate) fn add_shrunk(&mut self, reason: &Reason, shrunk: ShrunkFailure) {
        self.kinds.entry(reason.clone()).or_default().small = Some(shrunk);
    }

    pub(crate) fn kinds(&self) -> usize {
        self.kinds.len()
    }

    /// True if --until-first ends the campaign.
    pub(crate) fn has_found(&self) -> bool {
        !self.failed.is_empty() || !self.reaching.is_empty()
    }

    fn unreached(&self) -> Vec<String> {
        points::all()
            .into_iter()
            .filter(|point| !self.reached.contains(point) && !self.reached_elsewhere.contains(point))
            .collect()
    }

    /// Including those that never applied.
    fn excuse_counts(&self) -> SortedMap<Excuse, u64> {
        Excuse::ALL.iter().map(|excuse| (*excuse, self.excuses.get(excuse).copied().unwrap_or(0))).collect()
    }

    pub(crate) fn exit(&self) -> Exit {
        match (self.stuck, self.different.is_empty(), self.kinds.is_empty()) {
            (true, _, _) => Exit::Stuck,
            (_, false, _) => Exit::Nondeterministic,
            (_, _, false) => Exit::NotAsExpected,
            (_, _, true) => Exit::AsExpected,
        }
    }

    /// The totals so far, for a progress line.
    pub fn totals(&self) -> String {
        let (reached, all, failed) = (self.reached.len(), points::all().len(), self.failed.len());
        if self.is_real {
            return format!("{failed} not as expected");
        }
        format!("{} simulated, {reached} of {all} coverage points, {failed} not as expected", hours(self.simulated))
    }

    /// One line a kind of failure, then what was covered.
    pub fn summary(&self, wall: Duration) -> String {
        let mut text = String::new();
        for (reason, kind) in &self.kinds {
            let seeds = kind.seeds.len();
            let first = kind.seeds.first().copied().unwrap_or_default();
            text.push_str(&format!("{seeds:>6} x {reason}, first at seed {first}\n"));
            match &kind.small {
                Some(small) => text.push_str(&format!("         {}\n", small.replay)),
                None => text.push_str(&format!("         {}\n", reason.shape)),
            }
        }
        for (seed, difference) in &self.different {
            text.push_str(&format!("nondeterminism: seed {seed} differs in another process: {difference}\n"));
        }
        text.push_str(&match self.is_real {
            true => "not checked  the invariants that need the brokers' trace; these runs do not replay\n".into(),
            false => self.coverage(),
        });
        for left in &self.left {
            text.push_str(&format!("not run   {left}\n"));
        }
        if 0 < self.resumed {
            text.push_str(&format!("resumed   this includes {} of earlier commands\n", counted(self.resumed, "seed")));
        }
        let (ran, failed, time) = (counted(self.ran.len(), "seed"), self.failed.len(), hours(self.simulated));
        let clock = if self.is_real { "on real clusters" } else { "simulated" };
        text + &format!("{ran}, {failed} not as expected, {time} {clock} in {:.1} s\n", wall.as_secs_f64())
    }

    fn coverage(&self) -> String {
        let (all, unreached) = (points::all().len(), self.unreached());
        let mut text = format!("reached   {} of {all} coverage points\n", all - unreached.len());
        if unreached.len() <= UNREACHED_LISTED_MAX {
            unreached.iter().for_each(|point| text.push_str(&format!("          not reached: {point}\n")));
        } else {
            text.push_str("          --json lists those that no run reached\n");
        }
        let unknown: Vec<&str> = self.unknown.iter().flatten().map(|promise| reports::title(promise)).collect();
        match unknown.len() {
            0..=UNKNOWN_LISTED_MAX => {
                text.extend(unknown.iter().map(|title| format!("no run exercised the invariant: {title}\n")));
            }
            count => text.push_str(&format!("untested  {count} invariants, which --json lists under `unknown`\n")),
        }
        if !self.excuses.is_empty() {
            text.push_str("excuses   and the runs in which each applied (docs/fault-model.md)\n");
            text.extend(self.excuses.iter().map(|(excuse, runs)| format!("{runs:>9} {excuse}\n")));
        }
        text
    }

    pub fn json(&self, wall: Duration) -> serde_json::Value {
        let milliseconds = |span: Duration| u64::try_from(span.as_millis()).unwrap_or(u64::MAX);
        let failures = self.kinds.iter().map(|(reason, kind)| {
            let Reason { promise, shape, event } = reason;
            json!({
                "promise": promise,
                "title": promise.as_deref().map(reports::title),
                "why": shape,
                "event": event,
                "seeds": kind.seeds,
                "small": kind.small,
            })
        });
        let failures: Vec<_> = failures.collect();
        let different: Vec<_> =
            self.different.iter().map(|(seed, difference)| json!({ "seed": seed, "difference": difference })).collect();
        json!({
            "seeds": self.ran.len(),
            "failed": self.failed.len(),
            "failures": failures,
            "nondeterministic": different,
            "reached": self.reached,
            "excuses": self.excuse_counts(),
            "unreached": self.unreached(),
            "reaching": self.reaching,
            "not_run": self.left.iter().map(NotRun::json).collect::<Vec<_>>(),
            "unknown": self.unknown.clone().unwrap_or_default(),
            "simulated_ms": milliseconds(self.simulated),
            "wall_ms": milliseconds(wall),
        })
    }
}

/// One line for a new kind of failure.
pub(crate) fn line(reason: &Reason, shrunk: &ShrunkFailure) -> String {
    let ShrunkFailure { faults_before, faults, replay } = shrunk;
    format!("{reason}: shrunk from {} to {faults}\n  {replay}", counted(faults_before, "fault"))
}

/// Simulated time in a unit that fits.
fn hours(span: Duration) -> String {
    let seconds = span.as_secs_f64();
    if seconds < 7_200.0 { format!("{seconds:.0} s") } else { format!("{:.1} h", seconds / 3_600.0) }
}
