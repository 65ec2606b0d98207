//! Names and signatures of earlier releases. No other code uses them; see `docs/compatibility.md`.
#![allow(clippy::disallowed_methods, reason = "the wrappers call each other")]

use std::io::{self, BufRead, Write};

use evidence::History;

use crate::{Conclusion, Finding, Run, RunError, comparison_page, load, run_page, save};
pub use crate::{
    comparison_page as comparison_extended, load as read_extended, run_page as report_extended, save as write_extended,
};

/// [`Conclusion::text`] without what happened to readers.
pub fn conclusion(run: &Run, findings: &[Finding]) -> String {
    Conclusion::of_findings(run, findings).text(run)
}

/// [`Conclusion::summary`] without what happened to readers.
pub fn headline(run: &Run, findings: &[Finding]) -> String {
    let conclusion = Conclusion::of_findings(run, findings);
    if conclusion.worst().is_some() { conclusion.headline().0 } else { conclusion.summary }
}

/// [`save`] without the newer keys of the scenario.
pub fn write(run: &Run, history: &History, sink: impl Write) -> io::Result<()> {
    save(&run.scenario.clone().into(), run, history, sink)
}

/// [`load`] without the whole scenario.
pub fn read(source: impl BufRead) -> Result<(Run, History), RunError> {
    load(source).map(|(_, run, history)| (run, history))
}

/// [`report`] without a history.
pub fn page(run: &Run) -> String {
    report(run, &History::default())
}

/// [`run_page`] without the newer keys of the scenario.
pub fn report(run: &Run, history: &History) -> String {
    run_page(&run.scenario.clone().into(), run, history)
}

/// [`comparison_page`] without the newer keys of the scenarios.
pub fn comparison(one: (&Run, &History), other: (&Run, &History)) -> String {
    comparison_page([&one.0.scenario.clone().into(), &other.0.scenario.clone().into()], one, other)
}
