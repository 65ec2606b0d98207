//! `trial` without a command: a first run, on one screen.

use std::path::Path;

use miette::miette;
use runner::Runner;
use scenarios::catalogue;
use trial::Options;

use super::SEED_DEFAULT;
use crate::commands::{Exit, NamedScenario, print, program, read_scenario, report_folder, write_report};

/// The default folder for reports.
const REPORTS: &str = "runs";

/// Runs the first scenario of the catalogue, writes its report, and suggests what to try next.
pub(crate) fn first() -> miette::Result<Exit> {
    let entry = catalogue().first().ok_or_else(|| miette!("the catalogue is empty"))?;
    let NamedScenario { scenario, .. } = read_scenario(entry.path)?;
    let seed = scenario.seed.unwrap_or(SEED_DEFAULT);
    let name = entry.name();
    let mut finished = Runner::new(&scenario)
        .options(&Options { source: name.to_owned(), ..Options::default() })
        .branch(&runner::Branch::default().with_messages(true))
        .run(seed);
    let page = write_report(&report_folder(Path::new(REPORTS), name, seed), &finished)?;
    let program = program();
    // After `cargo run` there may be no `trial` on the path.
    finished.run.replay = finished.run.replay.replacen("trial", &program, 1);
    let findings = reports::findings(&finished.run, &finished.history);
    print(&reports::internal::story(&finished.run, &finished.history, &findings));
    print(&format!("report    {}\n", page.display()));
    print(&reports::Conclusion::of(&finished.run, &finished.history).text(&finished.run));
    if !finished.is_as_expected() {
        return Ok(Exit::NotAsExpected);
    }
    print("\nTry next:\n");
    for (command, purpose) in [
        (format!("run {name} --trace"), "every event and invariant"),
        (format!("run {name} --plant ack-before-replication"), "catch a bug"),
        ("lesson 1".into(), "start the course"),
        ("scenarios".into(), "list all scenarios"),
        ("fuzz --for 1m".into(), "run random scenarios"),
    ] {
        print(&format!("  {program} {command:<13}  # {purpose}\n"));
    }
    Ok(Exit::AsExpected)
}
