//! Adds generated faults to a scenario with applications, so that they replay and shrink as its other faults do.

use std::time::Duration;

use audit::{Checks, Usage};
use scenarios::{Aimed, FaultAction, FaultSpec, Range, Span, Spec, When};
use sim::Streams;

use super::generated::{Generator, Kind, Planned, REQUESTS};

/// Besides those of [`REQUESTS`]. The random faults of scenarios already hit leaders, and processes at any moment.
const KINDS: &[Kind] = &[
    Kind::CrashGroupCoordinator,
    Kind::CrashTransactionCoordinator,
    Kind::KillBeforeCommit,
    Kind::KillAfterCommit,
    Kind::HoldProduceAndKill,
    Kind::Restart,
    Kind::Zombie,
    Kind::PauseNearTimeout { is_long: false },
    Kind::OutageNearTimeout { is_long: false },
];
/// It may outlast the delivery timeout.
const LONG_OUTAGE: Kind = Kind::OutageNearTimeout { is_long: true };
const FAULTS_MAX: u64 = 3;
/// How long the workload goes on for a fault to meet its request: more than the default interval of auto-commits.
const WAITING: Duration = Duration::from_secs(6);
const BETWEEN_FAULTS_MS: std::ops::Range<u64> = 300..2_000;

/// What the applications of a run have done, and what judges their results.
#[derive(Debug)]
pub(crate) struct Aim {
    pub(crate) usage: Usage,
    pub(crate) checks: Checks,
}

impl Aim {
    /// Adds up to three faults, one after the other. The first begins within `planned`, the scenario's own length.
    pub(crate) fn add_faults(&self, scenario: &mut Spec, planned: Duration, seed: u64) {
        let (Aim { usage, checks }, mut stream) = (self, Streams::new(seed).stream("aimed faults"));
        let copies = scenario.applications.iter().map(|application| application.count).sum();
        let round = 1 + seed / (REQUESTS.len() + KINDS.len()) as u64;
        let generator = Generator { scenario, services: scenario.applications.len(), copies, checks, round };
        // Elsewhere a send may expire after the application has stopped waiting for it, which looks like a loss.
        let is_all_judged = usage.written.iter().all(|(partition, _)| checks.judges(&partition.topic));
        let kinds = REQUESTS.iter().chain(KINDS).copied().chain(is_all_judged.then_some(LONG_OUTAGE));
        let kinds: Vec<Kind> = kinds.filter(|kind| generator.applies(*kind, usage)).collect();
        // Consecutive seeds take turns, so that a few of them have every kind.
        let Some(turn) = seed.checked_rem(kinds.len() as u64) else { return };
        let mut deck = vec![kinds[turn as usize]];
        for _ in 0..stream.below(FAULTS_MAX) {
            deck.extend(stream.pick(&kinds));
        }
        let mut at = Duration::from_millis(stream.below(1 + planned.as_millis() as u64 / 2));
        let (mut faults, mut end) = (scenario.all_faults(), scenario.length());
        for kind in deck {
            let Some(Planned { words, lasts, .. }) = generator.draw(kind, usage, &mut stream) else { continue };
            let mut aimed = Aimed::new(&words);
            aimed.optional = true;
            faults.push(FaultSpec::new(When::At(Range::exactly(at)), FaultAction::Aimed(aimed)));
            end = end.max(at + WAITING + lasts);
            // A group does nothing until the session of a dead member has ended.
            let session = usage.session_timeout.filter(|_| kind.ends_process()).unwrap_or_default();
            at += lasts + session + Duration::from_millis(stream.between(BETWEEN_FAULTS_MS));
        }
        scenario.set_faults(faults);
        scenario.cluster.duration = Some(Span(end));
    }
}
