//! Recovery from disasters, with the code of `broker restore`, `broker quorum` and `broker set-aside`.

use std::time::Duration;

use client::{Election, TopicPartition};
use evidence::{Harm, OperatorStep, What};
use host::{Disk, File};
use model::BrokerId;
use scenarios::{LostVoters, Taken};
use sim_server::OfflineCommand;

use super::Skipped;
use super::procedures::VOTERS_TO_SPARE_ONE;
use super::session::{DiskCopy, POLL, Session};
use crate::view::ClusterView;

/// How long the operator waits for a moment at which the voters can be lost without losing committed data with them.
const MOMENT_MAX: Duration = Duration::from_secs(10);

pub(super) async fn restore_backup(session: &Session, taken: Taken, after: Duration, downtime: Duration) {
    let servers = session.servers();
    if taken == Taken::Stopped {
        session.stop(&servers).await;
    }
    let copies: Vec<DiskCopy> = servers.iter().map(|&member| session.copy_disk(member)).collect();
    session.inspect();
    session.note(OperatorStep::BackupTaken);
    if taken == Taken::Stopped {
        session.start(&servers).await;
    }
    session.sleep(after).await;

    session.stop(&servers).await;
    servers.iter().zip(&copies).for_each(|(&member, copy)| session.replace_directories(member, copy));
    session.note(OperatorStep::BackupRestored);
    for &member in &servers {
        session.run_command(member, OfflineCommand::Restore).await;
    }
    session.sleep(downtime).await;
    session.start(&servers).await;
}

pub(super) async fn lose_voters(
    session: &Session,
    lost: &[usize],
    fault: &LostVoters,
    pause: Duration,
) -> Result<(), Skipped> {
    let (servers, voters) = (session.servers(), session.voters().await);
    let survivors: Vec<usize> = voters.iter().copied().filter(|voter| !lost.contains(voter)).collect();
    let survivor = find_survivor(session, &survivors, lost).await?;
    session.power_off(lost);
    lost.iter().for_each(|&member| session.nodes.node(member).disk().wipe());
    session.inspect();
    if fault.start_empty {
        session.note(OperatorStep::MistakeMade);
        session.power_off(&survivors);
        for &member in lost {
            session.note_of(member, OperatorStep::LeftCluster);
            session.start_once(member).await;
        }
        session.sleep(pause).await;
        // Until they have a cluster of their own, they would still elect a survivor.
        if survivors.len() < lost.len() {
            for &member in lost {
                session.until_ready(member).await;
            }
            // A survivor ignores their leader unless that has a later epoch than its own.
            session.stop(lost).await;
            for &member in lost {
                session.start_once(member).await;
            }
            for &member in lost {
                session.until_ready(member).await;
            }
        }
        for &member in &survivors {
            session.start_once(member).await;
        }
    }
    session.sleep(pause).await;
    if fault.reset_survivor {
        reset_and_undo(session, survivor, pause).await;
    }

    session.stop(&servers).await;
    if fault.start_empty {
        for &member in lost {
            session.run_command(member, OfflineCommand::ResetMetadata).await;
            session.note_of(member, OperatorStep::ReturnedToCluster);
        }
        session.correct_mistake(&[]).await;
    }
    session.run_command(survivor, OfflineCommand::RecoverQuorum).await;
    let intact: Vec<usize> = servers.iter().copied().filter(|member| !lost.contains(member)).collect();
    session.start(&intact).await;
    // Before the empty nodes are back: one of them could win an unclean election.
    if intact.iter().any(|&member| session.nodes.broker(member).is_some()) {
        elect_leaders(session, lost).await;
    }
    session.start(lost).await;
    for voter in voters {
        if voter != survivor {
            session.add_voter(voter).await;
        }
    }
    Ok(())
}

/// The survivor joins the new cluster, which has none of its partitions. Then the operator restores what it set aside.
async fn reset_and_undo(session: &Session, survivor: usize, pause: Duration) {
    session.stop(&[survivor]).await;
    session.note_of(survivor, OperatorStep::LeftCluster);
    session.run_command(survivor, OfflineCommand::ResetMetadata).await;
    session.start_once(survivor).await;
    session.sleep(pause).await;
    session.stop(&[survivor]).await;
    session.inspect();
    session.run_command(survivor, OfflineCommand::RestoreSetAside).await;
    session.note_of(survivor, OperatorStep::ReturnedToCluster);
}

/// There is nothing for the operator to do but wait: the node sets the log aside, and fetches it from the quorum.
pub(super) async fn damaged_metadata(session: &Session, members: &[usize], downtime: Duration) -> Result<(), Skipped> {
    for &member in members {
        let voters = session.voters().await;
        if voters.contains(&member) && voters.len() < VOTERS_TO_SPARE_ONE {
            return Err(Skipped("the quorum needs this voter's log"));
        }
        session.stop(&[member]).await;
        let flipped = flip_bit(session, member).await;
        session.sleep(downtime).await;
        session.start(&[member]).await;
        flipped.map_err(|_| Skipped("the metadata log is empty, or cannot be written"))?;
        session.until_ready(member).await;
    }
    Ok(())
}

async fn flip_bit(session: &Session, member: usize) -> std::io::Result<()> {
    /// In the header of the first batch, and covered by its checksum.
    const POSITION: u64 = 40;

    let (node, config) = (session.nodes.node(member), session.nodes.config(member));
    let (disk, directory) = (node.disk().look(), format!("{}/__cluster_metadata-0", config.metadata_directory()));
    let segment = disk.list(&directory)?.into_iter().find(|name| name.ends_with(".log"));
    let path = format!("{directory}/{}", segment.ok_or(std::io::ErrorKind::NotFound)?);
    let (file, mut byte) = (disk.open(&path)?, [0]);
    if file.read_at(POSITION, &mut byte)? == 0 {
        return Err(std::io::ErrorKind::UnexpectedEof.into());
    }
    file.write_at(POSITION, &[byte[0] ^ 1])?;
    node.note(What::DiskHurt { harm: Harm::Rotted, file: path, position: POSITION, length: 1 });
    file.sync().await
}

/// Waits until one of `survivors` has the whole metadata log, and every partition has an in-sync replica that is not
/// `lost`. From then on, any loss of committed data is the broker's fault.
async fn find_survivor(session: &Session, survivors: &[usize], lost: &[usize]) -> Result<usize, Skipped> {
    let is_kept = |id: &BrokerId| lost.iter().all(|&member| session.id(member) != *id);
    let find = |view: ClusterView| {
        let are_partitions_kept = view.live_partitions().all(|(_, state)| state.in_sync.iter().any(is_kept));
        survivors.iter().copied().find(|&member| are_partitions_kept && view.has_all_metadata(session.name(member)))
    };
    let deadline = session.nodes.world.now() + MOMENT_MAX;
    while session.nodes.world.now() < deadline {
        if let Some(survivor) = find(session.view()) {
            return Ok(survivor);
        }
        session.sleep(POLL).await;
    }
    Err(Skipped("the other nodes lack committed data"))
}

/// `broker elect --unclean` for partitions without a leader, until all are led by a node that kept its disk.
async fn elect_leaders(session: &Session, lost: &[usize]) {
    let lost: Vec<_> = lost.iter().map(|&member| session.id(member)).collect();
    let log = session.operator.admin_log.clone();
    let elected = session.request("every partition to have a leader", move |admin| {
        let (lost, log) = (lost.clone(), log.clone());
        async move {
            let (mut offline, mut are_all_led) = (Vec::new(), true);
            for (topic, info) in admin.topics().await? {
                for (index, partition) in (0..).zip(&info.partitions) {
                    are_all_led &= partition.leader.is_some_and(|leader| !lost.contains(&leader));
                    offline.extend(partition.leader.is_none().then(|| TopicPartition::new(&topic, index)));
                }
            }
            if !offline.is_empty() {
                let order = |one: &TopicPartition| evidence::Order::Rescue {
                    topic: one.topic.to_string(),
                    partitions: vec![one.partition],
                };
                let orders: Vec<u32> = offline.iter().map(|one| log.requested(order(one))).collect();
                admin.elect_leaders(Election::Unclean, &offline).await?;
                orders.into_iter().for_each(|id| log.completed(id));
            }
            Ok(are_all_led.then_some(()))
        }
    });
    elected.await;
}
