//! A whole report: the measurements and their curves. `bench.json` has it as one object.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::measurements::{FiguresError, Measurements, System, check_values};

/// [`Measurements`], and what does not fit in one number for each round.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Report {
    #[serde(flatten)]
    pub measurements: Measurements,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub curves: Vec<Curve>,
}

/// With `flatten`, serde could neither refuse unknown fields nor give the line of an error.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    title: String,
    systems: Vec<System>,
    #[serde(default)]
    curves: Vec<Curve>,
}

/// One line. Those with the same section, name, unit and `over` share a plot.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Curve {
    /// The index of its system.
    pub system: usize,
    pub section: String,
    pub name: String,
    pub unit: String,
    pub over: Over,
    pub points: Vec<(f64, f64)>,
}

/// The horizontal axis of a curve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Over {
    Seconds,
    Percentile,
    /// Records per second.
    OfferedLoad,
}

impl Curve {
    /// Of the first system, and without a section.
    pub fn new(name: &str, unit: &str, over: Over, points: Vec<(f64, f64)>) -> Curve {
        Curve { system: 0, section: String::new(), name: name.into(), unit: unit.into(), over, points }
    }
}

impl From<Measurements> for Report {
    fn from(measurements: Measurements) -> Report {
        Report { measurements, curves: Vec::new() }
    }
}

impl Report {
    /// Reads a `bench.json`.
    pub fn read(path: &Path) -> Result<Report, FiguresError> {
        let text = std::fs::read_to_string(path).map_err(|error| FiguresError::Unread { path: path.into(), error })?;
        let malformed = |error| FiguresError::Malformed { path: path.into(), error };
        let File { title, systems, curves } =
            serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(malformed)?;
        let measurements = Measurements { title, systems };
        measurements.check(path)?;
        if let Some(Curve { name, system, .. }) = curves.iter().find(|curve| measurements.systems.len() <= curve.system)
        {
            return Err(malformed(serde::de::Error::custom(format!(
                "there is no system {system} for the curve {name:?}"
            ))));
        }
        for Curve { name, unit, points, .. } in &curves {
            check_values(path, name, unit, points.iter().map(|point| point.1))?;
        }
        Ok(Report { measurements, curves })
    }

    /// Writes `bench.html`, `bench.md` and `bench.json` into `folder`, and returns the path of the page.
    pub fn write(&self, folder: &Path) -> Result<PathBuf, FiguresError> {
        let page = folder.join("bench.html");
        for (path, text) in [
            (folder.join("bench.json"), self.to_json() + "\n"),
            (folder.join("bench.md"), crate::markdown(&self.measurements)),
            (page.clone(), crate::html::with_curves(&self.measurements, &self.curves)),
        ] {
            write(&path, &text).map_err(|error| FiguresError::Unwritten { path, error })?;
        }
        Ok(page)
    }

    /// The content of `bench.json`.
    pub fn to_json(&self) -> String {
        // Strings and numbers always serialize.
        serde_json::to_string_pretty(self).unwrap_or_default()
    }

    /// Adds the systems of another run, for comparison.
    #[must_use]
    pub fn beside(mut self, other: Report) -> Report {
        let first = self.measurements.systems.len();
        self.curves.extend(other.curves.into_iter().map(|curve| Curve { system: first + curve.system, ..curve }));
        Report { measurements: self.measurements.beside(other.measurements), ..self }
    }

    /// One sentence for each system whose workload is not that of the first.
    pub fn workload_warnings(&self) -> Vec<String> {
        crate::warnings::workload_warnings(&self.measurements)
    }
}

#[allow(clippy::disallowed_methods, reason = "a report is for the user, outside every simulated world")]
fn write(path: &Path, text: &str) -> std::io::Result<()> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    std::fs::write(path, text)
}
