//! Ordinary mistakes. Each is corrected after a while, and must not have cost any data by then.

use std::time::Duration;

use evidence::{OperatorStep, What};
use model::{ClusterId, Endpoint};
use scenarios::{Atlas, Misconfigure, OldDisk, Taken};
use sim::{DirectoryCopy, Node};

use super::Skipped;
use super::inspection::partition_of;
use super::procedures::{VOTERS_TO_SPARE_ONE, may_discard_disk};
use super::session::{DiskCopy, Session, node_ids};
use crate::cluster::log_directory;

pub(super) async fn old_disk(
    session: &Session,
    members: &[usize],
    old: &OldDisk,
    after: Duration,
    pause: Duration,
) -> Result<(), Skipped> {
    let (servers, voters) = (session.servers(), session.voters().await);
    let old_voters = members.iter().filter(|member| voters.contains(member)).count();
    if old.atlas == Atlas::On && (1 < old_voters || old_voters == 1 && voters.len() < VOTERS_TO_SPARE_ONE) {
        return Err(Skipped("the quorum needs these voters' disks"));
    }
    if old.taken == Taken::Stopped {
        session.stop(members).await;
    }
    let copies: Vec<DiskCopy> = members.iter().map(|&member| session.copy_disk(member)).collect();
    members.iter().for_each(|&member| session.note_of(member, OperatorStep::DiskSaved));
    if old.taken == Taken::Stopped {
        session.start(members).await;
    }
    session.sleep(after).await;

    let others = servers.into_iter().filter(|member| old.outage && !members.contains(member));
    let (other_voters, other_brokers): (Vec<usize>, Vec<usize>) = others.partition(|member| voters.contains(member));
    session.power_off(&[members, &other_voters, &other_brokers].concat());
    session.start(&other_voters).await;
    session.sleep(pause).await;
    let mut result = Ok(());
    for (&member, copy) in members.iter().zip(&copies) {
        if old.atlas == Atlas::Off || may_discard_disk(session, member).await {
            session.nodes.node(member).disk().wipe();
            put_back(session, member, copy);
        } else {
            result = Err(Skipped("the disk has the last in-sync replica of a partition"));
        }
    }
    session.inspect();
    session.start(members).await;
    if !other_brokers.is_empty() {
        session.sleep(pause).await;
        session.start(&other_brokers).await;
    }
    result
}

fn put_back(session: &Session, member: usize, copy: &DiskCopy) {
    session.replace_directories(member, copy);
    let directories = copy.iter().flat_map(|(_, copy)| copy.directories()).cloned().collect();
    session.note_of(member, OperatorStep::DiskPutBack { directories });
}

/// What the node writes to the empty mount point is gone when the disk is mounted over it.
pub(super) async fn unmounted(session: &Session, members: &[usize], log_dir: u32, lasts: Duration) {
    let path = log_directory(log_dir);
    for &member in members {
        session.stop(&[member]).await;
        let (config, disk) = (session.nodes.config(member), session.nodes.node(member).disk());
        let (unmounted, mounted): (DiskCopy, DiskCopy) =
            session.copy_disk(member).into_iter().partition(|(directory, _)| *directory == path);
        // Without its metadata, the only configured voter has no other node to ask whether the cluster is new.
        let is_only_voter = config.voters.iter().all(|voter| voter.id == config.node_id);
        let is_outside = is_only_voter && config.log_directories.first() == Some(&path);
        let has_partitions =
            |copy: &DirectoryCopy| copy.directories().iter().any(|log| partition_of(&disk.look(), log).is_some());
        let must_refuse = is_outside && mounted.iter().any(|(_, copy)| has_partitions(copy));
        session.inspect();
        session.note(OperatorStep::MistakeMade);
        if is_outside {
            session.note_of(member, OperatorStep::LeftCluster);
            disk.replace_directory(&path, &DirectoryCopy::default());
        } else {
            session.note_of(member, OperatorStep::DiskSaved);
            disk.wipe_directory(&path);
        }
        session.start_once(member).await;
        session.sleep(lasts).await;
        if must_refuse {
            expect_refusal(session, session.nodes.node(member), "with partitions but no metadata");
        }
        session.stop(&[member]).await;
        if is_outside {
            session.replace_directories(member, &unmounted);
            session.note_of(member, OperatorStep::ReturnedToCluster);
        } else {
            disk.wipe_directory(&path);
            put_back(session, member, &unmounted);
        }
        session.correct_mistake(&[member]).await;
        session.until_ready(member).await;
    }
}

/// The second process has the same configuration but its own address, and an empty disk.
pub(super) async fn duplicate(session: &Session, members: &[usize], lasts: Duration) -> Result<(), Skipped> {
    /// Shorter than the fencing of the first process and the registration of the second.
    const POLL: Duration = Duration::from_millis(1);
    for &member in members {
        let check = || match session.nodes.is_up(member) && !session.nodes.node(member).disk().hangs() {
            true => Ok(()),
            false => Err(Skipped("a node is down or its disk hangs, so a second process would replace it")),
        };
        check()?;
        let machine = session.nodes.world.node(&format!("duplicate of {}", session.name(member)));
        let mut config = session.nodes.config(member);
        config.listener = Endpoint::new(machine.name(), config.listener.port);
        config.more_listeners.clear();
        config.metrics_listener = None;
        config
            .log_directories
            .iter()
            .for_each(|path| machine.disk().replace_directory(path, &DirectoryCopy::default()));
        machine.note(What::Operator(OperatorStep::LeftCluster));
        let stop = tokio::sync::watch::Sender::new(false);
        sim_server::start_server(&machine, config, stop.subscribe());
        let end = session.nodes.world.now() + lasts;
        while session.nodes.world.now() < end && check().is_ok() {
            session.sleep(POLL).await;
        }
        expect_refusal(session, &machine, "with the id of a running node");
        machine.crash();
        check()?;
    }
    Ok(())
}

pub(super) async fn misconfigure(session: &Session, members: &[usize], wrong: &Misconfigure, lasts: Duration) {
    for &member in members {
        session.stop(&[member]).await;
        let right = session.nodes.config(member);
        session.inspect();
        session.note(OperatorStep::MistakeMade);
        if let Some(voters) = &wrong.voters {
            session.list_voters(member, &node_ids(voters));
        }
        session.nodes.edit(member, |config| {
            config.node_id = node_ids(wrong.node_id.as_slice()).pop().unwrap_or(config.node_id);
            if let Some(id) = &wrong.cluster_id {
                config.cluster_id = Some(ClusterId(id.as_str().into()));
            }
            if let Some(numbers) = &wrong.log_dirs {
                config.log_directories = numbers.iter().copied().map(log_directory).collect();
            }
        });
        session.start_once(member).await;
        session.sleep(lasts).await;
        expect_refusal(session, session.nodes.node(member), "with a wrong configuration");
        session.stop(&[member]).await;
        session.nodes.edit(member, |config| *config = right);
        session.correct_mistake(&[member]).await;
    }
}

/// A process that is refused may stop or keep trying, but it must not host a replica or lead the quorum.
fn expect_refusal(session: &Session, node: &Node, how: &str) {
    if session.view().has_served(node.name()) {
        session.report(format!("{} was started {how}, and was not refused", node.name()));
    } else {
        node.note(What::Operator(OperatorStep::Refused));
    }
}
