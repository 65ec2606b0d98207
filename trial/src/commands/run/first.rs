//! `trial` without a command, and the schema.

use std::path::Path;

use miette::miette;
use reports::View;
use scenarios::catalogue;
use trial::Options;

use super::SEED_DEFAULT;
use crate::commands::{Exit, Named, print, program, read_scenario, report_folder, write_report};

/// Where reports go by themselves.
const REPORTS: &str = "runs";

/// Runs the first scenario of the catalogue, shows it, writes a report, and says where and what next.
pub(crate) fn first() -> miette::Result<Exit> {
    let tale = catalogue().first().ok_or_else(|| miette!("the catalogue is empty"))?;
    let Named { scenario, .. } = read_scenario(tale.path)?;
    let seed = scenario.seed.unwrap_or(SEED_DEFAULT);
    let finished = trial::run(&scenario, seed, &Options { source: tale.name().to_owned(), ..Options::default() });
    let page = write_report(&report_folder(Path::new(REPORTS), tale.name(), seed), &finished.run, &finished.history)?;
    let program = program();
    let shown = reports::terminal(&finished.run, View::Transitions);
    print(&shown.replace("\nreplay    trial ", &format!("\nreplay    {program} ")));
    let findings = reports::findings(&finished.run, &finished.history);
    print(&format!("seed      {seed}\n\n{}\n", reports::headline(&finished.run, &findings)));
    print(&format!("report    {}\n\nnext\n", page.display()));
    for (command, what) in [
        (format!("run {} --seed 2", tale.name()), "another seed"),
        (format!("run {} --plant ack-before-replication --seeds 20", tale.name()), "with a bug that Kafka once had"),
        ("lesson 1".into(), "what an acknowledgement means: the first lesson of the course"),
        ("scenarios".into(), "all scenarios"),
        ("fuzz --for 1m".into(), "random ones"),
    ] {
        print(&format!("  {program} {command}\n      {what}\n"));
    }
    Ok(if finished.is_as_expected() { Exit::AsExpected } else { Exit::Disappointed })
}
