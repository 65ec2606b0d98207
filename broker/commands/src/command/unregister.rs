//! `broker unregister`: a broker leaves the cluster for good.

use clap::Args;
use client::Admin;
use model::BrokerId;

use super::cluster_access::{ClusterAccess, refused};
use crate::failure::Failure;

/// Remove a broker from the cluster permanently.
///
/// Its replicas stay assigned to it, so move them to other brokers first (`broker reassign start`). A broker that is
/// still running registers again.
#[derive(Args)]
pub(crate) struct Unregister {
    /// The broker's node.id.
    broker: i32,
    #[command(flatten)]
    cluster: ClusterAccess,
}

impl Unregister {
    pub(crate) fn run(self) -> Result<(), Failure> {
        let Unregister { broker, cluster } = self;
        cluster.run(async move |host, config| {
            let admin = Admin::new(host, config);
            let topics = admin.topics().await.map_err(refused)?;
            let holds = |partition: &client::PartitionInfo| partition.replicas.contains(&BrokerId(broker));
            let held = topics.values().flat_map(|topic| &topic.partitions).filter(|partition| holds(partition)).count();
            admin.unregister_broker(BrokerId(broker)).await.map_err(refused)?;
            super::print(&format!("broker {broker} is no longer part of the cluster\n"))?;
            if 0 < held {
                super::print(&format!(
                    "{held} partition(s) still have a replica assigned to it: move them with `broker reassign start`\n"
                ))?;
            }
            Ok(())
        })
    }
}
