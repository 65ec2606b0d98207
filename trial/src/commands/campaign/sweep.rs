//! `trial sweep`: what each incident, or each value of a setting, costs the topics and groups of a scenario.

use std::path::{Path, PathBuf};

use campaigns::sweep::{Plan, Vary};
use clap::{Args, value_parser};
use scenarios::Setting;

use super::interrupt;
use super::progress::Progress;
use crate::commands::run::{SEED_DEFAULT, parse_setting};
use crate::commands::{Exit, cores, print, print_stderr, write_file};

#[derive(Args)]
pub(crate) struct Arguments {
    /// A scenario file, or a name that `trial scenarios` lists. If it has no faults, the usual incidents are tried
    #[arg(value_name = "FILE")]
    file: String,
    /// Try each of these values, such as 'producers.*.config.acks=1,all'. Several keys give every combination
    #[arg(long = "vary", value_name = "KEY=A,B")]
    varied: Vec<Vary>,
    /// Change a value in every run
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = parse_setting)]
    settings: Vec<Setting>,
    /// The first seed
    #[arg(long, value_name = "N", default_value_t = SEED_DEFAULT, value_parser = value_parser!(u64).range(..1 << 63))]
    seed: u64,
    /// The number of seeds for each combination
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value_parser!(u64).range(1..=10_000))]
    seeds: u64,
    /// Do not run the rows that lose records again to find a remedy. --vary implies this
    #[arg(long)]
    no_remedies: bool,
    /// The number of runs at a time [default: one for each core]
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=1_024))]
    jobs: Option<u64>,
    /// The folder for the page [default: runs, and no page with --json]
    #[arg(long, value_name = "DIR")]
    report: Option<PathBuf>,
    /// Print one JSON object, and nothing else
    #[arg(long)]
    json: bool,
}

pub(crate) fn sweep(arguments: &Arguments) -> miette::Result<Exit> {
    let Arguments { file, varied, settings, seed, seeds, jobs, .. } = arguments;
    let mut plan = Plan::new(file, settings, varied, *seed..seed + seeds)?;
    plan.seeks_remedies &= !arguments.no_remedies;
    plan.warnings.values().for_each(|warning| print_stderr(&format!("warning: {warning}")));
    let progress = Progress::new(Some(plan.runs()), "{bar:40} {pos} of {len} runs, {eta} left");
    progress.bar.tick();
    let after_run = || {
        progress.bar.inc(1);
        progress.show(String::new(), || format!("{} of {} runs", progress.bar.position(), plan.runs()));
    };
    let finish = || {
        progress.bar.finish_and_clear();
        show(&plan, arguments)
    };
    interrupt::work(jobs.unwrap_or_else(cores), || plan.work(after_run), || _ = finish())?;
    finish()
}

fn show(plan: &Plan, arguments: &Arguments) -> miette::Result<Exit> {
    let Some(sweep) = plan.finish()? else { return Ok(Exit::NotAsExpected) };
    print(&if arguments.json { format!("{}\n", serde_json::json!(sweep)) } else { sweep.text() });
    if let Some(folder) = arguments.report.as_deref().or((!arguments.json).then_some(Path::new("runs"))) {
        let name = Path::new(&arguments.file).file_stem().unwrap_or_default().to_string_lossy();
        let page = folder.join(format!("{name}-sweep.html"));
        write_file(&page, sweep.page().as_bytes())?;
        if !arguments.json {
            print(&format!("Plots, each topic and group, and the replay command of each row: {}\n", page.display()));
        }
    }
    Ok(if sweep.is_as_expected() { Exit::AsExpected } else { Exit::NotAsExpected })
}
