//! `broker elect`: leaders by order.

use clap::Args;
use client::{Admin, Election, TopicPartition};

use super::cluster_access::{ClusterAccess, find_topic, refused};
use crate::failure::Failure;

/// Elect leaders for the partitions of a topic.
///
/// Elects the preferred leader of each partition. With --unclean, it elects a leader for the partitions that have none, even if no
/// in-sync replica is available.
#[derive(Args)]
pub(crate) struct Elect {
    /// The topic.
    name: String,
    /// Elect a leader only for this partition.
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// For partitions without a leader, elect a replica that was not in sync. Records that it does not have are lost,
    /// even acknowledged ones. Use this only if all in-sync replicas are permanently lost.
    #[arg(long)]
    unclean: bool,
    #[command(flatten)]
    cluster: ClusterAccess,
}

impl Elect {
    pub(crate) fn run(self) -> Result<(), Failure> {
        let Elect { name, partition, unclean, cluster } = self;
        cluster.run(async move |host, config| {
            let admin = Admin::new(host, config);
            let topic = find_topic(&admin, &name).await?;
            let indexes = (0_i32..).take(topic.partitions.len());
            let chosen: Vec<TopicPartition> = match partition {
                Some(partition) => vec![TopicPartition::new(&name, partition)],
                None => indexes.map(|index| TopicPartition::new(&name, index)).collect(),
            };
            let election = if unclean { Election::Unclean } else { Election::Preferred };
            admin.elect_leaders(election, &chosen).await.map_err(refused)?;
            let topic = find_topic(&admin, &name).await?;
            for (index, partition) in topic.partitions.iter().enumerate() {
                let leader =
                    partition.leader.map_or("has no leader".into(), |leader| format!("is led by broker {leader}"));
                super::print(&format!("{name}/{index} {leader}\n"))?;
            }
            Ok(())
        })
    }
}
