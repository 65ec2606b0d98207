//! `broker reassign log-dir`: moves between the log directories of one broker.

use std::collections::BTreeMap;
use std::fmt;

use clap::Args;
use client::{Admin, ClientError, LogDir, TopicPartition};
use host::Host;
use host::real::RealHost;
use model::{BrokerId, Endpoint};
use protocol::ErrorCode;

use super::{LOOK_INTERVAL, joined};
use crate::command::cluster_access::{ClusterAccess, find_topic, refused};
use crate::command::print;
use crate::failure::Failure;

/// Move a broker's replicas of a topic to another of its log directories.
///
/// The broker copies each log while it keeps serving it. A move continues after a restart.
///
///     broker reassign log-dir orders --broker 1 --to /disks/2/data --wait
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct MoveToLogDir {
    /// The topic.
    name: String,
    /// The id of the broker.
    #[arg(long, value_name = "ID")]
    broker: i32,
    /// One of that broker's log.dirs.
    #[arg(long, value_name = "DIRECTORY")]
    to: String,
    /// Move only this partition.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// Limit what each broker copies, in bytes per second. The limit must be higher than the rate at which producers
    /// write to these replicas. It stays until `unthrottle` or `cancel` removes it; --wait removes it at the end of the
    /// move.
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u64).range(1..))]
    throttle: Option<u64>,
    /// Wait until the move is complete, and print its progress.
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    cluster: ClusterAccess,
}

/// A move in progress.
pub(super) struct Move {
    broker: BrokerId,
    partition: TopicPartition,
    from: String,
    to: String,
    percent: u64,
}

impl fmt::Display for Move {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Move { broker, partition, from, to, percent } = self;
        write!(f, "{partition}  broker {broker}  {from} -> {to}  {percent} % copied")
    }
}

impl MoveToLogDir {
    pub(super) fn run(self) -> Result<(), Failure> {
        self.cluster
            .clone()
            .run(async move |host: RealHost, config| self.start(&host, &Admin::new(host.clone(), config)).await)
    }

    async fn start(&self, host: &RealHost, admin: &Admin<RealHost>) -> Result<(), Failure> {
        let (name, broker) = (&self.name, BrokerId(self.broker));
        let brokers = live_brokers(admin).await?;
        let Some(endpoint) = brokers.get(&broker) else {
            let live: Vec<BrokerId> = brokers.into_keys().collect();
            return Err(Failure::bad_input(format!(
                "broker {broker} is not live: the live brokers are {}",
                joined(&live)
            )));
        };
        let partitions = self.replicas(admin).await?;
        let to = self.destination(&admin.log_dirs(endpoint).await.map_err(refused)?)?;
        if self.throttle.is_some() {
            admin.throttle_log_dirs(self.throttle).await.map_err(refused)?;
        }
        request(admin, endpoint, &partitions, &to).await?;
        print(&format!("moving {} partition(s) of {name} to {to} on broker {broker}\n", partitions.len()))?;
        if !self.wait {
            let reminder = format!("remove the throttle after the move: broker reassign unthrottle {name}\n");
            return self.throttle.map_or(Ok(()), |_| print(&reminder));
        }
        wait(host, admin, |moving| moving.broker == broker && partitions.contains(&moving.partition)).await?;
        if self.throttle.is_some() {
            unthrottle(admin, name).await?;
        }
        let directories = admin.log_dirs(endpoint).await.map_err(|error| {
            Failure::failed(format!("broker {broker} does not respond ({error}); its moves continue when it starts"))
        })?;
        let is_there = |partition| {
            directories.iter().any(|one| one.path == to && one.logs.get(partition).is_some_and(|log| !log.is_future))
        };
        match partitions.iter().find(|partition| !is_there(partition)) {
            Some(partition) => {
                Err(Failure::failed(format!("{partition} was not moved; the log of broker {broker} says why")))
            }
            None => print("all moves are complete\n"),
        }
    }

    async fn replicas(&self, admin: &Admin<RealHost>) -> Result<Vec<TopicPartition>, Failure> {
        let (name, broker) = (&self.name, BrokerId(self.broker));
        let topic = find_topic(admin, name).await?;
        let own = (0..).zip(&topic.partitions).filter(|(index, partition)| {
            partition.replicas.contains(&broker) && self.partition.is_none_or(|only| only == *index)
        });
        let own: Vec<_> = own.map(|(index, _)| TopicPartition::new(name, index)).collect();
        if own.is_empty() {
            let what = self.partition.map_or(name.clone(), |index| format!("{name}/{index}"));
            let why = format!("broker {broker} has no replica of {what}: see `broker topic describe {name}`");
            return Err(Failure::bad_input(why));
        }
        Ok(own)
    }

    fn destination(&self, directories: &[LogDir]) -> Result<String, Failure> {
        let (broker, to) = (self.broker, &self.to);
        match directories.iter().find(|one| one.path.trim_end_matches('/') == to.trim_end_matches('/')) {
            Some(found) if found.is_online => Ok(found.path.clone()),
            Some(_) => {
                let remedy = "repair its disk, and restart the broker if the directory stays offline";
                Err(Failure::failed(format!("{to} is offline or stalled on broker {broker}: {remedy}")))
            }
            None => {
                let known = directories.iter().map(|one| one.path.as_str()).collect::<Vec<_>>().join(", ");
                Err(Failure::bad_input(format!("{to} is not a log directory of broker {broker}, which has {known}")))
            }
        }
    }
}

async fn live_brokers(admin: &Admin<RealHost>) -> Result<BTreeMap<BrokerId, Endpoint>, Failure> {
    Ok(admin.describe_cluster().await.map_err(refused)?.brokers)
}

async fn request(
    admin: &Admin<RealHost>,
    endpoint: &Endpoint,
    partitions: &[TopicPartition],
    to: &str,
) -> Result<(), Failure> {
    match admin.move_to_log_dir(endpoint, partitions, to).await.map_err(refused)?.into_iter().next() {
        Some((partition, ClientError::Refused { code: ErrorCode::KafkaStorageError, .. })) => {
            Err(Failure::failed(format!(
                "{partition} cannot be moved: its log is damaged, or a disk is full or offline; run `broker doctor`"
            )))
        }
        Some((_, error)) => Err(refused(error)),
        None => Ok(()),
    }
}

/// The moves on all brokers. Warns of the brokers and directories that do not report theirs.
pub(super) async fn moves(admin: &Admin<RealHost>) -> Result<Vec<Move>, Failure> {
    let (moves, warnings) = find_moves(admin).await?;
    eprint!("{warnings}");
    Ok(moves)
}

async fn find_moves(admin: &Admin<RealHost>) -> Result<(Vec<Move>, String), Failure> {
    let (mut moves, mut warnings) = (Vec::new(), String::new());
    for (broker, endpoint) in live_brokers(admin).await? {
        let directories = admin.log_dirs(&endpoint).await.unwrap_or_else(|error| {
            warnings +=
                &format!("warning: moves between the log directories of broker {broker} are unknown: {error}\n");
            Vec::new()
        });
        for to in &directories {
            if !to.is_online {
                let path = &to.path;
                warnings +=
                    &format!("warning: {path} on broker {broker} is offline or stalled; its moves are unknown\n");
            }
            for (partition, copy) in to.logs.iter().filter(|(_, log)| log.is_future) {
                let mut logs = directories.iter().filter_map(|from| Some((from, from.logs.get(partition)?)));
                let Some((from, log)) = logs.find(|(_, log)| !log.is_future) else { continue };
                let percent = copy.bytes.saturating_mul(100).checked_div(log.bytes).unwrap_or(100).min(100);
                let (partition, from, to) = (partition.clone(), from.path.clone(), to.path.clone());
                moves.push(Move { broker, partition, from, to, percent });
            }
        }
    }
    Ok((moves, warnings))
}

/// Prints the progress of the chosen moves whenever it changes, until none is left.
pub(super) async fn wait(
    host: &RealHost,
    admin: &Admin<RealHost>,
    is_chosen: impl Fn(&Move) -> bool,
) -> Result<(), Failure> {
    let mut printed = String::new();
    loop {
        let (moves, warnings) = find_moves(admin).await?;
        let percents: Vec<u64> = moves.into_iter().filter(&is_chosen).map(|one| one.percent).collect();
        let Some(mean) = percents.iter().sum::<u64>().checked_div(percents.len() as u64) else {
            eprint!("{warnings}");
            return Ok(());
        };
        let now = format!("{} replica(s) still moving to another log directory, {mean} % copied\n", percents.len());
        if printed != now {
            print(&now)?;
            printed = now;
        }
        host.sleep(LOOK_INTERVAL).await;
    }
}

/// Returns how many moves of the topic were cancelled.
pub(super) async fn cancel(admin: &Admin<RealHost>, topic: &str) -> Result<usize, Failure> {
    let (brokers, mut own) = (live_brokers(admin).await?, moves(admin).await?);
    own.retain(|moving| *moving.partition.topic == *topic);
    for moving in &own {
        if let Some(endpoint) = brokers.get(&moving.broker) {
            request(admin, endpoint, std::slice::from_ref(&moving.partition), &moving.from).await?;
        }
    }
    if !own.is_empty() {
        unthrottle(admin, topic).await?;
    }
    Ok(own.len())
}

/// Removes the limit, unless another topic is being moved.
pub(super) async fn unthrottle(admin: &Admin<RealHost>, topic: &str) -> Result<(), Failure> {
    if moves(admin).await?.iter().all(|moving| *moving.partition.topic == *topic) {
        admin.throttle_log_dirs(None).await.map_err(refused)?;
    }
    Ok(())
}
