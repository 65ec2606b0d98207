//! Step 1: starts the servers of a scenario and creates its topics.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::TopicInfo;
use model::Endpoint;

use super::Simulation;
use crate::cluster::{self, Plan};
use crate::faults::operator;
use crate::nodes::Nodes;
use crate::old::{self, OldLogs};
use crate::workload::like_java::{establish_groups, is_established};
use crate::workload::tasks::{self, create_topics};

/// How long the cluster may take to form and to create its topics.
pub(super) const STARTUP_MAX: Duration = Duration::from_secs(120);
const START_POLL: Duration = Duration::from_millis(50);

/// A cluster in which every partition has a leader and a full in-sync set.
pub struct ReadyCluster {
    pub(super) nodes: Nodes,
    pub(super) bootstrap: Vec<Endpoint>,
    pub(super) topics: BTreeMap<String, TopicInfo>,
}

/// Starts the servers of `plans`, except those that the operator adds later, and waits until the topics are ready.
pub async fn start_cluster(simulation: &mut Simulation, mut plans: Vec<Plan>) -> Result<ReadyCluster, String> {
    let Simulation { world, scenario, monitor, progress, code, real, .. } = simulation;
    code.check_covers(scenario)?;
    let mut nodes = Nodes::new(world.clone());
    nodes.real.clone_from(real);
    operator::prepare(&mut plans, scenario);
    let late = scenario.late_brokers();
    for plan in &plans {
        let member = nodes.add_server(plan);
        nodes.set_rack(member, scenario.cluster.rack_of(plan.id.0.unsigned_abs()));
        if late.contains(&plan.id.0.unsigned_abs()) {
            nodes.hold(member);
        }
    }
    let old_logs = OldLogs::write(&nodes, scenario).await?;
    nodes.servers().for_each(|member| nodes.start_if_down(member));
    wait_for_real_servers(&nodes).await?;
    let mut bootstrap = cluster::bootstrap(&plans);
    bootstrap.extend(operator::later_addresses(&bootstrap, scenario));

    let (servers, wanted) = (bootstrap.clone(), Arc::new(scenario.clone()));
    let create = move |host| create_topics(host, servers.clone(), wanted.clone());
    let topics = tasks::run(world, tasks::ADMIN, STARTUP_MAX, create)
        .await
        .ok_or_else(|| format!("the cluster did not start and create its topics within {} s", STARTUP_MAX.as_secs()))?;
    topics.iter().for_each(|(name, info)| monitor.name_topic(name, info.id));
    progress.topics.clone_from(&topics);
    old::finish(&nodes, scenario, &bootstrap, old_logs).await?;
    if (0..scenario.consumers.len()).any(|place| is_established(scenario, place)) {
        let (servers, wanted) = (bootstrap.clone(), Arc::new(scenario.clone()));
        let commit = move |host| establish_groups(host, servers.clone(), wanted.clone());
        tasks::run(world, tasks::ADMIN, STARTUP_MAX, commit)
            .await
            .ok_or("the groups could not commit their first offsets: check offsets.topic.replication.factor")?;
    }
    Ok(ReadyCluster { nodes, bootstrap, topics })
}

/// Real processes take seconds to start. No other time limit should have to allow for that.
pub(super) async fn wait_for_real_servers(nodes: &Nodes) -> Result<(), String> {
    let (Some(real), world) = (&nodes.real, &nodes.world) else { return Ok(()) };
    let limit = real.profile.start_time;
    let deadline = world.now() + limit;
    let names = || nodes.servers().filter(|&member| nodes.is_running(member)).map(|member| nodes.node(member).name());
    loop {
        // First, because a node that has just been started still has the responses of its last process.
        world.sleep(START_POLL).await;
        match names().find(|name| !real.has_responded(name)) {
            None => return Ok(()),
            Some(name) if deadline <= world.now() => {
                return Err(format!("{name} did not respond to a request within {} s of its start", limit.as_secs()));
            }
            Some(_) => {}
        }
    }
}
