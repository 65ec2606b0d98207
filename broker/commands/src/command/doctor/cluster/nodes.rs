//! Checks of single nodes: their addresses, their sessions, their disks, their releases.

use client::NodeInfo;
use model::{BrokerId, Endpoint};

use super::Facts;
use crate::command::doctor::finding::{Finding, low_space};

pub(super) fn check(facts: &Facts, view: &NodeInfo) -> Vec<Finding> {
    let mut findings = addresses(facts, view);
    for (id, broker) in view.brokers.iter().filter(|(_, broker)| broker.is_fenced) {
        let at = &broker.endpoint;
        findings.push(if facts.nodes().contains_key(id) {
            let problem = format!("broker {id} is running at {at} but is fenced: it serves none of its partitions");
            Finding::warning(
                "fenced-broker",
                problem,
                "check its log or its /ready endpoint to see what it is waiting for",
            )
        } else {
            let problem = format!("broker {id} is fenced and does not respond at {at}: its replicas are offline");
            let fix = "start it. If it is permanently lost, move its partitions with `broker reassign start`, then run";
            Finding::warning("fenced-broker", problem, fix).run([facts.command(&format!("unregister {id}"))])
        });
    }
    for (id, node) in facts.nodes() {
        for directory in &node.directories {
            let place = format!("log directory {} of node {id}", directory.path);
            if !directory.is_online {
                let problem = format!("{place} is offline or stalled, and so are the replicas in it");
                let fix = "if the node's log says that the disk does not respond, wait or unfreeze it. Otherwise \
                           repair or mount the disk, or remove it from log.dirs; then restart the node";
                findings.push(Finding::critical("offline-log-directory", problem, fix));
            }
            findings.extend(directory.space.and_then(|space| low_space(&place, space)));
        }
    }
    findings.extend(metadata_version(facts, view));
    findings
}

fn addresses(facts: &Facts, view: &NodeInfo) -> Vec<Finding> {
    // Why `at` does not lead to node `id`.
    let fault = |id: BrokerId, at: &Endpoint| match facts.responses.get(at)? {
        Err(error) => Some(format!("node {id} at {at}: {error}")),
        Ok(node) if node.cluster != view.cluster => {
            Some(format!("node {id} at {at}: the address belongs to cluster {}", node.cluster))
        }
        Ok(node) => node
            .id
            .filter(|other| *other != id)
            .map(|other| format!("node {id} at {at}: the address belongs to node {other}")),
    };
    let live = view.brokers.iter().filter(|(_, broker)| !broker.is_fenced);
    let brokers = Finding::critical(
        "unreachable-broker",
        "brokers are unreachable at their advertised addresses, so clients on this machine cannot use their partitions",
        "start the broker if it has just stopped; otherwise check its advertised.listeners, DNS and firewalls",
    );
    // A voter that is also a broker is judged by its advertised address: its voter address may be on another network.
    let controllers = view.voters.iter().filter(|(id, _)| !view.brokers.contains_key(id));
    let voters = Finding::warning(
        "unreachable-controller",
        "voters are unreachable from this machine, so their disks and versions were not checked",
        "start the node, or run `broker doctor` on a machine that can reach the controllers",
    );
    let is_advertised = |at: &Endpoint| {
        view.brokers.values().map(|broker| &broker.endpoint).chain(view.voters.values()).any(|known| known == at)
    };
    let stray =
        facts.bootstrap.iter().filter(|at| !is_advertised(at)).filter_map(|at| match facts.responses.get(at)? {
            Err(error) => Some(format!("{at}: {error}")),
            Ok(node) if node.cluster != view.cluster => {
                Some(format!("{at}: the address belongs to cluster {}", node.cluster))
            }
            Ok(_) => None,
        });
    let bootstrap = Finding::warning(
        "bad-bootstrap-address",
        "some bootstrap addresses are unreachable or belong to another cluster",
        "start those nodes, or remove the addresses from the clients' bootstrap.servers",
    );
    let isolated = facts.nodes().into_iter().filter(|(_, node)| facts.quorum.is_some() && node.controller.is_none());
    let cut_off = Finding::warning(
        "isolated-node",
        "nodes have lost contact with the active controller, so they serve stale metadata",
        "check their controller.quorum.voters and their network",
    );
    let no_broker = (facts.quorum.is_some()
        && super::shows_brokers(view)
        && view.brokers.values().all(|broker| broker.is_fenced))
    .then(|| {
        Finding::critical("no-broker", "the cluster has no live broker: clients cannot use it", "start the brokers")
    });
    let found = [
        no_broker,
        brokers.about(live.filter_map(|(&id, broker)| fault(id, &broker.endpoint))),
        voters.about(controllers.filter_map(|(&id, at)| fault(id, at))),
        bootstrap.about(stray),
        cut_off.about(isolated.map(|(id, _)| format!("node {id}"))),
    ];
    found.into_iter().flatten().collect()
}

/// Only if every node responds: one that does not may run an older release.
fn metadata_version(facts: &Facts, view: &NodeInfo) -> Option<Finding> {
    let nodes = facts.nodes();
    let supported =
        view.brokers.keys().chain(view.voters.keys()).map(|id| nodes.get(id).map(|node| node.versions.newest));
    let newest = supported.min().flatten()?;
    let finalized = nodes.values().filter_map(|node| node.finalized).max().filter(|finalized| *finalized < newest)?;
    let problem =
        format!("metadata.version is {finalized}, but every node supports {newest}: the newer features are disabled");
    let fix = "once you no longer need to roll back to the previous release, run";
    Some(Finding::warning("old-metadata-version", problem, fix).run([facts.command("features upgrade")]))
}
