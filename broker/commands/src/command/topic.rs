//! `broker topic`: make topics, list them, look at one, change one.

use std::collections::BTreeMap;
use std::fmt::Write;

use clap::{Args, Subcommand};
use client::{Admin, ClientConfig, NewTopic, PartitionInfo, Resource, SettingInfo, TopicPartition};
use host::real::RealHost;
use model::{BrokerId, Offset};
use server::keys::{TopicSetting, dynamic_kind};

use super::cluster_access::{ClusterAccess, find_topic, refused};
use crate::failure::Failure;

/// Create, list, describe, change and delete topics.
#[derive(Args)]
pub(crate) struct Topic {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    Create(Create),
    /// List every topic with its partitions and replicas.
    List {
        #[command(flatten)]
        cluster: ClusterAccess,
    },
    Alter(Alter),
    DeleteRecords(DeleteRecords),
    /// Delete topics and all their records. This cannot be undone.
    Delete {
        /// The topics to delete.
        #[arg(required = true)]
        names: Vec<String>,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
    /// Show each partition's leader, replicas and in-sync replicas, and the topic's settings.
    Describe {
        /// The topic.
        name: String,
        /// Show all settings, including defaults.
        #[arg(long)]
        all: bool,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
}

/// Create a topic.
///
/// A record goes to one partition, chosen by its key, and order is kept within a partition. Each partition is read by
/// one member of a consumer group, so the number of partitions limits how many members can share the work. Each replica
/// of a partition is on a different broker; acknowledged records survive as long as one in-sync replica does.
#[derive(Args)]
struct Create {
    /// The name of the topic.
    name: String,
    /// The number of partitions. Default: the cluster's num.partitions.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(i32).range(1..))]
    partitions: Option<i32>,
    /// The number of replicas of each partition. Default: the cluster's default.replication.factor.
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(i16).range(1..))]
    replicas: Option<i16>,
    /// A setting of the topic, such as min.insync.replicas=2. May be given more than once.
    #[arg(long = "config", value_name = "KEY=VALUE", value_parser = setting)]
    settings: Vec<(String, String)>,
    #[command(flatten)]
    cluster: ClusterAccess,
}

/// Change a topic's settings, add partitions to it, or change the cluster's defaults for all topics.
///
/// Changed settings take effect at once on every replica.
#[derive(Args)]
struct Alter {
    /// The topic to change. Omit it with --cluster-wide.
    #[arg(required_unless_present = "cluster_wide")]
    name: Option<String>,
    /// Change the defaults for all topics that do not override them. Use the broker config names: log.retention.ms
    /// instead of retention.ms.
    #[arg(long, conflicts_with = "name")]
    cluster_wide: bool,
    /// A setting and its new value, such as min.insync.replicas=2. May be given more than once.
    #[arg(
        long = "config",
        value_name = "KEY=VALUE",
        value_parser = setting,
        required_unless_present_any = ["unset", "partitions"]
    )]
    settings: Vec<(String, String)>,
    /// A setting to remove, so that its default applies again. May be given more than once.
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    /// The new number of partitions, which must be larger than the current one. Keys may map to other partitions
    /// afterwards.
    #[arg(
        long,
        value_name = "COUNT",
        value_parser = clap::value_parser!(i32).range(1..),
        conflicts_with = "cluster_wide"
    )]
    partitions: Option<i32>,
    #[command(flatten)]
    cluster: ClusterAccess,
}

/// Delete the oldest records of a partition. This cannot be undone.
///
/// Raises the log start offset, and returns once every in-sync replica has done so. The other records keep their
/// offsets.
#[derive(Args)]
struct DeleteRecords {
    /// The topic.
    name: String,
    /// The partition.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(i32).range(0..))]
    partition: i32,
    /// Delete the records below this offset. Default: all committed records.
    #[arg(long, value_name = "OFFSET", value_parser = clap::value_parser!(i64).range(0..))]
    before: Option<i64>,
    #[command(flatten)]
    cluster: ClusterAccess,
}

impl Alter {
    fn run(self) -> Result<(), Failure> {
        let name = self.name.clone();
        let of = self.name.as_deref().map_or("the cluster".into(), |name| format!("\"{name}\""));
        let resource = self.name.map_or(Resource::Cluster, Resource::Topic);
        let set = self.settings.into_iter().map(|(name, value)| (name, Some(value)));
        let mut settings: BTreeMap<String, Option<String>> = set.collect();
        for name in self.unset {
            // A broker deletes any name without an error, which would hide a typo.
            let is_known = match resource {
                Resource::Topic(_) => TopicSetting::of_topic(&name).is_some(),
                _ => dynamic_kind(&name).is_some(),
            };
            if !is_known {
                return Err(Failure::failed(format!("unknown config \"{name}\": see docs/configuration.md")));
            }
            if settings.insert(name.clone(), None).is_some_and(|value| value.is_some()) {
                return Err(Failure::bad_input(format!("{name} is in both --config and --unset: choose one")));
            }
        }
        self.cluster.run(async move |host, config| {
            let admin = Admin::new(host, config);
            if !settings.is_empty() {
                admin.alter_settings(&resource, &settings).await.map_err(refused)?;
                super::print(&format!("changed {} of {of}\n", settings.into_keys().collect::<Vec<_>>().join(", ")))?;
            }
            if let (Some(count), Some(name)) = (self.partitions, name) {
                admin.add_partitions(&name, count).await.map_err(refused)?;
                super::print(&format!("{of} now has {count} partitions\n"))?;
            }
            Ok(())
        })
    }
}

impl Topic {
    pub(crate) fn run(self) -> Result<(), Failure> {
        match self.what {
            What::Create(command) => command.run(),
            What::DeleteRecords(command) => command.run(),
            What::List { cluster } => cluster.run(list),
            What::Alter(command) => command.run(),
            What::Delete { names, cluster } => cluster.run(|host, config| delete(host, config, names)),
            What::Describe { name, all, cluster } => cluster.run(|host, config| describe(host, config, name, all)),
        }
    }
}

impl Create {
    fn run(self) -> Result<(), Failure> {
        let topic = NewTopic {
            name: self.name,
            partitions: self.partitions.unwrap_or(-1),
            replication_factor: self.replicas.unwrap_or(-1),
            settings: self.settings.into_iter().collect::<BTreeMap<_, _>>(),
        };
        self.cluster.run(async move |host, config| {
            Admin::new(host, config).create_topic(&topic).await.map_err(refused)?;
            super::print(&format!("created {}\n", topic.name))
        })
    }
}

impl DeleteRecords {
    fn run(self) -> Result<(), Failure> {
        let DeleteRecords { name, partition, before, cluster } = self;
        cluster.run(async move |host, config| {
            let place = TopicPartition::new(&name, partition);
            let deleted = Admin::new(host, config).delete_records(&place, before.map(Offset)).await;
            super::print(&format!("{name}/{partition} now starts at offset {}\n", deleted.map_err(refused)?))
        })
    }
}

async fn delete(host: RealHost, config: ClientConfig, names: Vec<String>) -> Result<(), Failure> {
    let admin = Admin::new(host, config);
    for name in names {
        admin.delete_topic(&name).await.map_err(refused)?;
        super::print(&format!("deleted {name}\n"))?;
    }
    Ok(())
}

pub(super) fn setting(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.into(), value.into()))
}

async fn list(host: RealHost, config: ClientConfig) -> Result<(), Failure> {
    let topics = Admin::new(host, config).topics().await.map_err(refused)?;
    let width = topics.keys().map(|name| name.len()).max().unwrap_or(0);
    let mut text = String::new();
    for (name, topic) in &topics {
        let replicas = topic.partitions.iter().map(|partition| partition.replicas.len()).max().unwrap_or(0);
        let _ = writeln!(text, "{name:width$}  partitions {}, replicas {replicas}", topic.partitions.len());
    }
    super::print(&text)
}

async fn describe(host: RealHost, config: ClientConfig, name: String, all: bool) -> Result<(), Failure> {
    let admin = Admin::new(host, config);
    let topic = find_topic(&admin, &name).await?;
    let mut text = format!("{name}  id {:032x}\n", topic.id.0);
    for (index, PartitionInfo { leader, leader_epoch, replicas, in_sync }) in topic.partitions.iter().enumerate() {
        let leader = leader.map_or("none".into(), |leader| leader.to_string());
        let _ = writeln!(
            text,
            "  partition {index}  leader {leader}  epoch {leader_epoch}  replicas {}  in sync {}",
            joined(replicas),
            joined(in_sync)
        );
    }
    let settings = admin.settings(&Resource::Topic(name)).await.map_err(refused)?;
    for SettingInfo { name, value, is_set, is_own } in settings.into_iter().filter(|setting| all || setting.is_set) {
        let whose = match (is_own, is_set) {
            (true, _) => "",
            (false, true) => "  (from the broker configuration)",
            (false, false) => "  (default)",
        };
        let _ = writeln!(text, "  {name} = {}{whose}", value.unwrap_or_default());
    }
    super::print(&text)
}

fn joined(brokers: &[BrokerId]) -> String {
    brokers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}
