//! `trial bench --counts`: the work per request. Unlike its time it is the same on every machine, so CI can limit it.

use std::collections::BTreeMap;
use std::path::Path;

use allocator::count_allocations;
use miette::{IntoDiagnostic, miette};
use runner::files::read_text;
use sim::Tally;

use super::fault_free::FaultFree;
use super::random_runs::RandomRuns;
use super::shares;
use crate::commands::{Exit, print, print_stderr};

/// Any change to the broker's timing moves the counts of random runs a little.
const GROWTH_MAX: f64 = 1.1;

/// By names such as `fuzz.polls`.
type Counts = BTreeMap<String, f64>;

pub(super) fn run(baseline: Option<&Path>) -> miette::Result<Exit> {
    let baseline = baseline.map(read).transpose()?;
    let (produce, allocations) = count_allocations(|| FaultFree::measure(false));
    let produce = produce?;
    let mut counts = of("produce", &produce.tally, allocations, produce.requests);
    let (fuzz, allocations) = count_allocations(|| RandomRuns::measure(1));
    counts.extend(of("fuzz", &fuzz.tally, allocations, fuzz.requests));
    print(&format!("{}\n", serde_json::to_string_pretty(&counts).into_diagnostic()?));

    let excesses = baseline.map_or_else(Vec::new, |baseline| excesses(&counts, &baseline));
    if excesses.is_empty() {
        return Ok(Exit::AsExpected);
    }
    excesses.iter().for_each(|excess| print_stderr(excess));
    print_stderr("Find what added the work. If it is needed, save this output as the new baseline.");
    Ok(Exit::NotAsExpected)
}

fn of(workload: &str, tally: &Tally, allocations: u64, requests: u64) -> Counts {
    let all = shares(tally, requests).into_iter().chain([("allocations", allocations as f64 / requests.max(1) as f64)]);
    all.map(|(name, count)| (format!("{workload}.{name}"), (count * 1_000.0).round() / 1_000.0)).collect()
}

fn read(path: &Path) -> miette::Result<Counts> {
    let help = "write one with `trial bench --counts`";
    serde_json::from_str(&read_text(path)?).map_err(|error| miette!(help = help, "{}: {error}", path.display()))
}

/// A count that the baseline lacks is one too, or an empty file would pass everything.
fn excesses(counts: &Counts, baseline: &Counts) -> Vec<String> {
    let excess = |(name, count): (&String, &f64)| match baseline.get(name) {
        Some(before) if *count <= before * GROWTH_MAX => None,
        Some(before) => Some(format!("{name} has grown from {before} to {count} for each request")),
        None => Some(format!("{name} is not in the baseline")),
    };
    counts.iter().filter_map(excess).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_fails_if_it_has_grown_by_more_than_a_tenth_or_has_no_baseline() {
        let counts = |all: &[(&str, f64)]| all.iter().map(|(name, count)| ((*name).to_owned(), *count)).collect();
        let baseline = counts(&[("allocations", 100.0), ("messages", 6.0), ("polls", 20.0)]);
        let now = counts(&[("allocations", 109.0), ("messages", 3.0), ("polls", 22.5), ("tasks", 0.1)]);
        let expected = ["polls has grown from 20 to 22.5 for each request", "tasks is not in the baseline"];
        assert_eq!(excesses(&now, &baseline), expected);
    }
}
