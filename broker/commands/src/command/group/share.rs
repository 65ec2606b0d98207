//! `broker group` for share groups.

use std::collections::BTreeMap;

use clap::Args;
use client::{Admin, ClientError, GroupOffset, TopicPartition};
use host::real::RealHost;
use model::sorted::SortedSet;

use super::{in_words, table};
use crate::command::cluster_access::{ClusterAccess, find_topic, refused};
use crate::command::print;
use crate::failure::Failure;

type Offsets = BTreeMap<TopicPartition, GroupOffset>;

/// Delete the offsets of a share group that has no members. It then starts as share.auto.offset.reset says.
#[derive(Args)]
pub(super) struct DeleteOffsets {
    /// The share group.
    name: String,
    /// The topic whose offsets to delete.
    #[arg(long, value_name = "TOPIC")]
    topic: String,
    #[command(flatten)]
    cluster: ClusterAccess,
}

impl DeleteOffsets {
    pub(super) fn run(self) -> Result<(), Failure> {
        let DeleteOffsets { name, topic, cluster } = self;
        cluster.run(async move |host, config| {
            let admin = Admin::new(host, config);
            find_topic(&admin, &topic).await?;
            check_not_consumer_group(&admin, &name).await?;
            admin.delete_share_group_offsets(&name, &topic).await.map_err(|error| in_words(error, &name))?;
            print(&format!("deleted the offsets of {name} in {topic}\n"))
        })
    }
}

pub(super) async fn describe(admin: &Admin<RealHost>, name: &str) -> Result<(), Failure> {
    let group = admin.share_group(name).await.map_err(refused)?;
    let group = group.ok_or_else(|| Failure::failed(format!("group \"{name}\" does not exist")))?;
    let offsets = admin.share_group_offsets(name).await.map_err(refused)?;
    let assigned = group.members.iter().flat_map(|member| &member.partitions);
    let mut rows = vec![["PARTITION", "START", "LAG", "MEMBERS"].map(str::to_owned)];
    for partition in offsets.keys().chain(assigned).collect::<SortedSet<_>>() {
        let (offset, shown) =
            (offsets.get(partition), |number: Option<i64>| number.map_or("-".into(), |n| n.to_string()));
        let members = group.members.iter().filter(|member| member.partitions.contains(partition)).count();
        rows.push([
            partition.to_string(),
            shown(offset.map(|one| one.start.0)),
            shown(offset.and_then(|one| one.lag)),
            members.to_string(),
        ]);
    }
    print(&format!("{name}  {}, {} member(s), share group\n{}", group.state, group.members.len(), table(&rows)))
}

pub(super) async fn check_not_consumer_group(admin: &Admin<RealHost>, name: &str) -> Result<(), Failure> {
    match admin.group(name).await.map_err(refused)? {
        Some(_) => Err(Failure::failed(format!("\"{name}\" is a consumer group, not a share group"))),
        None => Ok(()),
    }
}

pub(super) async fn start_offsets(admin: &Admin<RealHost>, name: &str) -> Result<Offsets, ClientError> {
    let offsets = admin.share_group_offsets(name).await?;
    Ok(offsets.into_iter().map(|(partition, offset)| (partition, GroupOffset::new(offset.start))).collect())
}

pub(super) async fn reset(admin: &Admin<RealHost>, name: &str, offsets: Offsets) -> Result<(), Failure> {
    let offsets = offsets.into_iter().map(|(partition, start)| (partition, start.offset)).collect();
    admin.set_share_group_offsets(name, &offsets).await.map_err(|error| in_words(error, name))?;
    print(&format!("changed the start offsets of {name}\n"))
}
