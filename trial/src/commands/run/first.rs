//! `trial` without a command, and the schema.

use std::path::Path;

use miette::miette;
use reports::View;
use scenarios::catalogue;
use trial::Options;

use super::SEED_DEFAULT;
use crate::commands::{Exit, NamedScenario, print, program, read_scenario, report_folder, write_report};

/// Where reports go by themselves.
const REPORTS: &str = "runs";

/// Runs the first scenario of the catalogue, shows it, writes a report, and says where and what next.
pub(crate) fn first() -> miette::Result<Exit> {
    let entry = catalogue().first().ok_or_else(|| miette!("the catalogue is empty"))?;
    let NamedScenario { scenario, .. } = read_scenario(entry.path)?;
    let seed = scenario.seed.unwrap_or(SEED_DEFAULT);
    let finished = trial::run(&scenario, seed, &Options { source: entry.name().to_owned(), ..Options::default() });
    let page = write_report(&report_folder(Path::new(REPORTS), entry.name(), seed), &finished.run, &finished.history)?;
    let program = program();
    let shown = reports::terminal(&finished.run, View::Transitions);
    print(&shown.replace("\nreplay    trial ", &format!("\nreplay    {program} ")));
    let findings = reports::findings(&finished.run, &finished.history);
    print(&format!("seed      {seed}\n\n{}\n", reports::headline(&finished.run, &findings)));
    print(&format!("report    {}\n\nnext\n", page.display()));
    for (command, what) in [
        (format!("run {} --seed 2", entry.name()), "another seed"),
        (format!("run {} --plant ack-before-replication --seeds 20", entry.name()), "with a bug that Kafka once had"),
        ("lesson 1".into(), "what an acknowledgement means: the first lesson of the course"),
        ("scenarios".into(), "all scenarios"),
        ("fuzz --for 1m".into(), "random ones"),
    ] {
        print(&format!("  {program} {command}\n      {what}\n"));
    }
    Ok(if finished.is_as_expected() { Exit::AsExpected } else { Exit::NotAsExpected })
}
