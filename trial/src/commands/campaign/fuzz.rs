//! `trial fuzz`: its flags and its output. [`campaigns::fuzz`] does the work.

use std::path::{Path, PathBuf};
use std::time::Duration;

use campaigns::fuzz::{Event, Findings, Fuzz, Location, RealRuns, Settings, merge, parse_profile, table};
use campaigns::points;
use campaigns::shard::Shard;
use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::{Args, Subcommand};
use miette::miette;
use model::Bug;
use scenarios::{Generator, Spec};
use trial::real::{self, Broker};
use trial::{Finished, Options};

use super::interrupt;
use super::progress::Progress;
use crate::commands::{Exit, cores, parse_bug, parse_span, print, print_stderr, write_report};

#[derive(Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    /// The number of seeds [default: 100]
    #[arg(long, value_name = "N", conflicts_with = "time", value_parser = clap::value_parser!(u64).range(1..))]
    seeds: Option<u64>,
    /// Run for this long instead, such as 10min
    #[arg(long = "for", value_name = "SPAN", value_parser = parse_span)]
    time: Option<Duration>,
    /// The first seed, or `new` for seeds that no earlier campaign has used
    #[arg(long, value_name = "S", default_value_t = 1, value_parser = super::parse_first_seed)]
    from: u64,
    /// Run only every Nth seed, starting with the Ith, to spread the work over several machines
    #[arg(long, value_name = "I/N", default_value = "1/1")]
    shard: Shard,
    /// The index of this shard, counted from 0, for schedulers that number their jobs that way. Needs --shards
    #[arg(long, value_name = "I", requires = "shards", conflicts_with = "shard")]
    shard_index: Option<u64>,
    /// The number of shards, with --shard-index
    #[arg(long, value_name = "N", requires = "shard_index", value_parser = clap::value_parser!(u64).range(1..))]
    shards: Option<u64>,
    /// The number of processes [default: one per CPU; with --on, one cluster at a time]
    #[arg(long, value_name = "J", value_parser = clap::value_parser!(u64).range(1..=1024))]
    jobs: Option<u64>,
    /// The fault profile: standard, long (a minute of faults), calm, nodes, network, disk, steady (two days), users
    /// (risky settings) or incidents (racks, and Kafka's defaults and client properties)
    #[arg(long, value_name = "P", default_value = "standard", value_parser = parse_profile)]
    profile: Generator,
    /// The folder for failures and progress, or a URL such as s3://bucket/fuzz. An interrupted campaign resumes when it
    /// is started with the same arguments
    #[arg(long, value_name = "DIR|URL", default_value = "runs/fuzz", value_parser = location_parser())]
    out: Location,
    /// Coverage points that other runs reached, from `trial run --points`. They are not listed as missing
    #[arg(long, value_name = "FILE")]
    points: Option<PathBuf>,
    /// Plant a bug in every broker (see docs/bugs.md)
    #[arg(long, value_name = "BUG", value_parser = parse_bug, conflicts_with = "on")]
    plant: Option<Bug>,
    /// Stop at the first run that is not as expected, or that reaches the point given with --reaching
    #[arg(long)]
    until_first: bool,
    /// Do not shrink failing scenarios
    #[arg(long, conflicts_with = "shrink_for")]
    no_shrink: bool,
    /// The time limit for shrinking one failing scenario [default: 2min]
    #[arg(long, value_name = "SPAN", value_parser = parse_span, conflicts_with = "on")]
    shrink_for: Option<Duration>,
    /// List the seeds that reach this coverage point
    #[arg(long, value_name = "POINT", value_parser = parse_point, conflicts_with = "on")]
    reaching: Option<String>,
    /// No effect; accepted for earlier scripts
    #[arg(long, conflicts_with = "on")]
    guided: bool,
    /// No effect; accepted for earlier scripts
    #[arg(long, value_name = "DIR", requires = "guided")]
    corpus: Option<PathBuf>,
    /// Print one JSON object and nothing else
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    real: crate::commands::real::Arguments,
}

#[derive(Subcommand)]
enum Command {
    /// Merge the results of several machines or several campaigns
    Merge(MergeArguments),
    /// Compare the requests, coverage points and keys of random scenarios with those of the scenario files
    Table(TableArguments),
}

#[derive(Args)]
struct MergeArguments {
    /// The --out folders of all shards, or of several runs of the same seeds. A URL includes the shards below it
    #[arg(value_name = "FOLDER|URL", required = true, value_parser = location_parser())]
    places: Vec<Location>,
    /// Write the merged results and the folders of all failures to this folder
    #[arg(long, value_name = "DIR|URL", value_parser = location_parser())]
    out: Option<Location>,
    /// Coverage points that other runs reached, from `trial run --points`. They are not listed as missing
    #[arg(long, value_name = "FILE")]
    points: Option<PathBuf>,
    /// Print one JSON object and nothing else
    #[arg(long)]
    json: bool,
}

#[derive(Args)]
struct TableArguments {
    /// The --out folders of `trial fuzz`
    #[arg(value_name = "FOLDER|URL", required = true, value_parser = location_parser())]
    places: Vec<Location>,
    /// Coverage points that the scenario files reached, from `trial run --points`
    #[arg(long, value_name = "FILE")]
    points: Option<PathBuf>,
    /// List only what no random run reached or used
    #[arg(long)]
    missing: bool,
}

impl Arguments {
    fn shard(&self) -> miette::Result<Shard> {
        let (Some(index), Some(of)) = (self.shard_index, self.shards) else { return Ok(self.shard) };
        if of <= index {
            let help = format!("write --shard-index 0 to {} with --shards {of}", of - 1);
            return Err(miette!(
                help = help,
                "shard index {index} is out of range: the {of} shards are counted from 0"
            ));
        }
        Ok(Shard { number: index + 1, of })
    }
}

fn parse_point(text: &str) -> Result<String, String> {
    let all = points::all();
    if all.iter().any(|point| point == text) {
        return Ok(text.to_owned());
    }
    let near = scenarios::nearest(text, all.iter().map(String::as_str));
    let help = near.map_or("a run of `trial fuzz` lists them".into(), |meant| format!("did you mean \"{meant}\"?"));
    Err(format!("unknown coverage point: {help}"))
}

fn location_parser() -> impl TypedValueParser<Value = Location> {
    PathBufValueParser::new().try_map(Location::parse)
}

pub(crate) fn fuzz(arguments: &Arguments) -> miette::Result<Exit> {
    match &arguments.command {
        Some(Command::Merge(MergeArguments { places, out, points, json })) => {
            merge(places, out.as_ref(), points.as_deref(), printer(*json))
        }
        Some(Command::Table(TableArguments { places, points, missing })) => {
            print(&table(places, points.as_deref(), |is_generated| !missing || !is_generated)?);
            Ok(Exit::AsExpected)
        }
        None => run(arguments),
    }
}

fn run(arguments: &Arguments) -> miette::Result<Exit> {
    let Arguments { from, seeds, time, profile, ref out, plant, until_first, no_shrink, shrink_for, .. } = *arguments;
    let points = arguments.points.as_deref();
    let (shard, reaching) = (arguments.shard()?, arguments.reaching.as_ref());
    let broker = arguments.real.broker()?;
    let run_real =
        broker.as_ref().map(|broker| move |scenario: &_, seed, file: &_| run_on(broker, scenario, seed, file));
    let real =
        broker.as_ref().zip(run_real.as_ref()).map(|(broker, run)| RealRuns { flags: broker.profile().flags, run });
    let jobs = arguments.jobs.unwrap_or_else(|| if broker.is_some() { 1 } else { cores() });
    let fuzz = Fuzz::open(Settings {
        from,
        seeds,
        time,
        shard,
        profile,
        out,
        points,
        plant,
        until_first,
        no_shrink,
        shrink_for,
        reaching,
        real,
    })?;
    let progress = match fuzz.seeds_left() {
        Some(left) => Progress::new(Some(left), "{wide_bar} {pos} of {len} seeds, {msg}"),
        None => Progress::new(None, "{spinner} {pos} seeds, {msg}"),
    };
    let bar = &progress.bar;
    let report = |event: Event| match event {
        Event::Ran(findings) => {
            bar.inc(1);
            let rate = bar.position() as f64 / bar.elapsed().as_secs_f64().max(0.001);
            let text = format!("{rate:.1}/s, {}", findings.totals());
            progress.show(text.clone(), || format!("{} seeds, {text}", bar.position()));
        }
        Event::Found(_) if arguments.json => {}
        Event::Found(text) => bar.suspend(|| print(text)),
        Event::UploadFailed(error) => print_stderr(&format!("{error}: {}", error.root_cause())),
    };
    let end = |is_interrupted| {
        bar.finish_and_clear();
        fuzz.end(is_interrupted, printer(arguments.json))
    };
    let interrupted = || {
        real::interrupt();
        end(true).unwrap_or_else(|error| print_stderr(&format!("{error:?}")));
    };
    interrupt::work(jobs, || fuzz.work(&report), interrupted)?;
    end(false)?;
    fuzz.finish()
}

fn run_on(broker: &Broker, scenario: &Spec, seed: u64, file: &Path) -> miette::Result<Finished> {
    let options = Options { source: file.display().to_string(), ..Options::default() };
    let (finished, logs) = real::run(broker, scenario, seed, &options)?;
    if let Some(folder) = file.parent().filter(|_| !finished.is_as_expected()) {
        write_report(folder, &finished)?;
        logs.write(folder)?;
    }
    Ok(finished)
}

fn printer(as_json: bool) -> impl Fn(&Findings, Duration) {
    move |findings, wall| print(&if as_json { format!("{}\n", findings.json(wall)) } else { findings.summary(wall) })
}
