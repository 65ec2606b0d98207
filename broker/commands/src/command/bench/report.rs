//! `broker bench report`: one page of measurements that were taken before.

use std::path::PathBuf;

use clap::Args;
use figures::FiguresError;

use crate::command::print;
use crate::failure::Failure;

/// Combine several benchmark results into one report that compares the first system with each of the others.
#[derive(Args)]
pub(super) struct Report {
    /// The bench.json files to combine.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Write bench.html, bench.md and bench.json to this directory.
    #[arg(long, value_name = "DIRECTORY")]
    report: PathBuf,
}

impl Report {
    pub(super) fn run(self) -> Result<(), Failure> {
        let mut all: Option<figures::Report> = None;
        for file in &self.files {
            let next = figures::Report::read(file)?;
            all = Some(match all {
                Some(before) => before.beside(next),
                None => next,
            });
        }
        let Some(all) = all else { return Ok(()) };
        all.workload_warnings().iter().for_each(|warning| eprintln!("warning: {warning}"));
        let page = all.write(&self.report)?;
        print(&format!("{}\n", page.display()))
    }
}

impl From<FiguresError> for Failure {
    fn from(error: FiguresError) -> Failure {
        match error {
            FiguresError::Unwritten { .. } => Failure::failed(error),
            FiguresError::Unread { .. }
            | FiguresError::Malformed { .. }
            | FiguresError::Empty { .. }
            | FiguresError::Rounds { .. }
            | FiguresError::Twice { .. }
            | FiguresError::NoCriterion { .. } => Failure::bad_input(error),
        }
    }
}
