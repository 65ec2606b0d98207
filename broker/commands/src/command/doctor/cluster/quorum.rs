//! Checks of the metadata quorum.

use client::{NodeInfo, QuorumInfo, QuorumReplica};
use model::sorted::SortedSet;
use model::{BrokerId, Timestamp};

use super::Facts;
use crate::command::doctor::finding::{Finding, joined};

/// A node that has not fetched or caught up for this long is reported. A healthy one does both several times as often.
const SILENCE_MS_MAX: i64 = 5_000;
/// The smallest quorum that survives a failure.
const VOTERS_MIN: usize = 3;

pub(super) fn check(facts: &Facts, view: &NodeInfo) -> Vec<Finding> {
    let Some(quorum) = &facts.quorum else { return vec![no_controller(facts, view)] };
    let mut findings: Vec<Finding> =
        quorum.voters.iter().filter_map(|voter| voter_fault(facts, quorum, voter)).collect();

    let voters: SortedSet<BrokerId> = quorum.voters.iter().map(|voter| voter.id).collect();
    let following = quorum.observers.iter().filter(|one| is_recent(quorum, one.last_fetch)).map(|one| one.id);
    let observers: SortedSet<BrokerId> = following.filter(|id| !voters.contains(id)).collect();
    let nodes = facts.nodes();
    // An observer that is no broker can only be a controller.
    let is_controller = |id: &BrokerId| {
        (super::shows_brokers(view) && !view.brokers.contains_key(id))
            || nodes.get(id).is_some_and(|node| node.is_controller)
    };
    let controllers: Vec<BrokerId> = observers.iter().copied().filter(is_controller).collect();
    let add = |id: &BrokerId| {
        let at = if view.brokers.contains_key(id) { "" } else { " --at HOST:PORT" };
        facts.command(&format!("quorum add {id}{at}"))
    };
    let count = voters.len() + observers.len();
    if voters.len() < VOTERS_MIN && VOTERS_MIN <= count {
        let problem = format!(
            "the cluster has {count} nodes, but only node(s) {} vote: the quorum cannot tolerate the failure of a \
             voter",
            joined(&voters)
        );
        let fix = "make three nodes voters. Each must run with \"controller\" in its process.roles; then run";
        let candidates = controllers.iter().chain(observers.iter().filter(|id| !controllers.contains(id)));
        let commands = candidates.take(VOTERS_MIN - voters.len()).map(add);
        findings.push(Finding::warning("fragile-quorum", problem, fix).run(commands));
    }
    let observing = Finding::warning(
        "controller-not-voter",
        "nodes with the controller role are only observers: they add no fault tolerance to the quorum",
        "remove \"controller\" from their process.roles, or make them voters (keep the number of voters odd)",
    );
    findings
        .extend(observing.run(controllers.iter().map(add)).about(controllers.iter().map(|id| format!("node {id}"))));
    findings
}

fn no_controller(facts: &Facts, view: &NodeInfo) -> Finding {
    let nodes = facts.nodes();
    let problem = format!(
        "there is no active controller, so leaders cannot be elected and topics cannot be changed: {} of the {} \
         voter(s) must be up and able to reach each other",
        view.voters.len() / 2 + 1,
        view.voters.len()
    );
    let fix = if view.voters.keys().all(|id| nodes.contains_key(id)) {
        "all voters are up, so check the network between them. A voter that has lost its metadata log or set it \
         aside does not vote. If that is so for a majority, stop an intact voter and run this on its machine"
    } else {
        "start the voters; their logs say what they are waiting for. If a majority has permanently lost its disks, \
         stop a surviving voter and run this on its machine"
    };
    let state = |(id, at)| {
        format!("voter {id} at {at} {}", if nodes.contains_key(id) { "responds" } else { "does not respond" })
    };
    let finding = Finding::critical("no-controller", problem, fix);
    let details = view.voters.iter().map(state).collect();
    Finding { details, ..finding }.run(["broker quorum recover --config FILE --dry-run".to_owned()])
}

fn voter_fault(facts: &Facts, quorum: &QuorumInfo, voter: &QuorumReplica) -> Option<Finding> {
    let id = voter.id;
    let remove = facts.command(&format!("quorum remove {id}"));
    let risk = "the quorum tolerates one failure fewer";
    // The leader also remembers disks that the node had before.
    let is_successor = |one: &QuorumReplica| one.id == id && voter.last_fetch < one.last_fetch;
    if quorum.observers.iter().any(|one| is_successor(one) && is_recent(quorum, one.last_fetch)) {
        let problem = format!("node {id} has a different directory id than voter {id}, so it does not vote: {risk}");
        let fix = "if the old disk is only unmounted, stop the node and mount it. Otherwise the node replaces the \
             voter once it has caught up; if it does not, run";
        let commands = [remove, facts.command(&format!("quorum add {id}"))];
        return Some(Finding::warning("voter-with-other-disk", problem, fix).run(commands));
    }
    if !is_recent(quorum, voter.last_fetch) {
        let since =
            age_ms(quorum, voter.last_fetch).map_or("from this controller".into(), |ms| format!("for {} s", ms / 1000));
        let problem = format!("voter {id} has not fetched metadata {since}: {risk}");
        return Some(
            Finding::warning("silent-voter", problem, "start it. If it is permanently lost, run").run([remove]),
        );
    }
    let lag = quorum.lag(voter).filter(|lag| 0 < *lag && !is_recent(quorum, voter.last_caught_up))?;
    let problem = format!("voter {id} is {lag} metadata record(s) behind: until it catches up, {risk}");
    Some(Finding::warning("lagging-voter", problem, "wait; if the lag does not shrink, check its disk and its network"))
}

fn is_recent(quorum: &QuorumInfo, time: Option<Timestamp>) -> bool {
    age_ms(quorum, time).is_some_and(|age| age <= SILENCE_MS_MAX)
}

/// By the leader's clock, whose own entry has the time of its response.
fn age_ms(quorum: &QuorumInfo, time: Option<Timestamp>) -> Option<i64> {
    let now = quorum.voters.iter().chain(&quorum.observers).filter_map(|replica| replica.last_fetch).max()?;
    Some(now.0.saturating_sub(time?.0))
}
