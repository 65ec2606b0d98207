//! The change of settings that removes a loss from some rows of a sweep, and what it costs.

use serde::Serialize;

use super::{SeedResult, rows};
use crate::conclusion::HarmKind;
use crate::service::Figure;

/// A figure has not become worse unless it has grown by a tenth, and by this much.
const COSTS: [(Figure, u64); 4] =
    [(Figure::Lost, 1), (Figure::WithoutWritesMs, 1_000), (Figure::Failed, 1), (Figure::WriteP99Ms, 5)];

#[derive(Clone, Debug, Serialize)]
pub struct Remedy {
    harm: HarmKind,
    /// In Kafka's words. If the harm is not removed, these were tried together.
    changes: Vec<String>,
    removes_it: bool,
    /// From 1.
    rows: Vec<usize>,
    /// The same as `--set` flags.
    pub settings: Vec<String>,
    costs: Vec<Cost>,
    /// Of the first row, with the changes.
    pub replay: Option<String>,
}

/// The row and the topic in which a figure has grown most.
#[derive(Clone, Debug, Serialize)]
struct Cost {
    figure: Figure,
    row: usize,
    seed: u64,
    topic: String,
    before: u64,
    after: u64,
}

impl Remedy {
    pub fn new(harm: HarmKind, changes: Vec<String>, removes_it: bool, rows: Vec<usize>) -> Remedy {
        Remedy { harm, changes, removes_it, rows, settings: Vec::new(), costs: Vec::new(), replay: None }
    }

    /// Finds its costs in rows, each with a run before the changes and one after.
    pub fn compare(&mut self, runs: Vec<(usize, &SeedResult, &SeedResult)>) {
        let cost = |(figure, least): (Figure, u64)| {
            // During an incident, the latency only repeats the outage.
            let rows = runs.iter().filter(|(row, ..)| figure != Figure::WriteP99Ms || *row == 1);
            let costs = rows.flat_map(|(row, old, new)| {
                old.service.topics.iter().filter_map(move |(topic, figures)| {
                    let (before, after) = (*figures.get(&figure)?, *new.service.topics.get(topic)?.get(&figure)?);
                    Some(Cost { figure, row: *row, seed: old.seed, topic: topic.clone(), before, after })
                })
            });
            let worse = costs.filter(|cost| cost.before + least.max(cost.before / 10) <= cost.after);
            worse.min_by_key(|cost| std::cmp::Reverse(cost.after - cost.before))
        };
        self.costs = COSTS.into_iter().filter_map(cost).collect();
    }

    /// One or two sentences.
    pub(super) fn text(&self) -> String {
        let harm = match self.harm {
            HarmKind::Lost => "the loss",
            HarmKind::Skipped => "the skipped records",
            HarmKind::Unprocessed => "the unprocessed records",
            HarmKind::Failed => "the failed sends",
            _ => "the duplicates",
        };
        let (rows, changes) = (rows(&self.rows).to_lowercase(), self.changes.join(" with "));
        if self.changes.is_empty() {
            return format!(
                "No usual remedy is left for {harm} in {rows}: the scenario has them, or cannot have them."
            );
        } else if !self.removes_it {
            return format!("No usual remedy removes {harm} in {rows}. These were tried together: {changes}.");
        }
        let cost = |Cost { figure, row, seed, topic, before, after }: &Cost| {
            let name = if *figure == Figure::WriteP99Ms { "write " } else { "" };
            format!(
                "{name}{} instead of {} in {topic} (row {row}, seed {seed})",
                figure.phrase(*after),
                figure.show(*before)
            )
        };
        let costs = match &self.costs[..] {
            [] => "No row that was run with it had a longer outage".into(),
            costs => format!("It costs: {}", costs.iter().map(cost).collect::<Vec<_>>().join("; ")),
        };
        format!("Use {changes} to remove {harm} in {rows}. {costs}.")
    }
}
