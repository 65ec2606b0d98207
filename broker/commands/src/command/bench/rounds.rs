//! A load several times: on one cluster, or on two in turns, beside an earlier run if there is one.

use std::path::PathBuf;

use clap::Args;
use client::{Admin, ClientConfig, TopicInfo};
use figures::{ACHIEVED_PERCENT_MIN, FiguresError, Measurements, ROUNDS_MAX, Report, System};
use host::Host;
use host::real::RealHost;
use model::Endpoint;
use model::text::counted;

use super::counted::Counted;
use super::summary::{Step, summarize};
use crate::command::cluster_access::{ClusterAccess, find_served_topic};
use crate::command::print;
use crate::failure::Failure;

/// Rounds of a comparison, unless told otherwise: the fewest with which one outlier does not hide a difference.
const ROUNDS: usize = 5;

/// A run that takes at least this many seconds says so at its start.
const LONG_SECONDS: f64 = 15.0;

#[derive(Args)]
pub(super) struct Rounds {
    /// Measure this many times, and print the medians. Default: 1, or 5 with --other, --against or --report.
    #[arg(long, value_name = "NUMBER", value_parser = parse_rounds)]
    rounds: Option<usize>,
    /// Also measure another cluster, in alternating rounds. It needs a topic with the same name.
    #[arg(long, value_name = "ADDRESSES", value_delimiter = ',')]
    other: Vec<Endpoint>,
    /// Compare with an earlier run: the bench.json of its report.
    #[arg(long, value_name = "FILE")]
    against: Option<PathBuf>,
    /// Write a report to this directory: bench.html, bench.md, and bench.json for use with --against.
    #[arg(long, value_name = "DIRECTORY")]
    report: Option<PathBuf>,
    /// The name of this cluster in the report. Default: its addresses.
    #[arg(long, value_name = "TEXT")]
    name: Option<String>,
    /// The name of the --other cluster in the report.
    #[arg(long, value_name = "TEXT", requires = "other")]
    other_name: Option<String>,
}

fn parse_rounds(text: &str) -> Result<usize, String> {
    let rounds = text.parse().ok().filter(|rounds| (1..=ROUNDS_MAX).contains(rounds));
    rounds.ok_or_else(|| format!("expected a number from 1 to {ROUNDS_MAX}"))
}

/// What is done to a topic and measured.
pub(super) trait Load {
    fn topic(&self) -> &str;

    /// What the report is about, in a line.
    fn title(&self) -> String;

    /// What a round does, in sentences. Two runs are comparable if these are equal.
    fn method(&self) -> Vec<String>;

    /// A further sentence of the method, which is known only after the rounds.
    fn observed(&self, rounds: &[&Counted]) -> Option<String>;

    /// What its records wait for.
    fn acks(&self) -> client::Acks {
        client::Acks::All
    }

    /// The offered loads, in records per second. None stands for full speed.
    fn rates(&self) -> Vec<Option<u32>> {
        vec![None]
    }

    /// How long a round takes, if that does not depend on the cluster.
    fn seconds(&self, _rate: Option<u32>) -> Option<f64> {
        None
    }

    async fn round(
        &self,
        rate: Option<u32>,
        host: &RealHost,
        config: &ClientConfig,
        topic: &TopicInfo,
    ) -> Result<Counted, Failure>;
}

impl Rounds {
    /// Measures, prints, and writes the report that is asked for.
    pub(super) fn run(self, load: impl Load, as_json: bool, cluster: ClusterAccess) -> Result<(), Failure> {
        // Before anything is measured in vain.
        let earlier = self.against.as_deref().map(Report::read).transpose()?;
        #[allow(clippy::disallowed_methods, reason = "a report is for the user, outside every simulated world")]
        if let Some(path) = &self.report {
            std::fs::create_dir_all(path).map_err(|error| FiguresError::Unwritten { path: path.clone(), error })?;
        }
        cluster.run(async move |host: RealHost, config: ClientConfig| {
            let is_compared = !self.other.is_empty() || earlier.is_some() || self.report.is_some();
            let rounds = self.rounds.unwrap_or(if is_compared { ROUNDS } else { 1 });
            let mut clusters = vec![Cluster::find(&load, self.name, &host, config.clone()).await?];
            if !self.other.is_empty() {
                let config = ClientConfig { bootstrap: self.other, ..config };
                let other = Cluster::find(&load, self.other_name, &host, config).await;
                let mut other = other.map_err(|failure| in_cluster("of --other", &failure))?;
                other.system.date.clone_from(&clusters[0].system.date);
                clusters.push(other);
            }
            announce_length(&load, rounds * clusters.len());
            if let ([rate], 1, false) = (&load.rates()[..], rounds, is_compared) {
                return clusters[0].round(&load, *rate, &host).await?.print(as_json);
            }
            let systems = clusters.iter().map(|cluster| cluster.system.clone()).collect();
            let report = Report::from(Measurements { title: load.title(), systems });
            let mut report = earlier.into_iter().fold(report, Report::beside);
            measure(&load, rounds, &host, &mut clusters).await?;
            for (index, cluster) in clusters.iter().enumerate() {
                let (figures, curves) = summarize(index, &cluster.steps);
                report.measurements.systems[index].figures = figures;
                report.curves.extend(curves);
                let rounds: Vec<&Counted> = cluster.steps.iter().flat_map(|step| &step.rounds).collect();
                report.measurements.systems[index].method.extend(load.observed(&rounds));
            }
            report.workload_warnings().iter().for_each(|warning| eprintln!("warning: {warning}"));
            print(&if as_json { report.to_json() + "\n" } else { figures::text(&report.measurements) })?;
            if let Some(folder) = &self.report {
                eprintln!("report: {}", report.write(folder)?.display());
            }
            Ok(())
        })
    }
}

/// A report tells runs apart by their dates, and two may start in one minute.
fn date_with_seconds(seconds: u64) -> String {
    format!("{}:{:02}", figures::date(seconds), seconds % 60)
}

fn in_cluster(name: &str, failure: &Failure) -> Failure {
    Failure { message: format!("{}\nin the cluster {name}", failure.message), code: failure.code }
}

fn announce_length(load: &impl Load, rounds: usize) {
    let seconds = load.rates().into_iter().filter_map(|rate| load.seconds(rate)).sum::<f64>() * rounds as f64;
    if LONG_SECONDS <= seconds {
        let length = if seconds < 300.0 { format!("{seconds:.0} s") } else { format!("{:.0} minutes", seconds / 60.0) };
        eprintln!("this takes about {length}; --seconds sets the length of a round");
    }
}

async fn measure(load: &impl Load, rounds: usize, host: &RealHost, clusters: &mut [Cluster]) -> Result<(), Failure> {
    for round in 1..=rounds {
        for (step, rate) in load.rates().into_iter().enumerate() {
            for cluster in &mut *clusters {
                let counted = cluster.round(load, rate, host).await;
                let counted = counted.map_err(|failure| in_cluster(&cluster.system.name, &failure))?;
                let offered =
                    rate.filter(|_| 1 < cluster.steps.len()).map_or(String::new(), |rate| format!(" at {rate}/s"));
                eprintln!("round {round} of {rounds}, {}{offered}: {}", cluster.system.name, counted.line());
                cluster.steps[step].rounds.push(counted);
            }
        }
    }
    Ok(())
}

struct Cluster {
    steps: Vec<Step>,
    config: ClientConfig,
    topic: TopicInfo,
    system: System,
}

impl Cluster {
    async fn round(&self, load: &impl Load, rate: Option<u32>, host: &RealHost) -> Result<Counted, Failure> {
        let counted = load.round(rate, host, &self.config, &self.topic).await?;
        if let Some(rate) = rate
            && counted.achieved_percent(rate).is_some_and(|percent| percent < ACHIEVED_PERCENT_MIN)
        {
            let achieved = counted.records_per_second();
            eprintln!("warning: only {achieved:.0} of {rate} records/s; the latencies may include a growing backlog");
        }
        Ok(counted)
    }

    async fn find(
        load: &impl Load,
        name: Option<String>,
        host: &RealHost,
        config: ClientConfig,
    ) -> Result<Cluster, Failure> {
        let admin = Admin::new(host.clone(), config.clone());
        let topic = find_served_topic(&admin, load.topic()).await?;
        let durability = super::durability::describe(&admin, &topic, load.topic(), load.acks()).await;
        let addresses: Vec<String> = config.bootstrap.iter().map(ToString::to_string).collect();
        let replicas = topic.partitions.first().map_or(0, |partition| partition.replicas.len());
        let system = System {
            name: name.unwrap_or_else(|| addresses.join(", ")),
            date: date_with_seconds(u64::try_from(host.wall_clock().0).unwrap_or(0) / 1_000),
            machine: format!("{} (the client's)", figures::machine()),
            versions: [("broker bench".to_owned(), env!("CARGO_PKG_VERSION").to_owned())].into(),
            command: command(),
            method: [
                load.method(),
                vec![
                    format!(
                        "The topic has {}, with {} each.",
                        counted(topic.partitions.len(), "partition"),
                        counted(replicas, "replica")
                    ),
                    durability,
                ],
                Vec::from_iter(super::durability::missing_replicas(&topic)),
            ]
            .concat(),
            figures: Vec::new(),
        };
        let steps = load.rates().into_iter().map(|rate| Step { rate, rounds: Vec::new() }).collect();
        Ok(Cluster { steps, config, topic, system })
    }
}

/// This command, as a shell takes it.
fn command() -> String {
    let words = std::env::args_os().skip(1).map(|word| crate::command::cluster::for_a_shell(&word.to_string_lossy()));
    std::iter::once("broker".to_owned()).chain(words).collect::<Vec<_>>().join(" ")
}
