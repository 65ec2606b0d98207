//! The run as one JSON object, for programs.

use invariants::compare;
use serde::Serialize;
use serde_json::{Value, json};

use crate::run::Run;
use crate::titles::title;

#[derive(Serialize)]
struct Promise<'a> {
    name: &'a str,
    title: &'a str,
    verdict: &'a str,
    detail: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    event: Option<u64>,
}

/// `scenario, seed, digest, promises, reached, simulated_ms, wall_ms, events`, and what else a program may ask for.
pub fn json(run: &Run) -> Value {
    let promises: Vec<Promise<'_>> = run
        .verdicts
        .iter()
        .map(|verdict| Promise {
            name: verdict.promise,
            title: title(verdict.promise),
            verdict: verdict.outcome.name(),
            detail: &verdict.detail,
            event: verdict.at,
        })
        .collect();
    let disappointments = run.disappointments();
    let mut object = json!({
        "scenario": run.source,
        "title": run.scenario.title,
        "seed": run.seed,
        "digest": run.digest,
        "as_expected": disappointments.is_empty(),
        "disappointments": disappointments,
        "promises": promises,
        "comparison": compare(&run.verdicts),
        "reached": run.reached,
        "points": run.points,
        "simulated_ms": milliseconds(run.stats.simulated),
        "wall_ms": milliseconds(run.stats.wall),
        "events": run.stats.events,
        "acknowledged": run.stats.acknowledged,
        "consumed": run.stats.consumed,
        "replay": run.replay,
    });
    if let Some((broker, left_out)) = run.real_cluster() {
        let invariants = run.verdicts.iter().filter(|verdict| verdict.is_not_checked());
        let not_checked: Vec<String> = invariants.map(|verdict| verdict.promise.into()).chain(left_out).collect();
        object["real_cluster"] = json!({ "broker": broker, "not_checked": not_checked });
    }
    let spared = crate::spared::rows(run);
    if !spared.is_empty() {
        object["spared"] = spared.into_iter().map(|(_, sentence)| sentence).collect();
    }
    object
}

fn milliseconds(time: std::time::Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
