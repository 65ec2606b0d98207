//! The data: systems that were measured, and each figure with the value of every round. Saved as one JSON object.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::Report;

/// Rounds of one figure: the exact test for differences takes time with the cube of them.
pub const ROUNDS_MAX: usize = 50;

/// The name of a figure in percent. Below [`ACHIEVED_PERCENT_MIN`], a report warns about the latencies of its section.
pub const ACHIEVED_LOAD: &str = "achieved share of the offered load";
/// With less, the latencies are those of a growing queue.
pub const ACHIEVED_PERCENT_MIN: f64 = 90.0;

/// Begins the line of a system's method that says when its cluster counts a record as safe.
#[doc(hidden)]
pub const DURABILITY: &str = "Durability: ";
/// Begins a line of a system's method that a report also shows among its warnings.
pub const CAUTION: &str = "Caution: ";

/// What one report shows. The first system is compared with each of the others.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Measurements {
    pub title: String,
    pub systems: Vec<System>,
}

/// One system, as it was at one time.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct System {
    pub name: String,
    /// As [`date`](crate::date) writes it, in UTC. It may have seconds too.
    pub date: String,
    /// As [`machine`](crate::machine) describes it.
    pub machine: String,
    /// Each program that took part, and its version.
    #[serde(default)]
    pub versions: BTreeMap<String, String>,
    /// Measures the same again.
    #[serde(default)]
    pub command: String,
    /// How it was measured, in sentences.
    #[serde(default)]
    pub method: Vec<String>,
    pub figures: Vec<Figure>,
}

/// One thing that was measured. Figures of two systems are compared if all but their rounds is the same.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Figure {
    /// The heading that it stands under.
    #[serde(default)]
    pub section: String,
    pub name: String,
    /// The circumstance in which it differs from others of its name, such as `10 partitions`. They share a plot.
    #[serde(default)]
    pub case: String,
    pub unit: String,
    /// None if neither is better.
    #[serde(default)]
    pub better: Option<Better>,
    /// The value of every round, in order.
    pub rounds: Vec<f64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Better {
    More,
    Less,
}

/// Why a report cannot be read or written.
#[derive(Debug, Error)]
pub enum FiguresError {
    #[error("cannot read {}: {error}", path.display())]
    Unread { path: PathBuf, error: std::io::Error },
    #[error("cannot write {}: {error}", path.display())]
    Unwritten { path: PathBuf, error: std::io::Error },
    #[error("{} is not a file of measurements (expected the bench.json of a report): {error}", path.display())]
    Malformed { path: PathBuf, error: serde_json::Error },
    #[error("{} lists no system, so there is nothing to report", path.display())]
    Empty { path: PathBuf },
    #[error("{}: \"{figure}\" has {count} rounds; it needs 1 to {ROUNDS_MAX}", path.display())]
    Rounds { path: PathBuf, figure: String, count: usize },
    #[error("{}: \"{figure}\" appears twice for {system}", path.display())]
    Twice { path: PathBuf, figure: String, system: String },
    #[error("no criterion estimates found in {}; run `cargo bench` first", path.display())]
    NoCriterion { path: PathBuf },
}

impl Measurements {
    /// Reads the `bench.json` of a report.
    pub fn read(path: &Path) -> Result<Measurements, FiguresError> {
        Ok(Report::read(path)?.measurements)
    }

    pub(crate) fn check(&self, path: &Path) -> Result<(), FiguresError> {
        if self.systems.is_empty() {
            return Err(FiguresError::Empty { path: path.into() });
        }
        for system in &self.systems {
            let mut seen = BTreeSet::new();
            for figure in &system.figures {
                let name = figure.title();
                let count = figure.rounds.len();
                if !(1..=ROUNDS_MAX).contains(&count) {
                    return Err(FiguresError::Rounds { path: path.into(), figure: name, count });
                }
                check_values(path, &name, &figure.unit, figure.rounds.iter().copied())?;
                if !seen.insert((&figure.section, &figure.name, &figure.case, &figure.unit)) {
                    return Err(FiguresError::Twice { path: path.into(), figure: name, system: system.name.clone() });
                }
            }
        }
        Ok(())
    }

    /// Writes `bench.html`, `bench.md` and `bench.json` into `folder`, and says where the page is.
    pub fn write(&self, folder: &Path) -> Result<PathBuf, FiguresError> {
        Report::from(self.clone()).write(folder)
    }

    /// What `bench.json` has.
    pub fn to_json(&self) -> String {
        Report::from(self.clone()).to_json()
    }

    /// Adds the systems of an earlier run, for comparison.
    pub fn beside(mut self, earlier: Measurements) -> Measurements {
        self.systems.extend(earlier.systems);
        self
    }
}

/// Refuses what nobody can have measured. Some units may be negative, such as a change in percent.
pub(crate) fn check_values(
    path: &Path,
    figure: &str,
    unit: &str,
    values: impl Iterator<Item = f64>,
) -> Result<(), FiguresError> {
    let is_time_or_rate = ["ns", "us", "µs", "ms", "s"].contains(&unit) || unit.ends_with("/s");
    for value in values {
        let rule = if is_time_or_rate && value < 0.0 {
            "a time or a rate cannot be negative"
        } else if value != 0.0 && !(1e-100..=1e100).contains(&value.abs()) {
            // Sums and ratios of such values are finite.
            "its size must be 0, or between 1e-100 and 1e100"
        } else {
            continue;
        };
        let error = serde::de::Error::custom(format!("\"{figure}\" has the value {value:?} {unit}; {rule}"));
        return Err(FiguresError::Malformed { path: path.into(), error });
    }
    Ok(())
}

impl Figure {
    /// A figure without section and case.
    pub fn new(name: &str, unit: &str, better: Option<Better>, rounds: Vec<f64>) -> Figure {
        let (name, unit) = (name.to_owned(), unit.to_owned());
        Figure { section: String::new(), name, case: String::new(), unit, better, rounds }
    }

    pub(crate) fn title(&self) -> String {
        let parts = [&self.section, &self.name, &self.case];
        parts.into_iter().filter(|part| !part.is_empty()).map(String::as_str).collect::<Vec<_>>().join(", ")
    }
}
