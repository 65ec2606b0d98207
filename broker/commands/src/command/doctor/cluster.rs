//! The checks of a running cluster, and the facts that they are made on.

mod gather;
mod nodes;
mod partitions;
mod quorum;
#[cfg(test)]
mod tests;

use client::{Move, NodeInfo, PartitionInfo, QuorumInfo, TopicPartition};
use model::sorted::SortedMap;
use model::{BrokerId, Endpoint, Offset, ProducerId};

pub(super) use self::gather::gather;
use super::finding::{Finding, Report, joined};

#[derive(Default)]
pub(super) struct Facts {
    bootstrap: Vec<Endpoint>,
    /// The response of each bootstrap, advertised and voter address, or why there is none.
    responses: SortedMap<Endpoint, Result<NodeInfo, String>>,
    /// The response whose brokers and voters count; none if no node responds.
    view: Option<NodeInfo>,
    /// None if no active controller responds.
    quorum: Option<QuorumInfo>,
    /// The user may not describe the cluster, so a missing fact proves nothing.
    is_denied: bool,
    topics: SortedMap<String, Topic>,
    moves: Vec<Progress>,
    /// The replication rates that are set for the whole cluster.
    throttled_rates: Vec<String>,
    /// Where each hanging transaction begins, and whose it is.
    hanging: Vec<(TopicPartition, Offset, ProducerId)>,
    /// What brokers report about tiered storage.
    remote_problems: Vec<String>,
    unexplained_objects: Vec<String>,
    near_limits: Vec<String>,
    damaged_logs: Vec<String>,
    /// The entries in `set-aside` that are not dismissed.
    notices: Vec<String>,
    /// What could not be checked, and why.
    unchecked: Vec<String>,
}

struct Topic {
    partitions: Vec<PartitionInfo>,
    in_sync_min: usize,
    is_throttled: bool,
}

/// A reassignment that was watched for a few seconds.
struct Progress {
    moving: Move,
    /// It has fewer bytes left to copy than before, or began meanwhile.
    advances: bool,
}

impl Facts {
    /// The nodes of this cluster that responded, by id.
    fn nodes(&self) -> SortedMap<BrokerId, &NodeInfo> {
        let is_ours = |node: &&NodeInfo| self.view.as_ref().is_some_and(|view| view.cluster == node.cluster);
        let mut nodes: Vec<_> = self.responses.values().flatten().filter(is_ours).collect();
        // The last one counts, and a node shows less at its controller listener.
        nodes.sort_by_key(|node| node.directories.len());
        nodes.into_iter().filter_map(|node| Some((node.id?, node))).collect()
    }

    fn live_brokers(&self) -> Vec<BrokerId> {
        let brokers = self.view.iter().flat_map(|view| &view.brokers);
        brokers.filter(|(_, broker)| !broker.is_fenced).map(|(&id, _)| id).collect()
    }

    /// A command line for this cluster.
    fn command(&self, words: &str) -> String {
        format!("broker {words} --bootstrap {}", joined(&self.bootstrap))
    }
}

/// A controller listener shows neither brokers nor directories.
fn shows_brokers(view: &NodeInfo) -> bool {
    !view.brokers.is_empty() || !view.directories.is_empty()
}

pub(super) fn check(facts: &Facts) -> Report {
    let Some(view) = &facts.view else {
        let fix = "start the nodes, or correct --bootstrap, and for a secured cluster --command-config. To check a \
             stopped node, use --config FILE or --data DIRECTORY";
        let finding = Finding::critical("unreachable-cluster", "no node responds", fix);
        let errors = facts.responses.iter().filter_map(|(at, node)| Some(format!("{at}: {}", node.as_ref().err()?)));
        return Report::new(joined(&facts.bootstrap), finding.about(errors).into_iter().collect());
    };
    if facts.is_denied {
        let problem = "this user may not describe the cluster, so nothing was checked";
        let fix = "give --command-config the settings of a super user";
        return Report::new(joined(&facts.bootstrap), vec![Finding::critical("unreachable-cluster", problem, fix)]);
    }
    let mut findings = quorum::check(facts, view);
    findings.extend(nodes::check(facts, view));
    findings.extend(partitions::check(facts));
    let damaged = Finding::critical(
        "damaged-replica",
        "logs are damaged and not restored yet: consumers may wait at the damaged offsets",
        "start all their other replicas, with an empty disk if one is lost, and free space if the broker's log asks \
         for it. If there are none, or that does not help, stop the broker and run `broker log repair`",
    );
    findings.extend(damaged.about(facts.damaged_logs.iter().cloned()));
    let notices = Finding::warning(
        "set-aside",
        "brokers have repaired logs, lost records, or set logs aside",
        "read each line. `broker set-aside replay` writes records that were set aside to a topic. Then run \
         `broker set-aside dismiss` on that broker's machine",
    );
    findings.extend(notices.about(facts.notices.iter().cloned()));
    let remote = Finding::critical(
        "tiered-storage",
        "tiered storage is failing: older records may be unreadable, \
         and disks fill up with segments that are not uploaded",
        "do what each line says. If the store has failed, bring it back, \
         or correct the keys remote.log.storage.* of that broker",
    );
    findings.extend(remote.about(facts.remote_problems.iter().cloned()));
    let unexplained = Finding::warning(
        "unexplained-objects",
        "the object store has records that a restore has undone, or that a clone of this cluster has uploaded",
        "brokers neither serve nor expire them. `broker set-aside replay STORE/DIRECTORY --to TOPIC` with the options \
         shown writes their records to a topic. Delete those objects, and no others, once nothing needs them",
    );
    findings.extend(unexplained.about(facts.unexplained_objects.iter().cloned()));
    let limits = Finding::warning(
        "memory-limit",
        "brokers are close to a memory limit, at which they refuse new groups, transactions or producers",
        "raise memory.state.budget.bytes, which needs no restart, or let unused ones expire sooner",
    );
    findings.extend(limits.about(facts.near_limits.iter().cloned()));
    let incomplete = Finding::warning(
        "incomplete",
        "some checks could not run",
        "fix the other findings, then run `broker doctor` again",
    );
    findings.extend(incomplete.about(facts.unchecked.iter().cloned()));
    let (brokers, voters) = (view.brokers.len(), view.voters.len());
    Report::new(format!("cluster {}: {brokers} broker(s), {voters} voter(s)", view.cluster), findings)
}
