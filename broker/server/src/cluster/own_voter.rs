//! Keeps this node's entry in the voter set up to date (KIP-853).
//!
//! If the entry has the node's address and another disk, the disk was replaced: the node removes the old voter and adds
//! itself, in two changes, as an operator would. An empty file marks the time between them, because after a restart the
//! log alone does not say who removed the voter. If the entry has its disk and another address, the node moved while it
//! was down or was added with a wrong address, and it sends UpdateRaftVoter to the leader.
//!
//! The cluster's `metadata.version` decides which requests are supported, so every node that sends these reports the
//! same range of `kraft.version`.

use std::convert::Infallible;
use std::future::pending;
use std::io::{self, ErrorKind};
use std::time::Duration;

use host::{Disk, Host};
use model::{Bug, DirectoryId};
use protocol::messages::update_raft_voter_request::{KRaftVersionFeature, Listener};
use protocol::messages::{
    AddRaftVoterRequest, RemoveRaftVoterRequest, UpdateRaftVoterRequest, add_raft_voter_request, directory_uuid, string,
};
use protocol::{ErrorCode, NO_ERROR};
use roles::quorum::{ChangeRefusal, Replica, Voter, VoterChange, VoterSet};

use super::Cluster;
use super::metadata::LISTENER;

const VERSION: i16 = 0;
/// In the metadata's log directory: the node may have removed its old entry, and has not added its new one.
const REJOIN_FILE: &str = "quorum-rejoin";
/// How long to wait before a retry.
const BACKOFF: Duration = Duration::from_millis(500);
const DISK_BACKOFF: Duration = Duration::from_secs(5);
/// The `kraft.version` at which the voter set is stored in the metadata log.
pub(crate) const KRAFT_VERSION: i16 = 1;

/// Corrects this node's entry whenever the voter set in its log has another disk or address for it.
pub(crate) async fn keep_up_to_date<H: Host>(cluster: &Cluster<H>, directory: Option<DirectoryId>) -> Infallible {
    let (mut voters, mut applied) = (cluster.metadata.watch_voters(), cluster.applied.subscribe());
    let mut must_rejoin = cluster.host.disk().open(&rejoin_path(cluster)).is_ok();
    loop {
        // Earlier metadata versions have no voter records.
        if applied.wait_for(|image| image.metadata_version().has_voters()).await.is_err() {
            return pending().await; // The node is stopping.
        }
        let replaced = replaced(cluster, directory, &voters.borrow_and_update());
        if let Some(old) = replaced {
            must_rejoin |= remove_old_entry(cluster, &old, must_rejoin).await;
            continue;
        }
        if must_rejoin {
            if cluster.metadata.voters().contains(cluster.config.node_id) {
                must_rejoin = false;
                forget_rejoin(cluster).await;
            } else {
                add_new_entry(cluster, directory).await;
            }
            continue;
        }
        let moved = moved(cluster, directory, &voters.borrow_and_update());
        match moved {
            Some(voter) => {
                update_endpoint(cluster, voter).await;
                cluster.host.sleep(BACKOFF).await;
            }
            None if voters.changed().await.is_ok() => {}
            None => return pending().await,
        }
    }
}

/// The voter that has this node's id and another disk.
fn replaced<H: Host>(cluster: &Cluster<H>, directory: Option<DirectoryId>, voters: &VoterSet) -> Option<Voter> {
    let id = cluster.config.node_id;
    let is_controller = cluster.config.is_controller() || cluster.config.may_join_quorum;
    let rejoins = is_controller && directory.is_some() && !cluster.host.planted().has(Bug::ReplacedVoterStaysOut);
    voters.get(id).filter(|known| rejoins && !known.is(Replica { id, directory })).cloned()
}

/// False if the voters changed otherwise first. `has_begun`: an earlier attempt may have removed it.
async fn remove_old_entry<H: Host>(cluster: &Cluster<H>, old: &Voter, has_begun: bool) -> bool {
    let id = cluster.config.node_id;
    let is_listed = || cluster.metadata.voters().get(id) == Some(old);
    // A node that replays the log passes through voter sets that are long gone.
    while is_listed() && (cluster.metadata.leader().is_none() || !cluster.is_caught_up(&cluster.image())) {
        cluster.host.sleep(BACKOFF).await;
    }
    cluster.host.sleep(BACKOFF).await;
    if !is_listed() {
        return false;
    }
    if old.endpoint != cluster.config.voter_endpoint() {
        // The old voter may still be running at its own address.
        tracing::warn!(
            voter = %old.endpoint,
            "this node does not vote: voter {id} has a different disk and address. If that voter is gone, run `broker \
             quorum remove {id}` and `broker quorum add {id}`"
        );
        let _changed = cluster.metadata.watch_voters().wait_for(|voters| voters.get(id) != Some(old)).await.map(drop);
        return false;
    }
    tracing::warn!(
        "this voter has a new disk; replacing its old entry in the quorum. Follow the progress with `broker quorum \
         describe`"
    );
    while let Err(error) = note_rejoin(cluster).await {
        tracing::warn!(%error, "cannot write {}; will retry", rejoin_path(cluster));
        cluster.host.sleep(DISK_BACKOFF).await;
    }
    let remove = RemoveRaftVoterRequest::default()
        .with_cluster_id(Some(string(&cluster.id.0)))
        .with_voter_id(id.0)
        .with_voter_directory_id(directory_uuid(old.directory));
    let mut may_have_removed = has_begun;
    while is_listed() {
        let response = cluster.controller.call(VERSION, &remove).await;
        may_have_removed |= !response.is_ok_and(|response| response.error_code == ErrorCode::VoterNotFound.code());
        cluster.host.sleep(BACKOFF).await;
    }
    if !may_have_removed {
        // An operator removed it.
        forget_rejoin(cluster).await;
    }
    may_have_removed
}

async fn add_new_entry<H: Host>(cluster: &Cluster<H>, directory: Option<DirectoryId>) {
    let (id, endpoint) = (cluster.config.node_id, cluster.config.voter_endpoint());
    let listener = add_raft_voter_request::Listener::default()
        .with_name(string(LISTENER))
        .with_host(string(&endpoint.host))
        .with_port(endpoint.port);
    let add = AddRaftVoterRequest::default()
        .with_cluster_id(Some(string(&cluster.id.0)))
        .with_voter_id(id.0)
        .with_voter_directory_id(directory_uuid(directory))
        .with_listeners(vec![listener]);
    while !cluster.metadata.voters().contains(id) {
        let _shown_by_the_log = cluster.controller.call(VERSION, &add).await;
        cluster.host.sleep(BACKOFF).await;
    }
    model::reached!("a voter with a new disk took its place again");
}

fn rejoin_path<H: Host>(cluster: &Cluster<H>) -> String {
    format!("{}/{REJOIN_FILE}", cluster.config.metadata_directory())
}

async fn note_rejoin<H: Host>(cluster: &Cluster<H>) -> io::Result<()> {
    let disk = cluster.host.disk();
    match disk.create(&rejoin_path(cluster)) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    disk.sync_directory(cluster.config.metadata_directory()).await
}

/// If this fails, the next start tries again.
async fn forget_rejoin<H: Host>(cluster: &Cluster<H>) {
    let disk = cluster.host.disk();
    if disk.remove(&rejoin_path(cluster)).is_ok() {
        let _next_start = disk.sync_directory(cluster.config.metadata_directory()).await;
    }
}

/// This node as it should stand among the voters, if they have it elsewhere.
fn moved<H: Host>(cluster: &Cluster<H>, directory: Option<DirectoryId>, voters: &VoterSet) -> Option<Voter> {
    let id = cluster.config.node_id;
    let own = cluster.config.voter_endpoint();
    let known = voters.get(id).filter(|known| known.is(Replica { id, directory }) && known.endpoint != own)?;
    Some(Voter { endpoint: own, ..known.clone() })
}

async fn update_endpoint<H: Host>(cluster: &Cluster<H>, voter: Voter) {
    let endpoint = voter.endpoint.clone();
    let result = match cluster.metadata.change_voters(VoterChange::Update(voter.clone())).await {
        Err(ChangeRefusal::NotLeader) => send_update(cluster, &voter).await,
        other => other.map_err(|refusal| format!("{refusal:?}")),
    };
    match result {
        Ok(()) => {
            model::reached!("the quorum heard that a voter listens elsewhere");
            tracing::info!(%endpoint, "updated this voter's endpoint in the quorum");
        }
        Err(error) => {
            tracing::debug!(
                %endpoint,
                error,
                "cannot update this voter's endpoint in the quorum; will retry"
            )
        }
    }
}

async fn send_update<H: Host>(cluster: &Cluster<H>, voter: &Voter) -> Result<(), String> {
    let listener = Listener::default()
        .with_name(string(LISTENER))
        .with_host(string(&voter.endpoint.host))
        .with_port(voter.endpoint.port);
    let versions =
        KRaftVersionFeature::default().with_min_supported_version(0).with_max_supported_version(KRAFT_VERSION);
    let request = UpdateRaftVoterRequest::default()
        .with_cluster_id(Some(string(&cluster.id.0)))
        .with_current_leader_epoch(cluster.metadata.epoch().0)
        .with_voter_id(voter.id.0)
        .with_voter_directory_id(directory_uuid(voter.directory))
        .with_listeners(vec![listener])
        .with_k_raft_version_feature(versions);
    let response = cluster.controller.call(VERSION, &request).await.map_err(|error| error.to_string())?;
    if response.error_code == NO_ERROR {
        Ok(())
    } else {
        Err(format!("{:?}", ErrorCode::try_from_code(response.error_code)))
    }
}
