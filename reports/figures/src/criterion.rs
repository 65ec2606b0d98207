//! The estimates that criterion leaves: `<benchmark>/<baseline>/estimates.json`, in nanoseconds an iteration.
//!
//! One benchmark run is one round, however many samples it took: they come from one process, and another process of the
//! same program often differs by more than they do. Several rounds are baselines prefixed with `round-`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::measurements::{Better, Figure, FiguresError, ROUNDS_MAX};

const SECTION: &str = "Microbenchmarks";
/// Baselines that are rounds of one measurement.
const ROUND: &str = "round-";
/// What criterion calls the latest run.
const LATEST: &str = "new";

#[derive(Deserialize)]
struct Benchmark {
    full_id: String,
}

#[derive(Deserialize)]
struct Estimates {
    mean: Estimate,
    /// Missing where each sample is as long as the others.
    slope: Option<Estimate>,
}

#[derive(Deserialize)]
struct Estimate {
    point_estimate: f64,
}

/// The figures of every benchmark below `folder`, such as `target/criterion`: criterion's time, in microseconds.
pub fn criterion(folder: &Path) -> Result<Vec<Figure>, FiguresError> {
    let mut rounds = BTreeMap::new();
    visit(folder, &mut rounds)?;
    if rounds.is_empty() {
        return Err(FiguresError::NoCriterion { path: folder.into() });
    }
    let figure = |(name, rounds): (String, Vec<f64>)| Figure {
        section: SECTION.into(),
        ..Figure::new(&name, "µs", Some(Better::Less), rounds)
    };
    Ok(rounds.into_iter().map(figure).collect())
}

fn visit(folder: &Path, rounds: &mut BTreeMap<String, Vec<f64>>) -> Result<(), FiguresError> {
    let unread = |error| FiguresError::Unread { path: folder.into(), error };
    let mut folders: Vec<PathBuf> = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(unread)? {
        let entry = entry.map_err(unread)?;
        if entry.file_type().map_err(unread)?.is_dir() {
            folders.push(entry.path());
        }
    }
    folders.sort();
    let is_baseline =
        |folder: &PathBuf| folder.join("benchmark.json").exists() && folder.join("estimates.json").exists();
    let (baselines, others): (Vec<PathBuf>, Vec<PathBuf>) = folders.into_iter().partition(is_baseline);
    let begins =
        |path: &&PathBuf, name: &str| path.file_name().is_some_and(|found| found.to_string_lossy().starts_with(name));
    let mut chosen: Vec<&PathBuf> = baselines.iter().filter(|path| begins(path, ROUND)).collect();
    if chosen.is_empty() {
        chosen = baselines.iter().filter(|path| begins(path, LATEST)).collect();
    }
    for baseline in chosen {
        let Benchmark { full_id } = parse(&baseline.join("benchmark.json"))?;
        let Estimates { mean, slope } = parse(&baseline.join("estimates.json"))?;
        let rounds = rounds.entry(full_id).or_default();
        if rounds.len() < ROUNDS_MAX {
            rounds.push(slope.unwrap_or(mean).point_estimate / 1e3);
        }
    }
    others.iter().try_for_each(|folder| visit(folder, rounds))
}

fn parse<T: DeserializeOwned>(path: &Path) -> Result<T, FiguresError> {
    let text = std::fs::read_to_string(path).map_err(|error| FiguresError::Unread { path: path.into(), error })?;
    serde_json::from_str(&text).map_err(|error| FiguresError::Malformed { path: path.into(), error })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[allow(clippy::disallowed_methods, reason = "a test makes the files that it reads")]
    fn leave(folder: &Path, baseline: &str, nanos: f64) {
        let folder = folder.join("log/append").join(baseline);
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join("benchmark.json"), r#"{"group_id":"log","full_id":"log/append"}"#).unwrap();
        let estimates = format!(r#"{{"mean":{{"point_estimate":1.0}},"slope":{{"point_estimate":{nanos}}}}}"#);
        std::fs::write(folder.join("estimates.json"), estimates).unwrap();
    }

    #[test]
    fn the_latest_run_counts_unless_there_are_rounds() {
        let folder = tempfile::tempdir().unwrap();
        assert!(matches!(criterion(folder.path()), Err(FiguresError::NoCriterion { .. })));
        leave(folder.path(), "base", 9_000.0);
        leave(folder.path(), "new", 2_000.0);
        let rounds = |folder: &Path| criterion(folder).unwrap()[0].rounds.clone();
        assert_eq!(rounds(folder.path()), [2.0]);
        leave(folder.path(), "round-1", 3_000.0);
        leave(folder.path(), "round-2", 4_000.0);
        assert_eq!(rounds(folder.path()), [3.0, 4.0]);
        assert_eq!(criterion(folder.path()).unwrap()[0].name, "log/append");
    }
}
