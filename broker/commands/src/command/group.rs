//! `broker group`: who reads, how far, and from where a group goes on.

mod alter;
mod share;

use std::collections::BTreeMap;
use std::fmt::Write;

use clap::{Args, Subcommand};
use client::{Admin, ClientConfig, ClientError, Consumer, ConsumerConfig, GroupOffset, Position, TopicPartition};
use host::real::RealHost;
use model::Offset;
use model::sorted::SortedSet;
use protocol::ErrorCode;

use super::cluster_access::{ClusterAccess, find_topic, refused};
use super::consume::{Begin, available_ends};
use crate::failure::Failure;

/// List, describe and delete consumer groups and share groups, and change their offsets and settings.
#[derive(Args)]
pub(crate) struct Group {
    #[command(subcommand)]
    what: What,
}

#[derive(Subcommand)]
enum What {
    /// List every group with its state.
    List {
        #[command(flatten)]
        cluster: ClusterAccess,
    },
    /// Show a group's offset, lag and assigned members for each partition.
    Describe {
        /// The group.
        name: String,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
    Reset(Reset),
    Alter(alter::Alter),
    DeleteOffsets(share::DeleteOffsets),
    /// Delete groups that have no members, with their committed offsets. This cannot be undone.
    Delete {
        /// The groups to delete.
        #[arg(required = true)]
        names: Vec<String>,
        #[command(flatten)]
        cluster: ClusterAccess,
    },
}

/// Change a group's committed offsets, or the start offsets of a share group.
///
/// Only prints the changes, unless --execute is given. The group must have no members: stop its consumers first, and
/// restart them afterwards.
#[derive(Args)]
struct Reset {
    /// The group.
    name: String,
    /// A topic to reset. May be given more than once. Default: every partition for which the group has committed an
    /// offset.
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// The new position: earliest, latest, an offset such as 4200, or a time such as 2026-01-31T12:00:00Z.
    #[arg(long, value_name = "POSITION", required_unless_present = "by")]
    to: Option<Begin>,
    /// Add this number to each committed offset, or to the log start offset if there is none. A negative number moves
    /// back.
    #[arg(long, value_name = "NUMBER", conflicts_with = "to", allow_hyphen_values = true)]
    by: Option<i64>,
    /// Create the group as a share group if it does not exist.
    #[arg(long)]
    share: bool,
    /// Apply the changes.
    #[arg(long)]
    execute: bool,
    #[command(flatten)]
    cluster: ClusterAccess,
}

impl Group {
    pub(crate) fn run(self) -> Result<(), Failure> {
        match self.what {
            What::List { cluster } => cluster.run(list),
            What::Describe { name, cluster } => cluster.run(|host, config| describe(host, config, name)),
            What::Reset(command) => command.run(),
            What::Alter(command) => command.run(),
            What::DeleteOffsets(command) => command.run(),
            What::Delete { names, cluster } => cluster.run(|host, config| delete(host, config, names)),
        }
    }
}

async fn list(host: RealHost, config: ClientConfig) -> Result<(), Failure> {
    let groups = Admin::new(host, config).groups().await.map_err(refused)?;
    let width = groups.iter().map(|group| group.name.len()).max().unwrap_or(0);
    let mut text = String::new();
    for group in &groups {
        let _ = writeln!(text, "{:width$}  {}  {}", group.name, group.state, group.kind);
    }
    super::print(&text)
}

async fn delete(host: RealHost, config: ClientConfig, names: Vec<String>) -> Result<(), Failure> {
    let admin = Admin::new(host, config);
    for name in names {
        admin.delete_group(&name).await.map_err(|error| in_words(error, &name))?;
        super::print(&format!("deleted {name}\n"))?;
    }
    Ok(())
}

async fn describe(host: RealHost, config: ClientConfig, name: String) -> Result<(), Failure> {
    let admin = Admin::new(host.clone(), config.clone());
    let Some(group) = admin.group(&name).await.map_err(refused)? else { return share::describe(&admin, &name).await };
    let offsets = admin.group_offsets(&name).await.map_err(refused)?;
    let mut partitions: SortedSet<TopicPartition> = offsets.keys().cloned().collect();
    partitions.extend(group.members.iter().flat_map(|member| member.partitions.iter().cloned()));
    let partitions: Vec<_> = partitions.into_iter().collect();
    let timeout = config.operation_timeout;
    let ends = available_ends(&host, &ConsumerConfig::new(config), &partitions, timeout).await?;
    let mut rows = vec![["PARTITION", "COMMITTED", "LOG END", "LAG", "MEMBER"].map(str::to_owned)];
    for partition in &partitions {
        let read = offsets.get(partition).map(|read| read.offset);
        let end = ends.get(partition);
        let member = group.members.iter().find(|member| member.partitions.contains(partition));
        rows.push([
            partition.to_string(),
            read.map_or("-".into(), |read| read.to_string()),
            end.map_or("-".into(), Offset::to_string),
            read.zip(end).map_or("-".into(), |(read, end)| (end.0 - read.0).max(0).to_string()),
            member.map_or("-".into(), |member| format!("{} {}", member.member, member.host)),
        ]);
    }
    let assignor = if group.assignor.is_empty() { String::new() } else { format!(", {}", group.assignor) };
    let members = group.members.len();
    super::print(&format!("{name}  {}, {members} member(s){assignor}\n{}", group.state, table(&rows)))?;
    match partitions.len() - ends.len() {
        0 => Ok(()),
        missing => Err(Failure::failed(format!(
            "the log end and lag of {missing} partition(s) are unknown, because no leader reported them within {} s: \
             `broker doctor` says why",
            timeout.as_secs()
        ))),
    }
}

/// Numbers to the right, words to the left.
fn table<const COLUMNS: usize>(rows: &[[String; COLUMNS]]) -> String {
    let widths: Vec<usize> =
        (0..COLUMNS).map(|column| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0)).collect();
    let mut text = String::new();
    for row in rows {
        let cells = row.iter().zip(&widths).enumerate().map(|(column, (cell, width))| {
            if (1..COLUMNS - 1).contains(&column) { format!("{cell:>width$}") } else { format!("{cell:width$}") }
        });
        let line = cells.collect::<Vec<_>>().join("  ");
        let _ = writeln!(text, "  {}", line.trim_end());
    }
    text
}

impl Reset {
    fn run(self) -> Result<(), Failure> {
        let Reset { name, topics, to, by, share, execute, cluster } = self;
        cluster.run(async move |host, config| {
            let admin = Admin::new(host.clone(), config.clone());
            if share {
                share::check_not_consumer_group(&admin, &name).await?;
            }
            let is_share = share || admin.share_group(&name).await.map_err(refused)?.is_some();
            let before =
                if is_share { share::start_offsets(&admin, &name).await } else { admin.group_offsets(&name).await };
            let before = before.map_err(refused)?;
            let mut partitions: Vec<TopicPartition> = Vec::new();
            for topic in &topics {
                let count = find_topic(&admin, topic).await?.partitions.len();
                partitions.extend((0..).take(count).map(|index| TopicPartition::new(topic, index)));
            }
            if topics.is_empty() {
                partitions = before.keys().cloned().collect();
            }
            if partitions.is_empty() {
                return Err(Failure::bad_input(format!(
                    "group \"{name}\" has no committed offsets: specify the topics to reset with --topic"
                )));
            }
            let mut consumer = Consumer::new(host, ConsumerConfig::new(config));
            let mut after = BTreeMap::new();
            for partition in partitions {
                let (start, end) = consumer.range(&partition).await.map_err(refused)?;
                let known = before.get(&partition).map_or(start, |read| read.offset);
                let wanted = match (to, by) {
                    (Some(Begin(Position::Offset(offset))), _) => offset,
                    (Some(Begin(place)), _) => consumer.look_up(&partition, place).await.map_err(refused)?,
                    (None, by) => Offset(known.0.saturating_add(by.unwrap_or(0))),
                };
                // Beyond what there is nobody could go on.
                after.insert(partition, GroupOffset::new(wanted.clamp(start, end)));
            }
            let mut rows = vec![["PARTITION", "FROM", "TO", ""].map(str::to_owned)];
            for (partition, offset) in &after {
                let from = before.get(partition).map_or("-".into(), |read| read.offset.to_string());
                rows.push([partition.to_string(), from, offset.offset.to_string(), String::new()]);
            }
            super::print(&table(&rows))?;
            if !execute {
                return super::print("nothing was changed: add --execute to apply this\n");
            }
            if is_share {
                return share::reset(&admin, &name, after).await;
            }
            admin.set_group_offsets(&name, &after).await.map_err(|error| in_words(error, &name))?;
            super::print(&format!("changed the committed offsets of {name}\n"))
        })
    }
}

fn in_words(error: ClientError, name: &str) -> Failure {
    match error {
        ClientError::Refused { code: ErrorCode::UnknownMemberId | ErrorCode::NonEmptyGroup, .. } => {
            Failure::failed(format!("group \"{name}\" has members: stop its consumers first"))
        }
        ClientError::Refused { code: ErrorCode::GroupIdNotFound, .. } => {
            Failure::failed(format!("group \"{name}\" does not exist"))
        }
        error => refused(error),
    }
}
