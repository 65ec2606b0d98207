//! Step 1: starts the servers of a scenario and creates its topics.

use std::collections::BTreeMap;
use std::time::Duration;

use client::TopicInfo;
use model::Endpoint;

use super::Simulation;
use crate::cluster::{self, Plan};
use crate::faults::operator;
use crate::nodes::Nodes;
use crate::old::{self, OldLogs};
use crate::workload::tasks::{self, create_topics};

/// How long the cluster may take to form and to create its topics.
pub(super) const STARTUP_MAX: Duration = Duration::from_secs(120);

/// A cluster in which every partition has a leader and a full in-sync set.
pub struct ReadyCluster {
    pub(super) nodes: Nodes,
    pub(super) bootstrap: Vec<Endpoint>,
    pub(super) topics: BTreeMap<String, TopicInfo>,
}

/// Starts the servers of `plans`, except those that the operator adds later, and waits until the topics are ready.
pub async fn start_cluster(simulation: &mut Simulation, mut plans: Vec<Plan>) -> Result<ReadyCluster, String> {
    let Simulation { world, scenario, monitor, progress, code, .. } = simulation;
    code.check_covers(scenario)?;
    let mut nodes = Nodes::new(world.clone());
    operator::prepare(&mut plans, scenario);
    let late = scenario.late_brokers();
    for plan in &plans {
        let member = nodes.add_server(plan);
        if late.contains(&plan.id.0.unsigned_abs()) {
            nodes.hold(member);
        }
    }
    let old_logs = OldLogs::write(&nodes, scenario).await?;
    nodes.servers().for_each(|member| nodes.start_if_down(member));
    let mut bootstrap = cluster::bootstrap(&plans);
    bootstrap.extend(operator::later_addresses(&bootstrap, scenario));

    let (servers, wanted) = (bootstrap.clone(), scenario.topics.clone());
    let create = move |host| create_topics(host, servers.clone(), wanted.clone());
    let topics = tasks::run(world, tasks::ADMIN, STARTUP_MAX, create)
        .await
        .ok_or_else(|| format!("the cluster did not start and create its topics within {} s", STARTUP_MAX.as_secs()))?;
    topics.iter().for_each(|(name, info)| monitor.name_topic(name, info.id));
    progress.topics.clone_from(&topics);
    old::finish(&nodes, scenario, &bootstrap, old_logs).await?;
    Ok(ReadyCluster { nodes, bootstrap, topics })
}
