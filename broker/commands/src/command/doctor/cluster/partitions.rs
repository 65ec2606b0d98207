//! Checks of topics: leaders, replicas, reassignments, transactions.

use client::{Move, PartitionInfo};
use model::BrokerId;
use model::sorted::{SortedMap, SortedSet};

use super::{Facts, Progress};
use crate::command::doctor::finding::{Finding, joined};

/// Replicas that a topic should have if there are so many brokers: with min.insync.replicas=2, one may fail.
const REPLICAS_WANTED: usize = 3;

/// One partition, with what its topic and its reassignment say of it.
struct Partition<'a> {
    topic: &'a str,
    index: i32,
    info: &'a PartitionInfo,
    /// As the broker applies it: no more than there are replicas.
    in_sync_min: usize,
    moving: Option<&'a Move>,
}

/// The worst that can be said of a partition.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Offline,
    UnderMin,
    AtMin,
    UnderReplicated,
    /// All replicas are in sync, and all are needed.
    NoSpare,
    Healthy,
}

impl Partition<'_> {
    fn state(&self) -> State {
        let PartitionInfo { leader, replicas, in_sync, .. } = self.info;
        let is_added = |id: &BrokerId| self.moving.is_some_and(|moving| moving.adding.contains(id));
        let lacks_replicas = replicas.iter().any(|id| !in_sync.contains(id) && !is_added(id));
        let is_at_min = in_sync.len() == self.in_sync_min;
        if leader.is_none() {
            State::Offline
        } else if in_sync.len() < self.in_sync_min {
            State::UnderMin
        } else if lacks_replicas {
            if is_at_min { State::AtMin } else { State::UnderReplicated }
        } else if is_at_min && 1 < in_sync.len() && self.moving.is_none() {
            State::NoSpare
        } else {
            State::Healthy
        }
    }

    /// Once its reassignment is complete.
    fn replication_factor(&self) -> usize {
        self.info.replicas.len().saturating_sub(self.moving.map_or(0, |moving| moving.removing.len()))
    }

    fn describe(&self) -> String {
        let Partition { topic, index, info, in_sync_min, .. } = self;
        let (replicas, in_sync) = (joined(&info.replicas), joined(&info.in_sync));
        format!("{topic}/{index}  replicas {replicas}  in sync {in_sync}  min.insync.replicas {in_sync_min}")
    }
}

pub(super) fn check(facts: &Facts) -> Vec<Finding> {
    let moves: SortedMap<(&str, i32), &Move> = facts
        .moves
        .iter()
        .map(|Progress { moving, .. }| ((&*moving.partition.topic, moving.partition.partition), moving))
        .collect();
    let mut partitions = Vec::new();
    for (name, topic) in &facts.topics {
        for (index, info) in (0..).zip(&topic.partitions) {
            let in_sync_min = topic.in_sync_min.clamp(1, info.replicas.len().max(1));
            let moving = moves.get(&(name.as_str(), index)).copied();
            partitions.push(Partition { topic: name, index, info, in_sync_min, moving });
        }
    }
    let mut findings = in_sync_sets(facts, &partitions);
    let others = [few_replicas(facts, &partitions), stuck_moves(facts), leftover_throttles(facts), hanging(facts)];
    findings.extend(others.into_iter().flatten());
    findings
}

fn in_sync_sets(facts: &Facts, partitions: &[Partition<'_>]) -> Vec<Finding> {
    let of = |state: State| partitions.iter().filter(move |partition| partition.state() == state);
    let elect =
        |one: &Partition<'_>| facts.command(&format!("elect {} --partition {} --unclean", one.topic, one.index));
    let offline = Finding::critical(
        "offline-partitions",
        "partitions have no leader: they can be neither read nor written",
        "start a broker that was in sync, with its disks. If all of them are permanently lost, run an unclean \
         election, which loses the records that only they had",
    )
    .run(of(State::Offline).filter(|one| one.info.in_sync.len() < one.info.replicas.len()).map(elect));
    let bring_back = "start the brokers that are out of sync, or let them catch up; check their logs for damaged \
         replicas and full disks. Replace a lost broker with `broker reassign start`";
    let under_min =
        "partitions have fewer in-sync replicas than min.insync.replicas: writes with acks=all are rejected";
    let at_min = "partitions are under-replicated and at min.insync.replicas: if another broker stops, writes with \
         acks=all fail";
    let under_replicated = "partitions have replicas that are out of sync";
    let no_spare = Finding::warning(
        "no-spare-replica",
        "min.insync.replicas equals the replication factor: writes with acks=all fail whenever one broker is down",
        "add a replica with `broker reassign start TOPIC --replicas COUNT`, \
         or lower min.insync.replicas with `broker topic alter`",
    );
    let findings = [
        (State::Offline, offline),
        (State::UnderMin, Finding::critical("under-min-isr", under_min, bring_back)),
        (State::AtMin, Finding::warning("at-min-isr", at_min, bring_back)),
        (State::UnderReplicated, Finding::warning("under-replicated", under_replicated, bring_back)),
        (State::NoSpare, no_spare),
    ];
    findings.into_iter().filter_map(|(state, finding)| finding.about(of(state).map(Partition::describe))).collect()
}

fn few_replicas(facts: &Facts, partitions: &[Partition<'_>]) -> Option<Finding> {
    let wanted = facts.live_brokers().len().min(REPLICAS_WANTED);
    let topics = partitions.chunk_by(|one, next| one.topic == next.topic).filter_map(|topic| {
        let fewest = topic.iter().map(Partition::replication_factor).min().filter(|fewest| *fewest < wanted)?;
        let most = topic.iter().map(Partition::replication_factor).max()?;
        Some((topic.first()?.topic, fewest, most.max(wanted)))
    });
    let topics: Vec<(&str, usize, usize)> = topics.collect();
    let problem = format!(
        "topics have fewer than {wanted} replicas although the cluster has enough brokers: they tolerate fewer \
         failures"
    );
    Finding::warning("few-replicas", problem, "add replicas")
        .run(topics.iter().map(|(name, _, count)| facts.command(&format!("reassign start {name} --replicas {count}"))))
        .about(topics.iter().map(|(name, fewest, _)| format!("{name} has {fewest}")))
}

fn stuck_moves(facts: &Facts) -> Option<Finding> {
    let live = facts.live_brokers();
    // Partitions take turns under a throttle, so the moves of a topic are judged together.
    let advancing = facts.moves.iter().filter(|one| one.advances);
    let advancing: SortedSet<_> = advancing.map(|one| &one.moving.partition.topic).collect();
    let stuck = facts.moves.iter().filter_map(|Progress { moving, .. }| {
        let why = match moving.adding.iter().find(|id| !live.contains(id)) {
            Some(id) => format!("broker {id} is not live"),
            None if advancing.contains(&moving.partition.topic) => return None,
            None => "its new replicas did not reduce their lag during the check".into(),
        };
        Some((&moving.partition, why))
    });
    let stuck: Vec<_> = stuck.collect();
    let fix = "start the brokers, remove a throttle that is below the produce rate with `broker reassign unthrottle`, \
         or cancel the reassignment";
    Finding::warning("stuck-reassignment", "reassignments are making no progress", fix)
        .run(stuck.iter().map(|(partition, _)| facts.command(&format!("reassign cancel {}", partition.topic))))
        .about(stuck.iter().map(|(partition, why)| format!("{partition}: {why}")))
}

fn leftover_throttles(facts: &Facts) -> Option<Finding> {
    let is_moving = |name: &str| facts.moves.iter().any(|one| *one.moving.partition.topic == *name);
    let topics = facts.topics.iter().filter(|(name, topic)| topic.is_throttled && !is_moving(name));
    let topics: Vec<&String> = topics.map(|(name, _)| name).collect();
    let problem = "replication is throttled without a reassignment: a replica that falls behind may never catch up";
    let finding = Finding::warning("leftover-throttle", problem, "remove the throttle");
    if topics.is_empty() && facts.moves.is_empty() {
        let unset: Vec<String> = facts.throttled_rates.iter().map(|rate| format!("--unset {rate}")).collect();
        let command = facts.command(&format!("topic alter --cluster-wide {}", unset.join(" ")));
        return finding.run([command]).about(facts.throttled_rates.iter().cloned());
    }
    finding
        .run(topics.iter().map(|name| facts.command(&format!("reassign unthrottle {name}"))))
        .about(topics.into_iter().cloned())
}

fn hanging(facts: &Facts) -> Option<Finding> {
    let problem =
        "open transactions are unknown to their coordinators: they block read_committed consumers indefinitely";
    let details =
        facts.hanging.iter().map(|(partition, first, id)| format!("{partition} at offset {first}, producer {id}"));
    Finding::critical("hanging-transaction", problem, "abort them")
        .run([facts.command("transaction hanging --abort")])
        .about(details)
}
