//! `trial compare`: two runs side by side, from the first event that differs.

use std::path::PathBuf;

use clap::Args;
use miette::miette;
use model::Bug;
use scenarios::Setting;

use super::parse_setting;
use super::report::{Changes, read_or_run};
use crate::commands::{Exit, parse_bug, print, write_file};

#[derive(Args)]
pub(crate) struct Arguments {
    /// A folder that `trial run --report` wrote, or a scenario to run
    #[arg(value_name = "RUN")]
    one: String,
    /// The second run [default: the same scenario, changed by the options below]
    #[arg(value_name = "OTHER")]
    other: Option<String>,
    /// The seed for running a scenario [default: the scenario's own, or 1]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// A different seed for the second run
    #[arg(long, value_name = "N")]
    other_seed: Option<u64>,
    /// Change a value of the second run's scenario, such as producers.0.acks=all
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = parse_setting)]
    settings: Vec<Setting>,
    /// Plant a bug in every broker of the second run (see docs/bugs.md)
    #[arg(long, value_name = "BUG", value_parser = parse_bug)]
    plant: Option<Bug>,
    /// The HTML file to write
    #[arg(long, value_name = "FILE", default_value = "runs/compare.html")]
    out: PathBuf,
}

pub(crate) fn compare(arguments: &Arguments) -> miette::Result<Exit> {
    let Arguments { one, other, seed, other_seed, settings, plant, out } = arguments;
    if other.is_none() && other_seed.is_none() && settings.is_empty() && plant.is_none() {
        return Err(miette!(
            help = "give a second run, or change something: --set KEY=VALUE, --plant BUG, --other-seed N",
            "nothing to compare {one} with"
        ));
    }
    let first = read_or_run(one, *seed, Changes::default())?;
    let changes = Changes { settings: settings.clone(), plant: *plant, ..Changes::default() };
    let second = read_or_run(other.as_ref().unwrap_or(one), other_seed.or(*seed), changes)?;
    for loaded in [&first, &second] {
        print(&format!("{}\n", loaded.run.replay));
        let findings = reports::findings(&loaded.run, &loaded.history);
        if findings.is_empty() {
            print("  nothing was lost, duplicated or violated\n");
        }
        for finding in findings {
            print(&format!("  {finding}\n"));
        }
    }
    let page = reports::comparison_page(
        [&first.scenario, &second.scenario],
        (&first.run, &first.history),
        (&second.run, &second.history),
    );
    write_file(out, page.as_bytes())?;
    print(&format!("report    {}\n", out.display()));
    Ok(Exit::AsExpected)
}
