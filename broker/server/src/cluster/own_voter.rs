//! Keeps this node's entry in the voter set up to date (KIP-853).
//!
//! If the entry has the node's address and another disk, the disk was replaced: the node removes the old voter and adds
//! itself, in two changes, as an operator would. If the entry has its disk and another address, the node moved while it
//! was down or was added with a wrong address, and it sends UpdateRaftVoter to the leader.
//!
//! The cluster's `metadata.version` decides which requests are supported, so every node that sends these reports the
//! same range of `kraft.version`.

use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;

use host::Host;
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
/// How long to wait before a retry.
const BACKOFF: Duration = Duration::from_millis(500);
/// The `kraft.version` at which the voter set is stored in the metadata log.
pub(crate) const KRAFT_VERSION: i16 = 1;

/// Corrects this node's entry whenever the voter set in its log has another disk or address for it.
pub(crate) async fn keep_up_to_date<H: Host>(cluster: &Cluster<H>, directory: Option<DirectoryId>) -> Infallible {
    let (mut voters, mut applied) = (cluster.metadata.watch_voters(), cluster.applied.subscribe());
    loop {
        // Earlier metadata versions have no voter records.
        if applied.wait_for(|image| image.metadata_version().has_voters()).await.is_err() {
            return pending().await; // The node is stopping.
        }
        let replaced = replaced(cluster, directory, &voters.borrow_and_update());
        if let Some(old) = replaced {
            replace(cluster, directory, &old).await;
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

/// Takes the place of `old`, unless the voters change otherwise first.
async fn replace<H: Host>(cluster: &Cluster<H>, directory: Option<DirectoryId>, old: &Voter) {
    let id = cluster.config.node_id;
    let is_listed = || cluster.metadata.voters().get(id) == Some(old);
    // A node that replays the log passes through voter sets that are long gone.
    while is_listed() && (cluster.metadata.leader().is_none() || !cluster.is_caught_up(&cluster.image())) {
        cluster.host.sleep(BACKOFF).await;
    }
    cluster.host.sleep(BACKOFF).await;
    if !is_listed() {
        return;
    }
    if old.endpoint != cluster.config.voter_endpoint() {
        // The old voter may still be running at its own address.
        tracing::warn!(
            voter = %old.endpoint,
            "this node does not vote: voter {id} has a different disk and address. If that voter is gone, run `broker \
             quorum remove {id}` and `broker quorum add {id}`"
        );
        let _changed = cluster.metadata.watch_voters().wait_for(|voters| voters.get(id) != Some(old)).await.map(drop);
        return;
    }
    tracing::warn!(
        "this voter has a new disk; replacing its old entry in the quorum. Follow the progress with `broker quorum \
         describe`"
    );
    let cluster_id = Some(string(&cluster.id.0));
    let remove = RemoveRaftVoterRequest::default()
        .with_cluster_id(cluster_id.clone())
        .with_voter_id(id.0)
        .with_voter_directory_id(directory_uuid(old.directory));
    let mut may_have_removed = false;
    while is_listed() {
        let response = cluster.controller.call(VERSION, &remove).await;
        may_have_removed |= !response.is_ok_and(|response| response.error_code == ErrorCode::VoterNotFound.code());
        cluster.host.sleep(BACKOFF).await;
    }
    if !may_have_removed {
        return; // An operator removed it.
    }
    let listener = add_raft_voter_request::Listener::default()
        .with_name(string(LISTENER))
        .with_host(string(&old.endpoint.host))
        .with_port(old.endpoint.port);
    let add = AddRaftVoterRequest::default()
        .with_cluster_id(cluster_id)
        .with_voter_id(id.0)
        .with_voter_directory_id(directory_uuid(directory))
        .with_listeners(vec![listener]);
    while !cluster.metadata.voters().contains(id) {
        let _shown_by_the_log = cluster.controller.call(VERSION, &add).await;
        cluster.host.sleep(BACKOFF).await;
    }
    model::reached!("a voter with a new disk took its place again");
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
