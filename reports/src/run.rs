//! A run that is over: everything that reports show.

use std::collections::BTreeMap;
use std::time::Duration;

use evidence::{Annotation, Entry, Excuse};
use invariants::{Outcome, Verdict};
use model::TopicId;
use scenarios::{Goal, Reach, Scenario};
use serde::{Deserialize, Serialize};

const NEVER_REACHED: &str = "never reached: ";

/// What a run was, and what came of it.
#[derive(Clone, Debug, PartialEq)]
pub struct Run {
    /// The cluster, workload and faults that were run.
    pub scenario: Scenario,
    /// Where the scenario came from: a path of the catalogue, a file's name.
    pub source: String,
    /// Determines the simulation's random choices.
    pub seed: u64,
    /// Of every event of the world, as the run prints it.
    pub digest: String,
    /// The command that shows this run again.
    pub replay: String,
    /// The result for each invariant.
    pub verdicts: Vec<Verdict>,
    /// The trace, in order.
    pub entries: Vec<Entry>,
    /// Names of the topics that the trace speaks of by identity.
    pub topics: BTreeMap<TopicId, String>,
    /// What was reached, asked for or not.
    pub reached: Vec<Reach>,
    /// The points in the code that the workload passed, and how often: see `model::coverage`.
    pub points: BTreeMap<&'static str, u64>,
    /// Expectations that were missed, a sentence each; besides those on `reached` and on promises, which are seen here.
    pub missed: Vec<String>,
    /// Summary counts for reports.
    pub stats: Stats,
}

/// The run in numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stats {
    /// Time that passed in the simulated world.
    pub simulated: Duration,
    /// Time that passed here.
    pub wall: Duration,
    /// Everything that the digest counted.
    pub events: u64,
    /// Records that producers were told are safe.
    pub acknowledged: u64,
    /// Records that consumers got.
    pub consumed: u64,
}

impl Run {
    /// The digest of a run on a real cluster, which does not replay.
    pub const NO_DIGEST: &str = "none";

    /// Whether its servers were real processes.
    pub fn is_real(&self) -> bool {
        self.digest == Run::NO_DIGEST
    }

    /// The broker of a real cluster, and the parts of the scenario that were not applied or not checked on it.
    pub fn real_cluster(&self) -> Option<(String, Vec<String>)> {
        match self.entries.first()?.what.annotation()? {
            Annotation::RealCluster { broker, left_out } => Some((broker, left_out)),
            _ => None,
        }
    }

    /// The line with the command that runs it again.
    pub(crate) fn replay_line(&self) -> String {
        format!("{:10}{}\n", if self.is_real() { "again" } else { "replay" }, self.replay)
    }

    /// Why the run is not as expected, one sentence per reason: violated invariants, then missed expectations. Empty if
    /// the run went as expected.
    pub fn disappointments(&self) -> Vec<String> {
        let violations = self.unexpected_violations().map(|verdict| format!("violated: {}", verdict.promise));
        violations.chain(self.missed_expectations()).collect()
    }

    /// The violations that the scenario neither expects nor allows.
    pub(crate) fn unexpected_violations(&self) -> impl Iterator<Item = &Verdict> {
        let is_tolerated = |name: &str| self.scenario.expect.tolerated().any(|tolerated| tolerated == name);
        self.verdicts.iter().filter(move |verdict| verdict.outcome == Outcome::Broken && !is_tolerated(verdict.promise))
    }

    /// Expected violations that did not occur, goals that were not reached, and bounds that were exceeded.
    pub(crate) fn missed_expectations(&self) -> Vec<String> {
        let mut found = Vec::new();
        for promise in &self.scenario.expect.broken {
            let verdict = self.verdicts.iter().find(|verdict| verdict.promise == promise);
            if !verdict.is_some_and(|verdict| matches!(verdict.outcome, Outcome::Broken | Outcome::Allowed)) {
                found.push(format!("this scenario expects a violation, and there was none: {promise}"));
            }
        }
        if self.verdicts.iter().all(|verdict| verdict.outcome == Outcome::Unknown) {
            found.push("the run gave no evidence for any invariant".into());
        }
        found.extend(self.unreached().map(|reach| format!("{NEVER_REACHED}{reach}")));
        found.extend(self.missed.iter().cloned());
        found
    }

    /// The same for people. After a violation has ended the run, the goals that it did not reach are only consequences.
    pub(crate) fn missed_sentences(&self) -> Vec<String> {
        let (missed, has_ended) = (self.missed_expectations(), self.ended_early());
        let own = missed.iter().filter(|sentence| !(has_ended && sentence.starts_with(NEVER_REACHED)));
        own.map(|sentence| crate::with_title(sentence)).collect()
    }

    /// The bug in its brokers. Only the replay command of a saved run has it.
    pub(crate) fn planted_bug(&self) -> Option<model::Bug> {
        model::Bug::named(self.replay.rsplit_once(" --plant ")?.1.split(' ').next()?)
    }

    /// The excuses that its verdicts name.
    pub(crate) fn excuses(&self) -> std::collections::BTreeSet<Excuse> {
        let allowed = self.verdicts.iter().filter(|verdict| verdict.outcome == Outcome::Allowed);
        allowed.flat_map(|verdict| Excuse::named_in(&verdict.detail)).collect()
    }

    /// True if a violation ended the run, and the scenario would have gone on.
    pub(crate) fn ended_early(&self) -> bool {
        let mut ends = self.unexpected_violations();
        self.entries.last().is_some_and(|last| ends.any(|verdict| verdict.at.is_some_and(|at| last.index <= at + 10)))
    }

    /// What is to be added to "as expected": that something was violated all the same.
    pub(crate) fn reservation(&self) -> &'static str {
        let is_known = |verdict: &Verdict| {
            verdict.outcome == Outcome::Broken && self.scenario.expect.broken.iter().any(|name| name == verdict.promise)
        };
        if self.excuses().into_iter().any(Excuse::ends_the_run) {
            ": an excused violation ended the run early"
        } else if self.verdicts.iter().any(is_known) {
            ": the scenario expects this violation"
        } else if self.excuses().iter().any(|excuse| {
            !matches!(
                excuse,
                Excuse::Claims
                    | Excuse::UncleanElection
                    | Excuse::NotReplicated
                    | Excuse::NotAcknowledged
                    | Excuse::NotSynced
                    | Excuse::Retry
                    | Excuse::OffsetReset
            )
        }) {
            ": what was violated is excused"
        } else if self.verdicts.iter().any(|verdict| verdict.outcome == Outcome::Allowed) {
            ": the settings do not promise more"
        } else {
            ""
        }
    }

    /// What the scenario must reach and this run did not.
    pub fn unreached(&self) -> impl Iterator<Item = &Goal> {
        self.scenario.expect.reach.iter().filter(|goal| match goal {
            Goal::Seen(reach) => !self.reached.contains(reach),
            Goal::Point(sentence) => !self.points.contains_key(sentence.as_str()),
        })
    }

    /// The event with this index, if the run kept its trace.
    pub fn entry(&self, index: u64) -> Option<&Entry> {
        self.entries.get(usize::try_from(index).ok()?)
    }

    /// The first trace entry that a broken promise points to.
    pub fn first_bad(&self) -> Option<u64> {
        let broken = self.verdicts.iter().filter(|verdict| verdict.outcome == Outcome::Broken);
        broken.filter_map(|verdict| verdict.at).min()
    }

    /// What was claimed of this cluster, in a few words.
    pub(crate) fn claims(&self) -> Vec<String> {
        let scenario = &self.scenario;
        let mut claims = Vec::new();
        let mut add = |claim: String| {
            if !claims.contains(&claim) {
                claims.push(claim);
            }
        };
        for producer in &scenario.producers {
            add(format!("acks={}", producer.acks));
            if producer.idempotent {
                add("idempotent".into());
            }
        }
        for topic in &scenario.topics {
            add(format!("{} replicas, min.insync.replicas={}", topic.replicas, topic.min_insync_replicas));
        }
        add(match scenario.cluster.flush_policy {
            scenarios::FlushPolicy::Commit => "synced to disk before commit".into(),
            scenarios::FlushPolicy::Os => "synced by the operating system".into(),
        });
        claims
    }
}
