//! The report of `trial bench`: every round, beside an earlier run and with criterion's estimates if there are any.

use std::path::PathBuf;

use clap::Args;
use figures::{Better, Figure, Measurements, ROUNDS_MAX, System};
use miette::{IntoDiagnostic, miette};

use super::{Figures, usage};
use crate::commands::print_stderr;

/// Rounds of a report: the fewest with which one outlier does not hide a difference.
pub(super) const ROUNDS: usize = 5;

#[derive(Args)]
// clap names a group after its struct, and the command's own has the same name.
#[group(skip)]
pub(super) struct Arguments {
    /// Write a report to this directory: bench.html to read, bench.md to paste, bench.json to compare with
    #[arg(long, value_name = "DIR")]
    report: Option<PathBuf>,

    /// Compare the report with an earlier run, given its bench.json
    #[arg(long, value_name = "FILE", requires = "report")]
    against: Option<PathBuf>,

    /// Add the results of `cargo bench` in this directory, such as target/criterion, to the report
    #[arg(long, value_name = "DIR", requires = "report")]
    criterion: Option<PathBuf>,

    /// The name of this build in the report [default: trial and its version]
    #[arg(long, value_name = "TEXT", requires = "report")]
    name: Option<String>,
}

pub(super) fn parse_rounds(text: &str) -> Result<usize, String> {
    let rounds = text.parse().ok().filter(|rounds| (1..=ROUNDS_MAX).contains(rounds));
    rounds.ok_or_else(|| format!("expected a number from 1 to {ROUNDS_MAX}"))
}

/// A report that is to be written: all that it needs beside the rounds has been read.
pub(super) struct Report {
    folder: PathBuf,
    name: String,
    criterion: Vec<Figure>,
    earlier: Option<Measurements>,
    /// A warning, if the machine was busy before the first round.
    busy: Option<String>,
}

impl Arguments {
    /// Reads the files that are named, before anything is measured in vain. None if no report is asked for.
    pub(super) fn open(&self) -> miette::Result<Option<Report>> {
        let Some(folder) = self.report.clone() else { return Ok(None) };
        let criterion = self.criterion.as_deref().map(figures::criterion).transpose().into_diagnostic()?;
        let earlier = self.against.as_deref().map(Measurements::read).transpose().into_diagnostic()?;
        let name = self.name.clone().unwrap_or_else(|| format!("trial {}", env!("CARGO_PKG_VERSION")));
        Ok(Some(Report { folder, name, criterion: criterion.unwrap_or_default(), earlier, busy: figures::busy() }))
    }
}

impl Report {
    /// Writes the report, and returns what the comparison says: nothing without an earlier run.
    pub(super) fn write(self, rounds: &[Figures]) -> miette::Result<String> {
        let Report { folder, name, criterion, earlier, busy } = self;
        let mut method = vec![
            "All parts of a round are measured one after the other in one process. Costs are in CPU time; the unit is \
             a bare echo, a round trip of 64 bytes between two nodes on madsim."
                .to_owned(),
        ];
        method.extend(busy);
        if !criterion.is_empty() {
            method.push("Microbenchmarks are criterion's estimates, one per run of `cargo bench`.".into());
        }
        let system = System {
            name,
            date: figures::date(usage::today()),
            machine: figures::machine(),
            versions: [("trial".to_owned(), env!("CARGO_PKG_VERSION").to_owned())].into(),
            command: format!("trial bench --rounds {} --report DIR", rounds.len()),
            method,
            figures: simulation(rounds).into_iter().chain(criterion).collect(),
        };
        let mut measurements = Measurements { title: "Speed of the simulator".into(), systems: vec![system] };
        let is_compared = earlier.is_some();
        if let Some(earlier) = earlier {
            measurements = measurements.beside(earlier);
        }
        let page = measurements.write(&folder).map_err(|error| miette!("{error}"))?;
        print_stderr(&format!("report: {}", page.display()));
        Ok(if is_compared { format!("\n{}", figures::text(&measurements)) } else { String::new() })
    }
}

fn simulation(rounds: &[Figures]) -> Vec<Figure> {
    let figure = |name: &str, unit: &str, better: Option<Better>, value: &dyn Fn(&Figures) -> f64| Figure {
        section: "Simulator".into(),
        ..Figure::new(name, unit, better, rounds.iter().map(value).collect())
    };
    let (less, more) = (Some(Better::Less), Some(Better::More));
    let mut all = vec![
        // The first one leads the report.
        figure("simulated over real time of random scenarios, one core", "times", more, &|round| {
            round.one.simulated_per_real()
        }),
        figure("bare echo, the unit", "µs", None, &|round| round.bare.as_secs_f64() * 1e6),
        figure("echo on the simulated network", "bare echoes", less, &|round| round.in_echoes(round.ours)),
        figure("produce request to three brokers, acks=all, no fault", "bare echoes", less, &|round| {
            round.in_echoes(round.calm.each())
        }),
        figure("client request of the standard fuzz profile", "bare echoes", less, &|round| {
            round.in_echoes(round.one.each())
        }),
        figure("speed-up from a second core", "times", more, &|round| round.two_cores_over_one()),
        figure("cost of keeping a trace", "%", less, &|round| round.trace_cost() * 100.0),
    ];
    if rounds.iter().all(|round| round.peak.is_some()) {
        all.push(figure("peak memory of a run", "MB", less, &|round| round.peak.unwrap_or(0) as f64 / 1e6));
    }
    all
}
