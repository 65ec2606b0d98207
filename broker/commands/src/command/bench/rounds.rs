//! A load several times: on one cluster, or on two in turns, beside an earlier run if there is one.

use std::path::PathBuf;

use clap::Args;
use client::{Admin, ClientConfig, TopicInfo};
use figures::{Measurements, ROUNDS_MAX, System};
use host::Host;
use host::real::RealHost;
use model::Endpoint;

use super::counted::Counted;
use crate::command::cluster_access::{ClusterAccess, find_served_topic};
use crate::command::print;
use crate::failure::Failure;

/// Rounds of a comparison, unless told otherwise: the fewest with which one outlier does not hide a difference.
const ROUNDS: usize = 5;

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

    /// What a round does, in a sentence.
    fn method(&self) -> String;

    /// Whether latencies say something.
    fn is_steady(&self) -> bool;

    async fn round(&self, host: &RealHost, config: &ClientConfig, topic: &TopicInfo) -> Result<Counted, Failure>;
}

impl Rounds {
    /// Measures, prints, and writes the report that is asked for.
    pub(super) fn run(self, load: impl Load, as_json: bool, cluster: ClusterAccess) -> Result<(), Failure> {
        // Before anything is measured in vain.
        let earlier = self.against.as_deref().map(Measurements::read).transpose()?;
        cluster.run(async move |host: RealHost, config: ClientConfig| {
            let is_compared = !self.other.is_empty() || earlier.is_some() || self.report.is_some();
            let rounds = self.rounds.unwrap_or(if is_compared { ROUNDS } else { 1 });
            if rounds == 1 && !is_compared {
                let topic = find_served_topic(&Admin::new(host.clone(), config.clone()), load.topic()).await?;
                return load.round(&host, &config, &topic).await?.print(as_json);
            }
            let systems = self.measure(&load, rounds, &host, config).await?;
            let mut measurements = Measurements { title: load.title(), systems };
            if let Some(earlier) = earlier {
                measurements = measurements.beside(earlier);
            }
            print(&if as_json { measurements.to_json() + "\n" } else { figures::text(&measurements) })?;
            if let Some(folder) = &self.report {
                eprintln!("report: {}", measurements.write(folder)?.display());
            }
            Ok(())
        })
    }

    async fn measure(
        &self,
        load: &impl Load,
        rounds: usize,
        host: &RealHost,
        config: ClientConfig,
    ) -> Result<Vec<System>, Failure> {
        let mut clusters = vec![Cluster::find(load, self.name.clone(), host, config.clone()).await?];
        if !self.other.is_empty() {
            let config = ClientConfig { bootstrap: self.other.clone(), ..config };
            clusters.push(Cluster::find(load, self.other_name.clone(), host, config).await?);
        }
        for round in 1..=rounds {
            for Cluster { config, topic, system } in &mut clusters {
                let counted = load.round(host, config, topic).await?;
                eprintln!("round {round} of {rounds}, {}: {}", system.name, counted.line());
                let figures = counted.figures(load.is_steady());
                if system.figures.is_empty() {
                    system.figures = figures;
                } else {
                    // Each round has the same figures in the same order.
                    let all = system.figures.iter_mut().zip(figures);
                    all.for_each(|(all, next)| all.rounds.extend(next.rounds));
                }
            }
        }
        Ok(clusters.into_iter().map(|cluster| cluster.system).collect())
    }
}

struct Cluster {
    config: ClientConfig,
    topic: TopicInfo,
    system: System,
}

impl Cluster {
    async fn find(
        load: &impl Load,
        name: Option<String>,
        host: &RealHost,
        config: ClientConfig,
    ) -> Result<Cluster, Failure> {
        let topic = find_served_topic(&Admin::new(host.clone(), config.clone()), load.topic()).await?;
        let addresses: Vec<String> = config.bootstrap.iter().map(ToString::to_string).collect();
        let replicas = topic.partitions.first().map_or(0, |partition| partition.replicas.len());
        let count = |count: usize, name: &str| format!("{count} {name}{}", if count == 1 { "" } else { "s" });
        let system = System {
            name: name.unwrap_or_else(|| addresses.join(", ")),
            date: figures::date(u64::try_from(host.wall_clock().0).unwrap_or(0) / 1_000),
            machine: format!("{} (the client's)", figures::machine()),
            versions: [("broker bench".to_owned(), env!("CARGO_PKG_VERSION").to_owned())].into(),
            command: command(),
            method: vec![
                load.method(),
                format!(
                    "The topic has {}, with {} each.",
                    count(topic.partitions.len(), "partition"),
                    count(replicas, "replica")
                ),
            ],
            figures: Vec::new(),
        };
        Ok(Cluster { config, topic, system })
    }
}

/// This command, as a shell takes it.
fn command() -> String {
    let words = std::env::args_os().skip(1).map(|word| crate::command::cluster::for_a_shell(&word.to_string_lossy()));
    std::iter::once("broker".to_owned()).chain(words).collect::<Vec<_>>().join(" ")
}
