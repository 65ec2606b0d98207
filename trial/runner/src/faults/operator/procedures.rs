//! Planned work on a cluster, in the steps of `docs/operating.md`.

use std::time::Duration;

use client::TopicPartition;
use evidence::Order;
use model::BrokerId;
use protocol::ErrorCode;
use scenarios::Roll;

use super::Skipped;
use super::session::{Session, node_ids, or_done};
use crate::cluster::{log_directory, other_address};
use crate::faults::may_replace_disk;

/// With fewer voters, the quorum cannot do without one of them while it catches up.
pub(super) const VOTERS_TO_SPARE_ONE: usize = 3;

/// Restarts one node at a time, and checks that `/ready` means what the procedure relies on.
pub(super) async fn roll(session: &Session, members: &[usize], roll: &Roll, downtime: Duration) {
    let nodes = &session.nodes;
    for &member in members {
        session.stop(&[member]).await;
        nodes.configure(member, &roll.with);
        if let Some(voters) = &roll.voters {
            session.list_voters(member, &node_ids(voters));
        }
        if let Some(numbers) = &roll.log_dirs {
            let paths: Vec<String> = numbers.iter().copied().map(log_directory).collect();
            let removed = nodes.log_dirs(member).into_iter().filter(|path| !paths.contains(path));
            removed.for_each(|path| nodes.node(member).disk().wipe_directory(&path));
            nodes.edit(member, |config| config.log_directories = paths);
        }
        session.sleep(downtime).await;
        let started = nodes.world.now();
        session.start(&[member]).await;
        session.until_ready(member).await;
        if nodes.real.is_none()
            && let Some(partition) = session.view().out_of_sync_since(session.id(member), started)
        {
            let name = session.name(member);
            session.report(format!("{name} reports ready before it is back in the in-sync set of {partition}"));
        }
    }
}

pub(super) async fn grow(session: &Session, members: &[usize]) {
    session.stop(members).await;
    session.start(members).await;
    for &member in members {
        session.until_ready(member).await;
        if session.nodes.config(member).may_join_quorum {
            session.add_voter(member).await;
        }
    }
}

/// The nodes stay held to the end of the run.
pub(super) async fn retire(session: &Session, members: &[usize]) {
    let admin_log = &session.operator.admin_log;
    let staying = session.servers().into_iter().filter(|member| !members.contains(member));
    let staying: Vec<BrokerId> = staying.filter_map(|member| session.nodes.broker(member)).collect();
    for &member in members {
        let node = session.id(member);
        move_partitions(session, node, &staying).await;
        if session.voters().await.contains(&member) {
            let removed = session.request("a node to be removed from the voters", move |admin| async move {
                or_done(admin.remove_voter(node).await, ErrorCode::VoterNotFound)?;
                Ok(admin.describe_quorum().await?.voters.iter().all(|voter| voter.id != node).then_some(()))
            });
            admin_log.record(Order::Vote { node, votes: false }, removed).await;
        }
        session.stop(&[member]).await;
        let unregistered = session.request("a broker to be unregistered", move |admin| async move {
            or_done(admin.unregister_broker(node).await, ErrorCode::BrokerIdNotRegistered).map(Some)
        });
        admin_log.record(Order::Unregister { broker: node }, unregistered).await;
        // A topic may have been created on it meanwhile.
        move_partitions(session, node, &staying).await;
    }
}

/// Replaces `leaving` in every partition by one of `staying`, and waits until the moves are done.
async fn move_partitions(session: &Session, leaving: BrokerId, staying: &[BrokerId]) {
    let (staying, admin_log) = (staying.to_vec(), session.operator.admin_log.clone());
    let moved = session.request("partitions to move off a broker", move |admin| {
        let (staying, admin_log) = (staying.clone(), admin_log.clone());
        async move {
            if !admin.reassignments().await?.is_empty() {
                return Ok(None);
            }
            let (mut moves, mut given) = (Vec::new(), Vec::new());
            for (topic, info) in admin.topics().await? {
                for (index, partition) in (0..).zip(&info.partitions) {
                    if !partition.replicas.contains(&leaving) {
                        continue;
                    }
                    let kept = partition.replicas.iter().filter(|replica| **replica != leaving);
                    let added = staying.iter().find(|broker| !partition.replicas.contains(broker));
                    let replicas: Vec<BrokerId> = kept.chain(added).copied().collect();
                    let order =
                        Order::Place { topic: topic.to_string(), partitions: vec![index], replicas: replicas.clone() };
                    given.push(admin_log.requested(order));
                    moves.push((TopicPartition::new(&topic, index), Some(replicas)));
                }
            }
            if moves.is_empty() {
                return Ok(Some(()));
            }
            admin.reassign(&moves).await?;
            given.into_iter().for_each(|id| admin_log.completed(id));
            Ok(None)
        }
    });
    moved.await;
}

pub(super) async fn replace_disk(session: &Session, members: &[usize], downtime: Duration) -> Result<(), Skipped> {
    for &member in members {
        let voters = session.voters().await;
        let is_voter = voters.contains(&member);
        if is_voter && voters.len() < VOTERS_TO_SPARE_ONE {
            return Err(Skipped("the quorum needs this voter's disk"));
        }
        session.power_off(&[member]);
        session.sleep(downtime).await;
        if !may_discard_disk(session, member).await {
            session.start(&[member]).await;
            return Err(Skipped("the disk has the last in-sync replica of a partition"));
        }
        session.nodes.node(member).disk().wipe();
        if is_voter {
            // An empty voter waits for a majority of the voters that it lists, which must not include removed ones.
            let current: Vec<BrokerId> = voters.iter().map(|&voter| session.id(voter)).collect();
            session.nodes.edit(member, |config| config.voters.retain(|voter| current.contains(&voter.id)));
        }
        session.start(&[member]).await;
        session.until_ready(member).await;
        let node = session.id(member);
        let votes = session.request("the node to be a voter again", move |admin| async move {
            let quorum = admin.describe_quorum().await?;
            Ok(quorum.voters.iter().any(|voter| voter.id == node && quorum.lag(voter) == Some(0)).then_some(()))
        });
        if is_voter {
            votes.await;
        }
    }
    Ok(())
}

/// Waits for the fault atlas to decide whether a stopped node may lose what is on its disk.
pub(super) async fn may_discard_disk(session: &Session, member: usize) -> bool {
    let decided = |view: &_| may_replace_disk(member, &session.nodes, view);
    session.until("a stopped broker to leave its in-sync sets", decided).await
}

/// Every node needs the voters' addresses in its configuration, so all are restarted if a voter moves.
pub(super) async fn change_address(session: &Session, members: &[usize], downtime: Duration) {
    let voters = session.voters().await;
    let does_voter_move = members.iter().any(|member| voters.contains(member));
    let restarted = if does_voter_move { session.servers() } else { members.to_vec() };
    session.stop(&restarted).await;
    for &member in members {
        session.nodes.edit(member, |config| config.listener = other_address(&config.listener));
    }
    if does_voter_move {
        let voters: Vec<BrokerId> = voters.iter().map(|&voter| session.id(voter)).collect();
        session.nodes.servers().for_each(|member| session.list_voters(member, &voters));
    }
    session.sleep(downtime).await;
    session.start(&restarted).await;
    for &member in &restarted {
        session.until_ready(member).await;
    }
}
