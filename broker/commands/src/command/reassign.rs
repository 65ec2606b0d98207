//! `broker reassign`: partitions move to other brokers or disks while they are written to.

mod log_dir;
mod replication_factor;

use std::time::Duration;

use clap::{Args, Subcommand};
use client::{Admin, ClientConfig, Move, Sizes, Target, TopicInfo, TopicPartition};
use host::Host;
use host::real::RealHost;
use model::BrokerId;
use model::sorted::SortedSet;
use model::text::counted;

use super::cluster_access::{ClusterAccess, find_topic, refused};
use crate::failure::Failure;

/// How often those who watch a move look.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);

/// Move partitions to other brokers or log directories, and list or cancel moves.
///
/// The new brokers copy the partition while the old ones keep it. Once the new replicas are in sync, the old ones are
/// deleted. Clients can read and write throughout, and no record is lost if a broker fails during the move.
#[derive(Args)]
pub(crate) struct Reassign {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    Start(Start),
    LogDir(log_dir::MoveToLogDir),
    /// List the partitions that are being moved, and their progress.
    List {
        /// Print the progress until all moves are complete.
        #[arg(long)]
        wait: bool,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
    /// Cancel the moves of a topic and remove its throttle. Its partitions stay where they are.
    Cancel {
        /// The topic.
        name: String,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
    /// Remove the throttle of a topic. Moves that are not complete continue at full speed.
    Unthrottle {
        /// The topic.
        name: String,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
}

/// Move a topic, or one of its partitions, to other brokers, or change its replication factor.
///
///     broker reassign start orders --to 4,5,6
///     broker reassign start orders --replicas 3 --wait
#[derive(Args)]
#[command(verbatim_doc_comment)]
struct Start {
    /// The topic.
    name: String,
    /// The ids of the new brokers, separated by commas. With --partition: one for each replica, the preferred leader
    /// first. For a whole topic: the brokers over which to spread its partitions, each with as many replicas as before.
    /// With --replicas: the brokers to choose from.
    #[arg(long, value_name = "IDS", value_delimiter = ',', required_unless_present = "replicas")]
    to: Vec<i32>,
    /// The new replication factor. Existing replicas stay where possible. New ones go to the live brokers with the
    /// fewest replicas of the topic, in other racks if there are any.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u16).range(1..))]
    replicas: Option<u16>,
    /// Print the new replicas of each partition, and change nothing.
    #[arg(long)]
    dry_run: bool,
    /// Move only this partition.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// Limit what each broker sends and fetches for the new replicas, in bytes per second. The limit must be higher
    /// than the rate at which producers write to them, or the move never completes. It stays until `unthrottle` or
    /// `cancel` removes it; --wait removes it at the end of the move.
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u64).range(1..))]
    throttle: Option<u64>,
    /// Wait until the move is complete, and print its progress.
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    cluster: ClusterAccess,
}

impl Reassign {
    pub(crate) fn run(self) -> Result<(), Failure> {
        match self.what {
            What::Start(start) => {
                let cluster = start.cluster.clone();
                cluster.run(async move |host, config| start.run(host, config).await)
            }
            What::LogDir(command) => command.run(),
            What::List { wait, cluster } => cluster.run(async move |host: RealHost, config| {
                let admin = Admin::new(host.clone(), config);
                if !wait {
                    return list(&admin).await;
                }
                log_dir::wait(&host, &admin, |_| true).await?;
                watch(&host, &admin, None).await
            }),
            What::Cancel { name, cluster } => cluster.run(async move |host, config| cancel(host, config, &name).await),
            What::Unthrottle { name, cluster } => {
                cluster.run(async move |host, config| unthrottle(&Admin::new(host, config), &name).await)
            }
        }
    }
}

impl Start {
    async fn run(self, host: RealHost, config: ClientConfig) -> Result<(), Failure> {
        let Start { name, to, replicas, dry_run, partition, throttle, wait, cluster: _ } = self;
        let to: Vec<BrokerId> = to.into_iter().map(BrokerId).collect();
        let admin = Admin::new(host.clone(), config);
        let topic = find_topic(&admin, &name).await?;
        if dry_run || replicas.is_some() {
            check(&admin, &topic, partition, &to).await?;
        }
        let targets = match (replicas, partition) {
            (Some(count), _) => {
                let change = replication_factor::Change { name: &name, count: count.into(), partition, to: &to };
                change.targets(&admin, &topic).await?
            }
            (None, Some(partition)) => vec![(TopicPartition::new(&name, partition), Some(to))],
            (None, None) => spread(&name, &topic, &to)?,
        };
        if dry_run {
            return super::print(&planned(&topic, &targets));
        }
        if targets.is_empty() {
            super::print(&format!("{name} needs no change\n"))?;
            return if wait { watch(&host, &admin, Some(&name)).await } else { Ok(()) };
        }
        if let Some(bytes_per_second) = throttle {
            admin.throttle(&targets, bytes_per_second).await.map_err(refused)?;
        }
        admin.reassign(&targets).await.map_err(refused)?;
        super::print(&format!("moving {} of {name}\n", counted(targets.len(), "partition")))?;
        match (wait, throttle) {
            (false, None) => Ok(()),
            (false, Some(_)) => {
                super::print(&format!("remove the throttle after the move: broker reassign unthrottle {name}\n"))
            }
            (true, None) => watch(&host, &admin, Some(&name)).await,
            (true, Some(_)) => {
                watch(&host, &admin, Some(&name)).await?;
                unthrottle(&admin, &name).await
            }
        }
    }
}

/// Refuses what the controller would, so that a dry run does too.
async fn check(
    admin: &Admin<RealHost>,
    topic: &TopicInfo,
    partition: Option<i32>,
    to: &[BrokerId],
) -> Result<(), Failure> {
    let count = topic.partitions.len();
    if let Some(partition) = partition.filter(|partition| count <= *partition as usize) {
        let why = format!("the topic has {count} partition(s): there is no partition {partition}");
        return Err(Failure::bad_input(why));
    }
    let registered = admin.registered_brokers().await.map_err(refused)?;
    let mut seen = SortedSet::new();
    for id in to {
        if !seen.insert(id) {
            return Err(Failure::bad_input(format!("--to lists broker {id} twice")));
        }
        if !registered.contains_key(id) {
            let known: Vec<BrokerId> = registered.into_keys().collect();
            return Err(Failure::bad_input(format!("there is no broker {id}: the cluster has {}", joined(&known))));
        }
    }
    Ok(())
}

fn planned(topic: &TopicInfo, targets: &[Target]) -> String {
    let line = |(partition, to): &Target| {
        let from = topic.partitions.get(partition.partition as usize).map_or(&[][..], |known| &known.replicas);
        format!("{partition}  replicas {} -> {}\n", joined(from), joined(to.as_deref().unwrap_or_default()))
    };
    let lines: String = targets.iter().map(line).collect();
    format!("{lines}dry run: {} partition(s) would be reassigned\n", targets.len())
}

fn joined(ids: &[BrokerId]) -> String {
    match ids {
        [] => "-".to_owned(),
        ids => ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(","),
    }
}

async fn unthrottle(admin: &Admin<RealHost>, name: &str) -> Result<(), Failure> {
    find_topic(admin, name).await?;
    admin.lift_throttle(&[name.into()].into()).await.map_err(refused)?;
    log_dir::unthrottle(admin, name).await?;
    super::print(&format!("{name} is no longer throttled\n"))
}

/// Each partition with as many replicas as it has, the first one of each on another broker.
fn spread(name: &str, topic: &TopicInfo, over: &[BrokerId]) -> Result<Vec<Target>, Failure> {
    let mut targets = Vec::new();
    for (index, partition) in (0_i32..).zip(&topic.partitions) {
        let wanted = partition.replicas.len();
        if over.len() < wanted {
            return Err(Failure::bad_input(format!(
                "{name}/{index} has {wanted} replicas, but --to lists only {} broker(s): list at least {wanted}, or \
                 change the replication factor with --replicas",
                over.len()
            )));
        }
        let from = index as usize % over.len();
        let chosen = over.iter().cycle().skip(from).take(wanted).copied().collect();
        targets.push((TopicPartition::new(name, index), Some(chosen)));
    }
    if topic.partitions.iter().all(|partition| partition.replicas.len() < over.len()) {
        eprintln!("note: each partition keeps its number of replicas; --replicas changes it");
    }
    Ok(targets)
}

async fn list(admin: &Admin<RealHost>) -> Result<(), Failure> {
    let moves = admin.reassignments().await.map_err(refused)?;
    let between_directories = log_dir::moves(admin).await?;
    if moves.is_empty() && between_directories.is_empty() {
        return super::print("no partition is being moved\n");
    }
    between_directories.iter().try_for_each(|moving| super::print(&format!("{moving}\n")))?;
    let sizes = admin.sizes(&moves).await.map_err(refused)?;
    moves.iter().try_for_each(|moving| super::print(&describe_move(moving, &sizes)))
}

fn describe_move(moving: &Move, sizes: &Sizes) -> String {
    let Move { partition, replicas, adding, removing } = moving;
    let copied = moving.percent(sizes).map_or(String::new(), |percent| format!("  {percent} % copied"));
    format!(
        "{partition}  replicas {}  adding {}  removing {}{copied}\n",
        joined(replicas),
        joined(adding),
        joined(removing)
    )
}

/// Says how many are left, and how far they are, whenever that changes, until none is.
async fn watch(host: &RealHost, admin: &Admin<RealHost>, topic: Option<&str>) -> Result<(), Failure> {
    let mut printed = None;
    loop {
        let mut moves = admin.reassignments().await.map_err(refused)?;
        moves.retain(|moving| topic.is_none_or(|topic| *moving.partition.topic == *topic));
        if moves.is_empty() {
            return super::print("all moves are complete\n");
        }
        let sizes = admin.sizes(&moves).await.map_err(refused)?;
        let known: Vec<u64> = moves.iter().filter_map(|moving| moving.percent(&sizes)).collect();
        let copied = match known.len() {
            0 => String::new(),
            count => format!(", {} % copied", known.iter().sum::<u64>() / count as u64),
        };
        let now = format!("{} partition(s) still moving{copied}\n", moves.len());
        if printed.as_ref() != Some(&now) {
            super::print(&now)?;
            printed = Some(now);
        }
        host.sleep(LOOK_INTERVAL).await;
    }
}

async fn cancel(host: RealHost, config: ClientConfig, name: &str) -> Result<(), Failure> {
    let admin = Admin::new(host, config);
    find_topic(&admin, name).await?;
    let moves = admin.reassignments().await.map_err(refused)?;
    let own = moves.into_iter().filter(|moving| *moving.partition.topic == *name);
    let cancelled: Vec<_> = own.map(|moving| (moving.partition, None)).collect();
    let count = cancelled.len() + log_dir::cancel(&admin, name).await?;
    if count == 0 {
        return Err(Failure::failed(format!("no partition of {name} is being moved")));
    }
    if !cancelled.is_empty() {
        admin.reassign(&cancelled).await.map_err(refused)?;
        admin.lift_throttle(&[name.into()].into()).await.map_err(refused)?;
    }
    super::print(&format!("cancelled the moves of {count} partition(s) of {name}\n"))
}
