//! `broker elect`: leaders by order.

use std::time::Duration;

use clap::Args;
use client::{Admin, Election, TopicPartition};
use host::Host;

use super::cluster_access::{ClusterAccess, find_topic, refused};
use crate::failure::Failure;

/// The broker that is asked for the result may not have heard of the election yet.
const METADATA_DELAY_MAX: Duration = Duration::from_secs(3);

/// Elect leaders for the partitions of a topic.
///
/// Elects the preferred leader of each partition. With --unclean, it elects a leader for the partitions that have none,
/// even if no in-sync replica is available.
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
            let admin = Admin::new(host.clone(), config);
            let topic = find_topic(&admin, &name).await?;
            let indexes = (0_i32..).take(topic.partitions.len());
            let chosen: Vec<TopicPartition> = match partition {
                Some(partition) => vec![TopicPartition::new(&name, partition)],
                None => indexes.map(|index| TopicPartition::new(&name, index)).collect(),
            };
            let election = if unclean { Election::Unclean } else { Election::Preferred };
            // If one election is refused, the others still happen.
            let (before, result) = (topic, admin.elect_leaders(election, &chosen).await.map_err(refused));
            let deadline = host.now() + METADATA_DELAY_MAX;
            let topic = loop {
                let topic = find_topic(&admin, &name).await?;
                let mut states = chosen.iter().filter_map(|one| topic.partitions.get(one.partition as usize));
                let is_current = states.all(|state| {
                    if unclean { state.leader.is_some() } else { state.leader.as_ref() == state.replicas.first() }
                });
                if is_current || deadline <= host.now() {
                    break topic;
                }
                host.sleep(METADATA_DELAY_MAX / 100).await;
            };
            for (index, partition) in topic.partitions.iter().enumerate() {
                let leader =
                    partition.leader.map_or("has no leader".into(), |leader| format!("is led by broker {leader}"));
                super::print(&format!("{name}/{index} {leader}\n"))?;
                if unclean
                    && before.partitions.get(index).is_some_and(|was| was.leader.is_none())
                    && partition.leader.is_some()
                {
                    eprintln!(
                        "warning: {name}/{index} was offline, and has lost any records that its new leader lacks"
                    );
                }
            }
            result
        })
    }
}
