//! `trial explore`: runs a scenario once for every placement of a fault, and of a second fault in the recovery from it.

use std::path::PathBuf;
use std::time::Duration;

use campaigns::explore::{Coverage, Settings, explore_in_workers};
use campaigns::shard::Shard;
use clap::Args;
use model::Bug;
use scenarios::Setting;
use trial::StepFault;

use super::interrupt::Interruption;
use super::progress::Progress;
use crate::commands::run::{SEED_DEFAULT, parse_setting};
use crate::commands::{Exit, cores, parse_bug, parse_span, print, print_stderr, read_scenario_with, report_folder};

#[derive(Args)]
pub(crate) struct Arguments {
    /// A short scenario: a file, or a name that `trial scenarios` lists
    #[arg(value_name = "SCENARIO")]
    scenario: String,
    /// The seed of the run into which the faults are placed [default: the scenario's own, or 1]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Change a value of the scenario, such as cluster.brokers=5
    #[arg(long = "set", value_name = "KEY=VALUE", value_parser = parse_setting)]
    settings: Vec<Setting>,
    /// Plant a bug in every broker (see docs/bugs.md)
    #[arg(long, value_name = "BUG", value_parser = parse_bug)]
    plant: Option<Bug>,
    /// The kinds of faults [default: crash,power-loss,disk-error,lost-message,isolation]
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    faults: Vec<StepFault>,
    /// 1 places single faults; 2 also places a second fault in each recovery
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=2))]
    depth: u8,
    /// Stop after this time, such as 10m; the same command resumes
    #[arg(long = "for", value_name = "TIME", value_parser = parse_span)]
    time: Option<Duration>,
    /// Run one part of the placements, such as 2/3 for the second of three machines
    #[arg(long, value_name = "I/N", default_value = "1/1")]
    shard: Shard,
    /// Continue after a failure, and report one run for each kind of failure
    #[arg(long)]
    all_failures: bool,
    /// The number of processes [default: one per CPU]
    #[arg(long, value_name = "J", value_parser = clap::value_parser!(u64).range(1..=1024))]
    jobs: Option<u64>,
    /// The folder for the progress and the failed runs [default: runs/explore/NAME-SEED]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Print one JSON object and nothing else
    #[arg(long)]
    json: bool,
}

pub(crate) fn explore(arguments: &Arguments) -> miette::Result<Exit> {
    let named = read_scenario_with(&arguments.scenario, &arguments.settings)?;
    let seed = arguments.seed.or(named.scenario.seed).unwrap_or(SEED_DEFAULT);
    let out = arguments.out.clone().unwrap_or_else(|| report_folder("runs/explore".as_ref(), &named.source, seed));
    let faults =
        StepFault::ALL.into_iter().filter(|kind| arguments.faults.is_empty() || arguments.faults.contains(kind));
    let (interruption, progress) = (Interruption::listen()?, Progress::new(None, "{wide_bar} {pos} of {len} {msg}"));
    let Arguments { plant, depth, time, all_failures, .. } = *arguments;
    let settings = Settings {
        seed,
        plant,
        depth,
        time,
        all_failures,
        out,
        jobs: arguments.jobs.unwrap_or_else(cores),
        is_interrupted: &|| interruption.has_come(),
        warn: print_stderr,
        progress: &|label, done, total| {
            progress.bar.set_length(total as u64);
            progress.bar.set_position(done as u64);
            progress.show(label.into(), || format!("{done} of {total} {label}"));
        },
    };
    let mut coverage = Coverage::new(faults.collect(), arguments.shard);
    let exit = explore_in_workers(named.scenario, &settings, &mut coverage)?;
    progress.bar.finish_and_clear();
    print(&if arguments.json { format!("{}\n", serde_json::json!(coverage)) } else { coverage.to_string() });
    interruption.obey();
    Ok(exit)
}
