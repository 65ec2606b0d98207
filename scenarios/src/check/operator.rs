//! Checks of operator faults: each must be possible in its cluster, and the invariants must be able to judge its run.

use model::sorted::SortedSet;

use super::{Checked, LOG_DIRS_MAX, between, is_broker, may_vote, wrong};
use crate::change::{Change, ChangeKind};
use crate::fault::{Misconfigure, OperatorFault, Roll};
use crate::parse::Step;
use crate::spec::Spec;
use crate::words::Selector;

pub(super) fn operator(scenario: &Spec, path: Vec<Step>, fault: &OperatorFault) -> Checked {
    let here = |key: &str| [&path[..], &[key.into()]].concat();
    if let OperatorFault::Roll(Roll { of, with, voters, log_dirs }) = fault
        && of.means_clients()
    {
        if !of.parts().iter().all(Selector::means_clients) {
            return wrong(here("of"), "one roll cannot restart both servers and clients", "write a fault for each");
        }
        if !with.is_empty() || voters.is_some() || log_dirs.is_some() {
            return wrong(path, "a roll cannot change the configuration of clients", "keep only `of`");
        }
        return super::fault::can_shut_down(scenario, here("of"), of);
    }
    if fault.of().means_clients() {
        return wrong(path, format!("{} is not a broker or controller", fault.of()), "name brokers, or the controller");
    }
    match fault {
        OperatorFault::Roll(Roll { voters, log_dirs, .. }) => {
            lists(scenario, &path, voters.as_deref(), log_dirs.as_deref())
        }
        OperatorFault::Misconfigure(Misconfigure {
            node_id: None,
            cluster_id: None,
            voters: None,
            log_dirs: None,
            ..
        }) => wrong(path, "the configuration is not changed", "set node_id, cluster_id, voters or log_dirs"),
        OperatorFault::Misconfigure(Misconfigure { node_id, voters, log_dirs, .. }) => {
            node_id.map_or(Ok(()), |id| between(here("node_id"), "node_id", id, 0, i32::MAX.unsigned_abs()))?;
            lists(scenario, &path, voters.as_deref(), log_dirs.as_deref())
        }
        OperatorFault::Grow(of) => grow(scenario, path, of),
        OperatorFault::Retire(of) => retire(scenario, path, of),
        OperatorFault::RestoreBackup(_) => restore(scenario, path),
        OperatorFault::Unmounted(unmounted) => {
            between(here("log_dir"), "log_dir", unmounted.log_dir, 1, scenario.cluster.log_dirs)
        }
        OperatorFault::LoseVoters(lost) if lost.reset_survivor && !lost.start_empty => wrong(
            here("reset_survivor"),
            "there is no new cluster that the survivor could join",
            "write start_empty = true",
        ),
        OperatorFault::ReplaceDisk(_)
        | OperatorFault::DamagedMetadata(_)
        | OperatorFault::ChangeAddress(_)
        | OperatorFault::LoseVoters(_)
        | OperatorFault::OldDisk(_)
        | OperatorFault::Duplicate(_) => Ok(()),
    }
}

fn lists(scenario: &Spec, path: &[Step], voters: Option<&[u32]>, log_dirs: Option<&[u32]>) -> Checked {
    let here = |key: &str| [path, &[key.into()]].concat();
    for (key, list) in [("voters", voters), ("log_dirs", log_dirs)] {
        if list.is_some_and(|list| list.is_empty() || list.iter().collect::<SortedSet<_>>().len() < list.len()) {
            return wrong(here(key), format!("`{key}` is empty or repeats a number"), "write a list such as [1, 2]");
        }
    }
    voters.into_iter().flatten().try_for_each(|node| may_vote(scenario, here("voters"), *node))?;
    let mut log_dirs = log_dirs.into_iter().flatten();
    log_dirs.try_for_each(|number| between(here("log_dirs"), "log_dirs", *number, 1, LOG_DIRS_MAX))
}

fn grow(scenario: &Spec, path: Vec<Step>, of: &Selector) -> Checked {
    let cluster = &scenario.cluster;
    for part in of.parts() {
        let Selector::Broker(broker) = part else {
            return wrong(path, "new brokers must be named by number", "write \"broker 2 and broker 3\"");
        };
        is_broker(scenario, path.clone(), *broker)?;
        if cluster.controllers == 0 && *broker <= cluster.voters.unwrap_or(cluster.brokers) {
            let help = "set `voters` under [cluster] to the number of brokers that run from the start";
            return wrong(path, format!("broker {broker} is a voter from the start"), help);
        }
    }
    let at_start = cluster.brokers.saturating_sub(scenario.late_brokers().len() as u32);
    enough_brokers(scenario, path, at_start, "run from the start")
}

fn retire(scenario: &Spec, path: Vec<Step>, of: &Selector) -> Checked {
    if !of.parts().iter().all(|part| matches!(part, Selector::Broker(_))) {
        return wrong(path, "brokers that are removed must be named by number", "write \"broker 4\"");
    }
    let retired = scenario.operator_faults().filter(|fault| matches!(fault, OperatorFault::Retire(_)));
    let retired: usize = retired.map(|fault| fault.of().parts().len()).sum();
    enough_brokers(scenario, path, scenario.cluster.brokers.saturating_sub(retired as u32), "remain")
}

fn enough_brokers(scenario: &Spec, path: Vec<Step>, brokers: u32, when: &str) -> Checked {
    let Some(topic) = scenario.topics.iter().find(|topic| brokers < topic.replicas) else { return Ok(()) };
    let message =
        format!("topic \"{}\" has {} replicas, but only {brokers} brokers {when}", topic.name, topic.replicas);
    wrong(path, message, "give the topic fewer replicas, or the cluster more brokers")
}

/// History checks know how a restore affects records, but not deletions, committed offsets, transactions or partitions.
fn restore(scenario: &Spec, path: Vec<Step>) -> Checked {
    if scenario.workloads().any(|workload| workload.uses_coordinators) {
        return wrong(
            path,
            "groups and transactions cannot be checked across a restore",
            "use plain producers, and consumers without a group",
        );
    }
    let is_undone = |change: &Change| {
        let removes_records = change.loses_topic() || change.deletes_records() || change.compacts_topic();
        removes_records || matches!(change.kind, ChangeKind::AddPartitions(_))
    };
    if let Some(key) = scenario.cluster.config.keys().find(|key| key.starts_with("log.retention.")) {
        return wrong(path, "a restore brings back records that retention deleted", format!("remove \"{key}\""));
    }
    match scenario.changes.iter().find(|change| is_undone(change)) {
        Some(change) => wrong(path, format!("a restore may undo the change \"{change}\""), "remove that change"),
        None => Ok(()),
    }
}
